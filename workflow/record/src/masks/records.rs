//! Hides masked variables in the JSON of a record.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::{MASKED_VALUE, Masks, Shown};
use crate::ValueType;

type Object<'a> = BTreeMap<String, &'a RawValue>;

/// Returns the record without the hidden values, or `None` if the whole record is about a variable that is left out.
///
/// # Errors
/// The text is not the JSON of a record.
pub fn apply(masks: &Masks, value_type: ValueType, json: &str) -> serde_json::Result<Option<String>> {
    let is_variable = matches!(value_type, ValueType::Variable | ValueType::VariableItem);
    if !is_variable {
        return if json.contains(r#""variables":{""#) {
            walk(masks, json).map(Some)
        } else {
            Ok(Some(json.to_owned()))
        };
    }
    let record: Object<'_> = serde_json::from_str(json)?;
    let variable: Object<'_> = serde_json::from_str(record["value"].get())?;
    match masks.of(&serde_json::from_str::<String>(variable["name"].get())?) {
        Shown::Whole => Ok(Some(json.to_owned())),
        Shown::LeftOut => Ok(None),
        // The value of a variable record is a string that contains JSON.
        Shown::Masked => replace_member(json, "value", |variable| {
            replace_member(variable, "value", |_| serde_json::to_string(MASKED_VALUE))
        })
        .map(Some),
    }
}

/// Replaces a member of a JSON object, if it exists. The others stay raw, so that numbers keep their digits.
///
/// # Errors
/// The text is not an object, or `replace` fails.
pub fn replace_member(
    json: &str,
    name: &str,
    replace: impl FnOnce(&str) -> serde_json::Result<String>,
) -> serde_json::Result<String> {
    let object: Object<'_> = serde_json::from_str(json)?;
    let Some(member) = object.get(name) else { return Ok(json.to_owned()) };
    let (replaced, mut object) = (replace(member.get())?, object);
    object.insert(name.to_owned(), serde_json::from_str(&replaced)?);
    serde_json::to_string(&object)
}

/// Masks every field `variables`, at any depth of the record. Users' values are copied as text, so numbers stay exact.
fn walk(masks: &Masks, json: &str) -> serde_json::Result<String> {
    if json.starts_with('[') {
        let items: Vec<&RawValue> = serde_json::from_str(json)?;
        let items: Vec<String> =
            items.iter().map(|item| walk(masks, item.get())).collect::<Result<_, _>>()?;
        return Ok(format!("[{}]", items.join(",")));
    }
    if !json.starts_with('{') {
        return Ok(json.to_owned());
    }
    let mut fields = BTreeMap::new();
    for (name, value) in serde_json::from_str::<Object<'_>>(json)? {
        let text = match name.as_str() {
            "variables" if value.get().starts_with('{') => document(masks, value.get())?,
            "customHeaders" => value.get().to_owned(),
            _ => walk(masks, value.get())?,
        };
        fields.insert(name, RawValue::from_string(text)?);
    }
    serde_json::to_string(&fields)
}

/// Hides the masked variables in a JSON object of variables.
///
/// # Errors
/// The text is not an object.
pub fn document(masks: &Masks, json: &str) -> serde_json::Result<String> {
    let (mut variables, masked): (Object<'_>, &RawValue) =
        (serde_json::from_str(json)?, serde_json::from_str(MASKED_VALUE)?);
    variables.retain(|name, value| {
        let shown = masks.of(name);
        if shown == Shown::Masked {
            *value = masked;
        }
        shown != Shown::LeftOut
    });
    serde_json::to_string(&variables)
}
