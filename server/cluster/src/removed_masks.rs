//! Remembers up to which positions each mask has applied, so that reading the log again does not expose what was masked.
//!
//! The inherited settings have a key for each pattern that applies, such as `history-mask:card*`. When a pattern is removed, its
//! key moves to the list in `removed-masks`. The leader of each partition then adds the end of its log. Until then, the pattern
//! applies to all records of that partition.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tidemill_core::ids::PartitionId;
use tidemill_core::limits::PARTITION_COUNT_MAX;
use tidemill_record::masks::{Masks, Removal, RemovedMasks};

use crate::SettingValues;

const MASKED: &str = "history-mask:";
const LEFT_OUT: &str = "history-leave-out:";
const REMOVALS: &str = "removed-masks";
/// Beyond this number, the patterns of the oldest removal apply until the next one.
const REMOVAL_COUNT_MAX: usize = 8;
/// Beyond this size of all removed patterns, `*` replaces the oldest ones.
const REMOVED_BYTES_MAX: usize = 128 << 10;

#[derive(Serialize, Deserialize)]
struct StoredRemoval {
    /// The revision of the metadata store before the removal.
    revision: u64,
    keys: BTreeSet<String>,
    /// See [`Removal::ends`].
    ends: Vec<Option<i64>>,
}

/// The next positions of the partitions that a broker leads.
#[derive(Debug, Default)]
pub struct LogEnds {
    /// A revision of the metadata store that was committed before the positions were read.
    pub revision: u64,
    /// The positions.
    pub positions: BTreeMap<PartitionId, i64>,
}

pub(crate) fn keys_of(masks: &Masks) -> BTreeSet<String> {
    let masked = masks.masked.iter().map(|it| format!("{MASKED}{it}"));
    masked.chain(masks.left_out.iter().map(|it| format!("{LEFT_OUT}{it}"))).collect()
}

fn masks_of(keys: &BTreeSet<String>) -> Masks {
    let patterns =
        |prefix| keys.iter().filter_map(|key| key.strip_prefix(prefix)).map(str::to_owned).collect();
    Masks { masked: patterns(MASKED), left_out: patterns(LEFT_OUT) }
}

fn is_mask(key: &str) -> bool {
    key.starts_with(MASKED) || key.starts_with(LEFT_OUT)
}

/// The stored removals, followed by a new one for the stored keys that are not `current`.
fn removals(
    stored: &SettingValues,
    current: &Masks,
    revision: u64,
    partition_count: usize,
) -> Vec<StoredRemoval> {
    let mut keys = BTreeSet::from_iter(stored.keys().filter(|key| is_mask(key)).cloned());
    let list = stored.get(REMOVALS).map_or(Ok(Vec::new()), |text| serde_json::from_str(text));
    // A corrupt list may have had any pattern.
    keys.extend(list.is_err().then(|| format!("{MASKED}*")));
    let (mut list, current) = (list.unwrap_or_default(), keys_of(current));
    list.push(StoredRemoval { revision, keys, ends: vec![None; partition_count] });
    list.iter_mut().for_each(|it| it.keys.retain(|key| !current.contains(key)));
    list.retain(|it| !it.keys.is_empty());
    list
}

/// The masks that are not `current`.
pub(crate) fn read(stored: &SettingValues, current: &Masks) -> RemovedMasks {
    let list = removals(stored, current, 0, PARTITION_COUNT_MAX).into_iter();
    RemovedMasks(list.map(|it| Removal { masks: masks_of(&it.keys), ends: it.ends }).collect())
}

/// Records that exactly the `current` masks apply after a revision of the metadata store.
pub(crate) fn update(
    stored: &mut SettingValues,
    current: &Masks,
    revision: u64,
    partition_count: usize,
    ends: &LogEnds,
) {
    let mut list = removals(stored, current, revision, partition_count);
    for removal in list.iter_mut().filter(|it| it.revision < ends.revision) {
        for (partition, position) in &ends.positions {
            if let Some(end) = removal.ends.get_mut(partition.index()) {
                end.get_or_insert(*position);
            }
        }
    }
    limit(&mut list);
    stored.retain(|key, _| !is_mask(key) && key != REMOVALS);
    stored.extend(keys_of(current).into_iter().map(|key| (key, String::new())));
    if !list.is_empty() {
        stored.insert(REMOVALS.to_owned(), serde_json::to_string(&list).expect("plain data"));
    }
}

/// Keeps the list within its limits by hiding more, never less.
fn limit(list: &mut Vec<StoredRemoval>) {
    if list.len() > REMOVAL_COUNT_MAX {
        let oldest = list.remove(0);
        list[0].keys.extend(oldest.keys);
    }
    let mut bytes = 0;
    for removal in list.iter_mut().rev() {
        bytes += removal.keys.iter().map(String::len).sum::<usize>();
        if bytes > REMOVED_BYTES_MAX && removal.keys.len() > 1 {
            tracing::warn!(
                "too many masks were removed; all values in the oldest records of the log are now masked"
            );
            removal.keys = BTreeSet::from([format!("{MASKED}*")]);
        }
    }
}

#[cfg(test)]
mod tests {
    use tidemill_record::masks::Shown;

    use super::*;

    fn shown(stored: &SettingValues, partition: u32, position: i64, name: &str) -> Shown {
        let none = Masks::default();
        read(stored, &none).at(PartitionId::new(partition).unwrap(), position, &none).of(name)
    }

    fn first_ends_at(revision: u64, position: i64) -> LogEnds {
        LogEnds { revision, positions: [(PartitionId::FIRST, position)].into() }
    }

    #[test]
    fn a_removed_mask_applies_until_the_end_that_each_leader_reports() {
        let (mut stored, none) = (SettingValues::new(), Masks::default());
        let masks = Masks { masked: vec!["c*".into()], left_out: vec!["pin".into()] };
        update(&mut stored, &masks, 1, 2, &LogEnds::default());
        assert_eq!(["card", "pin"].map(|it| shown(&stored, 3, 99, it)), [Shown::Masked, Shown::LeftOut]);
        // The first position is from before the removal, and the last one comes too late.
        for (revision, position) in [(2, 10), (3, 20), (4, 30)] {
            update(&mut stored, &none, revision, 2, &first_ends_at(revision, position));
        }
        let at = [(1, 19), (1, 20), (2, 999), (3, 1)]
            .map(|(partition, position)| shown(&stored, partition, position, "card"));
        assert_eq!(at, [Shown::Masked, Shown::Whole, Shown::Masked, Shown::Whole]);
    }

    #[test]
    fn no_removal_is_forgotten() {
        for (width, unrelated) in [(1, Shown::Whole), (1_000, Shown::Masked)] {
            let (mut stored, name) = (SettingValues::new(), |number: u64| format!("{number:0width$}"));
            for number in 1..300 {
                let masks = Masks { masked: vec![name(number)], left_out: vec![] };
                update(&mut stored, &masks, number, 1, &first_ends_at(number, number as i64));
                assert!(stored.get(REMOVALS).is_none_or(|text| text.len() < REMOVED_BYTES_MAX + 2_000));
            }
            assert!((1..300).all(|number| shown(&stored, 1, number as i64, &name(number)) == Shown::Masked));
            assert_eq!(
                [shown(&stored, 1, 1, "other"), shown(&stored, 1, 300, &name(1))],
                [unrelated, Shown::Whole]
            );
        }
    }
}
