//! Arithmetic on numbers and temporal values, and concatenation of strings.

use super::interpreter::{EvalResult, Interpreter, or_null, shown};
use super::temporal_arithmetic as temporal;
use super::warning::WarningKind;
use crate::budget::{self, Exceeded};
use crate::decimal::{Decimal, DecimalOverflow};
use crate::limits::STRING_BYTES_MAX;
use crate::syntax::NodeId;
use crate::value::Value;

impl<'a> Interpreter<'a, '_> {
    pub(super) fn add(&mut self, left: Value<'a>, right: Value<'a>) -> Value<'a> {
        let sum = match (&left, &right) {
            (Value::Number(x), Value::Number(y)) => number(x.add(y)),
            (Value::String(x), Value::String(y))
                if !budget::exceeds(x.len() + y.len(), STRING_BYTES_MAX, Exceeded::Text) =>
            {
                Some(Value::string([&**x, &**y].concat()))
            }
            (Value::Temporal(x), Value::Temporal(y)) => temporal::add(*x, *y).map(Value::Temporal),
            _ => None,
        };
        self.or_invalid(sum, || format!("Can't add '{}' to '{}'", shown(&right), shown(&left)))
    }

    pub(super) fn subtract(&mut self, left: Value<'a>, right: Value<'a>) -> Value<'a> {
        let difference = match (&left, &right) {
            (Value::Number(x), Value::Number(y)) => number(x.subtract(y)),
            (Value::Temporal(x), Value::Temporal(y)) => temporal::subtract(*x, *y).map(Value::Temporal),
            _ => None,
        };
        self.or_invalid(difference, || format!("Can't subtract '{}' from '{}'", shown(&right), shown(&left)))
    }

    pub(super) fn multiply(&mut self, left: Value<'a>, right: Value<'a>) -> Value<'a> {
        let product = match (&left, &right) {
            (Value::Number(x), Value::Number(y)) => number(x.multiply(y)),
            (Value::Number(x), Value::Temporal(y)) | (Value::Temporal(y), Value::Number(x)) => {
                temporal::multiply(*y, x).map(Value::Temporal)
            }
            _ => None,
        };
        self.or_invalid(product, || format!("Can't multiply '{}' by '{}'", shown(&left), shown(&right)))
    }

    pub(super) fn divide(&mut self, left: Value<'a>, right: Value<'a>) -> Value<'a> {
        let quotient = match (&left, &right) {
            (Value::Number(x), Value::Number(y)) => number(x.divide(y)),
            (Value::Temporal(x), Value::Number(y)) => temporal::divide(*x, y).map(Value::Temporal),
            (Value::Temporal(x), Value::Temporal(y)) => temporal::ratio(*x, *y).map(Value::Number),
            _ => None,
        };
        self.or_invalid(quotient, || format!("Can't divide '{}' by '{}'", shown(&left), shown(&right)))
    }

    pub(super) fn power(&mut self, left: Value<'a>, right: Value<'a>) -> Value<'a> {
        let (Value::Number(x), Value::Number(y)) = (&left, &right) else {
            let wrong = if matches!(left, Value::Number(_)) { &right } else { &left };
            self.warn(WarningKind::InvalidType, format!("Expected number but found '{}'", shown(wrong)));
            return Value::Null;
        };
        let result = if y.is_whole() {
            x.power(y.to_i32_saturating()).inspect_err(DecimalOverflow::end_evaluation).ok()
        } else {
            x.by_float(|base| base.powf(y.to_f64()))
        };
        self.or_invalid(result.map(Value::Number), || {
            format!("Can't raise '{}' to the power of '{}'", shown(&left), shown(&right))
        })
    }

    pub(super) fn negate(&mut self, value: NodeId) -> EvalResult<'a> {
        let value = or_null(self.eval(value))?;
        if let Value::Number(number) = &value {
            return Ok(Value::Number(number.negate()));
        }
        self.warn(WarningKind::InvalidType, format!("Expected number but found '{}'", shown(&value)));
        Ok(Value::Null)
    }

    fn or_invalid(&mut self, value: Option<Value<'a>>, message: impl FnOnce() -> String) -> Value<'a> {
        value.unwrap_or_else(|| {
            self.warn_with(WarningKind::InvalidType, message);
            Value::Null
        })
    }
}

fn number<'a>(result: Result<Decimal, DecimalOverflow>) -> Option<Value<'a>> {
    result.inspect_err(DecimalOverflow::end_evaluation).ok().map(Value::Number)
}
