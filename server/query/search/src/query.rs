//! A parsed search: filter, sort order and page.

use crate::{Entity, Field, Kind, Value};

/// A parsed search.
#[derive(Clone, Debug)]
pub struct Query {
    /// The searched entity.
    pub entity: &'static Entity,
    /// The condition that items must meet.
    pub filter: Condition,
    /// The values of the fields that are [parameters](Field::is_parameter).
    pub(crate) parameters: Vec<(&'static str, Value)>,
    /// The sort fields. The entity's key breaks ties.
    pub sort: Vec<(&'static Field, Order)>,
    /// The requested page.
    pub page: PageRequest,
}

/// A filter, or a part of one.
#[derive(Debug, Clone)]
pub enum Condition {
    /// A conjunction.
    All(Vec<Condition>),
    /// A disjunction.
    Any(Vec<Condition>),
    /// A field passes a test.
    Is(&'static Field, Test),
    /// A variable with this name passes all tests. The first member is the SQL of [`Kind::Variables`].
    Variable(&'static str, String, Vec<Test>),
}

/// A test of one value.
#[derive(Debug, Clone, PartialEq)]
pub enum Test {
    /// A comparison. A missing date is neither earlier nor later than another.
    Compare(Operator, Value),
    /// The value is one of these (true), or none of them (false).
    In(bool, Vec<Value>),
    /// The value matches a [pattern](tidemill_record::pattern).
    Like(String),
    /// The value is not null (true), or is null (false).
    Exists(bool),
}

/// A comparison operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are the usual ones")]
pub enum Operator {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
}

impl Operator {
    /// Whether it needs values that have an order.
    pub fn is_ordering(self) -> bool {
        !matches!(self, Self::Eq | Self::Ne)
    }

    /// Whether it accepts a value with this order relative to the operand.
    pub fn accepts(self, order: std::cmp::Ordering) -> bool {
        match self {
            Self::Eq => order.is_eq(),
            Self::Ne => order.is_ne(),
            Self::Lt => order.is_lt(),
            Self::Le => order.is_le(),
            Self::Gt => order.is_gt(),
            Self::Ge => order.is_ge(),
        }
    }
}

/// A sort direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The lowest value first.
    Ascending,
    /// The highest value first.
    Descending,
}

/// The start of a page.
#[derive(Debug, Clone, PartialEq)]
pub enum Start {
    /// After this many items.
    Offset(usize),
    /// After the item with this sort key.
    After(Vec<Value>),
    /// The page ends before the item with this sort key.
    Before(Vec<Value>),
}

/// The requested part of the matching items.
#[derive(Debug, Clone, PartialEq)]
pub struct PageRequest {
    /// The start.
    pub start: Start,
    /// The largest number of items.
    pub limit: usize,
}

impl PageRequest {
    /// The number of items that are skipped.
    pub fn offset(&self) -> usize {
        if let Start::Offset(offset) = self.start { offset } else { 0 }
    }
}

impl Query {
    /// A query for the item whose field has this value.
    pub fn one(entity: &'static Entity, field: &str, value: Value) -> Self {
        let (filter, page) = (Condition::All(Vec::new()), PageRequest { start: Start::Offset(0), limit: 1 });
        let query = Self { entity, filter, parameters: Vec::new(), sort: Vec::new(), page };
        query.and(field, Test::Compare(Operator::Eq, value))
    }

    /// Adds a test to the filter.
    #[must_use]
    pub fn and(mut self, field: &str, test: Test) -> Self {
        let field = self.entity.field(field).expect("the entity has the field");
        self.filter = Condition::All(
            self.filter.conjuncts().iter().cloned().chain([Condition::Is(field, test)]).collect(),
        );
        self
    }

    pub(crate) fn parameter(&self, name: &str) -> Option<&Value> {
        self.parameters.iter().find(|(known, _)| *known == name).map(|(_, value)| value)
    }

    /// Whether each value of a sort key ascends in scan order. A page before a cursor is scanned backwards.
    pub fn scan_directions(&self) -> impl Iterator<Item = bool> {
        let is_reversed = matches!(self.page.start, Start::Before(_));
        let orders = self.sort.iter().map(|(_, order)| *order).chain([Order::Ascending]);
        orders.map(move |order| (order == Order::Ascending) != is_reversed)
    }

    /// Compares two sort keys in scan order.
    pub fn compare(&self, one: &[Value], other: &[Value]) -> std::cmp::Ordering {
        let pairs = one.iter().zip(other).zip(self.scan_directions());
        let mut orders =
            pairs.map(|((one, other), ascends)| if ascends { one.cmp(other) } else { other.cmp(one) });
        orders.find(|order| order.is_ne()).unwrap_or(std::cmp::Ordering::Equal)
    }
}

impl Condition {
    /// The conditions that must all hold.
    pub fn conjuncts(&self) -> &[Self] {
        if let Self::All(all) = self { all } else { std::slice::from_ref(self) }
    }

    /// Whether the filter has no criterion, so that it matches everything.
    pub fn is_empty(&self) -> bool {
        self.conjuncts().is_empty()
    }

    /// Whether an alternative, at any depth, has no criterion. It would make the other alternatives irrelevant.
    pub fn has_empty_alternative(&self) -> bool {
        self.conjuncts().iter().any(|condition| match condition {
            Self::Any(any) => {
                any.iter().any(|alternative| alternative.is_empty() || alternative.has_empty_alternative())
            }
            _ => false,
        })
    }

    /// The fields that the filter limits to a list of values.
    fn required(&self) -> impl Iterator<Item = (&'static Field, &[Value])> {
        self.conjuncts().iter().filter_map(|condition| match condition {
            Self::Is(field, Test::Compare(Operator::Eq, value)) => {
                Some((*field, std::slice::from_ref(value)))
            }
            Self::Is(field, Test::In(true, values)) => Some((*field, &values[..])),
            _ => None,
        })
    }

    /// The only value that the filter allows for a field, if there is one.
    pub fn required_value(&self, name: &str) -> Option<&Value> {
        self.required()
            .find(|(field, values)| field.name == name && values.len() == 1)
            .map(|(_, values)| &values[0])
    }

    /// The only values that the filter allows for a field, if it lists them.
    pub fn required_values(&self, name: &str) -> Option<&[Value]> {
        self.required().find(|(field, _)| field.name == name).map(|(_, values)| values)
    }

    /// The keys that the filter requires. Each of them identifies a partition, and thus a topic.
    pub fn required_keys(&self) -> impl Iterator<Item = i64> {
        let values = self
            .required()
            .filter(|(field, _)| matches!(field.kind, Kind::Key))
            .flat_map(|(_, values)| values);
        values.filter_map(|value| if let Value::Integer(key) = value { Some(*key) } else { None })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::entity::PROCESS_INSTANCES;

    fn filter(json: &serde_json::Value) -> Condition {
        Query::with_filter(&PROCESS_INSTANCES, json, "filter").unwrap().filter
    }

    #[test]
    fn empty_values_are_not_criteria() {
        for json in [
            json!({}),
            json!({"processInstanceKey": null, "state": {}}),
            json!({"$or": [], "variables": [], "tags": []}),
            json!({"processInstanceKey": {"$notIn": []}}),
        ] {
            assert!(filter(&json).is_empty(), "{json}");
        }
        for json in [
            json!({"state": "ACTIVE", "$or": []}),
            json!({"hasIncident": false}),
            json!({"processInstanceKey": {"$in": []}}),
            json!({"$or": [{"elementId": "a"}]}),
        ] {
            assert!(!filter(&json).is_empty() && !filter(&json).has_empty_alternative(), "{json}");
        }
        for empty in [json!({}), json!(null), json!({"elementId": null}), json!({"$or": [{}]})] {
            let json = json!({"state": "ACTIVE", "$or": [{"elementId": "a"}, empty]});
            assert!(filter(&json).has_empty_alternative(), "{json}");
        }
    }

    #[test]
    fn only_required_keys_choose_a_topic() {
        let json = json!({"parentProcessInstanceKey": "1", "processDefinitionKey": {"$eq": "2", "$neq": "8"},
            "processInstanceKey": {"$in": ["3", 4]}, "elementId": "7", "$or": [{"processInstanceKey": "6"}]});
        assert_eq!(filter(&json).required_keys().collect::<Vec<_>>(), [1, 2, 3, 4]);
    }
}
