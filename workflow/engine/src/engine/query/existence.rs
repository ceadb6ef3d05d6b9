//! Queries by name: whether a message or a job type is known, and which processes take a message or a signal. Also the
//! query for the process instance whose result a request waits for.

use tidemill_record::pattern::matches;
use tidemill_record::value::{ProcessValue, Value};
use tidemill_record::{List, put_key};

use super::QueryResult;
use crate::behavior::global_listeners;
use crate::definition::{Definition, Definitions};
use crate::engine::Engine;
use crate::limits::COMPILED_FOR_ANSWER_BYTES;
use crate::state::texts_hash;
use crate::table::text_hash_wide;

impl Engine {
    /// Returns whether a message with this name and correlation key would be correlated to an instance or start one.
    /// The query has to go to the partition of the correlation key.
    pub(super) fn query_message(&self, name: &str, correlation_key: &str) -> QueryResult {
        let (name_and_key_hash, name_hash) = (texts_hash(&[name, correlation_key]), text_hash_wide(name));
        let instance = self.state.subscriptions_by_name.first_from((name_and_key_hash, i64::MIN));
        let start = self.state.message_starts_by_name.first_from((name_hash, i64::MIN));
        let is_awaited = instance.is_some_and(|(hash, _)| hash == name_and_key_hash)
            || start.is_some_and(|(hash, _)| hash == name_hash);
        QueryResult::complete(format!("{{\"isAwaited\":{is_awaited}}}"))
    }

    /// Returns whether there are jobs of a type, or a process or global listener that can create them. Definitions that are
    /// not cached have to be compiled, a limited number per response. The next query continues at `from`.
    pub(super) fn query_job_type(&self, job_type: &str, from: i64) -> QueryResult {
        let configured = global_listeners::configured(&self.config, self.config.level.get());
        let mut listeners = configured.iter().chain(global_listeners::from_api(&self.state, configured));
        let mut found = listeners.any(|listener| listener.job_type == job_type)
            || self.state.activatable_from(text_hash_wide(job_type), i64::MIN).is_some();
        let mut next = -1;
        if !found {
            next = self.look_at_definitions(from, |definition| {
                found = definition.may_have_jobs(job_type);
                found
            });
        }
        QueryResult { next, ..QueryResult::complete(format!("{{\"isKnown\":{found}}}")) }
    }

    /// Returns whether a process takes messages or signals of a name, and whether one does that matches none of the
    /// patterns. The texts are `message` or `signal`, the name and the patterns. The next query continues at `from`.
    pub(super) fn query_takers(&self, texts: List<'_, &str>, from: i64) -> QueryResult {
        let texts: Vec<&str> = texts.iter().collect();
        let [kind, name, patterns @ ..] = &texts[..] else { return QueryResult::not_found() };
        let (mut is_taken, mut has_others) = (false, false);
        let next = self.look_at_definitions(from, |definition| {
            if definition.may_take(*kind == "signal", name) {
                is_taken = true;
                has_others = !patterns.iter().any(|pattern| matches(pattern, &definition.process.id));
            }
            has_others
        });
        let json = format!("{{\"isTaken\":{is_taken},\"hasOthers\":{has_others}}}");
        QueryResult { next, ..QueryResult::complete(json) }
    }

    /// Calls `is_enough` with each definition from an index on, until it returns true. Definitions that are not cached have
    /// to be compiled, a limited number per response. Returns where the next query continues; -1 at the end.
    fn look_at_definitions(&self, from: i64, mut is_enough: impl FnMut(&Definition) -> bool) -> i64 {
        let (mut compiled, mut compiled_bytes) = (Definitions::default(), 0);
        for (index, key, row) in self.state.processes.rows_from(u32::try_from(from).unwrap_or(0)) {
            if compiled_bytes >= COMPILED_FOR_ANSWER_BYTES {
                return i64::from(index);
            }
            let definition = self.definitions.cached(&self.state, key).or_else(|| {
                compiled_bytes += ProcessValue::take(row).map_or(0, |process| process.resource.len());
                compiled.get(&self.state, key)
            });
            if definition.is_some_and(|definition| is_enough(&definition)) {
                break;
            }
        }
        -1
    }

    /// Returns whether a process definition has running instances. One that is being deleted counts as deleted.
    pub(super) fn query_running(&self, key: i64) -> QueryResult {
        let has_instances = self.state.is_available(key) && self.state.running.contains(&key);
        QueryResult::complete(format!("{{\"hasInstances\":{has_instances}}}"))
    }

    /// Counts what the deletion of the partition would destroy.
    pub(super) fn query_contents(&self) -> QueryResult {
        let counts = self.state.running.rows_from(0).filter_map(|(_, key, _)| self.state.running.row(&key));
        let instances: i64 = counts.map(|crate::state::NumberRow { number }| number).sum();
        let messages = self.state.messages.len();
        QueryResult::complete(format!("{{\"instances\":{instances},\"messages\":{messages}}}"))
    }

    /// Returns the process instance whose result a request waits for.
    pub(super) fn query_awaited_instance(&self, request_id: i64) -> QueryResult {
        let Some(key) = self.awaiting.key_of(request_id) else { return QueryResult::not_found() };
        let mut json = String::from("{\"isRunning\":true");
        put_key("processInstanceKey", key, &mut json);
        json.push('}');
        QueryResult::complete(json)
    }
}
