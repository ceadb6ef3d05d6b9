//! The modification of a process instance, and its dry run.

use axum::Json;
use serde::Deserialize;
use tidemill_api::batches::InstancePlan;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::call;
use tidemill_dispatch::commands::{
    Activation, DryRun, Elements, ModifyProcessInstance, Move, ScopeVariables,
};
use utoipa::ToSchema;

use super::Done;
use super::plan;
use crate::Routes;
use crate::extract::Context;
use crate::fields::{Variables, words};
use crate::json_body::Body;
use crate::key::{Key, KeyOf};
use crate::problem::ApiResult;
use crate::validation::{Checks, validate};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Process instance";
    routes.add("POST /v2/process-instances/{processInstanceKey}/modification", ById(ProcessChange), modify,
        "Modify a process instance").audit(AuditKind::new(EntityType::ProcessInstance, Modify));
    routes.add("POST /v2/process-instances/{processInstanceKey}/modification/plan", ById(ProcessChange), plan,
        "Preview the modification of a process instance").dry_run();
}

/// The elements to activate, move and terminate.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ModificationRequest {
    activate_instructions: Option<Vec<ActivateInstruction>>,
    move_instructions: Option<Vec<MoveInstruction>>,
    terminate_instructions: Option<Vec<TerminateInstruction>>,
    operation_reference: Option<u64>,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ActivateInstruction {
    element_id: String,
    variable_instructions: Option<Vec<VariableInstruction>>,
    ancestor_element_instance_key: Option<Key>,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct VariableInstruction {
    variables: Variables,
    scope_id: Option<String>,
}

/// Terminates the source element instances and activates the target element for each of them.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct MoveInstruction {
    source_element_instruction: SourceElement,
    target_element_id: String,
    ancestor_scope_instruction: Option<AncestorScope>,
    variable_instructions: Option<Vec<VariableInstruction>>,
}

words! {
    /// How the source elements are identified.
    SourceType { ById = "byId", ByKey = "byKey" }
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct SourceElement {
    #[serde(rename = "sourceType")]
    _source_type: Option<SourceType>,
    source_element_id: Option<String>,
    source_element_instance_key: Option<Key>,
}

words! {
    /// The scope of the activated element: a given one, the nearest common ancestor with the source, or the source's own.
    AncestorScopeType { Direct = "direct", Inferred = "inferred", SourceParent = "sourceParent" }
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct AncestorScope {
    ancestor_scope_type: Option<AncestorScopeType>,
    ancestor_element_instance_key: Option<Key>,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct TerminateInstruction {
    element_instance_key: Option<Key>,
    element_id: Option<String>,
}

fn activation(
    element_id: String,
    ancestor: Option<Key>,
    variables: Option<Vec<VariableInstruction>>,
) -> Activation {
    let scope = |it: VariableInstruction| ScopeVariables {
        scope_id: it.scope_id.unwrap_or_default(),
        variables: it.variables.0,
    };
    Activation {
        element_id,
        ancestor_key: ancestor.map_or(0, |key| key.0),
        variables: variables.into_iter().flatten().map(scope).collect(),
    }
}

fn elements(id: Option<String>, key: Option<Key>) -> Elements {
    Elements { id: id.unwrap_or_default(), key: key.map_or(0, |key| key.0) }
}

impl MoveInstruction {
    fn validated(self, checks: &mut Checks) -> Move {
        let source = self.source_element_instruction;
        let given = [source.source_element_id.is_some(), source.source_element_instance_key.is_some()];
        checks.one_of(["sourceElementId", "sourceElementInstanceKey"], given);
        let ancestor = self.ancestor_scope_instruction;
        let ancestor_type = ancestor.as_ref().and_then(|ancestor| ancestor.ancestor_scope_type);
        let ancestor_key = ancestor.and_then(|ancestor| ancestor.ancestor_element_instance_key);
        if ancestor_type == Some(AncestorScopeType::Direct) {
            checks.required("ancestorElementInstanceKey", ancestor_key);
        }
        Move {
            source: elements(source.source_element_id, source.source_element_instance_key),
            target: activation(self.target_element_id, ancestor_key, self.variable_instructions),
            infers_ancestor_scope: ancestor_type == Some(AncestorScopeType::Inferred),
            uses_source_scope: ancestor_type == Some(AncestorScopeType::SourceParent),
        }
    }
}

impl TerminateInstruction {
    fn validated(self, checks: &mut Checks) -> Elements {
        checks.one_of(
            ["elementInstanceKey", "elementId"],
            [self.element_instance_key.is_some(), self.element_id.is_some()],
        );
        elements(self.element_id, self.element_instance_key)
    }
}

impl ModificationRequest {
    fn command(self, process_instance_key: i64) -> ApiResult<ModifyProcessInstance> {
        let activations = self.activate_instructions.into_iter().flatten();
        let moves = self.move_instructions.into_iter().flatten();
        let terminations = self.terminate_instructions.into_iter().flatten();
        validate(|checks| ModifyProcessInstance {
            process_instance_key,
            activations: activations
                .map(|it| {
                    activation(it.element_id, it.ancestor_element_instance_key, it.variable_instructions)
                })
                .collect(),
            moves: moves.map(|instruction| instruction.validated(checks)).collect(),
            terminations: terminations.map(|instruction| instruction.validated(checks)).collect(),
            operation_reference: self.operation_reference,
        })
    }
}

async fn modify(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<ModificationRequest>,
) -> ApiResult<Done> {
    call(request.command(key)?, &context).await?;
    Ok(Done)
}

async fn plan(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<ModificationRequest>,
) -> ApiResult<Json<InstancePlan>> {
    plan::request(DryRun::Modification(request.command(key)?), &context).await.map(Json)
}
