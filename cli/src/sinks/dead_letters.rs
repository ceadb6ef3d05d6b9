//! `tidemill sinks dead-letters` and `tidemill sinks replay`.

use serde_json::{Value, json};
use tonic::Code;

use crate::connection::{Connection, in_query};
use crate::{CliError, json, output};

/// Fails if a broker has reported an error, because the result is then incomplete.
fn check(errors: &[Value]) -> Result<(), CliError> {
    let texts: Vec<String> =
        errors.iter().map(|it| format!("broker {}: {}", it["broker"], output::cell(&it["error"]))).collect();
    if texts.is_empty() { Ok(()) } else { Err(CliError::Coded(Code::Unavailable, texts.join("; "))) }
}

fn fetch(connection: &Connection, name: &str) -> Result<Value, CliError> {
    connection.get_json(&format!("/sinks/{}/dead-letters", in_query(name)))
}

/// Prints the dead letters of a sink.
pub fn list(connection: &Connection, name: &str) -> Result<(), CliError> {
    let listing = fetch(connection, name)?;
    let (items, errors) = (json::items(&listing["items"]), json::items(&listing["errors"]));
    if json::is_requested() {
        return check(errors).map(|()| json::print(listing.clone()));
    }
    let fields = ["broker", "partition", "position", "valueType", "intent", "reason"];
    let rows = output::rows(items, &fields);
    output::table(&["BROKER", "PARTITION", "POSITION", "VALUE TYPE", "INTENT", "REASON"], &rows);
    if listing["total"] != items.len() {
        output::note(&format!("showing {} of {} dead letters", items.len(), listing["total"]));
    }
    check(errors)
}

/// Replays all dead letters of a sink. It fails if any remain.
pub fn replay(connection: &Connection, name: &str) -> Result<(), CliError> {
    let (mut delivered, mut query, mut errors) = (0, "", Vec::new());
    loop {
        let step = connection.post_json(&format!("/sinks/{}/replay{query}", in_query(name)))?;
        delivered += step["delivered"].as_u64().unwrap_or(0);
        errors.extend_from_slice(json::items(&step["errors"]));
        if step["hasMore"] != true || !errors.is_empty() {
            break;
        }
        output::note(&format!("delivered {delivered} dead letters so far"));
        query = "?continue=true";
    }
    check(&errors).map_err(|error| error.context(&format!("delivered {delivered}, then stopped")))?;
    let listing = fetch(connection, name)?;
    check(json::items(&listing["errors"]))?;
    let remaining = listing["total"].as_u64().unwrap_or(0);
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
