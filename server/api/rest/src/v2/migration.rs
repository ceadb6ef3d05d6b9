//! The migration of a process instance, and its dry run.

use axum::Json;
use serde::Deserialize;
use tidemill_api::batches::{InstancePlan, Mapping};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::call;
use tidemill_dispatch::commands::{DryRun, MigrateProcessInstance};
use utoipa::ToSchema;

use super::Done;
use super::plan;
use crate::Routes;
use crate::extract::Context;
use crate::fields::words;
use crate::json_body::Body;
use crate::key::{Key, KeyOf};
use crate::problem::ApiResult;
use crate::validation::{Checks, validate};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Process instance";
    routes.add("POST /v2/process-instances/{processInstanceKey}/migration", ById(ProcessChange), migrate,
        "Migrate a process instance").audit(AuditKind::new(EntityType::ProcessInstance, Migrate));
    routes.add("POST /v2/process-instances/{processInstanceKey}/migration/plan", ById(ProcessChange), plan,
        "Preview the migration of a process instance").dry_run();
}

words! {
    /// Selects the elements that are mapped by ID in addition to the mapping instructions. Not part of Camunda's API.
    AutoMapping { None = "NONE", Elements = "ELEMENTS", ElementsAndEvents = "ELEMENTS_AND_EVENTS" }
}

/// The target definition and the element mappings.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct MigrationRequest {
    #[schema(required = true)]
    target_process_definition_key: Option<Key>,
    /// Required unless `autoMapping` is set.
    mapping_instructions: Option<Vec<Mapping>>,
    /// `ELEMENTS_AND_EVENTS` maps everything else by ID, so timers keep their due dates. `ELEMENTS` restarts the timers of
    /// boundary events and event sub-processes. The default is `NONE`. Not part of Camunda's API.
    auto_mapping: Option<AutoMapping>,
    operation_reference: Option<u64>,
}

/// Validates the mappings of a migration, which are optional only with automatic mapping.
pub(super) fn mappings(
    checks: &mut Checks,
    instructions: Option<Vec<Mapping>>,
    auto_mapping: Option<AutoMapping>,
) -> (Vec<(String, String)>, tidemill_record::AutoMapping) {
    use tidemill_record::AutoMapping as Mode;
    let (instructions, mode) = match auto_mapping.unwrap_or(AutoMapping::None) {
        AutoMapping::None => (checks.required("mappingInstructions", instructions), Mode::None),
        AutoMapping::Elements => (instructions.unwrap_or_default(), Mode::Elements),
        AutoMapping::ElementsAndEvents => (instructions.unwrap_or_default(), Mode::ElementsAndEvents),
    };
    (plan::pairs(instructions), mode)
}

impl MigrationRequest {
    fn command(self, process_instance_key: i64) -> ApiResult<MigrateProcessInstance> {
        validate(|checks| {
            let target = checks.required("targetProcessDefinitionKey", self.target_process_definition_key);
            let (mappings, auto_mapping) = mappings(checks, self.mapping_instructions, self.auto_mapping);
            MigrateProcessInstance {
                process_instance_key,
                target_process_definition_key: target.0,
                mappings,
                auto_mapping,
                operation_reference: self.operation_reference,
            }
        })
    }
}

async fn migrate(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<MigrationRequest>,
) -> ApiResult<Done> {
    call(request.command(key)?, &context).await?;
    Ok(Done)
}

async fn plan(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<MigrationRequest>,
) -> ApiResult<Json<InstancePlan>> {
    plan::request(DryRun::Migration(request.command(key)?), &context).await.map(Json)
}
