//! `tidemill sinks dead-letters` and `tidemill sinks replay`.

use serde_json::json;
use tidemill_api::sinks::{BrokerError, DeadLetter, DeadLetterList, ReplayProgress};
use tonic::Code;

use crate::connection::{Connection, in_query};
use crate::{CliError, json, output};

/// Fails if a broker has reported an error, because the result is then incomplete.
fn check(errors: &[BrokerError]) -> Result<(), CliError> {
    let texts: Vec<String> = errors.iter().map(|it| format!("broker {}: {}", it.broker, it.error)).collect();
    if texts.is_empty() { Ok(()) } else { Err(CliError::Coded(Code::Unavailable, texts.join("; "))) }
}

fn fetch(connection: &Connection, name: &str) -> Result<DeadLetterList, CliError> {
    connection.get_json(&format!("/sinks/{}/dead-letters", in_query(name)))
}

/// Prints the dead letters of a sink.
pub fn list(connection: &Connection, name: &str) -> Result<(), CliError> {
    let listing = fetch(connection, name)?;
    let (items, errors) = (&listing.items, &listing.errors);
    if json::is_requested() {
        return check(errors).map(|()| json::print(json!(listing)));
    }
    output::table_of!(items, |DeadLetter { broker, letter }| "BROKER": broker, "PARTITION": letter.partition,
        "POSITION": letter.position, "VALUE TYPE": letter.value_type, "INTENT": letter.intent, "REASON": letter.reason);
    if listing.total != items.len() as u64 {
        output::note(&format!("showing {} of {} dead letters", items.len(), listing.total));
    }
    check(errors)
}

/// Replays all dead letters of a sink. It fails if any remain.
pub fn replay(connection: &Connection, name: &str) -> Result<(), CliError> {
    let (mut delivered, mut query) = (0, "");
    let errors = loop {
        let step: ReplayProgress =
            connection.post_json(&format!("/sinks/{}/replay{query}", in_query(name)))?;
        delivered += step.delivered;
        if !step.has_more || !step.errors.is_empty() {
            break step.errors;
        }
        output::note(&format!("delivered {delivered} dead letters so far"));
        query = "?continue=true";
    };
    check(&errors).map_err(|error| error.context(&format!("delivered {delivered}, then stopped")))?;
    let listing = fetch(connection, name)?;
    check(&listing.errors)?;
    let remaining = listing.total;
    if remaining > 0 {
        let message = format!(
            "delivered {delivered} dead letters, and {remaining} remain; see `tidemill sinks dead-letters {name}`"
        );
        return Err(CliError::Coded(Code::FailedPrecondition, message));
    }
    let data = json!({"sink": name, "delivered": delivered});
    output::text_or_json(&format!("delivered {delivered} dead letters"), data);
    Ok(())
}
