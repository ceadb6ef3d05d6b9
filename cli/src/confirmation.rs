//! Asks before a command destroys data.

use std::io::{IsTerminal, Write};

use super::{CliError, output};

/// Asks a question on the terminal.
pub fn is_agreed(question: &str) -> bool {
    let mut answer = String::new();
    let asked = write!(std::io::stderr(), "{question} [y/N] ").and_then(|()| std::io::stderr().flush());
    let read = asked.and_then(|()| std::io::stdin().read_line(&mut answer));
    read.is_ok() && ["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str())
}

/// Asks whether to delete the data that a text describes.
///
/// # Errors
/// The user declines, or there is no terminal.
pub fn confirm_deletion(data: &str) -> Result<(), CliError> {
    if !std::io::stdin().is_terminal() {
        return Err(CliError::Other(format!(
            "cannot ask for confirmation without a terminal; use --yes to delete {data}"
        )));
    }
    let is_confirmed = is_agreed(&format!("delete {}?", output::escaped(data)));
    is_confirmed.then_some(()).ok_or_else(|| CliError::other("nothing was deleted"))
}
