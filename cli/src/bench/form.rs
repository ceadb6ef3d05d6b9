//! How results are shown: as a table, as JSON, and as a page.

use std::path::PathBuf;

use clap::Args;
use tidemill_bench::report::{Origin, Report};

use crate::version::VERSION;
use crate::{CliError, json, output};

/// Options whose values are nobody's business.
const SECRETS: [&str; 3] = ["--password", "--token", "--client-secret"];

/// Command-line options of all subjects.
#[derive(Args, Clone, Debug)]
pub struct Form {
    /// Also write the results to this file as an HTML page with charts
    #[arg(long, value_name = "FILE")]
    pub page: Option<PathBuf>,
}

impl Form {
    /// Checks before the measurement that the page can be written.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn check(&self) -> Result<(), CliError> {
        let Some(path) = &self.page else { return Ok(()) };
        let opened = std::fs::File::options().create(true).append(true).open(path);
        opened.map(drop).map_err(CliError::failed(format!("--page {}", path.display())))
    }

    /// Prints the results and writes the page.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn show(&self, report: &Report) -> Result<(), CliError> {
        if json::is_requested() {
            json::print(report.to_json())
        } else {
            output::line(&report.to_text())
        }
        let Some(path) = &self.page else { return Ok(()) };
        let origin = Origin {
            command: command(std::env::args()),
            version: format!("tidemill {VERSION}"),
            time: jiff::Timestamp::now().strftime("%Y-%m-%d %H:%M UTC").to_string(),
        };
        std::fs::write(path, report.to_page(&origin))
            .map_err(CliError::failed(format!("--page {}", path.display())))
    }
}

/// The command as it was typed, without secrets.
fn command(arguments: impl Iterator<Item = String>) -> String {
    let mut words = vec!["tidemill".to_owned()];
    let mut is_secret = false;
    for argument in arguments.skip(1) {
        let name = argument.split('=').next().unwrap_or_default().to_owned();
        let begins_secret = SECRETS.contains(&name.as_str());
        words.push(match is_secret {
            true => "...".to_owned(),
            false if begins_secret && argument.contains('=') => format!("{name}=..."),
            false if argument.is_empty() || argument.contains(' ') => format!("'{argument}'"),
            false => argument.clone(),
        });
        is_secret = !is_secret && begins_secret && !argument.contains('=');
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_shown_without_secrets() {
        let shown = |words: &[&str]| command(words.iter().map(|word| (*word).to_owned()));
        assert_eq!(shown(&["/x/tidemill", "bench", "e2e", "--quiet"]), "tidemill bench e2e --quiet");
        assert_eq!(shown(&["t", "--settings", "--partitions 2"]), "tidemill --settings '--partitions 2'");
        let secret = shown(&["t", "--user", "ann", "--password", "hush", "--token=hush", "--quiet"]);
        assert_eq!(secret, "tidemill --user ann --password ... --token=... --quiet");
    }
}
