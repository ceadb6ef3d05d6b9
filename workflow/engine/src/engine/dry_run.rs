//! Requests that are planned before they are processed. None of them appears in the log.
//!
//! MAP_AND_MIGRATE becomes an ordinary MIGRATE with all mappings, in the same entry, so the instance cannot move in between.
//! DRY_RUN processes the real command and its follow-ups, reads the records, and rolls the entry back.

use tidemill_feel::budget;
use tidemill_record::frame::{AnswerFrame, FrameKind, encoded};
use tidemill_record::value::{
    BatchOperationExecutionValue, MigrationRequestValue, ProcessInstanceMigrationValue, Value,
};
use tidemill_record::{
    BatchOperationExecutionIntent as Execution, BatchOperationType,
    ProcessInstanceMigrationIntent as Migration, ProcessInstanceModificationIntent as Modification,
    RecordType, RejectionType, ValueType, records,
};

use super::Engine;
use super::batch_items::Work;
use crate::command::Command;
use crate::effects::Effects;
use crate::limits::RECORD_BYTES_PER_STEP;
use crate::log::{Log, WrittenRecord};
use crate::plan::{self, Consequences, Mapping, Subject};
use crate::state::BatchItem;

/// Whether [`Engine::run_planned`] handles a command.
#[inline]
pub(super) fn is_planned(command: &Command<'_>) -> bool {
    match command.value_type {
        ValueType::ProcessInstanceMigration => {
            matches!(
                Migration::from_intent(command.intent),
                Some(Migration::DryRun | Migration::MapAndMigrate)
            )
        }
        ValueType::ProcessInstanceModification => command.intent == Modification::DryRun.into(),
        ValueType::BatchOperationExecution => command.intent == Execution::DryRun.into(),
        _ => false,
    }
}

impl Engine {
    /// The mapping of a migration, and the value of the command MIGRATE that has it.
    pub(super) fn map_migration(&mut self, request: &MigrationRequestValue<'_>) -> (Mapping, Vec<u8>) {
        let mapping = Mapping::new(&self.state, &mut self.definitions, request);
        let value = encoded(&ProcessInstanceMigrationValue {
            process_instance_key: request.process_instance_key,
            target_process_definition_key: request.target_process_definition_key,
            mapping_instructions: mapping.instructions(),
        });
        (mapping, value)
    }

    #[cold]
    pub(super) fn run_planned(
        &mut self,
        request: &Command<'_>,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) {
        let response = match request.value_type {
            ValueType::ProcessInstanceMigration => {
                // An unreadable request is rejected as a migration without an instance.
                let (mapping, value) = self.map_migration(&Value::take(request.value).unwrap_or_default());
                let command = Command { intent: Migration::Migrate.into(), value: &value, ..*request };
                if request.intent == Migration::MapAndMigrate.into() {
                    return self.run_client_command(&command, log, effects);
                }
                Ok(self.dry_run(&command, &mapping, log, effects))
            }
            ValueType::ProcessInstanceModification => {
                let command = Command { intent: Modification::Modify.into(), ..*request };
                Ok(self.dry_run(&command, &Mapping::default(), log, effects))
            }
            _ => self.dry_run_item(request, log, effects),
        };
        let frame = AnswerFrame {
            request_id: request.request_id,
            partition_id: self.config.partition_id.into(),
            value_type: request.value_type,
            intent: i32::from(request.intent.0),
            key: request.key,
            ..AnswerFrame::default()
        };
        let frame = match &response {
            Ok(plan) => AnswerFrame { value: plan, ..frame },
            Err(reason) => {
                AnswerFrame { rejection_type: RejectionType::InvalidState, message: reason, ..frame }
            }
        };
        if request.request_id >= 0 {
            effects.frame(FrameKind::Answer, &frame);
        }
    }

    /// The encoded plan of the command that a batch migration or modification has for an instance.
    ///
    /// # Errors
    /// Why there is no such command.
    fn dry_run_item(
        &mut self,
        request: &Command<'_>,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Result<Vec<u8>, String> {
        use BatchOperationType::{MigrateProcessInstance, ModifyProcessInstance};
        let key = BatchOperationExecutionValue::take(request.value).unwrap_or_default().batch_operation_key;
        let operation_type = self.state.batch_operation(key).map(|operation| operation.batch_operation_type);
        if !matches!(operation_type, Some(MigrateProcessInstance | ModifyProcessInstance)) {
            return Err(format!("no batch migration or modification has the key '{key}'"));
        }
        match self.work_for(key, BatchItem { key: request.key, process_instance_key: request.key }) {
            Work::None(reason) => Err(reason),
            Work::Commands { commands, .. } => {
                let [item] = &commands[..] else {
                    unreachable!("these operations have one command per item")
                };
                let command = Command {
                    value_type: item.value_type,
                    intent: item.intent,
                    value: &item.value,
                    ..*request
                };
                Ok(self.dry_run(&command, &item.mapping, log, effects))
            }
        }
    }

    /// The encoded plan of a command MIGRATE or MODIFY.
    fn dry_run(
        &mut self,
        command: &Command<'_>,
        mapping: &Mapping,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Vec<u8> {
        // The command may delete a draining definition, so both are looked up first.
        let source = self
            .state
            .element(command.key)
            .and_then(|row| self.definitions.get(&self.state, row.process_definition_key));
        let target = match ProcessInstanceMigrationValue::take(command.value) {
            Ok(value) if command.value_type == ValueType::ProcessInstanceMigration => {
                self.definitions.get(&self.state, value.target_process_definition_key)
            }
            _ => source.clone(),
        };
        let (log_savepoint, savepoint) = (log.savepoint(), self.entry_savepoint(None, effects));
        self.run_client_command(command, log, effects);
        let entry = log.bytes(WrittenRecord { start: 0, end: log.end() });
        let outcome = match (rejection(entry, command.value_type), source.zip(target)) {
            (Some(rejection), _) => Err(rejection),
            (None, Some((source, target))) => {
                let subject = Subject {
                    key: command.key,
                    source: &source,
                    target: &target,
                    mappings: mapping.instructions(),
                };
                Ok(Consequences::new(&self.state, &subject, entry))
            }
            (None, None) => Err((
                RejectionType::InvalidArgument,
                "The command has the key of another instance".to_owned(),
            )),
        };
        // The partition shares its time by the size of entries, and this one is about to vanish.
        budget::announce(entry.len() / RECORD_BYTES_PER_STEP as usize * budget::STEP);
        log.roll_back_to(log_savepoint);
        self.roll_back_entry(&savepoint, effects);
        plan::encode(mapping, &outcome)
    }
}

/// The rejection of the entry's first command, whose follow-ups all have other value types.
fn rejection(entry: &[u8], value_type: ValueType) -> Option<(RejectionType, String)> {
    let mut all = records(entry).flatten();
    let found = all.find(|it| {
        it.header.record_type == RecordType::CommandRejection && it.header.value_type == value_type
    })?;
    Some((found.header.rejection_type, found.rejection_reason.to_owned()))
}
