//! A mock sink that stores the positions it receives, with fault injection.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_sinks::{Batch, Failure, Gap, OnLag, OpenSink, Setup, Sink, SinkPosition, Sinks};

/// The data that the target has stored durably.
#[derive(Clone, Debug, PartialEq)]
pub struct Durable {
    pub positions: Vec<i64>,
    pub gaps: Vec<Gap>,
    pub place: SinkPosition,
}

/// Shared by a target and its test.
pub struct Target {
    pub durable: Mutex<Durable>,
    /// Deliveries block while it is set.
    pub hangs: AtomicBool,
    pub is_hanging: AtomicBool,
    /// The number of calls that will fail. The last of them panics.
    pub failures: AtomicU32,
    pub restarts: AtomicU32,
}

impl Target {
    pub fn new() -> Arc<Self> {
        let durable = Durable { positions: Vec::new(), gaps: Vec::new(), place: SinkPosition::START };
        let (hangs, failures, restarts) = (false.into(), 0.into(), 0.into());
        Arc::new(Self { durable: Mutex::new(durable), hangs, is_hanging: false.into(), failures, restarts })
    }

    pub fn positions(&self) -> Vec<i64> {
        self.durable.lock().unwrap().positions.clone()
    }

    fn fail(&self) -> Result<(), Failure> {
        while self.hangs.load(Ordering::Acquire) {
            self.is_hanging.store(true, Ordering::Release);
            std::thread::sleep(Duration::from_millis(1));
        }
        let left = self.failures.load(Ordering::Acquire);
        if left == 0 {
            return Ok(());
        }
        self.failures.store(left - 1, Ordering::Release);
        assert!(left > 1, "the last failure is a panic");
        Err(Failure::from("the target is unavailable"))
    }
}

struct Open(Arc<Target>);

/// An open sink. Dropping it loses the records that were not flushed.
struct Opened {
    target: Arc<Target>,
    durable: Durable,
    place: SinkPosition,
}

impl OpenSink for Open {
    fn open(&self, _partition: PartitionId) -> Result<Box<dyn Sink>, Failure> {
        let durable = self.0.durable.lock().unwrap().clone();
        Ok(Box::new(Opened { target: Arc::clone(&self.0), place: durable.place, durable }))
    }

    fn remove(&self, _partition: PartitionId) -> Result<(), Failure> {
        self.0.durable.lock().unwrap().positions.clear();
        Ok(())
    }
}

impl Sink for Opened {
    fn acknowledged(&self) -> SinkPosition {
        self.place
    }

    fn deliver(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.target.fail()?;
        self.durable.positions.extend(batch.records().map(|record| record.unwrap().header.position));
        self.durable.place = batch.position();
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.target.fail()?;
        *self.target.durable.lock().unwrap() = self.durable.clone();
        self.place = self.durable.place;
        Ok(())
    }

    fn skip(&mut self, gap: Gap, next: SinkPosition) -> Result<(), Failure> {
        self.durable.gaps.push(gap);
        self.durable.place = next;
        self.flush()
    }

    fn restart(&mut self) -> Result<(), Failure> {
        self.target.restarts.fetch_add(1, Ordering::AcqRel);
        self.durable = Durable { positions: Vec::new(), gaps: Vec::new(), place: SinkPosition::START };
        self.flush()
    }
}

pub fn setup(name: &'static str, target: &Arc<Target>, log_bytes: u64, on_lag: OnLag) -> Setup {
    let sink = Arc::new(Open(Arc::clone(target)));
    Setup { name: name.into(), sink, log_bytes, on_lag, flush_after: Duration::from_millis(20) }
}

pub fn start(setups: Vec<Setup>) -> (Sinks, Registry) {
    let registry = Registry::new();
    (Sinks::start(setups, Clock::system(), registry.clone()).expect("threads"), registry)
}

/// Polls until `condition` is true, and fails the test after 30 seconds.
pub fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_secs(30), "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Waits until a sink has acknowledged everything that is currently committed.
pub fn caught_up(sinks: &Sinks, name: &str) {
    let late = sinks.catch_up(name, &[PartitionId::FIRST], Duration::from_secs(30));
    assert!(late.is_empty(), "{name} is late on {late:?}: {:?}", sinks.list());
}
