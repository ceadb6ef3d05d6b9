//! Commands that modify or migrate a running process instance.

use tidemill_record::value::{
    ActivateInstruction, BatchOperationExecutionValue, MappingInstruction, MigrationRequestValue,
    MoveInstruction, ProcessInstanceMigrationValue, ProcessInstanceModificationValue, TerminateInstruction,
    VariableInstruction,
};
use tidemill_record::{
    AutoMapping, BatchOperationExecutionIntent, Document, Intent, ListBuffer, ProcessInstanceMigrationIntent,
    ProcessInstanceModificationIntent, ValueType,
};

use super::{Command, Header, Lane, Scratch, Subject, check_name, put_value};
use crate::error::{ApiError, invalid};
use crate::variables::read_document;

#[derive(Clone, Debug, Default)]
pub struct ScopeVariables {
    pub scope_id: String,
    pub variables: String,
}

/// An element to activate.
#[derive(Clone, Debug, Default)]
pub struct Activation {
    pub element_id: String,
    pub ancestor_key: i64,
    pub variables: Vec<ScopeVariables>,
}

/// All instances of the element `id` if that is given, else the element instance `key`.
#[derive(Clone, Debug, Default)]
pub struct Elements {
    pub id: String,
    pub key: i64,
}

/// Terminates element instances and activates the target once for each.
#[derive(Clone, Debug, Default)]
pub struct Move {
    pub source: Elements,
    pub target: Activation,
    pub infers_ancestor_scope: bool,
    pub uses_source_scope: bool,
}

#[derive(Clone, Debug, Default)]
pub struct ModifyProcessInstance {
    pub process_instance_key: i64,
    pub activations: Vec<Activation>,
    pub terminations: Vec<Elements>,
    pub moves: Vec<Move>,
    pub operation_reference: Option<u64>,
}

impl Command for ModifyProcessInstance {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        for Activation { element_id, ancestor_key, variables } in &self.activations {
            check_name("elementId", element_id)?;
            let variables = encode_variables(variables, &mut scratch.document)?;
            scratch.list.push(&ActivateInstruction {
                element_id,
                ancestor_scope_key: *ancestor_key,
                variable_instructions: variables.as_list(),
                ..Default::default()
            });
        }
        let mut moves = ListBuffer::default();
        for Elements { id, key } in &self.terminations {
            if id.is_empty() {
                scratch.other_list.push(&TerminateInstruction(*key));
            } else {
                // A termination by id is a move without a target.
                check_name("elementId", id)?;
                moves.push(&MoveInstruction { source_element_id: id, ..Default::default() });
            }
        }
        for Move { source, target, infers_ancestor_scope, uses_source_scope } in &self.moves {
            check_name("sourceElementId", &source.id)?;
            check_name("targetElementId", &target.element_id)?;
            if target.element_id.is_empty() {
                return Err(invalid("No targetElementId provided."));
            }
            let variables = encode_variables(&target.variables, &mut scratch.document)?;
            moves.push(&MoveInstruction {
                source_element_instance_key: source.key,
                source_element_id: &source.id,
                target_element_id: &target.element_id,
                variable_instructions: variables.as_list(),
                ancestor_scope_key: target.ancestor_key,
                infers_ancestor_scope: *infers_ancestor_scope,
                uses_source_scope: *uses_source_scope,
            });
        }
        let key = self.process_instance_key;
        let value = ProcessInstanceModificationValue {
            process_instance_key: key,
            activate_instructions: scratch.list.as_list(),
            terminate_instructions: scratch.other_list.as_list(),
            move_instructions: moves.as_list(),
            ..Default::default()
        };
        put_value(&value, &mut scratch.value);
        let intent = ProcessInstanceModificationIntent::Modify;
        let header = Header::for_key(ValueType::ProcessInstanceModification, intent, key, Lane::Normal);
        Ok(header.with_reference(self.operation_reference))
    }

    fn subject(&self) -> Option<Subject<'_>> {
        Subject::key(self.process_instance_key)
    }
}

fn encode_variables(scopes: &[ScopeVariables], document: &mut Vec<u8>) -> Result<ListBuffer, ApiError> {
    let mut list = ListBuffer::default();
    for ScopeVariables { scope_id, variables } in scopes {
        check_name("scopeId", scope_id)?;
        read_document(variables, document)?;
        list.push(&VariableInstruction { element_id: scope_id, variables: Document(document) });
    }
    Ok(list)
}

#[derive(Clone, Debug)]
pub struct MigrateProcessInstance {
    pub process_instance_key: i64,
    pub target_process_definition_key: i64,
    /// Pairs of source and target element ids.
    pub mappings: Vec<(String, String)>,
    pub auto_mapping: AutoMapping,
    pub operation_reference: Option<u64>,
}

impl MigrateProcessInstance {
    fn encode_as(
        &self,
        intent: ProcessInstanceMigrationIntent,
        scratch: &mut Scratch,
    ) -> Result<Header, ApiError> {
        push_mappings(&mut scratch.list, &self.mappings)?;
        let Self { process_instance_key, target_process_definition_key, auto_mapping, .. } = *self;
        let mapping_instructions = scratch.list.as_list();
        if intent == ProcessInstanceMigrationIntent::Migrate {
            let value = ProcessInstanceMigrationValue {
                process_instance_key,
                target_process_definition_key,
                mapping_instructions,
            };
            put_value(&value, &mut scratch.value);
        } else {
            let value = MigrationRequestValue {
                process_instance_key,
                target_process_definition_key,
                mapping_instructions,
                auto_mapping,
            };
            put_value(&value, &mut scratch.value);
        }
        let header =
            Header::for_key(ValueType::ProcessInstanceMigration, intent, process_instance_key, Lane::Normal);
        Ok(header.with_reference(self.operation_reference))
    }
}

impl Command for MigrateProcessInstance {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        match self.auto_mapping {
            AutoMapping::None => self.encode_as(ProcessInstanceMigrationIntent::Migrate, scratch),
            _ => self.encode_as(ProcessInstanceMigrationIntent::MapAndMigrate, scratch),
        }
    }

    fn subject(&self) -> Option<Subject<'_>> {
        Some(Subject::Entities {
            id: "",
            keys: [self.process_instance_key, self.target_process_definition_key],
        })
    }
}

/// Processes a command and rolls it back. The response is a [`tidemill_record::value::PlanValue`], even if the command would
/// be rejected.
#[derive(Clone, Debug)]
pub enum DryRun {
    Migration(MigrateProcessInstance),
    Modification(ModifyProcessInstance),
    /// The command of a batch operation for one of its items. The request is rejected if the item would be skipped.
    BatchItem {
        operation_key: i64,
        process_instance_key: i64,
    },
}

impl Command for DryRun {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        match self {
            Self::Migration(command) => command.encode_as(ProcessInstanceMigrationIntent::DryRun, scratch),
            Self::Modification(command) => Ok(Header {
                intent: Intent::from(ProcessInstanceModificationIntent::DryRun),
                ..command.encode(scratch)?
            }),
            Self::BatchItem { operation_key, process_instance_key: key } => {
                let value = BatchOperationExecutionValue {
                    batch_operation_key: *operation_key,
                    item_key: *key,
                    ..Default::default()
                };
                put_value(&value, &mut scratch.value);
                Ok(Header::for_key(
                    ValueType::BatchOperationExecution,
                    BatchOperationExecutionIntent::DryRun,
                    *key,
                    Lane::Normal,
                ))
            }
        }
    }

    fn subject(&self) -> Option<Subject<'_>> {
        match self {
            Self::Migration(command) => command.subject(),
            Self::Modification(command) => command.subject(),
            Self::BatchItem { .. } => None,
        }
    }
}

pub(super) fn push_mappings(list: &mut ListBuffer, mappings: &[(String, String)]) -> Result<(), ApiError> {
    for (source_element_id, target_element_id) in mappings {
        check_name("sourceElementId", source_element_id)?;
        check_name("targetElementId", target_element_id)?;
        list.push(&MappingInstruction { source_element_id, target_element_id });
    }
    Ok(())
}
