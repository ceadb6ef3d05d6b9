//! Brokers under measurement: one that the benchmark starts, or one that runs already.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, Instant};

use clap::Args;
use tidemill_api::Page;
use tidemill_api::health::Health;
use tidemill_api::sinks::{SinkList, SinkReport};
use tidemill_core::address::BrokerAddress;
use tidemill_core::exit::ExitCode;

use super::child::Child;
use crate::CliError;
use crate::connection::Connection;
use crate::login::Login;

/// Maximum time until a broker serves.
const START_MAX: Duration = Duration::from_secs(60);
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// Attempts to find ports that nobody else takes meanwhile.
const ATTEMPT_COUNT: usize = 5;
const BROKER_COUNT_MAX: usize = 7;
const MEMORY: &str = "tidemill_memory_taken_bytes";
/// The metric with the times of stages, and its label.
const STAGES: &str = "tidemill_command_stage_seconds_sum{";
const STAGE_LABEL: &str = "stage=\"";

/// Distinct free loopback addresses for `count` brokers: for gRPC, HTTP, REST and peers, in this order.
///
/// # Errors
/// No port is free.
pub fn free_addresses(count: usize) -> Result<Vec<[String; 4]>, CliError> {
    let bind = |_| TcpListener::bind("127.0.0.1:0").and_then(|held| Ok((held.local_addr()?, held)));
    // All ports stay bound until the last one is found, so that they differ.
    let bound: Result<Vec<_>, _> = (0..4 * count).map(bind).collect();
    let bound = bound.map_err(CliError::failed("no port is free"))?;
    let chunks = bound.as_chunks::<4>().0.iter();
    Ok(chunks.map(|broker| broker.each_ref().map(|(address, _)| address.to_string())).collect())
}

/// The flags that make a broker a member of a cluster with these addresses. Each partition has `replica_count` replicas.
pub fn cluster_flags(
    members: &[[String; 4]],
    node: usize,
    replica_count: usize,
) -> Vec<(&'static str, String)> {
    let [grpc, http, rest, peer] = members[node].clone();
    let mut flags = vec![("--grpc-addr", grpc), ("--http-addr", http), ("--rest-addr", rest)];
    if members.len() > 1 {
        let peers: Vec<&str> = members.iter().map(|[.., peer]| peer.as_str()).collect();
        flags.extend([
            ("--peer-addr", peer),
            ("--contact-points", peers.join(",")),
            ("--node-id", node.to_string()),
            ("--cluster-size", members.len().to_string()),
            ("--replication-factor", replica_count.to_string()),
        ]);
    }
    flags
}

/// A process of `tidemill start` that ends with this one.
///
/// # Errors
/// The process cannot be started.
pub fn start_broker(data: &Path, flags: &[(&str, String)], settings: &[&str]) -> Result<Child, CliError> {
    let mut arguments = vec!["start".to_owned(), "--while-input".to_owned()];
    arguments.extend(["--data-dir".to_owned(), data.display().to_string()]);
    arguments.extend(flags.iter().flat_map(|(name, value)| [(*name).to_owned(), value.clone()]));
    arguments.extend(settings.iter().map(|word| (*word).to_owned()));
    if !settings.iter().any(|word| word.split('=').next() == Some("--log")) {
        arguments.extend(["--log".to_owned(), "error".to_owned()]);
    }
    Child::start(&arguments)
}

/// Which broker is measured.
#[derive(Args, Clone, Debug)]
pub struct Target {
    /// gRPC address of a running broker to measure [default: start a temporary broker below the current directory]
    // Without an environment variable: a load is put on a broker only when it is named here.
    #[arg(long, value_name = "ADDRESS", value_parser = BrokerAddress::parse_grpc)]
    address: Option<BrokerAddress>,
    /// HTTP address of that broker, for a breakdown of the latency by stage
    #[arg(long, value_name = "ADDRESS", requires = "address", value_parser = BrokerAddress::parse_http)]
    http_address: Option<BrokerAddress>,
    /// Number of temporary brokers, each with a replica of every partition
    #[arg(long, default_value_t = 1, value_name = "COUNT", conflicts_with = "address",
          value_parser = clap::value_parser!(u8).range(1..=BROKER_COUNT_MAX as i64))]
    brokers: u8,
    /// Options to pass to `tidemill start` for the temporary broker, such as "--partitions 4"
    #[arg(
        long,
        value_name = "FLAGS",
        allow_hyphen_values = true,
        conflicts_with = "address",
        default_value = ""
    )]
    settings: String,
    #[command(flatten)]
    login: Login,
}

/// The broker or cluster under measurement.
#[derive(Default)]
pub struct Measured {
    /// The gRPC addresses. There is at least one.
    pub addresses: Vec<BrokerAddress>,
    /// The credentials for all brokers.
    pub login: Login,
    /// The HTTP addresses in the same order, if they are known.
    http_addresses: Vec<BrokerAddress>,
    /// The processes, if the benchmark has started them.
    processes: Vec<Child>,
}

/// What a broker has used so far.
#[derive(Clone, Debug, Default)]
pub struct Use {
    /// Processor time, seconds.
    pub cpu_seconds: Option<f64>,
    /// Bytes written to disks.
    pub written_bytes: Option<u64>,
    /// Time in each stage of commands, seconds. Empty when it is not known.
    pub stages: BTreeMap<String, f64>,
    /// The memory of all brokers at the moment, bytes.
    pub memory_bytes: u64,
}

impl Target {
    /// The broker of that address, or a new one with its data in `folder`.
    ///
    /// # Errors
    /// The broker does not start.
    pub fn open(&self, folder: &Path) -> Result<Measured, CliError> {
        if let Some(address) = &self.address {
            return Ok(Measured {
                addresses: vec![address.clone()],
                login: self.login.clone(),
                http_addresses: self.http_address.iter().cloned().collect(),
                processes: Vec::new(),
            });
        }
        for attempt in 0..ATTEMPT_COUNT {
            match self.start(&folder.join(format!("broker-{attempt}")))? {
                Ok(measured) => return Ok(measured),
                Err(code) if code == Some(i32::from(ExitCode::Port.code())) => {}
                Err(code) => {
                    let code = code.map_or("a signal".to_owned(), |code| format!("exit code {code}"));
                    return Err(CliError::Other(format!("the temporary broker exited with {code}")));
                }
            }
        }
        Err(CliError::Other(format!(
            "cannot start the temporary broker: its ports were in use in {ATTEMPT_COUNT} attempts"
        )))
    }

    /// Starts the brokers and waits until they are ready. The inner error is the exit code of one that has ended instead.
    fn start(&self, data: &Path) -> Result<Result<Measured, Option<i32>>, CliError> {
        let members = free_addresses(self.brokers.into())?;
        let mut settings: Vec<&str> = self.settings.split_whitespace().collect();
        // A cluster has no default for this. It gets that of a single broker.
        let cores = std::thread::available_parallelism().map_or(1, usize::from).to_string();
        if self.brokers > 1 && !settings.iter().any(|word| word.starts_with("--partitions")) {
            settings.extend(["--partitions", &cores]);
        }
        let mut measured = Measured::default();
        for (node, [grpc, http, ..]) in members.iter().enumerate() {
            let flags = cluster_flags(&members, node, members.len());
            measured.processes.push(start_broker(&data.with_extension(node.to_string()), &flags, &settings)?);
            measured.addresses.push(BrokerAddress::parse_grpc(grpc).map_err(CliError::other)?);
            measured.http_addresses.push(BrokerAddress::parse_http(http).map_err(CliError::other)?);
        }
        let begin = Instant::now();
        // A broker is ready as soon as one partition has a leader, but the measurement needs all of them.
        let has_all_leaders = |connection: Connection| {
            let health = connection.get_json::<Health>("/health/ready");
            health.is_ok_and(|health| health.partitions_without_leader.is_empty())
        };
        while !measured.connections().all(has_all_leaders) {
            if let Some(status) = measured.processes.iter_mut().find_map(Child::ended) {
                return Ok(Err(status.code()));
            }
            if begin.elapsed() > START_MAX {
                let seconds = START_MAX.as_secs();
                return Err(CliError::Other(format!("the temporary broker was not ready after {seconds} s")));
            }
            std::thread::sleep(LOOK_AGAIN);
        }
        Ok(Ok(measured))
    }
}

impl Measured {
    /// The broker in words.
    pub fn name(&self) -> String {
        match self.processes.len() {
            0 => format!("the broker at {}", self.addresses[0]),
            1 => "a broker on this machine".to_owned(),
            count => format!("{count} brokers on this machine"),
        }
    }

    fn connections(&self) -> impl Iterator<Item = Connection> {
        let addresses = self.addresses.iter().zip(&self.http_addresses);
        addresses.map(|(grpc, http)| Connection::new(grpc.clone(), http.clone(), self.login.clone()))
    }

    /// The HTTP addresses, or none if the history does not store every instance.
    ///
    /// # Errors
    /// The broker does not respond.
    pub fn history_addresses(&self) -> Result<Vec<BrokerAddress>, CliError> {
        let Some(connection) = self.connections().next() else { return Ok(Vec::new()) };
        let search = || {
            connection.post_text::<Page<serde_json::Value>>("/v2/process-instances/search", "{}".to_owned())
        };
        let is_full = connection.get_json::<SinkList>("/sinks")?.history.is_some()
            && !search()?.page.coverage.history.is_some_and(|it| it.is_sampled);
        Ok(if is_full { self.http_addresses.clone() } else { Vec::new() })
    }

    /// Waits until the history has caught up, so that one measurement does not burden the next.
    ///
    /// # Errors
    /// A broker does not respond, or still lags after `timeout`.
    pub fn await_history(&self, timeout: Duration) -> Result<(), CliError> {
        let start = Instant::now();
        for connection in self.connections() {
            let lags = |it: &SinkReport| it.status.sink == "history" && it.status.lag_records != 0;
            while connection.get_json::<SinkList>("/sinks")?.sinks.iter().any(lags) {
                if start.elapsed() > timeout {
                    return Err(CliError::other("the history did not catch up with the log"));
                }
                std::thread::sleep(LOOK_AGAIN);
            }
        }
        Ok(())
    }

    /// What it has used so far, as far as that can be known.
    ///
    /// # Errors
    /// Its HTTP address does not answer.
    pub fn used(&self) -> Result<Use, CliError> {
        let processes = (!self.processes.is_empty()).then_some(&self.processes);
        let mut used = Use {
            cpu_seconds: processes.map(|all| all.iter().map(Child::cpu_seconds).sum()),
            written_bytes: processes.and_then(|all| all.iter().map(Child::written_bytes).sum()),
            ..Use::default()
        };
        for connection in self.connections() {
            connection.get_lines("/metrics", |line| {
                let memory =
                    line.strip_prefix(MEMORY).and_then(|rest| rest.rsplit(' ').next()?.parse::<u64>().ok());
                used.memory_bytes += memory.unwrap_or(0);
                if let Some((stage, seconds)) = stage_in(line) {
                    *used.stages.entry(stage.to_owned()).or_default() += seconds;
                }
            })?;
        }
        Ok(used)
    }
}

/// The name and the time of a stage in a line of metrics.
fn stage_in(line: &str) -> Option<(&str, f64)> {
    let (labels, seconds) = line.strip_prefix(STAGES)?.rsplit_once("} ")?;
    let (_, stage) = labels.rsplit_once(STAGE_LABEL)?;
    Some((stage.split('"').next()?, seconds.parse().ok()?))
}

impl Use {
    /// What was used since `earlier`, for each of `count` operations. Nothing is known of a broker that has started anew.
    pub fn since(&self, earlier: &Self, count: u64) -> Each {
        let each =
            |now: f64, before: f64| (now >= before && count > 0).then(|| (now - before) / count as f64);
        let us = |now: f64, before: f64| each(now * 1e6, before * 1e6);
        let bytes = self.written_bytes.zip(earlier.written_bytes);
        let stages = self.stages.iter();
        Each {
            cpu_us: self.cpu_seconds.zip(earlier.cpu_seconds).and_then(|(now, before)| us(now, before)),
            written_bytes: bytes.and_then(|(now, before)| each(now as f64, before as f64)),
            stages_us: stages
                .filter_map(|(name, now)| {
                    Some((name.clone(), us(*now, *earlier.stages.get(name).unwrap_or(&0.0))?))
                })
                .collect(),
        }
    }
}

/// What an operation has used.
#[derive(Clone, Debug, Default)]
pub struct Each {
    /// Processor time, microseconds.
    pub cpu_us: Option<f64>,
    /// Bytes written to disks.
    pub written_bytes: Option<f64>,
    /// Time in each stage, microseconds.
    pub stages_us: BTreeMap<String, f64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stages_are_found_in_metrics() {
        let line = r#"tidemill_command_stage_seconds_sum{partition="1",topic="a} 1",stage="durable"} 0.25"#;
        assert_eq!(stage_in(line), Some(("durable", 0.25)));
        assert_eq!(stage_in(r#"tidemill_command_stage_seconds_count{stage="durable"} 2"#), None);
        assert_eq!(stage_in("# HELP tidemill_command_stage_seconds Time"), None);
    }

    #[test]
    fn use_is_shared_out_to_operations() {
        let used = |cpu, bytes, stage| Use {
            cpu_seconds: Some(cpu),
            written_bytes: Some(bytes),
            stages: BTreeMap::from([("queued".to_owned(), stage)]),
            memory_bytes: 0,
        };
        let each = used(3.0, 5_000, 0.5).since(&used(1.0, 1_000, 0.1), 4);
        assert_eq!((each.cpu_us, each.written_bytes), (Some(500_000.0), Some(1_000.0)));
        assert!((each.stages_us["queued"] - 100_000.0).abs() < 1e-6);
        let anew = used(0.1, 0, 0.0).since(&used(1.0, 1_000, 0.1), 4);
        assert!(anew.cpu_us.is_none() && anew.written_bytes.is_none() && anew.stages_us.is_empty());
    }
}
