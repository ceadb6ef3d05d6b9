//! How the rows of a table leave memory and come back.

use super::super::checkpoint::TableSums;
use super::super::cold::{ColdBatch, ColdUse};
use super::super::key_range::{KeyRange, NUMBER_BYTES, RangeSet};
use super::super::spilling::SpillingTable;
use super::{Digest, KEY_SEED, Key, KeyBytes, ROW_BYTES_MAX, Table, Undo, hash_bytes};

impl<K: Key> Table<K> {
    /// Visits the keys and slots of a range until `visit` returns false. Returns whether it has not.
    fn all_in_range(&self, range: KeyRange, mut visit: impl FnMut(K, u32) -> bool) -> bool {
        if self.index.len() == 0 {
            return true;
        }
        let Some(order) = &self.order else {
            assert_eq!(K::BYTES, NUMBER_BYTES, "keys with more parts have an order");
            let mut keys = range.numbers().map(KeyRange::first_key::<K>);
            return keys.all(|key| self.find_hot(&key).is_none_or(|slot| visit(key, slot)));
        };
        range.keys_in(order).all(|key| visit(key, self.find_hot(&key).expect("an ordered key has a row")))
    }
}

impl<K: Key> SpillingTable for Table<K> {
    fn spills(&self) -> bool {
        self.cold.spills()
    }

    fn cold_use(&self) -> ColdUse {
        self.cold.rows()
    }

    fn cold_ranges(&self) -> &RangeSet {
        self.cold.ranges()
    }

    fn slot_count(&self) -> u32 {
        self.slots.end()
    }

    fn range_at(&self, slot: u32) -> Option<KeyRange> {
        let slot = self.slots.get(slot);
        slot.location.map(|_| KeyRange::of_key(KeyBytes::of(&slot.key).as_slice()))
    }

    fn skip_copied(&self, slot: u32) -> u32 {
        self.uncopied.skip_absent(slot)
    }

    fn copy_range(&self, range: KeyRange, batch: &mut ColdBatch) -> bool {
        self.all_in_range(range, |key, slot| batch.push(self.id, &key, self.row_of(slot)))
    }

    fn note_copied(&mut self, undo: &mut Undo, key: &[u8]) {
        let slot = self.find_hot(&K::read(key)).expect("the range has not changed");
        // The open checkpoint will not visit it any more, and does not list the copy.
        if self.left_out.is_some() {
            self.save_for_snapshot(undo, slot);
        }
        self.uncopied.remove(slot);
    }

    fn note_outdated(&mut self, range: KeyRange) {
        let mut uncopied = std::mem::take(&mut self.uncopied);
        self.all_in_range(range, |_, slot| {
            uncopied.insert(slot);
            true
        });
        self.uncopied = uncopied;
    }

    fn let_go(&mut self, undo: &mut Undo, key: &[u8], row: &[u8]) {
        let slot = self.find_hot(&K::read(key)).expect("the range has not changed");
        self.free(undo, slot);
        self.cold.add(KeyRange::of_key(key), key.len() + row.len());
    }

    fn take_back(&mut self, key: &[u8], row: &[u8]) -> bool {
        let (typed, key_hash) = (K::read(key), hash_bytes(KEY_SEED, key));
        if self.find_hot(&typed).is_some() {
            return false;
        }
        self.cold.remove(key.len() + row.len());
        let slot = self.store(typed, Digest::row_hash(self.id, key_hash, row), row);
        self.link(typed, slot);
        true
    }

    fn forget_range(&mut self, range: KeyRange) {
        self.cold.forget(range);
    }

    fn load_cold(&mut self, key: &[u8], row: &[u8]) -> bool {
        if key.len() != K::BYTES || row.len() > ROW_BYTES_MAX {
            return false;
        }
        let key_hash = hash_bytes(KEY_SEED, key);
        self.digest.add(Digest::bucket(key_hash), Digest::row_hash(self.id, key_hash, row));
        self.content_bytes += key.len() + row.len();
        self.cold.add(KeyRange::of_key(key), key.len() + row.len());
        true
    }

    fn load_rest(&mut self, sums: TableSums, ranges: RangeSet) -> bool {
        let loaded = ColdUse { row_count: self.index.len(), bytes: self.content_bytes };
        let Some(rest) = sums.rest(loaded, &self.digest, &ranges) else { return false };
        self.cold.load(ranges, rest);
        (self.digest, self.content_bytes) = (sums.digest, sums.rows.bytes);
        true
    }
}
