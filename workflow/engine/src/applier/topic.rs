//! TOPIC CREATED, EXTENDED, UPDATED and DELETED: stores a partition range in the catalog. The row of a deleted range stays,
//! because its ids are never reused.

use tidemill_record::value::TopicValue;
use tidemill_record::{TopicIntent, TopicStage};

use super::ApplierContext;
use crate::state::Counter;

/// The applier for an intent.
pub fn applier(intent: TopicIntent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match intent {
        TopicIntent::Created | TopicIntent::Extended | TopicIntent::Updated | TopicIntent::Deleted => {
            Some(apply)
        }
        TopicIntent::Create | TopicIntent::Extend | TopicIntent::Delete => None,
    }
}

fn apply(context: &mut ApplierContext<'_, '_>) {
    let value: TopicValue<'_> = context.value();
    let (state, key) = (&mut *context.state, i64::from(value.first_partition));
    if state.topics.contains(&key) {
        state.set_counter(Counter::TopicStages, state.counter(Counter::TopicStages) + 1);
    }
    state.topics.put(&mut state.undo, key, &value);
    if value.stage < TopicStage::Active {
        state.growing_topics.insert(&mut state.undo, key);
    } else {
        state.growing_topics.remove(&mut state.undo, key);
    }
}
