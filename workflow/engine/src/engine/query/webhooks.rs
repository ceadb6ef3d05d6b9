//! The query for the webhooks that are in use: all those of the latest versions, and those of the catching elements of
//! older versions that have instances on this partition.

use tidemill_model::limits::WEBHOOK_PROPERTIES_BYTES_MAX;
use tidemill_model::webhook::{Declaration, Trigger};
use tidemill_record::query::response::Webhook;

use super::entries::page;
use crate::engine::Engine;
use crate::limits::COMPILED_FOR_ANSWER_BYTES;

impl Engine {
    /// Lists the webhooks with a context, or all of them if it is empty, newest version first. Only a limited number
    /// of resources is parsed per response. If more are needed, the list is empty and continues at `from`.
    pub(super) fn query_webhooks(&self, context: &str, from: i64) -> (Vec<Webhook>, Option<i64>) {
        let (state, from) = (&*self.state, from.max(0));
        let unfinished = (Vec::new(), Some(from));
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

        page((0..).zip(found).skip(from as usize).map(|(position, (candidate, is_latest, declaration))| {
            // A webhook that was deployed without validation can be too large. Without properties, it is reported as invalid.
            let bytes: usize =
                declaration.properties.iter().map(|(name, value)| name.len() + value.len()).sum();
            let properties =
                declaration.properties.iter().filter(|_| bytes <= 2 * WEBHOOK_PROPERTIES_BYTES_MAX);
            let webhook = Webhook {
                process_definition_id: candidate.process_id.to_string(),
                process_definition_key: candidate.key,
                version: candidate.version.into(),
                is_latest,
                highest_version: state
                    .latest_process(&candidate.process_id)
                    .map_or(0, |row| row.version.into()),
                trigger: declaration.trigger.name().into(),
                element_id: declaration.element_id.to_string(),
                context: declaration.context.to_string(),
                message_name: declaration.message_name.as_deref().map(Into::into),
                properties: properties.map(|(name, value)| (name.to_string(), value.to_string())).collect(),
            };
            (position, webhook)
        }))
    }
}
