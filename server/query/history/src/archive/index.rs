//! An immutable index from [terms](super::terms) to numbers. A *posting* has a term in its high half, and a number in its
//! low half.
//!
//! Terms are hashes, so their high bits divide them evenly into buckets. Each bucket is a frame, and a table has their offsets.
//! A lookup therefore takes two reads, and no memory between lookups.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use rusqlite::Result;
use serde::{Deserialize, Serialize};

use super::frame::{self, Extent, Frames};
use super::layout::Layout;

/// The average number of postings in a bucket is between half of this and this.
const BUCKET_POSTINGS: u64 = 512;
/// An index is written in slices of two to this power buckets.
const SLICE_BITS: u32 = 9;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct TermIndex {
    /// The number of distinct terms.
    pub term_count: u64,
    bucket_bits: u32,
    table_offset: u64,
}

pub fn posting(term: u32, number: u32) -> u64 {
    u64::from(term) << 32 | u64::from(number)
}

pub fn term_of(posting: u64) -> u32 {
    (posting >> 32) as u32
}

/// The sorted postings that have one of these terms.
pub fn within<'p>(postings: &'p [u64], terms: &RangeInclusive<u32>) -> &'p [u64] {
    let rest = &postings[postings.partition_point(|it| term_of(*it) < *terms.start())..];
    &rest[..rest.partition_point(|it| term_of(*it) <= *terms.end())]
}

/// The terms whose first `bits` bits are this number.
fn with_prefix(prefix: u64, bits: u32) -> RangeInclusive<u32> {
    (prefix << (32 - bits)) as u32..=(((prefix + 1) << (32 - bits)) - 1) as u32
}

impl TermIndex {
    /// Appends an index of about `count` postings. `postings` returns those of some terms, in any order.
    pub fn write(
        out: &mut Layout,
        count: u64,
        mut postings: impl FnMut(&RangeInclusive<u32>) -> Result<Vec<u64>>,
    ) -> Result<Self> {
        let bucket_bits = count.div_ceil(BUCKET_POSTINGS).next_power_of_two().ilog2().min(32);
        let (inner_bits, mut table, mut term_count) = (bucket_bits.min(SLICE_BITS), Vec::new(), 0);
        for slice in 0..1 << (bucket_bits - inner_bits) {
            let (mut postings, mut bytes) =
                (postings(&with_prefix(slice, bucket_bits - inner_bits))?, Vec::new());
            postings.sort_unstable();
            postings.dedup();
            for bucket in slice << inner_bits..(slice + 1) << inner_bits {
                // Each posting is stored as the difference of its term, and that of its number within a term.
                let (mut terms, mut numbers, mut previous) = (Vec::new(), Vec::new(), 0);
                for posting in within(&postings, &with_prefix(bucket, bucket_bits)) {
                    let step = term_of(*posting) - term_of(previous);
                    terms.push(step);
                    numbers.push(if step == 0 { posting - previous } else { *posting } as u32);
                    (previous, term_count) = (*posting, term_count + u64::from(step > 0));
                }
                table
                    .extend((out.end + frame::put_value(&(terms, numbers), &mut bytes).offset).to_le_bytes());
            }
            out.append(&bytes)?;
        }
        table.extend(out.end.to_le_bytes());
        Ok(Self { term_count, bucket_bits, table_offset: out.append(&table)?.offset })
    }

    fn bucket_of(&self, term: u32) -> u64 {
        u64::from(term) >> (32 - self.bucket_bits)
    }

    fn bucket(&self, frames: &Frames, bucket: u64) -> Result<Vec<u64>> {
        let [offset, end] = frames.pair(self.table_offset + 8 * bucket)?;
        let (terms, numbers): (Vec<u32>, Vec<u32>) =
            frames.value(Extent { offset, length: end.saturating_sub(offset) })?;
        let next = |last: &mut u64, (step, number)| {
            *last = if step == 0 { *last } else { posting(term_of(*last), 0) }
                .wrapping_add(posting(step, number));
            Some(*last)
        };
        Ok(terms.into_iter().zip(numbers).scan(0, next).collect())
    }

    /// Calls `take` with each posting in a range of terms.
    pub fn scan(
        &self,
        frames: &Frames,
        terms: &RangeInclusive<u32>,
        mut take: impl FnMut(u64),
    ) -> Result<()> {
        for bucket in self.bucket_of(*terms.start())..=self.bucket_of(*terms.end()) {
            within(&self.bucket(frames, bucket)?, terms).iter().copied().for_each(&mut take);
        }
        Ok(())
    }

    /// Calls `take` with the numbers of these terms.
    pub fn find(&self, frames: &Frames, terms: &BTreeSet<u32>, mut take: impl FnMut(u32)) -> Result<()> {
        for terms in Vec::from_iter(terms.iter().copied())
            .chunk_by(|one, other| self.bucket_of(*one) == self.bucket_of(*other))
        {
            let postings = self.bucket(frames, self.bucket_of(terms[0]))?;
            terms
                .iter()
                .flat_map(|term| within(&postings, &(*term..=*term)))
                .for_each(|posting| take(*posting as u32));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_of_any_size_returns_its_postings() {
        let (file, mut random) =
            (tempfile::NamedTempFile::new().unwrap(), tidemill_core::random::Random::new(1));
        for count in [0, 3, 700, 300_000] {
            let term = |number: u64| [0, u32::MAX, number as u32, number as u32][number as usize % 4];
            let all = BTreeSet::from_iter(
                (0..count).map(|_| posting(term(random.below(1 << 32)), random.below(1 << 32) as u32)),
            );
            let (all, mut out, mut found) =
                (Vec::from_iter(all), Layout::create(file.path()).unwrap(), Vec::new());
            let index = TermIndex::write(&mut out, count, |terms| Ok(within(&all, terms).to_vec())).unwrap();
            index.scan(&out.frames(), &(0..=u32::MAX), |posting| found.push(posting)).unwrap();
            assert!(found == all);
            let (terms, mut found) =
                (BTreeSet::from_iter(all.iter().step_by(50).map(|it| term_of(*it)).chain([4])), Vec::new());
            index.find(&out.frames(), &terms, |number| found.push(number)).unwrap();
            assert!(all.iter().filter(|it| terms.contains(&term_of(**it))).map(|it| *it as u32).eq(found));
        }
    }
}
