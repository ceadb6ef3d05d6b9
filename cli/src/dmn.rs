//! `tidemill dmn`: evaluates decisions, and runs a corpus that compares them with the standard.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use tidemill_dmn::corpus::Corpus;
use tidemill_dmn::{DecisionEvaluator, Program, report};
use tidemill_feel::MessagePackMap;

use super::feel::{Surroundings, answer_lines};
use super::{CliError, files, json, output};

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Evaluate a decision in a DMN file
    Eval(Eval),
    /// Evaluate conformance test cases from standard input, one per line
    Corpus {
        /// Directory that contains the models of the test cases, directly or in the subdirectory `dmn-tck`
        #[arg(long, value_name = "DIR")]
        root: PathBuf,
    },
}

#[derive(Args, Debug)]
pub struct Eval {
    /// DMN file
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// ID of the decision
    #[arg(value_name = "DECISION")]
    decision: String,
    #[command(flatten)]
    surroundings: Surroundings,
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Eval(eval) => evaluate(eval),
        Verb::Corpus { root } => {
            let mut corpus = Corpus::new(|model: &str| {
                let path = root.join(model);
                let path = if path.exists() { path } else { root.join("dmn-tck").join(model) };
                std::fs::read(&path).map_err(|error| {
                    std::io::Error::new(error.kind(), format!("{}: {error}", path.display()))
                })
            });
            answer_lines(|line| corpus.answer_line(line))
        }
    }
}

fn evaluate(eval: &Eval) -> Result<(), CliError> {
    let name = eval.file.display().to_string();
    let bytes = std::fs::read(&eval.file).map_err(files::failed("read", &eval.file))?;
    let graph = tidemill_model::read_dmn(&name, &bytes)
        .map_err(|violations| CliError::Other(tidemill_model::render(&name, &violations)))?;
    let program = Program::new(graph);
    let (environment, document) = (eval.surroundings.environment()?, eval.surroundings.document(false)?);
    let mut evaluator = DecisionEvaluator::new();
    let variables = MessagePackMap(&document);
    let outcome = evaluator.evaluate(&program, &eval.decision, &variables, &environment);
    match json::is_requested() {
        true => json::print_verbatim(serde_json::from_str(&report(&outcome)).unwrap_or_default()),
        false => output::line(&report(&outcome)),
    }
    outcome.result.map(|_| ()).map_err(|failure| CliError::Other(failure.to_string()))
}
