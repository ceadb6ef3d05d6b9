//! Sinks that run only on the leader: takeover, retention on standby, and records that come from another replica.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::Registry;
use tidemill_core::time::{Clock, SimulatedTime};
use tidemill_journal::JournalHandle;
use tidemill_sinks::{
    Batch, Duty, Failure, Gap, JournalSink, OnLag, OpenSink, Setup, Sink, SinkPosition, SinkRunner,
    SinkState, Sinks, oldest_position, position_after, read_batch,
};

use crate::log::Log;
use crate::target::{Target, setup, start, until};

const LEADER: Duty = Duty::Run { term: 1 };

/// A mock cluster whose role and peer the test controls.
struct Cluster {
    sink: Arc<dyn OpenSink>,
    /// With `None`, the call panics.
    duty: Mutex<Option<Duty>>,
    /// The log of the other replica; `None` while it is unavailable.
    peer: Mutex<Option<JournalHandle>>,
}

impl OpenSink for Cluster {
    fn duty(&self, _partition: PartitionId) -> Duty {
        let duty = *self.duty.lock().unwrap();
        duty.expect("injected panic")
    }

    fn fetch(&self, _partition: PartitionId, place: SinkPosition) -> Result<Option<Batch>, Failure> {
        let peer = self.peer.lock().unwrap().clone().ok_or(Failure::from("the peer is unavailable"))?;
        Ok(read_batch(&peer, place, Some(place.index + 10)))
    }

    fn open(&self, partition: PartitionId) -> Result<Box<dyn Sink>, Failure> {
        self.sink.open(partition)
    }

    fn remove(&self, partition: PartitionId) -> Result<(), Failure> {
        self.sink.remove(partition)
    }
}

/// A runner without a thread, on a simulated clock.
struct Replica {
    cluster: Arc<Cluster>,
    target: Arc<Target>,
    runner: SinkRunner,
    time: SimulatedTime,
}

impl Replica {
    fn new(log: &Log, on_lag: OnLag, duty: Duty) -> Self {
        let target = Target::new();
        let setup = setup("a", &target, u64::MAX, on_lag);
        let cluster = Arc::new(Cluster {
            sink: setup.sink.clone(),
            duty: Mutex::new(Some(duty)),
            peer: Mutex::default(),
        });
        let (clock, time) = Clock::simulated(Clock::system().wall());
        let runner = SinkRunner::new(
            Setup { sink: cluster.clone(), ..setup },
            PartitionId::FIRST,
            log.handle(),
            clock,
        );
        Self { cluster, target, runner, time }
    }

    fn set_duty(&self, duty: Duty) {
        *self.cluster.duty.lock().unwrap() = Some(duty);
    }

    fn set_peer(&self, log: &Log) {
        *self.cluster.peer.lock().unwrap() = Some(log.handle());
    }

    /// Runs for longer than a sink waits for the repair of a corrupt log.
    fn run(&mut self) {
        for _ in 0..100 {
            self.runner.turn().expect("it was not stopped");
            self.time.advance_ns(1_000_000_000);
        }
    }

    fn gaps(&self) -> Vec<Gap> {
        self.target.durable.lock().unwrap().gaps.clone()
    }
}

/// 100 entries with 200 records, in several segments.
fn full_log() -> Log {
    let mut log = Log::new(1);
    log.append(100, 1_000);
    log
}

fn compacted_log() -> Log {
    let mut log = full_log();
    assert!(log.compact() > 0);
    log
}

fn all() -> Vec<i64> {
    (1..=200).collect()
}

#[test]
fn a_standby_retains_the_log_after_the_leaders_position_and_takes_over_there() {
    let mut log = full_log();
    let mut replica = Replica::new(&log, OnLag::Skip, Duty::Standby(None));
    replica.run();
    assert_eq!(log.compact(), 0, "the leader's position is unknown");

    let place = read_batch(&log.handle(), SinkPosition::START, Some(50)).unwrap().position();
    replica.set_duty(Duty::Standby(Some(place)));
    replica.run();
    assert!(log.compact() > 0 && log.handle().first_index() <= 51);
    assert!(replica.target.positions().is_empty());

    replica.target.durable.lock().unwrap().place = place;
    replica.set_duty(LEADER);
    replica.run();
    assert_eq!((replica.target.positions(), replica.gaps()), (all()[100..].to_vec(), vec![]));
}

#[test]
fn an_excluded_partition_retains_nothing_and_is_healthy() {
    let mut log = full_log();
    let mut replica = Replica::new(&log, OnLag::Refuse, Duty::Excluded);
    replica.run();
    assert!(log.compact() > 0 && !log.has_recovering_consumer() && replica.target.positions().is_empty());
}

#[test]
fn a_new_term_discards_unflushed_records_and_continues_at_the_targets_position() {
    let log = full_log();
    let mut replica = Replica::new(&log, OnLag::Skip, LEADER);
    replica.runner.turn();
    assert!(replica.target.positions().is_empty(), "the records are delivered, but not flushed");
    // Another broker has led the partition in between.
    replica.target.durable.lock().unwrap().place =
        read_batch(&log.handle(), SinkPosition::START, Some(50)).unwrap().position();
    replica.set_duty(Duty::Run { term: 3 });
    replica.run();
    assert_eq!(replica.target.positions(), all()[100..]);
}

#[test]
fn a_strict_standby_is_recovering_until_the_leader_has_passed_the_start_of_its_log() {
    let log = compacted_log();
    let mut replica = Replica::new(&log, OnLag::Refuse, Duty::Standby(Some(SinkPosition::START)));
    replica.run();
    assert!(log.has_recovering_consumer());
    replica.set_duty(Duty::Standby(Some(oldest_position(&log.handle()))));
    replica.run();
    assert!(!log.has_recovering_consumer());
}

#[test]
fn a_panic_in_duty_is_a_failure_that_is_retried() {
    let log = full_log();
    let mut replica = Replica::new(&log, OnLag::Skip, LEADER);
    *replica.cluster.duty.lock().unwrap() = None;
    assert!(replica.runner.turn().is_some() && replica.runner.failure().contains("panicked"));
    replica.set_duty(LEADER);
    replica.run();
    assert_eq!(replica.target.positions(), all());
}

#[test]
fn a_strict_sink_waits_for_the_replica_that_has_the_deleted_records() {
    let (log, peer) = (compacted_log(), full_log());
    let mut replica = Replica::new(&log, OnLag::Refuse, LEADER);
    replica.run();
    assert_eq!(replica.runner.failure(), "the peer is unavailable");
    assert!(replica.target.positions().is_empty() && log.has_recovering_consumer());

    replica.set_peer(&peer);
    replica.runner.turn();
    *replica.cluster.peer.lock().unwrap() = None;
    replica.runner.turn();
    assert_eq!(replica.target.positions(), all()[..20], "the records that were fetched are flushed");

    replica.set_peer(&peer);
    replica.run();
    assert_eq!((replica.target.positions(), replica.gaps()), (all(), vec![]));
    assert!(replica.runner.failure().is_empty() && !log.has_recovering_consumer());
}

#[test]
fn a_gap_is_reported_if_no_replica_has_the_records_or_the_sink_does_not_wait() {
    for on_lag in [OnLag::Refuse, OnLag::Skip] {
        let (log, peer) = (compacted_log(), compacted_log());
        let mut replica = Replica::new(&log, on_lag, LEADER);
        if on_lag == OnLag::Refuse {
            replica.set_peer(&peer);
        }
        replica.run();
        let first = log.handle().first_position();
        assert_eq!(replica.gaps(), [Gap { first_position: 1, last_position: first - 1 }]);
        assert_eq!(replica.target.positions(), (first..=200).collect::<Vec<_>>());
    }
}

#[test]
fn no_replica_is_needed_for_deleted_entries_without_records() {
    let mut log = Log::new(1);
    log.append_empty(40);
    assert!(log.compact() > 0);
    log.append(100, 10);
    let mut replica = Replica::new(&log, OnLag::Refuse, LEADER);
    replica.run();
    assert_eq!(replica.target.positions(), all());
}

#[test]
fn corrupt_entries_are_read_from_another_replica() {
    let (mut log, peer) = (full_log(), full_log());
    log.corrupt(1, 4096 + 150);
    let mut replica = Replica::new(&log, OnLag::Refuse, LEADER);
    replica.set_peer(&peer);
    replica.run();
    assert_eq!((replica.target.positions(), replica.gaps()), (all(), vec![]));
}

/// A sink that deduplicates by position would drop the records of the other log if it just continued.
#[test]
fn a_compacted_log_with_lower_positions_is_another_log() {
    let log = compacted_log();
    let mut replica = Replica::new(&log, OnLag::Skip, LEADER);
    replica.target.durable.lock().unwrap().place =
        SinkPosition { index: 1, next_position: 5_000, chain: Some(1) };
    replica.run();
    assert_eq!(replica.target.restarts.load(Ordering::Acquire), 1);
}

#[test]
fn a_removed_sink_that_hangs_no_longer_retains_log_or_applies_backpressure() {
    let (mut log, target) = (Log::new(1), Target::new());
    let (clock, time) = Clock::simulated(Clock::system().wall());
    let sinks = Sinks::start(vec![setup("a", &target, 1, OnLag::Refuse)], clock, Registry::new()).unwrap();
    target.hangs.store(true, Ordering::Release);
    log.append(1, 10);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    until("the sink hangs", || target.is_hanging.load(Ordering::Acquire));
    log.append(100, 1_000);
    assert!(sinks.list()[0].applies_backpressure);
    std::thread::scope(|scope| {
        let removal = scope.spawn(|| sinks.remove("a").unwrap());
        until("the removal gives up on the thread", || {
            time.advance_ns(1_000_000_000);
            removal.is_finished()
        });
    });
    assert!(!log.is_hold_exceeded() && log.compact() > 0);
    target.hangs.store(false, Ordering::Release);
    sinks.stop();
}

#[test]
fn a_pause_also_applies_to_a_partition_that_is_added_later() {
    let (first, second, target) = (Log::new(1), Log::new(2), Target::new());
    let (sinks, _) = start(vec![setup("a", &target, u64::MAX, OnLag::Skip)]);
    sinks.add_partition(PartitionId::FIRST, first.handle()).unwrap();
    sinks.pause("a", Duration::from_secs(3600)).unwrap();
    sinks.add_partition(PartitionId::of(2), second.handle()).unwrap();
    assert_eq!(sinks.list()[1].state, SinkState::Paused);
    sinks.stop();
}

/// A sink that reads the journal itself.
#[derive(Clone)]
struct Copier(Arc<Mutex<Copied>>);

struct Copied {
    place: SinkPosition,
    result: Result<Option<String>, Failure>,
    last_call_count: u32,
}

impl OpenSink for Copier {
    fn reads_journal(&self) -> bool {
        true
    }

    fn open(&self, _partition: PartitionId) -> Result<Box<dyn Sink>, Failure> {
        Ok(Box::new(self.clone()))
    }

    fn check_removal(&self) -> Result<(), Failure> {
        Err(Failure::from("it must stay"))
    }

    fn remove(&self, _partition: PartitionId) -> Result<(), Failure> {
        Ok(())
    }
}

impl JournalSink for Copier {
    fn position(&self) -> SinkPosition {
        self.0.lock().unwrap().place
    }

    fn copy(&mut self, is_last: bool) -> Result<Option<String>, Failure> {
        let mut copied = self.0.lock().unwrap();
        copied.last_call_count += u32::from(is_last);
        copied.result.clone()
    }
}

#[test]
fn a_journal_sink_decides_its_position_and_gets_one_last_call_even_while_it_fails() {
    let mut log = full_log();
    let result = Ok(Some("it needs a backup".to_owned()));
    let copied = Arc::new(Mutex::new(Copied { place: SinkPosition::START, result, last_call_count: 0 }));
    let sink = Arc::new(Copier(copied.clone()));
    let (sinks, _) = start(vec![Setup { sink, ..setup("a", &Target::new(), u64::MAX, OnLag::Skip) }]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    let status = || sinks.list().remove(0);
    until("the reason is reported", || status().reason == "it needs a backup");
    assert_eq!((status().state, status().errors, log.compact()), (SinkState::Failing, 0, 0));

    *copied.lock().unwrap() =
        Copied { place: position_after(&log.handle(), 50), result: Ok(None), last_call_count: 0 };
    until("it has moved", || status().next_position == 101 && status().state == SinkState::Running);
    assert!(log.compact() > 0 && log.handle().first_index() <= 51 && status().lag_records == 100);
    assert_eq!(sinks.remove("a").unwrap_err().to_string(), "it must stay");

    copied.lock().unwrap().result = Err(Failure::from("the store is unavailable"));
    until("it fails", || status().errors > 0);
    sinks.stop();
    assert_eq!(copied.lock().unwrap().last_call_count, 1);
}
