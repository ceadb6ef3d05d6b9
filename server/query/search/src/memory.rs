//! Evaluates queries on JSON items in memory, with the same results as a store. A field's `source` names its property.

use serde_json::Value as Json;
use tidemill_record::pattern::matches;

use crate::value::parse_date;
use crate::{Condition, Field, Found, Item, Kind, Operator, Page, Query, Start, Test, Value};

/// Filters, sorts and pages a list. Its order breaks ties.
pub fn search(query: &Query, items: impl IntoIterator<Item = Json>) -> Page {
    page(query, (0..).zip(items).filter(|(_, item)| holds(&query.filter, item)))
}

/// Sorts and pages items that already match. Each comes with its key.
pub fn page(query: &Query, items: impl Iterator<Item = (i64, Json)>) -> Page {
    let mut collector = Collector::new(query);
    let total_items = items.map(|(key, item)| collector.push(Value::Integer(key), &item)).count() as u64;
    let mut page = collector.into_page();
    page.page.total_items = total_items;
    page
}

/// Whether an item meets a condition.
pub fn holds(condition: &Condition, item: &Json) -> bool {
    match condition {
        Condition::All(all) => all.iter().all(|condition| holds(condition, item)),
        Condition::Any(any) => any.iter().any(|condition| holds(condition, item)),
        Condition::Is(field, test) => passes(field.kind, &value_of(field, item), test),
        Condition::Variable(..) => unreachable!("lists in memory have no variables"),
    }
}

fn passes(kind: Kind, value: &Value, test: &Test) -> bool {
    let is_null = || kind.null().as_ref() == Some(value);
    match test {
        Test::Compare(Operator::Lt | Operator::Le, _) if is_null() => false,
        Test::Compare(operator, operand) => operator.accepts(value.cmp(operand)),
        Test::In(is_in, values) => values.contains(value) == *is_in,
        Test::Like(_) if matches!(kind, Kind::Text(true)) && is_null() => false,
        Test::Like(pattern) => matches!(value, Value::Text(text) if matches(pattern, text)),
        Test::Exists(exists) => is_null() != *exists,
    }
}

fn value_of(field: &Field, item: &Json) -> Value {
    let json = &item[field.source];
    let text = json.as_str().unwrap_or_default();
    let number = match field.kind {
        Kind::Text(_) => return Value::Text(text.to_owned()),
        Kind::Key => text.parse().ok(),
        Kind::Date => parse_date(text),
        Kind::Choice(names) => names.iter().find(|(_, name)| *name == text).map(|(number, _)| *number),
        Kind::Flag => json.as_bool().map(i64::from),
        _ => json.as_i64(),
    };
    Value::Integer(number.unwrap_or(0))
}

fn sort_value(field: &Field, item: &Json) -> Value {
    let value = value_of(field, item);
    let rank =
        |ranks: Vec<(i64, i64)>| ranks.into_iter().find(|(number, _)| value == Value::Integer(*number));
    field
        .kind
        .ranks()
        .map(rank)
        .map_or(value.clone(), |found| Value::Integer(found.map_or(0, |(_, rank)| rank)))
}

/// Collects the items of one page from matches that arrive in any order. It retains at most twice the page's offset and
/// limit.
pub struct Collector<'a> {
    query: &'a Query,
    items: Vec<Item>,
}

impl<'a> Collector<'a> {
    /// An empty collector.
    pub fn new(query: &'a Query) -> Self {
        Self { query, items: Vec::new() }
    }

    /// Adds a match with its unique key, unless it is on the other side of the page's cursor.
    pub fn push(&mut self, key: Value, item: &Json) {
        let query = self.query;
        let sort_key: Vec<Value> =
            query.sort.iter().map(|(field, _)| sort_value(field, item)).chain([key]).collect();
        if let Start::After(cursor) | Start::Before(cursor) = &query.page.start
            && query.compare(&sort_key, cursor).is_le()
        {
            return;
        }
        self.items.push(Item { sort_key, json: item.to_string() });
        if self.items.len() > 2 * self.capacity() {
            self.items.sort_by(|one, other| query.compare(&one.sort_key, &other.sort_key));
            self.items.truncate(self.capacity());
        }
    }

    /// Whether there are enough items for the page. This ends a scan whose matches arrive in scan order.
    pub fn is_full(&self) -> bool {
        self.items.len() >= self.capacity()
    }

    fn capacity(&self) -> usize {
        self.query.page.offset() + self.query.page.limit
    }

    /// The page, with a total of 0.
    pub fn into_page(self) -> Page {
        Page::merge(self.query, vec![Found { items: self.items, ..Found::default() }])
            .expect("the items are JSON")
    }
}
