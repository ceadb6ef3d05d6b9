//! The result of the dry run of a migration or modification.

use serde::{Deserialize, Serialize};
use tidemill_dispatch::commands::DryRun;
use tidemill_dispatch::{ApiError, RequestContext, call};
use tidemill_record::value::{ElementCount, PlanValue};
use tidemill_record::{List, RejectionType};
use utoipa::ToSchema;

use crate::problem::{ApiResult, Problem};

/// A source element and its target.
#[derive(Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Mapping {
    source_element_id: String,
    target_element_id: String,
}

impl Mapping {
    pub(super) fn pairs(mappings: Vec<Self>) -> Vec<(String, String)> {
        mappings.into_iter().map(|it| (it.source_element_id, it.target_element_id)).collect()
    }
}

/// The result of a dry run of a migration or modification. Not part of Camunda's API.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct InstancePlan {
    /// The error with which the operation would fail; null if it would succeed.
    pub(super) rejection: Option<PlanRejection>,
    pub(super) warnings: Vec<PlanWarning>,
    /// The explicit and the automatic mappings of a migration.
    mapping_instructions: Vec<Mapping>,
    /// Active elements that need a mapping before the instance can be migrated.
    pub(super) unmapped_element_ids: Vec<String>,
    /// Events without a mapping, whose timers and subscriptions the migration does not keep.
    pub(super) unmapped_event_ids: Vec<String>,
    /// The tokens that a modification adds.
    activated_elements: Vec<PlanTokens>,
    /// The element instances that a modification terminates.
    terminated_elements: Vec<PlanTokens>,
    /// Whether a list was too long and is incomplete.
    is_truncated: bool,
}

/// The status and the text of an error.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct PlanRejection {
    status: u16,
    title: &'static str,
    pub(super) detail: String,
}

/// A consequence that may be unintended.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct PlanWarning {
    /// The kind of consequence, such as `TIMER_RESTARTED`.
    #[serde(rename = "type")]
    pub(super) warning_type: &'static str,
    pub(super) element_id: String,
    pub(super) message: String,
}

#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct PlanTokens {
    element_id: String,
    count: i32,
}

impl InstancePlan {
    /// Like [`Self::of`], but an unknown instance or definition is an error, as it is for a caller who may not see it.
    pub(super) async fn request(command: DryRun, context: &RequestContext) -> ApiResult<Self> {
        match Self::of(command, context).await? {
            Self { rejection: Some(PlanRejection { status: 404, title, detail }), .. } => {
                Err(Problem::new(404, title, detail))
            }
            plan => Ok(plan),
        }
    }

    /// Requests a dry run.
    pub(super) async fn of(command: DryRun, context: &RequestContext) -> ApiResult<Self> {
        let event = call(command, context).await?;
        let plan: PlanValue<'_> = event.value()?;
        let rejection = (plan.rejection_type != RejectionType::NullVal).then(|| {
            let Problem { status, title, detail, .. } =
                ApiError::new(plan.rejection_type.into(), plan.rejection_reason).into();
            PlanRejection { status, title, detail }
        });
        let warnings = plan.warnings.iter().map(|it| PlanWarning {
            warning_type: it.warning_type.name(),
            element_id: it.element_id.to_owned(),
            message: it.message.to_owned(),
        });
        let mappings = plan.mapping_instructions.iter().map(|it| Mapping {
            source_element_id: it.source_element_id.to_owned(),
            target_element_id: it.target_element_id.to_owned(),
        });
        Ok(Self {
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
}

fn tokens(counts: List<'_, ElementCount<'_>>) -> Vec<PlanTokens> {
    counts.iter().map(|it| PlanTokens { element_id: it.element_id.to_owned(), count: it.count }).collect()
}
