//! `tidemill feel`: evaluates FEEL expressions.

use std::borrow::Cow;
use std::io::{self, BufRead, IsTerminal, Read, Write};

use clap::{Args, Subcommand};
use serde_json::Value;
use tidemill_core::time::Clock;
use tidemill_feel::{Environment, Evaluator, Expression, MessagePackMap, Zone};
use tidemill_model::encoding;

use super::{CliError, json, output, variables};
use tidemill_broker::config::TimeZone;

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Evaluate one expression
    Eval(Eval),
    /// Evaluate expressions interactively, one per line
    Repl(Surroundings),
}

#[derive(Args, Debug)]
pub struct Eval {
    /// Expression to evaluate, with or without a leading `=`, or `-` to read it from standard input
    #[arg(value_name = "EXPRESSION", allow_hyphen_values = true)]
    expression: String,
    #[command(flatten)]
    surroundings: Surroundings,
}

/// The context of expressions.
#[derive(Args, Debug)]
pub struct Surroundings {
    /// Variables: a JSON object, @FILE, or - for standard input
    #[arg(long, default_value = "{}", value_name = "JSON")]
    variables: String,
    /// Time zone for `now()` and `today()`: a region or a UTC offset [default: the system time zone]
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    zone: Option<String>,
}

impl Surroundings {
    /// The evaluation environment: current time, time zone and a random seed.
    ///
    /// # Errors
    /// The time zone is unknown.
    pub fn environment(&self) -> Result<Environment, CliError> {
        let zone = match &self.zone {
            Some(name) => {
                Zone::parse(name).ok_or_else(|| CliError::Other(format!("unknown time zone '{name}'")))?
            }
            None => TimeZone::resolve(None).map_err(CliError::other)?.zone,
        };
        let now_ms = Clock::system().wall().ms();
        Ok(Environment { now_ms, zone, seed: now_ms as u64 })
    }

    /// The variables as MessagePack.
    ///
    /// # Errors
    /// The variables are not a JSON object, or they come from stdin and the expressions do as well.
    pub fn document(&self, is_stdin_taken: bool) -> Result<Vec<u8>, CliError> {
        if is_stdin_taken && self.variables == "-" {
            return Err(CliError::other(
                "cannot read both the variables and the expressions from standard input",
            ));
        }
        variables::document_of(&self.variables)
    }
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Eval(eval) => {
            let is_from_stdin = eval.expression == "-";
            let environment = eval.surroundings.environment()?;
            let document = eval.surroundings.document(is_from_stdin)?;
            let text = match &*eval.expression {
                "-" => text_of_stdin()?,
                text => text.to_owned(),
            };
            let evaluated = evaluate(&text, &document, &environment);
            let (text, value) = evaluated.map_err(CliError::invalid)?;
            output::text_or_json(&text, serde_json::json!({"value": value, "text": text}));
            Ok(())
        }
        Verb::Repl(surroundings) => run_repl(surroundings),
    }
}

/// Prints the warnings, and returns the value in FEEL syntax and as JSON. An error points at the invalid character.
fn evaluate(text: &str, document: &[u8], environment: &Environment) -> Result<(String, Value), String> {
    let text = text.strip_prefix('=').unwrap_or(text);
    let expression = Expression::parse(text).map_err(|error| error.rendering())?;
    if let Some(error) = expression.lone_equality() {
        return Err(error.rendering());
    }
    let mut evaluator = Evaluator::new();
    let variables = MessagePackMap(document);
    let printed = match evaluator.evaluate(&expression, &variables, environment) {
        Ok(value) if json::is_requested() => {
            (value.to_string(), serde_json::from_str(&value.to_json()).unwrap_or_default())
        }
        Ok(value) => (value.to_string(), Value::Null),
        Err(failure) => return Err(failure.to_string()),
    };
    for warning in evaluator.warnings() {
        output::note(&format!("warning: {warning}"));
    }
    Ok(printed)
}

fn text_of_stdin() -> Result<String, CliError> {
    let mut bytes = Vec::new();
    let read = io::stdin().lock().read_to_end(&mut bytes);
    read.map_err(CliError::failed("cannot read stdin"))?;
    let text = encoding::decode(&bytes);
    text.map(Cow::into_owned).map_err(CliError::failed("stdin"))
}

fn run_repl(surroundings: &Surroundings) -> Result<(), CliError> {
    let (environment, document) = (surroundings.environment()?, surroundings.document(true)?);
    let person = io::stdin().is_terminal();
    let prompt = || {
        if person {
            let _ = write!(io::stderr(), "feel> ");
        }
    };
    prompt();
    for line in io::stdin().lock().lines() {
        let line = line.map_err(CliError::failed("cannot read stdin"))?;
        if !line.trim().is_empty() {
            match evaluate(&line, &document, &environment) {
                Ok((text, _)) => output::line(&text),
                Err(problem) => output::note(&problem),
            }
        }
        prompt();
    }
    Ok(())
}
