//! Sinks receive every record once and in order, including across restarts.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_sinks::{OnLag, Setup, SinkRunner, Sinks};

use crate::log::Log;
use crate::target::{Target, caught_up, setup, start, until};

const LONG: Duration = Duration::from_secs(30);

fn all(count: i64) -> Vec<i64> {
    (1..=count).collect()
}

#[test]
fn a_sink_sees_all_records_in_order_and_resumes_after_a_restart() {
    let (mut log, target) = (Log::new(1), Target::new());
    log.append(50, 3_000);
    let (sinks, _) = start(vec![setup("a", &target, u64::MAX, OnLag::Skip)]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    caught_up(&sinks, "a");
    assert_eq!(target.positions(), all(100));
    log.append(1, 10);
    caught_up(&sinks, "a");
    assert_eq!(target.positions(), all(102), "a reader sees its own writes");
    sinks.stop();
    log.append(10, 10);
    let (sinks, _) = start(vec![setup("a", &target, u64::MAX, OnLag::Skip)]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    caught_up(&sinks, "a");
    assert_eq!(target.positions(), all(122));
    sinks.stop();
}

#[test]
fn records_are_published_for_a_reader_and_after_the_interval() {
    let (mut log, target) = (Log::new(1), Target::new());
    let (clock, time) = Clock::simulated(Clock::system().wall());
    let setup = Setup { flush_after: LONG, ..setup("a", &target, u64::MAX, OnLag::Skip) };
    let mut runner = SinkRunner::new(setup, PartitionId::FIRST, log.handle(), clock);
    let mut check = |runner: &mut SinkRunner, appended: u32, expected: usize| {
        log.append_records(1, appended, 1);
        while runner.turn().unwrap().time.is_zero() {}
        assert_eq!(target.positions().len(), expected);
    };
    check(&mut runner, 1_000, 0);
    runner.want_committed();
    while runner.turn().unwrap().time.is_zero() {}
    check(&mut runner, 999, 1_000);
    time.advance_ns(LONG.as_nanos() as u64);
    check(&mut runner, 1, 2_000);
}

/// An empty log with the paused sink "a".
fn paused() -> (Log, Arc<Target>, Sinks) {
    let (log, target) = (Log::new(2), Target::new());
    let (sinks, _) = start(vec![setup("a", &target, u64::MAX, OnLag::Skip)]);
    // A running thread would notice the pause only after its current step.
    sinks.pause("a", LONG).unwrap();
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    (log, target, sinks)
}

#[test]
fn lag_includes_blocks_that_are_too_large_to_stay_in_memory() {
    let (mut log, _, sinks) = paused();
    log.append(3, 600 << 10);
    assert_eq!(sinks.list()[0].lag_records, 6);
    sinks.stop();
}

#[test]
fn lag_in_seconds_grows_while_a_sink_hangs_fails_or_is_paused() {
    let stops: [fn(&Target, &Sinks); 3] = [
        |target, _| target.hangs.store(true, Ordering::Release),
        |target, _| target.failures.store(u32::MAX, Ordering::Release),
        |_, sinks| sinks.pause("a", LONG).unwrap(),
    ];
    for stop in stops {
        let (mut log, target) = (Log::new(2), Target::new());
        let (clock, time) = Clock::simulated(Clock::system().wall());
        let setups = vec![setup("a", &target, u64::MAX, OnLag::Skip)];
        let sinks = Sinks::start(setups, clock, Registry::new()).unwrap();
        stop(&target, &sinks);
        sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
        time.advance_ns(2_000_000_000);
        assert_eq!(sinks.list()[0].lag_seconds, 0.0, "there are no unread records");
        log.append(5, 10);
        time.advance_ns(7_000_000_000);
        // The runner takes several steps meanwhile, which must not reset the lag.
        std::thread::sleep(Duration::from_millis(400));
        let lag_seconds = sinks.list()[0].lag_seconds;
        assert!((7.0..=9.0).contains(&lag_seconds), "{lag_seconds}");
        target.hangs.store(false, Ordering::Release);
        sinks.stop();
    }
}

#[test]
fn a_paused_sink_misses_no_records() {
    let (mut log, target, sinks) = paused();
    log.append(5, 10);
    assert_eq!(
        sinks.catch_up("a", &[PartitionId::FIRST], LONG),
        [PartitionId::FIRST],
        "catch_up does not wait for a paused sink"
    );
    assert_eq!(sinks.list()[0].lag_records, 10);
    sinks.resume("a").unwrap();
    caught_up(&sinks, "a");
    assert_eq!((target.positions(), sinks.list()[0].lag_records), (all(10), 0));
    assert!(sinks.pause("b", LONG).unwrap_err().to_string().contains("sink 'b' does not exist"));
    sinks.remove("a").unwrap();
    assert!(target.positions().is_empty() && sinks.list().is_empty());
    sinks.stop();
}

#[test]
fn a_diverged_log_is_read_from_the_start() {
    let (mut log, target) = (Log::new(3), Target::new());
    log.append(20, 10);
    let (sinks, _) = start(vec![setup("a", &target, u64::MAX, OnLag::Skip)]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    caught_up(&sinks, "a");
    sinks.stop();
    // Simulates a power failure that lost the tail of the log.
    for (entries, body) in [(5, 10), (40, 20)] {
        let mut other = Log::new(4);
        other.append(entries, body);
        let (sinks, _) = start(vec![setup("a", &target, u64::MAX, OnLag::Skip)]);
        sinks.add_partition(PartitionId::FIRST, other.handle()).unwrap();
        let expected = all(2 * i64::from(entries));
        until("the other log is followed", || target.positions() == expected);
        sinks.stop();
    }
    assert_eq!(target.restarts.load(Ordering::Acquire), 2);
}
