//! Decides which backups a retention period no longer needs.

use crate::completed::{complete_backups, of_cluster};
use crate::inventory::Inventory;
use crate::limits::CLOCK_ERROR_MS_MIN;
use crate::{BackupError, BackupId, Store};

/// The number of expired backups that are searched for an intact one, if the oldest needed backup is corrupt.
const SUBSTITUTE_COUNT_MAX: usize = 8;

/// The effect of a retention period at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetentionPreview {
    /// The backups that it deletes, the oldest one first.
    pub expired: Vec<BackupId>,
    /// The number of the cluster's backups that remain.
    pub kept_count: usize,
    /// The time of the cluster's oldest backup, epoch ms; `None` if it has none.
    pub oldest_before_ms: Option<i64>,
    /// The same after the deletion.
    pub oldest_after_ms: Option<i64>,
}

/// The index of the oldest backup that a restore to `since_ms` or a later time needs. `times_ms` are in the order of the
/// log. A backup that is dated in the future has an unknown age, so it expires together with its predecessor.
fn oldest_needed(times_ms: &[i64], since_ms: i64, now_ms: i64) -> usize {
    let dated = times_ms.iter().enumerate().filter(|(_, ms)| **ms <= now_ms + CLOCK_ERROR_MS_MIN);
    dated.take_while(|(_, ms)| **ms <= since_ms).last().map_or(0, |(at, _)| at)
}

/// Finds the backups of a cluster that no restore to `seconds` ago or later needs. It changes nothing.
///
/// # Errors
/// The store cannot be read.
pub fn preview_retention(
    store: &Store,
    cluster_id: u64,
    seconds: u32,
    now_ms: i64,
) -> Result<RetentionPreview, BackupError> {
    let backups = of_cluster(complete_backups(store)?, cluster_id);
    let times_ms: Vec<i64> = backups.iter().map(|(_, complete)| complete.began_ms).collect();
    let since_ms = now_ms - i64::from(seconds) * 1000;
    // As in the setting, 0 keeps all backups.
    let mut first = if seconds == 0 { 0 } else { oldest_needed(&times_ms, since_ms, now_ms) };
    if first > 0 {
        let inventory = Inventory::of_chunks(store)?;
        for at in (0..=first).rev().take(SUBSTITUTE_COUNT_MAX) {
            if inventory.fault_of(store, backups[at].0)?.is_none() {
                first = at;
                break;
            }
        }
    }
    Ok(RetentionPreview {
        expired: backups[..first].iter().map(|(id, _)| *id).collect(),
        kept_count: backups.len() - first,
        oldest_before_ms: times_ms.iter().copied().min(),
        oldest_after_ms: times_ms[first..].iter().copied().min(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_with_a_wrong_date_neither_stops_retention_nor_replaces_a_needed_one() {
        let needed = |times_ms: &[i64]| oldest_needed(times_ms, 300, 1000);
        assert_eq!(
            [needed(&[]), needed(&[400]), needed(&[100, 200, 400]), needed(&[100, 300])],
            [0, 0, 1, 1]
        );
        assert_eq!(needed(&[100, 9_000_000, 200, 400]), 2, "a date in the future");
        assert_eq!(needed(&[100, 200, 9_000_000, 400]), 1);
        assert_eq!(needed(&[200, 400, 100]), 0, "a date in the past");
    }
}
