//! Named entries of cluster-wide state, which the log of partition 1 stores. Every broker has a copy in its [`Catalog`].
//!
//! A change is a compare-and-swap on the revision of one entry. The writer repeats its command until its own copy shows
//! another revision, so it needs no response and reads its own writes.
//!
//! [`Catalog`]: crate::Catalog

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidemill_core::level::Level;
use tidemill_core::time::Clock;
use tidemill_record::frame::encoded;
use tidemill_record::limits::METADATA_ENTRY_BYTES_MAX;
use tidemill_record::value::MetadataValue;

use crate::ClusterView;

/// How long a change waits for a leader and for its commit.
const CHANGE_NS_MAX: u64 = 8_000_000_000;
/// The time after which a command is sent again, because it may have been lost.
pub const METADATA_RESEND_INTERVAL: Duration = Duration::from_millis(250);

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

    pub(crate) fn values(&self) -> impl Iterator<Item = MetadataValue<'_>> {
        let entries = self.entries.iter();
        entries.map(|(name, (revision, content))| MetadataValue { name, revision: *revision as i64, content })
    }
}

/// Why an entry was not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// The change is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Brokers of an earlier release could not read the change.
    #[error("this change needs the formats of release 0.4; run `tidemill cluster upgrade --finish`")]
    UpgradeUnfinished,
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

    /// Replaces an entry with the result of `change`, which is called again if another writer was first. An empty result
    /// deletes the entry. On success, this broker's copy has the change.
    ///
    /// # Errors
    /// `change` fails, or partition 1 has no quorum.
    pub fn update(
        &self,
        name: &str,
        mut change: impl FnMut(&Metadata) -> Result<String, String>,
    ) -> Result<(), MetadataError> {
        if self.view.level().get() < Level::RELEASE_0_4 {
            return Err(MetadataError::UpgradeUnfinished);
        }
        let (catalog, deadline_ns) = (self.view.catalog(), self.clock.monotonic_ns() + CHANGE_NS_MAX);
        // The revision that the last command expected, and its content.
        let mut sent: Option<(u64, String)> = None;
        loop {
            let metadata = catalog.metadata();
            let (revision, current) = (metadata.revision_of(name), metadata.get(name).unwrap_or_default());
            if sent.take_if(|(expected, _)| *expected != revision).is_some_and(|(_, it)| it == current) {
                return Ok(());
            }
            if self.clock.monotonic_ns() >= deadline_ns {
                return Err(if sent.is_some() {
                    MetadataError::OutcomeUnknown
                } else {
                    MetadataError::Unavailable
                });
            }
            if catalog.is_confirmed() && self.view.live_leaders().contains_key(&1) {
                let content = sent.take().map_or_else(|| change(&metadata), |(_, content)| Ok(content))?;
                if content == current {
                    return Ok(());
                }
                if name.len() + content.len() > METADATA_ENTRY_BYTES_MAX {
                    return Err(format!("'{name}' would exceed {METADATA_ENTRY_BYTES_MAX} bytes").into());
                }
                (self.submit)(metadata.put_command(name, &content));
                sent = Some((revision, content));
            }
            if !catalog.watch_metadata(metadata.revision(), METADATA_RESEND_INTERVAL) {
                return Err(if sent.is_some() {
                    MetadataError::OutcomeUnknown
                } else {
                    MetadataError::Unavailable
                });
            }
        }
    }
}
