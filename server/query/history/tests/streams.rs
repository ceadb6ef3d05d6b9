//! Records of real processes: the golden streams, one behind the other as in one log.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value as Json;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_history::{History, Masks, Mode, Settings};
use tidemill_record::{
    FLAG_PROCESSED, Intent, RecordHeader, RecordType, RejectionType, ValueType, compose_key, json_reader,
    put_record,
};
use tidemill_search::{Coverage, Request, Response, Search, SearchError};
use tidemill_sinks::{Batch, OpenSink, Sink, SinkPosition};

pub const START_MS: i64 = 1_798_700_000_000;

/// A folder that goes with its test.
pub struct Folder(pub PathBuf);

impl Folder {
    pub fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("tidemill-history-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// One log made of several streams.
pub struct Log {
    pub partition: PartitionId,
    next_position: i64,
    next_key: u64,
    pub time_ms: i64,
    /// An entry for each record, with the place behind it.
    pub entries: Vec<(Vec<u8>, SinkPosition)>,
}

impl Log {
    pub fn new(partition: PartitionId) -> Self {
        Self { partition, next_position: 1, next_key: 1, time_ms: START_MS, entries: Vec::new() }
    }

    /// Appends the stream of a golden file. Its keys and times go on behind those of the one before.
    pub fn append(&mut self, name: &str) {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/records/golden");
        let text = std::fs::read_to_string(path.join(format!("{name}.jsonl"))).expect("the stream is there");
        let records = text.lines().map(|line| serde_json::from_str::<Json>(line).expect("a line is JSON"));
        let mut highest = 0;
        for mut record in records.filter(|record| record["kind"] == "record") {
            self.resolve(&mut record, &mut highest);
            self.put(&record);
        }
        self.next_key += highest + 1;
        self.time_ms += 60_000;
    }

    /// Appends an event.
    pub fn append_event(&mut self, value_type: &str, intent: &str, key: i64, value: Json) {
        let position = self.next_position;
        self.put(&serde_json::json!({
            "valueType": value_type, "intent": intent, "recordType": "EVENT", "rejectionType": "NULL_VAL",
            "key": key, "value": value,
        }));
        assert!(self.next_position > position, "the value is valid");
    }

    /// Appends the event of a deletion from the history.
    pub fn append_deletion(&mut self, kind: &str, key: i64) {
        self.append_event(
            "HISTORY_DELETION",
            "DELETED",
            -1,
            serde_json::json!({"resourceKey": key, "resourceType": kind}),
        );
    }

    /// Appends an event about the mark of a stuck instance.
    pub fn append_dead_end(&mut self, intent: &str, key: i64, instance: i64) {
        let value =
            serde_json::json!({"processInstanceKey": instance, "reason": "JOIN", "elementId": "join"});
        self.append_event("DEAD_END", intent, key, value);
    }

    /// Appends entries that were split off.
    pub fn append_entries(&mut self, entries: Vec<(Vec<u8>, SinkPosition)>) {
        for (bytes, _) in entries {
            let index = self.entries.len() as u64 + 1;
            self.entries
                .push((bytes, SinkPosition { index, next_position: self.next_position, chain: Some(index) }));
        }
    }

    /// Turns `K7` into a key and `T+5` into a time.
    fn resolve(&self, json: &mut Json, highest: &mut u64) {
        match json {
            Json::Array(items) => items.iter_mut().for_each(|item| self.resolve(item, highest)),
            Json::Object(members) => members.values_mut().for_each(|member| self.resolve(member, highest)),
            Json::String(text) => {
                let number =
                    |prefix: &str| text.strip_prefix(prefix)?.parse().ok().filter(|key: &u64| *key < 100_000);
                if let Some(key) = number("K") {
                    *highest = key.max(*highest);
                    *json = compose_key(self.partition.get(), self.next_key + key).into();
                } else if let Some(parts) = text.strip_prefix("T+") {
                    let ms = parts.split('+').map(|part| part.parse::<i64>().unwrap_or(0)).sum::<i64>();
                    *json = (self.time_ms + ms).into();
                } else if text.starts_with("sha256:") {
                    *json = "".into();
                }
            }
            _ => {}
        }
    }

    fn put(&mut self, record: &Json) {
        let name = |field: &str| record[field].as_str().expect("a name");
        let value_type = ValueType::from_name(name("valueType")).expect("a value type");
        let header = RecordHeader {
            position: self.next_position,
            key: record["key"].as_i64().unwrap_or(-1),
            source_position: -1,
            timestamp: self.time_ms + self.next_position % 1_000,
            operation_reference: -1,
            value_type,
            intent: Intent::from_name(value_type, name("intent")).expect("an intent"),
            record_type: RecordType::from_name(name("recordType")).expect("a record type"),
            rejection_type: RejectionType::from_name(name("rejectionType")).expect("a rejection type"),
            record_version: 1,
            flags: FLAG_PROCESSED,
        };
        let mut value = Vec::new();
        if json_reader::put_json_value(value_type, &record["value"], &mut value).is_err() {
            return;
        }
        let mut bytes = Vec::new();
        put_record(&mut bytes, &header, "", |out| out.extend_from_slice(&value));
        self.next_position += 1;
        let (index, next_position) = (self.entries.len() as u64 + 1, self.next_position);
        self.entries.push((bytes, SinkPosition { index, next_position, chain: Some(index) }));
    }

    /// Everything behind a place, in batches of so many entries.
    pub fn batches(&self, from: SinkPosition, entry_count: usize) -> impl Iterator<Item = Batch> {
        self.entries[from.index as usize..].chunks(entry_count).map(|entries| {
            let bytes = entries.iter().flat_map(|(bytes, _)| bytes.iter().copied()).collect();
            Batch::new(bytes, entries.last().expect("chunks are not empty").1)
        })
    }

    /// Lets a store follow the rest of the log.
    pub fn feed(&self, store: &mut Box<dyn Sink>) {
        for batch in self.batches(store.acknowledged(), 50) {
            store.deliver(&batch).expect("the disk is there");
        }
        settle(store);
    }
}

/// Flushes a store, and finishes its background work.
pub fn settle(store: &mut Box<dyn Sink>) {
    store.flush().unwrap();
    while store.maintain().unwrap() {
        std::thread::sleep(std::time::Duration::from_micros(200));
    }
}

/// A history with tiny blocks, segments and buffers.
pub fn tiny(folder: &Path) -> History {
    let mut settings = settings(folder);
    settings.is_tiny = true;
    History::new(settings, Clock::system())
}

pub fn settings(folder: &Path) -> Settings {
    Settings::new(folder, Mode::Full, 1 << 30, 30, Masks::default())
}

pub fn history(folder: &Path) -> History {
    History::new(settings(folder), Clock::system())
}

/// The history of these streams on one partition.
pub fn history_of(folder: &Folder, names: &[&str]) -> (History, Log) {
    let mut log = Log::new(PartitionId::FIRST);
    names.iter().for_each(|name| log.append(name));
    let history = history(&folder.0);
    log.feed(&mut history.open(PartitionId::FIRST).expect("an empty folder"));
    (history, log)
}

/// Serves a request as a standalone broker does.
pub fn respond(history: &History, method: &str, target: &str, body: &str) -> Result<Response, SearchError> {
    let (path, query_string) = target.split_once('?').unwrap_or((target, ""));
    match Request::parse(method, path, query_string, body.as_bytes())?.search {
        Search::One(lookup) => history.lookup(&lookup),
        Search::All(query, statistic) => {
            let part = history.part(&query, statistic.as_ref())?;
            Response::merge(&query, statistic.as_ref(), vec![part], Coverage::default())
        }
    }
}

pub fn json_of(response: Response) -> Json {
    match response {
        Response::Page(page) => serde_json::to_value(page).expect("plain data"),
        Response::Json(json) => serde_json::from_str(json.get()).expect("JSON"),
        other => panic!("{other:?} is not JSON"),
    }
}

pub fn search(history: &History, entity: &str, body: Json) -> Json {
    let response = respond(history, "POST", &format!("{entity}/search"), &body.to_string());
    json_of(response.unwrap_or_else(|error| panic!("{entity} {body}: {error}")))
}

/// All names of golden streams.
pub fn all_streams() -> Arc<[String]> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/records/golden");
    let mut names: Vec<String> = std::fs::read_dir(path)
        .expect("the streams are there")
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.strip_suffix(".jsonl").map(str::to_owned))
        .collect();
    names.sort_unstable();
    assert!(names.len() > 100, "the streams were not found");
    names.into()
}
