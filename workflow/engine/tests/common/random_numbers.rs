//! Seeded random numbers for tests.

/// A xorshift generator.
pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    pub fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 11
    }

    /// A number below `end`.
    pub fn below(&mut self, end: u64) -> u64 {
        self.next() % end
    }

    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        (!items.is_empty()).then(|| &items[self.below(items.len() as u64) as usize])
    }
}

/// The seeds from `FIRST_SEED` to `SEEDS` in the environment, by default from 1 to `last`.
pub fn seeds(last: u64) -> std::ops::RangeInclusive<u64> {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect(name));
    number("FIRST_SEED", 1)..=number("SEEDS", last)
}
