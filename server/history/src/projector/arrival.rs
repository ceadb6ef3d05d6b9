//! What is done with an event when it comes: it is counted, its instance is told, and it becomes rows now or later.
//!
//! All that decides how much of an instance is kept is gathered here, the same whether the instance is fresh or not.

use tidemill_record::value::{
    DecisionEvaluationValue, IncidentValue, JobBatchValue, JobValue, ProcessInstanceCreationValue,
    ProcessInstanceMigrationValue, ProcessInstanceModificationValue, ProcessMessageSubscriptionValue,
    UserTaskValue, Value, VariableDocumentValue, VariableItemValue, VariableValue,
};
use tidemill_record::{
    BpmnElementType, IncidentIntent, JobIntent, Malformed, ProcessInstanceIntent as Intent,
    ProcessMessageSubscriptionIntent, RawRecord, RecordHeader, RecordType, RecordView, UserTaskIntent,
    ValueType, VariableIntent,
};

use super::element_event::ElementEvent;
use super::fresh::{Fresh, Given};
use super::{Fate, ProjectError, Projected, Projector, json_list, some};
use crate::budget::Level;
use crate::draft::{Draft, Stored};
use crate::row::Row;
use crate::tables::*;

/// What an event means for its instance.
struct Part {
    instance: i64,
    /// About how much space its new rows take.
    bytes: usize,
    /// Whether a person may ask about the instance because of it.
    is_remarkable: bool,
    /// The definition of the instance, where it may be the first event of one.
    begins: Option<i64>,
}

impl Part {
    /// That of an event about something within an instance; `None` for all others.
    fn of(record: &RecordView<'_>) -> Result<Option<Self>, Malformed> {
        let (intent, body) = (record.header.intent, record.body);
        let is = |other: tidemill_record::Intent| intent == other;
        let mut begins = None;
        let (instance, bytes, is_remarkable) = match record.header.value_type {
            ValueType::Variable => {
                let value = VariableValue::take(body)?;
                // Variables of an instance may come before it.
                begins = is(VariableIntent::Created.into()).then_some(value.process_definition_key);
                let bytes = Variable::own_bytes() + value.name.len() + value.value.0.len();
                (value.process_instance_key, if begins.is_some() { bytes } else { 0 }, false)
            }
            ValueType::VariableItem => (VariableItemValue::take(body)?.process_instance_key, 0, false),
            ValueType::Job => {
                let value = JobValue::take(body)?;
                let texts = value.job_type.len() + value.element_id.len() + value.custom_headers.0.len();
                let bytes = if is(JobIntent::Created.into()) { Job::own_bytes() + texts } else { 0 };
                let has_failed = matches!(
                    JobIntent::from_intent(intent),
                    Some(JobIntent::Failed | JobIntent::TimedOut | JobIntent::ErrorThrown)
                );
                (value.process_instance_key, bytes, has_failed)
            }
            ValueType::Incident => {
                let value = IncidentValue::take(body)?;
                let is_new = is(IncidentIntent::Created.into());
                let bytes = Incident::own_bytes() + value.error_message.len();
                (value.process_instance_key, if is_new { bytes } else { 0 }, is_new)
            }
            ValueType::UserTask => {
                let is_new = is(UserTaskIntent::Creating.into());
                let bytes = if is_new { UserTask::own_bytes() + body.len() } else { 0 };
                // People have worked on it, or are to.
                (UserTaskValue::take(body)?.process_instance_key, bytes, true)
            }
            ValueType::ProcessMessageSubscription => {
                let value = ProcessMessageSubscriptionValue::take(body)?;
                let texts = value.message_name.len() + value.correlation_key.len();
                let bytes = match ProcessMessageSubscriptionIntent::from_intent(intent) {
                    Some(ProcessMessageSubscriptionIntent::Creating) => Subscription::own_bytes() + texts,
                    Some(ProcessMessageSubscriptionIntent::Correlated) => Correlation::own_bytes() + texts,
                    _ => 0,
                };
                (value.process_instance_key, bytes, false)
            }
            ValueType::DecisionEvaluation => {
                let value = DecisionEvaluationValue::take(body)?;
                let rows = value.evaluated_decisions.len();
                (value.process_instance_key, rows * DecisionInstance::own_bytes() + body.len(), false)
            }
            ValueType::ProcessInstanceModification => {
                (ProcessInstanceModificationValue::take(body)?.process_instance_key, 0, true)
            }
            ValueType::ProcessInstanceMigration => {
                (ProcessInstanceMigrationValue::take(body)?.process_instance_key, 0, true)
            }
            _ => return Ok(None),
        };
        Ok((instance > 0).then_some(Self { instance, bytes, is_remarkable, begins }))
    }
}

/// What an event says of an element, if it changes a row or a count.
fn element_change(intent: tidemill_record::Intent) -> Option<Intent> {
    Intent::from_intent(intent).filter(|intent| {
        matches!(
            intent,
            Intent::SequenceFlowTaken
                | Intent::ElementActivating
                | Intent::ElementCompleted
                | Intent::ElementTerminated
                | Intent::ElementMigrated
        )
    })
}

impl Projector {
    /// Makes rows of an event.
    pub(super) fn project(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        match record.header.value_type {
            ValueType::ProcessInstance => self.element(record, stored),
            ValueType::Variable => self.variable(record, stored),
            ValueType::VariableItem => self.variable_item(record, stored),
            ValueType::Job => self.job(record, stored),
            ValueType::Incident => self.incident(record, stored),
            ValueType::UserTask => self.user_task(record, stored),
            ValueType::ProcessMessageSubscription => self.message_subscription(record, stored),
            ValueType::MessageStartEventSubscription => self.start_subscription(record),
            ValueType::DecisionEvaluation => self.decision_evaluation(record),
            ValueType::Process => self.process(record),
            ValueType::Decision => self.decision(record),
            ValueType::DecisionRequirements => self.requirements(record),
            ValueType::Form => self.form(record),
            _ => Ok(()),
        }
    }

    /// Whether a record changes anything. Commands do not, nor do the steps of an element between beginning and end.
    pub fn wants(record: RawRecord<'_>) -> bool {
        record.is_event()
            && (record.value_type() != Some(ValueType::ProcessInstance)
                || element_change(record.intent()).is_some())
    }

    /// Takes a record that is [wanted](Self::wants). One that cannot be read is told and left out.
    ///
    /// # Errors
    /// The database fails.
    pub fn take(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> rusqlite::Result<()> {
        assert_eq!(record.header.record_type, RecordType::Event, "nothing else is wanted");
        self.key_max = self.key_max.max(record.header.key);
        let taken = self.take_event(record, stored);
        self.leave_out(record, taken)?;
        match self.fresh.remove_large() {
            Some(fresh) => self.settle(fresh, stored),
            None => Ok(()),
        }
    }

    fn take_event(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        match record.header.value_type {
            ValueType::ProcessInstance => self.element_event(record, stored),
            ValueType::JobBatch => self.jobs_were_given(record, stored),
            ValueType::VariableDocument => self.variables_were_set(record, stored),
            ValueType::ProcessInstanceCreation if record.header.record_version > 1 => {
                self.instance_is_named(record, stored)
            }
            _ => match Part::of(record)? {
                Some(part) => {
                    if record.header.value_type == ValueType::Incident {
                        self.settle_one(part.instance, stored)?;
                    }
                    self.keep(record, &part, stored)
                }
                None => self.project(record, stored),
            },
        }
    }

    /// Goes on without a record that cannot be read.
    fn leave_out(&self, record: &RecordView<'_>, taken: Projected) -> rusqlite::Result<()> {
        match taken {
            Err(ProjectError::Database(error)) => Err(error),
            Err(ProjectError::Malformed(error)) => {
                let (partition, position) = (self.partition, record.header.position);
                tracing::warn!(partition, position, "the history leaves out a record: {error}");
                Ok(())
            }
            Ok(()) => Ok(()),
        }
    }

    /// Makes rows of all instances that are still fresh.
    pub fn settle_all(&mut self, stored: &Stored<'_>) -> rusqlite::Result<()> {
        self.fresh.remove_all().try_for_each(|fresh| self.settle(fresh, stored))
    }

    /// Makes rows of all that is known of a fresh instance.
    fn settle(&mut self, fresh: Box<Fresh>, stored: &Stored<'_>) -> rusqlite::Result<()> {
        // An event about an instance that has ended changes nothing.
        self.draft.instances.put(Instance { state: state::ACTIVE, ended: 0, ..fresh.instance.clone() });
        for record in fresh.records() {
            let record = record.expect("it was read when it came");
            let projected = self.project(&record, stored);
            self.leave_out(&record, projected)?;
        }
        for given in fresh.given() {
            self.job_was_given(given, stored)?;
        }
        let instance = self.draft.instances.get(fresh.instance.key, stored)?.expect("it was put there");
        (instance.state, instance.ended) = (fresh.instance.state, fresh.instance.ended);
        self.fresh.reuse(fresh);
        Ok(())
    }

    /// Has the events of an instance wait from now on, if no row speaks of it yet.
    fn begin(&mut self, key: i64, definition: i64, stored: &Stored<'_>) {
        let is_known = key <= stored.key_max || self.draft.instances.0.contains_key(&key);
        if !is_known && self.fresh.get(key).is_none() {
            self.fresh.begin(Instance { key, definition, root: key, ..Instance::default() });
            self.draft.counts.of_instances(definition).running += 1;
        }
    }

    /// What is known of an instance, fresh or not.
    fn instance(&mut self, key: i64, stored: &Stored<'_>) -> rusqlite::Result<Option<&mut Instance>> {
        if self.fresh.get(key).is_some() {
            return Ok(self.fresh.get(key).map(|fresh| &mut fresh.instance));
        }
        self.draft.instances.get(key, stored)
    }

    /// A client has given tags or a business id to an instance, which may not have begun yet.
    fn instance_is_named(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let value = ProcessInstanceCreationValue::take(record.body)?;
        self.begin(value.process_instance_key, value.process_definition_key, stored);
        if let Some(instance) = self.instance(value.process_instance_key, stored)? {
            instance.tags = json_list(value.tags.iter());
            instance.business_id = value.business_id.into();
        }
        Ok(())
    }

    /// Keeps an event with its fresh instance, or makes rows of it.
    fn keep(&mut self, record: &RecordView<'_>, part: &Part, stored: &Stored<'_>) -> Projected {
        if let Some(definition) = part.begins {
            self.begin(part.instance, definition, stored);
        }
        if !self.fresh.keep(part.instance, record) {
            self.project(record, stored)?;
        }
        if (part.bytes > 0 || part.is_remarkable)
            && let Some(instance) = self.instance(part.instance, stored)?
            && instance.state == state::ACTIVE
        {
            instance.bytes += part.bytes as i64;
            instance.is_remarkable |= i64::from(part.is_remarkable);
        }
        Ok(())
    }

    /// What is rare and changes what earlier events have said needs rows.
    fn settle_one(&mut self, instance: i64, stored: &Stored<'_>) -> rusqlite::Result<()> {
        self.fresh.remove(instance).map_or(Ok(()), |fresh| self.settle(fresh, stored))
    }

    /// An element, or the instance around all of them.
    fn element_event(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let Some(intent) = element_change(header.intent) else { return Ok(()) };
        let value = ElementEvent::take(record.body)?;
        let is_process = value.bpmn_element_type == BpmnElementType::Process;
        let is_beginning = intent == Intent::ElementActivating;
        let bytes = match intent {
            Intent::SequenceFlowTaken => Flow::own_bytes() + value.element_id.len(),
            Intent::ElementActivating if !is_process => Element::own_bytes() + value.element_id.len(),
            _ => 0,
        };
        let part = Part {
            instance: value.process_instance_key,
            bytes,
            is_remarkable: is_process
                && matches!(intent, Intent::ElementTerminated | Intent::ElementMigrated),
            begins: (is_process && is_beginning).then_some(value.process_definition_key),
        };
        match intent {
            Intent::ElementCompleted => self.element_ends(header, &value, state::COMPLETED, stored)?,
            Intent::ElementTerminated => self.element_ends(header, &value, state::TERMINATED, stored)?,
            Intent::ElementMigrated => {
                self.settle_one(part.instance, stored)?;
                self.element_moves(header, &value, stored)?;
            }
            _ => {}
        }
        self.keep(record, &part, stored)?;
        match intent {
            Intent::ElementActivating => self.element_begins(header, &value, stored),
            Intent::ElementCompleted if is_process => self.instance_ends(header, state::COMPLETED, stored),
            Intent::ElementTerminated if is_process => self.instance_ends(header, state::TERMINATED, stored),
            _ => Ok(()),
        }
    }

    fn element_begins(
        &mut self,
        header: &RecordHeader,
        value: &ElementEvent<'_>,
        stored: &Stored<'_>,
    ) -> Projected {
        let (definition, time) = (value.process_definition_key, header.timestamp);
        let count = self.draft.counts.of(definition, value.element_id, time);
        count.activated += 1;
        if value.bpmn_element_type != BpmnElementType::Process {
            count.running += 1;
            if let Some(fresh) = self.fresh.get(value.process_instance_key) {
                fresh.begin(header.key, time);
            }
            return Ok(());
        }
        let parent = some(value.parent_process_instance_key);
        let root = match parent {
            0 => header.key,
            _ => self.instance(parent, stored)?.map_or(parent, |parent| parent.root),
        };
        let instance = self.instance(header.key, stored)?.expect("it has just begun");
        (instance.started, instance.root, instance.parent) = (time, root, parent);
        instance.parent_element = some(value.parent_element_instance_key);
        Ok(())
    }

    fn element_ends(
        &mut self,
        header: &RecordHeader,
        value: &ElementEvent<'_>,
        ended_as: i64,
        stored: &Stored<'_>,
    ) -> Projected {
        let (definition, time) = (value.process_definition_key, header.timestamp);
        let is_process = value.bpmn_element_type == BpmnElementType::Process;
        // When it began, and whether it has an incident; none if it is not known to run.
        let running = if is_process {
            self.instance(header.key, stored)?.map(|instance| (instance.started, false))
        } else if let Some(fresh) = self.fresh.get(value.process_instance_key) {
            fresh.end(header.key).map(|started| (started, false))
        } else {
            let element = self.draft.elements.get(header.key, stored)?.filter(|it| it.state == state::ACTIVE);
            element.map(|element| (element.started, element.incident > 0))
        };
        let count = self.draft.counts.of(definition, value.element_id, time);
        if ended_as == state::COMPLETED {
            count.completed += 1;
            let started = running.map_or(0, |(started, _)| started);
            count.total_ms += if started > 0 { time - started } else { 0 };
        } else {
            count.terminated += 1;
        }
        if let Some((_, is_stopped)) = running.filter(|_| !is_process) {
            count.leave(is_stopped);
        }
        Ok(())
    }

    /// An element, or the instance itself, goes on in another definition.
    fn element_moves(
        &mut self,
        header: &RecordHeader,
        value: &ElementEvent<'_>,
        stored: &Stored<'_>,
    ) -> Projected {
        let Draft { instances, elements, counts, .. } = &mut self.draft;
        let (definition, time) = (value.process_definition_key, header.timestamp);
        if value.bpmn_element_type == BpmnElementType::Process {
            if let Some(instance) = instances.get(header.key, stored)? {
                let is_stopped = instance.incidents > 0;
                counts.of_instances(instance.definition).leave(is_stopped);
                counts.of_instances(definition).join(is_stopped);
                instance.definition = definition;
            }
        } else if let Some(element) = elements.get(header.key, stored)? {
            let is_stopped = element.incident > 0;
            counts.of(element.definition, &element.element_id, time).leave(is_stopped);
            counts.of(definition, value.element_id, time).join(is_stopped);
        }
        Ok(())
    }

    /// Decides what becomes of an instance.
    fn instance_ends(&mut self, header: &RecordHeader, ended_as: i64, stored: &Stored<'_>) -> Projected {
        let (key, time) = (header.key, header.timestamp);
        let instance = self.instance(key, stored)?.expect("an element of it has just ended");
        (instance.state, instance.ended) = (ended_as, time);
        let instance = instance.clone();
        self.draft.counts.of_instances(instance.definition).leave(instance.incidents > 0);
        let level = match self.keeps_ended {
            true => self.budget.decide(&instance, time),
            false => Level::Counts,
        };
        if let Some(fresh) = self.fresh.remove(key) {
            match level {
                // Nothing of it stands anywhere.
                Level::Counts => {
                    self.fresh.reuse(fresh);
                    return Ok(());
                }
                Level::Summary => {
                    self.draft.instances.put(instance.clone());
                    self.fresh.reuse(fresh);
                }
                Level::Full => self.settle(fresh, stored)?,
            }
        }
        self.fates.insert(key, Fate { level, ended: time, is_whole: instance.started > 0 });
        Ok(())
    }

    /// Workers have got jobs.
    fn jobs_were_given(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let batch = JobBatchValue::take(record.body)?;
        for (job, value) in batch.job_keys.iter().zip(batch.jobs.iter()) {
            let (worker, deadline, time) =
                (batch.worker.into(), some(value.deadline), record.header.timestamp);
            let given = Given { job, worker, deadline, time };
            match self.fresh.get(value.process_instance_key) {
                Some(fresh) => fresh.give(given),
                None => self.job_was_given(&given, stored)?,
            }
        }
        Ok(())
    }

    /// A client has set variables.
    fn variables_were_set(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let scope = VariableDocumentValue::take(record.body)?.scope_key;
        let owner = match self.fresh.owner(scope) {
            Some(owner) => owner,
            None => self.draft.elements.get(scope, stored)?.map_or(scope, |element| element.instance),
        };
        if let Some(instance) = self.instance(owner, stored)? {
            instance.is_remarkable = 1;
        }
        Ok(())
    }
}
