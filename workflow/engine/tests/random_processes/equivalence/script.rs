//! Turns the steps of a case into actions for the current state of the undisturbed run.

use serde_json::{Value, json};
use tidemill_record::ValueType;

use super::super::case::{CODE_COUNT, Step, Trigger, VALUE_END, VARIABLES};
use super::super::observer::{Work, node_of};
use super::super::xml::message_of;
use super::super::{first_elements, job_completion, pick_from};
use super::run::{Action, Run};
use crate::common::random_numbers::Random;

const HOUR_MS: i64 = 3_600_000;

/// All expressions, or a random half of them.
pub fn some_expressions(run: &Run<'_>, pick: u64) -> Vec<usize> {
    let mut random = Random::new(pick);
    let mut all = run.expressions.clone();
    all.retain(|_| pick.is_multiple_of(3) || random.below(2) == 0);
    all
}

/// The path, the node and the label of some open work.
fn pick_work(run: &Run<'_>, pick: u64, is_wanted: impl Fn(&Work) -> bool) -> Option<(String, usize, String)> {
    let mut all = run.observer.work_by_path();
    all.retain(|(_, key)| is_wanted(&run.observer.work[key]));
    let (path, key) = pick_from(&all, pick)?;
    let work = &run.observer.work[&key];
    Some((path, node_of(&run.observer.elements.get(&work.owner)?.id)?, work.label.clone()))
}

/// The message of an open subscription, or any message of the model.
fn pick_message(run: &Run<'_>, pick: u64) -> Option<(String, String)> {
    match pick_work(run, pick / 3, |work| work.value_type == ValueType::ProcessMessageSubscription) {
        Some((_, _, label)) if !pick.is_multiple_of(3) => message_of(run.graph, node_of(&label)?),
        _ => pick_from(
            &(0..run.graph.0.len()).filter_map(|at| message_of(run.graph, at)).collect::<Vec<_>>(),
            pick / 3,
        ),
    }
}

/// Replaces the completion of a job by another step that advances the instance if there is no job.
pub fn applicable(run: &Run<'_>, step: Step) -> Step {
    let Step::CompleteJob { pick, choice, change } = step else { return step };
    if run.observer.work.values().any(|work| work.value_type == ValueType::Job) {
        return step;
    }
    let all = run.observer.work_by_path();
    match pick_from(&all, pick).map(|(_, key)| run.observer.work[&key].value_type) {
        Some(ValueType::UserTask) => Step::CompleteTask { pick },
        Some(ValueType::Incident) => Step::Resolve { pick },
        Some(ValueType::Timer) => Step::Wait { hours: 1 },
        Some(ValueType::SignalSubscription) => Step::SendEvent { pick },
        Some(ValueType::ProcessMessageSubscription) => Step::Publish { pick, is_buffered: true, change },
        _ => Step::SetVariable(choice as usize % VARIABLES.len(), pick % VALUE_END),
    }
}

/// The time that passes before a step, ms. No two messages have the same time.
pub fn duration_ms(step: Step) -> i64 {
    match step {
        Step::Wait { hours } => hours as i64 * HOUR_MS,
        Step::Publish { .. } => 1_000,
        _ => 0,
    }
}

/// Returns `None` if there is nothing to which the step applies.
pub fn actions(run: &Run<'_>, step: Step) -> Option<Vec<Action>> {
    let command =
        |path, value_type, intent, value: Value| Action::Command { path, value_type, intent, value };
    Some(vec![match step {
        Step::CompleteJob { pick, choice, change } => {
            let (path, node, label) = pick_work(run, pick, |work| work.value_type == ValueType::Job)?;
            command(path, "JOB", "COMPLETE", job_completion(run.graph, node, &label, choice, change))
        }
        Step::CompleteTask { pick } => {
            command(pick_work(run, pick, |work| work.label == "task")?.0, "USER_TASK", "COMPLETE", json!({}))
        }
        Step::ThrowError { pick } => {
            run.graph.0.iter().find(|node| matches!(node.trigger, Some(Trigger::Error(_))))?;
            let (path, ..) = pick_work(run, pick / CODE_COUNT, |work| work.label == "work")?;
            command(path, "JOB", "THROW_ERROR", json!({"errorCode": format!("error{}", pick % CODE_COUNT)}))
        }
        Step::ActivateAdHoc { pick } => {
            let (path, key) = pick_from(&run.observer.elements_by_path("AD_HOC_SUB_PROCESS"), pick)?;
            let elements = first_elements(run.graph, node_of(&run.observer.elements[&key].id)?, 1);
            command(path, "AD_HOC_SUB_PROCESS_INSTRUCTION", "ACTIVATE", json!({"activateElements": elements}))
        }
        Step::SendEvent { pick } => {
            let (_, _, label) =
                pick_work(run, pick, |work| work.value_type == ValueType::SignalSubscription)?;
            Action::Broadcast(label[1..].to_owned())
        }
        Step::Publish { pick, is_buffered, change } => {
            let (name, key) = pick_message(run, pick)?;
            let variables = change.map_or(json!({}), |(variable, value)| json!({VARIABLES[variable]: value}));
            Action::Publish { name, key, is_buffered, variables }
        }
        Step::SetVariable(variable, value) => Action::SetVariables(json!({VARIABLES[variable]: value})),
        Step::Cancel => Action::Cancel,
        Step::Break { pick } => Action::Break(some_expressions(run, pick)),
        Step::Resolve { pick } => {
            let incident = pick_work(run, pick, |work| work.value_type == ValueType::Incident);
            let resolution = incident.map(|(path, ..)| command(path, "INCIDENT", "RESOLVE", json!({})));
            return Some(std::iter::once(Action::Break(Vec::new())).chain(resolution).collect());
        }
        Step::Wait { .. } | Step::Disturb { .. } => return None,
        Step::Poll | Step::SuspendOrResume | Step::Restart { .. } => {
            unreachable!("only the model's profile has such steps")
        }
    }])
}
