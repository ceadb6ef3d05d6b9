//! The arguments of a tool call. They stay JSON text, so that the numbers in variables keep all their digits.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;
use tidemill_core::limits::SMALL_REQUEST_BYTES;
use tidemill_dispatch::JsonSize;
use tidemill_search::{Entity, Kind, parse_key};

use crate::api::Problem;

/// The members of a JSON object, except those that are null.
#[derive(Debug, Default)]
pub(crate) struct Arguments(BTreeMap<String, Box<RawValue>>);

impl Arguments {
    /// Extracts the arguments from a `tools/call` message.
    pub(crate) fn of_message(message: &[u8]) -> Result<Self, Problem> {
        Self::parse("The message", message)?.take_object("params")?.take_object("arguments")
    }

    fn parse(name: &str, json: &[u8]) -> Result<Self, Problem> {
        let mut members: BTreeMap<String, Box<RawValue>> = serde_json::from_slice(json)
            .map_err(|_| Problem::invalid(format!("{name} must be an object.")))?;
        members.retain(|_, value| value.get() != "null");
        Ok(Self(members))
    }

    /// Refuses arguments that are not among a schema's `properties`.
    pub(crate) fn check_names(&self, properties: &Value) -> Result<(), Problem> {
        let Some(unknown) = self.0.keys().find(|name| properties.get(name.as_str()).is_none()) else {
            return Ok(());
        };
        let known: Vec<&str> =
            properties.as_object().into_iter().flatten().map(|(name, _)| &**name).collect();
        Err(Problem::invalid(format!(
            "Unknown argument '{unknown:.100}'. Use any of [{}].",
            known.join(", ")
        )))
    }

    /// Removes an argument that is an object. A missing one counts as empty.
    pub(crate) fn take_object(&mut self, name: &str) -> Result<Self, Problem> {
        self.0
            .remove(name)
            .map_or_else(|| Ok(Self::default()), |json| Self::parse(name, json.get().as_bytes()))
    }

    /// Removes a required key, which may be a string or a number.
    pub(crate) fn take_key(&mut self, name: &str) -> Result<i64, Problem> {
        let json = self.0.remove(name).ok_or_else(|| Problem::invalid(format!("No {name} provided.")))?;
        parse_key(name, json.get().trim_matches('"')).map_err(|error| Problem::invalid(error.to_string()))
    }

    /// Removes an optional boolean.
    pub(crate) fn take_flag(&mut self, name: &str) -> Result<Option<bool>, Problem> {
        let flag = self.0.remove(name).map(|json| json.get().parse()).transpose();
        flag.map_err(|_| Problem::invalid(format!("{name} must be true or false.")))
    }

    /// Whether an argument is missing or a blank string.
    pub(crate) fn is_blank(&self, name: &str) -> bool {
        let is_blank = |json: &str| serde_json::from_str::<String>(json).is_ok_and(|it| it.trim().is_empty());
        self.0.get(name).is_none_or(|json| is_blank(json.get()))
    }

    /// Adds a string argument if it is missing.
    pub(crate) fn set_default(&mut self, name: &str, text: &str) {
        self.0
            .entry(name.to_owned())
            .or_insert_with(|| serde_json::value::to_raw_value(text).expect("a string is JSON"));
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// The remaining arguments as a request body.
    pub(crate) fn into_body(self) -> Vec<u8> {
        serde_json::to_vec(&self.0).expect("the values are JSON")
    }

    /// The remaining arguments as the body of a search. The search route reports anything that is invalid.
    pub(crate) fn into_search(self, entity: &Entity) -> Result<Vec<u8>, Problem> {
        let body = self.into_body();
        JsonSize::of(&body, &[])
            .check()
            .map_err(|limit| Problem::invalid(format!("The search has {limit}.")))?;
        let mut search: Value = serde_json::from_slice(&body)
            .map_err(|error| Problem::invalid(format!("Failed to read the search: {error}")))?;
        if let Some(filter) = search.get_mut("filter") {
            convert_date_ranges(entity, filter)?;
        }
        let orders = search.get_mut("sort").and_then(Value::as_array_mut).into_iter().flatten();
        for name in orders.filter_map(|order| order.get_mut("field")) {
            // Camunda's tools spell `creationTime` as `CREATION_TIME`.
            let letters = name.as_str().unwrap_or_default().replace('_', "");
            if let Some(field) = entity.fields.iter().find(|field| field.name.eq_ignore_ascii_case(&letters))
            {
                *name = field.name.into();
            }
        }
        Ok(search.to_string().into_bytes())
    }
}

/// A large message with its arguments emptied. rmcp would parse them, which can take a hundred times their size.
pub(crate) fn without_arguments(message: &[u8]) -> Option<Vec<u8>> {
    fn member<'a>(json: &'a [u8], name: &str) -> Option<&'a [u8]> {
        let members: BTreeMap<String, &RawValue> = serde_json::from_slice(json).ok()?;
        members.get(name).map(|value| value.get().as_bytes())
    }
    if message.len() <= SMALL_REQUEST_BYTES {
        return None;
    }
    let arguments = member(member(message, "params")?, "arguments").filter(|it| it.starts_with(b"{"))?;
    let start = arguments.as_ptr().addr() - message.as_ptr().addr();
    Some([&message[..start], b"{}", &message[start + arguments.len()..]].concat())
}

/// Replaces `from` and `to` in conditions on dates by the operators of the search API.
fn convert_date_ranges(entity: &Entity, filter: &mut Value) -> Result<(), Problem> {
    for (name, condition) in filter.as_object_mut().into_iter().flatten() {
        let is_date = entity.field(name).is_some_and(|field| matches!(field.kind, Kind::Date));
        match condition {
            Value::Array(alternatives) if name == "$or" => {
                alternatives.iter_mut().try_for_each(|filter| convert_date_ranges(entity, filter))?;
            }
            Value::Object(range) if is_date => {
                for (bound, operator) in [("from", "$gte"), ("to", "$lt")] {
                    if let Some(date) = range.remove(bound).filter(|date| !date.is_null())
                        && range.insert(operator.to_owned(), date).is_some()
                    {
                        return Err(Problem::invalid(format!(
                            "{name} cannot have both {bound} and {operator}."
                        )));
                    }
                }
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_digits_and_nulls_are_dropped() {
        let message = br#"{"params": {"arguments": {"key": "9007199254740993", "tenantId": null,
            "variables": {"total": 0.10000000000000000001}}}}"#;
        let mut arguments = Arguments::of_message(message).expect("the message is valid");
        assert_eq!(arguments.take_key("key").ok(), Some(9_007_199_254_740_993));
        assert!(arguments.take_key("key").is_err(), "it was removed");
        assert_eq!(arguments.into_body(), br#"{"variables":{"total": 0.10000000000000000001}}"#);
        assert!(Arguments::of_message(br#"{"params": {"arguments": []}}"#).is_err());
    }
}
