//! The history of a broker: opens its stores for the sinks and serves searches.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidemill_core::time::Clock;
use tidemill_search::{Part, Query, SearchError, Statistic, Visibility, rfc3339};
use tidemill_sinks::{Failure, OpenSink, Sink};

use crate::files::Files;
use crate::lookup::first_row;
use crate::masks::Masks;
use crate::search::{self, Reader, Scope};
use crate::settings::Settings;
use crate::sql::Sql;
use crate::store::{Gate, Store};

/// When an instance ran, epoch ms; 0 for what is not known or has not happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// When it began.
    pub started: i64,
    /// When it ended.
    pub ended: i64,
}

/// The history. Cheap to clone.
#[derive(Clone)]
pub struct History {
    pub(crate) settings: Settings,
    clock: Clock,
    partitions: Arc<Mutex<BTreeMap<u32, Arc<Gate>>>>,
    /// The partitions that queries are about; `None`: all.
    selected: Option<Arc<[u32]>>,
    /// Steps of the database that searches have taken.
    steps: Arc<AtomicU64>,
    /// Limits queries to some processes or decisions; `None` for no limit.
    visibility: Option<Visibility>,
}

impl History {
    /// Of a broker that has opened no partition yet.
    pub fn new(settings: Settings, clock: Clock) -> Self {
        let (selected, visibility, steps) = (None, None, Arc::default());
        Self { settings, clock, partitions: Arc::default(), selected, visibility, steps }
    }

    /// A view of only these partitions.
    pub fn only(&self, partitions: &[u32]) -> Self {
        Self { selected: Some(partitions.into()), ..self.clone() }
    }

    /// A view that is limited to some processes or decisions.
    pub fn limited_to(&self, visibility: Option<Visibility>) -> Self {
        Self { visibility, ..self.clone() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u32, Arc<Gate>>> {
        self.partitions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Partitions that it knows.
    pub fn partitions(&self) -> Vec<u32> {
        self.lock().keys().copied().collect()
    }

    /// What searches have cost until now, whatever else the machine did: steps of the database.
    pub fn step_count(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    /// Since when all is known, where log was gone before it was read: what was deployed or began earlier may be
    /// missing.
    pub fn known_since(&self) -> Option<String> {
        let partitions = self.lock();
        let is_selected = |id: &u32| self.selected.as_ref().is_none_or(|selected| selected.contains(id));
        let gates = partitions.iter().filter(|(id, _)| is_selected(id));
        gates.filter_map(|(_, gate)| gate.known_since_ms()).max().map(rfc3339)
    }

    /// Those among them whose running instances are not all known, because the log has a gap.
    pub fn incomplete(&self) -> Vec<u32> {
        self.lock().iter().filter(|(_, gate)| gate.is_incomplete()).map(|(id, _)| *id).collect()
    }

    /// The files of all partitions, each as of now.
    pub(crate) fn readers(&self, scope: Scope) -> Result<Vec<Reader>, SearchError> {
        let is_selected = |id: &u32| self.selected.as_ref().is_none_or(|selected| selected.contains(id));
        let partitions: Vec<_> = self
            .lock()
            .iter()
            .filter(|(id, _)| is_selected(id))
            .map(|(id, gate)| (*id, Arc::clone(gate)))
            .collect();
        let mut readers = Vec::new();
        for (partition, gate) in partitions {
            let files =
                Files::open(&self.settings.partition_folder(partition)).map_err(SearchError::storage)?;
            let visibility = self.visibility.as_ref();
            readers.extend(Reader::open_all(&files, &gate, scope, visibility, &self.clock, &self.steps)?);
        }
        Ok(readers)
    }

    /// Evaluates a list search or a statistic on the selected partitions.
    ///
    /// # Errors
    /// The search timed out, or the disk failed.
    pub fn part(&self, query: &Query, statistic: Option<&Statistic>) -> Result<Part, SearchError> {
        self.check_corruption(match statistic {
            None => self
                .readers(search::scope(query))
                .and_then(|readers| search::find(query, &readers))
                .map(Part::Found),
            Some(statistic) => {
                self.aggregate(statistic, query).map(|sums| Part::Aggregates(sums.into_iter().collect()))
            }
        })
    }

    /// Makes the stores verify their files if a search has found corruption.
    pub(crate) fn check_corruption<T>(&self, result: Result<T, SearchError>) -> Result<T, SearchError> {
        if matches!(result, Err(SearchError::Corrupt(_))) {
            self.lock().values().for_each(|gate| gate.suspect());
        }
        result
    }

    /// Variables that it does not show.
    pub fn masks(&self) -> &Masks {
        &self.settings.masks
    }

    /// When a process instance ran; `None` where it is not known.
    ///
    /// # Errors
    /// The disk fails.
    pub fn span_of(&self, instance: i64) -> Result<Option<Span>, SearchError> {
        let sql = Sql::new("SELECT started, ended FROM instance WHERE key = ?", [instance.into()]);
        first_row(&self.readers(Scope::ALL)?, &sql, |row| {
            Ok(Span { started: row.get(0)?, ended: row.get(1)? })
        })
    }
}

impl OpenSink for History {
    fn open(&self, partition: u32) -> Result<Box<dyn Sink>, Failure> {
        let gate = {
            let mut partitions = self.lock();
            let gate = Arc::clone(partitions.entry(partition).or_default());
            self.settings.set_partition_count(partitions.len() as u64);
            gate
        };
        Ok(Box::new(Store::open(partition, self.settings.clone(), gate)?))
    }

    fn remove(&self, partition: u32) -> Result<(), Failure> {
        self.lock().remove(&partition);
        std::fs::remove_dir_all(self.settings.partition_folder(partition)).map_err(Failure::of)
    }
}
