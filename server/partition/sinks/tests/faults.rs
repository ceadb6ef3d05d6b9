//! A sink that fails, hangs or lags does not affect other sinks.

use std::sync::atomic::Ordering;

use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_sinks::limits::SINK_LAG_RECORDS_MAX;
use tidemill_sinks::{OnLag, SinkRunner, SinkState};

use crate::log::Log;
use crate::target::{Target, caught_up, setup, start, until};

#[test]
fn failures_and_panics_neither_lose_nor_duplicate_records() {
    let (mut log, target) = (Log::new(1), Target::new());
    let (sinks, _) = start(vec![setup("a", &target, u64::MAX, OnLag::Skip)]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    for failures in 1..=3 {
        target.failures.store(failures, Ordering::Release);
        log.append(7, 100);
        until("it has failed", || target.failures.load(Ordering::Acquire) == 0);
        let expected: Vec<i64> = (1..=14 * i64::from(failures)).collect();
        until("it has resumed", || target.positions() == expected);
    }
    sinks.stop();
}

#[test]
fn a_hanging_sink_neither_fills_the_disk_nor_holds_up_another_one() {
    let (mut log, slow, fast) = (Log::new(2), Target::new(), Target::new());
    slow.hangs.store(true, Ordering::Release);
    let bound = 300_000;
    let setups = vec![setup("slow", &slow, bound, OnLag::Skip), setup("fast", &fast, bound, OnLag::Skip)];
    let (sinks, registry) = start(setups);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    for _ in 0..40 {
        log.append(20, 1_000);
        caught_up(&sinks, "fast");
        // A segment is not deleted while it is being read.
        until("the log is within the bound", || {
            log.compact();
            log.handle().segment_bytes() <= bound + 2 * 64 * 1024
        });
    }
    assert_eq!(fast.positions(), (1..=1_600).collect::<Vec<_>>());
    until("the lag is reported", || {
        let mut text = String::new();
        registry.render(&mut text);
        text.contains("tidemill_sink_held_log_bytes{sink=\"slow\",partition=\"1\"} ")
            && !text.contains("tidemill_sink_held_log_bytes{sink=\"slow\",partition=\"1\"} 0")
    });
    slow.hangs.store(false, Ordering::Release);
    caught_up(&sinks, "slow");
    let got = slow.durable.lock().unwrap().clone();
    // The number of gaps depends on timing: each compaction may overtake the sink once.
    assert!(!got.gaps.is_empty(), "a sink this far behind misses records");
    let missed = |position: &i64| {
        got.gaps.iter().filter(|gap| (gap.first_position..=gap.last_position).contains(position)).count()
    };
    let seen = (1..=1_600).filter(|position| missed(position) == 0).collect::<Vec<_>>();
    assert_eq!(got.positions, seen, "exactly the reported records are missing");
    assert!((1..=1_600).all(|position| missed(&position) <= 1), "no record is reported as missing twice");
    let missed = got.gaps.iter().map(|gap| (gap.last_position - gap.first_position + 1) as u64).sum::<u64>();
    let status = sinks.list().into_iter().find(|status| status.sink == "slow").unwrap();
    assert_eq!((status.skipped_records, status.state), (missed, SinkState::Running));
    sinks.stop();
}

#[test]
fn a_sink_that_must_miss_nothing_holds_the_log_and_refuses_new_work() {
    let (mut log, target) = (Log::new(3), Target::new());
    target.hangs.store(true, Ordering::Release);
    let (sinks, _) = start(vec![setup("books", &target, 200_000, OnLag::Refuse)]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    // Entries that the sink has read do not count as lag, so it must hang first.
    log.append(1, 1_000);
    until("the sink hangs", || target.is_hanging.load(Ordering::Acquire));
    log.append(299, 1_000);
    assert_eq!(log.compact(), 0, "the whole log is retained");
    until("new work is refused", || log.is_hold_exceeded());
    target.hangs.store(false, Ordering::Release);
    until("new work is accepted again", || !log.is_hold_exceeded());
    caught_up(&sinks, "books");
    assert_eq!(target.positions(), (1..=600).collect::<Vec<_>>());
    assert!(log.compact() > 0);
    sinks.stop();
}

#[test]
fn a_slow_sink_applies_backpressure_early_unless_it_is_paused_or_told_to_skip() {
    let (mut log, target) = (Log::new(5), Target::new());
    let (sinks, _) = start(vec![setup("books", &target, u64::MAX, OnLag::Refuse)]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    let too_many = SINK_LAG_RECORDS_MAX as u32 / 200 + 20;
    log.append(1, 0);
    caught_up(&sinks, "books");
    target.hangs.store(true, Ordering::Release);
    log.append(1, 0);
    until("the sink hangs", || target.is_hanging.load(Ordering::Acquire));
    log.append_records(too_many / 2, 200, 0);
    assert!(!log.is_hold_exceeded());
    log.append_records(too_many / 2, 200, 0);
    assert!(log.is_hold_exceeded() && sinks.list()[0].applies_backpressure);
    sinks.skip("books").unwrap();
    assert!(!log.is_hold_exceeded());

    sinks.resume("books").unwrap();
    sinks.pause("books", std::time::Duration::from_secs(3600)).unwrap();
    target.hangs.store(false, Ordering::Release);
    until("the pause has started", || target.positions().len() == 4);
    log.append(1, 0);
    until("only the limit of bytes applies", || !log.is_hold_exceeded());
    sinks.resume("books").unwrap();
    caught_up(&sinks, "books");
    assert!(!log.is_hold_exceeded() && sinks.list()[0].skipped_records == 0);
    sinks.stop();
}

/// A move completes, and the only other copy may be removed, as soon as no consumer is recovering.
#[test]
fn a_strict_sink_counts_as_recovering_until_it_has_been_opened() {
    let (log, target) = (Log::new(6), Target::new());
    let setup = setup("books", &target, u64::MAX, OnLag::Refuse);
    let mut runner = SinkRunner::new(setup, PartitionId::FIRST, log.handle(), Clock::system());
    assert!(log.has_recovering_consumer());
    runner.turn();
    assert!(!log.has_recovering_consumer());
}

#[test]
fn a_sink_waits_for_the_repair_of_a_corrupt_log() {
    let (mut log, target) = (Log::new(4), Target::new());
    log.append(100, 1_000);
    log.corrupt(1, 4096 + 150);
    let (sinks, _) = start(vec![setup("a", &target, u64::MAX, OnLag::Skip)]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    until("the reason is reported", || sinks.list()[0].reason.contains("corrupt"));
    assert!(target.positions().is_empty(), "no later record is delivered out of order");
    assert_eq!(sinks.list()[0].state, SinkState::Failing);
    log.corrupt(1, 4096 + 150);
    until("it resumes after the repair", || target.positions().len() == 200);
    sinks.stop();
}
