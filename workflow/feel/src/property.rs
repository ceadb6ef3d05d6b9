//! Properties of BPMN elements: an expression if the text starts with `=`, otherwise a static value.

use crate::decimal::Decimal;
use crate::eval::{Environment, Evaluator, Failure, Variables};
use crate::expression::Expression;
use crate::syntax::ParseError;
use crate::value::{ResultType, Text, Value};

/// The value of a property.
#[derive(Debug)]
pub enum Property {
    /// A static value.
    Static(StaticValue),
    /// An expression.
    Expression(Box<Expression>),
}

/// A static text and its value: null, a boolean, a number or a string.
#[derive(Debug)]
pub struct StaticValue {
    text: String,
    literal: Literal,
}

#[derive(Debug)]
enum Literal {
    Null,
    Boolean(bool),
    Number(Decimal),
    Text,
}

impl Property {
    /// Parses a property. A text that starts with `=` and is longer than that is an expression.
    pub fn parse(text: &str) -> Result<Property, ParseError> {
        match text.strip_prefix('=') {
            Some(source) if !source.is_empty() => {
                Ok(Property::Expression(Box::new(Expression::parse(source)?)))
            }
            _ => Ok(Property::Static(StaticValue { text: text.to_string(), literal: literal(text) })),
        }
    }

    /// The text of a static property.
    pub fn as_static_str(&self) -> Option<&str> {
        match self {
            Property::Static(value) => Some(&value.text),
            Property::Expression(_) => None,
        }
    }

    /// The expression of a property that is not static.
    pub fn as_expression(&self) -> Option<&Expression> {
        match self {
            Property::Expression(expression) => Some(expression),
            Property::Static(_) => None,
        }
    }

    /// The error of an expression that the reference implementation refuses, see [`Expression::lone_equality`].
    pub fn lone_equality(&self) -> Option<ParseError> {
        let expression = self.as_expression()?;
        let mut error = expression.lone_equality()?;
        if expression.source().trim_start().starts_with('=') {
            error.message = "Expected an expression, but the '=' in front of it is doubled".to_owned();
        }
        Some(error)
    }

    /// The memory use, including the value itself, bytes.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Property>()
            + match self {
                Property::Static(value) => value.text.len(),
                Property::Expression(expression) => expression.memory_bytes(),
            }
    }

    /// The static text, or the expression without its `=`, for messages.
    pub fn source(&self) -> &str {
        match self {
            Property::Static(value) => &value.text,
            Property::Expression(expression) => expression.source(),
        }
    }

    /// The static value, or the result of the expression.
    pub fn evaluate<'a>(
        &'a self,
        evaluator: &mut Evaluator,
        variables: &'a dyn Variables,
        environment: &Environment,
    ) -> Result<Value<'a>, Failure> {
        match self {
            Property::Expression(expression) => evaluator.evaluate(expression, variables, environment),
            Property::Static(value) => Ok(value.value()),
        }
    }
}

impl StaticValue {
    /// The value of the text.
    pub fn value(&self) -> Value<'_> {
        match &self.literal {
            Literal::Null => Value::Null,
            Literal::Boolean(value) => Value::Boolean(*value),
            Literal::Number(value) => Value::Number(value.clone()),
            Literal::Text => Value::String(Text::Borrowed(&self.text)),
        }
    }
}

fn literal(text: &str) -> Literal {
    match text {
        "null" => Literal::Null,
        "true" => Literal::Boolean(true),
        "false" => Literal::Boolean(false),
        _ => Decimal::parse(text).map_or(Literal::Text, Literal::Number),
    }
}

/// The error message for a result of an unexpected type.
pub fn unexpected_type_message(expression: &str, expected: &[ResultType], actual: ResultType) -> String {
    let start = format!("Expected result of the expression '{expression}' to be");
    if let [single] = expected {
        return format!("{start} '{single}', but was '{actual}'.");
    }
    let names: Vec<String> = expected.iter().map(ResultType::to_string).collect();
    format!("{start} one of '[{}]', but was '{actual}'.", names.join(", "))
}
