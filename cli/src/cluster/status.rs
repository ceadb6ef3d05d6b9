//! `tidemill cluster status`: shows the brokers and the leader of each partition.

use tidemill_api::cluster::{ClusterState, Tolerance};

use crate::connection::Connection;
use crate::output::table_of;
use crate::{CliError, json, output};

pub(super) fn survives(Tolerance { brokers, critical_zones }: &Tolerance) -> String {
    match critical_zones {
        _ if *brokers == 0 => "nothing".to_owned(),
        None => format!("{brokers} broker(s)"),
        Some(zones) if zones.is_empty() => format!("{brokers} broker(s) or any zone"),
        Some(zones) => format!("{brokers} broker(s), but not zone {}", zones.join(" or ")),
    }
}

/// Runs the subcommand.
pub fn run(connection: &Connection) -> Result<(), CliError> {
    let Some(cluster) = json::print_or_take::<ClusterState>(connection.get_json("/cluster")?) else {
        return Ok(());
    };
    table_of!(&cluster.brokers, |it| "NODE": it.node_id, "STATE": it.state, "MEMBER": it.member, "GRPC": it.grpc_address,
        "PEER": it.peer_address, "REPLICA OF": it.holds, "LEADER OF": it.leads, "ZONE": it.zone);
    output::line("");
    table_of!(&cluster.partitions, |it| "PARTITION": it.partition, "TOPIC": it.topic, "LEADER": it.leader, "TERM": it.term,
        "PREFERRED": it.preferred_leader, "REPLICAS": it.replicas, "NOT FOLLOWING": it.not_following,
        "SURVIVES LOSING": survives(&it.survives));
    if !cluster.preferred_zones.is_empty() {
        output::line(&format!("\nleaders prefer the zones: {}", cluster.preferred_zones.join(", ")));
    }
    if !cluster.moves.is_empty() {
        output::line("\npending moves:");
        table_of!(&cluster.moves, |it| "PARTITION": it.partition, "FROM": it.from, "TO": it.to, "WAITING FOR": it.lacks);
    }
    if !cluster.growing.is_empty() {
        output::line("\npartitions being added:");
        table_of!(&cluster.growing, |it| "PARTITION": it.partition, "TOPIC": it.topic,
            "STAGE": it.stage, "WAITING FOR": it.lacks);
    }
    Ok(())
}
