//! Copies what all partitions of a topic share from its first partition to the added ones.
//!
//! Resources are copied in the order of their keys, so the copy also reaches those that are deployed meanwhile. Changes of
//! the settings are distributed as usual, and their keys determine whether they or the copy are newer.

use tidemill_record::frame::encoded;
use tidemill_record::value::{
    ClockValue, DecisionRequirementsValue, DecisionValue, FormValue, GlobalListenerBatchValue, GrowthItem,
    GrowthValue, ResourceValue, Value,
};
use tidemill_record::{
    ClockIntent, ClusterVariableScope, DecisionIntent, DecisionRequirementsIntent, FormIntent,
    GlobalListenerBatchIntent, GrowthStep, Intent, List, ListBuffer, ResourceIntent, ValueType,
};

use super::{VALID, send_chunk};
use crate::behavior::start_events;
use crate::context::Context;
use crate::limits::{GROWTH_BYTES_SOFT, GROWTH_ITEMS_SOFT};
use crate::processor::{job_policy, store_process, store_variable_copy};
use crate::state::{Counter, ShownTime, State};

fn push(items: &mut ListBuffer, value_type: ValueType, key: i64, row: &[u8]) {
    items.push(&GrowthItem { value_type, key, row, ..GrowthItem::default() });
}

/// Appends the cluster variables of a scope.
pub(super) fn push_variables(state: &State, scope: ClusterVariableScope, items: &mut ListBuffer) {
    state
        .cluster_variables_of(scope)
        .for_each(|row| push(items, ValueType::ClusterVariable, -1, row.encoded));
}

/// Appends the global listeners.
pub(super) fn push_listeners(state: &State, items: &mut ListBuffer) {
    if let Some(row) = state.global_listeners.get(&0) {
        push(items, ValueType::GlobalListenerBatch, -1, row);
    }
}

/// Appends the job policies of a topic.
pub(super) fn push_job_policies(
    context: &mut Context<'_, '_, '_>,
    first_partition: i32,
    items: &mut ListBuffer,
) {
    if let Some(list) = job_policy::list_for_growth(context, first_partition) {
        push(items, ValueType::JobPolicy, -1, &list);
    }
}

/// Sends the tenant's cluster variables, the global listeners and the clock.
pub(super) fn send_settings(context: &mut Context<'_, '_, '_>, growth: &mut GrowthValue<'_>) {
    let (state, mut items) = (&*context.state, ListBuffer::default());
    push_variables(state, ClusterVariableScope::Tenant, &mut items);
    push_listeners(state, &mut items);
    let clock = match state.shown_time() {
        ShownTime::Machine => None,
        ShownTime::Ahead(offset) => Some(ClockValue { offset, ..ClockValue::default() }),
        ShownTime::Pinned(time) => Some(ClockValue { time, ..ClockValue::default() }),
    };
    clock.iter().for_each(|clock| push(&mut items, ValueType::Clock, -1, &encoded(clock)));
    growth.step = GrowthStep::CopyResources;
    send(context, growth, &items);
}

/// Sends the next resources.
pub(super) fn send_resources(context: &mut Context<'_, '_, '_>, growth: &mut GrowthValue<'_>) {
    let (state, mut items) = (&*context.state, ListBuffer::default());
    let tables = [
        (ValueType::Process, &state.processes),
        (ValueType::DecisionRequirements, &state.requirements),
        (ValueType::Form, &state.forms),
        (ValueType::Resource, &state.resources),
    ];
    for _ in 0..GROWTH_ITEMS_SOFT {
        let firsts = tables
            .iter()
            .filter_map(|(kind, table)| Some((table.range_from(growth.cursor_key).next()?, *kind)));
        let Some(((key, row), value_type)) = firsts.min_by_key(|((key, _), _)| *key) else {
            growth.step = GrowthStep::Finish;
            break;
        };
        if !items.is_empty() && items.byte_count() + row.len() > GROWTH_BYTES_SOFT {
            break;
        }
        growth.cursor_key = key + 1;
        if !state.deleting.contains(&key) {
            push(&mut items, value_type, key, row);
        }
        for key in state.decisions_in(key) {
            push(
                &mut items,
                ValueType::Decision,
                key,
                state.decisions.get(&key).expect("an indexed decision exists"),
            );
        }
    }
    send(context, growth, &items);
}

fn send(context: &mut Context<'_, '_, '_>, growth: &mut GrowthValue<'_>, items: &ListBuffer) {
    if !items.is_empty() {
        let chunk = GrowthValue { stage: growth.stage, items: items.as_list(), ..GrowthValue::default() };
        growth.chunk_key = send_chunk(context, growth.added(), &chunk);
    }
}

/// Writes the events that create the copied items, so that the history and the sinks see them as after a deployment.
pub(super) fn create_items<'a>(context: &mut Context<'_, '_, '_>, items: List<'a, GrowthItem<'a>>) {
    let chunk_key = context.header.key;
    for item in items.iter() {
        let setting = GrowthItem { key: chunk_key, ..item };
        match item.value_type {
            ValueType::Process => {
                if let Some(change) = store_process(context, &Value::take(item.row).expect(VALID)) {
                    // The deployment has checked the subscriptions.
                    start_events::change_subscriptions(context, change);
                }
            }
            ValueType::DecisionRequirements => {
                write::<DecisionRequirementsValue<'_>>(context, &item, DecisionRequirementsIntent::Created);
            }
            ValueType::Decision => write::<DecisionValue<'_>>(context, &item, DecisionIntent::Created),
            ValueType::Form => write::<FormValue<'_>>(context, &item, FormIntent::Created),
            ValueType::Resource => write::<ResourceValue<'_>>(context, &item, ResourceIntent::Created),
            ValueType::ClusterVariable => store_variable_copy(context, &Value::take(item.row).expect(VALID)),
            ValueType::Clock if chunk_key > context.state.counter(Counter::Clock) => {
                write::<ClockValue<'_>>(context, &setting, ClockIntent::Pinned);
            }
            ValueType::JobPolicy => _ = job_policy::store_list(context, &Value::take(item.row).expect(VALID)),
            ValueType::GlobalListenerBatch => {
                let batch = GlobalListenerBatchValue::take(item.row).expect(VALID);
                if batch.change_key > context.state.stored_global_listeners().change_key {
                    context.event(chunk_key, item.value_type, GlobalListenerBatchIntent::Configured, &batch);
                }
            }
            _ => {}
        }
    }
}

fn write<'a, V: Value<'a>>(
    context: &mut Context<'_, '_, '_>,
    item: &GrowthItem<'a>,
    intent: impl Into<Intent>,
) {
    context.event(item.key, item.value_type, intent, &V::take(item.row).expect(VALID));
}
