//! Unary tests that need no interpreter: literals, comparisons with literals, ranges of literals, alternatives and
//! negations. Most entries of decision tables are such tests. They give the same answer as the interpreter, without
//! warnings.

use crate::budget;
use crate::decimal::Decimal;
use crate::expression::UnaryTests;
use crate::syntax::{Comparison, Node, NodeId, Syntax};
use crate::temporal::Temporal;
use crate::value::{Equality, Text, Value, compare};
use std::cmp::Ordering;

/// A unary test that needs no interpreter.
#[derive(Debug)]
pub struct SimpleTest(Kind);

#[derive(Debug)]
enum Kind {
    Any,
    /// Bounds for integer inputs. `general` decides about other inputs.
    Integers {
        low: i64,
        high: i64,
        general: Box<Kind>,
    },
    Text(ShortKey, Box<str>),
    Boolean(bool),
    Compare {
        operator: Comparison,
        literal: Literal,
    },
    Equals(Literal),
    Interval(Box<Interval>),
    AnyOf(Box<[Kind]>),
    Not(Box<Kind>),
}

/// The first bytes of a text, padded with zeros. Two texts that fit are equal if their keys and lengths are.
type ShortKey = u64;
const SHORT_KEY_BYTES: usize = size_of::<ShortKey>();

fn short_key(text: &str) -> ShortKey {
    let mut bytes = [0; SHORT_KEY_BYTES];
    let length = text.len().min(SHORT_KEY_BYTES);
    bytes[..length].copy_from_slice(&text.as_bytes()[..length]);
    ShortKey::from_le_bytes(bytes)
}

/// An input, prepared for many tests.
#[derive(Clone, Copy, Debug)]
pub struct TestInput<'v, 'a> {
    value: &'v Value<'a>,
    integer: Option<i64>,
    text: Option<(ShortKey, &'v str)>,
}

impl<'v, 'a> TestInput<'v, 'a> {
    /// Prepares an input.
    pub fn new(value: &'v Value<'a>) -> TestInput<'v, 'a> {
        let integer = match value {
            Value::Number(number) => match number.as_small() {
                Some((mantissa, 0)) => i64::try_from(mantissa).ok(),
                _ => None,
            },
            _ => None,
        };
        let text = value.as_str().map(|text| (short_key(text), text));
        TestInput { value, integer, text }
    }
}

#[derive(Debug)]
enum Literal {
    Null,
    Boolean(bool),
    Number(Decimal),
    Text(Box<str>),
    Temporal(Temporal),
}

#[derive(Debug)]
struct Interval {
    start: Literal,
    start_closed: bool,
    end: Literal,
    end_closed: bool,
}

impl UnaryTests {
    /// Converts the tests to a form that needs no interpreter, if possible.
    pub fn simple(&self) -> Option<SimpleTest> {
        kind(self.parsed().syntax(), self.parsed().syntax().root()).map(SimpleTest)
    }
}

impl SimpleTest {
    /// The memory use, including the value itself, bytes.
    pub fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }

    /// The literals with which the test compares its input.
    pub fn literals(&self) -> Vec<Value<'_>> {
        let (mut literals, mut pending) = (Vec::new(), vec![&self.0]);
        while let Some(kind) = pending.pop() {
            match kind {
                Kind::Any => {}
                Kind::Integers { general: inner, .. } | Kind::Not(inner) => pending.push(inner),
                Kind::Text(_, text) => literals.push(Value::String(Text::Borrowed(text))),
                Kind::Boolean(value) => literals.push(Value::Boolean(*value)),
                Kind::Compare { literal, .. } | Kind::Equals(literal) => literals.push(literal.value()),
                Kind::Interval(interval) => literals.extend([interval.start.value(), interval.end.value()]),
                Kind::AnyOf(kinds) => pending.extend(kinds.iter().rev()),
            }
        }
        literals
    }

    /// Whether the input passes the test; `None` if the answer is null.
    #[inline]
    pub fn accepts(&self, input: &TestInput<'_, '_>) -> Option<bool> {
        accepts(&self.0, input)
    }
}

impl Kind {
    /// The recursion is bounded by the depth of the syntax tree.
    fn memory_bytes(&self) -> usize {
        let heap_bytes = match self {
            Kind::Any | Kind::Boolean(_) => 0,
            Kind::Integers { general, .. } => general.memory_bytes(),
            Kind::Text(_, text) => text.len(),
            Kind::Compare { literal, .. } | Kind::Equals(literal) => literal.heap_bytes(),
            Kind::Interval(interval) => {
                size_of::<Interval>() + interval.start.heap_bytes() + interval.end.heap_bytes()
            }
            Kind::AnyOf(kinds) => kinds.iter().map(Kind::memory_bytes).sum(),
            Kind::Not(kind) => kind.memory_bytes(),
        };
        size_of::<Kind>() + heap_bytes
    }
}

/// The recursion is bounded by the depth of the syntax tree.
fn kind(syntax: &Syntax, id: NodeId) -> Option<Kind> {
    Some(match syntax.node(id) {
        Node::Boolean(true) => Kind::Any,
        Node::InputIs(expected) => Kind::Boolean(expected),
        Node::InputCompare { operator, operand } => comparison(operator, literal(syntax, operand)?),
        Node::InputInRange(range) => {
            let range = syntax.ranges[range as usize];
            let (start, end) = (literal(syntax, range.start)?, literal(syntax, range.end)?);
            let low = start.integer().and_then(|low| low.checked_add(i64::from(!range.start_closed)));
            let high = end.integer().and_then(|high| high.checked_sub(i64::from(!range.end_closed)));
            let (start_closed, end_closed) = (range.start_closed, range.end_closed);
            let general = Kind::Interval(Box::new(Interval { start, start_closed, end, end_closed }));
            integers(low, high, general)
        }
        // The interpreter lets every input pass the test `true`.
        Node::Test(expression) => match literal(syntax, expression)? {
            Literal::Boolean(_) => return None,
            Literal::Text(text) => Kind::Text(short_key(&text), text),
            literal => integers(literal.integer(), literal.integer(), Kind::Equals(literal)),
        },
        Node::AnyOf(tests) => {
            let kinds: Option<Vec<Kind>> =
                syntax.list(tests).iter().map(|test| kind(syntax, *test)).collect();
            Kind::AnyOf(kinds?.into())
        }
        Node::Not(test) => Kind::Not(Box::new(kind(syntax, test)?)),
        _ => return None,
    })
}

fn integers(low: Option<i64>, high: Option<i64>, general: Kind) -> Kind {
    match (low, high) {
        (Some(low), Some(high)) => Kind::Integers { low, high, general: Box::new(general) },
        _ => general,
    }
}

fn comparison(operator: Comparison, literal: Literal) -> Kind {
    let bound = literal.integer();
    let (low, high) = match operator {
        Comparison::Equal => (bound, bound),
        Comparison::NotEqual => (None, None),
        Comparison::Less => (Some(i64::MIN), bound.and_then(|bound| bound.checked_sub(1))),
        Comparison::LessOrEqual => (Some(i64::MIN), bound),
        Comparison::Greater => (bound.and_then(|bound| bound.checked_add(1)), Some(i64::MAX)),
        Comparison::GreaterOrEqual => (bound, Some(i64::MAX)),
    };
    integers(low, high, Kind::Compare { operator, literal })
}

fn literal(syntax: &Syntax, id: NodeId) -> Option<Literal> {
    Some(match syntax.node(id) {
        Node::Null => Literal::Null,
        Node::Boolean(value) => Literal::Boolean(value),
        Node::Number(index) => Literal::Number(syntax.numbers[index as usize].clone()),
        Node::Text(text) => Literal::Text(syntax.text(text).into()),
        Node::Temporal(index) => Literal::Temporal(syntax.temporals[index as usize]),
        _ => return None,
    })
}

impl Literal {
    fn heap_bytes(&self) -> usize {
        match self {
            Literal::Text(text) => text.len(),
            _ => 0,
        }
    }

    fn value(&self) -> Value<'_> {
        match self {
            Literal::Null => Value::Null,
            Literal::Boolean(value) => Value::Boolean(*value),
            Literal::Number(value) => Value::Number(value.clone()),
            Literal::Text(text) => Value::String(Text::Borrowed(text)),
            Literal::Temporal(value) => Value::Temporal(*value),
        }
    }

    fn integer(&self) -> Option<i64> {
        match self {
            Literal::Number(number) => match number.as_small() {
                Some((mantissa, 0)) => i64::try_from(mantissa).ok(),
                _ => None,
            },
            _ => None,
        }
    }

    fn equality(&self, input: &Value<'_>) -> Equality {
        match (self, input) {
            (Literal::Number(number), Value::Number(input)) => (number == input).into(),
            _ => self.value().equality(input),
        }
    }
}

#[inline]
fn same_text(key: ShortKey, text: &str, (other_key, other): (ShortKey, &str)) -> bool {
    key == other_key
        && text.len() == other.len()
        && (text.len() <= SHORT_KEY_BYTES || same_long_text(text, other))
}

fn same_long_text(text: &str, other: &str) -> bool {
    budget::charge(text.len() / 8);
    text == other
}

#[inline]
fn accepts(kind: &Kind, input: &TestInput<'_, '_>) -> Option<bool> {
    match kind {
        Kind::Any => return Some(true),
        Kind::Integers { low, high, .. } => {
            if let Some(integer) = input.integer {
                return Some(*low <= integer && integer <= *high);
            }
        }
        Kind::Text(key, text) => {
            if let Some(input) = input.text {
                return Some(same_text(*key, text, input));
            }
        }
        Kind::Boolean(expected) => {
            if let Value::Boolean(input) = input.value {
                return Some(expected == input);
            }
        }
        Kind::AnyOf(kinds) => return any_of(kinds, input),
        _ => {}
    }
    accepts_other(kind, input)
}

/// Whether any of the tests passes. If none does, one null answer makes the result null.
fn any_of(kinds: &[Kind], input: &TestInput<'_, '_>) -> Option<bool> {
    budget::charge(4 * kinds.len());
    let mut answer = Some(false);
    for kind in kinds {
        let accepted = match (kind, input.text) {
            // Most alternatives are strings.
            (Kind::Text(key, text), Some(input)) => Some(same_text(*key, text, input)),
            _ => accepts_other(kind, input),
        };
        match accepted {
            Some(true) => return Some(true),
            Some(false) => {}
            None => answer = None,
        }
    }
    answer
}

fn accepts_other(kind: &Kind, input: &TestInput<'_, '_>) -> Option<bool> {
    budget::charge(12);
    match kind {
        Kind::Any => Some(true),
        Kind::Integers { low, high, general } => match input.integer {
            Some(integer) => Some(*low <= integer && integer <= *high),
            None => accepts_other(general, input),
        },
        Kind::Text(_, text) => match Value::String(Text::Borrowed(text)).equality(input.value) {
            Equality::Incomparable => None,
            equality => Some(equality == Equality::Equal),
        },
        Kind::Compare { operator, literal } => compared(*operator, literal, input.value),
        Kind::Equals(literal) => match literal.equality(input.value) {
            Equality::Equal => Some(true),
            Equality::Different => Some(false),
            Equality::Incomparable => None,
        },
        Kind::Interval(interval) => {
            let above = compare(input.value, &interval.start.value())?;
            let below = compare(input.value, &interval.end.value())?;
            let in_start = above == Ordering::Greater || (interval.start_closed && above == Ordering::Equal);
            let in_end = below == Ordering::Less || (interval.end_closed && below == Ordering::Equal);
            Some(in_start && in_end)
        }
        Kind::AnyOf(kinds) => any_of(kinds, input),
        Kind::Boolean(expected) => compared(Comparison::Equal, &Literal::Boolean(*expected), input.value),
        Kind::Not(kind) => accepts_other(kind, input).map(|accepted| !accepted),
    }
}

fn compared(operator: Comparison, literal: &Literal, input: &Value<'_>) -> Option<bool> {
    match operator {
        Comparison::Equal | Comparison::NotEqual => match literal.equality(input) {
            Equality::Incomparable => None,
            equality => Some((equality == Equality::Equal) == (operator == Comparison::Equal)),
        },
        order => compare(input, &literal.value()).map(|found| order.holds(found)),
    }
}
