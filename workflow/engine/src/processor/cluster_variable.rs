//! CLUSTER_VARIABLE CREATE, UPDATE, DELETE and COPY.
//!
//! Partition 1 decides on changes of global variables and distributes them to all topics. The first partition of a topic
//! does the same for the variables of its tenant. Distributed commands may arrive twice and in any order; a partition
//! applies a change only if its key is above that of the variable's last change. COPY sends the global variables to a new
//! topic.

use std::ops::Range;

use tidemill_base::ids::PartitionId;
use tidemill_record::value::{ClusterVariableValue, Value};
use tidemill_record::{
    ClusterVariableIntent, ClusterVariableScope as Scope, Intent, ListBuffer, RejectionType, ValueType,
};

use super::{Processor, decode};
use crate::behavior::distribute;
use crate::context::{Context, Outcome};
use crate::limits::{CLUSTER_VARIABLE_BYTES_MAX, CLUSTER_VARIABLES_MAX, SETTING_DISTRIBUTIONS_MAX};
use crate::log::WrittenRecord;
use crate::state::ClusterVariableRow;

const VALUE_TYPE: ValueType = ValueType::ClusterVariable;

/// The processor for an intent.
pub fn processor(intent: Intent) -> Option<Processor> {
    match ClusterVariableIntent::from_intent(intent)? {
        ClusterVariableIntent::Create | ClusterVariableIntent::Update | ClusterVariableIntent::Delete => {
            Some(change)
        }
        ClusterVariableIntent::Copy => Some(copy),
        _ => None,
    }
}

fn change(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let variable: ClusterVariableValue<'_> = decode(context, body)?;
    let is_deletion = context.header.intent == ClusterVariableIntent::Delete.into();
    if distribute::is_received(context, context.header.key) {
        let key = context.header.key;
        distribute::acknowledge(context, key);
        if context.state.has_cluster_variable_change(&variable, key) {
            let reason =
                "Expected to change a cluster variable, but this change or a later one was already applied";
            return context.reject(RejectionType::InvalidState, reason, body);
        }
        write(context, key, &variable, is_deletion);
        return Ok(());
    }
    if let Err((rejection, but)) = check(context, &variable) {
        let verb = match ClusterVariableIntent::from_intent(context.header.intent) {
            Some(ClusterVariableIntent::Create) => "create",
            Some(ClusterVariableIntent::Delete) => "delete",
            _ => "update",
        };
        let scope = variable.scope.name();
        let reason = format!(
            "Expected to {verb} cluster variable '{}' in the scope {scope}, but {but}",
            variable.name
        );
        return context.reject(rejection, &reason, body);
    }
    let key = context.next_key();
    let acknowledged_below = context.state.distributions.keys().first_from(&i64::MIN).unwrap_or(key);
    let variable = ClusterVariableValue { acknowledged_below, ..variable };
    let written = write(context, key, &variable, is_deletion);
    let kind = (VALUE_TYPE, context.header.intent);
    if variable.scope == Scope::Global {
        distribute::to_all_topics(context, key, kind, &variable, written);
    } else {
        distribute::command(context, key, kind, &variable, written);
    }
    Ok(())
}

/// Writes the event that fits the state of this partition, which may have missed earlier changes.
fn write(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    variable: &ClusterVariableValue<'_>,
    is_deletion: bool,
) -> WrittenRecord {
    let intent = match context.state.cluster_variable(variable.scope, variable.name) {
        _ if is_deletion => ClusterVariableIntent::Deleted,
        Some(_) => ClusterVariableIntent::Updated,
        None => ClusterVariableIntent::Created,
    };
    context.event(key, VALUE_TYPE, intent, variable)
}

fn check(
    context: &Context<'_, '_, '_>,
    variable: &ClusterVariableValue<'_>,
) -> Result<(), (RejectionType, String)> {
    let (intent, state) = (context.header.intent, &*context.state);
    let is_creation = intent == ClusterVariableIntent::Create.into();
    let source =
        if variable.scope == Scope::Global { PartitionId::CATALOG } else { context.config.first_partition };
    if context.config.partition_id != source {
        return Err((
            RejectionType::InvalidState,
            format!("partition {source} is responsible for this scope"),
        ));
    }
    if variable.name.is_empty() || !variable.value.is_well_formed() || !variable.metadata.is_well_formed() {
        return Err((
            RejectionType::InvalidArgument,
            "its name is empty or its value is malformed".to_owned(),
        ));
    }
    let existing = state.cluster_variable(variable.scope, variable.name);
    match (existing.is_some(), is_creation) {
        (true, true) => return Err((RejectionType::AlreadyExists, "it already exists".to_owned())),
        (false, false) => return Err((RejectionType::NotFound, "it does not exist".to_owned())),
        _ => {}
    }
    if state.distributions.len() >= SETTING_DISTRIBUTIONS_MAX {
        let but = format!("{SETTING_DISTRIBUTIONS_MAX} earlier commands have not reached all partitions yet");
        return Err((RejectionType::InvalidState, but));
    }
    if intent == ClusterVariableIntent::Delete.into() {
        return Ok(());
    }
    let sizes = state.cluster_variables_of(variable.scope).map(|row| row.json_bytes);
    let (count, bytes) = sizes.fold((0, 0), |(count, bytes), size| (count + 1, bytes + size));
    let bytes =
        (bytes - existing.map_or(0, |row| row.json_bytes)) as usize + ClusterVariableRow::size_of(variable);
    let but = if is_creation && count >= CLUSTER_VARIABLES_MAX {
        format!("the scope already has the maximum of {CLUSTER_VARIABLES_MAX} variables")
    } else if bytes > CLUSTER_VARIABLE_BYTES_MAX {
        format!(
            "the variables of the scope would have {bytes} bytes, and the limit is {CLUSTER_VARIABLE_BYTES_MAX}"
        )
    } else {
        return Ok(());
    };
    Err((RejectionType::InvalidArgument, but))
}

/// Stores a variable from the current command, unless the partition has a later change of it.
pub fn store_copy(context: &mut Context<'_, '_, '_>, variable: &ClusterVariableValue<'_>) {
    if !context.state.has_cluster_variable_change(variable, context.header.key) {
        write(context, context.header.key, variable, false);
    }
}

/// Processes COPY. The client gets its response when all partitions of the topic have the global variables.
fn copy(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ClusterVariableValue<'_> = decode(context, body)?;
    if distribute::is_received(context, context.header.key) {
        let key = context.header.key;
        for variable in value.copies.iter().filter_map(|bytes| ClusterVariableValue::take(bytes).ok()) {
            store_copy(context, &variable);
        }
        context.event(key, VALUE_TYPE, ClusterVariableIntent::Copied, &ClusterVariableValue::default());
        distribute::acknowledge(context, key);
        return Ok(());
    }
    let topic = context.state.live_topics().find(|topic| topic.first_partition == value.first_partition);
    let Some(partitions) = topic.map(|topic| topic.partitions()) else {
        let reason = "Expected to copy the global cluster variables to a topic, but no such topic was found";
        return context.reject(RejectionType::NotFound, reason, body);
    };
    match copy_to(context, partitions) {
        Some((key, written)) => context.await_distribution(key, written),
        None => context.answer_with_command(body),
    }
    Ok(())
}

/// Sends the global variables to the partitions of a topic. Returns the event COPIED and its key, if there are any.
pub(super) fn copy_to(
    context: &mut Context<'_, '_, '_>,
    partitions: Range<u32>,
) -> Option<(i64, WrittenRecord)> {
    let mut copies = ListBuffer::default();
    context.state.cluster_variables_of(Scope::Global).for_each(|row| copies.push(&row.encoded));
    if copies.is_empty() {
        return None;
    }
    let key = context.next_key();
    let value =
        ClusterVariableValue { first_partition: partitions.start as i32, ..ClusterVariableValue::default() };
    let written = context.event(key, VALUE_TYPE, ClusterVariableIntent::Copied, &value);
    let command = ClusterVariableValue { copies: copies.as_list(), ..value };
    distribute::send_until_acknowledged(
        context,
        key,
        partitions,
        (VALUE_TYPE, ClusterVariableIntent::Copy.into()),
        &command,
    );
    Some((key, written))
}
