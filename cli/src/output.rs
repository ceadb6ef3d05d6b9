//! Text output of subcommands: results on standard output, notes and errors on standard error.

use std::borrow::Cow;
use std::io::{self, Write};
use std::process::ExitCode;

use serde_json::Value;

use crate::{CliError, json};

/// Reports an error and returns the exit code of a failed subcommand.
pub fn complain(error: &CliError) -> ExitCode {
    note(&format!("tidemill: {error}"));
    json::finish(Some(error));
    ExitCode::FAILURE
}

/// Prints a result that is one line of text, or `data` if JSON was requested.
pub fn result(data: Value, text: &str) {
    result_lines(data, &[text]);
}

/// Like [`result`], for several lines.
pub fn result_lines(data: Value, lines: &[impl AsRef<str>]) {
    match json::is_requested() {
        true => json::print(data),
        false => lines.iter().for_each(|text| line(&escaped(text.as_ref()))),
    }
}

/// Prints `text`, or `data` if JSON was requested. Unlike [`result`], it does not escape the text.
pub fn text_or_json(text: &str, data: Value) {
    if json::is_requested() { json::print(data) } else { line(text) }
}

/// Prints a line of text, unless JSON was requested.
pub fn text_only(text: &str) {
    if !json::is_requested() {
        line(text);
    }
}

/// Prints a line of text. With `--output json` it goes to standard error, because standard output carries only envelopes.
pub fn line(text: &str) {
    if json::is_requested() { note(text) } else { write_line(text) }
}

/// Writes a line to standard output. A closed pipe ends the program silently; other errors are reported.
pub fn write_line(text: &str) {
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

/// Maximum length of a table cell in characters. JSON output has the complete text.
const CELL_CHARS_MAX: usize = 160;

/// Formats a cell as one line. A long text is cut, with its full length at the end.
fn shown(cell: &str) -> Cow<'_, str> {
    match cell.char_indices().nth(CELL_CHARS_MAX) {
        None => escaped(cell),
        Some((end, _)) => Cow::Owned(format!(
            "{}... ({} characters; see --output json)",
            escaped(&cell[..end]),
            cell.chars().count()
        )),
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

/// Prints a table with one row per item: `table_of!(items, |it| "HEADER": it.field, ...)`.
macro_rules! table_of {
    ($items:expr, |$item:pat_param| $($header:literal: $cell:expr),+ $(,)?) => {
        $crate::output::table(
            &[$($header),+],
            &Vec::from_iter(IntoIterator::into_iter($items).map(|$item| vec![$($crate::output::cell(&$cell)),+])),
        )
    };
}
pub(crate) use table_of;

/// Prints a table of the items of a search entity: `entity_table!(JOBS, items, "HEADER": "field", ...)`.
macro_rules! entity_table {
    ($entity:ident, $items:expr, $($header:literal: $field:literal),+ $(,)?) => {
        $crate::output::table_of!($items, |item| $($header: item[$crate::json::field!($entity, $field)]),+)
    };
}
pub(crate) use entity_table;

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

/// Formats a value as a cell: strings without quotes, null as nothing, and everything else as JSON.
pub fn cell(value: &impl serde::Serialize) -> String {
    match serde_json::to_value(value) {
        Ok(Value::String(text)) => text,
        Ok(Value::Null) => String::new(),
        Ok(other) => other.to_string(),
        // A variable can be nested too deeply to be parsed.
        Err(_) => serde_json::to_string(value).unwrap_or_default(),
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
}
