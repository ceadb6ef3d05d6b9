//! Functions that search and count list items.

use super::value_set::ValueSet;
use super::{BuiltinError, BuiltinResult, Cost, Table, fail, fixed, variadic};
use crate::eval::Interpreter;
use crate::value::{Value, contains_value};

pub(super) const TABLE: Table = &[
    ("list contains", Cost::SCAN, &[fixed(&["list", "element"], list_contains)]),
    ("count", Cost::CONSTANT, &[fixed(&["list"], count)]),
    ("and", Cost::SCAN, &[variadic(&["list"], all)]),
    ("all", Cost::SCAN, &[variadic(&["list"], all)]),
    ("or", Cost::SCAN, &[variadic(&["list"], any)]),
    ("any", Cost::SCAN, &[variadic(&["list"], any)]),
    ("index of", Cost::SCAN, &[fixed(&["list", "match"], index_of)]),
    ("distinct values", Cost::COPY, &[fixed(&["list"], distinct_values)]),
    ("duplicate values", Cost::COPY, &[fixed(&["list"], duplicate_values)]),
    ("union", Cost::COPY, &[variadic(&["lists"], union), variadic(&["list"], union)]),
    ("is empty", Cost::CONSTANT, &[fixed(&["list"], is_empty)]),
    ("partition", Cost::COPY, &[fixed(&["list", "size"], partition)]),
];

fn list_contains<'a>(interpreter: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list), element] = arguments else { return Err(BuiltinError::IllegalArguments) };
    Ok(Value::Boolean(contains_value(element, &interpreter.memo.items(list))))
}

fn count<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    Ok(Value::number(list.len()))
}

fn all<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    fold(arguments, false)
}

fn any<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    fold(arguments, true)
}

/// Three-valued logic. One item that equals `decisive` determines the result.
fn fold<'a>(arguments: &[Value<'a>], decisive: bool) -> BuiltinResult<'a> {
    let list = match arguments {
        [Value::List(list)] => list.clone(),
        _ => return Err(BuiltinError::IllegalArguments),
    };
    let items = list.items();
    if items.iter().any(|item| item.as_bool() == Some(decisive)) {
        return Ok(Value::Boolean(decisive));
    }
    let known = items.iter().all(|item| item.as_bool().is_some());
    Ok(if known { Value::Boolean(!decisive) } else { Value::Null })
}

fn index_of<'a>(interpreter: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list), wanted] = arguments else { return Err(BuiltinError::IllegalArguments) };
    let items = interpreter.memo.items(list);
    let found = items.iter().enumerate().filter(|(_, item)| item.equals(wanted));
    Ok(Value::list(found.map(|(index, _)| Value::number(index + 1)).collect()))
}

fn distinct_values<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    Ok(Value::list(distinct(&list.items())))
}

fn distinct<'a>(items: &[Value<'a>]) -> Vec<Value<'a>> {
    let mut seen = ValueSet::default();
    items.iter().filter(|item| seen.insert((*item).clone()).1).cloned().collect()
}

/// Returns each value that occurs more than once, in order of first occurrence.
fn duplicate_values<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    let mut seen = ValueSet::default();
    let mut counts: Vec<usize> = Vec::new();
    for item in list.items().iter() {
        let (index, new) = seen.insert(item.clone());
        if new {
            counts.push(0);
        }
        counts[index] += 1;
    }
    let repeated = seen.into_values().into_iter().zip(counts).filter(|(_, count)| *count > 1);
    Ok(Value::list(repeated.map(|(value, _)| value).collect()))
}

fn union<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(lists)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    let joined = super::list_edit::joined(&lists.items())?;
    Ok(Value::list(distinct(&joined)))
}

fn is_empty<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    Ok(Value::Boolean(list.is_empty()))
}

fn partition<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list), Value::Number(size)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    match usize::try_from(size.to_i32_saturating()) {
        Ok(length) if length > 0 => {
            let items = list.items();
            Ok(Value::list(items.chunks(length).map(|chunk| Value::list(chunk.to_vec())).collect()))
        }
        _ => fail(format!("'size' should be greater than zero but was '{size}'")),
    }
}
