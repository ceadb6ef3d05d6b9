//! The history of a broker: opens its stores for the sinks, and serves searches.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};

use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_record::DEFAULT_TENANT;
use tidemill_search::{Completeness, Part, Query, SearchError, Statistic, Visibility};
use tidemill_sinks::{Duty, Failure, OpenSink, Sink};

use crate::external::ExternalStore;
use crate::gate::Gate;
use crate::query::{Limits, Sources, View};
use crate::replication::{Export, Replica};
use crate::settings::Settings;
use crate::store::Store;
use crate::{Policy, PolicySource};

/// The history's interface to its cluster.
pub trait Cluster: Send + Sync {
    /// The tenant that owns a partition's topic; `None` for the default tenant.
    fn tenant(&self, partition: PartitionId) -> Option<String>;
    /// The other brokers that may have the history of a partition.
    fn replicas(&self, partition: PartitionId) -> Vec<Box<dyn Replica>>;
}

/// The history. Clones share their state.
#[derive(Clone)]
pub struct History {
    pub(crate) settings: Settings,
    pub(crate) clock: Clock,
    cluster: Option<Arc<dyn Cluster>>,
    policy: Option<Arc<dyn PolicySource>>,
    /// The reference is weak, because exporters refer to the history.
    external: Arc<OnceLock<Weak<dyn ExternalStore>>>,
    partitions: Arc<Mutex<BTreeMap<PartitionId, Arc<Gate>>>>,
    /// The partitions that queries cover; `None` for all.
    selected: Option<Arc<[PartitionId]>>,
    /// See [`Self::step_count`].
    steps: Arc<AtomicU64>,
    /// Limits queries to some processes or decisions; `None` for no limit.
    visibility: Option<Visibility>,
}

impl History {
    /// A history that has not opened any partition, and knows no other brokers.
    pub fn new(settings: Settings, clock: Clock) -> Self {
        let (selected, visibility, steps) = (None, None, Arc::default());
        Self {
            settings,
            clock,
            cluster: None,
            policy: None,
            external: Arc::default(),
            partitions: Arc::default(),
            selected,
            visibility,
            steps,
        }
    }

    /// Connects it to its cluster.
    pub fn with_cluster(self, cluster: Arc<dyn Cluster>) -> Self {
        Self { cluster: Some(cluster), ..self }
    }

    /// Makes it follow a changing policy.
    pub fn with_policy(self, policy: Arc<dyn PolicySource>) -> Self {
        Self { policy: Some(policy), ..self }
    }

    pub(crate) fn policy(&self) -> Policy {
        let Settings { mode, days, masks, .. } = &self.settings;
        let fixed = || Policy {
            mode: Some(*mode),
            days: *days,
            masks: masks.clone(),
            removed_masks: Default::default(),
            is_pending: false,
        };
        self.policy.as_ref().map_or_else(fixed, |source| source.current())
    }

    /// Waits until the policy is known.
    ///
    /// # Errors
    /// It has not arrived in time.
    pub fn confirmed_policy(&self) -> Result<Policy, Failure> {
        self.policy.as_ref().map_or_else(|| Ok(self.policy()), |source| source.wait())
    }

    pub(crate) fn cluster(&self) -> Option<&dyn Cluster> {
        self.cluster.as_deref()
    }

    /// Connects it, and all its clones, to the external stores. Only the first call has an effect.
    pub fn attach_external(&self, external: Weak<dyn ExternalStore>) {
        self.external.get_or_init(|| external);
    }

    pub(crate) fn external(&self) -> Option<Arc<dyn ExternalStore>> {
        self.external.get()?.upgrade()
    }

    /// Whether an external store receives the finished instances of a partition.
    pub fn is_exported(&self, partition: PartitionId) -> bool {
        self.external().is_some_and(|external| external.exported_position(partition).is_some())
    }

    /// A view of only these partitions.
    pub fn only(&self, partitions: &[PartitionId]) -> Self {
        Self { selected: Some(partitions.into()), ..self.clone() }
    }

    /// A view that is limited to some processes or decisions.
    pub fn limited_to(&self, visibility: Option<Visibility>) -> Self {
        Self { visibility, ..self.clone() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Arc<Gate>>> {
        locked(&self.partitions)
    }

    pub(crate) fn gates(&self) -> Vec<(PartitionId, Arc<Gate>)> {
        let is_selected =
            |id: &PartitionId| self.selected.as_ref().is_none_or(|selected| selected.contains(id));
        self.lock()
            .iter()
            .filter(|(id, _)| is_selected(id))
            .map(|(id, gate)| (*id, Arc::clone(gate)))
            .collect()
    }

    fn partitions_where(&self, holds: impl Fn(&Gate) -> bool) -> Vec<PartitionId> {
        self.gates().into_iter().filter(|(_, gate)| holds(gate)).map(|(id, _)| id).collect()
    }

    /// The partitions that it follows.
    pub fn partitions(&self) -> Vec<PartitionId> {
        self.partitions_where(|_| true)
    }

    /// The partitions that lack rows for now, because the log has a gap, or the files are closed or being rebuilt.
    pub fn incomplete(&self) -> Vec<PartitionId> {
        self.partitions_where(|gate| {
            let catalog = gate.read();
            catalog.marks.unsure_key.is_some() || catalog.databases.is_none() || catalog.is_rebuilding
        })
    }

    /// The partitions whose history is being copied from another replica.
    pub fn copying(&self) -> Vec<PartitionId> {
        self.partitions_where(|gate| gate.is_copying.load(Ordering::Acquire))
    }

    /// The completeness of the selected partitions.
    pub fn completeness(&self) -> Completeness {
        let since_ms =
            self.gates().iter().map(|(_, gate)| gate.read().marks.complete_since_ms()).max().unwrap_or(0);
        Completeness { since_ms, is_sampled: !self.is_full() }
    }

    /// The work of all searches so far, in steps of SQLite's virtual machine. It does not depend on the machine's speed.
    pub fn step_count(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    /// The files of the selected partitions, each as of its last write.
    pub(crate) fn sources(&self) -> Result<Sources, SearchError> {
        let limits = Limits::new(&self.clock, &self.steps, self.visibility.clone());
        let open = |(partition, gate): (PartitionId, Arc<Gate>)| {
            let tenant = self.cluster().and_then(|cluster| cluster.tenant(partition));
            View::open(
                self.settings.files(partition),
                gate,
                tenant.unwrap_or_else(|| DEFAULT_TENANT.to_owned()),
                &limits,
                self.external()
                    .and_then(|external| Some((external.store_of(partition)?, external, partition))),
            )
        };
        let views = self.gates().into_iter().map(open).filter_map(Result::transpose);
        views.collect::<Result<_, _>>().map(Sources)
    }

    /// Evaluates a list search or a statistic on the selected partitions.
    ///
    /// # Errors
    /// The search timed out, or the disk failed.
    pub fn part(&self, query: &Query, statistic: Option<&Statistic>) -> Result<Part, SearchError> {
        self.search(query, statistic).map(|(part, ..)| part)
    }

    /// Like [`Self::part`]. It also returns the partitions whose external store could not be read, and the completeness of
    /// the history together with the external stores.
    ///
    /// # Errors
    /// As for [`Self::part`].
    pub fn search(
        &self,
        query: &Query,
        statistic: Option<&Statistic>,
    ) -> Result<(Part, Vec<PartitionId>, Completeness), SearchError> {
        let sources = self.check_corruption(self.sources())?;
        let part = self.check_corruption(match statistic {
            None => sources.find(query).map(Part::Found),
            Some(Statistic::Analytics(request)) => match &request.group_by {
                Some(name) if !matches!(self.policy().masks.of(name), crate::Shown::Whole) => {
                    Err(SearchError::Invalid(format!(
                        "Cannot group by the variable '{name:.100}', because the history masks or omits it."
                    )))
                }
                _ => sources.analytics(request).map(|figures| Part::Figures(figures.into())),
            },
            Some(statistic) => {
                sources.aggregate(statistic, query).map(|sums| Part::Aggregates(sums.into_iter().collect()))
            }
        })?;
        let mut since_ms = 0;
        for (partition, gate) in self.gates() {
            let extended = sources.extended_since_ms(partition).unwrap_or(i64::MAX);
            since_ms = extended.min(gate.read().marks.complete_since_ms()).max(since_ms);
        }
        Ok((part, sources.incomplete(), Completeness { since_ms, ..self.completeness() }))
    }

    /// Makes the stores verify their files if a search has found corruption.
    pub(crate) fn check_corruption<T>(&self, result: Result<T, SearchError>) -> Result<T, SearchError> {
        let is_in_archive = || self.partitions().into_iter().any(|it| self.settings.files(it).has_suspects());
        if matches!(result, Err(SearchError::Corrupt(_))) && !is_in_archive() {
            self.gates().iter().for_each(|(_, gate)| gate.suspect());
        }
        result
    }

    /// Starts a copy of a partition's history. Returns `None` if this broker has none.
    ///
    /// # Errors
    /// The disk failed.
    pub fn export(&self, partition: PartitionId) -> io::Result<Option<Export>> {
        let (files, gate) = (self.settings.files(partition), self.lock().get(&partition).cloned());
        match gate.and_then(|gate| Export::of_published(&files, &gate)) {
            None if files.running().exists() => Export::of_checkpoint(files).map_err(io::Error::other),
            export => Ok(export),
        }
    }

    /// The partitions that have files, including those that have moved to other brokers.
    pub fn stored_partitions(&self) -> Vec<PartitionId> {
        let entries = std::fs::read_dir(&self.settings.folder).into_iter().flatten().flatten();
        entries.filter_map(|entry| PartitionId::new(entry.file_name().to_str()?.parse().ok()?)).collect()
    }
}

impl OpenSink for History {
    fn duty(&self, _partition: PartitionId) -> Duty {
        if self.policy().mode.is_some() { Duty::Run { term: 0 } } else { Duty::Excluded }
    }

    fn open(&self, partition: PartitionId) -> Result<Box<dyn Sink>, Failure> {
        let gate = {
            let mut partitions = self.lock();
            let gate = Arc::clone(partitions.entry(partition).or_default());
            self.settings.note_partition_count(partitions.len() as u64);
            gate
        };
        Ok(Box::new(Store::open(partition, self.clone(), gate)?))
    }

    fn close(&self, partition: PartitionId) {
        let mut partitions = self.lock();
        partitions.remove(&partition);
        self.settings.set_partition_count(partitions.len() as u64);
    }

    fn remove(&self, partition: PartitionId) -> Result<(), Failure> {
        self.close(partition);
        std::fs::remove_dir_all(self.settings.files(partition).folder()).map_err(Failure::of)
    }
}
