//! Collects the events of one partition into recordings. The same code observes the recorded broker and the replay.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashMap;
use tidemill_record::value::*;
use tidemill_record::*;

use super::details::{Detail, LINKS_HEADER};
use super::json::FLAG_MAY_OMIT_RESULTS;
use super::recording::{ClusterVariables, Did, Flaw, Input, Message, Place, Recording, Start, Target};
use crate::limits::RECORDING_BYTES_MAX;
use crate::model::Kind;
use crate::sandbox::Request;
use crate::values::canonical;

/// The encoded value of a masked variable.
pub(super) const MASKED: &[u8] = b"\xa3***";
/// The name that a broker shows for a variable that is left out.
pub(super) const HIDDEN_NAME: &str = "***";
/// An instance that was active this shortly before the end of the records may have been cut off within a step, ms.
const CUT_OFF_MS: i64 = 1_000;

/// The number of instances that were started, but have not been activated yet.
const PENDING_STARTS_MAX: usize = 100_000;

type Observed = Result<(), Malformed>;

/// Whether a replay uses records of this kind.
pub fn is_needed(record_type: RecordType, value_type: ValueType, intent: Intent) -> bool {
    if record_type != RecordType::Event {
        // Only the command has the variables with which a client evaluates a decision.
        return (record_type, value_type) == (RecordType::Command, ValueType::DecisionEvaluation);
    }
    let any = |intents: &[Intent]| intents.contains(&intent);
    match value_type {
        ValueType::ProcessInstance => {
            use ProcessInstanceIntent::*;
            any(&[ElementActivating, ElementCompleted, ElementTerminating, ElementTerminated, Suspended]
                .map(Into::into))
        }
        ValueType::Job => {
            any(&[JobIntent::Created, JobIntent::Completed, JobIntent::Failed, JobIntent::ErrorThrown]
                .map(Into::into))
        }
        ValueType::UserTask => {
            use UserTaskIntent::*;
            any(&[Creating, Assigning, Claiming, Updating, Completing].map(Into::into))
        }
        ValueType::ProcessMessageSubscription => {
            any(&[ProcessMessageSubscriptionIntent::Creating, ProcessMessageSubscriptionIntent::Correlated]
                .map(Into::into))
        }
        ValueType::Deferral => intent == DeferralIntent::Deferred.into(),
        ValueType::Variable => intent != VariableIntent::Migrated.into(),
        ValueType::ProcessEvent => intent == ProcessEventIntent::Triggering.into(),
        ValueType::MessageStartEventSubscription => {
            intent == MessageStartEventSubscriptionIntent::Correlated.into()
        }
        ValueType::SignalSubscription => intent == SignalSubscriptionIntent::Created.into(),
        ValueType::Process => intent == ProcessIntent::Created.into(),
        ValueType::DecisionRequirements => intent == DecisionRequirementsIntent::Created.into(),
        ValueType::Form => intent == FormIntent::Created.into(),
        ValueType::Resource => intent == ResourceIntent::Created.into(),
        ValueType::AdHocSubProcessInstruction => intent == AdHocSubProcessInstructionIntent::Activated.into(),
        ValueType::ClusterVariable
        | ValueType::ConditionalEvaluation
        | ValueType::DecisionEvaluation
        | ValueType::Incident
        | ValueType::ProcessInstanceCreation
        | ValueType::ProcessInstanceMigration
        | ValueType::ProcessInstanceModification
        | ValueType::Signal
        | ValueType::Timer
        | ValueType::VariableDocument => true,
        _ => false,
    }
}

/// An active element instance.
struct Active {
    root: i64,
    owner: usize,
    /// Its events that wait for signals, with the names of the signals.
    signals: Vec<(String, String)>,
    /// Whether a change of its variables waits for listeners.
    is_updating: bool,
}

/// Collects the events of one partition. Its memory depends only on the instances that are active.
#[derive(Default)]
pub struct Recorder {
    /// The only process instance to record.
    only: Option<i64>,
    /// Whether it observes a replay, which needs no inputs.
    is_replay: bool,
    pub(super) recordings: HashMap<i64, Box<Recording>>,
    ended: Vec<i64>,
    elements: HashMap<i64, Active>,
    /// How instances were started that have not been activated yet.
    starts: BTreeMap<i64, Start>,
    /// The names and values of the variables with which instances start. They are written before the instance is activated.
    initial_variables: HashMap<i64, Vec<(String, Vec<u8>)>>,
    /// The active instances whose start is not in the records, with the recordings of the root ones.
    orphans: HashMap<i64, Option<Box<Recording>>>,
    cluster_variables: ClusterVariables,
    /// The name of the latest signal.
    signal: String,
    /// The position and the variables of the latest request to evaluate a decision.
    evaluation: (i64, Vec<u8>),
    /// The times of the first and of the latest record.
    first_ms: Option<i64>,
    now_ms: i64,
    /// The key of the first element instance that was activated. Instances with lower keys began before the records.
    first_key: Option<i64>,
    /// The positions of the last event and of the command that has caused it.
    position: i64,
    source_position: i64,
}

impl Recorder {
    /// Records only the process instance with this key.
    pub fn of_instance(key: i64) -> Self {
        Self { only: Some(key), ..Self::default() }
    }

    pub(super) fn of_replay() -> Self {
        Self { is_replay: true, ..Self::default() }
    }

    /// The times of the first and of the latest record, epoch ms.
    pub fn period(&self) -> Option<(i64, i64)> {
        Some((self.first_ms?, self.now_ms))
    }

    /// Observes an event that stands for a part of the state before the first record.
    ///
    /// # Errors
    /// The event is corrupt.
    pub fn push_state(&mut self, event: &RecordView<'_>) -> Observed {
        if event.header.value_type == ValueType::ClusterVariable {
            self.cluster_variable(event.header.intent, &Value::take(event.body)?);
        }
        Ok(())
    }

    /// Removes the recording of an instance that has ended.
    pub fn take_ended(&mut self) -> Option<Box<Recording>> {
        self.recordings.remove(&self.ended.pop()?)
    }

    /// The remaining recordings, at the end of the records.
    pub fn finish(mut self) -> Vec<Box<Recording>> {
        while !self.starts.is_empty() {
            self.abandon_start();
        }
        let mut all: Vec<_> =
            self.recordings.into_values().chain(self.orphans.into_values().flatten()).collect();
        for recording in all.iter_mut().filter(|recording| !recording.has_ended()) {
            if self.now_ms - recording.end_ms < CUT_OFF_MS {
                recording.note(Flaw::CutOff);
            }
            recording.end_ms = recording.end_ms.max(self.now_ms);
        }
        all.sort_unstable_by_key(|recording| recording.key);
        all
    }

    /// Observes the next record.
    ///
    /// # Errors
    /// The record is corrupt.
    pub fn push(&mut self, record: &RecordView<'_>) -> Observed {
        let RecordHeader { key, value_type, intent, record_type, timestamp, source_position, .. } =
            record.header;
        if !is_needed(record_type, value_type, intent) {
            return Ok(());
        }
        (self.first_ms, self.now_ms) = (self.first_ms.or(Some(timestamp)), timestamp);
        if record_type == RecordType::Command {
            self.evaluation =
                (record.header.position, DecisionEvaluationValue::take(record.body)?.variables.0.to_vec());
            return Ok(());
        }
        if value_type == ValueType::Deferral {
            let deferral = DeferralValue::take(record.body)?;
            if let Some((recording, _)) = self.find(deferral.process_instance_key) {
                recording.has_raced |= deferral.value_type == ValueType::ProcessMessageSubscription;
            }
            return Ok(());
        }
        let is_follow_up = std::mem::replace(&mut self.source_position, source_position) == source_position
            && source_position > 0;
        self.position = record.header.position;
        let body = record.body;
        match value_type {
            ValueType::ProcessInstance => {
                let value = ProcessInstanceValue::take(body)?;
                self.element(key, intent, &value);
                if let Some((recording, _)) = self.find(value.process_instance_key) {
                    let (command, event) = recording.input_positions;
                    recording.was_interrupted |=
                        source_position != command && (1..event).contains(&source_position);
                }
            }
            ValueType::Variable => self.variable(intent, &Value::take(body)?),
            ValueType::Job => self.job(&record.header, &Value::take(body)?),
            ValueType::UserTask => self.task(key, intent, &Value::take(body)?),
            ValueType::ProcessMessageSubscription => self.subscription(key, intent, &Value::take(body)?),
            ValueType::Timer => self.timer(key, intent, &Value::take(body)?),
            ValueType::Incident => self.incident(key, intent, &Value::take(body)?, is_follow_up),
            ValueType::VariableDocument => self.document(intent, &Value::take(body)?),
            ValueType::ProcessEvent => self.trigger(&Value::take(body)?),
            ValueType::AdHocSubProcessInstruction => self.instruction(&Value::take(body)?),
            ValueType::ClusterVariable => self.cluster_variable(intent, &Value::take(body)?),
            ValueType::Signal => SignalValue::take(body)?.signal_name.clone_into(&mut self.signal),
            ValueType::SignalSubscription => {
                let SignalSubscriptionValue { catch_event_instance_key, catch_event_id, signal_name, .. } =
                    Value::take(body)?;
                let active = self.elements.get_mut(&catch_event_instance_key);
                active
                    .into_iter()
                    .for_each(|it| it.signals.push((catch_event_id.to_owned(), signal_name.to_owned())));
            }
            ValueType::DecisionEvaluation => self.decision(&record.header, &Value::take(body)?),
            ValueType::ProcessInstanceMigration => {
                self.note(ProcessInstanceMigrationValue::take(body)?.process_instance_key, Flaw::Migrated);
            }
            ValueType::ProcessInstanceModification => {
                self.note(ProcessInstanceModificationValue::take(body)?.process_instance_key, Flaw::Modified);
            }
            _ if !self.is_replay => self.start(record)?,
            _ => {}
        }
        Ok(())
    }

    /// The recording of an element instance, and its index there.
    pub(super) fn find(&mut self, element_key: i64) -> Option<(&mut Recording, usize)> {
        let active = self.elements.get(&element_key)?;
        let recording = self.recordings.get_mut(&active.root)?;
        recording.end_ms = recording.end_ms.max(self.now_ms);
        if recording.bytes() > RECORDING_BYTES_MAX {
            recording.note(Flaw::TooLarge);
            return None;
        }
        Some((recording, active.owner))
    }

    fn note(&mut self, element_key: i64, flaw: Flaw) {
        self.find(element_key).into_iter().for_each(|(recording, _)| recording.note(flaw));
    }

    /// Adds an input for the target with this key. It becomes the cause of the next steps, unless it has an echo or
    /// `keeps_cause` is set.
    fn input(
        &mut self,
        element_key: i64,
        target: (Target, i64),
        echo: Option<Place>,
        keeps_cause: bool,
        request: impl FnOnce() -> Request,
    ) {
        if self.is_replay {
            return;
        }
        let cluster_variables = Arc::clone(&self.cluster_variables);
        let positions = (self.source_position, self.position);
        let Some((recording, _)) = self.find(element_key) else { return };
        recording.input_positions = positions;
        let Some(opened) = recording.by_key.get(&target).map(|index| &mut recording.opened[*index]) else {
            return recording.note(Flaw::Gap);
        };
        opened.has_input = true;
        let (place, request, time_ms, step_count) =
            (opened.place, request(), recording.end_ms, recording.step_count());
        if echo.is_none() && !keeps_cause {
            recording.cause = Some(recording.inputs.len());
        }
        recording.input_bytes += size_of::<Input>() + request.value.len();
        recording.inputs.push(Input { time_ms, place, echo, request, cluster_variables, step_count });
    }

    fn set_start(&mut self, instance_key: i64, start: impl FnOnce() -> Start) {
        if self.only.is_none_or(|only| only == instance_key) {
            match self.recordings.get_mut(&instance_key) {
                Some(recording) => recording.start = Some(start()),
                None => _ = self.starts.insert(instance_key, start()),
            }
        }
        if self.starts.len() > PENDING_STARTS_MAX {
            self.abandon_start();
        }
    }

    /// Reports the oldest instance of which only the start is known.
    fn abandon_start(&mut self) {
        let Some((key, start)) = self.starts.pop_first() else { return };
        self.initial_variables.remove(&key);
        let mut recording = Box::<Recording>::default();
        (recording.key, recording.start_ms, recording.start, recording.flaw) =
            (key, self.now_ms, Some(start), Some(Flaw::Gap));
        if self.orphans.remove(&key).is_none_or(|orphan| orphan.is_some())
            && self.recordings.try_insert(key, recording).is_ok()
        {
            self.ended.push(key);
        }
    }

    fn start(&mut self, record: &RecordView<'_>) -> Observed {
        match record.header.value_type {
            ValueType::ProcessInstanceCreation => {
                let created = ProcessInstanceCreationValue::take(record.body)?;
                let ProcessInstanceCreationValue {
                    bpmn_process_id,
                    variables,
                    start_instructions,
                    runtime_instructions,
                    ..
                } = created;
                let (tags, business_id) = (created.tags, created.business_id);
                let value = ProcessInstanceCreationValue { tags, business_id, ..Default::default() };
                let value = ProcessInstanceCreationValue {
                    bpmn_process_id,
                    variables,
                    start_instructions,
                    runtime_instructions,
                    ..value
                };
                let request = || {
                    Request::new(
                        ValueType::ProcessInstanceCreation,
                        ProcessInstanceCreationIntent::Create,
                        &value,
                    )
                };
                self.set_start(created.process_instance_key, || Start::Command(request()));
            }
            ValueType::MessageStartEventSubscription => {
                let MessageStartEventSubscriptionValue {
                    process_instance_key,
                    message_name,
                    correlation_key,
                    variables,
                    ..
                } = Value::take(record.body)?;
                let value = MessageValue {
                    name: message_name,
                    correlation_key,
                    variables,
                    time_to_live: 0,
                    ..Default::default()
                };
                self.set_start(process_instance_key, || {
                    Start::Command(Request::new(ValueType::Message, MessageIntent::Publish, &value))
                });
            }
            ValueType::ConditionalEvaluation => {
                let evaluated = ConditionalEvaluationValue::take(record.body)?;
                let value =
                    ConditionalEvaluationValue { variables: evaluated.variables, ..Default::default() };
                let request = || {
                    Request::new(
                        ValueType::ConditionalEvaluation,
                        ConditionalEvaluationIntent::Evaluate,
                        &value,
                    )
                };
                for started in evaluated.started_process_instances.iter() {
                    self.set_start(started.process_instance_key, || Start::Command(request()));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn element(&mut self, key: i64, intent: Intent, value: &ProcessInstanceValue<'_>) {
        use ProcessInstanceIntent::{
            ElementActivating, ElementCompleted, ElementTerminated, ElementTerminating,
        };
        let (instance_key, intent) = (value.process_instance_key, ProcessInstanceIntent::from_intent(intent));
        let (is_process, is_called) = (key == instance_key, value.parent_process_instance_key >= 0);
        let is_end = matches!(intent, Some(ElementCompleted | ElementTerminated));
        let begins = is_process && intent == Some(ElementActivating);
        let initial_variables = self.initial_variables.remove(&instance_key).filter(|_| begins);
        self.first_key = self.first_key.or((intent == Some(ElementActivating)).then_some(key));
        if begins && !is_called && self.only.is_none_or(|only| only == key) {
            let (process_id, cluster_variables) =
                (value.bpmn_process_id.to_owned(), Arc::clone(&self.cluster_variables));
            let mut recording = Box::<Recording>::default();
            (recording.key, recording.process_id, recording.start_ms) = (key, process_id, self.now_ms);
            (recording.start, recording.cluster_variables) = (self.starts.remove(&key), cluster_variables);
            self.recordings.insert(key, recording);
            self.elements
                .insert(key, Active { root: key, owner: 0, signals: Vec::new(), is_updating: false });
        }
        let known_key = if begins && is_called { value.parent_element_instance_key } else { instance_key };
        let Some(root) = self.elements.get(&known_key).map(|active| active.root) else {
            return self.orphan(value, is_process && is_end);
        };
        let scope_key = if is_process { value.parent_element_instance_key } else { value.flow_scope_key };
        let scope = self.elements.get(&scope_key).filter(|scope| scope.root == root).map(|scope| scope.owner);
        match (intent, self.find(if intent == Some(ElementActivating) { known_key } else { key })) {
            (Some(ElementActivating), Some((recording, _))) => {
                let owner = recording.activate(
                    [key, instance_key],
                    scope,
                    [value.bpmn_process_id, value.element_id],
                    value.bpmn_element_type,
                );
                recording.use_definition(value.process_definition_key, Kind::Process, value.bpmn_process_id);
                for (name, value) in initial_variables.unwrap_or_default() {
                    recording.set_variable(owner, &name, &value);
                }
                self.elements.insert(key, Active { root, owner, signals: Vec::new(), is_updating: false });
            }
            (Some(ElementTerminating), Some(_)) if key == root => {
                let request = || {
                    Request::new(
                        ValueType::ProcessInstance,
                        ProcessInstanceIntent::Cancel,
                        &ProcessInstanceValue::default(),
                    )
                };
                self.input(key, (Target::Element, key), None, false, request);
            }
            (Some(ProcessInstanceIntent::Suspended), Some((recording, _))) => recording.note(Flaw::Suspended),
            (_, Some((recording, owner))) if is_end => {
                recording.elements[owner].is_active = false;
                recording.add_step(
                    if intent == Some(ElementCompleted) { Did::Complete } else { Did::Terminate },
                    owner,
                    "",
                    &[],
                );
            }
            (_, None) if is_end => self.note(root, Flaw::Gap),
            _ => {}
        }
        if is_end {
            self.elements.remove(&key);
        }
        if is_end && key == root {
            // Elements remain only if the records of their ends are missing.
            let recording = self.recordings.get_mut(&root).expect("an active root has a recording");
            if recording
                .elements
                .iter()
                .filter(|it| it.is_active && self.elements.remove(&it.key).is_some())
                .count()
                > 0
            {
                recording.note(Flaw::Gap);
            }
            self.ended.push(root);
        }
    }

    /// Handles an event of an instance whose beginning is missing.
    fn orphan(&mut self, value: &ProcessInstanceValue<'_>, is_end: bool) {
        let key = value.process_instance_key;
        if self.only.is_some_and(|only| only != key) {
            return;
        }
        let is_older = self.first_key.is_none_or(|first| key < first) && !self.starts.contains_key(&key);
        let start_ms = self.first_ms.filter(|_| is_older).map_or(self.now_ms, |first_ms| first_ms - 1);
        self.orphans.entry(key).or_insert_with(|| {
            let mut recording = (value.parent_process_instance_key < 0).then(Box::<Recording>::default)?;
            (recording.key, recording.process_id, recording.start_ms) =
                (key, value.bpmn_process_id.to_owned(), start_ms);
            recording.use_definition(value.process_definition_key, Kind::Process, value.bpmn_process_id);
            Some(recording)
        });
        if let Some(recording) = is_end.then(|| self.orphans.remove(&key)).flatten().flatten() {
            self.starts.remove(&key);
            self.recordings.insert(key, recording);
            self.ended.push(key);
        }
    }

    /// A decision that a client has evaluated gets a recording with one element, whose variable is the result.
    fn decision(&mut self, header: &RecordHeader, value: &DecisionEvaluationValue<'_>) {
        let DecisionEvaluationValue { decision_id, decision_requirements_key, element_instance_key, .. } =
            *value;
        if let Some((recording, _)) = self.find(element_instance_key) {
            return recording.use_definition(decision_requirements_key, Kind::Decision, decision_id);
        }
        if element_instance_key >= 0 || self.only.is_some() {
            return;
        }
        let (mut recording, key) = (Box::<Recording>::default(), header.key);
        (recording.key, recording.process_id) = (key, decision_id.to_owned());
        (recording.start_ms, recording.end_ms) = (self.now_ms, self.now_ms);
        recording.cluster_variables = Arc::clone(&self.cluster_variables);
        recording.use_definition(decision_requirements_key, Kind::Decision, decision_id);
        let variables = match &self.evaluation {
            (position, variables) if *position == header.source_position && !variables.is_empty() => {
                Document(variables)
            }
            _ => {
                recording.note(Flaw::NoInputs);
                value.variables
            }
        };
        let command = DecisionEvaluationValue { decision_id, variables, ..Default::default() };
        let request =
            Request::new(ValueType::DecisionEvaluation, DecisionEvaluationIntent::Evaluate, &command);
        recording.start = Some(Start::Command(request));
        let owner = recording.activate([key, key], None, [decision_id; 2], BpmnElementType::BusinessRuleTask);
        if header.intent == DecisionEvaluationIntent::Failed.into() {
            let did = Did::RaiseIncident(ErrorType::DecisionEvaluationError);
            recording.add_step(did, owner, "", value.evaluation_failure_message.as_bytes());
        } else {
            recording.add_step(Did::SetVariable, owner, "result", value.decision_output.0);
        }
        recording.elements[owner].is_active = false;
        self.recordings.insert(key, recording);
        self.ended.push(key);
    }

    fn variable(&mut self, intent: Intent, value: &VariableValue<'_>) {
        let is_replay = self.is_replay;
        let key = value.scope_key;
        if key == value.process_instance_key
            && !self.elements.contains_key(&key)
            && !self.orphans.contains_key(&key)
        {
            let variable = (value.name.to_owned(), value.value.0.to_vec());
            return self.initial_variables.entry(key).or_default().push(variable);
        }
        let Some((recording, owner)) = self.find(key) else { return };
        // Brokers write the growing output collections differently. The result appears when the element completes.
        let collects = match recording.elements[owner].element_type {
            BpmnElementType::MultiInstanceBody => true,
            BpmnElementType::AdHocSubProcess => {
                intent != VariableIntent::Created.into() || value.name == "adHocSubProcessElements"
            }
            _ => false,
        };
        if !collects {
            return recording.set_variable(owner, value.name, value.value.0);
        }
        if value.value.0 == MASKED {
            recording.note(Flaw::Masked);
        }
        if is_replay {
            recording.add_detail(Detail::Collect, owner, value.name, &canonical(value.value.0));
        }
    }

    fn job(&mut self, header: &RecordHeader, value: &JobValue<'_>) {
        let JobValue {
            element_instance_key: element_key, variables, result, error_code, error_message, ..
        } = *value;
        let Some((recording, owner)) = self.find(element_key) else { return };
        let command = JobValue { variables, ..JobValue::default() };
        let (intent, command) = match JobIntent::from_intent(header.intent) {
            Some(JobIntent::Created) => {
                let is_listener =
                    matches!(value.job_kind, JobKind::ExecutionListener | JobKind::TaskListener);
                recording.use_resources(value.custom_headers);
                recording.open(Target::Job, header.key, owner, if is_listener { value.job_type } else { "" });
                return recording.add_step(Did::CreateJob, owner, value.job_type, &[]);
            }
            Some(JobIntent::Completed) => {
                if header.flags & FLAG_MAY_OMIT_RESULTS != 0 && variables.is_empty() {
                    recording.note(Flaw::NoResults);
                }
                (JobIntent::Complete, JobValue { result, ..command })
            }
            Some(JobIntent::ErrorThrown) => {
                (JobIntent::ThrowError, JobValue { error_code, error_message, ..command })
            }
            // Apart from its variables, a failure only delays the result.
            _ if variables.is_empty() => return,
            _ => return self.update(element_key, VariableDocumentUpdateSemantic::Local, variables),
        };
        self.input(element_key, (Target::Job, header.key), None, false, || {
            Request::new(ValueType::Job, intent, &command)
        });
    }

    fn task(&mut self, key: i64, intent: Intent, value: &UserTaskValue<'_>) {
        let Some((recording, owner)) = self.find(value.element_instance_key) else { return };
        let UserTaskValue { assignee, candidate_groups, candidate_users, action, changed_attributes, .. } =
            *value;
        let intent = match UserTaskIntent::from_intent(intent) {
            Some(UserTaskIntent::Creating) => {
                let [groups, users] = [candidate_groups, candidate_users]
                    .map(|names| names.iter().collect::<Vec<_>>().join(", "));
                recording.use_definition(value.form_key, Kind::Form, "");
                recording.open(Target::Task, key, owner, "");
                let people = format!(
                    "assignee '{assignee}', groups [{groups}], users [{users}], priority {}",
                    value.priority
                );
                return recording.add_step(Did::CreateTask, owner, &people, &[]);
            }
            Some(UserTaskIntent::Completing) => UserTaskIntent::Complete,
            // The model's own assignment has no action, and a change of variables has its own record.
            _ if action.is_empty() || changed_attributes.iter().any(|name| name == "variables") => return,
            Some(UserTaskIntent::Updating) => UserTaskIntent::Update,
            _ => UserTaskIntent::Assign,
        };
        let command = UserTaskValue {
            caller: value.completed_by,
            completed_by: "",
            submission: Document::EMPTY,
            is_limited: false,
            tenant_id: DEFAULT_TENANT,
            ..*value
        };
        self.input(value.element_instance_key, (Target::Task, key), None, false, || {
            Request::new(ValueType::UserTask, intent, &command)
        });
    }

    fn subscription(&mut self, key: i64, intent: Intent, value: &ProcessMessageSubscriptionValue<'_>) {
        let ProcessMessageSubscriptionValue { element_instance_key: element_key, variables, .. } = *value;
        if intent == ProcessMessageSubscriptionIntent::Correlated.into() {
            let Some((recording, owner)) = self.find(element_key) else { return };
            let echo = recording.open(Target::Correlation, key, owner, value.element_id).place;
            let is_local = partition_of_key(value.message_key) == partition_of_key(key);
            if is_local {
                recording.add_message(key, value);
            }
            let command = ProcessMessageSubscriptionValue { variables, ..Default::default() };
            let request = || {
                Request::new(
                    ValueType::ProcessMessageSubscription,
                    ProcessMessageSubscriptionIntent::Correlate,
                    &command,
                )
            };
            self.input(element_key, (Target::Message, key), is_local.then_some(echo), false, request);
        } else if let Some((recording, owner)) = self.find(element_key)
            && !recording.by_key.contains_key(&(Target::Message, key))
        {
            recording.open(Target::Message, key, owner, value.element_id);
            recording.add_step(Did::Subscribe, owner, value.message_name, value.correlation_key.as_bytes());
        }
    }

    fn timer(&mut self, key: i64, intent: Intent, value: &TimerValue<'_>) {
        match (TimerIntent::from_intent(intent), self.find(value.element_instance_key)) {
            (Some(TimerIntent::Created), Some((recording, owner))) if value.error_message.is_empty() => {
                recording.open(Target::Timer, key, owner, value.target_element_id).due_ms = value.due_date;
            }
            (Some(TimerIntent::Triggered), Some(_)) => {
                let request = || Request::new(ValueType::Timer, TimerIntent::Trigger, &TimerValue::default());
                self.input(value.element_instance_key, (Target::Timer, key), None, false, request);
            }
            (Some(TimerIntent::Triggered), None) if value.element_instance_key < 0 => {
                self.set_start(value.process_instance_key, || {
                    Start::Timer(value.target_element_id.to_owned())
                });
            }
            _ => {}
        }
    }

    fn incident(&mut self, key: i64, intent: Intent, value: &IncidentValue<'_>, is_follow_up: bool) {
        use ErrorType::{
            CalledDecisionError, CalledElementError, FormNotFound, ResourceNotFound, UnhandledErrorEvent,
        };
        let IncidentValue { error_type, element_instance_key: element_key, .. } = *value;
        // The other incidents of jobs are caused by workers, not by the model.
        let is_of_model = value.job_key < 0 || error_type == UnhandledErrorEvent;
        let Some((recording, owner)) = self.find(element_key).filter(|_| is_of_model) else { return };
        if intent == IncidentIntent::Created.into() {
            if matches!(
                error_type,
                CalledElementError | CalledDecisionError | FormNotFound | ResourceNotFound
            ) {
                recording.note(Flaw::LateDeployment);
            }
            recording.open(Target::Incident, key, owner, "");
            recording.add_step(Did::RaiseIncident(error_type), owner, "", value.error_message.as_bytes());
        } else if intent == IncidentIntent::Resolved.into() {
            let request =
                || Request::new(ValueType::Incident, IncidentIntent::Resolve, &IncidentValue::default());
            // The engine resolves the incidents of an element that ends. The next steps still follow from the earlier input.
            self.input(element_key, (Target::Incident, key), None, is_follow_up, request);
        }
    }

    fn document(&mut self, intent: Intent, value: &VariableDocumentValue<'_>) {
        let Some(active) = self.elements.get_mut(&value.scope_key) else { return };
        if !std::mem::replace(&mut active.is_updating, intent == VariableDocumentIntent::Updating.into()) {
            self.update(value.scope_key, value.update_semantics, value.variables);
        }
    }

    fn update(
        &mut self,
        scope_key: i64,
        update_semantics: VariableDocumentUpdateSemantic,
        variables: Document<'_>,
    ) {
        let value = VariableDocumentValue { update_semantics, variables, ..Default::default() };
        let request = || Request::new(ValueType::VariableDocument, VariableDocumentIntent::Update, &value);
        self.input(scope_key, (Target::Element, scope_key), None, false, request);
    }

    /// Handles a signal, or the result of a job whose own record omits it.
    fn trigger(&mut self, value: &ProcessEventValue<'_>) {
        let ProcessEventValue { scope_key, target_element_id, variables, .. } = *value;
        let broadcast = |signal_name: &str| {
            Request::new(
                ValueType::Signal,
                SignalIntent::Broadcast,
                &SignalValue { signal_name, variables, ..Default::default() },
            )
        };
        if scope_key == value.process_definition_key && !self.starts.contains_key(&value.process_instance_key)
        {
            // The other kinds of start events have records of their own, which take precedence.
            let request = (!self.signal.is_empty() && !self.is_replay).then(|| broadcast(&self.signal));
            return request
                .into_iter()
                .for_each(|request| self.set_start(value.process_instance_key, || Start::Command(request)));
        }
        let signals = self.elements.get(&scope_key).map(|active| &active.signals);
        let request = signals
            .and_then(|all| all.iter().find(|it| it.0 == target_element_id))
            .map(|it| broadcast(&it.1));
        let Some((recording, owner)) = self.find(scope_key) else { return };
        if let Some(request) = request {
            let echo = recording.open(Target::Signal, scope_key, owner, target_element_id).place;
            self.input(scope_key, (Target::Element, scope_key), Some(echo), false, || request);
        } else if !variables.is_empty() && recording.flaw == Some(Flaw::NoResults) {
            recording.add_result(owner, variables);
        }
    }

    fn instruction(&mut self, value: &AdHocSubProcessInstructionValue<'_>) {
        let key = value.ad_hoc_sub_process_instance_key;
        let Some((recording, owner)) = self.find(key) else { return };
        let echo = recording.open(Target::Instruction, key, owner, "").place;
        let command = AdHocSubProcessInstructionValue { tenant_id: DEFAULT_TENANT, ..*value };
        let request = || {
            Request::new(
                ValueType::AdHocSubProcessInstruction,
                AdHocSubProcessInstructionIntent::Activate,
                &command,
            )
        };
        self.input(key, (Target::Element, key), Some(echo), false, request);
    }

    fn cluster_variable(&mut self, intent: Intent, stored: &ClusterVariableValue<'_>) {
        use ClusterVariableIntent::{Created, Deleted, Updated};
        let ClusterVariableValue { name, value, scope, .. } = *stored;
        let id = (scope as u8, name.to_owned());
        match ClusterVariableIntent::from_intent(intent).filter(|_| !self.is_replay) {
            Some(Created | Updated) => {
                let command =
                    frame::encoded(&ClusterVariableValue { name, value, scope, ..Default::default() });
                Arc::make_mut(&mut self.cluster_variables).insert(id, command);
            }
            Some(Deleted) => _ = Arc::make_mut(&mut self.cluster_variables).remove(&id),
            _ => {}
        }
    }
}

impl Recording {
    fn set_variable(&mut self, owner: usize, name: &str, value: &[u8]) {
        if value == MASKED {
            self.note(Flaw::Masked);
        }
        self.add_step(Did::SetVariable, owner, name, value);
    }

    /// Notes the forms and resources that the headers of a job refer to.
    fn use_resources(&mut self, headers: Document<'_>) {
        if let Some(Ok(key)) = task_headers::text(headers, task_headers::FORM_KEY).map(str::parse) {
            self.use_definition(key, Kind::Form, "");
        }
        let links: Option<Vec<serde_json::Value>> =
            task_headers::text(headers, LINKS_HEADER).and_then(|text| serde_json::from_str(text).ok());
        for link in links.unwrap_or_default() {
            let is_form = link["resourceType"].as_str().is_some_and(|it| it.eq_ignore_ascii_case("form"));
            let key = link["resourceKey"].as_str().and_then(|it| it.parse().ok());
            self.use_definition(key.unwrap_or(-1), if is_form { Kind::Form } else { Kind::Resource }, "");
        }
    }

    /// Notes the message that the subscription with this key receives with the next input.
    fn add_message(&mut self, key: i64, value: &ProcessMessageSubscriptionValue<'_>) {
        let Some(opened) = self.by_key.get(&(Target::Message, key)).map(|index| self.opened[*index]) else {
            return;
        };
        let is_buffered = value.message_key < key;
        if !self.messages.contains_key(&value.message_key) {
            let correlation_key = &*String::from_utf8_lossy(self.step(opened.step).value);
            let message = MessageValue {
                name: value.message_name,
                correlation_key,
                variables: value.variables,
                ..Default::default()
            };
            let request = Request::new(ValueType::Message, MessageIntent::Publish, &message);
            self.cause = if is_buffered { self.cause } else { Some(self.inputs.len()) };
            self.input_bytes += request.value.len();
            let before = if is_buffered { opened.cause } else { self.cause };
            self.messages
                .insert(value.message_key, Message { before, request, is_buffered, receiver_count: 0 });
        }
        let message = self.messages.get_mut(&value.message_key).expect("it was just added");
        (message.is_buffered, message.receiver_count) =
            (message.is_buffered || is_buffered, message.receiver_count + 1);
    }

    /// Adds variables to the latest input, if that completes a job of this element instance.
    fn add_result(&mut self, owner: usize, variables: Document<'_>) {
        let is_own =
            self.inputs.last().and_then(|input| self.at(input.place)).is_some_and(|job| job.owner == owner);
        let Some(Input { request, .. }) = self.inputs.last_mut().filter(|_| is_own) else { return };
        if (request.value_type, request.intent) == (ValueType::Job, JobIntent::Complete.into()) {
            request.value = frame::encoded(&JobValue { variables, ..request.decoded() });
            self.input_bytes += variables.0.len();
        }
    }
}
