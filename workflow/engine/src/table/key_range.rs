//! Ranges of keys. Rows whose keys are near each other were made together and wait together, whatever tables they are in.
//! So they leave memory and come back together.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::panic::resume_unwind;

use super::cold::{ColdUse, MissingRows};
use super::key::{KEY_BYTES_MAX, Key, KeyBytes};
use super::tree::Tree;

/// The binary logarithm of the number of keys in a range. An instance with one task takes about eight keys.
const SHIFT: u32 = 6;
/// Going through the keys of fewer ranges is quicker than a search for the first one behind them.
const FAR_RANGES: u32 = 4;
/// The bytes of the number with which the keys of these tables begin.
pub(super) const NUMBER_BYTES: usize = i64::BYTES;

/// A range of keys: all that begin with one of 64 numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct KeyRange(i64);

impl KeyRange {
    /// The range of all keys that begin with this number.
    #[inline]
    pub fn of(number: i64) -> Self {
        Self(number >> SHIFT)
    }

    /// The range of an encoded key.
    #[inline]
    pub(super) fn of_key(key: &[u8]) -> Self {
        Self::of(i64::read(&key[..NUMBER_BYTES]))
    }

    /// The numbers with which its keys begin.
    pub(super) fn numbers(self) -> RangeInclusive<i64> {
        let first = self.0 << SHIFT;
        first..=first + ((1 << SHIFT) - 1)
    }

    /// The smallest key that begins with this number.
    pub(super) fn first_key<K: Key>(number: i64) -> K {
        let mut bytes = [0; KEY_BYTES_MAX];
        number.write(&mut bytes[..NUMBER_BYTES]);
        K::read(&bytes[..K::BYTES])
    }

    /// Its keys in a tree, in order.
    pub(super) fn keys_in<K: Key>(self, tree: &Tree<K>) -> impl Iterator<Item = K> {
        let (first, last) = self.numbers().into_inner();
        let end = last.checked_add(1).map(Self::first_key::<K>);
        tree.range_from(Self::first_key(first)).take_while(move |key| end.is_none_or(|end| *key < end))
    }

    /// The number of its word in a [`RangeSet`].
    #[inline]
    fn word(self) -> i64 {
        self.0 >> u64::BITS.ilog2()
    }

    /// Its bit there.
    #[inline]
    fn bit(self) -> u64 {
        1 << (self.0 as u64 % u64::from(u64::BITS))
    }

    pub(super) fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_le_bytes());
    }

    pub(super) fn take(bytes: [u8; 8]) -> Self {
        Self(i64::from_le_bytes(bytes))
    }

    /// A place for it among `count`, which is a power of two. Neighbors have different ones.
    #[inline]
    pub(super) fn slot(self, count: usize) -> usize {
        self.0 as usize & (count - 1)
    }
}

/// A set of ranges, with a bit for each.
#[derive(Clone, Default, Debug)]
pub struct RangeSet {
    words: BTreeMap<i64, u64>,
    /// None is larger. `None` if there is none.
    last: Option<KeyRange>,
}

impl RangeSet {
    pub(super) fn from_sorted(ranges: impl Iterator<Item = KeyRange>) -> Self {
        let mut words: Vec<(i64, u64)> = Vec::new();
        let mut last = None;
        for range in ranges {
            assert!(last <= Some(range), "they are sorted");
            last = Some(range);
            match words.last_mut().filter(|(number, _)| *number == range.word()) {
                Some((_, word)) => *word |= range.bit(),
                None => words.push((range.word(), range.bit())),
            }
        }
        Self { words: words.into_iter().collect(), last }
    }

    /// Most of those that are looked for are larger than all that are here.
    #[inline]
    pub(super) fn contains(&self, range: KeyRange) -> bool {
        Some(range) <= self.last && self.word(range.word()) & range.bit() != 0
    }

    fn word(&self, number: i64) -> u64 {
        self.words.get(&number).copied().unwrap_or(0)
    }

    pub(super) fn insert(&mut self, range: KeyRange) {
        *self.words.entry(range.word()).or_default() |= range.bit();
        self.last = self.last.max(Some(range));
    }

    pub(super) fn remove(&mut self, range: KeyRange) {
        let Some(word) = self.words.get_mut(&range.word()) else { return };
        *word &= !range.bit();
        if *word == 0 {
            self.words.remove(&range.word());
        }
        if self.words.is_empty() {
            self.last = None;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.last.is_none()
    }

    /// The ranges in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = KeyRange> + '_ {
        self.words.iter().flat_map(|(number, word)| {
            let ranges =
                (0..i64::from(u64::BITS)).map(move |bit| KeyRange((number << u64::BITS.ilog2()) + bit));
            ranges.filter(move |range| word & range.bit() != 0)
        })
    }
}

/// Looks for many ranges that are near each other.
pub(super) struct RangeLookup<'a> {
    ranges: Option<&'a RangeSet>,
    /// The number of the last word that was looked at, and the word.
    known: (i64, u64),
}

impl<'a> RangeLookup<'a> {
    pub fn new(ranges: Option<&'a RangeSet>) -> Self {
        let ranges = ranges.filter(|ranges| !ranges.is_empty());
        Self { known: (0, ranges.map_or(0, |ranges| ranges.word(0))), ranges }
    }

    pub fn is_empty(&self) -> bool {
        self.ranges.is_none()
    }

    /// Whether the range of a key is in the set.
    #[inline]
    pub fn has_key<K: Key>(&mut self, key: &K) -> bool {
        let Some(ranges) = self.ranges else { return false };
        let range = KeyRange::of_key(KeyBytes::of(key).as_slice());
        if self.known.0 != range.word() {
            self.known = (range.word(), ranges.word(range.word()));
        }
        self.known.1 & range.bit() != 0
    }

    /// For a key that [`Self::has_key`] has just found: a key many ranges later, with only ranges of the set before it.
    pub fn far_behind<K: Key>(&self, key: &K) -> Option<K> {
        let range = KeyRange::of_key(KeyBytes::of(key).as_slice());
        assert!(self.known.0 == range.word() && self.known.1 & range.bit() != 0, "it was just found");
        let count = (self.known.1 >> range.bit().trailing_zeros()).trailing_ones();
        let last = KeyRange(range.0 + i64::from(count - 1));
        (count >= FAR_RANGES).then(|| KeyRange::first_key(*last.numbers().start()))
    }
}

/// The ranges of which a table has rows on the disk.
#[derive(Default, Debug)]
pub(super) struct ColdRanges {
    /// Whether rows may go there.
    spills: bool,
    ranges: RangeSet,
    rows: ColdUse,
}

impl ColdRanges {
    /// Of a table with such keys whose rows may go to the disk.
    pub fn of_spilling<K: Key>() -> Self {
        const { assert!(K::BYTES >= NUMBER_BYTES, "the keys begin with a number") };
        Self { spills: true, ..Self::default() }
    }

    #[inline]
    pub fn spills(&self) -> bool {
        self.spills
    }

    pub fn rows(&self) -> ColdUse {
        self.rows
    }

    /// There is no row with this encoded key in memory. If it may be on the disk, whoever looks for it ends here.
    #[inline]
    pub fn check_absent(&self, key: &[u8]) {
        if !self.ranges.is_empty() {
            self.look(KeyRange::of_key(key));
        }
    }

    /// The same for a key that is not encoded yet.
    #[inline]
    pub fn check_absent_key<K: Key>(&self, key: &K) {
        if !self.ranges.is_empty() {
            self.check_absent(KeyBytes::of(key).as_slice());
        }
    }

    pub fn ranges(&self) -> &RangeSet {
        &self.ranges
    }

    /// Unwinds with [`MissingRows`] if any row is on the disk.
    pub fn check_none(&self) {
        if let Some(range) = self.ranges.iter().next() {
            self.look(range);
        }
    }

    #[inline(never)]
    fn look(&self, range: KeyRange) {
        if self.ranges.contains(range) {
            resume_unwind(Box::new(MissingRows { range }));
        }
    }

    /// A row with so many bytes, with its key, has gone to the disk.
    pub fn add(&mut self, range: KeyRange, bytes: usize) {
        assert!(self.spills, "its rows may leave memory");
        self.ranges.insert(range);
        self.rows.row_count += 1;
        self.rows.bytes += bytes;
    }

    /// All these rows of an empty table are on the disk.
    pub fn load(&mut self, ranges: RangeSet, rows: ColdUse) {
        assert!(self.spills && self.ranges.is_empty(), "it was loaded from a checkpoint just now");
        (self.ranges, self.rows) = (ranges, rows);
    }

    /// A row has come back.
    pub fn remove(&mut self, bytes: usize) {
        assert!(self.rows.row_count > 0, "a row comes back once");
        self.rows.row_count -= 1;
        self.rows.bytes -= bytes;
    }

    /// All rows of a range are back.
    pub fn forget(&mut self, range: KeyRange) {
        self.ranges.remove(range);
        assert!(!self.ranges.is_empty() || self.rows.row_count == 0, "rows on the disk are in ranges");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::panic::catch_unwind;

    #[test]
    fn a_range_has_all_keys_that_begin_with_its_numbers() {
        for number in [i64::MIN, -1, 0, 63, 64, (3 << 51) | 77, i64::MAX] {
            let range = KeyRange::of(number);
            assert!(range.numbers().contains(&number) && range.numbers().count() == 1 << SHIFT);
            assert!(range.numbers().all(|other| KeyRange::of(other) == range), "{number}");
            assert_eq!(KeyRange::of_key(KeyBytes::of(&(number, 5u128)).as_slice()), range);
            assert_eq!(KeyRange::first_key::<(i64, u128, i64)>(number), (number, 0, i64::MIN));
        }
    }

    #[test]
    fn who_looks_for_a_cold_row_learns_its_range() {
        let mut cold = ColdRanges::of_spilling::<i64>();
        let is_missing = |cold: &ColdRanges, key: i64| {
            let missing = catch_unwind(|| cold.check_absent(KeyBytes::of(&key).as_slice())).err();
            missing.map(|panic| panic.downcast::<MissingRows>().expect("nothing else").range)
        };
        assert_eq!(is_missing(&cold, 70), None);
        cold.add(KeyRange::of(70), 10);
        cold.add(KeyRange::of(9_000), 10);
        assert_eq!(is_missing(&cold, 64), Some(KeyRange::of(70)));
        assert_eq!([0, 128, 8_900, 1 << 40].map(|key| is_missing(&cold, key)), [None; 4]);
        cold.remove(10);
        cold.forget(KeyRange::of(70));
        assert_eq!((is_missing(&cold, 64), is_missing(&cold, 9_000)), (None, Some(KeyRange::of(9_000))));
        cold.remove(10);
        cold.forget(KeyRange::of(9_000));
        assert!(cold.ranges.is_empty() && cold.rows() == ColdUse::default());
    }

    #[test]
    fn neighbors_are_told_apart_in_a_set() {
        let numbers = [-1_000_000i64, -64, 0, 64, 192, 4_096, 1 << 50];
        let set = RangeSet::from_sorted(numbers.iter().map(|number| KeyRange::of(*number)));
        let mut lookup = RangeLookup::new(Some(&set));
        let mut has = |number: i64| {
            let has = set.contains(KeyRange::of(number));
            assert_eq!(lookup.has_key(&number), has, "{number}");
            has
        };
        assert!(numbers.into_iter().all(&mut has));
        assert!(![-128, 128, 256, 4_160, 8_192, 1 << 49, i64::MAX].into_iter().any(has));
        assert!(set.iter().eq(numbers.map(KeyRange::of)));
        assert!(!RangeLookup::new(None).has_key(&0i64));
    }
}
