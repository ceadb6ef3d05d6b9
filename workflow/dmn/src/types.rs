//! Type checks of variables, parameters and results.

use crate::evaluation::{EvalError, EvalResult, Evaluation};
use crate::limits::{MESSAGE_VALUE_CHARS_MAX, TYPE_DEPTH_MAX};
use tidemill_feel::budget;
use tidemill_feel::temporal::{LocalDateTime, LocalTime, Temporal};
use tidemill_feel::{Context, Entries, Evaluator, List, Scope, Text, TypeName, Value, Zone};
use tidemill_model::dmn::ItemDefinition;

/// The type names that Zeebe checks.
const REFERENCE: [(&str, TypeName); 8] = [
    ("string", TypeName::String),
    ("number", TypeName::Number),
    ("boolean", TypeName::Boolean),
    ("time", TypeName::Time),
    ("date", TypeName::Date),
    ("dateTime", TypeName::DateTime),
    ("dayTimeDuration", TypeName::DaysTime),
    ("yearMonthDuration", TypeName::YearsMonths),
];

/// Further type names of the standard.
const STANDARD: [(&str, TypeName); 6] = [
    ("date and time", TypeName::DateTime),
    ("days and time duration", TypeName::DaysTime),
    ("years and months duration", TypeName::YearsMonths),
    ("context", TypeName::Context),
    ("list", TypeName::List),
    ("function", TypeName::Function),
];

impl<'a> Evaluation<'a, '_> {
    /// Converts a result to its type. A value that does not conform is an error, or null by the standard.
    pub fn result(&self, feel: &mut Evaluator, value: Value<'a>, type_ref: Option<&str>) -> EvalResult<'a> {
        let Some(type_ref) = type_ref else { return Ok(value) };
        match self.conform(feel, value, type_ref) {
            Err(_) if self.is_standard() => Ok(Value::Null),
            conformed => conformed.map_err(EvalError),
        }
    }

    /// Converts a result to the type of its logic, which Zeebe ignores.
    pub fn result_of_logic(
        &self,
        feel: &mut Evaluator,
        value: Value<'a>,
        type_ref: Option<&str>,
    ) -> EvalResult<'a> {
        self.result(feel, value, type_ref.filter(|_| self.is_standard()))
    }

    /// Converts a value to a type if the standard defines a conversion. The error describes why it does not conform.
    /// Null conforms to all types.
    pub(crate) fn conform(
        &self,
        feel: &mut Evaluator,
        value: Value<'a>,
        type_ref: &str,
    ) -> Result<Value<'a>, String> {
        self.conform_at(feel, value, type_ref, 0)
    }

    fn conform_at(
        &self,
        feel: &mut Evaluator,
        value: Value<'a>,
        type_ref: &str,
        depth: u32,
    ) -> Result<Value<'a>, String> {
        if value.is_null() || depth > TYPE_DEPTH_MAX {
            return Ok(value);
        }
        budget::spend(1);
        let standard = if self.is_standard() { &STANDARD[..] } else { &[] };
        let mut known = REFERENCE.iter().chain(standard);
        if let Some((_, expected)) = known.find(|(name, _)| *name == type_ref) {
            return convert_to_built_in(*expected, value).map_err(|found| mismatch(type_ref, &found));
        }
        match self.program.item_definition(type_ref) {
            Some(definition) if self.is_standard() => self.conform_item(feel, value, definition, depth + 1),
            _ => Ok(value),
        }
    }

    fn conform_item(
        &self,
        feel: &mut Evaluator,
        value: Value<'a>,
        definition: &'a ItemDefinition,
        depth: u32,
    ) -> Result<Value<'a>, String> {
        if value.is_null() || depth > TYPE_DEPTH_MAX {
            return Ok(value);
        }
        budget::spend(1);
        if !definition.is_collection {
            return match &value {
                Value::List(list) if list.len() == 1 && !self.is_list(definition, depth) => {
                    let item = list.items()[0].clone();
                    self.conform_member(feel, item, definition, depth)
                }
                _ => self.conform_member(feel, value, definition, depth),
            };
        }
        let items = match &value {
            Value::List(list) => list.items(),
            // A single value is converted to a list.
            _ => vec![value].into(),
        };
        budget::spend(items.len());
        let members = items.iter().map(|item| self.conform_member(feel, item.clone(), definition, depth));
        let members: Result<Vec<_>, _> = members.collect();
        Ok(Value::List(List::from(members?)))
    }

    /// Whether values of the type are lists.
    fn is_list(&self, definition: &ItemDefinition, depth: u32) -> bool {
        let inner = definition.type_ref.as_deref();
        definition.is_collection
            || inner == Some("list")
            || (depth <= TYPE_DEPTH_MAX
                && inner
                    .and_then(|name| self.program.item_definition(name))
                    .is_some_and(|inner| self.is_list(inner, depth + 1)))
    }

    /// Converts a value to the type of an item, also if the type is a collection.
    fn conform_member(
        &self,
        feel: &mut Evaluator,
        value: Value<'a>,
        definition: &'a ItemDefinition,
        depth: u32,
    ) -> Result<Value<'a>, String> {
        if value.is_null() {
            return Ok(value);
        }
        let value = match &definition.type_ref {
            Some(type_ref) => self.conform_at(feel, value, type_ref, depth + 1)?,
            None if definition.components.is_empty() => value,
            None => self.conform_components(feel, value, definition, depth)?,
        };
        let Some(allowed) = &definition.allowed_values else { return Ok(value) };
        // The tests can call a function that checks types again, so the levels of this check count too.
        if !feel.descend(depth) {
            return Err("the decision is nested too deep".into());
        }
        let answer = feel.tests_within(allowed, value.clone(), self.feel_context(&Scope::new()));
        feel.ascend(depth);
        match answer {
            Ok(Value::Boolean(true)) => Ok(value),
            _ => Err(mismatch(&definition.name, &value)),
        }
    }

    /// Converts the components of a context. Other entries are kept.
    fn conform_components(
        &self,
        feel: &mut Evaluator,
        value: Value<'a>,
        definition: &'a ItemDefinition,
        depth: u32,
    ) -> Result<Value<'a>, String> {
        let Value::Context(context) = &value else { return Err(mismatch(&definition.name, &value)) };
        let mut entries = Entries::default();
        for (key, entry) in context.entries() {
            entries.insert(key, entry);
        }
        for component in &definition.components {
            let Some(entry) = context.get(&component.name) else {
                return Err(mismatch(&definition.name, &value));
            };
            let entry = self.conform_item(feel, entry, component, depth + 1)?;
            entries.insert(Text::Borrowed(&component.name), entry);
        }
        Ok(Value::Context(Context::from(entries)))
    }
}

/// `instance of` with a type of the model. There are no conversions, and allowed values are ignored.
impl<'a> Evaluation<'a, '_> {
    pub fn is_instance_at(&self, value: &Value<'a>, type_name: &str, depth: u32) -> bool {
        budget::spend(1);
        if type_name == "Any" {
            return true;
        }
        if let Some((_, expected)) = REFERENCE.iter().chain(&STANDARD).find(|(name, _)| *name == type_name) {
            return expected.accepts(value);
        }
        let Some(definition) = self.program.item_definition(type_name) else { return false };
        self.is_item(value, definition, depth + 1)
    }

    fn is_item(&self, value: &Value<'a>, definition: &ItemDefinition, depth: u32) -> bool {
        budget::spend(1);
        match value {
            _ if depth > TYPE_DEPTH_MAX => false,
            Value::List(list) if definition.is_collection => {
                budget::charge(2 * list.len());
                list.items().iter().all(|item| item.is_null() || self.is_member(item, definition, depth))
            }
            _ if definition.is_collection => false,
            value => self.is_member(value, definition, depth),
        }
    }

    fn is_member(&self, value: &Value<'a>, definition: &ItemDefinition, depth: u32) -> bool {
        if let Some(type_ref) = &definition.type_ref {
            return self.is_instance_at(value, type_ref, depth + 1);
        }
        let Value::Context(context) = value else { return false };
        let has = |component: &ItemDefinition| {
            let entry = context.get(&component.name);
            entry.is_some_and(|entry| entry.is_null() || self.is_item(&entry, component, depth + 1))
        };
        !definition.components.is_empty() && definition.components.iter().all(has)
    }
}

/// Converts a value to a built-in type, or returns it as error.
fn convert_to_built_in(expected: TypeName, value: Value<'_>) -> Result<Value<'_>, Value<'_>> {
    if expected.accepts(&value) {
        return Ok(value);
    }
    match (&value, expected) {
        (Value::List(list), _) if list.len() == 1 => {
            let item = list.items()[0].clone();
            if expected.accepts(&item) { Ok(item) } else { Err(value) }
        }
        (_, TypeName::List) => Ok(Value::List(List::from(vec![value]))),
        // A date is converted to its midnight in UTC.
        (Value::Temporal(Temporal::Date(date)), TypeName::DateTime) => {
            let midnight = LocalDateTime { date: *date, time: LocalTime::MIDNIGHT };
            midnight
                .at_zone(Zone::Offset(0))
                .map_or(Err(Value::Null), |zoned| Ok(Value::Temporal(Temporal::ZonedDateTime(zoned))))
        }
        _ => Err(value),
    }
}

fn mismatch(type_name: &str, found: &Value<'_>) -> String {
    budget::charge(4 * budget::STEP + type_name.len());
    format!("expected '{type_name}' but found '{}'", shown(found))
}

/// Formats a value for messages: strings in quotes, long values shortened.
pub(crate) fn shown(value: &Value<'_>) -> String {
    let text = match value {
        Value::String(text) => format!("\"{}\"", &**text),
        other => other.to_string(),
    };
    budget::charge(text.len() / 2 + 4 * text.len().min(MESSAGE_VALUE_CHARS_MAX));
    if text.chars().nth(MESSAGE_VALUE_CHARS_MAX).is_none() {
        return text;
    }
    text.chars().take(MESSAGE_VALUE_CHARS_MAX).chain("…".chars()).collect()
}
