//! Dry runs of migrations and modifications.

use crate::problem::{ApiResult, Problem};
use tidemill_api::batches::{InstancePlan, Mapping, PlanRejection, PlanTokens, PlanWarning};
use tidemill_dispatch::commands::DryRun;
use tidemill_dispatch::{ApiError, RequestContext, call};
use tidemill_record::value::{ElementCount, PlanValue};
use tidemill_record::{List, RejectionType};

pub(super) fn pairs(mappings: Vec<Mapping>) -> Vec<(String, String)> {
    mappings.into_iter().map(|it| (it.source_element_id, it.target_element_id)).collect()
}

/// Like [`dry_run`], but an unknown instance or definition is an error, as it is for a caller who may not see it.
pub(super) async fn request(command: DryRun, context: &RequestContext) -> ApiResult<InstancePlan> {
    match dry_run(command, context).await? {
        InstancePlan { rejection: Some(PlanRejection { status: 404, detail, .. }), .. } => {
            Err(Problem::new(404, "NOT_FOUND", detail))
        }
        plan => Ok(plan),
    }
}

pub(super) async fn dry_run(command: DryRun, context: &RequestContext) -> ApiResult<InstancePlan> {
    let event = call(command, context).await?;
    let plan: PlanValue<'_> = event.value()?;
    let rejection = (plan.rejection_type != RejectionType::NullVal).then(|| {
        let Problem { status, title, detail, .. } =
            ApiError::new(plan.rejection_type.into(), plan.rejection_reason).into();
        PlanRejection { status, title: title.to_owned(), detail }
    });
    let warnings = plan.warnings.iter().map(|it| PlanWarning {
        r#type: it.warning_type.name().to_owned(),
        element_id: it.element_id.to_owned(),
        message: it.message.to_owned(),
    });
    let mappings = plan.mapping_instructions.iter().map(|it| Mapping {
        source_element_id: it.source_element_id.to_owned(),
        target_element_id: it.target_element_id.to_owned(),
    });
    Ok(InstancePlan {
        rejection,
        warnings: warnings.collect(),
        mapping_instructions: mappings.collect(),
        unmapped_element_ids: plan.unmapped_element_ids.iter().map(str::to_owned).collect(),
        unmapped_event_ids: plan.unmapped_event_ids.iter().map(str::to_owned).collect(),
        activated_elements: tokens(plan.activated_elements),
        terminated_elements: tokens(plan.terminated_elements),
        is_truncated: plan.is_truncated,
    })
}

fn tokens(counts: List<'_, ElementCount<'_>>) -> Vec<PlanTokens> {
    counts.iter().map(|it| PlanTokens { element_id: it.element_id.to_owned(), count: it.count }).collect()
}
