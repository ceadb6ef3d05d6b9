//! Moves the dead letters of a removed broker to the remaining ones.
//!
//! It reads the files as a replay does, and advances only after the receiver has flushed a batch. An interruption can
//! therefore repeat a batch, but cannot lose one.

use std::time::Duration;

use tidemill_sinks::Failure;

use super::unusable;
use crate::leader::Broker;

/// A step starts no batch after this time.
const STEP_TIME: Duration = Duration::from_secs(2);

/// Moves batches for a limited time, if this broker has been removed.
pub fn step(broker: &Broker) -> Result<(), Failure> {
    let (store, map) = (&broker.dead_letters, broker.view.map());
    let own = broker.view.broker_id();
    let is_member = map.placement().brokers().contains(&own);
    if is_member || map.is_isolated() || !map.placement().has_had(own) {
        return Ok(());
    }
    let end_ns = broker.clock.monotonic_ns() + STEP_TIME.as_nanos() as u64;
    let _exclusive = store.cleaner.exclude();
    while let Some((sink, oldest)) = store.all_files().map_err(unusable)?.into_iter().next() {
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
