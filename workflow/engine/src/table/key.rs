//! Keys of tables, with the same encoding on every machine.
//!
//! The encoding is big-endian with an inverted sign bit, so that the order of the bytes is the order of the keys.

use std::fmt::Debug;

/// The maximal size of a key, bytes.
pub const KEY_BYTES_MAX: usize = 48;

/// A key of a table or an ordered set.
pub trait Key: Copy + Ord + Debug + 'static {
    /// The size of the encoded key, at most [`KEY_BYTES_MAX`].
    const BYTES: usize;
    /// Encodes the key into exactly [`Key::BYTES`] bytes.
    fn write(&self, bytes: &mut [u8]);
    /// Decodes the key from exactly [`Key::BYTES`] bytes.
    fn read(bytes: &[u8]) -> Self;
}

/// Sorts keys that were read from a table. Most of them are at their place or near it.
pub(super) fn sort_keys<K: Key>(keys: &mut [K]) {
    /// How far keys are moved on average before another algorithm takes over.
    const STEPS_PER_KEY: usize = 8;
    let mut steps_left = keys.len() * STEPS_PER_KEY;
    for sorted in 1..keys.len() {
        let key = keys[sorted];
        let mut place = sorted;
        while place > 0 && keys[place - 1] > key && steps_left > 0 {
            keys[place] = keys[place - 1];
            place -= 1;
            steps_left -= 1;
        }
        keys[place] = key;
        if steps_left == 0 {
            return keys.sort_unstable();
        }
    }
}

/// An encoded key on the stack.
#[derive(Clone, Copy)]
pub(super) struct KeyBytes {
    bytes: [u8; KEY_BYTES_MAX],
    length: usize,
}

impl KeyBytes {
    #[inline]
    pub(super) fn of<K: Key>(key: &K) -> Self {
        const { assert!(K::BYTES <= KEY_BYTES_MAX, "keys are small") };
        let mut bytes = [0; KEY_BYTES_MAX];
        key.write(&mut bytes[..K::BYTES]);
        Self { bytes, length: K::BYTES }
    }

    #[inline]
    pub(super) fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.length]
    }

    /// Its first eight bytes as a number, which does not go down from a key to a larger one.
    #[inline]
    pub(super) fn first_word(&self) -> u64 {
        u64::from_be_bytes(*self.bytes.first_chunk().expect("the longest key has more"))
    }

    /// Its other bytes as such numbers.
    #[inline]
    pub(super) fn later_words(&self) -> impl Iterator<Item = u64> {
        self.bytes.as_chunks().0[1..self.length.div_ceil(8)].iter().map(|word| u64::from_be_bytes(*word))
    }
}

macro_rules! integer_keys {
    ($($type:ty, $flip:expr;)+) => {$(
        impl Key for $type {
            const BYTES: usize = size_of::<$type>();
            #[inline]
            fn write(&self, bytes: &mut [u8]) {
                bytes.copy_from_slice(&(*self ^ $flip).to_be_bytes());
            }
            #[inline]
            fn read(bytes: &[u8]) -> Self {
                <$type>::from_be_bytes(bytes.try_into().expect("the caller passes a complete key")) ^ $flip
            }
        }
    )+};
}
integer_keys! { u8, 0; u16, 0; u32, 0; u64, 0; u128, 0; i32, i32::MIN; i64, i64::MIN; }

macro_rules! tuple_keys {
    ($($type:ident $index:tt),+) => {
        impl<$($type: Key),+> Key for ($($type,)+) {
            const BYTES: usize = 0 $(+ $type::BYTES)+;
            #[inline]
            fn write(&self, bytes: &mut [u8]) {
                let mut start = 0;
                $(self.$index.write(&mut bytes[start..start + $type::BYTES]); start += $type::BYTES;)+
                assert_eq!(start, bytes.len(), "a key fills its bytes");
            }
            #[inline]
            fn read(bytes: &[u8]) -> Self {
                let mut rest = bytes;
                let key = ($({
                    let (part, after) = rest.split_at($type::BYTES);
                    rest = after;
                    $type::read(part)
                },)+);
                assert!(rest.is_empty(), "a key takes all its bytes");
                key
            }
        }
    };
}
tuple_keys!(A 0, B 1);
tuple_keys!(A 0, B 1, C 2);
tuple_keys!(A 0, B 1, C 2, D 3);
tuple_keys!(A 0, B 1, C 2, D 3, E 4);

#[cfg(test)]
mod tests {
    use super::*;

    fn check<K: Key>(mut keys: Vec<K>) {
        keys.sort_unstable();
        let bytes: Vec<Vec<u8>> = keys.iter().map(|key| KeyBytes::of(key).as_slice().to_vec()).collect();
        assert!(bytes.is_sorted(), "{keys:?}");
        for (key, bytes) in keys.iter().zip(&bytes) {
            assert_eq!(bytes.len(), K::BYTES);
            assert_eq!(K::read(bytes), *key);
        }
    }

    #[test]
    fn keys_are_sorted_however_they_lie() {
        for step in [1, 2, 3, 7, 499, 500] {
            // Neighbors in the wrong order, or all of them anywhere.
            let mut keys: Vec<i64> =
                (0..1_000).map(|at| if step < 4 { at ^ step } else { at * step % 1_009 }).collect();
            sort_keys(&mut keys);
            assert!(keys.is_sorted(), "{step}");
        }
    }

    #[test]
    fn the_encoding_preserves_values_and_order() {
        let numbers = [i64::MIN, -2, -1, 0, 1, 255, 256, 1 << 40, i64::MAX];
        check(numbers.to_vec());
        check(numbers.iter().flat_map(|a| numbers.iter().map(|b| (*a, *b as u64))).collect());
        check(numbers.iter().map(|a| (*a as u8, *a as i32, *a as u128, *a)).collect());
    }
}
