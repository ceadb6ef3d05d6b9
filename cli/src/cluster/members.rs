//! `tidemill cluster change|add-node|remove-node|failback`: changes a running cluster, and waits until the partitions
//! have moved.

use std::time::Duration;

use clap::Args;
use serde_json::json;
use tidemill_api::cluster::{
    CancelRequest, ChangeRequest, ClusterChange, ClusterState, FailbackRequest, Rebalancing,
};
use tidemill_cluster::BROKER_COUNT_MAX;
use tidemill_core::ids::BrokerId;
use tidemill_core::time::Clock;
use tidemill_model::timer::units::Seconds;

use crate::connection::Connection;
use crate::{CliError, json, output};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Obstacles to a move are printed after this time. An election, which is normal, is over by then.
const OBSTACLE_DELAY_NS: u64 = 10_000_000_000;

/// Options of `add-node` and `remove-node`.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Node ID of the broker
    #[arg(long, value_name = "NODE")]
    node: u32,
    #[command(flatten)]
    options: Options,
}

/// Options of `change`.
#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("what").required(true).multiple(true))]
pub struct Change {
    /// Node IDs of brokers to add. Start them with --join first
    #[arg(long, value_name = "NODE,...", value_delimiter = ',', group = "what")]
    add: Vec<u32>,
    /// Node IDs of brokers to remove
    #[arg(long, value_name = "NODE,...", value_delimiter = ',', group = "what")]
    remove: Vec<u32>,
    /// New number of brokers: add the node IDs below it, and remove the others
    #[arg(long, value_name = "N", group = "what", conflicts_with_all = ["add", "remove"],
        value_parser = clap::value_parser!(u32).range(1..=i64::from(BROKER_COUNT_MAX)))]
    brokers: Option<u32>,
    /// New number of partitions of the topic given by --topic, or of the default topic. It can only be raised
    #[arg(long, value_name = "N", group = "what")]
    partitions: Option<u32>,
    /// New number of replicas of each partition
    #[arg(long, value_name = "N", group = "what")]
    replication_factor: Option<u32>,
    /// Like --replication-factor, but only for topics that have fewer replicas than this
    #[arg(long, value_name = "N", group = "what", conflicts_with_all = ["replication_factor", "cancel"])]
    min_replication_factor: Option<u32>,
    /// Zones in which leaders should be, best first. An empty value removes the preference
    #[arg(long, value_name = "ZONE,...", group = "what")]
    prefer_zones: Option<String>,
    /// Cancel the last change if its moves are unfinished, and remove added partitions that are not in use yet. With
    /// --topic, other topics continue to grow
    #[arg(long, group = "what",
        conflicts_with_all = ["add", "remove", "brokers", "partitions", "replication_factor", "prefer_zones"])]
    cancel: bool,
    #[command(flatten)]
    options: Options,
}

/// Options of `failback`.
#[derive(Args, Debug)]
pub struct Failback {
    /// Name of the zone to restore
    #[arg(long, value_name = "ZONE")]
    zone: String,
    #[command(flatten)]
    options: Options,
}

#[derive(Args, Debug)]
struct Options {
    /// Show the moves without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Return without waiting for partitions to move, and do not rebalance leaders. `tidemill cluster status` shows the
    /// pending moves
    #[arg(long)]
    no_wait: bool,
    /// Maximum time to wait, in seconds. After that, the remaining moves continue in the background
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    #[arg(value_parser = Seconds::parse::<u64>)]
    wait_seconds: u64,
    #[command(flatten)]
    connection: Connection,
}

/// Runs `add-node` or `remove-node`.
pub fn change_one(verb: &str, Arguments { node, options }: &Arguments) -> Result<(), CliError> {
    let response = if options.dry_run {
        let mut request = ChangeRequest { dry_run: true, ..ChangeRequest::default() };
        if verb == "add-node" { &mut request.add } else { &mut request.remove }.push(BrokerId(*node));
        options.connection.post_body("/cluster/change", &request)?
    } else {
        options.connection.post_json(&format!("/cluster/{verb}?node={node}"))?
    };
    finish(response, options)
}

/// Runs `change`.
pub fn change(arguments: &Change) -> Result<(), CliError> {
    let options = &arguments.options;
    if arguments.cancel {
        return cancel_change(options);
    }
    let zones = |list: &str| list.split_terminator(',').map(|it| it.trim().to_owned()).collect();
    let request = ChangeRequest {
        add: BrokerId::list(&arguments.add),
        remove: BrokerId::list(&arguments.remove),
        broker_count: arguments.brokers,
        replication_factor: arguments.replication_factor,
        min_replication_factor: arguments.min_replication_factor,
        partitions: arguments.partitions,
        topic: options.connection.topic.clone(),
        preferred_zones: arguments.prefer_zones.as_deref().map(zones),
        dry_run: options.dry_run,
    };
    finish(options.connection.post_body("/cluster/change", &request)?, options)
}

fn cancel_change(options: &Options) -> Result<(), CliError> {
    let request = CancelRequest { topic: options.connection.topic.clone(), dry_run: options.dry_run };
    let response: ClusterChange = options.connection.post_body("/cluster/change/cancel", &request)?;
    let (is_cancelled, has_moves) = (response.cancelled == Some(true), !response.moves.is_empty());
    if !is_cancelled && !has_moves {
        let text = "there is nothing to cancel: the last change is finished or already cancelled";
        output::text_or_json(text, json!(response));
        return Ok(());
    }
    if !is_cancelled {
        output::text_only("there is nothing more to cancel, but partitions are still moving");
    }
    if let Some(removed @ [_, ..]) = response.removed_partitions.as_deref() {
        let label = if options.dry_run { "partitions to remove" } else { "partitions removed" };
        output::text_only(&format!("{label}: {}", output::cell(&removed)));
    }
    finish(response, options)
}

/// Runs `failback`.
pub fn fail_back(Failback { zone, options }: &Failback) -> Result<(), CliError> {
    let request = FailbackRequest { zone: zone.clone(), dry_run: options.dry_run };
    finish(options.connection.post_body("/cluster/failback", &request)?, options)
}

/// Waits until the partitions of an accepted change have moved, then rebalances the leaders.
fn finish(change: ClusterChange, arguments: &Options) -> Result<(), CliError> {
    let (connection, waits) = (&arguments.connection, !arguments.no_wait && !arguments.dry_run);
    change.warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}")));
    let (mut data, mut leaders) = (json!(change), Rebalancing::default());
    if waits {
        wait(arguments)
            .map_err(|error| error.context("the change was accepted and continues in the background"))?;
        let moved = "the partitions have moved, but rebalancing failed; run `tidemill cluster rebalance`";
        leaders = connection.post_json("/cluster/rebalance").map_err(|error| error.context(moved))?;
        data = json::renamed(data, &[("moves", "moved")]);
        data["leaders"] = json!(leaders);
    }
    if json::is_requested() {
        json::print(data);
        return Ok(());
    }
    output::line(&format!("brokers: {}", output::cell(&change.brokers)));
    if !change.new_partitions.is_empty() {
        output::line(if waits { "partitions added:" } else { "partitions to add:" });
        output::table_of!(&change.new_partitions, |it| "PARTITION": it.partition, "REPLICAS": it.replicas);
    }
    output::line(if waits { "partitions moved:" } else { "partitions to move:" });
    super::print_moves(&change.moves);
    if arguments.dry_run {
        output::line("this was a dry run; nothing was changed");
    }
    if waits {
        output::line("leaders moved:");
        super::print_leader_moves(&leaders.moved);
    }
    Ok(())
}

/// Describes the remaining work. Empty if there is none.
fn progress(cluster: &ClusterState) -> String {
    let growing = cluster.growing.iter().map(|partition| {
        let work = match partition.stage.as_str() {
            "CREATING" | "ANNOUNCING" => "starting",
            "COPYING" => "copying deployments to",
            _ => "moving messages to",
        };
        format!("{work} the new partitions of the topic '{}'", partition.topic)
    });
    let moves = cluster.moves.len();
    let mut parts: Vec<String> = (moves > 0)
        .then(|| format!("{moves} partition(s) left to move"))
        .into_iter()
        .chain(growing)
        .collect();
    parts.dedup();
    parts.join("; ")
}

/// Describes the moves that are blocked, and why. Empty if there are none.
fn obstacles(cluster: &ClusterState) -> String {
    let moves = cluster.moves.iter().map(|it| (it.partition, &it.lacks));
    let all = moves.chain(cluster.growing.iter().map(|it| (it.partition, &it.lacks)));
    let texts = all.filter_map(|(partition, lacks)| {
        Some(format!("partition {partition} is waiting for {}", lacks.as_ref()?))
    });
    Vec::from_iter(texts).join(", ")
}

fn wait(arguments: &Options) -> Result<(), CliError> {
    let clock = Clock::system();
    let (mut blocked, mut since_ns, mut printed) = (String::new(), 0, String::new());
    let mut reported = None;
    let until_ns = clock.monotonic_ns().saturating_add(arguments.wait_seconds.saturating_mul(1_000_000_000));
    loop {
        // The asked broker may stop meanwhile, so errors are retried; the cluster goes on.
        let failed = match arguments.connection.get_json("/cluster") {
            Ok(cluster) => {
                let progress = progress(&cluster);
                if progress.is_empty() {
                    return Ok(());
                }
                if reported.as_ref() != Some(&progress) && !json::is_requested() {
                    output::line(reported.insert(progress));
                }
                let now = obstacles(&cluster);
                if now != blocked {
                    (blocked, since_ns) = (now, clock.monotonic_ns());
                }
                None
            }
            Err(error) => Some(error),
        };
        let now_ns = clock.monotonic_ns();
        if now_ns >= until_ns {
            let why = if blocked.is_empty() { String::new() } else { format!(" ({blocked})") };
            let text = format!("partitions are still moving{why}; repeat the command to keep waiting");
            return Err(failed.unwrap_or(CliError::Other(text)));
        }
        if !blocked.is_empty() && blocked != printed && now_ns - since_ns >= OBSTACLE_DELAY_NS {
            output::note(&blocked);
            printed.clone_from(&blocked);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_that_cannot_move_are_named() {
        let describe = |cluster| obstacles(&serde_json::from_value(cluster).unwrap());
        let cluster = json!({
            "moves": [{"partition": 5, "lacks": "a leader"}, {"partition": 6, "lacks": null}],
            "growing": [{"partition": 7, "lacks": "broker 4"}],
        });
        assert_eq!(
            describe(cluster),
            "partition 5 is waiting for a leader, partition 7 is waiting for broker 4"
        );
        assert_eq!(describe(json!({"moves": [{"partition": 1}]})), "");
    }
}
