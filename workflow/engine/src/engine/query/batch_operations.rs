//! Queries of batch operations: their progress on this partition, and their items.

use tidemill_record::BatchOperationItemState;
use tidemill_record::query::ListBatchItems;
use tidemill_record::query::response::{Batch, BatchItem, printed};
use tidemill_record::value::Value;

use super::entries::{Entries, page};
use crate::engine::Engine;
use crate::limits::{ANSWER_BYTES_MAX, BATCH_ITEMS_SEARCHED_MAX, LISTED_MAX};
use crate::state::BatchState;

/// The state of an item that has not been executed.
const ACTIVE: &str = "ACTIVE";

impl Engine {
    pub(super) fn query_batch(&self, key: i64) -> Option<Batch> {
        let row = self.state.batch_lifecycle(key).filter(|row| row.batch_state() != BatchState::Removing)?;
        let (operation, progress) = (self.state.batch_operation(key)?, self.state.batch_progress(key)?);
        Some(Batch {
            state: row.batch_state().name().into(),
            operation: printed(|out| operation.print(out)),
            lifecycle: printed(|out| row.lifecycle.print(out)),
            progress: printed(|out| progress.print(out)),
        })
    }

    pub(super) fn query_batches(&self, from: i64) -> (Vec<Batch>, Option<i64>) {
        page(
            self.state
                .batch_operations
                .keys()
                .range_from(from)
                .filter_map(|key| Some((key, self.query_batch(key)?))),
        )
    }

    /// Scans a limited number of items, starting at the index `from`.
    pub(super) fn query_batch_items(
        &self,
        query: &ListBatchItems<'_>,
        from: i64,
    ) -> Option<(Vec<BatchItem>, Option<i64>)> {
        let key = query.key;
        self.state.batch_lifecycle(key).filter(|row| row.batch_state() != BatchState::Removing)?;
        let progress = self.state.batch_progress(key)?;
        let mut entries = Entries::new(LISTED_MAX, ANSWER_BYTES_MAX);
        let mut index = from.clamp(0, progress.total);
        if query.state == ACTIVE {
            index = index.max(progress.next);
        }
        let end = progress.total.min(index + BATCH_ITEMS_SEARCHED_MAX);
        while index < end {
            let first = index;
            for item in self.state.batch_items(key, index) {
                let has_key =
                    query.item_key.is_none_or(|key| [item.key, item.process_instance_key].contains(&key));
                let failure = self.state.batch_failure(key, index);
                let state = match &failure {
                    Some(failure) => failure.state.name(),
                    None if index < progress.next => BatchOperationItemState::Completed.name(),
                    None => ACTIVE,
                };
                if has_key && (query.state.is_empty() || query.state == state) {
                    let item = BatchItem {
                        index,
                        item_key: item.key,
                        process_instance_key: item.process_instance_key,
                        state: state.into(),
                        processed_ms: self
                            .state
                            .batch_item_time(key, index)
                            .filter(|_| index < progress.next)
                            .unwrap_or(0),
                        error_message: failure.map_or("", |failure| failure.error_message).into(),
                    };
                    if !entries.add(item) {
                        return Some((entries.items, Some(index)));
                    }
                }
                index += 1;
            }
            assert!(index > first, "every item belongs to a chunk");
        }
        Some((entries.items, (index < progress.total).then_some(index)))
    }
}
