//! Functions on numbers.

use super::{BuiltinError, BuiltinResult, Cost, Table, fail, fixed};
use crate::decimal::{Decimal, DecimalOverflow, Rounding};
use crate::eval::Interpreter;
use crate::temporal::{DaysTimeDuration, Temporal};
use crate::value::Value;

pub(super) const TABLE: Table = &[
    ("decimal", Cost::COPY, &[fixed(&["n", "scale"], decimal), fixed(&["n", "scale", "mode"], decimal)]),
    (
        "floor",
        Cost::COPY,
        &[fixed(&["n"], floor), fixed(&["n", "scala"], floor), fixed(&["n", "scale"], floor)],
    ),
    ("ceiling", Cost::COPY, &[fixed(&["n"], ceiling), fixed(&["n", "scale"], ceiling)]),
    ("round up", Cost::COPY, &[fixed(&["n", "scale"], round_up)]),
    ("round down", Cost::COPY, &[fixed(&["n", "scale"], round_down)]),
    ("round half up", Cost::COPY, &[fixed(&["n", "scale"], round_half_up)]),
    (
        "round half down",
        Cost::COPY,
        &[fixed(&["n", "scala"], round_half_down), fixed(&["n", "scale"], round_half_down)],
    ),
    ("abs", Cost::CONSTANT, &[fixed(&["number"], abs), fixed(&["n"], abs)]),
    ("modulo", Cost::COPY, &[fixed(&["dividend", "divisor"], modulo)]),
    ("sqrt", Cost::COPY, &[fixed(&["number"], sqrt)]),
    ("log", Cost::COPY, &[fixed(&["number"], log)]),
    ("exp", Cost::COPY, &[fixed(&["number"], exp)]),
    ("odd", Cost::CONSTANT, &[fixed(&["number"], odd)]),
    ("even", Cost::CONSTANT, &[fixed(&["number"], even)]),
    ("random number", Cost::CONSTANT, &[fixed(&[], random_number)]),
];

fn round<'a>(arguments: &[Value<'a>], mode: Rounding) -> BuiltinResult<'a> {
    let scale = match arguments {
        [Value::Number(_)] => 0,
        [Value::Number(_), Value::Number(scale)] => i64::from(scale.to_i32_saturating()),
        _ => return Err(BuiltinError::IllegalArguments),
    };
    let Value::Number(number) = &arguments[0] else { return Err(BuiltinError::IllegalArguments) };
    match number.with_scale(scale, mode).inspect_err(DecimalOverflow::end_evaluation) {
        Ok(rounded) => Ok(Value::Number(rounded)),
        Err(_) => {
            fail(format!("Failed to apply rounding mode '{mode:?}': rounding is necessary or out of range"))
        }
    }
}

fn decimal<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [Value::Number(_), Value::Number(_)] => round(arguments, Rounding::HalfEven),
        [Value::Number(_), Value::Number(_), Value::String(mode)] => match Rounding::from_name(mode) {
            Some(mode) => round(&arguments[..2], mode),
            None => fail(format!(
                "Illegal argument '{}' for rounding mode. Must be one of: UP, DOWN, CEILING, FLOOR, HALF_UP, \
                 HALF_DOWN, HALF_EVEN, UNNECESSARY",
                &**mode
            )),
        },
        _ => Err(BuiltinError::IllegalArguments),
    }
}

fn floor<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    round(arguments, Rounding::Floor)
}

fn ceiling<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    round(arguments, Rounding::Ceiling)
}

fn round_up<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    round(arguments, Rounding::Up)
}

fn round_down<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    round(arguments, Rounding::Down)
}

fn round_half_up<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    round(arguments, Rounding::HalfUp)
}

fn round_half_down<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    round(arguments, Rounding::HalfDown)
}

fn abs<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [Value::Number(number)] => Ok(Value::Number(number.absolute())),
        [Value::Temporal(Temporal::YearsMonths(duration))] => {
            let positive = if duration.total_months() < 0 { duration.negate() } else { *duration };
            Ok(Value::Temporal(Temporal::YearsMonths(positive)))
        }
        [Value::Temporal(Temporal::DaysTime(duration))] => {
            let positive = if *duration < DaysTimeDuration::ZERO { duration.negate() } else { *duration };
            Ok(Value::Temporal(Temporal::DaysTime(positive)))
        }
        _ => Err(BuiltinError::IllegalArguments),
    }
}

fn modulo<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [Value::Number(_), Value::Number(divisor)] if divisor.is_zero() => fail("Division by zero"),
        [Value::Number(dividend), Value::Number(divisor)] => Ok(Value::Number(dividend.modulo(divisor)?)),
        _ => Err(BuiltinError::IllegalArguments),
    }
}

/// Applies a function on 64-bit floats. Fails if it is undefined for the argument.
fn by_double<'a>(arguments: &[Value<'a>], function: fn(f64) -> f64) -> BuiltinResult<'a> {
    let [Value::Number(number)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    match number.by_float(function) {
        Some(result) => Ok(Value::Number(result)),
        None => fail(format!("there is no result for '{number}'")),
    }
}

fn sqrt<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [Value::Number(number)] if number.is_negative() => Ok(Value::Null),
        _ => by_double(arguments, f64::sqrt),
    }
}

fn log<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    by_double(arguments, f64::ln)
}

fn exp<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    by_double(arguments, f64::exp)
}

fn odd<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::Number(number)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    Ok(Value::Boolean(number.absolute().remainder(&Decimal::from(2))? == Decimal::ONE))
}

fn even<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::Number(number)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    Ok(Value::Boolean(number.remainder(&Decimal::from(2))?.is_zero()))
}

fn random_number<'a>(interpreter: &mut Interpreter<'a, '_>, _: &[Value<'a>]) -> BuiltinResult<'a> {
    Ok(Decimal::from_f64(interpreter.random.next_fraction()).map_or(Value::Null, Value::Number))
}
