//! The interfaces that each type of sink implements.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::Value;
use tidemill_cluster::{Lineage, SharedSettings, Topic};
use tidemill_core::ids::PartitionId;
use tidemill_history::History;
use tidemill_history::external::{Inventory, Sample, Scan, ScanPage};
use tidemill_search::SearchError;
use tidemill_sinks::{Batch, Failure, SinkPosition, Sinks};

use crate::dead_letters::{DeadLetter, DeadLetters};
use crate::definition::Start;
use crate::filter::Filter;

/// The name of the history's sink.
pub const HISTORY: &str = "history";

/// The field of a checkpoint's state in which a target that [reads the history](Target::reads_history) reports the position
/// before which it has all finished instances. The checkpoint's own position also advances when the sink skips records.
pub const EXPORTED_POSITION: &str = "exportedPosition";

/// A configured destination. All partitions share it.
pub trait Target: Send + Sync {
    /// Checks that an export could start, for `tidemill sinks test`. Returns a description of what was checked.
    fn test(&self, filter: &Filter) -> Result<String, Failure>;

    /// Starts to export a partition. It is called again after each failure and each change of the leader.
    fn open(&self, context: Context) -> Result<Box<dyn Exporter>, Failure>;

    /// Sends dead letters again, on any broker. Those that are not delivered must be added to the file again.
    fn replay(&self, _replay: Replay<'_>) -> Result<(), Failure> {
        Err(Failure::from("this type of sink cannot replay dead letters"))
    }

    /// Whether it exports finished instances from the history instead of records.
    fn reads_history(&self) -> bool {
        false
    }

    /// Whether it exports JOB_BATCH ACTIVATED, which must then contain the variables of the jobs.
    fn exports_activations(&self, filter: &Filter) -> bool {
        !self.reads_history() && filter.matches_activations()
    }

    /// Returns the reader of the exported instances, if searches should use them.
    fn history_reader(&self) -> Option<&dyn HistoryReader> {
        None
    }
}

/// A batch of a partition's dead letters.
pub struct Replay<'a> {
    pub lineage: Lineage,
    pub partition: PartitionId,
    pub letters: &'a [DeadLetter<'a>],
    pub filter: Filter,
    /// Where the letters go that are rejected again.
    pub dead_letters: &'a DeadLetters,
}

/// The part of a partition's history that a target has stored.
pub struct Exported {
    /// The [`Context::stream_id`] of the last exporter.
    pub stream_id: i64,
    /// The erasures before this position have been executed.
    pub log_position: i64,
    pub inventory: Inventory,
}

/// Reads finished instances back from a target.
pub trait HistoryReader {
    /// Returns those of the partitions that have been exported.
    fn exported(&self, partitions: &[PartitionId]) -> Result<HashMap<PartitionId, Exported>, SearchError>;

    /// See [`tidemill_history::external::ExternalStore::sample`].
    fn sample(&self, scan: &Scan<'_>, groups: &[Vec<i64>]) -> Result<Sample, SearchError>;

    /// See [`tidemill_history::external::ExternalStore::scan`].
    fn scan(
        &self,
        scan: &Scan<'_>,
        days: &[i64],
        take: &mut dyn FnMut(ScanPage) -> Result<bool, SearchError>,
    ) -> Result<(), SearchError>;
}

/// Checks the requirement of a target that [reads the history](Target::reads_history).
pub(crate) fn check_history(history: Option<&History>) -> Result<(), String> {
    if history.is_some_and(History::is_full) {
        return Ok(());
    }
    Err("this type of sink exports from the history, so the brokers must run with --history full".to_owned())
}

/// Exports the records of one partition. After an error it is dropped, and a new one continues from the last checkpoint.
pub trait Exporter: Send {
    /// Takes the next records. It may buffer a bounded amount of them.
    fn export(&mut self, batch: &Batch) -> Result<(), Failure>;

    /// Returns when the target has stored everything up to `place`. The result is a small state that is saved with the
    /// checkpoint, and returned in [`Context::state`].
    fn flush(&mut self, place: SinkPosition) -> Result<Value, Failure>;
}

/// The partition, settings and saved state that an [`Exporter`] starts with.
pub struct Context {
    /// The cluster.
    pub lineage: Lineage,
    /// The partition.
    pub partition: PartitionId,
    /// The term in which this broker leads it.
    pub term: u64,
    /// The topic that it belongs to.
    pub topic: Topic,
    /// The broker's history, unless it is off.
    pub history: Option<History>,
    /// The broker's sinks, with which an exporter can wait for the history to catch up.
    pub sinks: Sinks,
    /// Identifies this export of the partition. It changes when positions start again, as after a restore.
    pub stream_id: i64,
    /// The name of the sink.
    pub name: String,
    /// Where a new sink starts.
    pub from: Start,
    /// The place of the last checkpoint.
    pub place: SinkPosition,
    /// The result of the last flush; null at the start.
    pub state: Value,
    /// The records to export.
    pub filter: Filter,
    /// The source of the variables to hide.
    pub settings: Arc<SharedSettings>,
    /// Where rejected records go.
    pub dead_letters: DeadLetters,
}
