//! Evaluates the test cases of a conformance corpus.
//!
//! A line is a JSON object with `expression`, `context` or `inputs`, and for unary tests `kind` and `input`. It can
//! also be a JSON string that contains an expression. Values have the form `{"t": type, "v": value}` with types `null`,
//! `string`, `number` (decimal text), `boolean`, `date`, `time`, `date and time`, `days and time duration`, `years and
//! months duration`, `list`, `context`, `range` and `function`. The answer is `{"id", "result", "error"?,
//! "failures"?}`.

use std::fmt::Display;

use crate::decimal::Decimal;
use crate::eval::{Environment, Evaluator, MessagePackMap, Scope};
use crate::expression::{Expression, UnaryTests};
use crate::json;
use crate::message_pack::{put_map_header, write_string};
use crate::temporal::{JavaText, Temporal, parse_at_literal};
use crate::value::{Context, Entries, Value};

/// The result of `now()` in a corpus: 2023-11-14T22:13:20Z.
pub const NOW_MS: i64 = 1_700_000_000_000;

/// The answer to one line, as one line of JSON. The result of an invalid line is an error.
pub fn answer_line(line: &str) -> String {
    let Some(parsed) = Value::from_json(line) else {
        return answer("", &Value::Null, Err("not JSON"), &[]);
    };
    let case = match &parsed {
        Value::Context(context) => context.clone(),
        text => {
            let mut entries = Entries::default();
            entries.insert(crate::value::Text::Borrowed("expression"), text.clone());
            Context::from(entries)
        }
    };
    let id = case.get("id").unwrap_or_default();
    let Some(Value::String(source)) = case.get("expression") else {
        return answer("", &id, Err("no expression"), &[]);
    };
    let is_unary = case.get("kind").is_some_and(|kind| kind.as_str() == Some("unary"));
    let inputs = case.get("context").or_else(|| case.get("inputs")).unwrap_or_default();
    let inputs = inputs.as_context().map(Context::entries).unwrap_or_default();
    let input = is_unary.then(|| case.get("input").map(|input| decode(&input)).unwrap_or_default());
    let variables: Vec<(&str, Value<'_>)> =
        inputs.iter().map(|(name, value)| (&**name, decode(value))).collect();
    evaluate(&id, &source, &variables, input)
}

fn evaluate(
    id: &Value<'_>,
    source: &str,
    variables: &[(&str, Value<'_>)],
    input: Option<Value<'_>>,
) -> String {
    let names: Vec<&str> = variables.iter().map(|(name, _)| *name).collect();
    let environment = Environment { now_ms: NOW_MS, ..Environment::default() };
    let mut evaluator = Evaluator::new();
    // Values that MessagePack can represent are passed as encoded variables, as in a process.
    let (plain, rich): (Vec<_>, Vec<_>) = variables.iter().partition(|(_, value)| is_plain(value));
    let document = encode(&plain);
    let map = MessagePackMap(&document);
    let mut scope = Scope::new();
    for (name, value) in &rich {
        scope.bind(name, value.clone());
    }
    let render = |outcome: Result<Value<'_>, _>| outcome.map(|value| rendered(&value));
    let parsed = match input {
        Some(input) => UnaryTests::parse_with_names(source, &names)
            .map(|tests| render(evaluator.evaluate_tests(&tests, input, &map, &scope, &environment))),
        None => Expression::parse_with_names(source, &names)
            .map(|expression| render(evaluator.evaluate_in(&expression, &map, &scope, &environment))),
    };
    let result = match parsed {
        Ok(result) => result,
        Err(error) => return answer(source, id, Err(error), &[]),
    };
    let mut failures: Vec<String> = Vec::new();
    for warning in evaluator.warnings() {
        let text = format!("{}: {}", warning.kind, warning.message);
        if !failures.contains(&text) {
            failures.push(text);
        }
    }
    answer(source, id, result, &failures)
}

fn is_plain(value: &Value<'_>) -> bool {
    match value {
        Value::Null | Value::Boolean(_) | Value::String(_) => true,
        Value::Number(number) => {
            Value::from_message_pack(&value.to_message_pack()).as_decimal().map(Decimal::to_string)
                == Some(number.to_string())
        }
        Value::List(list) => list.items().iter().all(is_plain),
        Value::Context(context) => context.entries().iter().all(|(_, value)| is_plain(value)),
        Value::Temporal(_) | Value::Range(_) | Value::Function(_) => false,
    }
}

fn encode(variables: &[&(&str, Value<'_>)]) -> Vec<u8> {
    let mut document = Vec::new();
    put_map_header(&mut document, variables.len());
    for (name, value) in variables {
        write_string(&mut document, name);
        value.write_message_pack(&mut document);
    }
    document
}

/// Converts a value from the typed form of the corpus.
pub fn decode<'a>(typed: &Value<'a>) -> Value<'a> {
    let Value::Context(typed) = typed else { return Value::Null };
    let value = typed.get("v").unwrap_or_default();
    let kind = typed.get("t").unwrap_or_default();
    match (kind.as_str().unwrap_or_default(), &value) {
        ("string" | "boolean", _) => value,
        ("number", Value::String(text)) => Decimal::parse(text).map_or(Value::Null, Value::Number),
        ("list", Value::List(items)) => Value::list(items.items().iter().map(decode).collect()),
        ("context", Value::Context(context)) => {
            let mut entries = Entries::default();
            for (key, value) in context.entries() {
                entries.insert(key, decode(&value));
            }
            Value::Context(entries.into())
        }
        ("null", _) => Value::Null,
        (_, Value::String(text)) => parse_at_literal(text).map_or(Value::Null, Value::Temporal),
        _ => Value::Null,
    }
}

/// Converts a value to the typed form of the corpus, as JSON.
pub fn rendered(value: &Value<'_>) -> String {
    let (kind, json) = match value {
        Value::Null => return r#"{"t": "null"}"#.to_owned(),
        Value::Boolean(value) => ("boolean", value.to_string()),
        Value::Number(number) => ("number", quoted(number)),
        Value::String(string) => ("string", quoted(&**string)),
        Value::Temporal(temporal @ Temporal::DaysTime(_)) => {
            (kind_of(*temporal), quoted(JavaText(*temporal)))
        }
        Value::Temporal(temporal) => (kind_of(*temporal), quoted(temporal)),
        Value::List(list) => ("list", format!("[{}]", joined(list.items().iter().map(rendered)))),
        Value::Context(context) => {
            let entries = context.entries();
            let entries =
                entries.iter().map(|(key, value)| format!("{}: {}", quoted(&**key), rendered(value)));
            ("context", format!("{{{}}}", joined(entries)))
        }
        Value::Range(range) => {
            let end = |closed: bool, value| format!(r#"{{"closed": {closed}, "v": {}}}"#, rendered(value));
            let (start, end) = (end(range.start_closed, &range.start), end(range.end_closed, &range.end));
            ("range", format!(r#"{{"start": {start}, "end": {end}}}"#))
        }
        Value::Function(function) => ("function", quoted(function)),
    };
    format!(r#"{{"t": "{kind}", "v": {json}}}"#)
}

fn quoted(text: impl Display) -> String {
    let mut json = String::new();
    json::write_string(&mut json, &text.to_string());
    json
}

fn joined(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

fn kind_of(temporal: Temporal) -> &'static str {
    match temporal {
        Temporal::Date(_) => "date",
        Temporal::LocalTime(_) | Temporal::ZonedTime(_) => "time",
        Temporal::LocalDateTime(_) | Temporal::ZonedDateTime(_) => "date and time",
        Temporal::DaysTime(_) => "days and time duration",
        Temporal::YearsMonths(_) => "years and months duration",
    }
}

/// Formats an answer. `source` replaces a missing id.
pub fn answer(
    source: &str,
    id: &Value<'_>,
    result: Result<String, impl Display>,
    failures: &[String],
) -> String {
    let id = quoted(id.as_str().unwrap_or(source));
    let mut result =
        result.unwrap_or_else(|error| format!(r#"{{"t": "error"}}, "error": {}"#, quoted(error)));
    if !failures.is_empty() {
        result += &format!(r#", "failures": [{}]"#, joined(failures.iter().map(quoted)));
    }
    format!(r#"{{"id": {id}, "result": {result}}}"#)
}
