//! Refuses a change whose parameter would be ignored because of its spelling or its place. A dry run that is ignored would
//! make the change. Other unknown parameters are accepted, because released clients may send them.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;
use tidemill_dispatch::auth::Operation;
use tidemill_dispatch::error::excerpt;

use crate::v2::is_api_path;

const DRY_RUNS: [&str; 2] = ["dryrun", "planonly"];

/// The place and the name of a parameter.
type Parameter = (&'static str, String);
const QUERY: &str = "query parameter";
const BODY: &str = "field of the body";

/// The declared parameters of a route that changes something.
#[derive(Debug)]
pub(crate) struct Parameters {
    declared: Vec<Parameter>,
    /// The handlers of `/v2` check their own bodies.
    checks_body: bool,
}

fn normalized(name: &str) -> String {
    name.replace(['_', '-'], "").to_lowercase()
}

impl Parameters {
    /// Reads them from the OpenAPI document. Returns `None` if the route changes nothing.
    pub(crate) fn of(document: &Value, operation: &Operation) -> Option<Self> {
        operation.audit.as_ref()?;
        let entry = &document["paths"][&operation.path][operation.method.as_str().to_lowercase()];
        let in_query = entry["parameters"].as_array().into_iter().flatten().filter(|it| it["in"] == "query");
        let in_query = in_query.filter_map(|it| Some((QUERY, it["name"].as_str()?.to_owned())));
        let reference = entry["requestBody"]["content"][crate::openapi::JSON]["schema"]["$ref"].as_str();
        let fields = reference.and_then(|it| document.pointer(&it[1..])?["properties"].as_object());
        let checks_body = !is_api_path(&operation.path);
        let in_body = fields.into_iter().flatten().map(|(name, _)| (BODY, name.clone()));
        let in_body = in_body.filter(|(_, name)| checks_body || DRY_RUNS.contains(&&*normalized(name)));
        Some(Self { declared: in_query.chain(in_body).collect(), checks_body })
    }

    /// Describes the first parameter that would be ignored.
    pub(crate) fn violation(&self, query: Option<&str>, body: &[u8]) -> Option<String> {
        if query.is_none() && !self.checks_body {
            return None;
        }
        let in_query = form_urlencoded::parse(query.unwrap_or_default().as_bytes());
        let mut given =
            Vec::from_iter(in_query.map(|(name, value)| ((QUERY, name.into()), value == "false")));
        let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(body).unwrap_or_default();
        let fields =
            fields.into_iter().map(|(name, value)| ((BODY, name), matches!(value.get(), "false" | "null")));
        given.extend(fields.filter(|(parameter, _)| self.checks_body || self.declared.contains(parameter)));
        let unused =
            Vec::from_iter(self.declared.iter().filter(|it| given.iter().all(|(other, _)| other != *it)));
        given.iter().filter(|(it, is_off)| !is_off && !self.declared.contains(it)).find_map(
            |((place, name), _)| {
                let (word, ignored) =
                    (normalized(name), format!("'{}' is not a {place} of this request", excerpt(name)));
                let is_dry_run = |word: &str| DRY_RUNS.contains(&word);
                let is_meant = |(_, other): &Parameter| {
                    normalized(other) == word || (is_dry_run(&word) && is_dry_run(&normalized(other)))
                };
                match unused.iter().find(|it| is_meant(it)) {
                    Some((place, name)) => Some(format!("{ignored}; use the {place} '{name}'")),
                    None if is_dry_run(&word) && !self.declared.iter().any(is_meant) => {
                        Some(format!("{ignored}, which has no dry run"))
                    }
                    None => None,
                }
            },
        )
    }
}
