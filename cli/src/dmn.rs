//! `tidemill dmn`: evaluates decisions.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use tidemill_dmn::{DecisionEvaluator, Program, report};
use tidemill_feel::MessagePackMap;

use super::feel::Surroundings;
use super::{CliError, files, json, output};

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Evaluate a decision in a DMN file
    Eval(Eval),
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
