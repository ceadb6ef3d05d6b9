//! A check that can follow any entry: each active process instance reports a wait state, and it is marked as stuck exactly
//! if nothing can wake it.
//!
//! The expectation is derived from the records and the unprocessed commands, without the engine's own rules.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidemill_engine::QueryError;
use tidemill_engine::state::BytesRow;
use tidemill_record::frame::QueryFrame;
use tidemill_record::value::{DeferralValue, ProcessInstanceBatchValue, ProcessInstanceValue, Value as _};
use tidemill_record::{Intent, RecordView, ValueType};

use crate::common::harness::Harness;

struct Element {
    instance: i64,
    /// The flow scope or the call activity.
    parent: i64,
    /// Whether its token continues only when those inside it have ended.
    is_container: bool,
}

/// The state reconstructed from the records.
#[derive(Default)]
struct Observed {
    elements: BTreeMap<i64, Element>,
    /// The owners of open jobs, user tasks, incidents, timers and subscriptions, by value type and key.
    work: BTreeMap<(String, i64), i64>,
    /// Ad-hoc sub-processes that accept activations.
    ad_hoc: BTreeSet<i64>,
    banned: BTreeSet<i64>,
}

/// The check of one partition. It reads each record only once.
#[derive(Default)]
pub struct WaitStateCheck {
    observed: Observed,
    record_count: usize,
}

impl WaitStateCheck {
    /// Checks all process instances. Returns the keys of those that are stuck.
    pub fn check(&mut self, harness: &mut Harness) -> Result<Vec<i64>, String> {
        let events = harness.records[self.record_count..].iter().filter(|it| it["recordType"] == "EVENT");
        events.for_each(|record| self.observed.read(record));
        self.record_count = harness.records.len();
        compare(&self.observed, harness)
    }
}

impl Observed {
    fn read(&mut self, record: &Value) {
        let (key, value) = (record["key"].as_i64().unwrap(), &record["value"]);
        let (value_type, intent) =
            (record["valueType"].as_str().unwrap(), record["intent"].as_str().unwrap());
        let number = |name: &str| value[name].as_i64().filter(|key| *key >= 0);
        match (value_type, intent) {
            ("PROCESS_INSTANCE", "ELEMENT_ACTIVATING") => {
                let parent = number("flowScopeKey").or(number("parentElementInstanceKey")).unwrap_or(-1);
                let is_container = [
                    "PROCESS",
                    "SUB_PROCESS",
                    "EVENT_SUB_PROCESS",
                    "AD_HOC_SUB_PROCESS",
                    "MULTI_INSTANCE_BODY",
                    "CALL_ACTIVITY",
                ]
                .contains(&value["bpmnElementType"].as_str().unwrap());
                self.elements.insert(
                    key,
                    Element { is_container, instance: number("processInstanceKey").unwrap(), parent },
                );
            }
            ("PROCESS_INSTANCE", "ELEMENT_ACTIVATED") if value["bpmnElementType"] == "AD_HOC_SUB_PROCESS" => {
                self.ad_hoc.insert(key);
            }
            ("PROCESS_INSTANCE", "ELEMENT_COMPLETING" | "ELEMENT_TERMINATING")
            | ("AD_HOC_SUB_PROCESS_INSTRUCTION", "COMPLETED") => drop(self.ad_hoc.remove(&key)),
            ("PROCESS_INSTANCE", "ELEMENT_COMPLETED" | "ELEMENT_TERMINATED") => {
                self.elements.remove(&key);
            }
            ("ERROR", _) => self.banned.extend(number("processInstanceKey")),
            ("PURGE", _) => *self = Self::default(),
            (
                "JOB" | "INCIDENT" | "TIMER" | "SIGNAL_SUBSCRIPTION" | "CONDITIONAL_SUBSCRIPTION",
                "CREATED",
            )
            | ("USER_TASK" | "PROCESS_MESSAGE_SUBSCRIPTION", "CREATING") => {
                let owner = number("elementInstanceKey").or(number("catchEventInstanceKey"));
                let may_never_end = value_type.ends_with("SUBSCRIPTION") || value["repetitions"] == -1;
                let owner = owner.filter(|owner| {
                    !(may_never_end && self.elements.get(owner).is_some_and(|it| it.is_container))
                });
                self.work.extend(owner.map(|owner| ((value_type.to_owned(), key), owner)));
            }
            (_, "TRIGGERED" | "CORRELATED") if value["interrupting"] == false => {}
            (
                _,
                "COMPLETED" | "CANCELED" | "RESOLVED" | "DELETING" | "DELETED" | "TRIGGERED" | "CORRELATED",
            ) => {
                self.work.remove(&(value_type.to_owned(), key));
            }
            _ => {}
        }
    }

    /// An element instance, its scopes and its callers.
    fn path(&self, key: i64) -> impl Iterator<Item = (i64, &Element)> {
        let entry = |key: i64| Some((key, self.elements.get(&key)?));
        std::iter::successors(entry(key), move |(_, element)| entry(element.parent))
    }
}

/// The element instances that the leftover and deferred commands address, each with the command's intent.
fn unprocessed(harness: &Harness) -> Vec<(i64, &'static str)> {
    let state = harness.engine.state();
    let address = |value_type: ValueType, intent: Intent, key: i64, body: &[u8]| {
        let name = intent.name(value_type);
        let key = match (value_type, name) {
            (ValueType::ProcessInstance, "ACTIVATE_ELEMENT") => {
                let value = ProcessInstanceValue::take(body).unwrap();
                if value.flow_scope_key >= 0 {
                    value.flow_scope_key
                } else {
                    value.parent_element_instance_key
                }
            }
            (ValueType::ProcessInstance, _) => key,
            (ValueType::ProcessInstanceBatch, _) => {
                ProcessInstanceBatchValue::take(body).unwrap().batch_element_instance_key
            }
            _ => return None,
        };
        Some((key, name))
    };
    let leftovers = state.pending.range_from(i64::MIN).filter_map(|(_, row)| {
        let (record, _) = RecordView::read(BytesRow::take(row).unwrap().bytes).unwrap();
        address(record.header.value_type, record.header.intent, record.header.key, record.body)
    });
    let deferred = state.deferrals.range_from((i64::MIN, i64::MIN)).filter_map(|(_, row)| {
        let value = DeferralValue::take(row).unwrap();
        address(value.value_type, Intent(value.intent as u8), value.target_key, value.payload)
    });
    leftovers.chain(deferred).collect()
}

/// The wait states of all element instances of a process instance, without those of called instances.
pub fn wait_states(harness: &mut Harness, key: i64) -> Vec<Value> {
    let json = loop {
        match harness.engine.query(&QueryFrame { question: "instance", key, ..QueryFrame::default() }) {
            Ok(result) => break result.json,
            Err(QueryError::Missing(rows)) => {
                harness.cold_file.as_mut().expect("rows are cold").thaw(&mut harness.engine, &rows);
            }
            Err(error) => panic!("{error}"),
        }
    };
    if let Some(file) = &mut harness.cold_file {
        file.freeze(&mut harness.engine);
    }
    let instance: Value = serde_json::from_str(&json).expect("the instance exists");
    let own = instance["elements"].as_array().unwrap().iter().filter(|it| it["processInstanceKey"] == key);
    own.flat_map(|element| element["waitsFor"].as_array().unwrap().clone()).collect()
}

fn compare(observed: &Observed, harness: &mut Harness) -> Result<Vec<i64>, String> {
    let commands = unprocessed(harness);
    let sources = observed.work.values().copied().chain(commands.iter().map(|(key, _)| *key));
    let mut alive = BTreeSet::new();
    for source in sources.chain(observed.ad_hoc.iter().copied()) {
        let instances = observed.path(source).map(|(_, element)| element.instance);
        alive.extend(instances.take_while(|instance| !observed.banned.contains(instance)));
    }
    let mut stuck = Vec::new();
    for (&key, element) in observed.elements.iter().filter(|(key, element)| element.instance == **key) {
        let waits = wait_states(harness, key);
        if waits.is_empty() {
            return Err(format!("instance {key} reports no wait state"));
        }
        let is_marked = waits.iter().any(|wait| wait["type"] == "STUCK");
        stuck.extend(is_marked.then_some(key));
        // An instance that its caller is about to terminate keeps its mark, but does not get one.
        let is_terminated = |(outer, _): (i64, &Element)| {
            commands.iter().any(|(addressed, intent)| *addressed == outer && intent.starts_with("TERMINATE"))
        };
        let is_ending = observed.path(element.parent).any(is_terminated);
        if is_marked == alive.contains(&key) && (is_marked || !is_ending) {
            let problem =
                if is_marked { "is marked as stuck, but can continue" } else { "is stuck, but not marked" };
            return Err(format!("instance {key} {problem}: {waits:?}, unprocessed commands: {commands:?}"));
        }
    }
    let counted: Vec<i64> = harness.engine.state().stuck_instances.range_from(i64::MIN).collect();
    if counted == stuck {
        Ok(stuck)
    } else {
        Err(format!("{counted:?} are counted, but {stuck:?} are stuck"))
    }
}
