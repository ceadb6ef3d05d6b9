//! Distributes the rows of a draft among the archive, the recent instances and the tables of `open.db`.
//!
//! All rows of an instance are in one of the three. An instance that leaves memory never returns to it.

use std::collections::HashSet;

use tidemill_record::JobIntent;

use super::{Durability, SELECTIONS, Store, redo};
use crate::archive::{Chunk, Selection};
use crate::document::{Document, Documents};
use crate::draft::{Draft, Stored};
use crate::limits::{RECENT_INSTANCE_BYTES_MAX, RECENT_TIME_MAX};
use crate::list_items;
use crate::recent::{Recent, Residence, Update};
use crate::sampling::Level;
use crate::tables::Instance;

/// The number of instances that one write evicts because of their age, so that searches do not wait long for it.
const AGED_PER_WRITE_MAX: usize = 4096;

/// Whether these changes move an instance to `open.db`. Searches for incidents, failed jobs and stuck instances read only
/// that file, where they have indexes.
fn needs_indexes(key: i64, changes: &Document, draft: &Draft) -> bool {
    !changes.incidents.is_empty()
        || changes
            .instances
            .iter()
            .any(|instance: &Instance| instance.incidents > 0 || !instance.is_running())
        || changes.jobs.iter().any(|job| job.state == JobIntent::Failed as i64)
        || draft.stuck.contains_key(&key)
}

/// Takes the changes of an instance, and combines them with its rows in memory.
fn take_document(key: i64, update: &mut Update, recent: &Recent) -> Document {
    let changes = update.changed.remove(&key).map(|changes| *changes).unwrap_or_default();
    let Some(previous) = recent.document(key) else { return changes };
    update.removed.push(key);
    let mut document = previous.clone();
    document.merge(changes);
    document
}

impl Store {
    /// Writes the rows of a draft in the open transaction. Returns the changes to the recent instances, which must be
    /// applied with the commit. A write that archives too much for the redo log becomes a synced one.
    pub(super) fn write_rows(
        &mut self,
        draft: &mut Draft,
        recent: &Recent,
        durability: &mut Durability,
    ) -> rusqlite::Result<Update> {
        let key_max = self.marks.key_max;
        draft.write_items(
            &Stored { connection: &self.running, recent, key_max },
            self.has_current_formats(),
        )?;
        let new = draft.instances.0.keys().copied().filter(|key| *key > key_max);
        let ended = draft.ended.iter().map(|ended| ended.instance).filter(|key| *key > 0);
        let mut changed: Documents = new.chain(ended).map(|key| (key, Box::default())).collect();
        draft.move_rows(&mut changed, recent);
        let mut update = Update { changed, ..Update::default() };
        self.archive_ended(draft, &mut update, recent, durability)?;
        draft.write_rows(&Stored { connection: &self.running, recent, key_max })?;
        let evicted = self.choose_evicted(draft, &update, recent);
        self.log_update(evicted, update, recent)
    }

    fn archive_ended(
        &mut self,
        draft: &mut Draft,
        update: &mut Update,
        recent: &Recent,
        durability: &mut Durability,
    ) -> rusqlite::Result<()> {
        let (migrated, mut unsynced) = (self.migrated(&draft.ended)?, Chunk::of_all_tables());
        let mut unsynced_bytes = 0;
        for ended in draft.ended.drain(..) {
            let mut document = take_document(ended.instance, update, recent);
            let is_archived = ended.position < self.marks.archive_from
                || migrated.contains(&ended.decisions.first().map_or(ended.instance, |row| row.key));
            document.decisions.extend(ended.decisions);
            if (1..=self.marks.key_max).contains(&ended.instance) && !recent.contains(ended.instance) {
                if ended.level == Level::Full {
                    document.load(&self.running, &SELECTIONS, ended.instance)?;
                    list_items::apply_stored(&mut document, &self.running, ended.instance)?;
                }
                self.delete_instance(ended.instance)?;
            }
            if ended.level != Level::Full {
                self.marks.sampled_until = self.marks.sampled_until.max(ended.time_ms + 1);
                document = Document { instances: document.instances, ..Document::default() };
            }
            if ended.level != Level::Counts && !is_archived {
                self.archive.append(&document, ended.position, ended.time_ms, self.segment_bytes())?;
                if *durability == Durability::Deferred {
                    unsynced_bytes += document.memory_bytes();
                    if unsynced_bytes <= self.history.settings.buffer_bytes() {
                        document.append_to(ended.position, &mut unsynced);
                    } else {
                        (*durability, unsynced) = (Durability::Synced, Chunk::of_all_tables());
                    }
                }
            }
        }
        redo::append_archived(&self.running, &unsynced)
    }

    /// The memory for recent instances. After a gap in the log, SQL statements repair the running instances.
    fn recent_bytes_max(&self) -> usize {
        if self.has_current_formats() && self.marks.unsure_key.is_none() {
            self.history.settings.recent_bytes()
        } else {
            0
        }
    }

    fn is_aged(&self, residence: &Residence) -> bool {
        u128::from(self.history.clock.monotonic_ns().saturating_sub(residence.since_ns))
            >= RECENT_TIME_MAX.as_nanos()
    }

    /// Whether the next write will evict an instance even if the log is idle.
    pub(super) fn is_eviction_due(&self) -> bool {
        let recent = self.gate.recent();
        let oldest = recent.documents().next().and_then(|(key, _)| recent.residence(key));
        oldest.is_some_and(|oldest| self.is_aged(oldest) || recent.bytes() > self.recent_bytes_max())
    }

    /// The instances that cannot stay in memory: unusual and large ones, and then the oldest ones.
    fn choose_evicted(&self, draft: &Draft, update: &Update, recent: &Recent) -> HashSet<i64> {
        let size = |key: i64| recent.residence(key).map_or(0, |residence| residence.bytes);
        let bytes_max = self.recent_bytes_max();
        let mut bytes = recent.bytes() - update.removed.iter().map(|key| size(*key)).sum::<usize>();
        let (mut evicted, mut new) = (HashSet::new(), Vec::new());
        for (key, changes) in &update.changed {
            let (residence, changed_bytes) = (recent.residence(*key), changes.memory_bytes());
            let written_bytes = residence.map_or(0, |residence| residence.written_bytes) + changed_bytes;
            if written_bytes > RECENT_INSTANCE_BYTES_MAX || needs_indexes(*key, changes, draft) {
                evicted.insert(*key);
                bytes -= size(*key);
            } else if residence.is_none() {
                new.push((*key, changed_bytes));
                bytes += changed_bytes;
            }
        }
        let (ended, mut aged_count): (HashSet<i64>, usize) = (update.removed.iter().copied().collect(), 0);
        for (key, _) in recent.documents().filter(|(key, _)| !ended.contains(key)) {
            let residence = recent.residence(key).expect("the instance is recent");
            if bytes.max(self.recent_log.bytes_from(residence.first_entry)) <= bytes_max {
                aged_count += 1;
                if aged_count > AGED_PER_WRITE_MAX || !self.is_aged(residence) {
                    break;
                }
            }
            if evicted.insert(key) {
                bytes -= residence.bytes;
            }
        }
        new.sort_unstable();
        for (key, changed_bytes) in new {
            if bytes > bytes_max {
                evicted.insert(key);
                bytes -= changed_bytes;
            }
        }
        evicted
    }

    /// Moves the evicted instances to the tables, and writes the remaining changes to the redo log.
    fn log_update(
        &mut self,
        evicted: HashSet<i64>,
        mut update: Update,
        recent: &Recent,
    ) -> rusqlite::Result<Update> {
        let mut evicted = Vec::from_iter(evicted);
        evicted.sort_unstable();
        for keys in evicted.chunks(AGED_PER_WRITE_MAX) {
            let documents: Vec<Document> =
                keys.iter().map(|key| take_document(*key, &mut update, recent)).collect();
            Document::store(&documents, &self.running)?;
        }
        let mut changed: Vec<(i64, &Document)> =
            update.changed.iter().map(|(key, changes)| (*key, &**changes)).collect();
        changed.sort_unstable_by_key(|(key, _)| *key);
        update.removed.sort_unstable();
        // Keys and entries increase together, so the oldest remaining instance has the oldest entry that is needed.
        let oldest = recent.documents().find(|(key, _)| update.removed.binary_search(key).is_err());
        let first_entry =
            oldest.and_then(|(key, _)| recent.residence(key)).map(|residence| residence.first_entry);
        self.recent_log.truncate(&self.running, first_entry.unwrap_or(i64::MAX))?;
        self.recent_log.append(
            &self.running,
            &changed,
            if first_entry.is_some() { &update.removed } else { &[] },
        )?;
        Ok(update)
    }

    /// Moves the selected recent instances to the tables, and rewrites the redo log so that it has only the remaining ones.
    /// It must be called in a transaction, and the result must be applied with the commit.
    pub(super) fn rewrite_recent(
        &mut self,
        evicted: &Selection,
        recent: &Recent,
    ) -> rusqlite::Result<Update> {
        let (mut update, first_entry) = (Update::default(), self.recent_log.last_number + 1);
        self.recent_log.truncate(&self.running, first_entry)?;
        for page in recent.pages() {
            let (selected, kept): (Vec<_>, Vec<_>) =
                page.documents().partition(|(_, document)| evicted.has_document(document));
            let documents: Vec<Document> =
                selected.iter().map(|(key, _)| take_document(*key, &mut update, recent)).collect();
            Document::store(&documents, &self.running)?;
            self.recent_log.append(&self.running, &kept, &[])?;
        }
        update.restarted_log = Some(first_entry);
        Ok(update)
    }
}
