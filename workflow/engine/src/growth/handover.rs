//! Hands message slots over to added partitions.
//!
//! The partition first indexes the rows of the slots that will leave, while these slots are still in use. The appliers keep
//! the index current. It then closes a few slots at a time and sends their rows in the same entry, so a slot is unavailable
//! for about one commit, however many rows the partition has.

use tidemill_record::value::{
    DeferralValue, GrowthItem, GrowthValue, MessageCorrelationValue, MessageSubscriptionValue, Value,
};
use tidemill_record::{GrowthIntent, GrowthStep, List, ListBuffer, RecordView, ValueType};

use super::{VALID, VALUE_TYPE, send_chunk};
use crate::behavior::business_id_claims;
use crate::context::Context;
use crate::limits::{GROWTH_BYTES_MAX, GROWTH_BYTES_SOFT, GROWTH_ITEMS_MAX, GROWTH_ITEMS_SOFT};
use crate::state::{
    BytesRow, MessageSubscriptionRow, PendingStartRow, SlotItem, SlotLocation, StartingMessageRow, State,
    first_position, target_of, texts_hash,
};
use crate::table::Ordered;

/// Whether a leftover command is a subscription command from before the growth. It would not be repeated if it were lost, so
/// it has to be processed before its slot leaves.
pub(super) fn is_local_command(row: &[u8]) -> bool {
    let (record, _) = RecordView::read(BytesRow::take(row).expect(VALID).bytes).expect(VALID);
    let (value_type, body) = match record.header.value_type {
        // A delayed acknowledgement contains such a command.
        ValueType::Deferral => {
            DeferralValue::take(record.body).map(|it| (it.value_type, it.payload)).expect(VALID)
        }
        value_type => (value_type, record.body),
    };
    value_type == ValueType::MessageSubscription
        && MessageSubscriptionValue::take(body).is_ok_and(|command| command.slot < 0)
}

/// Advances the cursor to the next leftover command that has to be awaited.
pub(super) fn scan_leftovers(state: &State, growth: &mut GrowthValue<'_>) {
    let mut rows = state.pending.range_from(growth.cursor_key).enumerate();
    let next = rows.find(|(count, (_, row))| *count == GROWTH_ITEMS_MAX || is_local_command(row));
    set_cursor(growth, next.map(|(_, (position, _))| (position, 0)));
}

/// Sets the cursor, or begins the next step if the scan is complete.
fn set_cursor(growth: &mut GrowthValue<'_>, cursor: Option<(i64, u128)>) {
    (growth.cursor_key, growth.cursor_hash) = cursor.unwrap_or_default();
    if cursor.is_none() {
        growth.step = GrowthStep::from_number(growth.step as u8 + 1).expect("a scan is not the last step");
    }
}

/// The next cursors of an indexing step, including the one after this step's last row.
fn cursors(state: &State, growth: &GrowthValue<'_>) -> Vec<(i64, u128)> {
    let (key, hash, count) = (growth.cursor_key, growth.cursor_hash, GROWTH_ITEMS_SOFT + 1);
    let by_name = |index: &Ordered<(u128, i64)>| {
        index.range_from((hash, key)).take(count).map(|(hash, key)| (key, hash)).collect()
    };
    let table = match growth.step {
        GrowthStep::IndexMessages => return by_name(&state.messages_by_name),
        GrowthStep::IndexSubscriptions => return by_name(&state.subscriptions_by_name),
        GrowthStep::IndexClaims => {
            return state.pending_starts.keys().range_from((key, hash)).take(count).collect();
        }
        GrowthStep::IndexLocks => &state.started_by,
        _ => &state.message_correlations,
    };
    table.keys().range_from(key).take(count).map(|key| (key, 0)).collect()
}

/// The row at a cursor, and its correlation key.
fn item_at(state: &State, step: GrowthStep, (key, hash): (i64, u128)) -> Option<(SlotItem, &str)> {
    Some(match step {
        GrowthStep::IndexMessages => ((ValueType::Message, key, 0), state.message(key)?.correlation_key),
        GrowthStep::IndexSubscriptions => {
            let rows =
                state.message_subscriptions.range_from((key, 0)).take_while(|((other, _), _)| *other == key);
            let (name, row) = rows
                .map(|((_, name), row)| (name, MessageSubscriptionRow::take(row).expect(VALID).decoded()))
                .find(|(_, row)| texts_hash(&[row.message_name, row.correlation_key]) == hash)?;
            ((ValueType::MessageSubscription, key, name), row.correlation_key)
        }
        GrowthStep::IndexClaims => {
            let row: PendingStartRow<'_> = state.pending_starts.row(&(key, hash))?;
            ((ValueType::ProcessInstanceBusinessId, key, hash), row.decoded().correlation_key)
        }
        GrowthStep::IndexLocks => {
            let row: StartingMessageRow<'_> = state.started_by.row(&key)?;
            ((ValueType::MessageStartEventSubscription, key, 0), row.correlation_key)
        }
        _ => {
            let row: MessageCorrelationValue<'_> = state.message_correlations.row(&key)?;
            ((ValueType::MessageCorrelation, key, 0), row.correlation_key)
        }
    })
}

/// Scans the next rows of a table, and indexes those whose slots will leave.
pub(super) fn index(context: &mut Context<'_, '_, '_>, growth: &mut GrowthValue<'_>) {
    let (state, mut items) = (&*context.state, ListBuffer::default());
    let cursors = cursors(state, growth);
    for cursor in cursors.iter().take(GROWTH_ITEMS_SOFT) {
        let ((value_type, key, hash), correlation_key) =
            item_at(state, growth.step, *cursor).expect("an indexed row exists");
        // The lock of a running instance may have left in an earlier growth.
        if let Some(slot_position) = state.leaving_position(correlation_key)
            && state.key_location(context.config, correlation_key) == SlotLocation::Here
        {
            items.push(&GrowthItem { value_type, key, hash, slot_position, ..GrowthItem::default() });
        }
    }
    if !items.is_empty() {
        context.event(
            growth.request_key,
            VALUE_TYPE,
            GrowthIntent::Indexed,
            &GrowthValue { items: items.as_list(), ..*growth },
        );
    }
    set_cursor(growth, cursors.get(GROWTH_ITEMS_SOFT).copied());
}

/// The element instances of the subscriptions that the next step reads. Their rows may have been spilled.
pub fn subscriptions_ahead(state: &State) -> Vec<i64> {
    match state.growth() {
        Some(growth) if growth.step == GrowthStep::IndexSubscriptions => {
            cursors(state, &growth).into_iter().map(|(key, _)| key).collect()
        }
        _ => {
            let rows = state.leaving.range_from((0, 0, 0, 0)).take(GROWTH_ITEMS_MAX);
            rows.filter(|(_, kind, ..)| *kind == ValueType::MessageSubscription as u8)
                .map(|(_, _, key, _)| key)
                .collect()
        }
    }
}

fn row_of(state: &State, (value_type, key, hash): SlotItem) -> &[u8] {
    let row = match value_type {
        ValueType::Message => state.messages.get(&key),
        ValueType::MessageSubscription => state.message_subscriptions.get(&(key, hash)),
        ValueType::MessageStartEventSubscription => state.started_by.get(&key),
        ValueType::MessageCorrelation => state.message_correlations.get(&key),
        _ => state.pending_starts.get(&(key, hash)),
    };
    row.expect("an indexed row exists")
}

fn push_with_details(state: &State, item: GrowthItem<'_>, items: &mut ListBuffer) {
    if item.value_type != ValueType::Message {
        return items.push(&item);
    }
    let [correlated, retentions] = [&state.correlated, &state.retentions_by_message].map(|index| {
        let mut hashes = ListBuffer::default();
        hashes.extend(
            index.range_from((item.key, 0)).take_while(|(key, _)| *key == item.key).map(|(_, hash)| hash),
        );
        hashes
    });
    let (correlated, retentions) = (correlated.as_list(), retentions.as_list());
    items.push(&GrowthItem { is_buffered: state.is_waiting(item.key), correlated, retentions, ..item });
}

/// Closes the next slots of one added partition, and sends their rows there.
pub(super) fn send_slots(context: &mut Context<'_, '_, '_>, growth: &mut GrowthValue<'_>) {
    let state = &*context.state;
    let target = target_of(growth.slot_position).max(growth.added().start);
    let end = first_position(target + 1);
    let (mut items, mut references) = (ListBuffer::default(), ListBuffer::default());
    let (mut complete_below, mut closed_below, mut previous) = (end, end, None);
    for (position, kind, key, hash) in
        state.leaving.range_from((0, 0, 0, 0)).take_while(|entry| entry.0 < end)
    {
        assert_eq!(target_of(position), target, "a closed slot gains no rows");
        let value_type = ValueType::from_number(kind).expect(VALID);
        let (row, is_same_slot) = (row_of(state, (value_type, key, hash)), previous == Some(position));
        let (count_max, bytes_max) = if is_same_slot {
            (GROWTH_ITEMS_MAX, GROWTH_BYTES_MAX)
        } else {
            (GROWTH_ITEMS_SOFT, GROWTH_BYTES_SOFT)
        };
        if previous.is_some() && (items.len() >= count_max || items.byte_count() + row.len() > bytes_max) {
            (complete_below, closed_below) = (position, position + i64::from(is_same_slot));
            break;
        }
        previous = Some(position);
        let reference = GrowthItem { value_type, key, hash, ..GrowthItem::default() };
        references.push(&reference);
        push_with_details(state, GrowthItem { row, ..reference }, &mut items);
    }
    let chunk = GrowthValue {
        stage: growth.stage,
        slot_position: complete_below,
        items: items.as_list(),
        ..GrowthValue::default()
    };
    (growth.chunk_key, growth.slot_position) =
        (send_chunk(context, target..target + 1, &chunk), closed_below);
    context.event(
        growth.chunk_key,
        VALUE_TYPE,
        GrowthIntent::Sent,
        &GrowthValue { items: references.as_list(), ..chunk },
    );
    claims(chunk.items).for_each(|row| business_id_claims::hand_over(context, &row.decoded()));
    if closed_below == first_position(growth.added().end) {
        growth.step = GrowthStep::Finish;
    }
}

fn claims<'a>(items: List<'a, GrowthItem<'a>>) -> impl Iterator<Item = PendingStartRow<'a>> {
    let claims = items.iter().filter(|item| item.value_type == ValueType::ProcessInstanceBusinessId);
    claims.map(|item| PendingStartRow::take(item.row).expect(VALID))
}

/// Claims the business ids of the received messages again, for instances on this partition.
pub(super) fn renew_claims<'a>(context: &mut Context<'_, '_, '_>, items: List<'a, GrowthItem<'a>>) {
    claims(items).for_each(|row| business_id_claims::renew(context, &row.decoded()));
}
