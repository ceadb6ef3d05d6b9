//! Keeps a topic from being deleted before the sinks have its records.

use std::time::Duration;

use tidemill_cluster::Topic;
use tidemill_sinks::{OnLag, SinkState};

use super::{Exporters, SinkListing};
use crate::ExporterError;

/// How long working sinks get to catch up.
const WAIT_NS: u64 = 3_000_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Exporters {
    /// Waits briefly until the sinks have all records of a topic. `is_forced` gives up its dead letters, and the records of
    /// sinks that may skip. Returns whether any sink needs the records.
    ///
    /// # Errors
    /// The description of what would be lost.
    pub fn check_exported(&self, topic: &Topic, is_forced: bool) -> Result<bool, ExporterError> {
        let end_ns = self.broker.clock.monotonic_ns() + WAIT_NS;
        loop {
            match self.compare_sinks(topic, is_forced) {
                Ok(has_sinks) => return Ok(has_sinks),
                Err(loss) if self.broker.clock.monotonic_ns() >= end_ns => {
                    return Err(ExporterError::Refused(loss));
                }
                Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    fn compare_sinks(&self, topic: &Topic, is_forced: bool) -> Result<bool, String> {
        let mut has_sinks = false;
        let SinkListing { sinks, dead_letters, .. } = self.list();
        let mut running = self.lock();
        self.reconcile(&mut running);
        for (name, sink) in running.iter().flatten() {
            let definition = sink.sink.as_ref().ok().map(|it| &it.definition);
            let may_skip = definition.is_some_and(|it| it.on_lag == OnLag::Skip)
                || self.broker.state.entry(name).is_some_and(|it| it.skips);
            if definition.is_some_and(|it| !it.filter.covers(topic)) || (may_skip && is_forced) {
                continue;
            }
            has_sinks = true;
            for partition in topic.partitions() {
                let report = sinks
                    .iter()
                    .map(|it| &it.status)
                    .find(|it| it.sink == *name && it.partition == partition);
                let lag = match report.filter(|it| it.state != SinkState::Standby).map(|it| it.lag_records) {
                    Some(0) => continue,
                    Some(count) => format!("has not exported {count} record(s)"),
                    None => "may not have exported all records".to_owned(),
                };
                let skip =
                    if may_skip { String::new() } else { format!("`tidemill sinks skip {name}` and ") };
                return Err(format!(
                    "sink '{name}' {lag} of partition {partition}; stop the topic's clients and let the sink catch up, or \
                     give up these records with {skip}--force"
                ));
            }
        }
        let Some(letters) = dead_letters.iter().find(|it| !is_forced && topic.contains(it.partition)) else {
            return Ok(has_sinks);
        };
        let name = &letters.sink;
        Err(format!(
            "sink '{name}' has dead letters of it; run `tidemill sinks replay {name}`, or give them up with --force"
        ))
    }
}
