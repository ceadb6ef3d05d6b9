//! `tidemill cluster transfer|rebalance`: moves leaders in a running cluster.

use clap::Args;
use tidemill_api::cluster::Rebalancing;

use crate::connection::Connection;
use crate::{CliError, json, output};

/// Options of `transfer`.
#[derive(Args, Debug)]
pub struct Transfer {
    /// Partition to transfer
    #[arg(long, value_name = "N")]
    partition: u32,
    /// Node ID of the new leader
    #[arg(long, value_name = "NODE")]
    to: u32,
    #[command(flatten)]
    connection: Connection,
}

/// Transfers the leadership of a partition.
pub fn transfer(arguments: &Transfer) -> Result<(), CliError> {
    let Transfer { partition, to, connection } = arguments;
    let done = connection.post_json(&format!("/cluster/transfer?partition={partition}&to={to}"))?;
    output::text_or_json(&format!("broker {to} is now the leader of partition {partition}"), done);
    Ok(())
}

/// Moves the leadership of each partition to its preferred broker.
pub fn rebalance(connection: &Connection) -> Result<(), CliError> {
    let json::Received::<Rebalancing> { json, body } = connection.post_json("/cluster/rebalance")?;
    if json::is_requested() {
        json::print(json)
    } else {
        super::print_leader_moves(&body.moved)
    }
    match body.failed.first() {
        None => Ok(()),
        Some(first) => Err(CliError::Other(format!(
            "cannot move the leadership of {} partition(s); the first error was: {}",
            body.failed.len(),
            first.error
        ))),
    }
}
