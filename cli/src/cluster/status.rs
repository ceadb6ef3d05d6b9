//! `tidemill cluster status`: shows the brokers and the leader of each partition.

use serde_json::Value;

use crate::connection::Connection;
use crate::{CliError, json, output};

const PARTITION_COLUMNS: [(&str, &str); 8] = [
    ("PARTITION", "partition"),
    ("TOPIC", "topic"),
    ("LEADER", "leader"),
    ("TERM", "term"),
    ("PREFERRED", "preferredLeader"),
    ("REPLICAS", "replicas"),
    ("NOT FOLLOWING", "notFollowing"),
    ("SURVIVES LOSING", "survives"),
];

pub(super) fn rows(document: &Value, list: &str, columns: &[&str]) -> Vec<Vec<String>> {
    output::rows(json::items(&document[list]), columns)
}

/// Describes the `survives` field of a partition.
pub(super) fn survives(tolerance: &Value) -> String {
    let Some(brokers) = tolerance["brokers"].as_u64() else { return String::new() };
    let critical =
        tolerance["criticalZones"].as_array().map(|zones| zones.iter().map(output::cell).collect::<Vec<_>>());
    match critical {
        _ if brokers == 0 => "nothing".to_owned(),
        None => format!("{brokers} broker(s)"),
        Some(zones) if zones.is_empty() => format!("{brokers} broker(s) or any zone"),
        Some(zones) => format!("{brokers} broker(s), but not zone {}", zones.join(" or ")),
    }
}

/// Runs the subcommand.
pub fn run(connection: &Connection) -> Result<(), CliError> {
    let mut document = connection.get_json("/cluster")?;
    if json::is_requested() {
        json::print(document);
        return Ok(());
    }
    let columns = ["nodeId", "state", "member", "grpcAddress", "peerAddress", "holds", "leads", "zone"];
    output::table(
        &["NODE", "STATE", "MEMBER", "GRPC", "PEER", "REPLICA OF", "LEADER OF", "ZONE"],
        &rows(&document, "brokers", &columns),
    );
    output::line("");
    for partition in document["partitions"].as_array_mut().into_iter().flatten() {
        partition["survives"] = survives(&partition["survives"]).into();
    }
    output::field_table(&PARTITION_COLUMNS, json::items(&document["partitions"]));
    let preferred: Vec<String> = json::items(&document["preferredZones"]).iter().map(output::cell).collect();
    if !preferred.is_empty() {
        output::line("");
        output::line(&format!("leaders prefer the zones: {}", preferred.join(", ")));
    }
    let moves = rows(&document, "moves", &["partition", "from", "to", "lacks"]);
    if !moves.is_empty() {
        output::line("");
        output::line("pending moves:");
        output::table(&["PARTITION", "FROM", "TO", "WAITING FOR"], &moves);
    }
    let growing = rows(&document, "growing", &["partition", "topic", "stage", "lacks"]);
    if !growing.is_empty() {
        output::line("");
        output::line("partitions being added:");
        output::table(&["PARTITION", "TOPIC", "STAGE", "WAITING FOR"], &growing);
    }
    Ok(())
}
