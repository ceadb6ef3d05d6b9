//! Functions that derive a list from others.

use super::{BuiltinError, BuiltinResult, Cost, Table, fail, fixed, variadic};
use crate::budget;
use crate::decimal::Decimal;
use crate::eval::{Interpreter, check_length};
use crate::value::{List, Value};

const NON_ZERO_START: &str = "start position must be a non-zero number";
const NON_ZERO_POSITION: &str = "position must be a non-zero number";

pub(super) const TABLE: Table = &[
    (
        "sublist",
        Cost::COPY,
        &[
            fixed(&["list", "start"], sublist),
            fixed(&["list", "start", "length"], sublist),
            fixed(&["list", "start position"], sublist),
            fixed(&["list", "start position", "length"], sublist),
        ],
    ),
    ("append", Cost::COPY, &[variadic(&["list", "items"], append), variadic(&["list", "item"], append)]),
    ("concatenate", Cost::COPY, &[variadic(&["lists"], concatenate), variadic(&["list"], concatenate)]),
    ("insert before", Cost::COPY, &[fixed(&["list", "position", "newItem"], insert_before)]),
    ("remove", Cost::COPY, &[fixed(&["list", "position"], remove)]),
    (
        "list replace",
        Cost::COPY,
        &[fixed(&["list", "position", "newItem"], replace), fixed(&["list", "match", "newItem"], replace)],
    ),
    ("reverse", Cost::COPY, &[fixed(&["list"], reverse)]),
    ("flatten", Cost::COPY, &[fixed(&["list"], flatten)]),
];

/// Converts a position, from 1 or backwards from -1, to an offset. The offset may be outside of the list.
fn offset(count: usize, position: &Decimal) -> i64 {
    let position = i64::from(position.to_i32_saturating());
    if position > 0 { position - 1 } else { count as i64 + position }
}

fn clamp(offset: i64, count: usize) -> usize {
    offset.clamp(0, count as i64) as usize
}

fn sublist<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let (list, start, length) = match arguments {
        [Value::List(list), Value::Number(start)] => (list, start, None),
        [Value::List(list), Value::Number(start), Value::Number(length)] => (list, start, Some(length)),
        _ => return Err(BuiltinError::IllegalArguments),
    };
    if start.is_zero() {
        return fail(NON_ZERO_START);
    }
    let items = list.items();
    let first = offset(items.len(), start);
    let end = length.map_or(items.len() as i64, |length| first + i64::from(length.to_i32_saturating()));
    let (first, end) = (clamp(first, items.len()), clamp(end, items.len()));
    Ok(Value::list(items.get(first..end).unwrap_or_default().to_vec()))
}

fn append<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let (list, more) = match arguments {
        [Value::List(list), Value::List(items)] => (list, items.items()),
        [Value::List(list), item] => (list, std::rc::Rc::new(vec![item.clone()])),
        _ => return Err(BuiltinError::IllegalArguments),
    };
    check_length(list.len() + more.len())?;
    let mut items = list.items().to_vec();
    items.extend(more.iter().cloned());
    Ok(Value::list(items))
}

/// The items of all lists. Values that are no lists are items themselves.
pub(super) fn joined<'a>(lists: &[Value<'a>]) -> Result<Vec<Value<'a>>, BuiltinError> {
    let count = lists.iter().map(|list| list.as_list().map_or(1, List::len)).sum();
    check_length(count)?;
    budget::charge(16 * count);
    let mut items = Vec::with_capacity(count);
    for list in lists {
        match list {
            Value::List(list) => items.extend(list.items().iter().cloned()),
            item => items.push(item.clone()),
        }
    }
    Ok(items)
}

fn concatenate<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(lists)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    let items = joined(&lists.items())?;
    Ok(Value::list(items))
}

fn insert_before<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list), Value::Number(position), new_item] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    if position.is_zero() {
        return fail(NON_ZERO_POSITION);
    }
    check_length(list.len() + 1)?;
    let mut items = list.items().to_vec();
    let at = clamp(offset(items.len(), position), items.len());
    items.insert(at, new_item.clone());
    Ok(Value::list(items))
}

/// Removes the item at a position. A position outside of the list changes nothing.
fn remove<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list), Value::Number(position)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    if position.is_zero() {
        return fail(NON_ZERO_POSITION);
    }
    check_length(list.len())?;
    let mut items = list.items().to_vec();
    let at = offset(items.len(), position);
    if (0..items.len() as i64).contains(&at) {
        items.remove(at as usize);
    }
    Ok(Value::list(items))
}

/// Replaces the item at a position, or all items for which a function returns true.
fn replace<'a>(interpreter: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    match arguments {
        [Value::List(list), Value::Number(position), new_item] => {
            check_length(list.len())?;
            let mut items = list.items().to_vec();
            let at = offset(items.len(), position);
            if position.is_zero() || !(0..items.len() as i64).contains(&at) {
                return fail("position must be a position of the list");
            }
            items[at as usize] = new_item.clone();
            Ok(Value::list(items))
        }
        [Value::List(list), Value::Function(matches), new_item] if matches.parameters().len() == 2 => {
            let mut items = list.items().to_vec();
            for item in &mut items {
                match interpreter.apply(matches, vec![item.clone(), new_item.clone()])? {
                    Value::Boolean(true) => *item = new_item.clone(),
                    Value::Boolean(false) => {}
                    other => return fail(format!("expected boolean but found '{other}'")),
                }
            }
            Ok(Value::list(items))
        }
        _ => Err(BuiltinError::IllegalArguments),
    }
}

fn reverse<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    check_length(list.len())?;
    Ok(Value::list(list.items().iter().rev().cloned().collect()))
}

/// Uses a stack of its own instead of recursion, because the data determines the nesting depth.
fn flatten<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::List(list)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    let mut flat = Vec::new();
    let mut open = vec![(list.items(), 0)];
    while let Some((items, next)) = open.pop() {
        let Some(item) = items.get(next) else { continue };
        budget::spend(1);
        let inner = if let Value::List(inner) = item { Some(inner.items()) } else { None };
        if inner.is_none() {
            check_length(flat.len() + 1)?;
            flat.push(item.clone());
        }
        open.push((items, next + 1));
        open.extend(inner.map(|inner| (inner, 0)));
    }
    Ok(Value::list(flat))
}
