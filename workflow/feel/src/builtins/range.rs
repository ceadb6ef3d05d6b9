//! Relations between points and ranges, and the `range` function.

use super::range_literal;
use super::{BuiltinError, BuiltinResult, Cost, Table, fail, fixed};
use crate::eval::Interpreter;
use crate::value::{Range, Value, compare};
use std::cmp::Ordering;

pub(super) const TABLE: Table = &[
    (
        "before",
        Cost::COPY,
        &[
            fixed(&["point1", "point2"], before),
            fixed(&["point", "range"], before),
            fixed(&["range", "point"], before),
            fixed(&["range1", "range2"], before),
        ],
    ),
    (
        "after",
        Cost::COPY,
        &[
            fixed(&["point1", "point2"], after),
            fixed(&["point", "range"], after),
            fixed(&["range", "point"], after),
            fixed(&["range1", "range2"], after),
        ],
    ),
    ("meets", Cost::COPY, &[fixed(&["range1", "range2"], meets)]),
    ("met by", Cost::COPY, &[fixed(&["range1", "range2"], met_by)]),
    ("overlaps", Cost::COPY, &[fixed(&["range1", "range2"], overlaps)]),
    ("overlaps before", Cost::COPY, &[fixed(&["range1", "range2"], overlaps_before)]),
    ("overlaps after", Cost::COPY, &[fixed(&["range1", "range2"], overlaps_after)]),
    ("finishes", Cost::COPY, &[fixed(&["point", "range"], finishes), fixed(&["range1", "range2"], finishes)]),
    (
        "finished by",
        Cost::COPY,
        &[
            fixed(&["point", "range"], finished_by),
            fixed(&["range", "point"], finished_by),
            fixed(&["range1", "range2"], finished_by),
        ],
    ),
    ("includes", Cost::COPY, &[fixed(&["range", "point"], includes), fixed(&["range1", "range2"], includes)]),
    ("during", Cost::COPY, &[fixed(&["point", "range"], during), fixed(&["range1", "range2"], during)]),
    ("starts", Cost::COPY, &[fixed(&["point", "range"], starts), fixed(&["range1", "range2"], starts)]),
    (
        "started by",
        Cost::COPY,
        &[fixed(&["range", "point"], started_by), fixed(&["range1", "range2"], started_by)],
    ),
    (
        "coincides",
        Cost::COPY,
        &[fixed(&["point1", "point2"], coincides), fixed(&["range1", "range2"], coincides)],
    ),
    ("range", Cost::CONVERT, &[fixed(&["from"], from_text)]),
];

/// An endpoint of a range.
#[derive(Clone, Copy)]
struct End<'v, 'a> {
    value: &'v Value<'a>,
    closed: bool,
}

impl End<'_, '_> {
    fn order(self, other: Self) -> Ordering {
        // The caller checked that the endpoints are comparable.
        compare(self.value, other.value).unwrap_or(Ordering::Equal)
    }

    /// Whether the endpoints have this order. Equality is that of `=`, which is stricter than the order.
    fn is(self, order: Ordering, other: Self) -> bool {
        if order == Ordering::Equal { self.value.equals(other.value) } else { self.order(other) == order }
    }

    /// Whether this endpoint is below the other one, or equal to it if `at` is set.
    fn below(self, other: Self, at: bool) -> bool {
        self.is(Ordering::Less, other) || (at && self.is(Ordering::Equal, other))
    }

    /// Whether this endpoint is above the other one, or equal to it if `at` is set.
    fn above(self, other: Self, at: bool) -> bool {
        self.is(Ordering::Greater, other) || (at && self.is(Ordering::Equal, other))
    }
}

/// A range, or a point as a closed range that contains only itself.
#[derive(Clone, Copy)]
struct Extent<'v, 'a> {
    start: End<'v, 'a>,
    end: End<'v, 'a>,
    is_point: bool,
}

fn extent<'v, 'a>(value: &'v Value<'a>) -> Extent<'v, 'a> {
    match value {
        Value::Range(range) => {
            let Range { start, start_closed, end, end_closed } = &**range;
            Extent {
                start: End { value: start, closed: *start_closed },
                end: End { value: end, closed: *end_closed },
                is_point: false,
            }
        }
        point => {
            let end = End { value: point, closed: true };
            Extent { start: end, end, is_point: true }
        }
    }
}

/// The arguments that a relation supports.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Supports {
    Anything,
    Ranges,
    PointOrRangeFirst,
    PointOrRangeSecond,
}

fn relate<'a>(
    arguments: &[Value<'a>],
    supports: Supports,
    relation: fn(Extent<'_, 'a>, Extent<'_, 'a>) -> bool,
) -> BuiltinResult<'a> {
    let [left, right] = arguments else { return Err(BuiltinError::IllegalArguments) };
    let (left, right) = (extent(left), extent(right));
    let fits = match supports {
        Supports::Anything => true,
        Supports::Ranges => !left.is_point && !right.is_point,
        Supports::PointOrRangeFirst => !right.is_point,
        Supports::PointOrRangeSecond => !left.is_point,
    };
    // Strings are ordered, but no points.
    let is_text = matches!(left.start.value, Value::String(_));
    let comparable = !is_text && compare(left.start.value, right.start.value).is_some();
    if !fits || !comparable {
        return Err(BuiltinError::IllegalArguments);
    }
    Ok(Value::Boolean(relation(left, right)))
}

fn before<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::Anything, |a, b| a.end.below(b.start, !a.end.closed || !b.start.closed))
}

fn after<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::Anything, |a, b| a.start.above(b.end, !a.start.closed || !b.end.closed))
}

fn meets<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::Ranges, |a, b| {
        a.end.closed && b.start.closed && a.end.is(Ordering::Equal, b.start)
    })
}

fn met_by<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::Ranges, |a, b| {
        a.start.closed && b.end.closed && a.start.is(Ordering::Equal, b.end)
    })
}

fn overlap(a: Extent<'_, '_>, b: Extent<'_, '_>) -> bool {
    a.end.above(b.start, a.end.closed && b.start.closed)
        && a.start.below(b.end, a.start.closed && b.end.closed)
}

fn overlap_before(a: Extent<'_, '_>, b: Extent<'_, '_>) -> bool {
    a.start.below(b.start, a.start.closed && !b.start.closed)
        && a.end.above(b.start, a.end.closed && b.start.closed)
        && a.end.below(b.end, !a.end.closed || b.end.closed)
}

fn overlaps<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::Ranges, |a, b| overlap(a, b))
}

fn overlaps_before<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::Ranges, |a, b| overlap_before(a, b))
}

/// The second range starts first and ends within the first one.
fn overlaps_after<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::Ranges, |a, b| overlap_before(b, a))
}

fn ends_with(a: Extent<'_, '_>, b: Extent<'_, '_>) -> bool {
    if a.is_point {
        return b.end.closed && b.end.is(Ordering::Equal, a.end);
    }
    a.end.closed == b.end.closed
        && a.end.is(Ordering::Equal, b.end)
        && a.start.above(b.start, !a.start.closed || b.start.closed)
}

fn begins_with(a: Extent<'_, '_>, b: Extent<'_, '_>) -> bool {
    if a.is_point {
        return b.start.closed && b.start.is(Ordering::Equal, a.start);
    }
    a.start.closed == b.start.closed
        && a.start.is(Ordering::Equal, b.start)
        && a.end.below(b.end, !a.end.closed || b.end.closed)
}

fn contains(a: Extent<'_, '_>, b: Extent<'_, '_>) -> bool {
    if b.is_point {
        let inside = a.start.is(Ordering::Less, b.start) && a.end.is(Ordering::Greater, b.end);
        let at_start = a.start.closed && a.start.is(Ordering::Equal, b.start);
        let at_end = a.end.closed && a.end.is(Ordering::Equal, b.end);
        return inside || at_start || at_end;
    }
    a.start.below(b.start, a.start.closed || !b.start.closed)
        && a.end.above(b.end, a.end.closed || !b.end.closed)
}

fn finishes<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::PointOrRangeFirst, |a, b| ends_with(a, b))
}

fn finished_by<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::PointOrRangeSecond, |a, b| ends_with(b, a))
}

fn starts<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::PointOrRangeFirst, |a, b| begins_with(a, b))
}

fn started_by<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::PointOrRangeSecond, |a, b| begins_with(b, a))
}

fn includes<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::PointOrRangeSecond, |a, b| contains(a, b))
}

fn during<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::PointOrRangeFirst, |a, b| contains(b, a))
}

fn coincides<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    relate(arguments, Supports::Anything, |a, b| {
        a.is_point == b.is_point
            && a.start.closed == b.start.closed
            && a.end.closed == b.end.closed
            && a.start.is(Ordering::Equal, b.start)
            && a.end.is(Ordering::Equal, b.end)
    })
}

fn from_text<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    match range_literal::read(text) {
        Some(range) => Ok(range),
        None => fail(format!("Failed to parse range from '{}'", &**text)),
    }
}
