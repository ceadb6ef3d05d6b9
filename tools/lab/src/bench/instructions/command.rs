//! `tidemill-lab bench instructions`: compares the instruction counts with a file.

use std::path::PathBuf;

use clap::Args;

use super::{Counted, MARGIN, PATHS, compared, count};
use crate::Result;

#[derive(Args, Debug)]
pub struct Arguments {
    /// Compare with the counts in this file, and fail if a path needs significantly more instructions
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Update the --baseline file instead of comparing with it
    #[arg(long, requires = "baseline")]
    renew: bool,
}

pub fn run(arguments: &Arguments) -> Result {
    let (program, mut counted) = (std::env::current_exe()?, Counted::new());
    for (path, _) in PATHS {
        counted.insert(path.to_owned(), count(&program, &["bench", "walk", path])?.round());
    }
    let json = serde_json::to_string_pretty(&counted)?;
    let Some(file) = &arguments.baseline else {
        println!("{json}");
        return Ok(());
    };
    if arguments.renew {
        return Ok(std::fs::write(file, json + "\n")?);
    }
    let (text, is_good) = compared(&counted, &serde_json::from_slice(&std::fs::read(file)?)?);
    print!("{text}");
    let share = MARGIN * 100.0;
    if is_good {
        Ok(())
    } else {
        Err(format!("a path needs over {share:.0}% more instructions than the baseline").into())
    }
}
