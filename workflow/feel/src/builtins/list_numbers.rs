//! Statistics of lists of numbers.

use super::{BuiltinError, BuiltinResult, Cost, Table, variadic};
use crate::budget;
use crate::decimal::{Decimal, DecimalOverflow};
use crate::eval::Interpreter;
use crate::value::{Inner, Value};

pub(super) const TABLE: Table = &[
    ("sum", Cost::COPY, &[variadic(&["list"], sum)]),
    ("product", Cost::COPY, &[variadic(&["list"], product)]),
    ("mean", Cost::COPY, &[variadic(&["list"], mean)]),
    ("median", Cost::SORT, &[variadic(&["list"], median)]),
    ("stddev", Cost::COPY, &[variadic(&["list"], stddev)]),
    ("mode", Cost::SORT, &[variadic(&["list"], mode)]),
];

impl From<DecimalOverflow> for BuiltinError {
    fn from(overflow: DecimalOverflow) -> BuiltinError {
        overflow.end_evaluation();
        BuiltinError::Message(overflow.to_string())
    }
}

/// The list items as numbers.
fn numbers<'a>(arguments: &[Value<'a>]) -> Result<Vec<Decimal>, BuiltinError> {
    let items = match arguments {
        [Value::List(list)] => list.items(),
        _ => return Err(BuiltinError::IllegalArguments),
    };
    budget::spend(items.len());
    budget::allocate(items.len() * size_of::<Decimal>());
    let number = |item: &Value<'_>| match item {
        Value::Number(number) => Ok(number.clone()),
        other => Err(BuiltinError::Message(format!("expected number but found '{}'", Inner(other, 0)))),
    };
    items.iter().map(number).collect()
}

/// Folds the numbers from left to right. The first one determines the precision.
fn joined(
    numbers: &[Decimal],
    operation: fn(&Decimal, &Decimal) -> Result<Decimal, DecimalOverflow>,
) -> Result<Decimal, DecimalOverflow> {
    let Some((first, rest)) = numbers.split_first() else { return Ok(Decimal::ZERO) };
    rest.iter().try_fold(first.clone(), |result, number| operation(&result, number))
}

fn total(numbers: &[Decimal]) -> Result<Decimal, DecimalOverflow> {
    joined(numbers, Decimal::add)
}

fn sum<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let numbers = numbers(arguments)?;
    if numbers.is_empty() {
        return Ok(Value::Null);
    }
    Ok(Value::Number(total(&numbers)?))
}

fn product<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let numbers = numbers(arguments)?;
    if numbers.is_empty() {
        return Ok(Value::Null);
    }
    Ok(Value::Number(joined(&numbers, Decimal::multiply)?))
}

fn mean<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let numbers = numbers(arguments)?;
    if numbers.is_empty() {
        return Ok(Value::Null);
    }
    Ok(Value::Number(total(&numbers)?.divide(&Decimal::from(numbers.len()))?))
}

fn median<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let mut numbers = numbers(arguments)?;
    if numbers.is_empty() {
        return Ok(Value::Null);
    }
    numbers.sort();
    let middle = numbers.len() / 2;
    if numbers.len() % 2 == 1 {
        return Ok(Value::Number(numbers[middle].clone()));
    }
    let pair = numbers[middle - 1].add(&numbers[middle])?;
    Ok(Value::Number(pair.divide(&Decimal::from(2))?))
}

/// The sample standard deviation. The square root is computed with 64-bit floats.
fn stddev<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let numbers = numbers(arguments)?;
    if numbers.is_empty() {
        return Ok(Value::Null);
    }
    let mean = total(&numbers)?.divide(&Decimal::from(numbers.len()))?;
    let deviation = numbers.iter().try_fold(Decimal::ZERO, |sum, number| {
        let distance = number.subtract(&mean)?;
        sum.add(&distance.power(2)?)
    })?;
    let variance = deviation.divide(&Decimal::from(numbers.len() - 1))?;
    Ok(variance.by_float(f64::sqrt).map_or(Value::Null, Value::Number))
}

/// The most frequent numbers, sorted.
fn mode<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let mut numbers = numbers(arguments)?;
    numbers.sort();
    let groups: Vec<&[Decimal]> = numbers.chunk_by(|left, right| left == right).collect();
    let longest = groups.iter().map(|group| group.len()).max().unwrap_or(0);
    let modes = groups.iter().filter(|group| group.len() == longest);
    Ok(Value::list(modes.map(|group| Value::Number(group[0].clone())).collect()))
}
