//! Decisions.

use axum::Json;
use serde::{Deserialize, Serialize};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::EvaluateDecision;
use tidemill_dispatch::{Event, call};
use tidemill_record::value::{DecisionEvaluationValue, EvaluatedDecisionValue, MatchedRuleValue};
use tidemill_record::{DecisionEvaluationIntent, packed_to_json};
use utoipa::ToSchema;

use super::non_empty;
use crate::Routes;
use crate::extract::Context;
use crate::fields::Variables;
use crate::json_body::Body;
use crate::key::Key;
use crate::problem::ApiResult;
use crate::validation::validate;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Decision";
    routes.add("POST /v2/decision-definitions/evaluation", ById(DecisionEvaluate), evaluate, "Evaluate a decision");
}

/// The decision to evaluate, given by ID or by key, and its input variables.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct DecisionRequest {
    decision_definition_id: Option<String>,
    decision_definition_key: Option<Key>,
    #[serde(default)]
    variables: Variables,
    tenant_id: Option<String>,
}

/// The result and details of an evaluation.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct DecisionResponse {
    decision_definition_id: String,
    decision_definition_key: Key,
    decision_definition_name: String,
    decision_definition_version: i32,
    decision_evaluation_key: Key,
    decision_instance_key: Key,
    decision_requirements_id: String,
    decision_requirements_key: Key,
    evaluated_decisions: Vec<EvaluatedDecision>,
    failed_decision_definition_id: Option<String>,
    failure_message: Option<String>,
    output: String,
    tenant_id: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct EvaluatedDecision {
    decision_definition_id: String,
    decision_definition_name: String,
    decision_definition_version: i32,
    decision_definition_type: String,
    output: String,
    tenant_id: String,
    matched_rules: Vec<MatchedRule>,
    evaluated_inputs: Vec<EvaluatedInput>,
    decision_definition_key: Key,
    decision_evaluation_instance_key: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct MatchedRule {
    rule_id: String,
    rule_index: i32,
    evaluated_outputs: Vec<EvaluatedOutput>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct EvaluatedOutput {
    output_id: String,
    output_name: String,
    output_value: String,
    rule_id: String,
    rule_index: i32,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct EvaluatedInput {
    input_id: String,
    input_name: String,
    input_value: String,
}

impl From<MatchedRuleValue<'_>> for MatchedRule {
    fn from(rule: MatchedRuleValue<'_>) -> Self {
        let outputs = rule.evaluated_outputs.iter().map(|output| EvaluatedOutput {
            output_id: output.output_id.to_owned(),
            output_name: output.output_name.to_owned(),
            output_value: packed_to_json(output.output_value.0),
            rule_id: rule.rule_id.to_owned(),
            rule_index: rule.rule_index,
        });
        Self {
            rule_id: rule.rule_id.to_owned(),
            rule_index: rule.rule_index,
            evaluated_outputs: outputs.collect(),
        }
    }
}

/// `number` is the position of the decision in the evaluation, from 1, as in the history.
fn evaluated_decision(
    number: usize,
    decision: EvaluatedDecisionValue<'_>,
    event: &Event,
) -> EvaluatedDecision {
    let inputs = decision.evaluated_inputs.iter().map(|input| EvaluatedInput {
        input_id: input.input_id.to_owned(),
        input_name: input.input_name.to_owned(),
        input_value: packed_to_json(input.input_value.0),
    });
    EvaluatedDecision {
        decision_definition_id: decision.decision_id.to_owned(),
        decision_definition_name: decision.decision_name.to_owned(),
        decision_definition_version: decision.decision_version,
        decision_definition_type: decision.decision_type.to_owned(),
        output: packed_to_json(decision.decision_output.0),
        tenant_id: event.tenant_id().to_owned(),
        matched_rules: decision.matched_rules.iter().map(MatchedRule::from).collect(),
        evaluated_inputs: inputs.collect(),
        decision_definition_key: Key(decision.decision_key),
        decision_evaluation_instance_key: format!("{}-{number}", event.key),
    }
}

async fn evaluate(
    Context(context): Context,
    Body(request): Body<DecisionRequest>,
) -> ApiResult<Json<DecisionResponse>> {
    let given = [request.decision_definition_id.is_some(), request.decision_definition_key.is_some()];
    validate(|checks| checks.one_of(["decisionDefinitionId", "decisionDefinitionKey"], given))?;
    let message = EvaluateDecision {
        decision_key: request.decision_definition_key.map_or(0, |key| key.0),
        decision_id: request.decision_definition_id.unwrap_or_default(),
        variables: request.variables.0,
        tenant_id: request.tenant_id.unwrap_or_default(),
    };
    let event = call(message, &context).await?;
    let value: DecisionEvaluationValue<'_> = event.value()?;
    let is_failed = event.has_intent(DecisionEvaluationIntent::Failed);
    Ok(Json(DecisionResponse {
        decision_definition_id: value.decision_id.to_owned(),
        decision_definition_key: Key(value.decision_key),
        decision_definition_name: value.decision_name.to_owned(),
        decision_definition_version: value.decision_version,
        decision_evaluation_key: Key(event.key),
        decision_instance_key: Key(event.key),
        decision_requirements_id: value.decision_requirements_id.to_owned(),
        decision_requirements_key: Key(value.decision_requirements_key),
        evaluated_decisions: (1..)
            .zip(value.evaluated_decisions.iter())
            .map(|(number, decision)| evaluated_decision(number, decision, &event))
            .collect(),
        failed_decision_definition_id: non_empty(value.failed_decision_id),
        failure_message: non_empty(value.evaluation_failure_message),
        output: if is_failed { String::new() } else { packed_to_json(value.decision_output.0) },
        tenant_id: event.tenant_id().to_owned(),
    }))
}
