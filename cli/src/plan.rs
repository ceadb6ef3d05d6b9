//! Prints the broker's plan of a migration or modification.

use serde_json::{Value, json};
use tidemill_api::batches::InstancePlan;

use super::{CliError, json, output};

/// Returns the error with which the planned operation would fail.
pub fn check(plan: &InstancePlan) -> Result<(), CliError> {
    plan.rejection
        .as_ref()
        .map_or(Ok(()), |it| Err(CliError::from_response(it.status, &json!(it).to_string())))
}

/// Whether a list of a plan is printed as a table.
pub fn is_shown<T>(list: &[T]) -> bool {
    !json::is_requested() && !list.is_empty()
}

/// Prints the warnings and the result.
pub fn report(plan: &InstancePlan, mut data: Value, text: &str) {
    if json::is_requested() {
        data["warnings"] = json!(plan.warnings);
    } else {
        plan.warnings
            .iter()
            .for_each(|it| output::note(&format!("warning: {}", output::escaped(&it.message))));
    }
    output::result(data, text);
}
