//! Expressions of user tasks: assignee, candidates, dates and priority.

use tidemill_feel::{ResultType, Value, budget, with_warnings};
use tidemill_model::timer::java_date_time;
use tidemill_record::ErrorType;

use super::{Property, evaluate};
use crate::context::Context;
use crate::failure::Failure;

/// The number of users that a task can exclude.
const EXCLUDED_USER_COUNT_MAX: usize = 1_000;

/// Evaluates a list of strings.
pub fn string_list(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<Vec<String>, Failure> {
    let mut is_mixed = false;
    let read = evaluate(context, property, scope_key, &[ResultType::Array], |value| {
        let items = value.as_list()?.items();
        is_mixed = items.iter().any(|item| item.as_str().is_none());
        items.iter().filter_map(Value::as_str).for_each(|text| budget::allocate(64 + text.len()));
        Some(items.iter().filter_map(|item| item.as_str().map(str::to_owned)).collect())
    });
    if !is_mixed {
        return read;
    }
    let message = format!(
        "Expected result of the expression '{}' to be 'ARRAY' containing 'STRING' items, but was 'ARRAY' containing \
         at least one non-'STRING' item.",
        property.source()
    );
    let message = with_warnings(&message, context.evaluator.warnings());
    Err(Failure::new(ErrorType::ExtractValueError, message))
}

/// Evaluates a user name, or a list of names and lists of names. Null is a failure, because it would exclude nobody.
pub fn excluded_users(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<Vec<String>, Failure> {
    fn collect(value: &Value<'_>, depth_left: usize, names: &mut Vec<String>) -> Option<()> {
        budget::spend(1);
        if let Some(list) = value.as_list().filter(|_| depth_left > 0) {
            return list.items().iter().try_for_each(|item| collect(item, depth_left - 1, names));
        }
        let name =
            value.as_str().filter(|name| !name.trim().is_empty() && names.len() < EXCLUDED_USER_COUNT_MAX)?;
        budget::allocate(name.len());
        names.push(name.to_owned());
        Some(())
    }
    let mut names = Vec::new();
    if evaluate(context, property, scope_key, &[], |value| Some(collect(value, 2, &mut names)))?.is_some() {
        return Ok(names);
    }
    let message = format!(
        "Expected the excluded users '{}' to be at most {EXCLUDED_USER_COUNT_MAX} names, none of which is null or empty.",
        property.source()
    );
    Err(Failure::new(ErrorType::ExtractValueError, with_warnings(&message, context.evaluator.warnings())))
}

/// Evaluates a date and time and returns it as text; `None` for null and for an empty string.
pub fn date_time(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<Option<String>, Failure> {
    let expected = [ResultType::Null, ResultType::DateTime, ResultType::String];
    let text = evaluate(context, property, scope_key, &expected, |value| match value {
        Value::Null => Some(String::new()),
        Value::String(text) => Some(text.to_string()),
        _ if value.kind() == ResultType::DateTime => {
            tidemill_record::message_pack::Reader::new(&value.to_message_pack()).text().map(str::to_owned)
        }
        _ => None,
    })?;
    if text.is_empty() {
        return Ok(None);
    }
    let Some(formatted) = java_date_time(&text) else {
        let message = format!("Invalid date-time format '{text}' for expression '{}'.", property.source());
        return Err(Failure::new(ErrorType::ExtractValueError, message));
    };
    Ok(Some(formatted))
}

/// Evaluates a priority, an integer from 0 to 100.
pub fn priority(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<i32, Failure> {
    let mut is_whole = true;
    let priority = evaluate(context, property, scope_key, &[ResultType::Number], |value| match value {
        Value::Number(number) => {
            is_whole = number.is_whole();
            Some(number.to_i32_saturating())
        }
        _ => None,
    })?;
    let message = if !is_whole {
        format!(
            "Expected result of the expression '{}' to be an integer, but was a decimal.",
            property.source()
        )
    } else if !(0..=100).contains(&priority) {
        format!("Expected priority to be in the range [0,100] but was '{priority}'.")
    } else {
        return Ok(priority);
    };
    Err(Failure::new(ErrorType::ExtractValueError, message))
}
