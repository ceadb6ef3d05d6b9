//! Distributes the rows of a draft among the archive, the recent instances and the tables of `open.db`.
//!
//! All rows of an instance are in one of the three. An instance that leaves memory never returns to it.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use tidemill_record::JobIntent;

use super::{SELECTIONS, Store};
use crate::archive::Selection;
use crate::document::{Document, Documents};
use crate::draft::{Draft, Stored};
use crate::limits::RECENT_INSTANCE_BYTES_MAX;
use crate::list_items;
use crate::recent::{Recent, Update};
use crate::sampling::Level;
use crate::tables::Instance;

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
    /// Writes the rows of a draft. Returns the changes to the recent instances, which must be published with them. The
    /// instances that `erased` selects are evicted.
    pub(super) fn write_rows(
        &mut self,
        draft: &mut Draft,
        recent: &Recent,
        erased: Option<&Selection>,
    ) -> rusqlite::Result<Update> {
        let key_max = self.marks.key_max;
        draft.write_items(&Stored { connection: &self.running, recent, key_max })?;
        let new = draft.instances.0.keys().copied().filter(|key| *key > key_max);
        let ended = draft.ended.iter().map(|ended| ended.instance).filter(|key| *key > 0);
        let mut changed: Documents = new.chain(ended).map(|key| (key, Box::default())).collect();
        draft.move_rows(&mut changed, recent);
        let mut update = Update { changed, ..Update::default() };
        self.archive_ended(draft, &mut update, recent)?;
        draft.write_rows(&Stored { connection: &self.running, recent, key_max })?;
        let mut evicted = self.choose_evicted(draft, &update, recent);
        if let Some(erased) = erased {
            let all =
                recent.documents().chain(update.changed.iter().map(|(key, changes)| (*key, &**changes)));
            evicted.extend(
                all.filter(|(key, it)| erased.has_document(it) && !update.removed.contains(key))
                    .map(|(key, _)| key),
            );
        }
        self.evict(&Vec::from_iter(evicted), &mut update, recent).map(|()| update)
    }

    fn archive_ended(
        &mut self,
        draft: &mut Draft,
        update: &mut Update,
        recent: &Recent,
    ) -> rusqlite::Result<()> {
        let migrated = self.migrated(&draft.ended)?;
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
            // No backfill will correct the steps that have ended in the gap.
            if self.marks.unsure_key.is_some_and(|unsure| ended.instance <= unsure) {
                document.remove_open_steps();
            }
            if ended.level != Level::Full {
                self.marks.sampled_until = self.marks.sampled_until.max(ended.time_ms + 1);
                self.marks.sampled_before_loss =
                    self.marks.sampled_before_loss.map(|it| it.max(ended.time_ms + 1));
                document = Document { instances: document.instances, ..Document::default() };
            }
            if ended.level != Level::Counts && !is_archived {
                self.archive_instance(ended.position, document)?;
            }
        }
        Ok(())
    }

    /// The memory for recent instances. After a gap in the log, SQL statements repair the running instances.
    fn recent_bytes_max(&self) -> usize {
        if self.marks.unsure_key.is_none() { self.history.settings.sizes().recent_bytes } else { 0 }
    }

    /// Evicts a slice of the instances that are too old or exceed the memory. Returns whether there were any.
    pub(super) fn evict_oldest(&mut self) -> rusqlite::Result<bool> {
        let (sizes, gate, now_ns, bytes_max) =
            (self.history.settings.sizes(), Arc::clone(&self.gate), self.now_ns(), self.recent_bytes_max());
        let time_ns = sizes.recent_time.as_nanos() as u64;
        let slice = |recent: &Recent, age_ns: u64| {
            let mut bytes = 0;
            let is_due = |key: &i64| {
                let residence = recent.residence(*key).expect("the instance is recent");
                let is_due = bytes < sizes.slice.1
                    && (now_ns >= residence.since_ns + age_ns || recent.bytes() - bytes > bytes_max);
                bytes += residence.bytes;
                is_due
            };
            Vec::from_iter(recent.documents().map(|(key, _)| key).take(sizes.slice.0).take_while(is_due))
        };
        if slice(&gate.recent(), time_ns).is_empty() {
            return Ok(false);
        }
        self.write()?;
        let (mut update, recent) = (Update::default(), gate.recent());
        // Instances that are nearly due fill the slice.
        self.evict(&slice(&recent, time_ns - time_ns / 100), &mut update, &recent)?;
        drop(recent);
        self.publish_with(update).map(|()| true)
    }

    /// The instances that cannot stay in memory: unusual and large ones, and then the oldest ones.
    fn choose_evicted(&self, draft: &Draft, update: &Update, recent: &Recent) -> BTreeSet<i64> {
        let size = |key: i64| recent.residence(key).map_or(0, |residence| residence.bytes);
        // If the limit has shrunk, the excess is evicted in slices.
        let bytes_max = match self.recent_bytes_max() {
            0 => 0,
            limit => limit.max(recent.bytes().saturating_sub(self.history.settings.buffer_bytes() / 4)),
        };
        let mut bytes = recent.bytes() - update.removed.iter().map(|key| size(*key)).sum::<usize>();
        let (mut evicted, mut new) = (BTreeSet::new(), Vec::new());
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
        let ended: HashSet<i64> = update.removed.iter().copied().collect();
        for (key, _) in recent.documents().filter(|(key, _)| !ended.contains(key)) {
            if bytes <= bytes_max {
                break;
            }
            if evicted.insert(key) {
                bytes -= size(key);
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

    /// Moves instances to the tables.
    fn evict(&self, keys: &[i64], update: &mut Update, recent: &Recent) -> rusqlite::Result<()> {
        keys.chunks(self.history.settings.sizes().slice.0).try_for_each(|keys| {
            Document::store(
                &Vec::from_iter(keys.iter().map(|key| take_document(*key, update, recent))),
                &self.running,
            )
        })
    }
}
