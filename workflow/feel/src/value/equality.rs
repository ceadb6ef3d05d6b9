//! Equality and order.

use super::{Context, List, Value};
use crate::budget;
use crate::limits::DOCUMENT_DEPTH_MAX;
use crate::temporal::Temporal;
use std::cmp::Ordering;

/// The result of `=`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Equality {
    Equal,
    Different,
    /// The types differ.
    Incomparable,
}

impl From<bool> for Equality {
    fn from(equal: bool) -> Equality {
        if equal { Equality::Equal } else { Equality::Different }
    }
}

impl<'a> Value<'a> {
    /// Compares two values like `=`. Null only equals null. Values of different types are not comparable, but within
    /// lists and contexts they are just different. Date-times are equal if they denote the same instant.
    pub(crate) fn equality(&self, other: &Value<'a>) -> Equality {
        equality(self, other, 0)
    }

    /// Whether `=` is true.
    pub fn equals(&self, other: &Value<'a>) -> bool {
        self.equality(other) == Equality::Equal
    }
}

fn equality<'a>(left: &Value<'a>, right: &Value<'a>, depth: u32) -> Equality {
    budget::charge(8);
    match (left, right) {
        (Value::Null, other) | (other, Value::Null) => other.is_null().into(),
        (Value::Number(left), Value::Number(right)) => (left == right).into(),
        (Value::String(left), Value::String(right)) => {
            budget::charge(left.len().min(right.len()) / 8);
            (**left == **right).into()
        }
        (Value::Boolean(left), Value::Boolean(right)) => (left == right).into(),
        (Value::Temporal(Temporal::ZonedDateTime(left)), Value::Temporal(Temporal::ZonedDateTime(right))) => {
            (left.instant_nanos() == right.instant_nanos()).into()
        }
        (Value::Temporal(left), Value::Temporal(right)) if same_kind(left, right) => (left == right).into(),
        (Value::List(left), Value::List(right)) => lists_equal(left, right, depth).into(),
        (Value::Context(left), Value::Context(right)) => contexts_equal(left, right, depth).into(),
        (Value::Range(left), Value::Range(right)) => {
            let same = left.start_closed == right.start_closed
                && left.end_closed == right.end_closed
                && equality(&left.start, &right.start, depth) == Equality::Equal
                && equality(&left.end, &right.end, depth) == Equality::Equal;
            same.into()
        }
        _ => Equality::Incomparable,
    }
}

fn lists_equal<'a>(left: &List<'a>, right: &List<'a>, depth: u32) -> bool {
    if left.len() != right.len()
        || budget::exceeds(depth, DOCUMENT_DEPTH_MAX, budget::Exceeded::DocumentNesting)
    {
        return false;
    }
    let (left, right) = (left.items(), right.items());
    left.iter().zip(right.iter()).all(|(x, y)| equality(x, y, depth + 1) == Equality::Equal)
}

fn contexts_equal<'a>(left: &Context<'a>, right: &Context<'a>, depth: u32) -> bool {
    if left.len() != right.len()
        || budget::exceeds(depth, DOCUMENT_DEPTH_MAX, budget::Exceeded::DocumentNesting)
    {
        return false;
    }
    let right = right.indexed();
    let same = |key: &str, value: &Value<'a>| {
        right.get(key).is_some_and(|other| equality(value, &other, depth + 1) == Equality::Equal)
    };
    left.entries_as_given().iter().all(|(key, value)| same(key, value))
}

/// Whether `in` and `list contains` find the value in a list. They never find contexts or lists of contexts, because
/// the reference implementation compares those by identity there.
pub(crate) fn contains_value<'a>(value: &Value<'a>, items: &[Value<'a>]) -> bool {
    !holds_context(value, 0) && items.iter().any(|item| item.equals(value))
}

fn holds_context(value: &Value<'_>, depth: u32) -> bool {
    budget::charge(4);
    match value {
        Value::Context(_) => true,
        Value::List(list) if depth < DOCUMENT_DEPTH_MAX => {
            list.items().iter().any(|item| holds_context(item, depth + 1))
        }
        _ => false,
    }
}

fn same_kind(left: &Temporal, right: &Temporal) -> bool {
    std::mem::discriminant(left) == std::mem::discriminant(right)
}

/// Whether values of this type are ordered: numbers, strings, temporal values.
pub(crate) fn comparable(value: &Value<'_>) -> bool {
    matches!(value, Value::Number(_) | Value::String(_) | Value::Temporal(_))
}

/// The order of two values of one comparable type.
pub(crate) fn compare(left: &Value<'_>, right: &Value<'_>) -> Option<Ordering> {
    budget::charge(16);
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => Some(left.cmp(right)),
        (Value::String(left), Value::String(right)) => Some(compare_text(left, right)),
        (Value::Temporal(left), Value::Temporal(right)) => compare_temporal(*left, *right),
        _ => None,
    }
}

/// Orders by UTF-16 code units, which differs from UTF-8 only beyond the basic multilingual plane.
fn compare_text(left: &str, right: &str) -> Ordering {
    budget::charge((left.len() + right.len()) / 8);
    if left.is_ascii() && right.is_ascii() {
        return left.cmp(right);
    }
    budget::charge(4 * left.len().min(right.len()));
    left.encode_utf16().cmp(right.encode_utf16())
}

fn compare_temporal(left: Temporal, right: Temporal) -> Option<Ordering> {
    Some(match (left, right) {
        (Temporal::Date(left), Temporal::Date(right)) => left.cmp(&right),
        (Temporal::LocalTime(left), Temporal::LocalTime(right)) => left.cmp(&right),
        (Temporal::ZonedTime(left), Temporal::ZonedTime(right)) => left.nanos_after(right).cmp(&0),
        (Temporal::LocalDateTime(left), Temporal::LocalDateTime(right)) => left.cmp(&right),
        (Temporal::ZonedDateTime(left), Temporal::ZonedDateTime(right)) => {
            left.instant_nanos().cmp(&right.instant_nanos())
        }
        (Temporal::DaysTime(left), Temporal::DaysTime(right)) => left.cmp(&right),
        (Temporal::YearsMonths(left), Temporal::YearsMonths(right)) => left.cmp(&right),
        _ => return None,
    })
}
