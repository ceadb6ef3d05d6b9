//! Activates elements in ad-hoc sub-processes.

use serde::Deserialize;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::call;
use tidemill_dispatch::commands::ActivateAdHocElements;
use utoipa::ToSchema;

use super::Done;
use crate::Routes;
use crate::extract::Context;
use crate::fields::Variables;
use crate::json_body::Body;
use crate::key::KeyOf;
use crate::problem::ApiResult;
use crate::validation::Checks;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Ad-hoc sub-process";
    routes.add("POST /v2/element-instances/ad-hoc-activities/{adHocSubProcessInstanceKey}/activation", ById(ProcessChange),
        activate, "Activate elements in an ad-hoc sub-process").audit(AuditKind::new(EntityType::ProcessInstance, Modify));
}

/// The elements to activate, and whether to terminate the active ones.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct AdHocActivationRequest {
    elements: Option<Vec<AdHocElement>>,
    cancel_remaining_instances: Option<bool>,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct AdHocElement {
    element_id: Option<String>,
    #[serde(default)]
    variables: Variables,
}

async fn activate(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<AdHocActivationRequest>,
) -> ApiResult<Done> {
    let mut checks = Checks::default();
    let cancel_remaining_instances = request.cancel_remaining_instances.unwrap_or_default();
    let elements = request.elements.filter(|elements| cancel_remaining_instances || !elements.is_empty());
    let elements = checks.required("elements", elements).into_iter().enumerate().map(|(index, element)| {
        (checks.text(&format!("elements[{index}].elementId"), element.element_id), element.variables.0)
    });
    let elements = elements.collect();
    checks.finish()?;
    call(
        ActivateAdHocElements { sub_process_instance_key: key, elements, cancel_remaining_instances },
        &context,
    )
    .await?;
    Ok(Done)
}
