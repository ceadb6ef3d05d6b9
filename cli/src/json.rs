//! JSON output. `--output json` wraps the result of every command in the same envelope, with keys as strings:
//!
//! ```text
//! {"ok": true, "data": {...}, "error": null}
//! {"ok": false, "data": null, "error": {"code": "NOT_FOUND", "message": "..."}}
//! ```
//!
//! A command can fail after it has produced a result, so the envelope is printed only when the command has finished.

use std::sync::{Mutex, MutexGuard, OnceLock};

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgMatches, Command, ValueEnum};
use serde::de::{Deserialize, DeserializeOwned, Deserializer};
use serde_json::{Value, json};
use tidemill_core::background::locked;
use tidemill_record::{KEY_TEXT_SUFFIX, is_key_name};

use crate::error::code_name;
use crate::{CliError, output};

/// Heading of the output options in `--help`.
pub const HEADING: &str = "Output";
/// Fields that hold user data, in which any name may occur.
const USER_DATA: [&str; 2] = ["value", "customHeaders"];

/// The output format of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Tables and sentences
    Text,
    /// One JSON object per line, with the fields `ok`, `data` and `error`
    Json,
}

/// The contents of the final envelope.
enum Pending {
    Nothing,
    Data(Value),
    /// The command prints one envelope per event, so only an error adds a final one.
    Stream,
}

static FORMAT: OnceLock<Format> = OnceLock::new();
static PENDING: Mutex<Pending> = Mutex::new(Pending::Nothing);

fn pending() -> MutexGuard<'static, Pending> {
    locked(&PENDING)
}

/// Adds `--output` to a command that prints a result.
pub fn with_options(command: Command) -> Command {
    let output = Arg::new("output")
        .long("output")
        .value_name("FORMAT")
        .value_parser(clap::value_parser!(Format))
        .default_value("text")
        .help("Output format")
        .help_heading(HEADING);
    command.arg(output)
}

/// Makes the error for an unknown `--json` name the right option.
pub fn with_hint(mut error: clap::Error) -> clap::Error {
    if matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(name)) if name == "--json") {
        error.remove(ContextKind::Suggested);
        error.insert(ContextKind::SuggestedArg, ContextValue::String("--output json".to_owned()));
    }
    error
}

impl Format {
    /// The format that the command line selects. `tidemill sinks` accepts the option before and after its subcommand.
    pub fn of(matches: &ArgMatches) -> Self {
        match matches.try_get_one("output") {
            Ok(Some(Self::Json)) => Self::Json,
            _ => matches.subcommand().map_or(Self::Text, |(_, inner)| Self::of(inner)),
        }
    }

    /// The format of an error that occurs before the command line has been parsed.
    pub fn of_unparsed(words: impl Iterator<Item = std::ffi::OsString>) -> Self {
        let words: Vec<_> = words.take_while(|word| word != "--").collect();
        let is_json = words.iter().any(|word| word == "--output=json")
            || words.windows(2).any(|pair| pair[0] == "--output" && pair[1] == "json");
        if is_json { Self::Json } else { Self::Text }
    }

    /// Makes this the format of the process. Only the first call has an effect.
    pub fn select(self) {
        let _ = FORMAT.set(self);
    }
}

/// Whether `--output json` was given.
pub fn is_requested() -> bool {
    FORMAT.get() == Some(&Format::Json)
}

/// Prints the result of the command. In an envelope, an array becomes the field `items`.
pub fn print(result: Value) {
    let data = if result.is_array() { json!({"items": result}) } else { result };
    *pending() = Pending::Data(with_string_keys(data));
}

/// Puts a result without keys into the envelope unchanged, whatever its fields are called.
pub fn print_verbatim(data: Value) {
    *pending() = Pending::Data(data);
}

/// Declares that the command prints events instead of one result.
pub fn start_stream() {
    *pending() = Pending::Stream;
}

/// Prints one event of a stream in an envelope.
pub fn print_event(event: Value) {
    output::write_line(&json!({"ok": true, "data": with_string_keys(event), "error": null}).to_string());
}

/// Prints one record of a stream in an envelope. Unlike in other documents, a record's `value` is not user data.
pub fn print_record(mut record: Value) {
    if let Some(value) = record.get_mut("value") {
        *value = with_string_keys(value.take());
    }
    print_event(record);
}

/// Prints the final envelope, if `--output json` was given.
pub fn finish(error: Option<&CliError>) {
    if !is_requested() {
        return;
    }
    let data = match (std::mem::replace(&mut *pending(), Pending::Nothing), error) {
        (Pending::Data(data), _) => data,
        (_, Some(_)) => Value::Null,
        (Pending::Nothing, None) => json!({}),
        (Pending::Stream, None) => return,
    };
    let details = error.map(|error| json!({"code": code_name(error.code()), "message": error.to_string()}));
    output::write_line(&json!({"ok": error.is_none(), "data": data, "error": details}).to_string());
}

/// Converts all keys in a document to strings, and removes the fields that repeat them as text.
fn with_string_keys(document: Value) -> Value {
    let fields = match document {
        Value::Array(items) => return items.into_iter().map(with_string_keys).collect(),
        Value::Object(fields) => fields,
        other => return other,
    };
    let is_duplicate = |name: &str| name.strip_suffix(KEY_TEXT_SUFFIX).is_some_and(is_key_name);
    let convert = |(name, value): (String, Value)| {
        let is_user_data = USER_DATA.contains(&&*name) || (name == "variables" && value.is_object());
        let value = match is_user_data {
            true => value,
            false if is_key_name(&name) => key_text(value),
            false => with_string_keys(value),
        };
        (name, value)
    };
    Value::Object(fields.into_iter().filter(|(name, _)| !is_duplicate(name)).map(convert).collect())
}

/// Converts a key or a list of keys. The broker writes -1 for a key that is absent.
fn key_text(value: Value) -> Value {
    match value {
        Value::Array(keys) => keys.into_iter().map(key_text).collect(),
        _ if value == -1 || value == "-1" => Value::Null,
        Value::Number(key) => Value::String(key.to_string()),
        other => other,
    }
}

/// Renames fields of an object, to replace the names of the gRPC API with those of the REST API.
pub fn renamed(mut object: Value, names: &[(&str, &str)]) -> Value {
    if let Some(fields) = object.as_object_mut() {
        for (old, new) in names {
            let value = fields.remove(*old);
            fields.extend(value.map(|value| ((*new).to_owned(), value)));
        }
    }
    object
}

/// A parsed response with its original JSON, which is printed with the fields that this release does not know.
#[derive(Debug, Default)]
pub struct Received<T> {
    pub json: Value,
    pub body: T,
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Received<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        Ok(Self { body: T::deserialize(&json).map_err(serde::de::Error::custom)?, json })
    }
}

/// Prints a response if JSON was requested. Otherwise, returns its body.
pub fn print_or_take<T>(response: Received<T>) -> Option<T> {
    if !is_requested() {
        return Some(response.body);
    }
    print(response.json);
    None
}

/// The name of a field of a search entity's items. It fails to compile if there is no such field.
macro_rules! field {
    ($entity:ident, $name:literal) => {
        const { tidemill_search::entity::$entity.returned($name) }
    };
}
pub(crate) use field;

/// Reads a key, which the REST API returns as a string and the state queries as a number.
pub fn key_of(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: i64 = 9_007_199_254_740_993;

    #[test]
    fn keys_become_strings_but_user_data_stays() {
        let user_data = json!({"orderKey": 5, "key": -1, "keyText": "mine"});
        let document = json!({
            "key": KEY, "keyText": "9007199254740993", "jobKey": -1, "version": 3, "correlationKey": "-1",
            "elementInstancePath": [[1, 2]], "dueDateText": "today", "customHeaders": user_data,
            "nested": [{"scopeKey": 7, "variables": user_data}],
            "variables": [{"scopeKey": 8, "value": user_data}],
        });
        let expected = json!({
            "key": "9007199254740993", "jobKey": null, "version": 3, "correlationKey": "-1",
            "elementInstancePath": [["1", "2"]], "dueDateText": "today", "customHeaders": user_data,
            "nested": [{"scopeKey": "7", "variables": user_data}],
            "variables": [{"scopeKey": "8", "value": user_data}],
        });
        assert_eq!(with_string_keys(document), expected);
    }

    #[test]
    fn the_format_is_found_in_an_invalid_command_line() {
        let format = |line: &str| Format::of_unparsed(line.split(' ').map(Into::into));
        assert_eq!(format("tidemill cancel x --output json"), Format::Json);
        assert_eq!(format("tidemill cancel --output=json x"), Format::Json);
        assert_eq!(format("tidemill worker --exec p -- --output json"), Format::Text);
    }
}
