//! The commands of operators as changes of the sinks' entries. Nothing here blocks, so the simulator runs it too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use tidemill_cluster::{Metadata, MetadataError};
use tidemill_core::ids::BrokerId;
use tidemill_sinks::limits::SINK_PAUSE_MAX;

use crate::limits::EXPORTER_COUNT_MAX;
use crate::state::{Entries, Entry, SINKS_ENTRY, decode, encode, prune_tombstones};

/// A command for an exporter.
#[derive(Clone, Debug)]
pub enum SinkCommand {
    /// Adds it with this validated definition, or replaces one that was inherited from another cluster.
    Add(Value),
    /// Replaces its definition with a validated one, unless that has changed meanwhile. It keeps its positions.
    Change {
        /// The current definition.
        from: Value,
        /// The new one.
        to: Value,
    },
    /// Removes it, and forgets its positions.
    Remove,
    /// Pauses it for a limited time.
    Pause(Duration),
    /// Lets it skip records instead of applying backpressure.
    Skip,
    /// Undoes `Pause` and `Skip`, and lets an inherited sink export.
    Resume,
}

/// The broker that executes a command.
#[derive(Clone, Copy)]
pub struct Author<'a> {
    /// Its ID.
    pub broker: BrokerId,
    /// The ID of its cluster.
    pub cluster_id: u64,
    /// Its wall clock, in epoch milliseconds.
    pub now_ms: i64,
    /// The `[sinks.NAME]` tables of its configuration file.
    pub configured: &'a BTreeMap<String, Value>,
}

/// One command, across the attempts of its compare-and-swap.
pub struct SinkChange {
    name: String,
    command: SinkCommand,
    /// The entry that the last attempt has tried to store.
    attempted: Option<Entry>,
}

pub(crate) fn check_count(count: usize) -> Result<(), String> {
    if count > EXPORTER_COUNT_MAX {
        Err(format!("at most {EXPORTER_COUNT_MAX} sinks can be defined"))
    } else {
        Ok(())
    }
}

/// The committed entries. Until there are any, `unimported` returns those that brokers of release 0.3 have exchanged.
pub(crate) fn entries_in(
    metadata: &Metadata,
    cluster_id: u64,
    unimported: impl FnOnce() -> Result<Entries, MetadataError>,
) -> Result<Entries, MetadataError> {
    let Some(text) = metadata.get(SINKS_ENTRY) else {
        let mut entries = unimported()?;
        entries.values_mut().for_each(|entry| entry.cluster_id = cluster_id);
        return Ok(entries);
    };
    Ok(decode(text)?)
}

impl SinkChange {
    /// A command for the sink `name`.
    pub fn new(name: &str, command: SinkCommand) -> Self {
        Self { name: name.to_owned(), command, attempted: None }
    }

    /// The new content of the metadata entry. While it does not exist, `unimported` returns the entries of release 0.3.
    ///
    /// # Errors
    /// The command is invalid for the current entries.
    pub fn content(
        &mut self,
        metadata: &Metadata,
        author: Author<'_>,
        unimported: impl FnOnce() -> Result<Entries, MetadataError>,
    ) -> Result<String, MetadataError> {
        let mut entries = entries_in(metadata, author.cluster_id, unimported)?;
        if !self.is_applied(&entries)? {
            let entry = self.changed_entry(&entries, author)?;
            self.attempted = Some(entry.clone());
            entries.insert(self.name.clone(), entry);
            prune_tombstones(&mut entries, |entry| entry);
        }
        Ok(encode(&entries))
    }

    /// Whether the last attempt was committed, although other changes have followed it.
    fn is_applied(&self, entries: &Entries) -> Result<bool, MetadataError> {
        let Some((attempted, current)) = self.attempted.as_ref().zip(entries.get(&self.name)) else {
            return Ok(false);
        };
        match self.command {
            // Another operator has removed the sink, before or after this attempt.
            SinkCommand::Add(_)
                if current.generation > attempted.generation && current.definition.is_none() =>
            {
                Err(MetadataError::OutcomeUnknown)
            }
            SinkCommand::Add(_) | SinkCommand::Change { .. } => {
                Ok((current.generation, &current.definition) == (attempted.generation, &attempted.definition))
            }
            SinkCommand::Remove => Ok(current.generation >= attempted.generation),
            SinkCommand::Pause(_) | SinkCommand::Skip | SinkCommand::Resume => Ok(current == attempted),
        }
    }

    /// The sink's entry after the command.
    fn changed_entry(&self, entries: &Entries, author: Author<'_>) -> Result<Entry, String> {
        let (name, Author { broker, cluster_id, configured, .. }) = (&self.name, author);
        let old = entries.get(name).cloned().unwrap_or_default();
        // The version must increase even if another broker's clock is ahead.
        let now_ms = author.now_ms.max(old.version.0 + 1);
        let is_configured = configured.contains_key(name);
        let exists = is_configured || old.definition.is_some();
        let entry = match &self.command {
            SinkCommand::Add(_) if is_configured || (exists && !old.is_inherited_by(cluster_id)) => {
                return Err(format!("sink '{name}' already exists"));
            }
            SinkCommand::Add(definition) => {
                let defined = entries.iter().filter(|(_, it)| it.definition.is_some()).map(|(name, _)| name);
                check_count(BTreeSet::from_iter(defined.chain(configured.keys()).chain([name])).len())?;
                let definition = Some(definition.clone());
                Entry { generation: now_ms, definition, cluster_id, ..Entry::default() }
            }
            _ if !exists && old.stand_in().is_none() => return Err(format!("sink '{name}' does not exist")),
            SinkCommand::Change { from, .. } if old.definition.as_ref() != Some(from) => {
                return Err(format!("sink '{name}' was changed at the same time; try again"));
            }
            SinkCommand::Change { to, .. } => Entry { definition: Some(to.clone()), ..old },
            SinkCommand::Remove => Entry { generation: now_ms, ..Entry::default() },
            SinkCommand::Pause(time) => {
                Entry { paused_until_ms: now_ms + (*time).min(SINK_PAUSE_MAX).as_millis() as i64, ..old }
            }
            SinkCommand::Skip => Entry { skips: true, ..old },
            SinkCommand::Resume => Entry { paused_until_ms: 0, skips: false, cluster_id, ..old },
        };
        Ok(Entry { version: (now_ms, broker.node()), ..entry })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidemill_record::value::MetadataValue;

    use super::*;

    fn apply(change: &mut SinkChange, content: &str, now_ms: i64) -> Result<String, MetadataError> {
        let metadata = Metadata::new(1, [MetadataValue { name: SINKS_ENTRY, revision: 1, content }]);
        let author = Author { broker: BrokerId(0), cluster_id: 7, now_ms, configured: &BTreeMap::new() };
        change.content(&metadata, author, || unreachable!("the entry exists"))
    }

    fn add(name: &str) -> SinkChange {
        SinkChange::new(name, SinkCommand::Add(json!({"type": "file"})))
    }

    #[test]
    fn a_committed_command_is_not_repeated_after_a_later_change() {
        let (mut first, remove) = (add("a"), || SinkChange::new("a", SinkCommand::Remove));
        let added = apply(&mut first, "{}", 10).unwrap();
        let skipping = apply(&mut SinkChange::new("a", SinkCommand::Skip), &added, 20).unwrap();
        let both = apply(&mut add("b"), &skipping, 30).unwrap();
        assert_eq!(apply(&mut first, &both, 40).as_ref(), Ok(&both));

        let mut removal = remove();
        let removed = apply(&mut removal, &both, 50).unwrap();
        assert_eq!(apply(&mut first, &removed, 60), Err(MetadataError::OutcomeUnknown));
        assert!(matches!(apply(&mut remove(), &removed, 60), Err(MetadataError::Invalid(_))));
        let replaced = apply(&mut add("a"), &removed, 70).unwrap();
        assert_eq!(apply(&mut removal, &replaced, 80).as_ref(), Ok(&replaced), "the new sink stays");
    }

    #[test]
    fn a_command_that_lost_to_another_is_repeated() {
        let mut change = add("a");
        apply(&mut change, "{}", 10).unwrap();
        let other = apply(&mut add("b"), "{}", 10).unwrap();
        assert_eq!(decode(&apply(&mut change, &other, 20).unwrap()).unwrap().len(), 2);
        let same = apply(&mut add("a"), &other, 15).unwrap();
        assert_eq!(apply(&mut change, &same, 30), Err("sink 'a' already exists".to_owned().into()));
    }
}
