//! Named entries of cluster-wide state, which the log of partition 1 stores. Every broker has a copy in its [`Catalog`].
//!
//! A change is a compare-and-swap on the revision of one entry. The writer repeats its command until its own copy shows
//! another revision, so it needs no response and reads its own writes.
//!
//! The copy may be outdated, so the writer first stores a unique value in the entry `barrier` in the same way. A copy that
//! shows this value has every change that was committed before the writer started.
//!
//! [`Catalog`]: crate::Catalog

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidemill_core::ids::PartitionId;
use tidemill_core::invariant::{Violation, ensure};
use tidemill_core::time::Clock;
use tidemill_record::frame::encoded;
use tidemill_record::limits::{METADATA_ENTRY_BYTES_MAX, METADATA_STORE_BYTES_MAX};
use tidemill_record::value::MetadataValue;

use crate::ClusterView;

/// How long a change waits for a leader and for its commit.
const CHANGE_NS_MAX: u64 = 8_000_000_000;
/// The time after which a command is sent again, because it may have been lost.
pub const METADATA_RESEND_INTERVAL: Duration = Duration::from_millis(250);
const BARRIER_ENTRY: &str = "barrier";
/// The size of a row's key in the engine's table.
const KEY_BYTES: usize = size_of::<u128>();

/// All entries at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    revision: u64,
    /// The revision and the content of each entry.
    entries: BTreeMap<String, (u64, String)>,
}

impl Metadata {
    /// Collects the entries of a state or a frame.
    pub fn new<'a>(revision: i64, values: impl IntoIterator<Item = MetadataValue<'a>>) -> Self {
        let entry = |it: MetadataValue<'_>| (it.name.to_owned(), (it.revision as u64, it.content.to_owned()));
        Self { revision: revision as u64, entries: values.into_iter().map(entry).collect() }
    }

    /// The revision of the last change; 0 if there was none.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The revision of an entry; 0 if it does not exist.
    pub fn revision_of(&self, name: &str) -> u64 {
        self.entries.get(name).map_or(0, |(revision, _)| *revision)
    }

    /// The content of an entry.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.entries.get(name).map(|(_, content)| content.as_str())
    }

    /// The value of a command that replaces an entry unless it has changed. An empty content deletes it.
    pub fn put_command(&self, name: &str, content: &str) -> Vec<u8> {
        encoded(&MetadataValue { name, revision: self.revision_of(name) as i64, content })
    }

    /// Applies the engine's limits, because the writer does not receive its rejections.
    fn check_size(&self, name: &str, content: &str) -> Result<(), String> {
        if name.len() + content.len() > METADATA_ENTRY_BYTES_MAX {
            return Err(format!("'{name}' would exceed {METADATA_ENTRY_BYTES_MAX} bytes"));
        }
        let stored_bytes: usize = self.values().map(|value| KEY_BYTES + encoded(&value).len()).sum();
        let growth = content.len().saturating_sub(self.get(name).map_or(0, str::len));
        if growth > 0 && stored_bytes + name.len() + growth > METADATA_STORE_BYTES_MAX {
            return Err(format!(
                "the cluster's configuration has reached its limit of {METADATA_STORE_BYTES_MAX} bytes, so nothing was \
                 changed; remove sinks or settings that are no longer needed"
            ));
        }
        Ok(())
    }

    pub(crate) fn validate(&self) -> Result<(), Violation> {
        for (name, (revision, content)) in &self.entries {
            ensure!(
                !name.is_empty()
                    && !content.is_empty()
                    && name.len() + content.len() <= METADATA_ENTRY_BYTES_MAX,
                name
            );
            ensure!((1..=self.revision).contains(revision), name, revision, self.revision);
            // Each change has its own revision and replaces one entry.
            ensure!(self.entries.values().filter(|(other, _)| other == revision).count() == 1, revision);
        }
        Ok(())
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = MetadataValue<'_>> {
        let entries = self.entries.iter();
        entries.map(|(name, (revision, content))| MetadataValue { name, revision: *revision as i64, content })
    }
}

/// Why an entry was not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// The change is invalid, or the store is full.
    #[error("{0}")]
    Invalid(String),
    /// The entry that the change refers to does not exist.
    #[error("{0}")]
    NotFound(String),
    /// Nothing was changed, and a retry may succeed.
    #[error("partition 1, which stores the cluster's configuration, has no leader; nothing was changed")]
    Unavailable,
    /// The change may still be committed.
    #[error(
        "partition 1, which stores the cluster's configuration, did not confirm the change; it may still take effect when \
         a majority of its replicas is available"
    )]
    OutcomeUnknown,
}

impl From<String> for MetadataError {
    fn from(reason: String) -> Self {
        Self::Invalid(reason)
    }
}

/// The next action for the driver of a [`MetadataUpdate`].
#[derive(Debug, PartialEq, Eq)]
pub enum UpdateStep {
    /// Pass this value of a command to the shard that serves partition 1, and then wait.
    Submit(Vec<u8>),
    /// Wait until the metadata changes, for at most [`METADATA_RESEND_INTERVAL`].
    Wait,
    /// The change is committed, and this broker's copy has it.
    Done,
}

/// A command whose entry has not changed yet.
struct SentCommand {
    expected_revision: u64,
    content: String,
    resend_ns: u64,
}

/// A change of one entry, as a state machine that never blocks. [`MetadataWriter`] and the simulator drive it.
pub struct MetadataUpdate {
    view: Arc<ClusterView>,
    clock: Clock,
    name: String,
    deadline_ns: u64,
    /// The unique content of the barrier, until the copy has shown it.
    barrier: Option<String>,
    sent: Option<SentCommand>,
    /// Whether any command for the entry itself was sent.
    may_be_committed: bool,
}

impl MetadataUpdate {
    /// Starts a change of the entry `name`.
    pub fn new(view: Arc<ClusterView>, clock: Clock, name: &str) -> Self {
        let now_ns = clock.monotonic_ns();
        // It has a fixed length, so that it can be replaced in a full store.
        let barrier =
            Some(format!("{:04x}-{:016x}-{now_ns:016x}", view.broker_id().node(), clock.wall().ms()));
        let (name, deadline_ns) = (name.to_owned(), now_ns + CHANGE_NS_MAX);
        Self { view, clock, name, deadline_ns, barrier, sent: None, may_be_committed: false }
    }

    /// Advances the change. `change` returns the new content of the entry; an empty one deletes it.
    ///
    /// It is called again if the entry gets any other content. That does not prove that its last result was rejected,
    /// because another writer may have replaced it before this broker saw it.
    ///
    /// # Errors
    /// `change` fails, the store is full, or partition 1 has no quorum.
    pub fn step(
        &mut self,
        change: impl FnOnce(&Metadata) -> Result<String, MetadataError>,
    ) -> Result<UpdateStep, MetadataError> {
        let (metadata, now_ns) = (self.view.catalog().metadata(), self.clock.monotonic_ns());
        if self.barrier.take_if(|barrier| metadata.get(BARRIER_ENTRY) == Some(barrier)).is_some() {
            self.sent = None;
        }
        let name = if self.barrier.is_some() { BARRIER_ENTRY } else { &self.name };
        let (revision, current) = (metadata.revision_of(name), metadata.get(name).unwrap_or_default());
        let settled = self.sent.take_if(|sent| sent.expected_revision != revision);
        if settled.is_some_and(|sent| sent.content == current) {
            return Ok(UpdateStep::Done);
        }
        if now_ns >= self.deadline_ns {
            return Err(self.timeout());
        }
        let is_due = self.sent.as_ref().is_none_or(|sent| now_ns >= sent.resend_ns);
        if !is_due
            || !self.view.catalog().is_confirmed()
            || !self.view.live_leaders().contains_key(&PartitionId::CATALOG)
        {
            return Ok(UpdateStep::Wait);
        }
        let content = match self.sent.take().map(|sent| sent.content).or_else(|| self.barrier.clone()) {
            Some(content) => content,
            None => change(&metadata)?,
        };
        if content == current {
            return Ok(UpdateStep::Done);
        }
        metadata.check_size(name, &content)?;
        let command = metadata.put_command(name, &content);
        let resend_ns = now_ns + METADATA_RESEND_INTERVAL.as_nanos() as u64;
        self.sent = Some(SentCommand { expected_revision: revision, content, resend_ns });
        self.may_be_committed |= self.barrier.is_none();
        Ok(UpdateStep::Submit(command))
    }

    fn timeout(&self) -> MetadataError {
        if self.may_be_committed { MetadataError::OutcomeUnknown } else { MetadataError::Unavailable }
    }
}

/// Changes entries. Its calls block, so they must not be made on a shard.
#[derive(Clone)]
pub struct MetadataWriter {
    view: Arc<ClusterView>,
    submit: Arc<dyn Fn(Vec<u8>) + Send + Sync>,
    clock: Clock,
}

impl MetadataWriter {
    /// `submit` passes the value of a command to the shard that serves partition 1.
    pub fn new(
        view: Arc<ClusterView>,
        submit: impl Fn(Vec<u8>) + Send + Sync + 'static,
        clock: Clock,
    ) -> Self {
        Self { view, submit: Arc::new(submit), clock }
    }

    /// Runs a [`MetadataUpdate`] to its end.
    ///
    /// # Errors
    /// As for [`MetadataUpdate::step`].
    pub fn update(
        &self,
        name: &str,
        mut change: impl FnMut(&Metadata) -> Result<String, MetadataError>,
    ) -> Result<(), MetadataError> {
        let catalog = self.view.catalog();
        let mut update = MetadataUpdate::new(Arc::clone(&self.view), self.clock.clone(), name);
        loop {
            let revision = catalog.metadata_revision();
            match update.step(&mut change)? {
                UpdateStep::Submit(command) => (self.submit)(command),
                UpdateStep::Wait => {}
                UpdateStep::Done => return Ok(()),
            }
            if !catalog.watch_metadata(revision, METADATA_RESEND_INTERVAL) {
                return Err(update.timeout());
            }
        }
    }
}

#[cfg(test)]
mod tests {

    use tidemill_core::ids::BrokerId;
    use tidemill_core::time::{SimulatedTime, Timestamp};
    use tidemill_net::gossip::RoleKind;
    use tidemill_record::value::Value;

    use super::*;
    use crate::{CatalogContents, Condition, Distribution, PartitionMap};

    /// An update of the entry `a`, on a broker whose copy has the content `old`.
    fn start() -> (MetadataUpdate, SimulatedTime) {
        let map = PartitionMap::new(Distribution::new(1, 1, 1).unwrap(), BrokerId(0), 1);
        let view = Arc::new(ClusterView::new(String::new(), map));
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Healthy);
        view.leaders().note(PartitionId::FIRST, BrokerId(0), 1);
        view.catalog().confirm();
        let (clock, time) = Clock::simulated(Timestamp(1));
        let update = MetadataUpdate::new(view, clock, "a");
        learn(&update, "a", "old");
        (update, time)
    }

    fn learn(update: &MetadataUpdate, name: &str, content: &str) {
        let mut metadata = Metadata::clone(&update.view.catalog().metadata());
        metadata.revision += 1;
        metadata.entries.insert(name.to_owned(), (metadata.revision, content.to_owned()));
        let contents = CatalogContents { metadata, ..CatalogContents::default() };
        update.view.catalog().learn_contents(contents, false);
    }

    fn set(update: &mut MetadataUpdate, content: &str) -> Result<UpdateStep, MetadataError> {
        update.step(|_| Ok(content.to_owned()))
    }

    /// Commits the command of the next step, and returns the name of its entry.
    fn commit(update: &mut MetadataUpdate, content: &str) -> String {
        let Ok(UpdateStep::Submit(command)) = set(update, content) else { panic!("there is no command") };
        let value = MetadataValue::take(&command).unwrap();
        learn(update, value.name, value.content);
        value.name.to_owned()
    }

    #[test]
    fn an_outdated_copy_does_not_acknowledge_the_value_that_it_has() {
        let (mut update, _) = start();
        assert_eq!(commit(&mut update, "old"), BARRIER_ENTRY);
        learn(&update, "a", "newer");
        assert_eq!(commit(&mut update, "old"), "a");
        assert_eq!(set(&mut update, "old"), Ok(UpdateStep::Done));
    }

    #[test]
    fn the_outcome_is_unknown_only_after_a_command_for_the_entry() {
        let (mut update, time) = start();
        assert!(matches!(set(&mut update, "new"), Ok(UpdateStep::Submit(_))));
        assert_eq!(set(&mut update, "new"), Ok(UpdateStep::Wait));
        time.advance_ns(CHANGE_NS_MAX);
        assert_eq!(set(&mut update, "new"), Err(MetadataError::Unavailable));

        let (mut update, time) = start();
        commit(&mut update, "new");
        commit(&mut update, "new");
        learn(&update, "a", "overwritten");
        time.advance_ns(CHANGE_NS_MAX);
        assert_eq!(set(&mut update, "new"), Err(MetadataError::OutcomeUnknown));
    }
}
