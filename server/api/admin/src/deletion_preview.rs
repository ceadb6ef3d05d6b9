//! Finds the data that a change of a setting would delete.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidemill_backup::time_text;
use tidemill_core::ids::PartitionId;
use tidemill_directory::HISTORY;
use tidemill_history::History;
use tidemill_recovery::coordinator::Coordinator;
use tidemill_search::limits::SEARCH_WAIT_MAX;
use tidemill_sinks::Sinks;

/// The part of the history that a change affects.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct HistoryLoss {
    /// The new retention; `None` if the mode is lowered.
    pub(crate) days: Option<u32>,
}

/// The number of affected instances per partition.
pub(crate) type HistoryCounts = BTreeMap<u32, u64>;

/// The stores from which settings can delete data.
pub struct DeletionPreview {
    /// This broker's history, unless it was started without one.
    pub history: Option<History>,
    /// The sinks, of which the history is one.
    pub sinks: Sinks,
    /// The coordinator of backups.
    pub backups: Arc<Coordinator>,
}

impl DeletionPreview {
    /// Counts on this broker. Partitions whose history cannot be read are omitted.
    pub(crate) fn count(&self, loss: HistoryLoss) -> HistoryCounts {
        let Some(history) = &self.history else { return HistoryCounts::new() };
        self.sinks.catch_up(HISTORY, &history.partitions(), SEARCH_WAIT_MAX);
        let counts = history.preview_retention(loss.days).inspect_err(|error| tracing::warn!("{error}"));
        counts.into_iter().flatten().map(|(partition, count)| (partition.get(), count)).collect()
    }

    /// Describes the backups that a retention would delete now.
    pub(crate) fn describe_backups(&self, seconds: u32) -> Option<String> {
        let preview = match self.backups.preview_retention(seconds) {
            Ok(preview) => preview,
            Err(error) => return Some(format!("an unknown number of backups ({error})")),
        };
        let (before, after) = (time_text(preview.oldest_before_ms?), time_text(preview.oldest_after_ms?));
        let (count, total) = (preview.expired.len(), preview.expired.len() + preview.kept_count);
        (count > 0).then(|| {
            format!("{count} backup(s) of {total}, so that the earliest restorable time moves from {before} to {after}")
        })
    }
}

impl HistoryLoss {
    /// Describes the loss from the counts of all brokers; `None` if no partition is affected.
    pub(crate) fn describe(self, partitions: &[PartitionId], counts: &[HistoryCounts]) -> Option<String> {
        let count_of = |id: &PartitionId| counts.iter().filter_map(|it| it.get(&id.get()).copied()).max();
        let count: u64 = partitions.iter().filter_map(count_of).sum();
        let unknown = Vec::from_iter(partitions.iter().copied().filter(|id| count_of(id).is_none()));
        let known = (count > 0).then(|| match self.days {
            Some(days) => {
                format!("{count} instance(s) and decision evaluation(s) in the history that are older than {days} day(s)")
            }
            None => format!(
                "the details of instances as they finish, in a history that has at least {count} instance(s); with `off`, \
                 none of them can be searched any more"
            ),
        });
        let unknown = (!unknown.is_empty()).then(|| {
            format!(
                "an unknown part of the history of the unavailable partition(s) {}",
                tidemill_cluster::joined(&unknown)
            )
        });
        known.into_iter().chain(unknown).reduce(|known, unknown| format!("{known}, and {unknown}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_counted_once_and_unavailable_partitions_need_confirmation() {
        let describe = |counts: &[HistoryCounts]| {
            HistoryLoss { days: Some(7) }.describe(&[1, 2].map(PartitionId::of), counts)
        };
        assert_eq!(describe(&[[(1, 0)].into(), [(2, 0)].into()]), None);
        assert!(describe(&[[(1, 3), (2, 4)].into(), [(1, 2)].into()]).unwrap().starts_with("7 instance(s)"));
        assert!(describe(&[[(1, 0)].into()]).unwrap().ends_with("unavailable partition(s) 2"));
    }
}
