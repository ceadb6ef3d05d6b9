//! Connects the embedded history with the sinks that export its finished instances.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use tidemill_core::ids::PartitionId;
use tidemill_history::external::{ExternalStore, Inventory, Sample, Scan, ScanPage};
use tidemill_search::SearchError;

use crate::definition::Definition;
use crate::exporter::EXPORTED_POSITION;
use crate::leader::Broker;
use crate::state::Checkpoint;

/// How long a search waits for a sink to execute an erasure.
const ERASURE_WAIT: Duration = Duration::from_millis(500);

/// The sinks that read from the history. They have their own lock, so the history never waits for a sink to stop.
pub struct HistorySinks {
    broker: Arc<Broker>,
    sinks: RwLock<Vec<(String, Arc<Definition>)>>,
}

impl HistorySinks {
    /// Creates an empty list, and registers it with the broker's history.
    pub fn attach(broker: Arc<Broker>) -> Arc<Self> {
        let sinks = Arc::new(Self { broker, sinks: RwLock::default() });
        if let Some(history) = &sinks.broker.history {
            history.attach_external(Arc::<Self>::downgrade(&sinks));
        }
        sinks
    }

    /// Replaces the list with those of the given sinks that read from the history.
    pub fn update<'a>(&self, all: impl Iterator<Item = (&'a String, &'a Arc<Definition>)>) {
        let readers = all.filter(|(_, definition)| definition.target.reads_history());
        let readers = readers.map(|(name, definition)| (name.clone(), Arc::clone(definition))).collect();
        *self.sinks.write().unwrap_or_else(PoisonError::into_inner) = readers;
    }

    /// The sinks that export a partition, ordered by name. Each has its checkpoint, if it has exported anything.
    fn covering(&self, partition: PartitionId) -> Vec<(String, Arc<Definition>, Option<Checkpoint>)> {
        let sinks = self.sinks.read().unwrap_or_else(PoisonError::into_inner).clone();
        if sinks.is_empty() {
            return Vec::new();
        }
        let topic = self.broker.topic(partition);
        let covers = |definition: &Definition| topic.as_ref().is_none_or(|it| definition.filter.covers(it));
        let with_checkpoint = |(name, definition): (String, Arc<Definition>)| {
            let checkpoint = self.broker.state.checkpoint(&name, partition).filter(|it| !it.state.is_null());
            (name, definition, checkpoint)
        };
        sinks.into_iter().filter(|(_, definition)| covers(definition)).map(with_checkpoint).collect()
    }

    /// The first sink that exports all instances of a partition and can read them back.
    fn searchable(&self, partition: PartitionId) -> Option<(String, Arc<Definition>, Checkpoint)> {
        self.covering(partition).into_iter().find_map(|(name, definition, checkpoint)| {
            let is_searchable =
                definition.target.history_reader().is_some() && !definition.filter.selects_processes();
            Some((name, definition, checkpoint.filter(|_| is_searchable)?))
        })
    }
}

fn removed() -> SearchError {
    SearchError::Unavailable("The sink has been removed".into())
}

impl ExternalStore for HistorySinks {
    fn store_of(&self, partition: PartitionId) -> Option<String> {
        self.searchable(partition).map(|(name, ..)| name)
    }

    fn inventories(&self, partitions: &[(PartitionId, i64)]) -> Vec<Result<Option<Inventory>, SearchError>> {
        let sinks: Vec<_> = partitions.iter().map(|(partition, _)| self.searchable(*partition)).collect();
        let Some((name, definition, _)) = sinks.iter().flatten().next() else {
            return partitions.iter().map(|_| Err(removed())).collect();
        };
        let with_checkpoints =
            || partitions.iter().zip(sinks.iter().map(|sink| sink.as_ref().map(|(.., it)| it)));
        let behind = with_checkpoints()
            .filter(|((_, erasure), it)| it.is_some_and(|it| it.place.next_position <= *erasure));
        self.broker.sinks.catch_up(
            name,
            &Vec::from_iter(behind.map(|((partition, _), _)| *partition)),
            ERASURE_WAIT,
        );
        let numbers: Vec<PartitionId> = partitions.iter().map(|(partition, _)| *partition).collect();
        let mut all = definition
            .target
            .history_reader()
            .ok_or_else(removed)
            .and_then(|reader| reader.exported(&numbers));
        let inventory =
            |((partition, erasure_position), checkpoint): (&(PartitionId, i64), Option<&Checkpoint>)| {
                let (exported, checkpoint) =
                    (all.as_mut().map_err(|error| error.clone())?, checkpoint.ok_or_else(removed)?);
                // Data that another cluster has written to the same place must never be shown.
                match exported.remove(partition).filter(|exported| exported.stream_id == checkpoint.stream_id)
                {
                    Some(exported) if exported.log_position <= *erasure_position => {
                        Err(SearchError::Unavailable("The sink has not yet executed a deletion".into()))
                    }
                    exported => Ok(exported.map(|exported| exported.inventory)),
                }
            };
        with_checkpoints().map(inventory).collect()
    }

    fn sample(&self, scan: &Scan<'_>, groups: &[Vec<i64>]) -> Result<Sample, SearchError> {
        let (_, definition, _) = self.searchable(scan.partitions[0].partition).ok_or_else(removed)?;
        definition.target.history_reader().ok_or_else(removed)?.sample(scan, groups)
    }

    fn scan(
        &self,
        scan: &Scan<'_>,
        days: &[i64],
        take: &mut dyn FnMut(ScanPage) -> Result<bool, SearchError>,
    ) -> Result<(), SearchError> {
        let (_, definition, _) = self.searchable(scan.partitions[0].partition).ok_or_else(removed)?;
        definition.target.history_reader().ok_or_else(removed)?.scan(scan, days, take)
    }

    fn exported_position(&self, partition: PartitionId) -> Option<i64> {
        let sinks = self.covering(partition).into_iter();
        sinks
            .map(|(_, _, checkpoint)| {
                checkpoint.and_then(|it| it.state[EXPORTED_POSITION].as_i64()).unwrap_or(0)
            })
            .min()
    }
}
