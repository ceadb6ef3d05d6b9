//! The query for the webhooks that are in use: all those of the latest versions, and those of the catching elements of
//! older versions that have instances on this partition.

use tidemill_model::limits::WEBHOOK_PROPERTIES_BYTES_MAX;
use tidemill_model::webhook::{Declaration, Trigger};
use tidemill_record::escape_json;

use super::QueryResult;
use super::entries::Entries;
use super::instance::put;
use crate::engine::Engine;
use crate::limits::{ANSWER_BYTES_MAX, COMPILED_FOR_ANSWER_BYTES, LISTED_MAX};

impl Engine {
    /// Lists the webhooks with a context, or all of them if it is empty, newest version first. Only a limited number
    /// of resources is parsed per response. If more are needed, the list is empty and continues at `from`.
    pub(super) fn query_webhooks(&self, context: &str, from: i64) -> QueryResult {
        let (state, from) = (&*self.state, from.max(0));
        let unfinished = QueryResult { next: from, ..QueryResult::complete("[]".to_owned()) };
        let mut index = self.definitions.webhooks.borrow_mut();
        let mut bytes_left = COMPILED_FOR_ANSWER_BYTES;
        let Some(candidates) = index.candidates(state, &mut bytes_left) else { return unfinished };
        let is_match = |declaration: &Declaration| context.is_empty() || *declaration.context == *context;

        let mut found = Vec::new();
        for candidate in candidates {
            if candidate.declarations().is_some_and(|all| !all.iter().any(is_match)) {
                continue;
            }
            let is_latest = candidate.is_latest(state);
            if !is_latest && !state.running.contains(&candidate.key) {
                continue;
            }
            if candidate.declarations().is_none() && bytes_left == 0 {
                return unfinished;
            }
            bytes_left =
                bytes_left.saturating_sub(candidate.parse(state, &self.definitions, std::iter::once("")));
            let candidate = &*candidate;
            let all = candidate.declarations().unwrap_or_default().iter();
            let in_use = all.filter(|it| is_match(it) && (is_latest || it.trigger == Trigger::Catch));
            found.extend(in_use.map(|declaration| (candidate, is_latest, declaration)));
        }

        let mut result = QueryResult::complete(String::new());
        let mut entries = Entries::open(&mut result.json, LISTED_MAX, ANSWER_BYTES_MAX - 1);
        for (at, (candidate, is_latest, declaration)) in found.into_iter().enumerate().skip(from as usize) {
            let highest_version = state.latest_process(&candidate.process_id).map_or(0, |row| row.version);
            let added = entries.add(|out| {
                let (key, version) = (candidate.key, candidate.version);
                put(out, format_args!("{{\"processDefinitionKey\":{key},\"version\":{version}"));
                put(out, format_args!(",\"isLatest\":{is_latest},\"highestVersion\":{highest_version}"));
                out.push_str(",\"processDefinitionId\":");
                escape_json(&candidate.process_id, out);
                put_declaration(declaration, out);
                out.push('}');
            });
            if !added {
                assert!(entries.count() > 0, "an answer has room for any webhook");
                result.next = at as i64;
                break;
            }
        }
        entries.finish();
        result
    }
}

fn put_declaration(declaration: &Declaration, out: &mut String) {
    put(out, format_args!(",\"trigger\":\"{}\",\"elementId\":", declaration.trigger.name()));
    escape_json(&declaration.element_id, out);
    out.push_str(",\"context\":");
    escape_json(&declaration.context, out);
    if let Some(name) = &declaration.message_name {
        out.push_str(",\"messageName\":");
        escape_json(name, out);
    }
    out.push_str(",\"properties\":{");
    // A webhook that was deployed without validation can be too large. Without properties, it is reported as invalid.
    let bytes: usize = declaration.properties.iter().map(|(name, value)| name.len() + value.len()).sum();
    let properties = if bytes > 2 * WEBHOOK_PROPERTIES_BYTES_MAX { &[] } else { &declaration.properties[..] };
    for (at, (name, value)) in properties.iter().enumerate() {
        if at > 0 {
            out.push(',');
        }
        escape_json(name, out);
        out.push(':');
        escape_json(value, out);
    }
    out.push('}');
}
