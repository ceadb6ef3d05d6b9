//! `tidemill activate`: activates elements in an ad-hoc sub-process.

use clap::Args;
use serde_json::json;

use super::connection::Connection;
use super::{CliError, output, variables};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Key of the ad-hoc sub-process's element instance, as shown by `tidemill instance`
    #[arg(value_name = "KEY")]
    key: i64,
    /// IDs of the elements to activate. An ID can be repeated
    #[arg(value_name = "ELEMENT", required_unless_present = "cancel_remaining")]
    elements: Vec<String>,
    /// Local variables of each activation: a JSON object, @FILE, or - for standard input
    #[arg(long, value_name = "JSON", requires = "elements")]
    variables: Option<String>,
    /// Terminate the elements that are already active in the sub-process
    #[arg(long)]
    cancel_remaining: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let Arguments { key, elements, cancel_remaining, connection, .. } = arguments;
    // The variables were validated, and are embedded as text so that their numbers and order are preserved.
    let variables = variables::read(arguments.variables.as_deref().unwrap_or("{}"))?;
    let items: Vec<String> = elements
        .iter()
        .map(|id| format!("{{\"elementId\":{},\"variables\":{variables}}}", json!(id)))
        .collect();
    let body =
        format!("{{\"elements\":[{}],\"cancelRemainingInstances\":{cancel_remaining}}}", items.join(","));
    connection
        .post_text::<serde::de::IgnoredAny>(
            &format!("/v2/element-instances/ad-hoc-activities/{key}/activation"),
            body,
        )
        .map_err(CliError::not_done_over_http(format!("cannot activate elements in {key}")))?;
    let text = match elements.as_slice() {
        [] => format!("terminated the active elements in {key}"),
        _ => format!("activated {} in {key}", elements.join(", ")),
    };
    output::result(json!({"elementInstanceKey": key, "elementIds": elements}), &text);
    Ok(())
}
