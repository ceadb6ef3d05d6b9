//! Global task listeners. Those from the API are in the state, and those from the configuration file in the engine's
//! configuration. If both have the same id, the configured one applies.

use std::cmp::Reverse;

use tidemill_record::value::{GlobalListenerBatchValue, GlobalListenerValue, Value};
use tidemill_record::{JobListenerEventType, List, ListBuffer};

use crate::config::EngineConfig;
use crate::context::Context;
use crate::state::State;

/// The listeners of the configuration file.
pub fn configured(config: &EngineConfig) -> List<'_, GlobalListenerValue<'_>> {
    GlobalListenerBatchValue::take(&config.global_listeners).expect("the broker encoded them").listeners
}

/// The listeners from the API that no configured listener replaces.
pub fn from_api<'a>(
    state: &'a State,
    configured: List<'a, GlobalListenerValue<'a>>,
) -> impl Iterator<Item = GlobalListenerValue<'a>> {
    let stored = state.stored_global_listeners().listeners.iter();
    stored.filter(move |listener| configured.iter().all(|other| other.id != listener.id))
}

/// The listeners for an event, in the order in which they run.
pub fn for_event(context: &Context<'_, '_, '_>, event: JobListenerEventType) -> ListBuffer {
    let mut list = ListBuffer::default();
    if context.config.global_listeners.is_empty() && context.state.global_listeners.is_empty() {
        return list;
    }
    let configured = configured(context.config);
    let all = configured.iter().chain(from_api(context.state, configured));
    let mut selected: Vec<_> = all.filter(|listener| listener.listens_to(event)).collect();
    selected.sort_unstable_by_key(|listener| {
        (listener.after_non_global, Reverse(listener.priority), listener.id)
    });
    selected.iter().for_each(|listener| list.push(listener));
    list
}
