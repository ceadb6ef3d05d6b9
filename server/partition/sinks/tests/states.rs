//! A sink that has missed records is backfilled from the next available snapshot.

use std::sync::{Arc, Mutex};

use tidemill_core::ids::PartitionId;
use tidemill_sinks::{
    BackfillSource, Batch, Failure, Gap, OnLag, OpenSink, Setup, Sink, SinkPosition, TakeRecord,
};

use crate::log::Log;
use crate::target::{Target, caught_up, setup, start};

/// The indexes at which snapshots exist.
const STATES: [u64; 2] = [10, 20];

/// The index of the snapshot that the sink was backfilled from.
type BackfillIndex = Arc<Mutex<Option<u64>>>;

struct BackfillingSink {
    sink: Arc<dyn OpenSink>,
    backfill: BackfillIndex,
}

struct NeedsBackfill {
    sink: Box<dyn Sink>,
    backfill: BackfillIndex,
}

struct Empty;

impl BackfillSource for Empty {
    fn deployed(&self, _take: TakeRecord<'_>) {}

    fn instances(&self) -> &[i64] {
        &[]
    }

    fn instance(&mut self, _key: i64, _take: TakeRecord<'_>) -> Result<(), Failure> {
        Ok(())
    }
}

impl OpenSink for BackfillingSink {
    fn open(&self, partition: PartitionId) -> Result<Box<dyn Sink>, Failure> {
        let backfill = Arc::clone(&self.backfill);
        self.sink.open(partition).map(|sink| Box::new(NeedsBackfill { sink, backfill }) as Box<dyn Sink>)
    }

    fn remove(&self, partition: PartitionId) -> Result<(), Failure> {
        self.sink.remove(partition)
    }

    fn next_state(&self, _partition: PartitionId, index: u64) -> Option<u64> {
        STATES.into_iter().find(|state| *state >= index)
    }

    /// The first snapshot has been deleted by the time that the sink reaches it.
    fn with_state(
        &self,
        _partition: PartitionId,
        place: SinkPosition,
        take: &mut dyn FnMut(&mut dyn BackfillSource) -> Result<(), Failure>,
    ) -> Result<bool, Failure> {
        if place.index == STATES[0] {
            return Ok(false);
        }
        take(&mut Empty)?;
        *self.backfill.lock().unwrap() = Some(place.index);
        Ok(true)
    }
}

impl Sink for NeedsBackfill {
    fn acknowledged(&self) -> SinkPosition {
        self.sink.acknowledged()
    }

    fn deliver(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.sink.deliver(batch)
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.sink.flush()
    }

    fn skip(&mut self, gap: Gap, next: SinkPosition) -> Result<(), Failure> {
        self.sink.skip(gap, next)
    }

    fn restart(&mut self) -> Result<(), Failure> {
        self.sink.restart()
    }

    fn needs_backfill(&self) -> bool {
        self.backfill.lock().unwrap().is_none()
    }
}

#[test]
fn a_backfill_uses_the_next_snapshot_if_the_first_was_deleted() {
    let (mut log, target, backfill) = (Log::new(1), Target::new(), BackfillIndex::default());
    log.append(30, 100);
    let setup = setup("a", &target, u64::MAX, OnLag::Skip);
    let sink = Arc::new(BackfillingSink { sink: Arc::clone(&setup.sink), backfill: Arc::clone(&backfill) });
    let (sinks, _) = start(vec![Setup { sink, ..setup }]);
    sinks.add_partition(PartitionId::FIRST, log.handle()).unwrap();
    caught_up(&sinks, "a");
    assert_eq!(*backfill.lock().unwrap(), Some(STATES[1]));
    assert_eq!(target.positions(), (1..=60).collect::<Vec<_>>());
    sinks.stop();
}
