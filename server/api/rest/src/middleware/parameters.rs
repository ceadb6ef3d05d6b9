//! Refuses a change whose parameter would be ignored because of its spelling or its place. A dry run that is ignored would
//! make the change. Other unknown parameters are accepted, because released clients may send them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use serde_json::value::RawValue;
use tidemill_dispatch::auth::Operation;
use tidemill_dispatch::error::excerpt;

use crate::v2::is_api_path;

const DRY_RUN: &str = "dryrun";
/// The words of a body that are examined if it is not JSON.
const WORD_COUNT_MAX: usize = 10_000;

/// The place and the name of a parameter.
type Parameter = (&'static str, String);
const QUERY: &str = "query parameter";
const BODY: &str = "field of the body";

/// The declared parameters of a route that changes something.
#[derive(Debug)]
pub(crate) struct Parameters {
    declared: Vec<Parameter>,
    /// Most handlers of `/v2` refuse unknown fields themselves, so their bodies are not parsed twice.
    checks_body: bool,
}

fn normalized(name: &str) -> String {
    let word = name.replace(['_', '-'], "").to_lowercase();
    if matches!(&*word, "plan" | "planonly") { DRY_RUN.to_owned() } else { word }
}

fn is_on(value: &str) -> bool {
    !["false", "null", "none", "0", "no", "off"]
        .iter()
        .any(|it| value.trim_matches('"').eq_ignore_ascii_case(it))
}

/// Takes each word of a form or of invalid JSON for a field, and the next word for its value.
fn words_of(body: &[u8]) -> Vec<(Parameter, bool)> {
    let text = String::from_utf8_lossy(body);
    let words = text
        .split(|it: char| !it.is_alphanumeric() && it != '_' && it != '-')
        .filter(|it| !it.is_empty())
        .take(WORD_COUNT_MAX);
    let fields = words.clone().zip(words.skip(1).chain([""])).filter(|(_, value)| is_on(value));
    BTreeSet::from_iter(fields.map(|(name, _)| name))
        .into_iter()
        .map(|name| ((BODY, name.to_owned()), true))
        .collect()
}

impl Parameters {
    /// Reads them from the OpenAPI document. Returns `None` if the route changes nothing.
    pub(crate) fn of(document: &Value, operation: &Operation) -> Option<Self> {
        // Routine changes, such as the completion of a job, are not audited.
        let is_routine =
            operation.requirement.permission().is_some_and(|it| it.is_routine() && !it.is_read());
        if operation.audit.is_none() && (!is_routine || operation.is_dry_run || operation.method.is_safe()) {
            return None;
        }
        let entry = &document["paths"][&operation.path][operation.method.as_str().to_lowercase()];
        let in_query = entry["parameters"].as_array().into_iter().flatten().filter(|it| it["in"] == "query");
        let in_query = in_query.filter_map(|it| Some((QUERY, it["name"].as_str()?.to_owned())));
        let schema = &entry["requestBody"]["content"][crate::openapi::JSON]["schema"];
        let schema = schema["$ref"].as_str().and_then(|it| document.pointer(&it[1..])).unwrap_or(schema);
        let is_upload = schema.is_null() && !entry["requestBody"].is_null();
        let is_strict = is_api_path(&operation.path) && schema["additionalProperties"] == false;
        let (fields, checks_body) = (schema["properties"].as_object(), !is_upload && !is_strict);
        let in_body = fields.into_iter().flatten().map(|(name, _)| (BODY, name.clone()));
        let in_body = in_body.filter(|(_, name)| checks_body || normalized(name) == DRY_RUN);
        Some(Self { declared: in_query.chain(in_body).collect(), checks_body })
    }

    /// Describes the first parameter that would be ignored.
    pub(crate) fn violation(&self, query: Option<&str>, body: &[u8]) -> Option<String> {
        if query.is_none() && (!self.checks_body || body.is_empty()) {
            return None;
        }
        let in_query = form_urlencoded::parse(query.unwrap_or_default().as_bytes());
        let mut given = Vec::from_iter(in_query.map(|(name, value)| ((QUERY, name.into()), is_on(&value))));
        let fields = match serde_json::from_slice::<BTreeMap<String, &RawValue>>(body) {
            Ok(fields) => {
                Vec::from_iter(fields.into_iter().map(|(name, value)| ((BODY, name), is_on(value.get()))))
            }
            Err(_) if self.checks_body => words_of(body),
            Err(_) => Vec::new(),
        };
        given.extend(fields.into_iter().filter(|(it, _)| self.checks_body || self.declared.contains(it)));
        given.retain(|(_, is_on)| *is_on);
        let used =
            Vec::from_iter(self.declared.iter().filter(|it| given.iter().any(|(other, _)| other == *it)));
        given.iter().filter(|(it, _)| !self.declared.contains(it)).find_map(|((place, name), _)| {
            let (word, ignored) =
                (normalized(name), format!("'{}' is not a {place} of this request", excerpt(name)));
            match self.declared.iter().find(|(_, other)| normalized(other) == word) {
                Some(meant) if used.contains(&meant) => None,
                Some((place, name)) => Some(format!("{ignored}; use the {place} '{name}'")),
                None => (word == DRY_RUN).then(|| format!("{ignored}, which has no dry run")),
            }
        })
    }
}
