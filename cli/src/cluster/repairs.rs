//! `tidemill cluster reset-clock`, `acknowledge-loss` and `replace-original`, which end the problems that only an operator
//! can judge.

use serde_json::json;
use tidemill_api::Message;
use tidemill_api::cluster::AcknowledgedLosses;

use crate::connection::Connection;
use crate::{CliError, json, output};

pub(super) fn reset_clock(connection: &Connection) -> Result<(), CliError> {
    connection.post_command("/cluster/reset-clock", &json!({}))?;
    output::text_or_json("All partitions continue with the time of their brokers.", json!({"reset": true}));
    Ok(())
}

pub(super) fn acknowledge_loss(connection: &Connection) -> Result<(), CliError> {
    let response = connection.post_json("/cluster/acknowledge-loss")?;
    let Some(AcknowledgedLosses { acknowledged: losses }) = json::print_or_take(response) else {
        return Ok(());
    };
    if losses.is_empty() {
        output::line("No loss is recorded.");
    }
    losses.iter().for_each(|loss| output::line(&format!("acknowledged: {loss}")));
    Ok(())
}

pub(super) fn replace_original(connection: &Connection) -> Result<(), CliError> {
    let Message { message } = connection.post_json("/cluster/replace-original")?;
    output::text_or_json(&message, json!({"replacesOriginal": true}));
    Ok(())
}
