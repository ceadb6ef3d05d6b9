//! Finds and evaluates decisions for clients and business rule tasks.

use tidemill_dmn::{EvaluatedElement, MatchedRule, Outcome, Program};
use tidemill_feel::{Value, Variables, budget};
use tidemill_model::graph::Binding;
use tidemill_record::value::{
    DecisionEvaluationValue, EvaluatedDecisionValue, EvaluatedInputValue, EvaluatedOutputValue,
    MatchedRuleValue,
};
use tidemill_record::{DecisionEvaluationIntent, ListBuffer, PackedValue, ValueType};

use super::incidents::truncated;
use crate::context::Context;
use crate::expression::camunda::DocumentVariables;
use crate::expression::{self, ScopeVariables};
use crate::log::WrittenRecord;
use crate::state::State;

/// The variables of an evaluation.
#[derive(Clone, Copy, Debug)]
pub enum Source<'s> {
    /// A document.
    Document(&'s [u8]),
    /// The variables that are visible in a scope.
    Scope(i64),
}

/// An evaluation and its record.
#[derive(Debug)]
pub struct Evaluated {
    /// The event EVALUATED or FAILED.
    pub written: WrittenRecord,
    /// The result in MessagePack, or the error message.
    pub result: Result<Vec<u8>, String>,
}

/// The key of the latest version of a decision.
///
/// # Errors
/// The message for clients and incidents if there is none.
pub(crate) fn find_by_id(context: &Context<'_, '_, '_>, id: &str) -> Result<i64, String> {
    let latest = context.state.latest_decision(id).map(|latest| latest.key);
    latest.ok_or_else(|| format!("Expected to evaluate decision '{id}', but no decision found for id '{id}'"))
}

/// The key of the decision that a business rule task selects.
///
/// # Errors
/// The message for incidents if there is none.
pub(crate) fn find_by_binding(
    context: &Context<'_, '_, '_>,
    id: &str,
    binding: &Binding,
    process_definition_key: i64,
) -> Result<i64, String> {
    match binding {
        Binding::Latest => find_by_id(context, id),
        Binding::Deployment => {
            let process =
                context.state.process(process_definition_key).expect("the definition of an instance exists");
            let found = context.state.decision_of_deployment(process.deployment_key, id);
            found.ok_or_else(|| {
                format!(
                    "Expected to evaluate decision '{id}' with binding type 'deployment', but no such \
                     decision found in the deployment with key {} which contained the current process. To \
                     resolve this incident, migrate the process instance to a process definition that is \
                     deployed together with the intended decision to evaluate.",
                    process.deployment_key
                )
            })
        }
        Binding::VersionTag(tag) => context.state.tagged_decision(id, tag).ok_or_else(|| {
            format!(
                "Expected to evaluate decision with id '{id}' and version tag '{tag}', but no such decision \
                 found. To resolve this incident, deploy a decision with the given id and version tag."
            )
        }),
    }
}

/// Checks that there is a decision with this key.
///
/// # Errors
/// The message for clients if there is none.
pub(crate) fn find_by_key(context: &Context<'_, '_, '_>, key: i64) -> Result<i64, String> {
    let found = context.state.decision(key).map(|_| key);
    found.ok_or_else(|| {
        format!("Expected to evaluate decision '{key}', but no decision found for key '{key}'")
    })
}

/// The result of an evaluation, which does not borrow from the state.
struct Evaluation {
    evaluated: ListBuffer,
    output: Vec<u8>,
    /// The decision that failed, and the message.
    failure: Option<(String, String)>,
}

/// Evaluates an existing decision and writes the event. `caller` contains the fields that describe the caller.
pub fn evaluate(
    context: &mut Context<'_, '_, '_>,
    decision_key: i64,
    source: Source<'_>,
    caller: &DecisionEvaluationValue<'_>,
) -> Evaluated {
    let row = context.state.decision(decision_key).expect("the caller has found the decision");
    let requirements_key = row.decision_requirements_key;
    let Evaluation { evaluated, output, failure } =
        match context.definitions.decisions(context.state, requirements_key) {
            Some(program) => run(context, &program, decision_key, source),
            None => unreadable(row.decision_id),
        };
    let key = context.next_key();
    let row = context.state.decision(decision_key).expect("the state has not changed");
    let (failed_decision_id, message) =
        failure.as_ref().map_or(("", ""), |(id, message)| (id.as_str(), message.as_str()));
    let value = DecisionEvaluationValue {
        decision_key,
        decision_id: row.decision_id,
        decision_name: row.decision_name,
        decision_version: row.version,
        decision_requirements_id: row.decision_requirements_id,
        decision_requirements_key: requirements_key,
        decision_output: PackedValue(&output),
        evaluated_decisions: evaluated.as_list(),
        evaluation_failure_message: message,
        failed_decision_id,
        ..*caller
    };
    let intent = match failure {
        None => DecisionEvaluationIntent::Evaluated,
        Some(_) => DecisionEvaluationIntent::Failed,
    };
    let written = context.log.event(key, ValueType::DecisionEvaluation, intent, &value);
    context.apply(written);
    Evaluated { written, result: failure.map_or(Ok(output), |(_, message)| Err(message)) }
}

fn unreadable(decision_id: &str) -> Evaluation {
    let message =
        format!("Expected to evaluate decision '{decision_id}', but its requirements graph cannot be read");
    let failure = Some((decision_id.to_owned(), message));
    Evaluation { evaluated: ListBuffer::default(), output: Value::Null.to_message_pack(), failure }
}

fn run(
    context: &mut Context<'_, '_, '_>,
    program: &Program,
    decision_key: i64,
    source: Source<'_>,
) -> Evaluation {
    let environment = expression::environment(context);
    let state = &*context.state;
    let row = state.decision(decision_key).expect("the caller has found the decision");
    let (in_scope, in_document);
    let variables: &dyn Variables = match source {
        Source::Scope(scope_key) => {
            in_scope = ScopeVariables::new(state, scope_key);
            &in_scope
        }
        Source::Document(document) => {
            in_document = DocumentVariables::new(state, document);
            &in_document
        }
    };
    // The audit is part of the budget, because it can contain the same large value many times.
    let key = row.decision_requirements_key;
    budget::limited(|| {
        encode(
            state,
            key,
            &context.decision_evaluator.evaluate(program, row.decision_id, variables, &environment),
        )
    })
    .unwrap_or_else(|limit| encode(state, key, &Outcome::exceeded(row.decision_id, limit)))
}

fn encode(state: &State, requirements_key: i64, outcome: &Outcome<'_>) -> Evaluation {
    let evaluated = list(state, requirements_key, outcome);
    let failure = outcome.result.as_ref().err();
    let failure =
        failure.map(|failure| (failure.failed_decision_id.clone(), truncated(&failure.message).into_owned()));
    let mut output = Vec::new();
    outcome.write_output(&mut output);
    Evaluation { evaluated, output, failure }
}

/// Charges an item of the audit with these texts and values, which the enclosing items copy again.
fn charge_item(texts: &[&str], value: &[u8]) {
    budget::spend(6);
    budget::allocate(2 * (value.len() + texts.iter().map(|text| text.len()).sum::<usize>()));
}

fn list(state: &State, requirements_key: i64, outcome: &Outcome<'_>) -> ListBuffer {
    let mut list = ListBuffer::default();
    for element in &outcome.evaluated {
        put_element(state, requirements_key, element, &mut list);
    }
    list
}

fn put_element(state: &State, requirements_key: i64, element: &EvaluatedElement<'_>, out: &mut ListBuffer) {
    let row = element.decision.and_then(|_| state.decision_of(requirements_key, element.id));
    let (mut inputs, mut rules) = (ListBuffer::default(), ListBuffer::default());
    for evaluated in &element.inputs {
        let value = evaluated.value.to_message_pack();
        charge_item(&[&evaluated.input.id, &evaluated.input.name], &value);
        inputs.push(&EvaluatedInputValue {
            input_id: &evaluated.input.id,
            input_name: &evaluated.input.name,
            input_value: PackedValue(&value),
        });
    }
    for matched in &element.matched_rules {
        put_rule(matched, &mut rules);
    }
    let output = element.output.to_message_pack();
    charge_item(&[element.id, element.name], &output);
    out.push(&EvaluatedDecisionValue {
        decision_id: element.id,
        decision_name: element.name,
        decision_key: row.map_or(-1, |row| row.decision_key),
        decision_version: row.map_or(-1, |row| row.version),
        decision_type: &element.kind.to_string(),
        decision_output: PackedValue(&output),
        evaluated_inputs: inputs.as_list(),
        matched_rules: rules.as_list(),
        ..EvaluatedDecisionValue::default()
    });
}

fn put_rule(matched: &MatchedRule<'_>, out: &mut ListBuffer) {
    let mut outputs = ListBuffer::default();
    for evaluated in &matched.outputs {
        let value = evaluated.value.to_message_pack();
        charge_item(&[&evaluated.output.id, &evaluated.output.label], &value);
        outputs.push(&EvaluatedOutputValue {
            output_id: &evaluated.output.id,
            output_name: &evaluated.output.label,
            output_value: PackedValue(&value),
        });
    }
    charge_item(&[&matched.rule.id], &[]);
    out.push(&MatchedRuleValue {
        rule_id: &matched.rule.id,
        rule_index: matched.index as i32,
        evaluated_outputs: outputs.as_list(),
    });
}
