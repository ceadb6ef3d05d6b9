//! `tidemill status`: shows the brokers, the partitions of all topics with their health, the backups and the sinks.
//! For a standby broker, it shows whether that broker can be promoted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use clap::Args;
use http::Method;
use serde_json::{Value, json};
use tidemill_api::health::Health;
use tidemill_api::sinks::{SinkList, SinkReport, SinkState};
use tidemill_backup::time_text;
use tidemill_cluster::DEFAULT_TOPIC;
use tidemill_grpc::metadata::{NEXT_TOPIC_METADATA, TOPIC_METADATA};
use tidemill_grpc::proto::gateway::partition::{PartitionBrokerHealth, PartitionBrokerRole};
use tidemill_grpc::proto::gateway::{TopologyRequest, TopologyResponse};
use tidemill_model::timer::units::Seconds;
use tonic::Code;

use super::connection::{Connection, block_on, with_hints};
use super::{CliError, json, output, standby};

/// Value of the gRPC protocol.
const HEALTHY: &str = "HEALTHY";
const LEADER: &str = "LEADER";
/// The health of a replica whose broker has not responded.
const DEAD: &str = "DEAD";

/// The time between two requests of `--wait`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Longer than a broker waits for the sinks of a peer that hangs.
const HTTP_TIMEOUT: Duration = Duration::from_secs(5);

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Wait up to this many seconds until all partitions are healthy and fully replicated
    #[arg(long, value_name = "SECONDS", value_parser = Seconds::parse::<u64>)]
    wait: Option<u64>,
    #[command(flatten)]
    connection: Connection,
}

/// Describes what is wrong with the partitions. Returns `None` if all of them are healthy with all replicas.
///
/// `rows` holds the partition, role and health of each replica of one topic, which has `partition_count` partitions
/// with `replica_count` replicas each.
fn complaint(rows: &[(i32, &str, &str)], partition_count: i32, replica_count: i32) -> Option<String> {
    let named = |mut partitions: Vec<i32>| {
        partitions.sort_unstable();
        partitions.dedup();
        partitions.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")
    };
    let with = |matches: &dyn Fn(&str, &str) -> bool| -> Vec<i32> {
        rows.iter()
            .filter(|(_, role, health)| matches(role, health))
            .map(|(partition, ..)| *partition)
            .collect()
    };
    let dead = with(&|_, health| health == DEAD);
    if !dead.is_empty() {
        return Some(format!("partitions with a replica whose broker is not responding: {}", named(dead)));
    }
    let unhealthy = with(&|_, health| health != HEALTHY);
    if !unhealthy.is_empty() {
        return Some(format!(
            "unhealthy partitions: {}; see the broker's /health endpoint for the reason",
            named(unhealthy)
        ));
    }
    let led = with(&|role, _| role == LEADER).into_iter().collect::<BTreeSet<i32>>();
    let leaderless: Vec<i32> =
        with(&|_, _| true).into_iter().filter(|partition| !led.contains(partition)).collect();
    if !leaderless.is_empty() {
        return Some(format!("partitions without a leader: {}", named(leaderless)));
    }
    let missing = partition_count - led.len() as i32;
    if missing > 0 {
        return Some(format!(
            "{missing} of {partition_count} partitions are on brokers that are unavailable"
        ));
    }
    // A missing broker has no rows for its replicas.
    let replicas = |id: i32| rows.iter().filter(|(partition, ..)| *partition == id).count() as i32;
    let incomplete: Vec<i32> =
        led.into_iter().filter(|partition| replicas(*partition) < replica_count).collect();
    (!incomplete.is_empty()).then(|| {
        format!("fewer than {replica_count} replicas are available for partitions: {}", named(incomplete))
    })
}

/// Runs the subcommand. It fails if a partition is not healthy, or the broker has a problem.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let (started, timeout) = (Instant::now(), Duration::from_secs(arguments.wait.unwrap_or(0)));
    loop {
        let topics = request_topics(&arguments.connection);
        let should_retry = match &topics {
            Ok(topics) => complaint_about(topics).is_some(),
            Err(error) => is_transient(error),
        };
        if !should_retry || started.elapsed() >= timeout {
            return match topics {
                Ok(topics) => show(arguments, &topics),
                Err(error) if is_transient(&error) => show_standby(arguments, error),
                Err(error) => Err(error),
            };
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The gRPC port of a standby is closed. Returns the error of that port if the broker is not a standby.
fn show_standby(arguments: &Arguments, grpc_error: CliError) -> Result<(), CliError> {
    let status = match standby::request_status(&arguments.connection, HTTP_TIMEOUT) {
        Ok(status) if status.promotion.is_none() => status,
        Err(error) if matches!(error.code(), Code::Unauthenticated | Code::PermissionDenied) => {
            return Err(error);
        }
        _ => return Err(grpc_error),
    };
    standby::show_broker(&status)?;
    match arguments.wait {
        // Scripts wait until the broker serves clients.
        Some(_) => Err(CliError::Coded(
            Code::Unavailable,
            "the broker is a standby and has not been promoted".to_owned(),
        )),
        None => Ok(()),
    }
}

/// Whether waiting can help. It cannot if the credentials or the TLS settings are wrong.
fn is_transient(error: &CliError) -> bool {
    !matches!(error, CliError::Tls(_))
        && !matches!(error.code(), Code::Unauthenticated | Code::PermissionDenied)
}

/// The name of a topic and its topology.
type Topic = (String, TopologyResponse);

/// The topic of `--topic`, or else all topics with the default one first. The hints make the replicas confirm their health.
fn request_topics(connection: &Connection) -> Result<Vec<Topic>, CliError> {
    block_on(async {
        let mut client = connection.client().await?;
        let mut topics: Vec<Topic> = Vec::new();
        let mut name = connection.topic.clone().unwrap_or_else(|| DEFAULT_TOPIC.to_owned());
        let mut request = with_hints(TopologyRequest {});
        loop {
            let response =
                client.topology(request).await.map_err(CliError::refused("cannot get the topology"))?;
            let (metadata, topology, _) = response.into_parts();
            topics.push((name, topology));
            let Some(next) = metadata.get(NEXT_TOPIC_METADATA).filter(|_| connection.topic.is_none()) else {
                return Ok(topics);
            };
            name = String::from_utf8_lossy(next.as_bytes()).into_owned();
            if topics.iter().any(|(known, _)| *known == name) {
                let text = "cannot list the topics: a proxy appears to be removing the gRPC metadata";
                return Err(CliError::Other(format!("{text} `{TOPIC_METADATA}`")));
            }
            request = with_hints(TopologyRequest {});
            request.metadata_mut().insert(TOPIC_METADATA, next.clone());
        }
    })
}

/// A replica: number and address of its broker, partition, role and health.
type Row = (i32, String, i32, &'static str, &'static str);

fn rows_of(topology: &TopologyResponse) -> Vec<Row> {
    let mut rows = Vec::new();
    for broker in &topology.brokers {
        for partition in &broker.partitions {
            let role =
                PartitionBrokerRole::try_from(partition.role).map_or("UNKNOWN", |role| role.as_str_name());
            let health = PartitionBrokerHealth::try_from(partition.health);
            let health = health.map_or("UNKNOWN", |health| health.as_str_name());
            rows.push((
                broker.node_id,
                format!("{}:{}", broker.host, broker.port),
                partition.partition_id,
                role,
                health,
            ));
        }
    }
    rows
}

/// Describes what is wrong with each topic, by name if there are several.
fn complaint_about(topics: &[Topic]) -> Option<String> {
    let of_topic = |(name, topology): &Topic| {
        let rows = rows_of(topology);
        let replicas: Vec<_> = rows.iter().map(|(_, _, id, role, health)| (*id, *role, *health)).collect();
        let text = complaint(&replicas, topology.partitions_count, topology.replication_factor)?;
        Some(if topics.len() > 1 { format!("topic {name}: {text}") } else { text })
    };
    let complaints: Vec<String> = topics.iter().filter_map(of_topic).collect();
    (!complaints.is_empty()).then(|| complaints.join("; "))
}

fn topology_json(topology: &TopologyResponse) -> Value {
    let replica = |(node, address, id, role, health): Row| {
        json!({
            "node": node, "address": address, "partition": id, "role": role, "health": health,
        })
    };
    json!({
        "partitionsCount": topology.partitions_count, "replicationFactor": topology.replication_factor,
        "partitions": rows_of(topology).into_iter().map(replica).collect::<Vec<_>>(),
    })
}

/// The top level describes the first topic, and `topics` all of them.
fn summary_json(topics: &[Topic]) -> Value {
    let named = |(name, topology): &Topic| {
        let mut topic = topology_json(topology);
        topic["name"] = json!(name);
        topic
    };
    let (_, first) = &topics[0];
    let mut summary = topology_json(first);
    summary["clusterSize"] = json!(first.cluster_size);
    summary["gatewayVersion"] = json!(first.gateway_version);
    summary["topics"] = topics.iter().map(named).collect();
    summary
}

/// Gives a broker that has just started some time to check its backup store. Without a login, there are no details.
fn request_health(connection: &Connection, topics: &[Topic]) -> Option<Health> {
    let started = Instant::now();
    loop {
        let health = connection.glance::<Health>("/health")?;
        let is_unchecked = health.backups.is_some_and(|it| it.is_unchecked);
        if !is_unchecked || complaint_about(topics).is_some() || started.elapsed() >= HTTP_TIMEOUT {
            return Some(health);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn show(arguments: &Arguments, topics: &[Topic]) -> Result<(), CliError> {
    let health = request_health(&arguments.connection, topics);
    let request_sinks =
        |_| arguments.connection.request_within(Method::GET, "/sinks", String::new(), HTTP_TIMEOUT).ok();
    let sinks: Option<SinkList> = health.as_ref().and_then(request_sinks);
    if json::is_requested() {
        let (mut summary, details) =
            (summary_json(topics), health.as_ref().filter(|it| !it.version.is_empty()));
        let certificates = details.iter().flat_map(|it| &it.certificates);
        summary["clusterId"] = json!(details.map(|it| &it.cluster_id));
        summary["problems"] = json!(details.map(|it| &it.problems));
        summary["warnings"] = json!(details.map(|it| &it.warnings));
        summary["certificates"] = certificates
            .map(|it| json!({"certificate": it.certificate, "expiresMs": it.expires_ms}))
            .collect();
        summary["sinks"] = json!(sinks.as_ref().map(|it| &it.sinks));
        summary["peerSinks"] = json!(sinks.as_ref().map(|it| &it.peer_sinks));
        summary["deadLetters"] = json!(sinks.as_ref().map(|it| &it.dead_letters));
        summary["backups"] = json!(details.and_then(|it| it.backups).map(|it| json!({
            "lastBackup": it.last_backup, "lastBackupMs": it.last_backup_ms, "restorableMs": it.restorable_ms,
        })));
        json::print(summary);
    } else {
        print(topics);
        if health.is_none() {
            output::note(
                "backups, sinks and settings were not checked, because the HTTP port did not respond",
            );
        } else if sinks.is_none() {
            output::note("the sinks were not checked; run `tidemill sinks`");
        }
        health.iter().filter(|it| !it.version.is_empty()).for_each(describe_backups);
        sinks.iter().for_each(describe_sinks);
        health.iter().for_each(describe_certificates);
    }
    let (health, sinks) = (health.unwrap_or_default(), sinks.unwrap_or_default());
    health
        .warnings
        .iter()
        .for_each(|warning| output::note(&format!("warning: {}", output::escaped(warning))));
    warn_of_dead_letters(&sinks);
    for loading in &health.partitions_loading {
        output::note(&format!("partition {} is loading: {}%", loading.partition, loading.percent));
    }
    // A full disk does not fail the command: its broker still replicates, and a rolling upgrade must be able to continue.
    for broker in &health.brokers_with_full_disk {
        output::note(&format!(
            "the disk of broker {broker} is nearly full, so the broker is refusing new work; free some space"
        ));
    }
    describe_memory(&health);
    health.open_to_network.iter().for_each(|warning| output::note(&output::escaped(warning)));
    let has_lost_backups = health.backups.is_some_and(|it| it.is_lost);
    let problems = health.problems.into_iter().map(|it| it.message).chain(check_sinks(&sinks));
    let problems: Vec<String> = problems.map(|message| output::escaped(&message).to_string()).collect();
    let mut complaints = Vec::from_iter(complaint_about(topics));
    match arguments.wait {
        // A rolling restart waits for the partitions, and may be what resolves a problem.
        Some(_) if complaints.is_empty() && !has_lost_backups => {
            problems.iter().for_each(|it| output::note(&format!("problem: {it}")))
        }
        _ => complaints.extend(problems),
    }
    if complaints.is_empty() {
        Ok(())
    } else {
        Err(CliError::Coded(Code::Unavailable, complaints.join("; ")))
    }
}

fn describe_backups(health: &Health) {
    let Some(backups) = health.backups else {
        return output::note("backups: the broker has no --backup-store");
    };
    if backups.is_unchecked {
        return output::note("backups: the store has not been checked yet");
    }
    let Some(id) = backups.last_backup else {
        return output::note("backups: no usable one was found for this cluster");
    };
    output::note(&match backups.last_backup_ms.map(time_text).zip(backups.restorable_ms.map(time_text)) {
        Some((taken, restorable)) => format!(
            "backups: the last one is {id}, taken at {taken}; the cluster can be restored to {restorable}"
        ),
        None => format!("backups: the last one is {id}, but the latest restorable time is unknown"),
    });
}

fn describe_certificates(health: &Health) {
    for certificate in &health.certificates {
        if let Some(time) = certificate.expires_ms.map(time_text) {
            output::note(&format!(
                "the {} TLS certificate expires at {time}",
                output::escaped(&certificate.certificate)
            ));
        }
    }
}

/// Shows each sink with its worst state and its largest lag.
fn describe_sinks(response: &SinkList) {
    const STATES: [SinkState; 4] =
        [SinkState::Standby, SinkState::Running, SinkState::Paused, SinkState::Failing];
    let mut sinks = BTreeMap::<&str, (usize, f64)>::new();
    for SinkReport { status, .. } in response.all() {
        let (state, lag) = sinks.entry(&status.sink).or_default();
        *state = STATES.iter().position(|it| *it == status.state).unwrap_or(0).max(*state);
        *lag = status.lag_seconds.max(*lag);
    }
    let texts = sinks
        .iter()
        .map(|(name, (state, lag))| format!("{name} {} (lag {lag:.0} s)", output::cell(&STATES[*state])));
    if !sinks.is_empty() {
        output::note(&format!("sinks: {}", Vec::from_iter(texts).join(", ")));
    }
}

/// Dead letters are no problem of the cluster, so they do not change the exit code.
fn warn_of_dead_letters(response: &SinkList) {
    let mut sinks = BTreeMap::<&str, (u64, BTreeSet<_>)>::new();
    for stored in &response.dead_letters {
        let (count, brokers) = sinks.entry(&stored.sink).or_default();
        *count += stored.count;
        brokers.insert(stored.broker);
    }
    for (name, (count, brokers)) in sinks {
        let brokers = Vec::from_iter(brokers.iter().map(ToString::to_string)).join(", ");
        output::note(&output::escaped(&format!(
            "warning: sink {name} has {count} dead letter(s) on broker(s) {brokers}; see `tidemill sinks dead-letters {name}`"
        )));
    }
}

/// Warns of paused sinks, and returns a problem for each failing one.
fn check_sinks(response: &SinkList) -> Vec<String> {
    let mut stopped = BTreeMap::<(&str, bool), (BTreeSet<_>, &str)>::new();
    for SinkReport { status, .. } in response.all() {
        if let SinkState::Paused | SinkState::Failing = status.state {
            let entry = stopped.entry((&status.sink, status.state == SinkState::Paused));
            entry.or_insert((BTreeSet::new(), &status.reason)).0.insert(status.partition);
        }
    }
    let mut problems = Vec::new();
    for ((name, is_paused), (partitions, reason)) in stopped {
        let partitions = Vec::from_iter(partitions.iter().map(ToString::to_string)).join(", ");
        let text = match is_paused {
            true => format!(
                "sink {name} is paused on partition(s) {partitions}: `tidemill sinks resume {name}` lets it write to its target"
            ),
            false => format!("sink {name} is failing on partition(s) {partitions}: {reason}"),
        };
        if is_paused {
            output::note(&format!("warning: {}", output::escaped(&text)));
        } else {
            problems.push(text);
        }
    }
    problems
}

/// Shows the broker's memory use and budget.
fn describe_memory(health: &Health) {
    if health.memory_use_bytes.is_empty() {
        return;
    }
    let part = |(name, bytes): (&String, &i64)| format!("{name} {} MiB", bytes >> 20);
    let (used, budget) = (health.memory_taken_bytes >> 20, health.memory_budget_bytes >> 20);
    let uses = Vec::from_iter(health.memory_use_bytes.iter().filter(|(_, bytes)| **bytes >= 0).map(part));
    output::note(&format!("memory: {used} MiB of {budget} MiB used ({})", uses.join(", ")));
    let on_disk = Vec::from_iter(health.rows_on_disk_bytes.iter().filter(|(_, bytes)| **bytes > 0).map(part));
    if !on_disk.is_empty() {
        output::note(&format!("spilled to disk: {}", on_disk.join(", ")));
    }
    if health.memory_nearly_full {
        output::note(
            "memory is nearly full, so new instances are refused; complete or cancel instances, or increase --memory",
        );
    }
}

/// Prints one row per replica, with its topic if there are several.
fn print(topics: &[Topic]) {
    let headers = ["NODE", "ADDRESS", "PARTITION", "ROLE", "HEALTH", "TOPIC"];
    let width = if topics.len() > 1 { headers.len() } else { headers.len() - 1 };
    let mut table = Vec::new();
    for (name, topology) in topics {
        for (node, address, id, role, health) in rows_of(topology) {
            let cells = [node.to_string(), address, id.to_string(), role.into(), health.into(), name.clone()];
            table.push(cells[..width].to_vec());
        }
    }
    output::table(&headers[..width], &table);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_that_are_not_well_are_named() {
        let names = (PartitionBrokerHealth::Healthy.as_str_name(), PartitionBrokerRole::Leader.as_str_name());
        assert_eq!(names, (HEALTHY, LEADER));
        let (follower, unhealthy) = ("FOLLOWER", "UNHEALTHY");
        let check = |rows: &[(i32, &str, &str)], expected: Option<&str>| {
            assert_eq!(complaint(rows, 2, 1).as_deref(), expected, "{rows:?}");
        };
        let first = (1, LEADER, HEALTHY);
        check(&[first, (2, LEADER, HEALTHY), (2, follower, HEALTHY)], None);
        check(
            &[first, (2, LEADER, HEALTHY), (2, follower, unhealthy)],
            Some("unhealthy partitions: 2; see the broker's /health endpoint for the reason"),
        );
        check(
            &[first, (2, follower, HEALTHY), (2, follower, HEALTHY)],
            Some("partitions without a leader: 2"),
        );
        check(
            &[first, (2, LEADER, PartitionBrokerHealth::Dead.as_str_name()), (2, follower, unhealthy)],
            Some("partitions with a replica whose broker is not responding: 2"),
        );
        check(&[first], Some("1 of 2 partitions are on brokers that are unavailable"));
    }

    /// Without a broker the table is shorter, but all its remaining rows are healthy.
    #[test]
    fn partitions_that_lack_replicas_are_named() {
        let leader = |partition| (partition, LEADER, HEALTHY);
        let follower = |partition| (partition, "FOLLOWER", HEALTHY);
        let rows = [leader(1), follower(1), leader(2)];
        let expected = "fewer than 2 replicas are available for partitions: 2";
        assert_eq!(complaint(&rows, 2, 2).as_deref(), Some(expected));
        assert_eq!(complaint(&[leader(1), follower(1), leader(2), follower(2)], 2, 2), None);
        assert_eq!(complaint(&[leader(7), follower(7)], 1, 2), None, "only the default topic starts at 1");
    }
}
