//! Evaluation of expressions in process definitions. Variables are looked up by name through the scopes and not copied.

pub mod ad_hoc;
pub mod camunda;
pub mod mappings;
pub mod multi_instance;
mod scope_variables;
pub mod user_task;

use std::borrow::Cow;
use std::io::Write as _;
use std::sync::Arc;

use tidemill_feel::{
    Environment, ResultType, Value, Variables, budget, unexpected_type_message, with_warnings,
};
use tidemill_model::PropertyText;
use tidemill_model::graph::TimerKind;
use tidemill_model::timer::{Interval, Timer};
use tidemill_record::ErrorType;
use tidemill_record::limits::BUSINESS_ID_CHARS_MAX;

pub use scope_variables::ScopeVariables;

use crate::context::Context;
use crate::failure::Failure;
use crate::limits::JOB_KEY_BYTES_MAX;
use crate::state::State;

/// A property of an element: an expression or a static value.
#[derive(Debug)]
pub struct Property {
    inner: Result<Arc<tidemill_feel::Property>, Arc<str>>,
}

impl Property {
    /// Creates a property from the parsed model. A syntax error is only reported at evaluation, because deployments are
    /// validated before.
    pub fn new(text: &PropertyText) -> Self {
        Self { inner: text.shared() }
    }

    /// The text of a static property.
    pub fn static_text(&self) -> Option<&str> {
        self.inner.as_ref().ok().and_then(|property| property.as_static_str())
    }

    /// The static text, or the expression without its `=`.
    pub fn source(&self) -> &str {
        self.inner.as_ref().map_or("", |property| property.source())
    }

    /// The memory use, bytes.
    pub fn memory_bytes(&self) -> usize {
        self.inner.as_ref().map_or(0, |property| property.memory_bytes())
    }

    /// The error that makes a deployment fail: a syntax error or a doubled `=`.
    pub fn parse_error(&self) -> Option<String> {
        match &self.inner {
            Ok(property) => property.lone_equality().map(|error| error.to_string()),
            Err(error) => Some(error.to_string()),
        }
    }
}

/// The environment of evaluations: the time of the batch in the configured time zone.
pub fn environment(context: &Context<'_, '_, '_>) -> Environment {
    // The log position is the random seed, so that the result does not depend on the replica.
    let seed = (context.log.next_position as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    Environment { now_ms: context.log.timestamp, zone: context.config.zone, seed }
}

/// Evaluates a property and converts the result with `read`, which returns `None` for an unexpected type.
fn evaluate<T>(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
    expected: &[ResultType],
    read: impl FnOnce(&Value<'_>) -> Option<T>,
) -> Result<T, Failure> {
    evaluate_over(
        context,
        property,
        |state| ScopeVariables::new(state, scope_key).read_by(property),
        expected,
        read,
    )
}

/// Like [`evaluate`], with any variables.
fn evaluate_over<'c, T, V: Variables + 'c>(
    context: &'c mut Context<'_, '_, '_>,
    property: &Property,
    variables: impl FnOnce(&'c State) -> V,
    expected: &[ResultType],
    read: impl FnOnce(&Value<'_>) -> Option<T>,
) -> Result<T, Failure> {
    let error_type = ErrorType::ExtractValueError;
    let environment = environment(context);
    let inner = property.inner.as_ref().map_err(|message| Failure::new(error_type, message.to_string()))?;
    let variables = variables(&*context.state);
    let convert = |value: Value<'_>| {
        read(&value).ok_or_else(|| unexpected_type_message(inner.source(), expected, value.kind()))
    };
    let converted = match &**inner {
        tidemill_feel::Property::Static(value) => convert(value.value()),
        // The conversion is part of the budget, because a small value can have a large encoding.
        tidemill_feel::Property::Expression(expression) => budget::limited(|| {
            let result = context.evaluator.evaluate(expression, &variables, &environment);
            result.map_err(|failure| failure.to_string()).and_then(convert)
        })
        .unwrap_or_else(|limit| Err(tidemill_feel::Failure::exceeded(inner.source(), limit).to_string())),
    };
    let message = match converted {
        Ok(read) => return Ok(read),
        Err(message) => message,
    };
    Err(Failure::new(error_type, with_warnings(&message, context.evaluator.warnings())))
}

/// Evaluates to a boolean.
pub fn boolean(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<bool, Failure> {
    evaluate(context, property, scope_key, &[ResultType::Boolean], |value| value.as_bool())
}

/// Whether the result is `true`. A result of another type is no failure, because a condition may wait for its variables.
pub fn is_true(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<bool, Failure> {
    evaluate(context, property, scope_key, &[], |value| Some(value.as_bool() == Some(true)))
}

/// Like [`is_true`], with the variables of a document and the `camunda` context.
pub fn is_true_for(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    document: &[u8],
) -> Result<bool, Failure> {
    evaluate_over(
        context,
        property,
        |state| camunda::DocumentVariables::new(state, document),
        &[],
        |value| Some(value.as_bool() == Some(true)),
    )
}

/// Evaluates to any value and appends it to `out`.
pub fn any(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
    out: &mut Vec<u8>,
) -> Result<(), Failure> {
    evaluate(context, property, scope_key, &[], |value| {
        value.write_message_pack(out);
        Some(())
    })
}

/// Evaluates to a string.
pub fn string(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<String, Failure> {
    evaluate(context, property, scope_key, &[ResultType::String], |value| match value {
        Value::String(text) => Some(text.to_string()),
        _ => None,
    })
}

/// Evaluates to a string. Does not copy static texts.
pub fn text<'p>(
    context: &mut Context<'_, '_, '_>,
    property: &'p Property,
    scope_key: i64,
) -> Result<Cow<'p, str>, Failure> {
    match property.static_text() {
        Some(text) => Ok(Cow::Borrowed(text)),
        None => string(context, property, scope_key).map(Cow::Owned),
    }
}

/// Evaluates the business id of a called instance. An empty string and a deliberate null both mean none.
pub fn business_id(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<String, Failure> {
    if let Some(text) = property.static_text() {
        return Ok(text.to_owned());
    }
    let id =
        evaluate(
            context,
            property,
            scope_key,
            &[ResultType::String, ResultType::Null],
            |value| match value {
                Value::Null => Some(None),
                _ => value.as_str().map(|text| Some(text.to_owned())),
            },
        )?;
    let but = match id {
        None if context.evaluator.warnings().is_empty() => return Ok(String::new()),
        None => "was null".to_owned(),
        Some(id) if id.chars().count() <= BUSINESS_ID_CHARS_MAX => return Ok(id),
        Some(_) => format!("it has more than {BUSINESS_ID_CHARS_MAX} characters"),
    };
    let message =
        format!("Expected result of the expression '{}' to be a business id, but {but}.", property.source());
    Err(Failure::new(ErrorType::ExtractValueError, with_warnings(&message, context.evaluator.warnings())))
}

/// The result of a timer expression.
#[derive(Debug)]
pub enum TimerSource {
    /// A temporal value.
    Timer(Timer),
    /// A string, which has to be parsed.
    Text(String),
}

/// Evaluates a timer to a string, or to a temporal value of the expected type.
pub fn timer(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    kind: TimerKind,
    scope_key: i64,
) -> Result<TimerSource, Failure> {
    let expected = kind.result_types();
    let zone = context.config.zone;
    evaluate(context, property, scope_key, expected, |value| {
        if let Value::String(text) = value {
            return Some(TimerSource::Text(text.to_string()));
        }
        let timer = match kind {
            TimerKind::Date if value.kind() != ResultType::DateTime => return None,
            TimerKind::Date => Timer::Date(value.as_epoch_ms(zone)?),
            TimerKind::Duration => Timer::Duration(interval(value)?),
            TimerKind::Cycle => return None,
        };
        Some(TimerSource::Timer(timer))
    })
}

/// Converts a duration. Both types are formatted in ISO 8601 and parsed again.
fn interval(value: &Value<'_>) -> Option<Interval> {
    if value.as_duration().is_none() && value.as_period().is_none() {
        return None;
    }
    Interval::parse(tidemill_record::message_pack::Reader::new(&value.to_message_pack()).text()?)
}

/// Evaluates the retries of a job.
pub fn retries(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<i32, Failure> {
    evaluate(context, property, scope_key, &[ResultType::Number], |value| match value {
        Value::Number(number) => Some(number.to_i32_saturating()),
        _ => None,
    })
}

/// Evaluates the priority of a job.
pub fn job_priority(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<i32, Failure> {
    let priority = evaluate(context, property, scope_key, &[ResultType::Number], |value| match value {
        Value::Number(number) => Some(number.to_i64().filter(|_| number.is_whole())),
        _ => None,
    })?;
    priority.and_then(|priority| i32::try_from(priority).ok()).ok_or_else(|| {
        let source = property.source();
        let message = format!("Expected the job priority '{source}' to be a 32-bit integer, but it was not.");
        Failure::new(ErrorType::ExtractValueError, message)
    })
}

/// Evaluates the key of a job policy and hashes it; `None` for null. A number is the same key as its text.
pub fn job_key(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
    hash: fn(&str) -> u64,
) -> Result<Option<u64>, Failure> {
    let expected = [ResultType::String, ResultType::Number, ResultType::Boolean, ResultType::Null];
    let measure = |text: &str| Some(Some((hash(text), text.len())));
    let key = evaluate(context, property, scope_key, &expected, |value| match value {
        Value::Null => Some(None),
        Value::String(text) => measure(text),
        // 1.0 and 1 are the same key.
        Value::Number(number) if number.is_whole() => {
            measure(&number.to_i64().map_or_else(|| number.to_string(), |whole| whole.to_string()))
        }
        Value::Number(number) => measure(&number.to_string()),
        _ => measure(&value.as_bool()?.to_string()),
    })?;
    if let Some((_, length)) = key.filter(|(_, length)| *length > JOB_KEY_BYTES_MAX) {
        let message = format!(
            "The result of '{}' has {length} bytes, and the limit is {JOB_KEY_BYTES_MAX}.",
            property.source()
        );
        return Err(Failure::new(ErrorType::ExtractValueError, message));
    }
    Ok(key.map(|(hash, _)| hash))
}

/// Evaluates a correlation key and appends it to `out`: a string, or a number without its fraction.
pub fn correlation_key(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
    out: &mut Vec<u8>,
) -> Result<(), Failure> {
    let mut found = None;
    let read = evaluate(context, property, scope_key, &[ResultType::String, ResultType::Number], |value| {
        found = Some(value.kind());
        match value {
            Value::String(text) => out.extend_from_slice(text.as_bytes()),
            Value::Number(number) => {
                match number.to_i64() {
                    Some(number) => write!(out, "{number}"),
                    None => write!(out, "{}", number.truncated()?),
                }
                .expect("a Vec takes everything");
            }
            _ => return None,
        }
        Some(())
    });
    let Some(result_type) = found.filter(|_| read.is_err()) else { return read };
    let message = format!(
        "Failed to extract the correlation key for '{}': The value must be either a string or a number, \
         but was '{result_type}'.",
        property.source()
    );
    let message = with_warnings(&message, context.evaluator.warnings());
    Err(Failure::new(ErrorType::ExtractValueError, message))
}
