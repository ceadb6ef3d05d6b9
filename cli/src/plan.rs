//! Prints the broker's plan of a migration or modification.

use serde_json::Value;

use super::json::{self, items};
use super::{CliError, output};

/// Returns the error with which the planned operation would fail.
pub fn check(plan: &Value) -> Result<(), CliError> {
    let rejection = &plan["rejection"];
    match rejection["status"].as_u64().and_then(|status| u16::try_from(status).ok()) {
        Some(status) => Err(CliError::from_response(status, &rejection.to_string())),
        None => Ok(()),
    }
}

/// Prints a list of a plan as a table, unless it is empty or JSON was requested.
pub fn show(headers: [&str; 2], fields: [&str; 2], list: &[Value]) {
    if !json::is_requested() && !list.is_empty() {
        output::table(&headers, &output::rows(list, &fields));
    }
}

/// Prints the warnings and the result. The format of `--json` is fixed, so it does not get the warnings.
pub fn report(plan: &Value, mut data: Value, text: &str) {
    let warnings = items(&plan["warnings"]);
    if json::is_envelope() {
        data["warnings"] = warnings.into();
    } else {
        for warning in warnings {
            output::note(&format!("warning: {}", output::escaped(&output::cell(&warning["message"]))));
        }
    }
    output::result(data, text);
}
