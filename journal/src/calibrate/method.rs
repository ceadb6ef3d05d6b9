//! Chooses the method for durable writes. Each method is measured on idle cores and on busy ones.
//!
//! Both matter. Without FUA the kernel completes a direct write with RWF_DSYNC or O_DSYNC in a worker bound to one
//! core. The worker waits until the thread that computes there is interrupted: milliseconds instead of a tenth of one.
//! A broker's cores are busy exactly when latency matters. With FUA there is no such flush, and the default is as fast
//! as the others on busy cores too.

use std::time::{Duration, Instant};

use tidemill_core::io::{Backend, DurableMethod, FilesystemInfo, Io, IoError};

use super::Measured;
use super::choose::interleave;
use super::cpu_load::CpuLoad;
use super::measure::{Candidate, Series, Target};

/// All methods in order of preference, for when none is clearly better. The default needs the fewest system calls. The
/// next one needs the shard thread only once per write and no other thread.
const BY_PREFERENCE: [DurableMethod; 5] = [
    DurableMethod::RwfDsync,
    DurableMethod::LinkedSync,
    DurableMethod::WriteThenSync,
    DurableMethod::BlockingThread,
    DurableMethod::OpenDsync,
];
const BLOCK_BYTES: usize = 4096;
/// A short round, so that few rounds are affected when the measuring thread loses its core.
const ROUND_TIME: Duration = Duration::from_millis(2);
const ROUND_COUNT_MAX: usize = 16;
const IDLE_TIME_MAX: Duration = Duration::from_millis(200);
const BUSY_TIME_MAX: Duration = Duration::from_millis(180);
/// Maximum duration of the CPU load. The last round begins within [`BUSY_TIME_MAX`].
const COMPANY_TIME_MAX: Duration = Duration::from_millis(250);
/// A method must not take longer than this on idle cores, percent of the default, however good it is on busy ones.
const UNDISTURBED_MAX: u64 = 125;
/// A method that takes longer than this on busy cores, percent of the best method, is waiting for cores. On a disk
/// without FUA the default took 2.5 to 60 times as long there, and the other methods rarely twice as long.
const BUSY_MAX: u64 = 200;

/// Returns the best method, and the measurements of each method on idle and busy cores.
pub(super) fn choose_method(
    io: &mut dyn Io,
    target: &Target,
    filesystem: &FilesystemInfo,
) -> Result<(DurableMethod, Vec<Measured>), IoError> {
    // In the portable backend these two methods make the same calls as the blocking one.
    let is_same = |method| matches!(method, DurableMethod::WriteThenSync | DurableMethod::LinkedSync);
    let has_ring = io.backend() == Backend::Uring;
    let methods = BY_PREFERENCE.into_iter().filter(|method| has_ring || !is_same(*method));
    let mut idle: Vec<Series> = Vec::new();
    for method in methods {
        if filesystem.honors(method) && is_supported(io, target, method)? {
            idle.push(series_of(method));
        }
    }
    let mut busy: Vec<Series> = idle.iter().map(|series| Series::new(series.candidate)).collect();
    interleave(io, target, &mut idle, (ROUND_TIME, ROUND_COUNT_MAX), Instant::now() + IDLE_TIME_MAX)?;
    let cpu_load = CpuLoad::start(COMPANY_TIME_MAX);
    let result =
        interleave(io, target, &mut busy, (ROUND_TIME, ROUND_COUNT_MAX), Instant::now() + BUSY_TIME_MAX);
    drop(cpu_load);
    result?;
    let pairs = idle.iter().zip(&busy).map(|(idle, busy)| [idle.all_rounds(false), busy.all_rounds(true)]);
    let mut pairs: Vec<[Measured; 2]> = pairs.collect();
    let default = pairs[0];
    for pair in &mut pairs {
        for (own, other) in pair.iter_mut().zip(&default) {
            own.ratio_percent = own.writes_per_second * 100 / other.writes_per_second.max(1);
        }
    }
    Ok((best(&pairs, filesystem.needs_flush()), pairs.concat()))
}

fn series_of(method: DurableMethod) -> Series {
    Series::new(Candidate { method, depth: 1, write_bytes: BLOCK_BYTES })
}

/// Makes one write. A sandbox such as gVisor may not support RWF_DSYNC, and that method is then skipped. A plain write
/// with a separate flush must work everywhere.
fn is_supported(io: &mut dyn Io, target: &Target, method: DurableMethod) -> Result<bool, IoError> {
    match series_of(method).round(io, target, Duration::ZERO) {
        Err(error) if error.is_unsupported() && method != DurableMethod::BlockingThread => Ok(false),
        done => done.map(|()| true),
    }
}

/// The first method that is stable on busy cores and fast enough on idle ones. `pairs` has the idle and busy
/// measurement of each method in order of preference, the default first.
fn best(pairs: &[[Measured; 2]], needs_flush: bool) -> DurableMethod {
    assert!(!pairs.is_empty(), "one method works everywhere");
    let is_within = |own: u64, percent: u64, other: u64| own * 100 <= other * percent;
    let default = undisturbed_ns(&pairs[0]);
    let affordable = pairs.iter().filter(|pair| is_within(undisturbed_ns(pair), UNDISTURBED_MAX, default));
    let lowest =
        |value: fn(&[Measured; 2]) -> u64| pairs.iter().map(value).min().expect("several are measured");
    if !is_within(lowest(busy_us), BUSY_MAX, lowest(undisturbed_ns) / 1000) {
        // No method is stable, because other load leaves too little of the cores. The disk's properties decide instead.
        let waits_for_flush =
            |pair: &&[Measured; 2]| needs_flush && pair[0].method == DurableMethod::RwfDsync;
        return pairs.iter().find(|pair| !waits_for_flush(pair)).unwrap_or(&pairs[0])[0].method;
    }
    let best_busy = affordable.clone().map(busy_us).min().expect("the default is affordable");
    let mut steady = affordable.filter(|pair| is_within(busy_us(pair), BUSY_MAX, best_busy));
    steady.next().expect("the best one is")[0].method
}

/// Latency of a write without other load. Load cannot make writes faster: if the idle figure is higher, the cores were
/// not idle.
fn undisturbed_ns([idle, busy]: &[Measured; 2]) -> u64 {
    idle.p50_ns.min(busy.p50_ns)
}

/// Latency of a write on busy cores: the geometric mean of the median in a good round and of the mean over all writes.
/// Either value alone can mislead: because of a few lucky rounds, or of a few in which the measuring thread was
/// suspended.
fn busy_us([_, busy]: &[Measured; 2]) -> u64 {
    let mean_us = 1_000_000 / busy.writes_per_second.max(1);
    (busy.p50_ns / 1000 * mean_us).isqrt().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Latencies in microseconds on idle and busy cores, in order of preference.
    fn check(latencies: &[[u64; 2]], expected: DurableMethod) {
        check_on(false, latencies, expected);
    }

    fn check_on(needs_flush: bool, latencies: &[[u64; 2]], expected: DurableMethod) {
        let of = |method: DurableMethod, is_busy: bool, us: u64| Measured {
            method,
            is_busy,
            depth: 1,
            write_bytes: BLOCK_BYTES,
            p50_ns: us * 1000,
            p95_ns: us * 1100,
            writes_per_second: 1_000_000 / us,
            ratio_percent: 0,
        };
        let pairs = BY_PREFERENCE.into_iter().zip(latencies);
        let pairs: Vec<_> =
            pairs.map(|(method, [idle, busy])| [of(method, false, *idle), of(method, true, *busy)]).collect();
        assert_eq!(best(&pairs, needs_flush), expected, "{latencies:?}");
    }

    #[test]
    fn the_default_stays_without_a_clear_winner() {
        check(&[[100, 110], [95, 100], [92, 90], [98, 60], [100, 100]], DurableMethod::RwfDsync);
        check(&[[100, 180], [95, 100], [92, 100], [98, 100], [100, 100]], DurableMethod::RwfDsync);
        // A disk with FUA: most other methods cost an additional flush.
        check(&[[20, 25], [45, 50], [42, 48], [40, 45], [21, 25]], DurableMethod::RwfDsync);
    }

    #[test]
    fn a_method_that_waits_for_busy_cores_loses() {
        // A disk without FUA. Small differences between the other methods do not matter.
        check(&[[95, 3000], [100, 120], [90, 95], [88, 100], [95, 4000]], DurableMethod::LinkedSync);
        check(&[[95, 900], [100, 150], [100, 90], [98, 80], [95, 4000]], DurableMethod::LinkedSync);
        check(&[[95, 3000], [100, 3000], [95, 100], [95, 90], [95, 4000]], DurableMethod::WriteThenSync);
        // The machine was already busy during the idle measurement.
        check(&[[3000, 5000], [3900, 105], [120, 110], [110, 95], [4000, 5000]], DurableMethod::LinkedSync);
    }

    #[test]
    fn stability_may_cost_a_little_latency_but_not_much() {
        check(&[[80, 400], [99, 90], [99, 90], [99, 90], [80, 400]], DurableMethod::LinkedSync);
        check(&[[50, 900], [90, 100], [90, 100], [60, 100], [50, 900]], DurableMethod::BlockingThread);
        check(&[[50, 900], [90, 100], [90, 100], [90, 100], [50, 900]], DurableMethod::RwfDsync);
    }

    #[test]
    fn the_disk_decides_when_no_method_is_stable() {
        let overloaded = [[184, 7990], [101, 33_377], [92, 7545], [92, 16_456], [125, 7978]];
        check_on(true, &overloaded, DurableMethod::LinkedSync);
        check_on(false, &overloaded, DurableMethod::RwfDsync);
    }
}
