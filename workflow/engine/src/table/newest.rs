//! Tells of most new keys that a table has no row for them, without a look into its index.
//!
//! Keys ascend, and most that are looked for in vain were made a moment ago. In a table of millions such a look waits for
//! memory twice: for the bucket, and for an old row in it.

use super::key::{Key, KeyBytes};

/// For each remainder of the numbers with which keys begin, the largest one that a table has ever had.
#[derive(Debug)]
pub(super) struct NewestKeys(Box<[u64]>);

impl NewestKeys {
    /// For a table that stays small.
    pub(super) fn coarse() -> Self {
        Self(Box::new([0]))
    }

    /// Tells the keys of the last hundred instances apart.
    pub(super) fn fine() -> Self {
        Self(Box::new([0; 1_024]))
    }

    #[inline]
    fn place(&self, number: u64) -> usize {
        number as usize & (self.0.len() - 1)
    }

    /// The table gets a row with this key.
    #[inline]
    pub(super) fn note<K: Key>(&mut self, key: &K) {
        let number = KeyBytes::of(key).first_word();
        let largest = &mut self.0[self.place(number)];
        *largest = number.max(*largest);
    }

    /// False only if the table has never had a row with this key.
    #[inline]
    pub(super) fn may_have<K: Key>(&self, key: &K) -> bool {
        let number = KeyBytes::of(key).first_word();
        number <= self.0[self.place(number)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_keys_that_were_noted_may_be_there_and_new_ones_between_them_are_not() {
        let (mut fine, mut coarse) = (NewestKeys::fine(), NewestKeys::coarse());
        let noted = || (0..10_000i64).rev().map(|number| (number * 7, 5u128)).chain([(i64::MIN, 0), (-1, 0)]);
        for key in noted() {
            fine.note(&key);
            coarse.note(&key);
        }
        assert!(noted().all(|key| fine.may_have(&key) && coarse.may_have(&key)));
        assert!(
            (69_000..71_000i64)
                .all(|number| fine.may_have(&(number, 5u128)) == (number % 7 == 0 && number < 70_000))
        );
        assert!(coarse.may_have(&69_992i64) && !coarse.may_have(&69_994i64));
    }
}
