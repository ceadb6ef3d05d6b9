//! What a batch operation does with an item: the same commands that a client would send.

use std::collections::BTreeSet;

use tidemill_model::ElementIndex;
use tidemill_record::frame::encoded;
use tidemill_record::value::{
    HistoryDeletionValue, IncidentValue, JobValue, MappingInstruction, MigrationRequestValue,
    MoveInstruction, ProcessInstanceModificationValue, ProcessInstanceValue, Value,
};
use tidemill_record::{
    BatchOperationType, HistoryDeletionIntent, IncidentIntent, Intent, JobIntent, List, ListBuffer,
    ProcessInstanceIntent, ProcessInstanceMigrationIntent, ProcessInstanceModificationIntent, ValueType,
};

use super::Engine;
use crate::active_elements;
use crate::behavior::waiting_tokens;
use crate::definition::Definition;
use crate::plan::Mapping;
use crate::state::{BatchItem, ElementState, State};

/// A command for an item.
#[derive(Debug)]
pub(super) struct ItemCommand {
    pub key: i64,
    pub value_type: ValueType,
    pub intent: Intent,
    pub value: Vec<u8>,
    /// The mapping, if it is a migration.
    pub mapping: Mapping,
}

impl ItemCommand {
    fn new<'a>(key: i64, value_type: ValueType, intent: impl Into<Intent>, value: &impl Value<'a>) -> Self {
        Self { key, value_type, intent: intent.into(), value: encoded(value), mapping: Mapping::default() }
    }
}

/// What is to be done with an item.
#[derive(Debug)]
pub(super) enum Work {
    /// These commands, in order.
    Commands {
        commands: Vec<ItemCommand>,
        /// The element instance to watch for new incidents; -1 for none.
        watched: i64,
    },
    /// Nothing, because the item has changed since it was chosen.
    None(String),
}

impl Work {
    fn command(command: ItemCommand) -> Self {
        Self::Commands { commands: vec![command], watched: -1 }
    }

    fn none(reason: &str) -> Self {
        Self::None(reason.to_owned())
    }
}

const HAS_ENDED: &str = "the process instance has ended meanwhile";

impl Engine {
    /// What a batch operation has to do with an item now.
    pub(super) fn work_for(&mut self, key: i64, item: BatchItem) -> Work {
        let operation = self.state.batch_operation(key).expect("an item belongs to an operation");
        if operation.batch_operation_type == BatchOperationType::ResolveIncident {
            let watches = self.state.batch_lifecycle(key).is_some_and(|row| row.lifecycle.watch_ms > 0);
            return self.resolution(item.key, operation.retries, watches);
        }
        if operation.batch_operation_type == BatchOperationType::UpdateJob {
            if self.state.job(item.key).is_none() {
                return Work::none("the job has ended meanwhile");
            }
            let value = JobValue {
                changed_attributes: operation.changed_attributes,
                retries: operation.retries,
                timeout: operation.timeout,
                priority: operation.priority,
                ..JobValue::default()
            };
            return Work::command(ItemCommand::new(item.key, ValueType::Job, JobIntent::Update, &value));
        }
        if let Some(resource_type) = operation.batch_operation_type.deleted() {
            let value = HistoryDeletionValue { resource_key: item.key, resource_type, ..Default::default() };
            return Work::command(ItemCommand::new(
                item.key,
                ValueType::HistoryDeletion,
                HistoryDeletionIntent::Delete,
                &value,
            ));
        }
        let root = self.state.element(item.key).filter(|row| row.process_instance_key == item.key);
        let root = root.filter(|row| row.element_state() != ElementState::Terminating);
        let Some(root) = root else { return Work::none(HAS_ENDED) };
        match operation.batch_operation_type {
            BatchOperationType::CancelProcessInstance => {
                let value = ProcessInstanceValue::default();
                let intent = ProcessInstanceIntent::Cancel;
                Work::command(ItemCommand::new(item.key, ValueType::ProcessInstance, intent, &value))
            }
            kind @ (BatchOperationType::SuspendProcessInstance
            | BatchOperationType::ResumeProcessInstance) => {
                let intent = match (
                    kind == BatchOperationType::SuspendProcessInstance,
                    self.state.is_suspended(item.key),
                ) {
                    (true, true) => return Work::none("the process instance was suspended meanwhile"),
                    (false, false) => return Work::none("the process instance was resumed meanwhile"),
                    (true, false) => ProcessInstanceIntent::Suspend,
                    (false, true) => ProcessInstanceIntent::Resume,
                };
                let value = ProcessInstanceValue::default();
                Work::command(ItemCommand::new(item.key, ValueType::ProcessInstance, intent, &value))
            }
            BatchOperationType::MigrateProcessInstance => {
                if root.process_definition_key == operation.target_process_definition_key {
                    return Work::none("the process instance has the target definition already");
                }
                let request = encoded(&MigrationRequestValue {
                    process_instance_key: item.key,
                    target_process_definition_key: operation.target_process_definition_key,
                    mapping_instructions: operation.mapping_instructions,
                    auto_mapping: operation.auto_mapping,
                });
                let (mapping, value) =
                    self.map_migration(&Value::take(&request).expect("it was just encoded"));
                let (value_type, intent) =
                    (ValueType::ProcessInstanceMigration, ProcessInstanceMigrationIntent::Migrate.into());
                Work::command(ItemCommand { key: item.key, value_type, intent, value, mapping })
            }
            BatchOperationType::ModifyProcessInstance => {
                let Some(definition) = self.definitions.get(&self.state, root.process_definition_key) else {
                    return Work::none(HAS_ENDED);
                };
                moves(&self.state, &definition, item.key, operation.mapping_instructions)
            }
            BatchOperationType::ResolveIncident
            | BatchOperationType::UpdateJob
            | BatchOperationType::DeleteProcessInstance
            | BatchOperationType::DeleteDecisionInstance => unreachable!("it was handled before"),
        }
    }

    /// Resolves an incident. Its job gets retries before, if it has none.
    fn resolution(&self, key: i64, retries: i32, watches: bool) -> Work {
        let Some(incident): Option<IncidentValue<'_>> = self.state.incidents.row(&key) else {
            return Work::none("the incident was resolved meanwhile");
        };
        let mut commands = Vec::new();
        let job = self.state.job(incident.job_key);
        if job.is_some_and(|row| row.job.retries < 1) {
            let value = JobValue { retries: retries.max(1), ..JobValue::default() };
            let intent = JobIntent::UpdateRetries;
            commands.push(ItemCommand::new(incident.job_key, ValueType::Job, intent, &value));
        }
        let value = IncidentValue::default();
        commands.push(ItemCommand::new(key, ValueType::Incident, IncidentIntent::Resolve, &value));
        Work::Commands { commands, watched: if watches { incident.element_instance_key } else { -1 } }
    }
}

/// Moves the tokens of those source elements that are active. The other moves do not apply to this instance.
fn moves(state: &State, definition: &Definition, key: i64, moves: List<'_, MappingInstruction<'_>>) -> Work {
    let found = match active_elements::find(state, definition, key, |id| {
        moves.iter().any(|it| it.source_element_id == id)
    }) {
        Ok(found) => found,
        Err(reason) => return Work::None(reason),
    };
    let rows = found.into_iter().filter_map(|key| state.element(key));
    let active: BTreeSet<&str> =
        rows.map(|row| &*definition.element(ElementIndex(row.element_index as u32)).id).collect();
    let has_tokens =
        |id: &str| active.contains(id) || !waiting_tokens::find(state, definition, key, id).is_empty();
    let mut instructions = ListBuffer::default();
    instructions.extend(moves.iter().filter(|it| has_tokens(it.source_element_id)).map(|it| {
        MoveInstruction {
            source_element_id: it.source_element_id,
            target_element_id: it.target_element_id,
            infers_ancestor_scope: true,
            ..MoveInstruction::default()
        }
    }));
    if instructions.is_empty() {
        return Work::none("none of the elements to move from is active any more");
    }
    let value = ProcessInstanceModificationValue {
        process_instance_key: key,
        move_instructions: instructions.as_list(),
        ..ProcessInstanceModificationValue::default()
    };
    let intent = ProcessInstanceModificationIntent::Modify;
    Work::command(ItemCommand::new(key, ValueType::ProcessInstanceModification, intent, &value))
}
