//! Keys: 64-bit integers, sent as decimal strings because JavaScript lacks such numbers.

use std::fmt;

use serde::de::{Deserializer, Error, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use utoipa::openapi::schema::{ObjectBuilder, SchemaType, Type};
use utoipa::{PartialSchema, ToSchema};

/// The placeholder for a field's name in an error. The body parser replaces it, because only it knows the name.
pub const FIELD: char = '\0';

/// Truncates client input for an error message.
pub fn shown(text: &str) -> String {
    text.chars().filter(|character| *character != FIELD).take(100).collect()
}

/// The message for an invalid key.
pub fn no_key(name: impl fmt::Display, value: &str) -> String {
    format!(
        "The provided {name} '{}' is not a valid key. Expected a numeric value. Did you pass an entity id instead of an \
         entity key?",
        shown(value)
    )
}

/// The key of an entity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Key(pub i64);

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

/// Text, or a number as clients of 8.6 sent it.
impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct TextOrNumber;
        impl Visitor<'_> for TextOrNumber {
            type Value = Key;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a key")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Key, E> {
                text.parse().map(Key).map_err(|_| E::custom(no_key(FIELD, text)))
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<Key, E> {
                Ok(Key(number))
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Key, E> {
                i64::try_from(number).map(Key).map_err(|_| E::custom(no_key(FIELD, &number.to_string())))
            }
        }
        deserializer.deserialize_any(TextOrNumber)
    }
}

impl PartialSchema for Key {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::schema::Schema> {
        let types = SchemaType::from_iter([Type::String, Type::Integer]);
        ObjectBuilder::new().schema_type(types).pattern(Some("^-?[0-9]+$")).into()
    }
}

impl ToSchema for Key {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_text_outside_and_may_come_as_numbers() {
        let check = |json: &str, key: i64| assert_eq!(serde_json::from_str::<Key>(json).unwrap(), Key(key));
        check("\"6755399441055995\"", 6_755_399_441_055_995);
        check("6755399441055995", 6_755_399_441_055_995);
        assert_eq!(serde_json::to_string(&Key(9_007_199_254_740_993)).unwrap(), "\"9007199254740993\"");
        assert!(serde_json::from_str::<Key>("\"order\"").is_err());
    }
}
