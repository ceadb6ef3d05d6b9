//! The random decisions of a run, all from one seed.

use tidemill_core::random::Random;

/// A sequence of random decisions.
#[derive(Clone, Debug)]
pub struct Rng(Random);

impl Rng {
    /// The sequence of a seed. Each `purpose` has its own.
    pub fn new(seed: u64, purpose: u64) -> Self {
        let mut random = Random::new(seed ^ purpose.wrapping_mul(0xD6E8_FEB8_6659_FD93));
        random.next_u64();
        Self(random)
    }

    /// A random number.
    pub fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A random number below `end`.
    pub fn below(&mut self, end: usize) -> usize {
        self.0.below(end as u64) as usize
    }

    /// A random number from `first` to below `end`.
    pub fn between(&mut self, first: u64, end: u64) -> u64 {
        first + self.0.below(end - first)
    }

    /// `true` with this probability, in thousandths.
    pub fn permille(&mut self, count: u32) -> bool {
        self.0.below(1000) < u64::from(count)
    }

    /// A random element.
    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())]
    }

    /// A random index, weighted.
    pub fn weighted(&mut self, weights: &[u32]) -> usize {
        let total: u32 = weights.iter().sum();
        let mut left = self.0.below(u64::from(total.max(1))) as u32;
        for (at, weight) in weights.iter().enumerate() {
            if left < *weight {
                return at;
            }
            left -= weight;
        }
        0
    }

    /// A random number around `mean`: from a quarter to several times of it, lower ones more often.
    pub fn around(&mut self, mean: u64) -> u64 {
        let share = self.0.below(1000) + 1;
        mean / 4 + (mean as u128 * 750 * 1000 / (u128::from(share) * 3000 + 250_000)) as u64
    }
}
