//! The hash functions of tables, for the keys of indexes, the rows of digests and the texts in keys.
//!
//! That of digests and texts is implemented here because replicas of different versions and machines compare digests.
//! No library or processor may change it. The algorithm multiplies 64x64 to 128 bits over 16-byte blocks, as in the
//! wyhash family. It does not resist deliberate collisions. Rows with a text hash in the key therefore contain the text
//! to compare it.

use super::key::KeyBytes;

const SECRET: [u64; 4] =
    [0x9e37_79b9_7f4a_7c15, 0xbf58_476d_1ce4_e5b9, 0x94d0_49bb_1331_11eb, 0xd6e8_feb8_6659_fd93];

/// Multiplies to 128 bits and combines the halves.
#[inline]
fn fold(left: u64, right: u64) -> u64 {
    let product = u128::from(left) * u128::from(right);
    (product as u64) ^ ((product >> 64) as u64)
}

#[inline]
fn read_u64(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(bytes.try_into().expect("the slice has eight bytes"))
}

/// The hash of `bytes`, continued from `seed`.
#[inline(always)]
pub(crate) fn hash_bytes(seed: u64, bytes: &[u8]) -> u64 {
    let mut state = seed ^ SECRET[0];
    let (blocks, rest) = bytes.as_chunks::<16>();
    for block in blocks {
        let (low, high) = (read_u64(&block[..8]), read_u64(&block[8..]));
        // The addition preserves `high` and the state if the product is 0.
        state =
            fold(low ^ SECRET[1], high ^ state).wrapping_add(high.rotate_left(23) ^ state.rotate_left(41));
    }
    let (low, high) = match rest.split_at_checked(8) {
        Some((low, high)) => (read_u64(low), read_short(high)),
        None => (read_short(rest), 0),
    };
    state = fold(low ^ SECRET[2], high ^ state).wrapping_add(state.rotate_left(29));
    fold(state ^ SECRET[3], bytes.len() as u64 ^ SECRET[1])
}

/// Reads fewer than eight bytes as a little-endian number, using overlapping loads instead of a variable-length copy.
#[inline(always)]
fn read_short(bytes: &[u8]) -> u64 {
    if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        return u64::from(u32::from_le_bytes(*first))
            | u64::from(u32::from_le_bytes(*last)) << (8 * (bytes.len() - 4));
    }
    let Some(last) = bytes.len().checked_sub(1) else { return 0 };
    u64::from(bytes[0])
        | u64::from(bytes[last / 2]) << (8 * (last / 2))
        | u64::from(bytes[last]) << (8 * last)
}

/// The hash of a key in the index of a table. It is in memory alone, so it may change.
///
/// Keys that begin with neighboring numbers get neighboring buckets. New keys ascend, so they use a few lines of the processor's
/// cache after one another, however large the index is. Within its line a key has a random place: else keys at regular
/// distances would share the buckets of a small index.
#[inline]
pub(super) fn index_hash(key: &KeyBytes) -> u32 {
    /// The binary logarithms of the number of neighbors, and of the buckets in a line.
    const NEIGHBORS: u32 = 10;
    const LINE: u32 = 4;
    let number = key.first_word();
    let first = fold((number >> NEIGHBORS) ^ SECRET[0], SECRET[1]);
    let start = key.later_words().fold(first, |state, word| fold(state ^ word, SECRET[2]));
    let shuffled = number ^ (fold(number >> LINE, SECRET[0]) % (1 << LINE));
    (fold(start, SECRET[3]) as u32).wrapping_add(shuffled as u32 % (1 << NEIGHBORS))
}

/// The hash of a text in a table key. Different texts can have the same hash, so the row has to contain the text.
pub fn text_hash(text: &str) -> u64 {
    hash_bytes(SECRET[2], text.as_bytes())
}

/// The 128-bit hash of a text in a table key. Collisions within a partition are practically impossible.
pub fn text_hash_wide(text: &str) -> u128 {
    let high = hash_bytes(SECRET[3], text.as_bytes());
    u128::from(high) << 64 | u128::from(text_hash(text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn hashes_are_stable() {
        // Replicas and snapshots of other versions contain these hashes. If this test fails, DIGEST_VERSION has to be
        // increased.
        let expected = [(b"".as_slice(), HASHES[0]), (b"a", HASHES[1]), (b"0123456789abcdef", HASHES[2])];
        for (bytes, hash) in expected {
            assert_eq!(hash_bytes(1, bytes), hash, "{bytes:?}");
        }
    }

    #[test]
    fn short_reads_equal_zero_padded_reads() {
        for length in 0..8 {
            let mut padded = *b"\xf1\x82\x43\x24\x15\x96\xa7\xb8";
            padded[length..].fill(0);
            assert_eq!(read_short(&padded[..length]), u64::from_le_bytes(padded));
        }
    }

    const HASHES: [u64; 3] = [0xea73b043009d0597, 0x3cc1777a7f6b1fc2, 0x122e9bf6c9928a17];

    /// The hashes of keys that ascend in steps, of the kinds that the large tables have.
    fn index_hashes(count: i64, step: i64) -> [Vec<u32>; 3] {
        let numbers = || (0..count).map(|at| (2 << 51) + 1_000_003 + at * step);
        let name = text_hash_wide("order");
        [
            numbers().map(|number| index_hash(&KeyBytes::of(&number))).collect(),
            numbers().map(|number| index_hash(&KeyBytes::of(&(number, name)))).collect(),
            numbers().map(|number| index_hash(&KeyBytes::of(&(name, number)))).collect(),
        ]
    }

    #[test]
    fn keys_at_any_distance_spread_over_an_index_of_any_size() {
        for step in (1..=130).chain([255, 256, 512, 1_023, 1_024, 1_025, 1 << 20, 1 << 40]) {
            for count in [16, 64, 512, 16_384] {
                for hashes in index_hashes(count, step) {
                    let mut lengths = vec![0; count as usize];
                    hashes.iter().for_each(|hash| lengths[(i64::from(*hash) % count) as usize] += 1);
                    // How long the chain of a key is, on average. It is 2 with random hashes.
                    let length = lengths.iter().map(|length| length * length).sum::<i64>() / count;
                    assert!(length <= 4, "{count} keys, {step} apart: chains of {length}");
                }
            }
        }
    }

    #[test]
    fn new_keys_share_lines_of_the_cache() {
        let [numbers, variables, _] = index_hashes(1_000, 4);
        for hashes in [numbers, variables] {
            let lines: HashSet<u32> = hashes.iter().map(|hash| hash / 16).collect();
            assert!(lines.len() < 270, "{} lines", lines.len());
        }
    }

    #[test]
    fn similar_inputs_have_different_hashes() {
        let mut seen = HashSet::new();
        for length in 0..40 {
            let mut bytes = vec![0u8; length];
            assert!(seen.insert(hash_bytes(7, &bytes)), "zeros of length {length}");
            for at in 0..length {
                for bit in 0..8 {
                    bytes[at] = 1 << bit;
                    assert!(seen.insert(hash_bytes(7, &bytes)), "bit {bit} at {at} of {length}");
                }
                bytes[at] = 0;
            }
        }
    }
}
