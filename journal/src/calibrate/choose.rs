//! Chooses how many writes are in flight at once, for the chosen method.

use std::time::{Duration, Instant};

use tidemill_core::io::{DurableMethod, FilesystemInfo, Io, IoError};
use tidemill_core::limits::JOURNAL_OVERLAP_BYTES;

use super::Measured;
use super::measure::{Candidate, Round, Series, Target, WRITE_BYTES_MAX, median};
use super::method::choose_method;

const ROUND_COUNT_MAX: usize = 5;
const ROUND_TIME: Duration = Duration::from_millis(4);
/// The broker should be ready within a second. A slow disk gets fewer rounds.
const TIME_MAX: Duration = Duration::from_millis(250);
/// Total bytes in flight at which the depths are compared.
const IN_FLIGHT_BYTES: [usize; 3] = [128 * 1024, 256 * 1024, WRITE_BYTES_MAX];
/// The depth is chosen by this many of the largest sizes. With a single size, one noisy measurement could decide, and
/// the choice is kept permanently.
const LARGE_COUNT: usize = 2;
/// Several writes in flight must store at least this share of the bytes per second of one write, percent, summed over
/// the large sizes. A disk that handles one request at a time can appear up to a tenth faster by noise, while
/// concurrent writes there cost throughput and tail latency (measured: `docs/benchmarks.md`). A disk with several
/// queues gains half or more.
const PAIR_RATIO_MIN: u64 = 115;
/// The same for four writes in flight against two, percent.
const FOUR_RATIO_MIN: u64 = 115;
/// From this share on, two writes in flight are considered as good as one of their total size, percent.
const OVERLAP_RATIO_MIN: u64 = 100;

/// The result of the measurement.
pub(super) struct Choice {
    pub(super) method: DurableMethod,
    pub(super) depth: usize,
    pub(super) overlap_bytes: usize,
    pub(super) measured: Vec<Measured>,
}

pub(super) fn choose(
    io: &mut dyn Io,
    target: &Target,
    filesystem: &FilesystemInfo,
) -> Result<Choice, IoError> {
    let (method, mut measured) = choose_method(io, target, filesystem)?;
    let of_method = measured.len();
    let of_depth = |in_flight: usize, depth: usize| {
        Series::new(Candidate { method, depth, write_bytes: in_flight / depth })
    };
    let mut by_depth: Vec<Series> = IN_FLIGHT_BYTES
        .iter()
        .flat_map(|in_flight| [1, 2, 4].map(|depth| of_depth(*in_flight, depth)))
        .collect();
    interleave(io, target, &mut by_depth, (ROUND_TIME, ROUND_COUNT_MAX), Instant::now() + TIME_MAX)?;
    for of_size in by_depth.chunks(3) {
        let rate = |round: &Round| round.writes_per_second;
        for (number, series) in of_size.iter().enumerate() {
            // Compare bytes per second, because deeper candidates write smaller blocks.
            let scale = series.candidate.depth as u64;
            measured.push(series.medians(median(ratios_percent(series, &of_size[0], rate)) / scale));
            assert!(number > 0 || scale == 1, "the first candidate of each size is the default");
        }
    }
    let (depth, overlap_bytes) = best_depth(&measured[of_method..]);
    Ok(Choice { method, depth, overlap_bytes, measured })
}

/// Runs all candidates in interleaved rounds, so that other load affects them equally. Each candidate has the same
/// number of rounds, at least one.
pub(super) fn interleave(
    io: &mut dyn Io,
    target: &Target,
    all: &mut [Series],
    (round_time, count_max): (Duration, usize),
    until: Instant,
) -> Result<(), IoError> {
    for number in 0..count_max {
        if number > 0 && Instant::now() >= until {
            break;
        }
        for series in all.iter_mut() {
            series.round(io, target, round_time)?;
        }
    }
    Ok(())
}

/// The candidate's value relative to the default's, round by round.
fn ratios_percent(series: &Series, default: &Series, value: fn(&Round) -> u64) -> Vec<u64> {
    assert_eq!(series.rounds.len(), default.rounds.len(), "all candidates have the same number of rounds");
    let pairs = series.rounds.iter().zip(&default.rounds);
    pairs.map(|(own, other)| value(own) * 100 / value(other).max(1)).collect()
}

/// Returns the depth and the minimum size of an overlapping write. `measured` has depths 1, 2 and 4 of each size, in
/// ascending order of sizes.
fn best_depth(measured: &[Measured]) -> (usize, usize) {
    assert_eq!(measured.len(), 3 * IN_FLIGHT_BYTES.len(), "all sizes and depths");
    let large = &measured[measured.len() - 3 * LARGE_COUNT..];
    let ratios = |at: usize| large.chunks(3).map(move |of_size| of_size[at].ratio_percent);
    let [one, two, four] = [0, 1, 2].map(|at| ratios(at).sum::<u64>());
    // A depth that gains at one size and loses at another was measured with noise.
    let wins = |at: usize| {
        let loses = ratios(at).any(|ratio| ratio < OVERLAP_RATIO_MIN);
        !loses && ratios(at).sum::<u64>() * 100 >= one * PAIR_RATIO_MIN
    };
    let depth = if wins(2) && four * 100 >= two * FOUR_RATIO_MIN {
        4
    } else if wins(1) {
        2
    } else {
        1
    };
    let pairs = measured.chunks(3).map(|of_size| of_size[1]).rev();
    let gaining = pairs.take_while(|pair| pair.ratio_percent >= OVERLAP_RATIO_MIN);
    let overlap_bytes = gaining.last().map_or(JOURNAL_OVERLAP_BYTES, |smallest| smallest.write_bytes);
    (depth, overlap_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(method: DurableMethod, depth: usize, write_bytes: usize, ratio_percent: u64) -> Measured {
        Measured {
            method,
            is_busy: false,
            depth,
            write_bytes,
            p50_ns: 100_000,
            p95_ns: 200_000,
            writes_per_second: 9000,
            ratio_percent,
        }
    }

    /// Ratios for two and four writes in flight at each size, relative to one.
    fn table(ratios: [[u64; 2]; 3]) -> Vec<Measured> {
        let of_size = |(in_flight, [two, four]): (usize, [u64; 2])| {
            [(1, 100), (2, two), (4, four)]
                .map(|(depth, ratio)| measured(DurableMethod::RwfDsync, depth, in_flight / depth, ratio))
        };
        IN_FLIGHT_BYTES.into_iter().zip(ratios).flat_map(of_size).collect()
    }

    #[test]
    fn deeper_queues_are_chosen_only_when_they_store_more() {
        let check = |ratios: [[u64; 2]; 3], expected: (usize, usize)| {
            assert_eq!(best_depth(&table(ratios)), expected, "{ratios:?}");
        };
        check([[60, 40], [70, 50], [80, 70]], (1, JOURNAL_OVERLAP_BYTES));
        check([[90, 80], [95, 90], [110, 108]], (1, 256 * 1024));
        check([[90, 80], [112, 95], [120, 108]], (2, 128 * 1024));
        check([[90, 80], [103, 100], [130, 135]], (2, 128 * 1024));
        check([[101, 80], [110, 130], [130, 150]], (4, 64 * 1024));
        check([[120, 80], [90, 100], [97, 96]], (1, JOURNAL_OVERLAP_BYTES));
        check([[120, 80], [90, 110], [80, 125]], (4, JOURNAL_OVERLAP_BYTES));
    }

    /// Figures of a disk that handles one request at a time, with a single outlier at depth four.
    #[test]
    fn an_outlier_at_one_size_does_not_decide_the_depth() {
        let rates = [[100, 100], [86, 89], [91, 130]];
        assert_eq!(best_depth(&table(rates)), (1, JOURNAL_OVERLAP_BYTES));
        assert_eq!(best_depth(&table([[100, 100], [86, 89], [150, 170]])), (1, 256 * 1024));
    }
}
