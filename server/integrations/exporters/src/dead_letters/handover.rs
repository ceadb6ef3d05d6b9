//! Moves the dead letters of a removed broker to the remaining ones.
//!
//! It reads the files as a replay does, and advances only after the receiver has flushed a batch. An interruption can
//! therefore repeat a batch, but cannot lose one.

use std::time::Duration;

use tidemill_core::ids::PartitionId;
use tidemill_sinks::Failure;

use super::{DeadLetterFile, unusable};
use crate::definition::check_name;
use crate::leader::Broker;

/// A step starts no batch after this time.
const STEP_TIME: Duration = Duration::from_secs(2);

/// The partitions of which a broker has dead letters, or `None` if that is unknown.
pub type Backlog = Option<Vec<PartitionId>>;

/// The files to hand over, each with the name of its sink. Directories that no sink can have written stay.
pub fn files(broker: &Broker) -> Result<Vec<(String, DeadLetterFile)>, Failure> {
    let mut files = broker.dead_letters.all_files().map_err(unusable)?;
    files.retain(|(sink, _)| check_name(sink).is_ok() && !broker.view.map().is_isolated());
    Ok(files)
}

/// Moves batches for a limited time, if this broker has been removed.
pub fn step(broker: &Broker) -> Result<(), Failure> {
    let store = &broker.dead_letters;
    if broker.view.map().placement().brokers().contains(&broker.view.broker_id()) {
        return Ok(());
    }
    let end_ns = broker.clock.monotonic_ns() + STEP_TIME.as_nanos() as u64;
    let _exclusive = store.cleaner.exclude();
    while let Some((sink, oldest)) = files(broker)?.into_iter().next() {
        // The receiver may not have the log with the erasures that this broker has yet to apply.
        let topic = broker.topic(oldest.partition);
        let is_clean = topic.map_or(Ok(true), |topic| store.cleaner.catch_up(broker, &topic, end_ns))?;
        if !is_clean || broker.clock.monotonic_ns() >= end_ns {
            break;
        }
        store.start_replay(&sink).map_err(unusable)?;
        // The cleaner may have removed the file.
        let mut files = store.files(&sink).map_err(unusable)?.into_iter();
        let Some(mut file) = files.find(|it| it.partition == oldest.partition && it.offset.is_some()) else {
            continue;
        };
        match file.next_batch().map_err(unusable)? {
            (_, 0) => file.remove().map_err(unusable)?,
            (lines, bytes) => {
                broker.peers.hand_over(&sink, file.partition, &lines)?;
                file.advance(bytes).map_err(unusable)?;
            }
        }
    }
    Ok(())
}
