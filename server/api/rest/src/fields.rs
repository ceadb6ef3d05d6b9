//! Field types shared by requests. Their errors contain [`FIELD`], which the body parser replaces with the field's name,
//! because only it knows the name.

use serde::de::{Deserialize, Deserializer, Error};
use serde_json::Value;
use serde_json::value::RawValue;
pub(crate) use tidemill_api::key::{FIELD, shown};
use utoipa::openapi::schema::{ObjectBuilder, SchemaType, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

/// Variables as a JSON object; empty for none.
#[derive(Debug, Default)]
pub(crate) struct Variables(pub(crate) String);

impl<'de> Deserialize<'de> for Variables {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text: Box<str> = Box::<RawValue>::deserialize(deserializer)?.into();
        match text.as_bytes().first() {
            Some(b'{') => Ok(Self(text.into())),
            Some(b'n') | None => Ok(Self::default()),
            Some(_) => Err(D::Error::custom("expected an object")),
        }
    }
}

impl PartialSchema for Variables {
    fn schema() -> RefOr<Schema> {
        ObjectBuilder::new().schema_type(Type::Object).description(Some("A JSON object.")).into()
    }
}

impl ToSchema for Variables {}

/// A string. As in Java's parsers, numbers and booleans are coerced.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct LenientText(pub(crate) Option<String>);

impl<'de> Deserialize<'de> for LenientText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        // An object or an array is refused unparsed, because it can take much memory.
        if json.get().starts_with(['{', '[']) {
            return Err(D::Error::custom("expected a string"));
        }
        match serde_json::from_str(json.get()).map_err(D::Error::custom)? {
            Value::Null => Ok(Self(None)),
            Value::String(text) => Ok(Self(Some(text))),
            other => Ok(Self(Some(other.to_string()))),
        }
    }
}

impl PartialSchema for LenientText {
    fn schema() -> RefOr<Schema> {
        let types = SchemaType::from_iter([Type::String, Type::Number, Type::Boolean, Type::Null]);
        ObjectBuilder::new().schema_type(types).into()
    }
}

impl ToSchema for LenientText {}

/// Declares a case-insensitive enumeration, in the order of Camunda's specification.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $word:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum $name { $($variant),+ }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let word = <String as serde::Deserialize>::deserialize(deserializer)?;
                $(if word.eq_ignore_ascii_case($word) {
                    return Ok(Self::$variant);
                })+
                Err($crate::fields::unknown_word(&word, &[$($word),+]))
            }
        }

        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                let text = utoipa::openapi::schema::Type::String;
                utoipa::openapi::ObjectBuilder::new().schema_type(text).enum_values(Some([$($word),+])).into()
            }
        }

        impl utoipa::ToSchema for $name {}
    };
}
pub(crate) use words;

/// The error for an unknown enumeration value.
pub(crate) fn unknown_word<E: Error>(word: &str, words: &[&str]) -> E {
    E::custom(format_args!(
        "Unexpected value '{}' for enum field '{FIELD}'. Use any of the following values: [{}]",
        shown(word),
        words.join(", ")
    ))
}
