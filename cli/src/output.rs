//! Output of subcommands: tables for people, JSON for programs, and errors as one line on stderr.

use std::borrow::Cow;
use std::io::{self, Write};
use std::process::ExitCode;

use serde_json::Value;
use thiserror::Error;
use tidemill_record::{KEY_TEXT_SUFFIX, is_key_name};

/// Why a subcommand failed.
#[derive(Debug, Error)]
pub enum CliError {
    /// The broker refused a request, or could not be reached.
    #[error("{doing}: {} ({:?}){}", status.message(), status.code(), likely(status, *is_command))]
    Refused {
        /// The attempted action.
        doing: String,
        /// The gRPC status.
        status: Box<tonic::Status>,
        /// Whether the request changes state.
        is_command: bool,
    },
    /// The broker answered with an HTTP error.
    #[error("{status}: {text}")]
    Answered {
        /// HTTP status of the answer.
        status: u16,
        /// Text of the answer.
        text: String,
    },
    /// Any other error, as one line.
    #[error("{0}")]
    Other(String),
}

impl CliError {
    /// The error of a failed query. `doing` describes the attempted action.
    pub fn refused(doing: impl Into<String>) -> impl FnOnce(tonic::Status) -> Self {
        let doing = doing.into();
        move |status| Self::Refused { doing, status: Box::new(status), is_command: false }
    }

    /// The error of a failed command, which may have been executed nevertheless.
    pub fn not_done(doing: impl Into<String>) -> impl FnOnce(tonic::Status) -> Self {
        let doing = doing.into();
        move |status| Self::Refused { doing, status: Box::new(status), is_command: true }
    }
}

/// Whether a failed command may have been executed: its answer was late or lost.
pub fn may_be_done(status: &tonic::Status) -> bool {
    use tonic::Code::{Aborted, Cancelled, DeadlineExceeded, Unknown};
    // Zeebe's gateways also answer a rejection with UNKNOWN, but mention it in the text.
    let is_rejection = status.message().contains(" rejected with code ");
    matches!(status.code(), Aborted | Cancelled | DeadlineExceeded | Unknown) && !is_rejection
}

/// A hint about the probable cause and outcome.
fn likely(status: &tonic::Status, is_command: bool) -> String {
    let is_unknown = is_command && may_be_done(status);
    let outcome = "; it may have been done all the same: look before you do it again";
    format!("{}{}", likely_reason(status), if is_unknown { outcome } else { "" })
}

/// The probable cause of a connection that was accepted and then closed without an answer.
fn likely_reason(status: &tonic::Status) -> &'static str {
    match (status.code(), status.message()) {
        (tonic::Code::Unknown, "transport error") => {
            "; is --address the broker's gRPC address, with https:// in front where it speaks TLS?"
        }
        // A broker with TLS answers in a way that HTTP/2 does not know.
        (tonic::Code::Internal, text) if text.starts_with("h2 protocol error") => {
            "; where the broker speaks TLS, --address begins with https://"
        }
        (tonic::Code::Cancelled, "operation was canceled") => {
            "; does the broker want a certificate? see --client-cert"
        }
        _ => "",
    }
}

/// Prints an error and returns the exit code for failed subcommands.
pub fn complain(error: &CliError) -> ExitCode {
    let _ = writeln!(io::stderr(), "tidemill: {error}");
    ExitCode::FAILURE
}

/// Prints a line to stdout. A closed pipe ends the program silently; other errors are reported.
pub fn line(text: &str) {
    let Err(error) = writeln!(io::stdout(), "{text}") else { return };
    if error.kind() != io::ErrorKind::BrokenPipe {
        note(&format!("tidemill: cannot write to stdout: {error}"));
        std::process::exit(1);
    }
    std::process::exit(0);
}

/// Prints a note to stderr.
pub fn note(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

/// Maximum length of a table cell in characters. `--json` prints the whole text.
const CELL_CHARS_MAX: usize = 160;

/// Formats a cell as one line. A long text is cut, with its full length at the end.
fn shown(cell: &str) -> Cow<'_, str> {
    match cell.char_indices().nth(CELL_CHARS_MAX) {
        None => escaped(cell),
        Some((end, _)) => Cow::Owned(format!(
            "{}... ({} characters, whole with --json)",
            escaped(&cell[..end]),
            cell.chars().count()
        )),
    }
}

/// Adds a text field next to each key in a document, for programs that read numbers as JavaScript does. User data must
/// be added afterwards, because its fields may have the names of keys.
pub fn keyed(document: Value) -> Value {
    match document {
        Value::Array(items) => items.into_iter().map(keyed).collect(),
        Value::Object(members) => {
            let mut all = serde_json::Map::new();
            for (name, value) in members {
                let text = value.as_i64().filter(|_| is_key_name(&name)).map(|key| key.to_string());
                let named = text.map(|text| (format!("{name}{KEY_TEXT_SUFFIX}"), Value::String(text)));
                all.insert(name, keyed(value));
                all.extend(named);
            }
            Value::Object(all)
        }
        other => other,
    }
}

/// Escapes control characters: newlines would break a table, and escape sequences could affect the terminal.
pub fn escaped(text: &str) -> Cow<'_, str> {
    if !text.contains(char::is_control) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if character.is_control() {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}

/// Prints a table.
pub fn table(headers: &[&str], rows: &[Vec<String>]) {
    line(&format_table(headers, rows));
}

/// Formats a table, without a final newline. Each column is as wide as its widest cell, and long cells are truncated.
pub fn format_table(headers: &[&str], rows: &[Vec<String>]) -> String {
    assert!(rows.iter().all(|row| row.len() == headers.len()), "each row has one cell per column");
    let header: Vec<Cow<'_, str>> = headers.iter().map(|header| Cow::Borrowed(*header)).collect();
    let body = rows.iter().map(|row| row.iter().map(|cell| shown(cell)).collect());
    let rows: Vec<Vec<Cow<'_, str>>> = std::iter::once(header).chain(body).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..headers.len()).map(width).collect();
    let format_row = |cells: &Vec<Cow<'_, str>>| {
        let padded = cells.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(format_row).collect::<Vec<_>>().join("\n")
}

/// Formats a JSON value as a cell: strings without quotes, everything else as JSON.
pub fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test for a cell of 400,000 characters: the width in a format string may not exceed 65,535.
    #[test]
    fn long_cells_are_cut() {
        for (chars, whole) in
            [(0, true), (CELL_CHARS_MAX, true), (CELL_CHARS_MAX + 1, false), (400_000, false)]
        {
            let cell = "é".repeat(chars);
            let shown = shown(&cell);
            assert_eq!(shown == cell, whole, "{chars} characters");
            assert!(shown.chars().count() < CELL_CHARS_MAX + 60, "{chars} characters");
            assert!(whole || shown.contains(&format!("{chars} characters")), "the length is told: {shown}");
        }
        table(&["NAME", "VALUE"], &[vec!["text".into(), "y".repeat(400_000)]]);
    }

    #[test]
    fn keys_have_their_texts() {
        let key = 9_007_199_254_740_993_i64;
        let document = serde_json::json!({"version": 1, "processes": [{"processDefinitionKey": key}]});
        let text = &keyed(document)["processes"][0]["processDefinitionKeyText"];
        assert_eq!(text, "9007199254740993");
    }

    #[test]
    fn commands_whose_outcome_is_unknown_say_so() {
        let told = |code, text: &str| {
            let status = tonic::Status::new(code, text);
            CliError::not_done("cannot cancel 5")(status).to_string().contains("may have been done")
        };
        assert!(told(tonic::Code::DeadlineExceeded, "Time out between gateway and broker"));
        assert!(!told(tonic::Code::NotFound, "there is none"));
        assert!(!told(
            tonic::Code::Unknown,
            "Command 'CREATE' rejected with code 'EXCEEDED_BATCH_RECORD_SIZE': no"
        ));
        let question = CliError::refused("cannot look")(tonic::Status::deadline_exceeded("late"));
        assert!(!question.to_string().contains("may have been done"));
    }

    #[test]
    fn cells_are_one_line_and_leave_the_terminal_alone() {
        for (cell, expected) in [
            ("plain \\ \"é\"", "plain \\ \"é\""),
            ("two\nlines\t", "two\\nlines\\t"),
            ("\u{1b}[2Jgone\u{7f}\u{9b}", "\\u{1b}[2Jgone\\u{7f}\\u{9b}"),
        ] {
            assert_eq!(shown(cell), expected);
        }
        let long = shown(&"\n".repeat(400_000)).into_owned();
        assert!(!long.contains('\n') && long.len() < 2 * CELL_CHARS_MAX + 60, "{long}");
    }

    #[test]
    fn a_connection_that_is_cut_has_a_likely_reason() {
        let check = |status: tonic::Status, expected: bool| {
            let text = CliError::refused("cannot ask")(status).to_string();
            assert_eq!(text.contains("gRPC address"), expected, "{text}");
        };
        check(tonic::Status::unknown("transport error"), true);
        check(tonic::Status::unknown("something else"), false);
        check(tonic::Status::not_found("no such instance"), false);
    }
}
