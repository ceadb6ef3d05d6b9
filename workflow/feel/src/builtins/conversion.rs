//! `string`, `number`, `from json`, `to json`.

use super::{BuiltinError, BuiltinResult, Cost, Table, fail, fixed};
use crate::budget;
use crate::decimal::Decimal;
use crate::eval::Interpreter;
use crate::limits::STRING_BYTES_MAX;
use crate::value::Value;

pub(super) const TABLE: Table = &[
    ("string", Cost::CONSTANT, &[fixed(&["from"], string)]),
    (
        "number",
        Cost::CONVERT,
        &[
            fixed(&["from"], number),
            fixed(&["from", "grouping separator"], number),
            fixed(&["from", "grouping separator", "decimal separator"], number),
        ],
    ),
    ("from json", Cost::CONVERT, &[fixed(&["json"], from_json)]),
    ("to json", Cost::SCAN, &[fixed(&["value"], to_json)]),
];

fn string<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [Value::Null] => Ok(Value::Null),
        [text @ Value::String(_)] => Ok(text.clone()),
        [value] => limited(value.to_string()),
        _ => Err(BuiltinError::IllegalArguments),
    }
}

/// Returns a computed string after checking its length.
pub(super) fn limited<'a>(text: String) -> BuiltinResult<'a> {
    if budget::exceeds(text.len(), STRING_BYTES_MAX, budget::Exceeded::Text) {
        return fail(format!("the string is longer than {STRING_BYTES_MAX} bytes"));
    }
    Ok(Value::string(text))
}

fn number<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [Value::String(from)] => parse(from, None, None),
        [Value::String(from), Value::String(grouping)] => match is_grouping(grouping) {
            true => parse(from, Some(grouping), None),
            false => fail("illegal argument for grouping. Must be one of ' ', ',' or '.'"),
        },
        [Value::String(from), Value::Null, Value::String(decimal)] if is_decimal(decimal) => {
            parse(from, None, Some(decimal))
        }
        [Value::String(from), Value::String(grouping), Value::Null] if is_grouping(grouping) => {
            parse(from, Some(grouping), None)
        }
        [Value::String(from), Value::String(grouping), Value::String(decimal)] => {
            if is_grouping(grouping) && is_decimal(decimal) && **grouping != **decimal {
                return parse(from, Some(grouping), Some(decimal));
            }
            fail("illegal arguments for grouping or decimal. Must be one of ' ' (grouping only), ',' or '.'")
        }
        _ => Err(BuiltinError::IllegalArguments),
    }
}

fn is_grouping(separator: &str) -> bool {
    matches!(separator, " " | "," | ".")
}

fn is_decimal(separator: &str) -> bool {
    matches!(separator, "," | ".")
}

fn parse<'a>(from: &str, grouping: Option<&str>, decimal: Option<&str>) -> BuiltinResult<'a> {
    let mut text = from.to_string();
    if let Some(grouping) = grouping {
        text = text.replace(grouping, "");
    }
    if let Some(decimal) = decimal {
        text = text.replace(decimal, ".");
    }
    match Decimal::parse_within_limits(&text) {
        Some(number) => Ok(Value::Number(number)),
        None => fail(format!("Can't parse '{text}' as a number")),
    }
}

fn from_json<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [Value::Null] => Ok(Value::Null),
        [Value::String(text)] => match Value::from_json(text) {
            Some(value) => Ok(value),
            None => fail(format!("Failed to parse JSON from '{}'", &**text)),
        },
        _ => Err(BuiltinError::IllegalArguments),
    }
}

fn to_json<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [value] => limited(value.to_json()),
        _ => Err(BuiltinError::IllegalArguments),
    }
}
