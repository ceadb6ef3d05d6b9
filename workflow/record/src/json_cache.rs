//! A cache of the JSON text of large variables. The jobs of an instance usually receive the same values again and again.
//!
//! The end of a value is unknown until it has been parsed, so an entry is found by the hash of its first bytes. No MessagePack
//! value is a prefix of another, so the entry applies if the input starts with all of its bytes.

use std::collections::BTreeMap;
use std::ops::Range;

/// Shorter values are not cached. This many bytes are hashed.
pub(crate) const VALUE_BYTES_MIN: usize = 256;
/// A value may use this fraction of a generation.
const VALUES_PER_GENERATION_MIN: usize = 4;

/// The cache has two generations. When the newer one is full, the older one is discarded.
#[derive(Debug, Default)]
pub struct JsonCache {
    generations: [Generation; 2],
    generation_bytes: usize,
}

#[derive(Debug, Default)]
struct Generation {
    /// The ranges of each value in the two buffers.
    entries: BTreeMap<u64, (Range<usize>, Range<usize>)>,
    packed: Vec<u8>,
    json: String,
}

fn key_of(bytes: &[u8]) -> Option<u64> {
    let words =
        bytes.first_chunk::<VALUE_BYTES_MIN>()?.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word));
    Some(words.fold(0, |hash: u64, word| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29)))
}

impl JsonCache {
    /// A cache whose values take at most this much memory. It allocates when it receives the first one.
    pub fn new(bytes_max: usize) -> Self {
        Self { generations: Default::default(), generation_bytes: bytes_max / 2 }
    }

    /// The length and the text of the value at the start of `bytes`.
    pub(crate) fn get(&self, bytes: &[u8]) -> Option<(usize, &str)> {
        let key = key_of(bytes)?;
        self.generations.iter().find_map(|generation| {
            let (packed, json) = generation.entries.get(&key)?.clone();
            bytes
                .starts_with(&generation.packed[packed.clone()])
                .then(|| (packed.len(), &generation.json[json]))
        })
    }

    /// Adds a value, unless it is too short or too long.
    pub(crate) fn insert(&mut self, packed: &[u8], json: &str) {
        // Each buffer has half of the memory.
        let capacity = self.generation_bytes / 2;
        let Some(key) =
            key_of(packed).filter(|_| packed.len().max(json.len()) <= capacity / VALUES_PER_GENERATION_MIN)
        else {
            return;
        };
        let [newer, older] = &mut self.generations;
        if (newer.packed.len() + packed.len()).max(newer.json.len() + json.len()) > capacity {
            std::mem::swap(newer, older);
            newer.entries.clear();
            newer.packed.clear();
            newer.json.clear();
        }
        let starts = (newer.packed.len(), newer.json.len());
        newer.packed.reserve_exact(capacity - starts.0);
        newer.json.reserve_exact(capacity - starts.1);
        newer.packed.extend_from_slice(packed);
        newer.json.push_str(json);
        newer.entries.insert(key, (starts.0..newer.packed.len(), starts.1..newer.json.len()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{document_to_json, json_to_message_pack};

    fn convert(text: &str, cache: &mut JsonCache) -> Vec<u8> {
        let (mut document, mut json) = (Vec::new(), String::new());
        json_to_message_pack(text, &mut document).unwrap();
        document_to_json(&document, cache, &mut json);
        assert_eq!(json, text);
        document
    }

    #[test]
    fn values_with_the_same_start_are_not_confused() {
        let (mut cache, start) = (JsonCache::new(1 << 20), "ä".repeat(VALUE_BYTES_MIN));
        for end in ["a", "b", "b", "a", "ab"] {
            let document = convert(&format!(r#"{{"v":["{start}","{end}"],"w":1}}"#), &mut cache);
            assert!(
                cache.get(&document[3..]).is_some_and(|(_, json)| json.ends_with(&format!("\"{end}\"]")))
            );
        }
    }

    #[test]
    fn the_oldest_values_are_discarded_and_large_ones_are_not_kept() {
        let mut cache = JsonCache::new(16 << 10);
        let mut add =
            |number: usize, length: usize| convert(&format!(r#"{{"v":"{number:0<length$}"}}"#), &mut cache);
        let (documents, large) = (Vec::from_iter((11..50).map(|number| add(number, 500))), add(7, 2_000));
        assert!(cache.get(&documents[0][3..]).is_none() && cache.get(&large[3..]).is_none());
        assert!(documents[31..].iter().all(|document| cache.get(&document[3..]).is_some()));
        assert!(cache.generations.iter().all(|it| it.packed.capacity() + it.json.capacity() <= 8 << 10));
    }
}
