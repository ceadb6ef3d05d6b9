//! A cache of the input collections that are not in the log, because they are too large. It
//! is volatile, so a missing collection is evaluated again.

use std::collections::VecDeque;

use tidemill_record::value::MultiInstanceValue;

use crate::limits::{COLLECTION_BYTES_RETAINED, COLLECTIONS_RETAINED};

/// The evaluated input collection of a multi-instance body.
#[derive(Debug, Default)]
pub struct InputCollection {
    body_key: i64,
    items: Vec<u8>,
    item_ends: Vec<u8>,
}

impl InputCollection {
    /// Creates an empty collection.
    pub fn new(body_key: i64) -> Self {
        Self { body_key, ..Self::default() }
    }

    /// Appends the item that `write` encodes in MessagePack.
    pub fn push(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        write(&mut self.items);
        let end = u32::try_from(self.items.len()).expect("the evaluator limits the size of values");
        self.item_ends.extend_from_slice(&end.to_le_bytes());
    }

    /// The collection as the value of a record, without its owner.
    pub fn value(&self) -> MultiInstanceValue<'_> {
        MultiInstanceValue { items: &self.items, item_ends: &self.item_ends, ..MultiInstanceValue::default() }
    }

    /// The size, bytes.
    pub fn byte_count(&self) -> usize {
        self.items.len() + self.item_ends.len()
    }
}

/// The cache of input collections.
#[derive(Debug, Default)]
pub struct InputCollectionCache {
    /// The collections, least recently used first.
    collections: VecDeque<InputCollection>,
    byte_count: usize,
}

impl InputCollectionCache {
    /// The cached collection of a body.
    pub fn get(&mut self, body_key: i64) -> Option<&InputCollection> {
        let at = self.collections.iter().position(|cached| cached.body_key == body_key)?;
        if at + 1 < self.collections.len() {
            let found = self.collections.remove(at).expect("the index is valid");
            self.collections.push_back(found);
        }
        self.collections.back()
    }

    /// Adds a collection and evicts the least recently used ones if necessary. The new collection stays whatever its
    /// size, which the expression evaluator limits.
    pub fn put(&mut self, collection: InputCollection) {
        self.remove(collection.body_key);
        self.byte_count += collection.byte_count();
        self.collections.push_back(collection);
        while self.collections.len() > 1
            && (self.collections.len() > COLLECTIONS_RETAINED || self.byte_count > COLLECTION_BYTES_RETAINED)
        {
            self.byte_count -=
                self.collections.pop_front().expect("there is more than one collection").byte_count();
        }
    }

    /// Removes the collection of a completed body.
    pub fn remove(&mut self, body_key: i64) {
        self.collections.retain(|cached| cached.body_key != body_key);
        self.byte_count = self.collections.iter().map(InputCollection::byte_count).sum();
    }

    /// Removes all collections, because the state was replaced.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn collection(body_key: i64, size: usize) -> InputCollection {
        let mut collection = InputCollection::new(body_key);
        collection.push(|out| out.resize(size, 7));
        collection
    }

    #[test]
    fn items_are_found_by_their_index() {
        let mut collection = collection(1, 2);
        collection.push(|out| out.push(8));
        let value = collection.value();
        assert_eq!(value.item_count(), 2);
        assert_eq!([0, 1, 2].map(|at| value.item(at)), [Some(&[7, 7][..]), Some(&[8][..]), None]);
    }

    #[test]
    fn the_least_recently_used_collection_is_evicted() {
        let mut collections = InputCollectionCache::default();
        for key in 0..COLLECTIONS_RETAINED as i64 {
            collections.put(collection(key, 1));
        }
        assert!(collections.get(0).is_some());
        collections.put(collection(-1, 1));
        assert!(collections.get(1).is_none() && collections.get(0).is_some());
        collections.put(collection(-2, COLLECTION_BYTES_RETAINED));
        assert_eq!(collections.collections.len(), 1);
        assert!(collections.get(-2).is_some(), "the latest collection is always cached");
    }
}
