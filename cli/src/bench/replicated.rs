//! `tidemill bench replicated`: measures durable appends to a partition from outside, on brokers that it starts or that run
//! already.
//!
//! The client acts as a broker without partitions. It sends its commands directly to the leader, in the brokers' own
//! protocol. Each command becomes one log entry with its payload, and is answered when a majority has it on disk. To
//! measure the log itself, the command completes a job that does not exist; the entry then holds the command and its
//! rejection. Alternatively the command publishes a message without a subscriber. The load is a closed loop: each
//! answer is followed by the next command at once.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde_json::json;
use tidemill_bench::floor::{Floor, FloorSettings};
use tidemill_bench::report::{Figure, Group, Latency, Load, Report, Row};
use tidemill_broker::config::{ByteCount, Settings};
use tidemill_broker::start::BenchClient;
use tidemill_core::address::Address;
use tidemill_core::exit::Fatal;
use tidemill_core::histogram::Histogram;
use tidemill_core::ids::PartitionId;
use tidemill_core::ring::ClaimError;
use tidemill_model::timer::units::Seconds;
use tidemill_record::frame::{AnswerFrame, CommandFrame, FrameKind, RefusalFrame};
use tidemill_record::value::{JobValue, MessageValue, Value};
use tidemill_record::{Document, Intent, JobIntent, MessageIntent, RejectionType, ValueType};

use super::broker::{cluster_flags, free_addresses, start_broker};
use super::child::Child;
use super::form::Form;
use super::scratch::Scratch;
use crate::CliError;

/// The partition under load. With a single partition, messages without a correlation key go there.
const PARTITION: PartitionId = PartitionId::FIRST;
/// Number of low bits of a request id that hold its slot among the requests in flight.
const SLOT_BITS: u32 = 16;
/// Maximum time until the cluster answers the first command.
const READY_NS_MAX: u64 = 30_000_000_000;
/// Delay before a refused command is sent again.
const AGAIN_NS: u64 = 1_000_000;
/// Length of a turn when appends and raw writes alternate.
const TURN_NS: u64 = 250_000_000;
/// Replicas of the floor where brokers are named, unless there are fewer.
const REPLICA_COUNT: usize = 3;
/// A measurement fails if there was no answer for this long.
const SILENCE_NS_MAX: u64 = 15_000_000_000;

/// A key of the partition that no job will ever have.
const NO_JOB: i64 = ((PARTITION.get() as i64) << 51) | ((1 << 51) - 1);

/// The kind of command that each log entry holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Record {
    /// A command that changes nothing, which measures the log alone
    Append,
    /// A message that expires immediately, which also measures the engine's tables
    Message,
}

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Number of brokers to start on this machine, each with a replica of the partition
    #[arg(long, default_value_t = 3, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=7))]
    brokers: u32,
    /// Peer addresses of running brokers to measure. Start them with `--partitions 1` and a --cluster-size one greater than
    /// their number, because this client takes the last node ID
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT,...", conflicts_with = "brokers")]
    contact_points: Vec<String>,
    /// Peer address at which those brokers reach this client
    #[arg(long, default_value = "127.0.0.1:26599", value_name = "ADDR")]
    peer_addr: Address,
    /// Directory for temporary data. The baseline is measured on the same disk
    #[arg(long, default_value = ".", value_name = "DIR")]
    directory: PathBuf,
    /// Size of a record's payload in bytes
    #[arg(long, default_value_t = 256, value_parser = ByteCount::within::<1, 60_000>)]
    bytes: usize,
    /// Kind of command to send
    #[arg(long, value_enum, default_value = "append")]
    record: Record,
    /// Concurrency levels to measure
    #[arg(long, value_delimiter = ',', default_value = "1,64,1024", value_name = "COUNT,...")]
    in_flight: Vec<usize>,
    /// Duration of each measurement in seconds
    #[arg(long, default_value_t = 3.0, value_name = "SECONDS", value_parser = Seconds::parse::<f64>)]
    seconds: f64,
    /// End a measurement early once this many payload bytes have been written, such as 2G
    #[arg(long, value_name = "BYTES")]
    total: Option<ByteCount>,
    /// Duration of the warm-up before each measurement in seconds
    #[arg(long, default_value_t = 1.0, value_name = "SECONDS", value_parser = Seconds::parse::<f64>)]
    warmup: f64,
    /// Measure the baseline even with --contact-points. The baseline is the time until a majority of simultaneous raw durable
    /// writes has completed, plus one loopback round trip
    #[arg(long)]
    floor: bool,
    #[command(flatten)]
    form: Form,
}

fn failed(fatal: Fatal) -> CliError {
    CliError::Other(fatal.reason)
}

/// The cluster to which the client belongs.
struct Cluster {
    /// Peer addresses of the brokers.
    contact_points: Vec<String>,
    /// That of the client.
    peer_addr: Address,
    /// The processes of brokers that were started here.
    processes: Vec<Child>,
}

impl Cluster {
    /// Starts brokers that wait for the client as the last member.
    fn start(folder: &Path, count: u32) -> Result<Self, CliError> {
        let members = free_addresses(count as usize + 1)?;
        let peers: Vec<String> = members.iter().map(|[.., peer]| peer.clone()).collect();
        let client = &peers[count as usize];
        let broker = |number: u32| {
            let flags = cluster_flags(&members, number as usize, count as usize);
            let settings = ["--partitions", "1", "--shards", "1", "--gateway-threads", "1"];
            start_broker(&folder.join(format!("broker-{number}")), &flags, &settings)
        };
        let processes = (0..count).map(broker).collect::<Result<_, CliError>>()?;
        let peer_addr = Address::parse(client, None).map_err(CliError::other)?;
        Ok(Self { contact_points: peers[..count as usize].to_vec(), peer_addr, processes })
    }

    /// Processor time in seconds and bytes written so far; `None` for brokers that run elsewhere.
    fn used(&self) -> Option<(f64, u64)> {
        let written = self.processes.iter().map(|process| process.written_bytes().unwrap_or_default());
        let cpu_seconds = self.processes.iter().map(Child::cpu_seconds);
        (!self.processes.is_empty()).then(|| (cpu_seconds.sum(), written.sum()))
    }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let usable = |count: &usize| (1..1 << SLOT_BITS).contains(count);
    if !arguments.in_flight.iter().all(usable) || arguments.seconds <= 0.0 || arguments.warmup < 0.0 {
        let message = format!(
            "--in-flight must be between 1 and {}, and durations must be positive",
            (1 << SLOT_BITS) - 1
        );
        return Err(CliError::Other(message));
    }
    arguments.form.check()?;
    let scratch = Scratch::create(&arguments.directory)?;
    let cluster = if arguments.contact_points.is_empty() {
        Cluster::start(scratch.path(), arguments.brokers)?
    } else {
        let (contact_points, peer_addr) = (arguments.contact_points.clone(), arguments.peer_addr.clone());
        Cluster { contact_points, peer_addr, processes: Vec::new() }
    };
    let brokers = cluster.contact_points.len() as u32;
    let settings = Settings {
        data_dir: Some(scratch.path().join("visitor")),
        partitions: Some(1),
        node_id: Some(brokers),
        cluster_size: Some(brokers + 1),
        replication_factor: Some(brokers),
        peer_addr: Some(cluster.peer_addr.clone()),
        contact_points: Some(cluster.contact_points.clone()),
        log: Some("error".into()),
        ..Settings::default()
    };
    let visitor = BenchClient::join(settings).map_err(failed)?;
    let mut client = Client::new(visitor, arguments.record, arguments.bytes);
    let has_limit = arguments.floor || !cluster.processes.is_empty();
    let cells = client.until_ready().and_then(|()| {
        let cell = |in_flight: &usize| {
            let settings = FloorSettings {
                directory: scratch.path().to_owned(),
                writer_count: if cluster.processes.is_empty() { REPLICA_COUNT } else { brokers as usize },
                record_bytes: arguments.bytes,
                in_flight: *in_flight,
            };
            let floor = has_limit.then(|| Floor::start(&settings)).transpose().map_err(CliError::other)?;
            client.cell(*in_flight, arguments, &cluster, floor)
        };
        arguments.in_flight.iter().map(cell).collect::<Result<(Vec<_>, Vec<Group>), CliError>>()
    });
    let left = client.visitor.leave().map_err(failed);
    let (counts, groups) = cells.and_then(|cells| left.map(|()| cells))?;
    arguments.form.show(&Report {
        subject: "replicated",
        about: format!("Durable appends to a partition with {brokers} replica(s)."),
        groups,
        details: [("counts".to_owned(), counts.into())].into_iter().collect(),
        ..Report::default()
    })
}

struct Client {
    visitor: BenchClient,
    record: Record,
    payloads: Vec<u8>,
    bytes: usize,
    count: u64,
    /// Time at which each slot sent its command.
    sent_ns: Vec<u64>,
    /// Slots without a command in flight, and the earliest time of their next command.
    waiting: std::collections::VecDeque<(usize, u64)>,
    encoded: [Vec<u8>; 3],
    errors: u64,
    last_error: String,
}

impl Client {
    fn new(visitor: BenchClient, record: Record, bytes: usize) -> Self {
        // Incompressible text, because variables are a document of text.
        let payloads = tidemill_bench::journal::text_noise(1 << 20);
        let encoded = [Vec::new(), Vec::new(), Vec::new()];
        let (sent_ns, waiting) = (Vec::new(), std::collections::VecDeque::new());
        Self {
            visitor,
            record,
            payloads,
            bytes,
            count: 0,
            sent_ns,
            waiting,
            encoded,
            errors: 0,
            last_error: String::new(),
        }
    }

    fn until_ready(&mut self) -> Result<(), CliError> {
        let until = self.visitor.clock.monotonic_ns() + READY_NS_MAX;
        self.begin(1);
        let histogram = Histogram::new();
        loop {
            let now = self.visitor.clock.monotonic_ns();
            if self.turn(now, &histogram, false)? > 0 {
                self.errors = 0;
                return Ok(());
            }
            if now > until {
                let leader = self.visitor.leader(PARTITION);
                return Err(CliError::Other(format!(
                    "no response from the cluster (partition leader: {leader:?}): {}",
                    self.last_error
                )));
            }
        }
    }

    fn begin(&mut self, in_flight: usize) {
        self.sent_ns.clear();
        self.sent_ns.resize(in_flight, 0);
        self.waiting = (0..in_flight).map(|slot| (slot, 0)).collect();
    }

    /// Sends commands for the waiting slots until the ring is full.
    fn send(&mut self, now_ns: u64) -> Result<(), CliError> {
        while let Some((slot, from_ns)) = self.waiting.front().copied() {
            if from_ns > now_ns {
                return Ok(());
            }
            let at = (self.count as usize * 64) % (self.payloads.len() - self.bytes);
            let [document, value, frame] = &mut self.encoded;
            document.clear();
            document.extend_from_slice(&[0x81, 0xa1, b'd', 0xda]);
            document.extend_from_slice(&(self.bytes as u16).to_be_bytes());
            document.extend_from_slice(&self.payloads[at..at + self.bytes]);
            value.clear();
            let variables = Document(document);
            let (value_type, intent, key) = match self.record {
                Record::Append => {
                    JobValue { variables, ..Default::default() }.put(value);
                    (ValueType::Job, Intent::from(JobIntent::Complete), NO_JOB)
                }
                Record::Message => {
                    MessageValue { name: "m", time_to_live: 0, variables, ..Default::default() }.put(value);
                    (ValueType::Message, Intent::from(MessageIntent::Publish), -1)
                }
            };
            frame.clear();
            let command = CommandFrame {
                request_id: (self.count << SLOT_BITS) as i64 | slot as i64,
                partition_id: PARTITION.into(),
                value_type,
                intent: i32::from(intent.0),
                key,
                value,
                ..Default::default()
            };
            command.put(frame);
            match self.visitor.producer.send(FrameKind::Command as u32, frame) {
                Ok(()) => {}
                Err(ClaimError::Full) => return Ok(()),
                Err(error) => return Err(CliError::Other(format!("cannot send to the brokers: {error:?}"))),
            }
            self.sent_ns[slot] = now_ns;
            self.count = (self.count + 1) & ((1 << 20) - 1);
            self.waiting.pop_front();
        }
        Ok(())
    }

    /// Reads the available answers and returns their number. If `on` is set, each is followed by the next command.
    fn take(&mut self, now_ns: u64, histogram: &Histogram, on: bool) -> Result<u64, CliError> {
        let mut answered = 0;
        while let Some(frame) = self.visitor.consumer.read() {
            let bad = CliError::failed("cannot decode a response");
            let (request_id, error) = match FrameKind::from_tag(frame.kind()) {
                Some(FrameKind::Answer) => {
                    let answer = AnswerFrame::take(&frame).map_err(bad)?;
                    let wanted = match self.record {
                        Record::Append => RejectionType::NotFound,
                        Record::Message => RejectionType::NullVal,
                    };
                    let rejected = answer.rejection_type != wanted;
                    (answer.request_id, rejected.then(|| answer.message.to_owned()))
                }
                Some(FrameKind::Refusal) => {
                    let refusal = RefusalFrame::take(&frame).map_err(bad)?;
                    (refusal.request_id, Some(refusal.message.to_owned()))
                }
                _ => continue,
            };
            let slot = (request_id & ((1 << SLOT_BITS) - 1)) as usize;
            if let Some(error) = error {
                self.errors += 1;
                self.last_error = error;
                self.waiting.push_back((slot, now_ns + AGAIN_NS));
                continue;
            }
            answered += 1;
            histogram.record(now_ns.saturating_sub(self.sent_ns[slot]));
            if on {
                self.waiting.push_back((slot, 0));
            }
        }
        if self.visitor.consumer.is_closed() {
            return Err(CliError::other("the client's shard has stopped"));
        }
        Ok(answered)
    }

    /// Sends commands and reads answers. Sleeps if there was no answer.
    fn turn(&mut self, now_ns: u64, histogram: &Histogram, on: bool) -> Result<u64, CliError> {
        self.send(now_ns)?;
        let answered = self.take(now_ns, histogram, on)?;
        if answered == 0 && self.visitor.sleeper.prepare_sleep() {
            if self.visitor.consumer.is_empty() {
                self.visitor.sleeper.wait(Some(1));
            } else {
                self.visitor.sleeper.awoke();
            }
        }
        Ok(answered)
    }

    /// Keeps `in_flight` commands in flight until `until_ns` or until so many are answered, then waits for the remaining
    /// answers. Returns the number of answers before that.
    fn drive(
        &mut self,
        in_flight: usize,
        until_ns: u64,
        count_max: u64,
        histogram: &Histogram,
    ) -> Result<u64, CliError> {
        self.begin(in_flight);
        let (mut in_time, mut answered, mut heard_ns) = (0, 0, self.visitor.clock.monotonic_ns());
        let (mut began, unmeasured) = (0, Histogram::new());
        loop {
            let now = self.visitor.clock.monotonic_ns();
            let on = now < until_ns && answered < count_max;
            if !on && began == 0 {
                // Commands that are not sent any more have no answer to wait for.
                began = answered + (in_flight - self.waiting.len()) as u64;
                self.waiting.clear();
            }
            let some = self.turn(now, if on { histogram } else { &unmeasured }, on)?;
            answered += some;
            in_time += if on { some } else { 0 };
            heard_ns = if some > 0 { now } else { heard_ns };
            if !on && answered >= began && self.waiting.is_empty() {
                return Ok(in_time);
            }
            if now > heard_ns + SILENCE_NS_MAX {
                let message = format!("{in_flight} in flight: no response within 15 s; {}", self.last_error);
                return Err(CliError::Other(message));
            }
        }
    }

    fn cell(
        &mut self,
        in_flight: usize,
        arguments: &Arguments,
        cluster: &Cluster,
        mut floor: Option<Floor>,
    ) -> Result<(serde_json::Value, Group), CliError> {
        let clock = self.visitor.clock.clone();
        let ns = |seconds: f64| (seconds * 1e9) as u64;
        self.drive(in_flight, clock.monotonic_ns() + ns(arguments.warmup), u64::MAX, &Histogram::new())?;
        self.errors = 0;
        let total = arguments.total.map_or(u64::MAX, |total| (total.0 / self.bytes as u64).max(1));
        let (latency, floor_ns) = (Histogram::new(), Histogram::new());
        let (mut left, mut measured_ns, mut floor_measured_ns, mut records) =
            (ns(arguments.seconds), 0, 0, 0);
        let (mut cpu_seconds, mut written_bytes) = (0.0, 0);
        while left > 0 && records < total {
            let turn = if floor.is_some() { left.min(TURN_NS) } else { left };
            let (begin, used) = (clock.monotonic_ns(), cluster.used());
            records += self.drive(in_flight, begin + turn, total - records, &latency)?;
            measured_ns += turn.min(clock.monotonic_ns() - begin);
            left -= turn;
            if let Some(((cpu, written), (cpu_before, written_before))) = cluster.used().zip(used) {
                cpu_seconds += cpu - cpu_before;
                written_bytes += written - written_before;
            }
            if let Some(floor) = &mut floor {
                let begin = clock.monotonic_ns();
                while clock.monotonic_ns() < begin + turn {
                    floor_ns.record(floor.round().map_err(CliError::other)?);
                }
                floor_measured_ns += clock.monotonic_ns() - begin;
            }
        }
        let (latency, floor_ns) = (latency.snapshot(), floor_ns.snapshot());
        let per_second = records as f64 / (measured_ns as f64 / 1e9);
        let counts = json!({"records": records, "errors": self.errors, "last_error": self.last_error});
        let each = |sum: f64| (!cluster.processes.is_empty() && records > 0).then(|| sum / records as f64);
        let mut rows = vec![Row {
            latency: Latency::of(&latency),
            cpu_us: each(cpu_seconds * 1e6),
            bytes: each(written_bytes as f64),
            ..Row::new("appends", per_second)
        }];
        if let Some(floor) = floor {
            let count = floor_ns.count() * floor.record_count() as u64;
            let per_second = count as f64 / (floor_measured_ns as f64 / 1e9);
            let name = "raw: simultaneous durable writes, a round trip";
            rows.push(Row { latency: Latency::of(&floor_ns), is_limit: true, ..Row::new(name, per_second) });
        }
        let series = format!("{} B", self.bytes);
        Ok((counts, Group::new(series, Some(Load::InFlight(in_flight)), Figure::P50, rows)))
    }
}
