//! The digest of a table: a wrapping sum of row hashes for each bucket.
//!
//! A sum does not depend on the order of changes. Removing a row subtracts its hash. The digest is thus correct after
//! undo and equal after replay. The buckets show which keys differ.

use super::TableId;
use super::checkpoint::take;
use super::hash::hash_bytes;

/// The number of buckets of a table.
pub const BUCKET_COUNT: usize = 64;

/// The version of the digest algorithm. Digests of different versions are not compared.
pub const DIGEST_VERSION: u32 = 1;

/// The sums of a table by bucket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Digest {
    sums: [u64; BUCKET_COUNT],
    total: u64,
}

impl Default for Digest {
    fn default() -> Self {
        Self { sums: [0; BUCKET_COUNT], total: 0 }
    }
}

impl Digest {
    /// The sums, by bucket.
    pub fn buckets(&self) -> &[u64; BUCKET_COUNT] {
        &self.sums
    }

    /// The sum of all buckets. It is 0 for an empty table.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// Appends the sums.
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        self.sums.iter().for_each(|sum| out.extend_from_slice(&sum.to_le_bytes()));
    }

    /// Reads the sums; `None` if there are too few.
    pub(super) fn take(bytes: &mut &[u8]) -> Option<Self> {
        let mut digest = Self::default();
        for sum in &mut digest.sums {
            *sum = u64::from_le_bytes(take(bytes)?);
            digest.total = digest.total.wrapping_add(*sum);
        }
        Some(digest)
    }

    /// The bucket for the hash of a key.
    #[inline]
    pub(super) fn bucket(key_hash: u64) -> usize {
        (key_hash >> 58) as usize % BUCKET_COUNT
    }

    /// The hash of a row with its key and table.
    #[inline]
    pub(super) fn row_hash(table: TableId, key_hash: u64, row: &[u8]) -> u64 {
        hash_bytes(key_hash ^ (u64::from(table.0) << 48), row)
    }

    #[inline]
    pub(super) fn add(&mut self, bucket: usize, row_hash: u64) {
        self.sums[bucket] = self.sums[bucket].wrapping_add(row_hash);
        self.total = self.total.wrapping_add(row_hash);
    }

    #[inline]
    pub(super) fn subtract(&mut self, bucket: usize, row_hash: u64) {
        self.sums[bucket] = self.sums[bucket].wrapping_sub(row_hash);
        self.total = self.total.wrapping_sub(row_hash);
    }
}
