//! Message slots, which map correlation keys to the partitions of a topic.
//!
//! The hash of a correlation key selects a slot, and each slot has one owner. The number of slots is a multiple of the
//! topic's initial partition count, so until the topic grows, the owner is the partition that Zeebe would choose. Each
//! range of added partitions takes its share of the slots from all earlier partitions. The slot table is a function of
//! these ranges, so it is never stored or sent.
//!
//! Invariants: the results never change, because stored messages depend on them. A slot only moves to a partition with a
//! higher id, so keys that its new owner generates sort after those of the messages that have moved.

use std::ops::Range;

/// A topic has at least this many slots, and fewer than twice as many.
const SLOT_COUNT_MIN: u32 = 4_096;

/// Hashes a correlation key like Zeebe: `h = 31 * h + byte`, with signed bytes and 32 bits.
pub fn correlation_hash(correlation_key: &str) -> i32 {
    correlation_key.bytes().fold(0i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(i32::from(byte as i8)))
}

/// The slot of a hash in a topic that was created with `initial_count` partitions.
pub fn slot_of(hash: i32, initial_count: u32) -> u32 {
    hash.unsigned_abs() % SLOT_COUNT_MIN.next_multiple_of(initial_count)
}

/// The partition that owns a slot. `ranges` are the initial partitions of the topic, followed by the added ones.
pub fn owner_of(slot: u32, ranges: impl IntoIterator<Item = Range<u32>>) -> u32 {
    let mut ranges = ranges.into_iter();
    let initial = ranges.next().expect("a topic has partitions");
    let mut count = initial.len() as u32;
    let mut owner = initial.start + slot % count;
    for added in ranges {
        let previous_count = count;
        count += added.len() as u32;
        if let Some(index) = (mix(slot, count) % count).checked_sub(previous_count) {
            owner = added.start + index;
        }
    }
    owner
}

/// A multiplicative hash with two rounds.
fn mix(slot: u32, count: u32) -> u32 {
    const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
    let first = (u64::from(count) << 16 | u64::from(slot)).wrapping_mul(MULTIPLIER);
    ((first ^ first >> 29).wrapping_mul(MULTIPLIER) >> 32) as u32
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn correlation_keys_hash_like_java_strings_of_signed_bytes() {
        assert_eq!(["", "a", "ab", "ä"].map(correlation_hash), [0, 97, 97 * 31 + 98, -61 * 31 - 92]);
    }

    #[test]
    fn a_topic_that_has_not_grown_uses_the_partitions_of_zeebe() {
        for count in [1, 2, 3, 7, 100, 4_000] {
            for hash in [0, 1, -7, 97, 123_456_789, i32::MIN, i32::MAX] {
                let expected = 9 + (hash % count as i32).unsigned_abs();
                assert_eq!(owner_of(slot_of(hash, count), Some(9..9 + count)), expected);
            }
        }
    }

    #[test]
    fn added_partitions_take_their_share_and_no_other_key_moves() {
        let ranges = [1..3, 7..8, 8..13, 20..28];
        for known in 2..=ranges.len() {
            let mut counts = BTreeMap::<u32, usize>::new();
            for number in 0..40_000 {
                let slot = slot_of(correlation_hash(&format!("order-{number}")), 2);
                let [old, new] = [known - 1, known].map(|end| owner_of(slot, ranges[..end].iter().cloned()));
                assert!(old == new || ranges[known - 1].contains(&new));
                *counts.entry(new).or_default() += 1;
            }
            assert!(counts.keys().copied().eq(ranges[..known].iter().cloned().flatten()));
            let even = 40_000 / counts.len();
            assert!(counts.values().all(|count| count.abs_diff(even) < even / 4), "{counts:?}");
        }
    }

    /// Stored messages depend on these results.
    #[test]
    fn the_slot_table_is_stable() {
        assert_eq!(
            [0, 1, 2, 3, 1_000, 4_095].map(|slot| owner_of(slot, [1..3, 7..10, 10..12])),
            [8, 2, 1, 2, 8, 7]
        );
    }
}
