//! Evaluates the FEEL expressions of connectors over JSON values.

use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::LazyLock;

use serde_json::{Map, Value};
use tidemill_feel::{Environment, Evaluator, Expression, Function, Scope, Variables, budget};
use tidemill_model::connector_functions::FUNCTIONS;
use tidemill_record::{json_to_message_pack, packed_to_json};

use crate::limits::CACHED_EXPRESSION_BYTES_MAX;

/// One overload for each number of arguments. It returns a context with its arguments and `errorType`.
static OVERLOADS: LazyLock<Vec<(&str, &[&str], Expression)>> = LazyLock::new(|| {
    let mut overloads = Vec::new();
    for (name, parameters, required, error_type) in FUNCTIONS {
        for count in required..=parameters.len() {
            let entries: String =
                parameters[..count].iter().map(|name| format!(", {name}: {name}")).collect();
            let body = Expression::parse(&format!("{{errorType: \"{error_type}\"{entries}}}"));
            overloads.push((name, &parameters[..count], body.expect("the body is valid FEEL")));
        }
    }
    overloads
});

/// Parses an expression, or returns it from the cache of this thread.
fn parse(text: &str) -> Result<Rc<Expression>, String> {
    thread_local! {
        /// The expressions and their total size.
        static CACHE: RefCell<(HashMap<String, Rc<Expression>>, usize)> = RefCell::default();
    }
    CACHE.with_borrow_mut(|(expressions, bytes)| {
        if let Some(expression) = expressions.get(text) {
            return Ok(expression.clone());
        }
        let expression = Rc::new(Expression::parse(text).map_err(|error| error.to_string())?);
        if *bytes > CACHED_EXPRESSION_BYTES_MAX {
            (*expressions, *bytes) = Default::default();
        }
        *bytes += text.len() + expression.memory_bytes();
        expressions.insert(text.to_owned(), expression.clone());
        Ok(expression)
    })
}

/// Checks the syntax of an expression, with or without its leading `=`.
pub(crate) fn check_syntax(text: &str) -> Result<(), String> {
    let text = text.trim_start();
    budget::limited(|| parse(text.strip_prefix('=').unwrap_or(text)).map(drop))
        .map_err(|limit| limit.to_string())?
}

/// A variable, which is encoded only if the expression reads it.
struct LazyVariable<'a> {
    name: &'a str,
    value: &'a Value,
    encoded: OnceCell<Result<Vec<u8>, String>>,
}

struct LazyVariables<'a>(Vec<LazyVariable<'a>>);

impl Variables for LazyVariables<'_> {
    fn get(&self, name: &str) -> Option<&[u8]> {
        let variable = self.0.iter().find(|variable| variable.name == name)?;
        let encode = || {
            let json = serde_json::to_string(variable.value).map_err(|error| error.to_string())?;
            let mut packed = Vec::with_capacity(json.len());
            json_to_message_pack(&json, &mut packed).map_err(|error| error.to_string())?;
            Ok(packed)
        };
        variable.encoded.get_or_init(encode).as_deref().ok()
    }
}

/// Evaluates an expression, with or without its leading `=`. The entries of the object `scope` are its variables.
///
/// # Errors
/// The expression is invalid, fails, or exceeds the evaluation budget.
pub(crate) fn evaluate(text: &str, scope: &Value, environment: &Environment) -> Result<Value, String> {
    evaluate_with(text, scope, &[], environment)
}

/// Like [`evaluate`], with additional variables.
pub(crate) fn evaluate_with(
    text: &str,
    scope: &Value,
    more: &[(&str, &Value)],
    environment: &Environment,
) -> Result<Value, String> {
    let text = text.trim_start();
    let entries = scope.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value));
    let lazy = |(name, value)| LazyVariable { name, value, encoded: OnceCell::new() };
    let variables = LazyVariables(more.iter().copied().chain(entries).map(lazy).collect());
    let overloads = &*OVERLOADS;
    let json = budget::limited(|| {
        let expression = parse(text.strip_prefix('=').unwrap_or(text))?;
        let mut functions = Scope::new();
        for (name, parameters, body) in overloads.iter().filter(|(name, ..)| text.contains(name)) {
            functions.bind(name, tidemill_feel::Value::Function(Function::new(parameters.to_vec(), body)));
        }
        let value = Evaluator::new().evaluate_in(&expression, &variables, &functions, environment);
        let packed = value.map_err(|failure| failure.cause().to_owned())?.to_message_pack();
        Ok::<_, String>(packed_to_json(&packed))
    });
    if let Some(error) = variables.0.into_iter().find_map(|variable| variable.encoded.into_inner()?.err()) {
        return Err(error);
    }
    serde_json::from_str(&json.map_err(|limit| limit.to_string())??).map_err(|error| error.to_string())
}

/// Computes the variables of `resultVariable` and `resultExpression`. Blank ones count as missing. The variable receives
/// `result`. The expression sees its entries, and all of it as `response`, and wins if both set the same name.
///
/// # Errors
/// The expression fails, or returns neither a context nor null.
pub(crate) fn result_variables(
    result_variable: Option<&str>,
    result_expression: Option<&str>,
    result: &Value,
    environment: &Environment,
) -> Result<Map<String, Value>, String> {
    let mut variables = Map::new();
    if let Some(name) = result_variable.map(str::trim).filter(|name| !name.is_empty()) {
        variables.insert(name.to_owned(), result.clone());
    }
    if let Some(text) = result_expression.filter(|text| !is_blank(text)) {
        match evaluate_with(text, result, &[("response", result)], environment)
            .map_err(|error| format!("'resultExpression' failed: {error}"))?
        {
            Value::Null => {}
            Value::Object(entries) => variables.extend(entries),
            other => {
                return Err(format!(
                    "'resultExpression' must return a context, but returned {}",
                    type_name(&other)
                ));
            }
        }
    }
    Ok(variables)
}

/// Whether a text contains no expression.
pub fn is_blank(text: &str) -> bool {
    matches!(text.trim(), "" | "=")
}

/// The FEEL type of a value, for messages.
pub fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a context",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn error_functions_have_optional_arguments() {
        let run = |text| evaluate(text, &json!({"errorCode": "outer"}), &Environment::default()).unwrap();
        assert_eq!(run(r#"=bpmnError("A")"#), json!({"errorType": "bpmnError", "errorCode": "A"}));
        assert_eq!(run("ignoreError()"), json!({"errorType": "ignoreError"}));
        assert_eq!(
            run(r#"=jobError("m", {a: errorCode}, 2, @"PT1S")"#),
            json!({
                "errorType": "jobError", "errorMessage": "m", "variables": {"a": "outer"}, "retries": 2, "retryBackoff": "PT1S"
            })
        );
    }

    #[test]
    fn the_expression_wins_over_the_variable() {
        let result = json!({"body": 7});
        let run =
            |name, text| result_variables(name, text, &result, &Environment::default()).map(Value::Object);
        assert_eq!(run(Some("r"), Some("={a: body}")), Ok(json!({"r": {"body": 7}, "a": 7})));
        assert_eq!(run(Some("r"), Some("={r: body}")), Ok(json!({"r": 7})));
        assert_eq!(run(Some(" "), Some("=null")), Ok(json!({})));
        assert!(run(None, Some("=body")).unwrap_err().contains("a number"));
        assert!(run(None, Some("={a:")).unwrap_err().contains("resultExpression"));
    }
}
