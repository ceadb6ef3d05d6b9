//! Items as JSON, with the types that clients of Camunda expect.

use serde::ser::{Error, SerializeMap};
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use tidemill_search::{Entity, Kind, SearchError, Value, rfc3339};

/// Renders an item from the values of its returned fields, without the constant ones.
pub fn item(entity: &Entity, values: &[Value]) -> Result<String, SearchError> {
    serde_json::to_string(&Row(entity, values)).map_err(SearchError::storage)
}

struct Row<'a>(&'a Entity, &'a [Value]);

impl Serialize for Row<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let raw = |text| serde_json::from_str::<&RawValue>(text).map_err(S::Error::custom);
        let (mut map, mut values) = (serializer.serialize_map(None)?, self.1.iter());
        for field in self.0.fields.iter().filter(|field| field.is_returned) {
            map.serialize_key(field.name)?;
            if let Kind::Constant(json) = field.kind {
                map.serialize_value(raw(json)?)?;
                continue;
            }
            match (field.kind, values.next().expect("each field has a value")) {
                (Kind::Text(false), Value::Text(text)) => map.serialize_value(text),
                (Kind::Key, Value::Integer(0)) if field.has_placeholder => map.serialize_value("-1"),
                (kind, value) if kind.null().as_ref() == Some(value) => map.serialize_value(&()),
                (Kind::Key, Value::Integer(key)) => map.serialize_value(&key.to_string()),
                (Kind::Date, Value::Integer(time_ms)) => map.serialize_value(&rfc3339(*time_ms)),
                (Kind::Flag, Value::Integer(flag)) => map.serialize_value(&(*flag != 0)),
                (Kind::Choice(names), Value::Integer(number)) => map.serialize_value(
                    names.iter().find(|(known, _)| known == number).map_or("UNKNOWN", |(_, name)| name),
                ),
                (Kind::Json(empty), Value::Text(text)) => {
                    map.serialize_value(raw(if text.is_empty() { empty } else { text })?)
                }
                (_, value) => map.serialize_value(value),
            }?;
        }
        assert!(values.next().is_none(), "each value has a field");
        map.end()
    }
}
