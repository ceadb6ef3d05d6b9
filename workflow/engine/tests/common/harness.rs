//! A test harness for a partition. It takes commands as JSON, returns records in the format of exporters and has a
//! clock that only the test changes.
//!
//! It records all inputs, so that they can be replayed, undone and repeated.

use super::cold_file::ColdFile;
use super::random_numbers::Random;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::HashMap;
use tidemill_engine::table::Registry;
use tidemill_engine::{Blocked, Command, Effect, Effects, Engine, EngineConfig, Processed};
use tidemill_record::frame::{AnswerFrame, FrameKind, PushFrame, RefusalFrame};
use tidemill_record::json_reader::put_json_value;
use tidemill_record::print::print_record;
use tidemill_record::value::Value as _;
use tidemill_record::{Intent, RejectionType, SliceOut, ValueType, records};

pub const START_MS: i64 = 1_700_000_000_000;
/// As the broker has it.
const BUFFER_BYTES: usize = 24 << 20;

thread_local! {
    /// The entry that is being written. Random tests create thousands of harnesses, which share it.
    static BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; BUFFER_BYTES]);
}

/// A client command.
#[derive(Clone, Debug)]
pub struct TestCommand {
    pub value_type: ValueType,
    pub intent: Intent,
    pub key: i64,
    pub request_id: i64,
    pub value: Vec<u8>,
}

/// The cause of an entry.
#[derive(Clone, Debug)]
pub enum Cause {
    Command(TestCommand),
    Pending,
    Due,
    Streams,
}

/// An entry of the log.
#[derive(Clone, Debug)]
pub struct Entry {
    pub index: u64,
    pub now_ms: i64,
    pub cause: Cause,
    pub bytes: Vec<u8>,
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    pub request_id: i64,
    pub rejection_type: RejectionType,
    pub reason: String,
    pub key: i64,
    pub value_type: ValueType,
    pub value: Vec<u8>,
}

pub struct Harness {
    /// Whether the test has broken an invariant on purpose.
    pub is_corrupt: bool,
    pub engine: Engine,
    pub now_ms: i64,
    pub log: Vec<Entry>,
    /// All records in the format of exporters.
    pub records: Vec<Value>,
    /// Whether `records` is filled. Long random tests read the log instead, which is much faster.
    pub keeps_records: bool,
    /// The keys of the records by value type and intent.
    keys: HashMap<(String, String), Vec<i64>>,
    pub answers: Vec<Answer>,
    /// Refused messages: the partition to which each was redirected, or 0.
    pub redirects: Vec<i32>,
    /// Pushed jobs: id of the stream and key of the job.
    pub pushes: Vec<(i64, i64)>,
    pub jobs_available: Vec<String>,
    /// Commands for other partitions: partition id and encoded record.
    pub sent: Vec<(i32, Vec<u8>)>,
    pub config: EngineConfig,
    pub entry_index: u64,
    /// The effects of the last entry. The buffer is reused.
    effects: Effects,
    request_id: i64,
    /// If set, a random number of leftover commands is processed after each command instead of all.
    pub random_draining: Option<Random>,
    /// A check that runs after each entry.
    pub after_entry: Option<fn(&Harness)>,
    /// If set, all variables leave memory after each entry.
    pub cold_file: Option<ColdFile>,
}

fn kind_of(record: &Value) -> (String, String) {
    let text = |name: &str| record[name].as_str().expect("a name").to_owned();
    (text("valueType"), text("intent"))
}

pub fn config() -> EngineConfig {
    EngineConfig::single()
}

/// Every instance is treated like an endless loop, so that inputs overtake its leftover commands.
pub fn overtaking() -> EngineConfig {
    EngineConfig { assumed_commands: tidemill_engine::limits::LOOPING_COMMANDS, ..config() }
}

impl Harness {
    pub fn new() -> Self {
        Self::with(config())
    }

    /// Starts again from a stored log, in which each entry follows its length as a little-endian u32.
    pub fn load(&mut self, mut log: &[u8]) {
        let mut entries = Vec::new();
        while let Some((length, rest)) = log.split_first_chunk() {
            let entry;
            (entry, log) = rest.split_at(u32::from_le_bytes(*length) as usize);
            entries.push(entry.to_vec());
        }
        self.restart_from(entries);
    }

    /// Undoes all events of a type, as if a release without them had written the log. Rejections keep their positions.
    pub fn forget(&mut self, value_type: ValueType) {
        let without = |entry: &Entry| {
            let mut bytes = Vec::new();
            for mut record in records(&entry.bytes).flatten() {
                if record.header.value_type == value_type {
                    record.header.record_type = tidemill_record::RecordType::CommandRejection;
                }
                tidemill_record::put_record(&mut bytes, &record.header, "", |out| {
                    out.extend_from_slice(record.body)
                });
            }
            bytes
        };
        self.restart_from(self.log.iter().map(without).collect());
        self.keys.retain(|(name, _), _| name != value_type.name());
    }

    fn restart_from(&mut self, entries: Vec<Vec<u8>>) {
        *self = Self { now_ms: self.now_ms, ..Self::with(self.config.clone()) };
        for bytes in entries {
            self.entry_index += 1;
            self.engine.apply(self.entry_index, &bytes).unwrap();
            self.push_records(&bytes);
            self.log.push(Entry { index: self.entry_index, now_ms: self.now_ms, cause: Cause::Due, bytes });
        }
    }

    pub fn with(config: EngineConfig) -> Self {
        // Tests read the variables of jobs from the records.
        let config = EngineConfig { logs_job_variables: true, ..config };
        Self {
            engine: Engine::new(config.clone()),
            now_ms: START_MS,
            log: Vec::new(),
            records: Vec::new(),
            keeps_records: true,
            keys: HashMap::new(),
            answers: Vec::new(),
            redirects: Vec::new(),
            pushes: Vec::new(),
            jobs_available: Vec::new(),
            sent: Vec::new(),
            config,
            entry_index: 0,
            effects: Effects::default(),
            request_id: 0,
            random_draining: None,
            after_entry: None,
            cold_file: None,
            is_corrupt: false,
        }
    }

    /// The id of the last request.
    pub fn last_request(&self) -> i64 {
        self.request_id
    }

    /// Processes a command and its leftover commands. Returns all records.
    pub fn command(&mut self, value_type: &str, intent: &str, key: i64, value: &Value) -> Vec<Value> {
        let (value_type, intent, bytes) = encoded(value_type, intent, value);
        self.raw_command(value_type, intent, key, bytes)
    }

    /// Processes a command without its leftover commands. Returns the number of records.
    pub fn command_only(&mut self, value_type: &str, intent: &str, key: i64, value: &Value) -> usize {
        let (value_type, intent, bytes) = encoded(value_type, intent, value);
        self.raw_command_only(value_type, intent, key, bytes).record_count() as usize
    }

    /// Processes a command from another partition without its leftover commands.
    pub fn receive(&mut self, record: &[u8]) {
        let (record, _) = tidemill_record::RecordView::read(record).expect("a complete record");
        let Command { value_type, intent, key, request_id, value, .. } = Command::from_record(&record);
        self.run(Cause::Command(TestCommand { value_type, intent, key, request_id, value: value.to_vec() }));
    }

    pub fn raw_command_only(
        &mut self,
        value_type: ValueType,
        intent: Intent,
        key: i64,
        value: Vec<u8>,
    ) -> Processed {
        self.request_id += 1;
        self.run(Cause::Command(TestCommand { value_type, intent, key, request_id: self.request_id, value }))
    }

    /// Like [`Harness::command`] for an encoded value.
    pub fn raw_command(
        &mut self,
        value_type: ValueType,
        intent: Intent,
        key: i64,
        value: Vec<u8>,
    ) -> Vec<Value> {
        let first = self.records.len();
        self.raw_command_only(value_type, intent, key, value);
        self.finish_request();
        match self.random_draining.as_mut().map(|random| random.below(4)) {
            None => self.drain(),
            Some(count) => (0..count).for_each(|_| {
                if self.engine.next_pending(false).is_some() {
                    self.run(Cause::Pending);
                }
            }),
        }
        self.records[first..].to_vec()
    }

    pub fn holds_last_request(&self) -> bool {
        self.engine.held_commands().any(|it| it.request_id == self.request_id)
    }

    /// Processes pending work until the last request is no longer held.
    pub fn finish_request(&mut self) {
        while self.holds_last_request() {
            self.run(Cause::Pending);
        }
    }

    /// Processes leftover commands until there are none, or only paused ones.
    pub fn drain(&mut self) {
        for _ in 0..10_000 {
            if self.engine.next_pending(false).is_none() {
                return;
            }
            self.run(Cause::Pending);
        }
        panic!("left-over commands never end");
    }

    /// Advances the time and processes everything that becomes due. Returns the records.
    pub fn wait(&mut self, duration_ms: i64) -> Vec<Value> {
        let first = self.records.len();
        let end_ms = self.now_ms + duration_ms;
        for _ in 0..10_000 {
            match self.engine.next_due_ms().filter(|due_ms| *due_ms <= end_ms) {
                None => {
                    self.now_ms = end_ms;
                    return self.records[first..].to_vec();
                }
                Some(due_ms) => self.now_ms = self.now_ms.max(due_ms),
            }
            self.run(Cause::Due);
            self.drain();
        }
        panic!("due work never ends");
    }

    /// Writes one entry.
    pub fn run(&mut self, cause: Cause) -> Processed {
        let index = self.entry_index + 1;
        let (processed, bytes) = loop {
            let written = BUFFER.with_borrow_mut(|buffer| self.attempt(&cause, index, buffer));
            let Processed::Blocked(Blocked::Rows(missing)) = &written.0 else { break written };
            assert!(
                written.1.is_empty() && self.effects.is_empty(),
                "an entry is processed whole or not at all"
            );
            self.cold_file.as_mut().expect("rows are cold").thaw(&mut self.engine, missing);
        };
        if let Some(file) = self.cold_file.as_mut().filter(|_| !bytes.is_empty()) {
            // Only rows of entries that are committed may leave memory.
            self.engine.release(index);
            file.freeze(&mut self.engine);
        }
        assert_eq!(processed.record_count() == 0, bytes.is_empty(), "no record, no bytes");
        let refusal = if let Processed::Refused(refusal) = processed { Some(refusal) } else { None };
        let timed_out = std::iter::from_fn(|| {
            matches!(cause, Cause::Due).then(|| self.engine.take_timed_out(self.now_ms))?
        });
        self.redirects.extend(
            refusal.into_iter().chain(timed_out).filter(|it| it.request_id >= 0).map(|it| it.moved_to),
        );
        if let Processed::Entry(entry) = processed {
            self.entry_index = index;
            self.add_records(&bytes, entry);
            self.log.push(Entry { index, now_ms: self.now_ms, cause, bytes });
        } else {
            self.engine.undo_after(self.entry_index);
        }
        self.add_effects();
        // The check reads all rows, so large states are sampled.
        if self.cold_file.is_none()
            && !self.is_corrupt
            && (index < 1_000 || index.is_power_of_two())
            && self.engine.state().elements.len() < 2_000
        {
            self.engine.state().validate().unwrap();
        }
        if let Some(after_entry) = self.after_entry {
            after_entry(self);
        }
        processed
    }

    fn attempt(&mut self, cause: &Cause, index: u64, buffer: &mut [u8]) -> (Processed, Vec<u8>) {
        let mut out = SliceOut::new(buffer);
        self.effects.clear();
        let processed = match cause {
            Cause::Command(given) => {
                let command = Command {
                    value_type: given.value_type,
                    intent: given.intent,
                    key: given.key,
                    operation_reference: -1,
                    request_id: given.request_id,
                    value: &given.value,
                };
                self.engine.process(index, &command, self.now_ms, &mut out, &mut self.effects)
            }
            Cause::Pending => {
                let pending = self.engine.next_pending(false).expect("something is left over");
                self.engine.process_pending(index, pending, self.now_ms, &mut out, &mut self.effects)
            }
            Cause::Due => self.engine.process_due(index, self.now_ms, &mut out, &mut self.effects),
            Cause::Streams => self.engine.push_jobs(index, self.now_ms, &mut out, &mut self.effects),
        };
        assert!(!out.overflowed(), "an entry is whole");
        (processed, out.bytes().to_vec())
    }

    fn push_records(&mut self, bytes: &[u8]) {
        for record in records(bytes).flatten().take_while(|_| self.keeps_records) {
            let mut line = String::new();
            print_record(self.config.partition_id, &record, &mut line)
                .expect("a value that the engine wrote");
            let json: Value = serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"));
            self.keys.entry(kind_of(&json)).or_default().push(json["key"].as_i64().expect("a key"));
            self.records.push(json);
        }
    }

    fn add_records(&mut self, bytes: &[u8], processed: tidemill_engine::Entry) {
        let mut position = processed.first_position + processed.skipped_positions();
        for record in records(bytes) {
            let record = record.expect("a record that the engine wrote");
            assert_eq!(record.header.position, position, "positions are contiguous");
            assert_eq!(record.header.timestamp, processed.timestamp);
            position += 1;
        }
        self.push_records(bytes);
        assert_eq!(processed.last_position, position - 1);
        assert_eq!(self.engine.next_position(), position);
    }

    fn add_effects(&mut self) {
        for effect in self.effects.iter() {
            match effect {
                Effect::Frame(FrameKind::Answer, bytes) => {
                    let frame = AnswerFrame::take(bytes).expect("an answer");
                    self.answers.push(Answer {
                        request_id: frame.request_id,
                        rejection_type: frame.rejection_type,
                        reason: frame.message.to_owned(),
                        key: frame.key,
                        value_type: frame.value_type,
                        value: frame.value.to_vec(),
                    });
                }
                Effect::Frame(FrameKind::Refusal, bytes) => {
                    self.redirects.push(RefusalFrame::take(bytes).expect("a refusal").moved_to);
                }
                Effect::Frame(FrameKind::Push, bytes) => {
                    let frame = PushFrame::take(bytes).expect("a push");
                    self.pushes.push((frame.stream_id, frame.job_key));
                }
                Effect::Frame(FrameKind::JobsAvailable, bytes) => {
                    let frame = tidemill_record::frame::JobsAvailableFrame::take(bytes).expect("a notice");
                    self.jobs_available.push(frame.job_type.to_owned());
                }
                Effect::Send(frame) => {
                    // Global settings, growths and their acknowledgements go from one topic to another.
                    let sent_type = tidemill_record::RecordView::read(frame.record)
                        .expect("a whole record")
                        .0
                        .header
                        .value_type;
                    let crosses_topics = matches!(
                        sent_type,
                        ValueType::ClusterVariable
                            | ValueType::GlobalListenerBatch
                            | ValueType::TopicGrowth
                            | ValueType::JobPolicy
                            | ValueType::JobPermit
                            | ValueType::CommandDistribution
                    );
                    assert!(
                        crosses_topics
                            || self.engine.state().has_partition(&self.config, i64::from(frame.partition_id)),
                        "a partition that exists"
                    );
                    self.sent.push((frame.partition_id, frame.record.to_vec()));
                }
                other => panic!("engines do not cause {other:?}"),
            }
        }
    }

    /// A second engine that has only applied the log.
    pub fn replayed(&self) -> Engine {
        let mut engine = Engine::new(self.config.clone());
        for entry in &self.log {
            engine
                .apply(entry.index, &entry.bytes)
                .unwrap_or_else(|error| panic!("{}: {error}", entry.index));
        }
        engine
    }

    /// Checks that a replay of the log leads to the same state.
    pub fn check_replay(&self) {
        let replayed = self.replayed();
        assert_eq!(
            replayed.state().first_difference(self.engine.state()),
            None,
            "replay ends in another state"
        );
        assert_eq!(replayed.digest(), self.engine.digest());
        assert_eq!(replayed.next_position(), self.engine.next_position());
        assert_eq!(replayed.has_pending(), self.engine.has_pending());
        // The time of resending to other partitions is not stored.
        if self.config.partition_count == 1 && !replayed.state().has_grown() {
            assert_eq!(replayed.next_due_ms(), self.engine.next_due_ms());
        }
    }

    /// The keys of all records with this value type and intent, in order.
    pub fn keys_of(&self, value_type: &str, intent: &str) -> &[i64] {
        self.keys.get(&(value_type.to_owned(), intent.to_owned())).map_or(&[], Vec::as_slice)
    }

    /// The number of rows of each table except that of counters.
    pub fn row_counts(&self) -> Vec<(&'static str, usize)> {
        fn counts<R: Registry>(state: &R) -> Vec<(&'static str, usize)> {
            R::TABLES[1..]
                .iter()
                .map(|(id, name)| (*name, state.store(*id).expect("declared").row_count()))
                .collect()
        }
        counts(self.engine.state())
    }

    /// Undoes all entries except the first `keep` ones and returns them.
    pub fn undo_to(&mut self, keep: usize) -> Vec<Entry> {
        let undone = self.log.split_off(keep);
        self.entry_index = self.log.last().map_or(0, |entry| entry.index);
        self.engine.undo_after(self.entry_index);
        let count: usize = undone.iter().map(|entry| records(&entry.bytes).count()).sum();
        for record in self.records.split_off(self.records.len().saturating_sub(count)) {
            self.keys.get_mut(&kind_of(&record)).and_then(Vec::pop).expect("each record's key was noted");
        }
        undone
    }
}

pub fn encoded(value_type: &str, intent: &str, value: &Value) -> (ValueType, Intent, Vec<u8>) {
    let value_type = ValueType::from_name(value_type).expect("a value type of the protocol");
    let intent = Intent::from_name(value_type, intent).expect("an intent of the value type");
    let mut bytes = Vec::new();
    put_json_value(value_type, value, &mut bytes).expect("a usable value");
    (value_type, intent, bytes)
}
