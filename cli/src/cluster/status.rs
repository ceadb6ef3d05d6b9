//! `tidemill cluster status`: shows the brokers and the leader of each partition.

use clap::Args;
use serde_json::Value;

use crate::connection::Connection;
use crate::{CliError, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
}

fn rows(document: &Value, list: &str, columns: &[&str]) -> Vec<Vec<String>> {
    let items = document[list].as_array().map_or(&[][..], Vec::as_slice);
    items.iter().map(|item| columns.iter().map(|column| output::cell(&item[*column])).collect()).collect()
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let document = arguments.connection.get_json("/cluster")?;
    if json::is_requested() {
        json::print(document);
        return Ok(());
    }
    let columns = ["nodeId", "state", "member", "grpcAddress", "peerAddress", "holds", "leads"];
    output::table(
        &["NODE", "STATE", "MEMBER", "GRPC", "PEER", "REPLICA OF", "LEADER OF"],
        &rows(&document, "brokers", &columns),
    );
    output::line("");
    let columns = ["partition", "topic", "leader", "term", "preferredLeader", "replicas", "notFollowing"];
    output::table(
        &["PARTITION", "TOPIC", "LEADER", "TERM", "PREFERRED", "REPLICAS", "NOT FOLLOWING"],
        &rows(&document, "partitions", &columns),
    );
    let moves = rows(&document, "moves", &["partition", "from", "to", "lacks"]);
    if !moves.is_empty() {
        output::line("");
        output::line("pending moves:");
        output::table(&["PARTITION", "FROM", "TO", "WAITING FOR"], &moves);
    }
    Ok(())
}
