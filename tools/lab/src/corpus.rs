//! `tidemill-lab corpus`: runs the cases that compare FEEL and DMN with their references.

use std::io::{self, BufRead, Write};
use std::path::PathBuf;

use clap::Subcommand;
use tidemill_dmn::corpus::Corpus;

use crate::Result;

#[derive(Subcommand, Debug)]
pub enum Language {
    /// Expressions
    Feel,
    /// Decisions
    Dmn {
        /// Directory that contains the models of the cases, directly or in the subdirectory `dmn-tck`
        #[arg(long, value_name = "DIR")]
        root: PathBuf,
    },
}

pub fn run(language: &Language) -> Result {
    match language {
        Language::Feel => respond(tidemill_feel::corpus::answer_line),
        Language::Dmn { root } => {
            let mut corpus = Corpus::new(|model: &str| {
                let path = root.join(model);
                std::fs::read(if path.exists() { path } else { root.join("dmn-tck").join(model) })
            });
            respond(|line| corpus.answer_line(line))
        }
    }
}

fn respond(mut response_to: impl FnMut(&str) -> String) -> Result {
    io::stdin().lock().lines().try_for_each(|line| Ok(writeln!(io::stdout(), "{}", response_to(&line?))?))
}
