//! The state of the engine as its records show it. Ids are reported as in the original model, also after a migration.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_record::value::{
    ConditionalSubscriptionValue, ErrorValue, IncidentValue, JobBatchValue, JobValue,
    ProcessInstanceBatchValue, ProcessInstanceValue, ProcessMessageSubscriptionValue,
    SignalSubscriptionValue, TimerValue, UserTaskValue, Value, VariableValue,
};
use tidemill_record::{RecordType, RecordView, ValueType, message_pack_to_json, records};

use super::case::VARIABLES;
use crate::common::harness::Harness;

#[derive(Debug)]
pub struct Element {
    pub id: String,
    pub element_type: &'static str,
    /// Identifies it without keys: the ids from the root down, each with the number of its activation in its parent.
    pub path: String,
    pub instance: i64,
    pub definition: i64,
    pub is_terminating: bool,
    parent: i64,
    variables: BTreeMap<String, String>,
    /// The number of activations of each child, and of jobs of each type.
    counts: BTreeMap<String, usize>,
}

/// A job, a user task, an incident or a subscription.
#[derive(Clone, Debug)]
pub struct Work {
    pub owner: i64,
    pub value_type: ValueType,
    /// The type of a job, `task`, `incident`, or `@` and the id of an event.
    pub label: String,
    /// The due date of a timer.
    pub due_ms: Option<i64>,
    /// The message of an incident.
    pub message: String,
    /// Distinguishes work items that have the same owner and label.
    pub serial: String,
    /// The position of the command that created it.
    source_position: i64,
}

/// Something that has happened in a process instance.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Happening {
    /// A message, a timer, a signal or a condition has triggered an event.
    Event,
    /// A token has advanced, or has got an incident.
    Progress,
    Termination,
    NewTimer,
    /// An event or a termination has occurred while tokens were moving. This is reliable only with one command in a batch.
    Race,
    /// A condition has triggered its event while the instance waited for others too.
    ChoiceOfCondition,
}

#[derive(Debug, Default)]
pub struct Observer {
    entry_count: usize,
    pub elements: BTreeMap<i64, Element>,
    pub work: BTreeMap<i64, Work>,
    /// Jobs whose error may not be caught. They return when that incident is resolved.
    thrown: BTreeMap<i64, Work>,
    /// The positions of the commands that advance tokens and have not been processed.
    steps: BTreeSet<i64>,
    /// The variables of process instances that are about to be activated.
    early_variables: BTreeMap<i64, BTreeMap<String, String>>,
    /// The number of completions of each node.
    pub completed: BTreeMap<usize, usize>,
    /// The latest state of each element, job and variable that has changed, by path. The reader clears it.
    pub changes: BTreeMap<String, String>,
    /// The observed events with their process instance keys, in order. The reader clears the list.
    pub happenings: Vec<(i64, Happening)>,
}

/// The index of the node with this id. An inner flow has none.
pub fn node_of(id: &str) -> Option<usize> {
    id.trim_start_matches(['@', 'n']).parse().ok()
}

fn original(id: &str) -> String {
    format!("n{}", &id[1..])
}

fn value_of<'r, V: Value<'r>>(record: &RecordView<'r>) -> V {
    V::take(record.body).expect("a value that the engine wrote")
}

impl Element {
    /// A path for a new child or job.
    fn next_path(&mut self, name: &str) -> String {
        let count = self.counts.entry(name.to_owned()).or_default();
        *count += 1;
        format!("{}/{name}:{count}", self.path)
    }
}

impl Observer {
    /// Reads the new records. Fails if the engine has panicked.
    pub fn update(&mut self, harness: &Harness) -> Result<(), String> {
        for record in harness.log[self.entry_count..].iter().flat_map(|entry| records(&entry.bytes)) {
            let record = record.expect("a record that the engine wrote");
            if record.header.value_type == ValueType::Error {
                return Err(format!(
                    "the engine panicked: {}",
                    value_of::<ErrorValue<'_>>(&record).exception_message
                ));
            }
            self.steps.remove(&record.header.source_position);
            let is_step = matches!(
                record.header.value_type,
                ValueType::ProcessInstance | ValueType::ProcessInstanceBatch
            );
            let terminates = record.header.intent.name(record.header.value_type).starts_with("TERMINATE");
            if is_step && record.header.record_type == RecordType::Command {
                if !terminates {
                    self.steps.insert(record.header.position);
                } else if record.header.value_type == ValueType::ProcessInstanceBatch
                    && !self.steps.is_empty()
                {
                    // The children may complete before they are terminated.
                    let batch: ProcessInstanceBatchValue<'_> = value_of(&record);
                    self.happenings.push((batch.process_instance_key, Happening::Race));
                }
            }
            // A buffered message has arrived just after its subscription was closed.
            if (record.header.record_type, record.header.value_type)
                == (RecordType::CommandRejection, ValueType::ProcessMessageSubscription)
                && record.header.intent.name(record.header.value_type) == "CORRELATE"
            {
                let subscription: ProcessMessageSubscriptionValue<'_> = value_of(&record);
                self.happenings.push((subscription.process_instance_key, Happening::Race));
            }
            if record.header.record_type == RecordType::Event {
                self.read(&record).ok_or_else(|| {
                    format!("a record refers to something that has ended: {:?}", record.header)
                })?;
            }
        }
        self.entry_count = harness.log.len();
        Ok(())
    }

    fn read(&mut self, record: &RecordView<'_>) -> Option<()> {
        let (key, value_type) = (record.header.key, record.header.value_type);
        let intent = record.header.intent.name(value_type);
        let event = |id: &str| format!("@{}", original(id));
        let (mut due_ms, mut message) = (None, String::new());
        let (owner, label) = match (value_type, intent) {
            (ValueType::ProcessInstance, _) => return self.read_element(key, intent, &value_of(record)),
            (ValueType::Variable, "CREATED" | "UPDATED") => return self.read_variable(&value_of(record)),
            (ValueType::JobBatch, "ACTIVATED") => {
                for job in value_of::<JobBatchValue<'_>>(record).job_keys.iter() {
                    self.work.get_mut(&job)?.label = "polled".to_owned();
                }
                return Some(());
            }
            (ValueType::Job, "CREATED") => {
                let job: JobValue<'_> = value_of(record);
                let variables = self.visible_variables(job.element_instance_key);
                let path = self.elements.get_mut(&job.element_instance_key)?.next_path(job.job_type);
                self.changes.insert(path, format!("a job with {variables}"));
                (job.element_instance_key, job.job_type.to_owned())
            }
            (ValueType::UserTask, "CREATED") => {
                (value_of::<UserTaskValue<'_>>(record).element_instance_key, "task".to_owned())
            }
            (ValueType::Incident, "CREATED") => {
                let incident: IncidentValue<'_> = value_of(record);
                self.happenings.push((incident.process_instance_key, Happening::Progress));
                message = incident.error_message.to_owned();
                (incident.element_instance_key, "incident".to_owned())
            }
            (ValueType::Timer, "CREATED") => {
                let timer: TimerValue<'_> = value_of(record);
                self.happenings.push((timer.process_instance_key, Happening::NewTimer));
                // A cycle that has failed is never due.
                due_ms = timer.error_message.is_empty().then_some(timer.due_date);
                (timer.element_instance_key, event(timer.target_element_id))
            }
            (ValueType::ProcessMessageSubscription, "CREATING") => {
                let subscription: ProcessMessageSubscriptionValue<'_> = value_of(record);
                (subscription.element_instance_key, event(subscription.element_id))
            }
            (ValueType::SignalSubscription, "CREATED") => {
                let subscription: SignalSubscriptionValue<'_> = value_of(record);
                (subscription.catch_event_instance_key, event(subscription.catch_event_id))
            }
            (ValueType::ConditionalSubscription, "CREATED") => {
                let subscription: ConditionalSubscriptionValue<'_> = value_of(record);
                (subscription.element_instance_key, event(subscription.catch_event_id))
            }
            (
                _,
                "COMPLETED" | "CANCELED" | "ERROR_THROWN" | "RESOLVED" | "DELETING" | "DELETED" | "TRIGGERED"
                | "CORRELATED",
            ) => {
                return self.read_end_of_work(record, intent);
            }
            _ => return Some(()),
        };
        let source_position = record.header.source_position;
        let serial =
            self.elements.get_mut(&owner).map(|it| it.next_path(&format!("#{label}"))).unwrap_or_default();
        self.work.insert(key, Work { serial, owner, value_type, label, due_ms, message, source_position });
        Some(())
    }

    fn read_end_of_work(&mut self, record: &RecordView<'_>, intent: &str) -> Option<()> {
        let (key, value_type) = (record.header.key, record.header.value_type);
        let Some(work) = self.work.get(&key).filter(|work| work.value_type == value_type).cloned() else {
            return Some(());
        };
        if matches!(intent, "TRIGGERED" | "CORRELATED") {
            let instance = self.elements.get(&work.owner)?.instance;
            let follows_other = !self.happenings.is_empty();
            self.happenings.push((instance, Happening::Event));
            self.happenings.extend(
                (!self.steps.is_empty() || self.elements.values().any(|it| it.is_terminating))
                    .then_some((instance, Happening::Race)),
            );
            let is_rival = |(other, it): (&i64, &Work)| {
                *other != key
                    && it.value_type == value_type
                    && self.elements.get(&it.owner).is_some_and(|it| it.instance == instance)
            };
            if value_type == ValueType::ConditionalSubscription && self.work.iter().any(is_rival) {
                self.happenings.push((instance, Happening::ChoiceOfCondition));
            }
            // Several buffered messages may have waited for the subscriptions that have just been opened.
            if value_type == ValueType::ProcessMessageSubscription
                && follows_other
                && self.work.iter().any(is_rival)
            {
                self.happenings.push((instance, Happening::Race));
            }
            let is_over = match value_type {
                ValueType::ProcessMessageSubscription => {
                    value_of::<ProcessMessageSubscriptionValue<'_>>(record).interrupting
                }
                ValueType::ConditionalSubscription => {
                    value_of::<ConditionalSubscriptionValue<'_>>(record).interrupting
                }
                _ => true,
            };
            if !is_over {
                return Some(());
            }
        }
        // A condition has interrupted a user task in the command that created it.
        if work.label == "creating" && work.source_position == record.header.source_position {
            self.happenings.push((self.elements.get(&work.owner)?.instance, Happening::Race));
        }
        self.work.remove(&key);
        if intent == "ERROR_THROWN" {
            self.thrown.insert(key, work);
        } else if intent == "RESOLVED"
            && self.elements.get(&work.owner).is_some_and(|owner| !owner.is_terminating)
        {
            self.work.extend(self.thrown.remove_entry(&value_of::<IncidentValue<'_>>(record).job_key));
        }
        Some(())
    }

    fn read_element(&mut self, key: i64, intent: &str, value: &ProcessInstanceValue<'_>) -> Option<()> {
        let (instance, definition) = (value.process_instance_key, value.process_definition_key);
        if intent == "ELEMENT_ACTIVATING" {
            let id = original(value.element_id);
            let parent = if value.flow_scope_key >= 0 {
                value.flow_scope_key
            } else {
                value.parent_element_instance_key
            };
            let offset = self.early_variables.get(&key).and_then(|variables| variables.get("offset"));
            let root_path = offset.map_or(id.clone(), |offset| format!("{id}+{offset}"));
            let path = self.elements.get_mut(&parent).map_or(root_path, |parent| parent.next_path(&id));
            let (element_type, counts) = (value.bpmn_element_type.name(), BTreeMap::new());
            let variables = self.early_variables.remove(&key).unwrap_or_default();
            self.changes
                .extend(variables.iter().map(|(name, value)| (format!("{path} {name}"), value.clone())));
            let element = Element {
                id,
                element_type,
                path,
                instance,
                definition,
                is_terminating: false,
                parent,
                variables,
                counts,
            };
            self.elements.insert(key, element);
        } else if !intent.starts_with("ELEMENT_") {
            return Some(());
        }
        let element = self.elements.get_mut(&key)?;
        if intent == "ELEMENT_MIGRATED" {
            element.definition = definition;
            return Some(());
        }
        element.is_terminating = intent.starts_with("ELEMENT_TERMINAT");
        self.happenings.push((
            instance,
            if element.is_terminating { Happening::Termination } else { Happening::Progress },
        ));
        if element.is_terminating && !self.steps.is_empty() {
            self.happenings.push((instance, Happening::Race));
        }
        self.changes.insert(element.path.clone(), intent.to_owned());
        if let Some(node) = node_of(&element.id).filter(|_| intent == "ELEMENT_COMPLETED") {
            *self.completed.entry(node).or_default() += 1;
        }
        if matches!(intent, "ELEMENT_COMPLETED" | "ELEMENT_TERMINATED") {
            self.elements.remove(&key);
        }
        Some(())
    }

    fn read_variable(&mut self, variable: &VariableValue<'_>) -> Option<()> {
        // This variable describes the model, with its ids.
        if variable.name == "adHocSubProcessElements" {
            return Some(());
        }
        let (name, mut text) = (variable.name.to_owned(), String::new());
        message_pack_to_json(variable.value.0, &mut text);
        if let Some(scope) = self.elements.get_mut(&variable.scope_key) {
            // A long output collection has other records until it leaves its body.
            if scope.element_type == "MULTI_INSTANCE_BODY" {
                return Some(());
            }
            self.changes.insert(format!("{} {name}", scope.path), text.clone());
            scope.variables.insert(name, text);
        } else {
            self.early_variables.entry(variable.scope_key).or_default().insert(name, text);
        }
        Some(())
    }

    fn visible_variables(&self, key: i64) -> String {
        let mut visible = BTreeMap::new();
        let parent_of = |scope: &&Element| {
            self.elements.get(&scope.parent).filter(|parent| parent.instance == scope.instance)
        };
        for (name, value) in
            std::iter::successors(self.elements.get(&key), parent_of).flat_map(|scope| &scope.variables)
        {
            visible.entry(name).or_insert(value);
        }
        visible.into_iter().map(|(name, value)| format!("{name}={value} ")).collect()
    }

    /// The key of the root instance, unless it has ended.
    pub fn root(&self) -> Option<i64> {
        self.elements.keys().next().copied()
    }

    /// The keys of the open work with the paths that identify it, sorted by path.
    pub fn work_by_path(&self) -> Vec<(String, i64)> {
        let path = |work: &Work| {
            let owner =
                self.elements.get(&work.owner).map_or("an element that has ended", |owner| &owner.path);
            format!(
                "{owner} {}{}",
                work.label,
                work.due_ms.map(|due_ms| format!(" at {due_ms}")).unwrap_or_default()
            )
        };
        let mut all: Vec<_> = self.work.iter().map(|(key, work)| (path(work), *key)).collect();
        all.sort_unstable();
        all
    }

    /// The keys of the active elements of a type with their paths, sorted by path.
    pub fn elements_by_path(&self, element_type: &str) -> Vec<(String, i64)> {
        let of_type = self.elements.iter().filter(|(_, element)| element.element_type == element_type);
        let mut all: Vec<_> = of_type.map(|(key, element)| (element.path.clone(), *key)).collect();
        all.sort_unstable();
        all
    }

    /// The tree of active element instances with their open work, followed by anything that has lost its parent.
    pub fn tree(&self) -> String {
        let roots = self.elements.iter().filter(|(_, element)| !self.elements.contains_key(&element.parent));
        let orphans = self.work.values().filter(|work| !self.elements.contains_key(&work.owner));
        roots.map(|(key, _)| self.subtree(*key)).chain(orphans.map(|work| format!("{work:?}"))).collect()
    }

    fn subtree(&self, key: i64) -> String {
        let element = &self.elements[&key];
        let children = self.elements.iter().filter(|(_, child)| child.parent == key);
        let mut parts: Vec<String> = children.map(|(child, _)| self.subtree(*child)).collect();
        parts.extend(self.work.values().filter(|work| work.owner == key).map(|work| work.label.clone()));
        if element.element_type == "PROCESS" {
            parts.push(format!(
                "[{}]",
                VARIABLES.map(|name| element.variables.get(name).map_or("none", String::as_str)).join(", ")
            ));
        }
        parts.sort_unstable();
        format!("{}({})", element.id, parts.join(" "))
    }
}
