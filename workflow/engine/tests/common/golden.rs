//! Runs a scenario of the real broker with the engine. The client commands and their values come from the golden
//! stream. Files, job streams and fetched variables come from the steps of the scenario.

use super::commands::KEY_BASE;
use super::harness::{Cause, Harness};
use super::normalise::{Normaliser, absolute};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::{HashMap, VecDeque};
use std::path::Path;
use tidemill_record::frame::StreamOpenFrame;
use tidemill_record::{ListBuffer, ValueType};

/// Commands that the broker itself writes at their due date.
const SCHEDULED: [(&str, &str); 4] =
    [("TIMER", "TRIGGER"), ("JOB", "TIME_OUT"), ("JOB", "RECUR_AFTER_BACKOFF"), ("MESSAGE_BATCH", "EXPIRE")];
/// The time between two commands, so that their timestamps differ.
const STEP_MS: i64 = 7;

/// The fingerprint of a resource in golden streams.
pub fn fingerprint(text: &str) -> String {
    Sha256::digest(text.as_bytes()).iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

pub struct Golden {
    pub name: String,
    steps: Vec<Value>,
    commands: Vec<Value>,
    pub records: Vec<Value>,
}

fn has_no_source(record: &Value) -> bool {
    record["recordType"] == "COMMAND" && record["sourceRecordPosition"] == -1
}

fn is_scheduled(record: &Value) -> bool {
    SCHEDULED
        .iter()
        .any(|(value_type, intent)| record["valueType"] == *value_type && record["intent"] == *intent)
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Parses the steps of a scenario. Variables remain JSON text, because the records depend on their order and a `Value`
/// sorts them by name.
fn read_steps(scenario: &str) -> Vec<Value> {
    let scenario: HashMap<String, &RawValue> = serde_json::from_str(scenario).expect("a scenario is JSON");
    let steps: Vec<HashMap<String, &RawValue>> =
        serde_json::from_str(scenario["steps"].get()).expect("steps are objects");
    let field = |(name, raw): (String, &RawValue)| {
        let is_document = ["variables", "set_variables"].contains(&&*name) && raw.get().starts_with('{');
        let value = if is_document { raw.get().into() } else { raw.get().parse::<Value>().expect("JSON") };
        (name, value)
    };
    steps.into_iter().map(|step| step.into_iter().map(field).collect()).collect()
}

/// Zeebe logs activations without jobs. Renumbers the keys and positions after them, and returns the indexes of their
/// events, the last first.
fn skip_empty_activations(records: &mut [Value]) -> Vec<usize> {
    let is_empty = |it: &Value| it["intent"] == "ACTIVATED" && it["value"]["jobKeys"] == json!([]);
    let indexes = Vec::from_iter((0..records.len()).rev().filter(|at| is_empty(&records[*at])));
    for &at in &indexes {
        let skipped: u64 = records[at]["key"].as_str().unwrap()[1..].parse().unwrap();
        let position = records[at]["position"].as_i64();
        for record in &mut records[at + 1..] {
            let renumber = |word: &str| {
                let number = word.strip_prefix('K').and_then(|rest| {
                    rest.trim_end_matches(|it: char| !it.is_alphanumeric()).parse::<u64>().ok()
                });
                number
                    .filter(|it| *it > skipped)
                    .map_or(word.to_owned(), |it| word.replace(&it.to_string(), &(it - 1).to_string()))
            };
            *record = record
                .to_string()
                .split_inclusive(|it: char| !it.is_alphanumeric())
                .map(renumber)
                .collect::<String>()
                .parse()
                .unwrap();
            for name in ["position", "sourceRecordPosition"] {
                if record[name].as_i64() > position {
                    record[name] = json!(record[name].as_i64().unwrap() - 2);
                }
            }
        }
    }
    indexes
}

impl Golden {
    /// Reads a scenario and its golden stream. Where the real broker has a bug, the corrected stream is used. `None` if
    /// there is no stream.
    pub fn load(scenario: &Path) -> Option<Self> {
        let name = scenario.file_stem()?.to_str()?.to_owned();
        let streams = ["corrected", "golden"].map(|folder| format!("../{folder}/{name}.jsonl"));
        let mut streams = streams.iter().map(|stream| scenario.with_file_name(stream));
        let text = read(&streams.find(|stream| stream.exists())?);
        let lines = text.lines().map(|line| serde_json::from_str(line).expect("a golden line is JSON"));
        let mut records: Vec<Value> = lines.filter(|line: &Value| line["kind"] == "record").collect();
        let positions = skip_empty_activations(&mut records);
        let commands = records.iter().filter(|record| has_no_source(record)).cloned().collect();
        positions.into_iter().for_each(|at| drop(records.drain(at - 1..=at)));
        Some(Self { name, steps: read_steps(&read(scenario)), commands, records })
    }

    /// Processes all client commands with an engine and returns its normalized records.
    pub fn drive(&self, harness: &mut Harness, folder: &Path) -> Vec<Value> {
        let mut steps = Steps::new(&self.name, &self.steps);
        // A job stream opens after as many commands as there are steps before it.
        let streams = self.steps.iter().enumerate().filter(|(_, step)| step.get("stream").is_some());
        let mut streams: VecDeque<(usize, &Value)> = streams.collect();
        let (mut scheduled, mut sent) = (0, 0);
        for command in &self.commands {
            if is_scheduled(command) {
                scheduled += 1;
                self.pass_time(harness, scheduled);
                continue;
            }
            while let Some((_, step)) = streams.front().filter(|(index, _)| *index <= sent) {
                open_stream(harness, step);
                streams.pop_front();
            }
            sent += 1;
            let mut value = absolute(&command["value"], KEY_BASE + 1);
            steps.complete(command, &mut value, folder);
            let key = absolute(&command["key"], KEY_BASE + 1).as_i64().expect("a key");
            let text = |name: &str| command[name].as_str().expect("a name").to_owned();
            harness.now_ms += STEP_MS;
            harness.command(&text("valueType"), &text("intent"), key, &value);
        }
        let mut normaliser = Normaliser::new(KEY_BASE + 1, 1);
        known_to_zeebe(&harness.records).iter().map(|record| normaliser.record(record)).collect()
    }

    /// Advances the time to the next due date until there were `count` scheduled commands.
    fn pass_time(&self, harness: &mut Harness, count: usize) {
        for _ in 0..100 {
            let seen =
                harness.records.iter().filter(|record| has_no_source(record) && is_scheduled(record)).count();
            let Some(due_ms) = harness.engine.next_due_ms().filter(|_| seen < count) else { return };
            harness.now_ms = harness.now_ms.max(due_ms);
            harness.run(Cause::Due);
            harness.drain();
        }
    }
}

/// The records without what Zeebe 8.6 does not store: input collections, dead ends, and the former ids of migrated instances.
fn known_to_zeebe(records: &[Value]) -> Vec<Value> {
    let (omitted, mut known): (Vec<Value>, Vec<Value>) = records
        .iter()
        .cloned()
        .partition(|record| matches!(record["valueType"].as_str(), Some("DEAD_END" | "MULTI_INSTANCE")));
    for record in &mut known {
        record["value"].as_object_mut().expect("a value").remove("formerProcessIds");
        if record["intent"] == "ELEMENT_MIGRATED" {
            record["recordVersion"] = json!(1);
        }
        for name in ["position", "sourceRecordPosition"] {
            let position = record[name].as_i64().expect("a position");
            let shift = omitted.iter().filter(|other| other["position"].as_i64() < Some(position)).count();
            record[name] = json!(position - shift as i64);
        }
    }
    known
}

fn open_stream(harness: &mut Harness, step: &Value) {
    let mut names = ListBuffer::default();
    for name in step["fetch"].as_array().into_iter().flatten() {
        names.push(&name.as_str().expect("a variable's name"));
    }
    let frame = StreamOpenFrame {
        stream_id: 1,
        job_type: step["stream"].as_str().expect("a job type"),
        worker: step["worker"].as_str().unwrap_or("driver"),
        timeout: step["timeout_ms"].as_i64().unwrap_or(600_000),
        fetch_variables: names.as_list(),
        credit: 64,
        ..StreamOpenFrame::default()
    };
    assert!(harness.engine.open_stream(&frame), "a stream more");
}

/// The data of steps that is missing in the golden commands or has another order there, because golden lines are sorted
/// by name.
struct Steps<'s> {
    name: &'s str,
    by_operation: HashMap<&'static str, VecDeque<&'s Value>>,
}

/// Value type and prefix of the intent of a command, and the operations that cause it.
const OPERATIONS: [(&str, &str, &[&str]); 9] = [
    ("DEPLOYMENT", "CREATE", &["deploy", "deploy_process"]),
    ("JOB_BATCH", "ACTIVATE", &["activate", "activate_waiting"]),
    ("PROCESS_INSTANCE_CREATION", "CREATE", &["create", "create_with_result"]),
    ("JOB", "COMPLETE", &["complete"]),
    ("JOB", "FAIL", &["fail"]),
    ("JOB", "THROW_ERROR", &["throw_error"]),
    ("MESSAGE", "PUBLISH", &["publish"]),
    ("VARIABLE_DOCUMENT", "UPDATE", &["set_variables"]),
    ("DECISION_EVALUATION", "EVALUATE", &["evaluate", "evaluate_key"]),
];

/// The variables of a step, parsed and as JSON text; `None` if the gateway rejects them.
fn document(step: &Value) -> Option<(Value, &str)> {
    let text = step.get("set_variables").or(step.get("variables")).map_or(Some("{}"), Value::as_str)?;
    let document: Value = serde_json::from_str(text).ok()?;
    document.is_object().then_some((document, text))
}

impl<'s> Steps<'s> {
    fn new(name: &'s str, steps: &'s [Value]) -> Self {
        let of = |names: &[&str]| {
            let caused =
                |step: &&Value| names.iter().any(|name| step.get(name).is_some()) && document(step).is_some();
            steps.iter().filter(caused).collect()
        };
        Self { name, by_operation: OPERATIONS.iter().map(|(_, _, names)| (names[0], of(names))).collect() }
    }

    /// Adds the data of its step to the value of a command.
    fn complete(&mut self, command: &Value, value: &mut Value, folder: &Path) {
        let intent = command["intent"].as_str().expect("an intent");
        let matches = |(value_type, start, _): &&(&str, &str, &[&str])| {
            command["valueType"] == *value_type && intent.starts_with(start)
        };
        let Some((value_type, _, names)) = OPERATIONS.iter().find(matches) else { return };
        let queue = self.by_operation.get_mut(names[0]).expect("all operations are queued");
        let Some(step) = queue.pop_front() else { return };
        match *value_type {
            "DEPLOYMENT" => self.put_resources(value, step, folder),
            "JOB_BATCH" => put_fetch(value, step, "variables"),
            _ => {
                put_fetch(value, step, "fetchVariables");
                let (document, text) = document(step).expect("a document");
                assert_eq!(value["variables"], document, "the step caused this command");
                value["variables"] = text.into();
            }
        }
    }

    fn put_resources(&self, value: &mut Value, step: &Value, folder: &Path) {
        let files =
            step.get("deploy").or(step.get("deploy_process")).and_then(Value::as_array).expect("files");
        for (index, file) in files.iter().enumerate() {
            let mut text = read(&folder.join(file.as_str().expect("a file")));
            for (old, new) in step["replace"].as_object().into_iter().flatten() {
                text = text.replace(old, &replacement(new));
            }
            let bytes = if step.get("deploy").is_some() { text.replace("SCENARIO", self.name) } else { text };
            value["resources"][index]["resource"] = json!(STANDARD.encode(bytes));
        }
    }
}

/// A text, or a text and its number of repetitions.
fn replacement(new: &Value) -> String {
    match new {
        Value::String(text) => text.clone(),
        _ => {
            let times = new[1].as_u64().expect("a number of times") as usize;
            new[0].as_str().expect("a text").repeat(times)
        }
    }
}

fn put_fetch(value: &mut Value, step: &Value, field: &str) {
    if let Some(names) = step.get("fetch") {
        value[field] = names.clone();
    }
}

/// Reads all scenarios that have golden streams.
pub fn all(folder: &Path) -> Vec<Golden> {
    let mut paths: Vec<_> =
        std::fs::read_dir(folder).expect("a folder").map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let scenarios = paths.iter().filter(|path| path.extension().is_some_and(|ending| ending == "json"));
    scenarios.filter_map(|path| Golden::load(path)).collect()
}

/// All value types.
pub fn value_types() -> Vec<ValueType> {
    (0..=255).filter_map(ValueType::from_number).collect()
}
