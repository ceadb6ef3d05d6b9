//! `tidemill check`: finds faults in models, decisions and forms without a broker.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser};
use serde_json::json;
use tidemill_analysis::check::{self, Finding, Rule};

use crate::version::VERSION;
use crate::{CliError, deploy, files, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Files to check together, or directories that contain them, as for `tidemill deploy`
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Do not report the findings of a rule. You can repeat this option
    #[arg(long, value_name = "RULE", value_delimiter = ',', value_parser = rule_names())]
    ignore: Vec<String>,
    /// Also write the findings to a file in SARIF format
    #[arg(long, value_name = "FILE")]
    sarif: Option<PathBuf>,
}

fn rule_names() -> PossibleValuesParser {
    PossibleValuesParser::new(
        Rule::all().map(|rule| PossibleValue::new(rule.name()).help(rule.description())),
    )
}

/// Formats a finding like the message of a compiler.
pub fn text_of(finding: &Finding) -> String {
    let Finding { file, line, rule, .. } = finding;
    let lines: Vec<String> = finding.text().lines().map(|line| output::escaped(line).into_owned()).collect();
    format!("{}:{line}: {} [{}]: {}", output::escaped(file), rule.level(), rule.name(), lines.join("\n    "))
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let paths = deploy::expand(&arguments.paths)?;
    let (mut models, mut findings) = (Vec::new(), Vec::new());
    for path in &paths {
        match files::read_model(path) {
            Ok(model) => models.push(model),
            Err(error) => findings.push(Finding::unreadable(path.display().to_string(), error.to_string())),
        }
    }
    findings.extend(check::check(models));
    findings.retain(|finding| !arguments.ignore.iter().any(|name| name == finding.rule.name()));
    if let Some(path) = &arguments.sarif {
        files::write(path, &format!("{:#}\n", check::sarif(&findings, VERSION)))?;
    }
    if json::is_requested() {
        json::print(json!({"fileCount": paths.len(), "findings": findings}));
    } else {
        findings.iter().for_each(|finding| output::line(&text_of(finding)));
    }
    match findings.len() {
        0 => output::text_only(&format!("no findings in {} file(s)", paths.len())),
        count if findings.iter().all(|finding| finding.rule.is_note()) => {
            output::text_only(&format!("{count} note(s) in {} file(s)", paths.len()));
        }
        count => return Err(CliError::Other(format!("{count} finding(s) in {} file(s)", paths.len()))),
    }
    Ok(())
}
