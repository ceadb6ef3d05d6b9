//! Adds partitions to a running topic. `docs/internals/growth.md` describes the protocol.
//!
//! Partition 1 is the [`coordinator`]. It starts each stage with a BEGIN command, which a partition acknowledges when it has
//! done its work for that stage. The work consists of bounded steps. Each step is a CONTINUE command that depends only on
//! the state, so a new leader resumes it.

pub mod coordinator;
mod copy;
pub mod forwarding;
mod handover;

use std::ops::Range;

use tidemill_record::value::{GrowthValue, Value};
use tidemill_record::{
    GrowthIntent, GrowthStep, Intent, List, ListBuffer, RejectionType, TopicStage, ValueType,
    partition_of_key,
};

pub use handover::subscriptions_ahead;

use crate::behavior::distribute;
use crate::context::{Context, Outcome};
use crate::limits::GROWTH_ITEMS_MAX;
use crate::processor::{Processor, decode};
use crate::state::State;

const VALUE_TYPE: ValueType = ValueType::TopicGrowth;
const VALID: &str = "rows contain valid values";

/// The processor for an intent.
pub fn processor(intent: Intent) -> Option<Processor> {
    match GrowthIntent::from_intent(intent)? {
        GrowthIntent::Begin => Some(begin),
        GrowthIntent::Continue => Some(run_step),
        GrowthIntent::Receive => Some(receive),
        GrowthIntent::Unlock => Some(forwarding::unlock),
        GrowthIntent::Respond => Some(forwarding::respond),
        _ => None,
    }
}

/// Whether a CONTINUE command would make progress. A partition has at most one unacknowledged chunk.
pub fn has_step(state: &State) -> bool {
    state.growth().is_some_and(|growth| match growth.step {
        GrowthStep::Done => false,
        GrowthStep::AwaitLeftovers => {
            !state.pending.get(&growth.cursor_key).is_some_and(handover::is_local_command)
        }
        _ => !state.distributions.contains(&growth.chunk_key),
    })
}

/// On the first partition of a topic: the added partitions for which the copy of the resources has not caught up.
pub fn awaiting_resources(state: &State) -> Range<u32> {
    let is_behind = |growth: &GrowthValue<'_>| {
        growth.stage < TopicStage::Copying
            || matches!(growth.step, GrowthStep::CopySettings | GrowthStep::CopyResources)
    };
    state.growth().filter(is_behind).map(|growth| growth.added()).unwrap_or_default()
}

/// Processes BEGIN.
fn begin(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let request: GrowthValue<'_> = decode(context, body)?;
    let request_key = context.header.key;
    if request.ranges().next() != Some(context.config.initial_partitions()) || request.ranges().count() < 2 {
        return context.reject(RejectionType::InvalidArgument, "Expected the partitions of this topic", &[]);
    }
    if request.stage == TopicStage::Deleted {
        return withdraw(context, &request);
    }
    let order = |growth: &GrowthValue<'_>| (growth.added().start, growth.stage);
    // Only its key shows that a command belongs to a growth that was cancelled.
    let is_known =
        |known: &GrowthValue<'_>| order(known) >= order(&request) || known.request_key > request_key;
    if let Some(known) = context.state.growth().filter(is_known) {
        if order(&known) != order(&request) || known.step == GrowthStep::Done {
            distribute::acknowledge(context, request_key);
        }
        return context.reject(
            RejectionType::AlreadyExists,
            "Expected to begin a stage, but it has already begun",
            &[],
        );
    }
    copy::create_items(context, request.items);
    let step = match request.stage {
        TopicStage::Copying => GrowthStep::CopySettings,
        TopicStage::Moving => GrowthStep::AwaitLeftovers,
        _ => GrowthStep::Done,
    };
    store(context, &GrowthValue { step, request_key, items: List::EMPTY, ..request });
    Ok(())
}

/// Processes the BEGIN command of a cancelled growth. It can overtake the announcement, or follow that of the next growth.
fn withdraw(context: &mut Context<'_, '_, '_>, request: &GrowthValue<'_>) -> Outcome {
    let request_key = context.header.key;
    let is_latest = context.state.growth().is_none_or(|known| known.request_key < request_key);
    if is_latest {
        // The row stays even if only the initial range is left, because subscriptions may await acknowledgements.
        let mut numbers = ListBuffer::default();
        numbers.extend(request.partition_ranges.iter().take(request.partition_ranges.len() - 2));
        let (partition_ranges, stage) = (numbers.as_list(), TopicStage::Settling);
        let remaining = GrowthValue { partition_ranges, stage, request_key, ..GrowthValue::default() };
        context.event(request_key, VALUE_TYPE, GrowthIntent::Progressed, &remaining);
    }
    let pending_count = context.state.pending_distributions.len();
    // Otherwise, the coordinator repeats the command.
    if distribute::abandon(context, &request.added(), GROWTH_ITEMS_MAX) {
        distribute::acknowledge(context, request_key);
    }
    if is_latest || pending_count != context.state.pending_distributions.len() {
        return Ok(());
    }
    context.reject(
        RejectionType::AlreadyExists,
        "Expected to cancel a growth, but it is already cancelled",
        &[],
    )
}

/// Processes CONTINUE.
fn run_step(context: &mut Context<'_, '_, '_>, _: &[u8]) -> Outcome {
    let Some(bytes) = context.state.growth.get(&0).filter(|_| has_step(context.state)).map(<[u8]>::to_vec)
    else {
        return context.reject(
            RejectionType::InvalidState,
            "Expected to continue a growth, but no step is due",
            &[],
        );
    };
    let mut growth = GrowthValue::take(&bytes).expect(VALID);
    match growth.step {
        GrowthStep::CopySettings => copy::send_settings(context, &mut growth),
        GrowthStep::CopyResources => copy::send_resources(context, &mut growth),
        GrowthStep::AwaitLeftovers => handover::scan_leftovers(context.state, &mut growth),
        GrowthStep::IndexLocks
        | GrowthStep::IndexMessages
        | GrowthStep::IndexSubscriptions
        | GrowthStep::IndexCorrelations
        | GrowthStep::IndexClaims => handover::index(context, &mut growth),
        GrowthStep::SendSlots => handover::send_slots(context, &mut growth),
        GrowthStep::Finish | GrowthStep::Done => growth.step = GrowthStep::Done,
    }
    store(context, &growth);
    Ok(())
}

fn store(context: &mut Context<'_, '_, '_>, growth: &GrowthValue<'_>) {
    context.event(growth.request_key, VALUE_TYPE, GrowthIntent::Progressed, growth);
    if growth.step == GrowthStep::Done {
        distribute::acknowledge(context, growth.request_key);
    }
}

/// Sends a chunk to added partitions, and returns its key.
fn send_chunk(context: &mut Context<'_, '_, '_>, partitions: Range<u32>, chunk: &GrowthValue<'_>) -> i64 {
    let key = context.next_key();
    distribute::send_until_acknowledged(
        context,
        key,
        partitions,
        (VALUE_TYPE, GrowthIntent::Receive.into()),
        chunk,
    );
    key
}

/// Processes RECEIVE. The keys of a sender's chunks increase, which identifies duplicates.
fn receive(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let chunk: GrowthValue<'_> = decode(context, body)?;
    let key = context.header.key;
    distribute::acknowledge(context, key);
    if key <= context.state.growth_source(partition_of_key(key)).chunk_key {
        return context.reject(
            RejectionType::AlreadyExists,
            "Expected a new chunk, but it was already received",
            &[],
        );
    }
    if chunk.stage == TopicStage::Moving {
        context.event(key, VALUE_TYPE, GrowthIntent::Received, &chunk);
        handover::renew_claims(context, chunk.items);
    } else {
        context.event(key, VALUE_TYPE, GrowthIntent::Received, &GrowthValue { items: List::EMPTY, ..chunk });
        copy::create_items(context, chunk.items);
    }
    Ok(())
}
