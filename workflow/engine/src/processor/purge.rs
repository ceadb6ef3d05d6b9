//! PURGE PURGE: deletes all process data of this partition, so that the next test starts with an empty engine.
//!
//! A purge is a single event, so no other command sees a partly deleted state. The deleted rows stay in the undo log until
//! the event is committed, which is why their size is limited.

use tidemill_record::value::PurgeValue;
use tidemill_record::{PurgeIntent, RejectionType, ValueType};

use super::decode;
use crate::context::{Context, Outcome};
use crate::limits::{PURGED_BYTES_MAX, PURGED_ROWS_MAX};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: PurgeValue<'_> = decode(context, body)?;
    if context.state.is_growing() {
        return context.reject(
            RejectionType::InvalidState,
            "Expected to purge the partition, but a topic is growing",
            body,
        );
    }
    let size = context.state.purged_size();
    if size.row_count > PURGED_ROWS_MAX || size.bytes > PURGED_BYTES_MAX {
        let reason = format!(
            "Expected to purge partition {}, but its state has {} rows and {} MiB, and the limit is {PURGED_ROWS_MAX} rows \
             and {} MiB. Start the broker with an empty data directory instead",
            context.config.partition_id,
            size.row_count,
            size.bytes >> 20,
            PURGED_BYTES_MAX >> 20
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let key = context.next_key();
    let written = context.event(key, ValueType::Purge, PurgeIntent::Purged, &value);
    context.backlog.clear();
    context.input_collections.clear();
    context.respond(written);
    super::job_policy::restart_limits(context);
    Ok(())
}
