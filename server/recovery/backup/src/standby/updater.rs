//! Keeps a mirror up to date: copies new log, copies the newest backup, and removes the data that they replace.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use tidemill_core::ids::PartitionId;
use tidemill_journal::Identity;

use super::base::{Base, EntryId, best};
use super::download::Download;
use super::log::{LogCopy, Stop};
use super::mirror::{State, local};
use super::{Mirror, PRIMARY_SILENCE_MS};
use crate::archive::{Archive, ClockError, find_missing, list_documents, unneeded_log};
use crate::collect::unused_chunks;
use crate::completed::{complete_objects, read_listed};
use crate::deletion::remove;
use crate::histories::{histories, latest_cluster};
use crate::limits::MARK_DELAY_MS_MAX;
use crate::manifest::{Complete, Order, read};
use crate::overview::ids;
use crate::{BackupError, BackupId, Mark, Store, time_text};

/// Brokers finish copying a new backup at different times. They keep the previous one, so that they have one in common.
const BASE_COUNT: usize = 2;
/// How often the backups are listed.
const BACKUP_POLL_MS: i64 = 5000;
/// The delay before another attempt to copy a backup that was unusable.
const RETRY_MS: i64 = 60_000;
/// A partition whose archive is this far behind the others is reported.
pub(super) const STALLED_MS: i64 = 60_000;
/// Free disk space that a promotion needs in addition to the restored data.
const DISK_RESERVE_BYTES: u64 = 256 << 20;

/// A complete backup in the source store.
struct Offered {
    /// The modification time of its `complete` object. It changes if the ID is reused.
    changed_ms: i64,
    cluster_id: u64,
    order: Order,
    began_ms: i64,
    /// When and why it could not be copied.
    failure: Option<(i64, String)>,
}

/// The only writer of a mirror.
pub struct Updater {
    mirror: Arc<Mirror>,
    offered: BTreeMap<BackupId, Offered>,
    listed_ms: Option<i64>,
    /// The cluster with the latest state in the source store, or the description of a fork. An empty mirror needs it.
    latest_cluster: Result<Option<u64>, String>,
    /// The clock errors that the mirror has copied from the source store.
    clock_errors: Vec<ClockError>,
    /// The mark up to which the documents are copied, and the index and the error of a corrupt one.
    documents: Option<(Mark, Option<(u64, String)>)>,
    download: Option<Download>,
    /// When the marks were last read, and the latest time in them.
    last_marks: Option<(i64, i64)>,
    /// The ends that the last update could not continue. One listing can miss pieces that the primary is merging, so a
    /// gap is reported only when it is found twice.
    gaps: Vec<EntryId>,
    has_garbage: bool,
}

/// The inputs and results of one update.
struct Round<'a> {
    source: &'a Store,
    now_ms: i64,
    state: State,
    problems: Vec<String>,
    has_more_log: bool,
}

impl Round<'_> {
    /// A later time comes from a wrong clock. It must not become a recovery point, because those never decrease.
    fn plausible_ms(&self) -> i64 {
        self.now_ms.saturating_add(MARK_DELAY_MS_MAX)
    }
}

/// Whether a log that ends at `end` has everything that a mark refers to. Each term starts with an entry, so a mark of
/// a later term belongs to another log if its index is not higher, as after a forced recovery.
fn reaches(end: EntryId, mark: &Mark) -> bool {
    mark.index <= end.index && mark.term <= end.term
}

impl Updater {
    /// Continues from the mirror's durable state.
    pub fn new(mirror: Arc<Mirror>) -> Self {
        let (offered, gaps) = (BTreeMap::new(), Vec::new());
        Self {
            mirror,
            offered,
            listed_ms: None,
            latest_cluster: Ok(None),
            clock_errors: Vec::new(),
            documents: None,
            download: None,
            last_marks: None,
            gaps,
            has_garbage: true,
        }
    }

    /// Copies a bounded amount of new data. Returns whether more is waiting. `free_bytes` is the free space of the
    /// mirror's disk.
    ///
    /// # Errors
    /// The store or the disk fails, which the mirror's status also reports, or the mirror is stopped.
    pub fn update(&mut self, source: &Store, now_ms: i64, free_bytes: u64) -> Result<bool, BackupError> {
        let state = self.mirror.state();
        let mut round = Round { source, now_ms, state, problems: Vec::new(), has_more_log: false };
        let needed_bytes = best(&round.state.bases).map_or(0, |base| base.backup_bytes + base.log_bytes);
        let needed_bytes = needed_bytes + DISK_RESERVE_BYTES;
        let has_space = free_bytes >= needed_bytes;
        if !has_space {
            round.problems.push(format!(
                "no more log is copied, because a promotion needs {} MiB of free disk space; enlarge the disk, or \
                 create a backup on the primary, which replaces the older log",
                needed_bytes >> 20
            ));
        }
        let has_new_base = self.run(&mut round, has_space).inspect_err(|error| self.report_failure(error))?;
        self.describe_backups(&mut round);
        let mut report = self.mirror.report();
        if has_space && !round.has_more_log && !has_new_base {
            report.synchronized_ms = Some(now_ms);
        }
        report.pending_bytes = self.download.as_ref().map_or(0, Download::pending_bytes);
        (report.is_store_reachable, report.problems) = (true, round.problems);
        Ok(round.has_more_log || has_new_base || self.download.is_some())
    }

    /// Reports an error in the mirror's status until the next update.
    pub fn report_failure(&self, error: &BackupError) {
        let mut report = self.mirror.report();
        report.is_store_reachable = error.is_local();
        report.problems = vec![error.to_string()];
    }

    /// Returns whether a backup was added.
    fn run(&mut self, round: &mut Round<'_>, has_space: bool) -> Result<bool, BackupError> {
        // A directory that is not mounted would otherwise look like the store of a primary that has stopped.
        round.source.require_prepared()?;
        if has_space {
            let copied = self.copy_log(round);
            self.mirror.commit(&round.state)?;
            copied?;
        }
        self.list_backups(round)?;
        if self.download.is_none() {
            self.start_download(round)?;
        }
        self.remove_old(&mut round.state, if has_space { BASE_COUNT } else { 1 })?;
        self.continue_download(round)
    }

    fn copy_log(&mut self, round: &mut Round<'_>) -> Result<(), BackupError> {
        let Some(cluster) = round.state.bases.first().map(|base| base.cluster_id) else { return Ok(()) };
        // The marks are read before the pieces are listed, so the listings have all pieces that they refer to.
        let marks = Archive::read_marks(round.source, cluster)?;
        round.problems.extend(marks.corrupt_marks.iter().map(ToString::to_string));
        for error in marks.clock_errors.iter().filter(|error| !self.clock_errors.contains(error)) {
            self.mirror.change(|store| store.put(&error.object(cluster), &[]))?;
        }
        self.clock_errors.clone_from(&marks.clock_errors);
        let (marked_ms, plausible_ms) = (marks.latest_mark_ms(), round.plausible_ms());
        if marked_ms > Some(plausible_ms) {
            round
                .problems
                .push("the primary's clock is ahead of this broker's clock; correct one of them".to_owned());
        }
        self.note_activity(round, marked_ms.map(|ms| if ms > plausible_ms { round.now_ms } else { ms }));
        // A primary that has failed may have uploaded pieces after its last marks.
        let is_silent =
            round.state.primary_active_ms.is_none_or(|ms| round.now_ms - ms >= PRIMARY_SILENCE_MS);
        self.copy_documents(round, cluster, marks.mark(PartitionId::CATALOG))?;
        let corrupt = self.documents.iter().filter_map(|(_, problem)| problem.as_ref());
        round.problems.extend(corrupt.map(|(_, error)| format!("{error}; create a backup on the primary")));
        let earlier_gaps = std::mem::take(&mut self.gaps);
        // The log of partition 1 can add partitions.
        let next = |bases: &[Base], after: Bound<PartitionId>| {
            bases
                .iter()
                .filter_map(|base| base.ends.range((after, Bound::Unbounded)).next())
                .map(|(id, _)| *id)
                .min()
        };
        let mut after = Bound::Unbounded;
        while let Some(partition) = next(&round.state.bases, after) {
            after = Bound::Excluded(partition);
            let mark = marks.mark(partition).filter(|mark| mark.covered_ms <= plausible_ms);
            let is_done = self.copy_partition(
                round,
                Identity { cluster, partition: partition.get() },
                mark,
                is_silent,
            )?;
            let newest = round.state.bases.last().and_then(|base| Some((base, base.ends.get(&partition)?)));
            let Some((base, end)) = newest.filter(|(_, end)| is_done && end.deleted_ms.is_none()) else {
                continue;
            };
            let covered_ms = end.covered_ms.max(base.began_ms);
            if mark.is_some_and(|mark| !reaches(end.entry, mark)) {
                self.gaps.push(end.entry);
                round.problems.extend(earlier_gaps.contains(&end.entry).then(|| {
                    format!(
                        "the archived log of partition {partition} has a gap after entry {}; create a backup on the \
                         primary",
                        end.entry.index
                    )
                }));
            } else if round.state.primary_active_ms.unwrap_or(round.now_ms) - covered_ms > STALLED_MS {
                round.problems.push(format!(
                    "the primary has not archived the log of partition {partition} since {}; check that it runs with \
                     --backup-log, and see `tidemill sinks` there",
                    time_text(covered_ms)
                ));
            }
        }
        Ok(())
    }

    /// Copies the changes of documents that a mark of partition 1 covers.
    fn copy_documents(
        &mut self,
        round: &mut Round<'_>,
        cluster: u64,
        mark: Option<&Mark>,
    ) -> Result<(), BackupError> {
        let Some(mark) =
            mark.filter(|mark| self.documents.as_ref().is_none_or(|(copied, _)| copied != *mark))
        else {
            return Ok(());
        };
        let cut_index = |base: &Base| {
            let complete = read::<Complete>(self.mirror.store(), &base.id.object("complete")).ok()??;
            Some(complete.needs_log_after(PartitionId::CATALOG))
        };
        // A leader writes no index below that of its last mark, but a forced recovery can shorten the log.
        let start = self
            .documents
            .as_ref()
            .filter(|(copied, _)| copied.term == mark.term)
            .map(|(copied, _)| copied.index);
        let start = start.or_else(|| round.state.bases.iter().filter_map(cut_index).min()).unwrap_or(0);
        let (_, present) = local(list_documents(self.mirror.store(), cluster, start))?;
        let mut problem = self.documents.as_ref().and_then(|(_, problem)| problem.clone());
        let (listed, _) = list_documents(round.source, cluster, start)?;
        let since_ms = round.state.bases.last().map_or(0, |base| base.began_ms);
        if let Some((index, error)) = find_missing(&listed, Some(mark), start..=u64::MAX, since_ms) {
            problem = Some((index, error.to_string()));
        }
        for document in listed.iter().filter(|it| !present.has(&it.object)) {
            match BackupError::of_object(round.source.get(&document.object))? {
                Ok(Some(record)) => {
                    self.mirror.count_download(record.len());
                    self.mirror.change(|store| store.put(&document.object, &record))?;
                }
                // A later backup has replaced it.
                Ok(None) => {}
                Err(error) => problem = Some((document.index, error.to_string())),
            }
        }
        let is_needed =
            |(index, _): &(u64, String)| round.state.bases.last().and_then(cut_index) <= Some(*index);
        self.documents = Some((*mark, problem.filter(is_needed)));
        Ok(())
    }

    /// Marks that have changed were written after the previous read. That holds even if the primary's clock is behind.
    fn note_activity(&mut self, round: &mut Round<'_>, marked_ms: Option<i64>) {
        let Some(marked_ms) = marked_ms else { return };
        let previous = self.last_marks.replace((round.now_ms, marked_ms));
        let observed_ms =
            previous.filter(|(_, before_ms)| *before_ms < marked_ms).map(|(read_ms, _)| read_ms);
        round.state.primary_active_ms = round.state.primary_active_ms.max(observed_ms).max(Some(marked_ms));
    }

    /// Returns whether everything that continues the partition's log was copied.
    fn copy_partition(
        &self,
        round: &mut Round<'_>,
        identity: Identity,
        mark: Option<&Mark>,
        is_silent: bool,
    ) -> Result<bool, BackupError> {
        let (plausible_ms, clock_errors) = (round.plausible_ms(), &self.clock_errors[..]);
        let (bases, partition) = (&mut round.state.bases, PartitionId::of(identity.partition));
        let mut ends: Vec<EntryId> =
            bases.iter().filter_map(|base| Some(base.ends.get(&partition)?.entry)).collect();
        ends.dedup();
        ends.retain(|end| is_silent || mark.is_none_or(|mark| !reaches(*end, mark)));
        let (copy, mut is_done) = (
            LogCopy { source: round.source, mirror: &self.mirror, identity, plausible_ms, clock_errors },
            true,
        );
        let newest = bases.last().and_then(|base| base.ends.get(&partition)).map(|end| end.entry);
        for end in ends {
            match copy.extend(bases, end) {
                Ok(Stop::End) => {}
                Ok(Stop::Unfinished) => (round.has_more_log, is_done) = (true, false),
                // A later backup has replaced the corrupt piece.
                Err(BackupError::Corrupt { .. }) if Some(end) != newest => {}
                Err(error @ BackupError::Corrupt { .. }) => {
                    round.problems.push(format!("{error}; create a backup on the primary"));
                    is_done = false;
                }
                Err(error) => return Err(error),
            }
        }
        for end in bases.iter_mut().filter_map(|base| base.ends.get_mut(&partition)) {
            if let Some(mark) = mark.filter(|mark| reaches(end.entry, mark)) {
                end.covered_ms = end.covered_ms.max(mark.covered_ms);
            }
        }
        Ok(is_done)
    }

    fn list_backups(&mut self, round: &Round<'_>) -> Result<(), BackupError> {
        let is_recent = self.listed_ms.is_some_and(|ms| (0..BACKUP_POLL_MS).contains(&(round.now_ms - ms)));
        if is_recent && !self.offered.is_empty() {
            return Ok(());
        }
        let listing = round.source.list("backups")?;
        let backups = read_listed(round.source, &listing)?;
        let changed: BTreeMap<BackupId, i64> =
            complete_objects(&listing).map(|(id, it)| (id, it.changed_ms)).collect();
        let mut offered = BTreeMap::new();
        for (id, complete) in &backups {
            let (Ok(complete), changed_ms) = (complete, changed[id]) else { continue };
            let failure =
                self.offered.remove(id).filter(|it| it.changed_ms == changed_ms).and_then(|it| it.failure);
            let (cluster_id, order, began_ms) = (complete.cluster_id, complete.order(), complete.began_ms);
            offered.insert(*id, Offered { changed_ms, cluster_id, order, began_ms, failure });
        }
        if round.state.bases.is_empty() {
            self.latest_cluster = latest_cluster(round.source, &histories(&listing, &backups))?;
        }
        (self.offered, self.listed_ms) = (offered, Some(round.now_ms));
        Ok(())
    }

    /// The backups of the followed cluster that are newer than those of the mirror. A mirror without backups follows the
    /// cluster with the latest state.
    fn newer(&self, round: &Round<'_>) -> impl Iterator<Item = (&BackupId, &Offered)> + use<'_> {
        let newest = round.state.bases.last();
        let cluster_id = newest.map(|base| base.cluster_id).or(self.latest_cluster.clone().ok().flatten());
        let own = newest
            .and_then(|base| read::<Complete>(self.mirror.store(), &base.id.object("complete")).ok()?);
        let (order, began_ms) = (own.map(|complete| complete.order()), newest.map(|base| base.began_ms));
        self.offered.iter().filter(move |(_, offered)| {
            // Only the time is known if the mirror's description of its backup is corrupt.
            let is_newer = order.map_or(Some(offered.began_ms) > began_ms, |order| offered.order > order);
            Some(offered.cluster_id) == cluster_id && is_newer
        })
    }

    /// Starts to copy the newest usable backup. The first backup determines the cluster that the mirror follows.
    fn start_download(&mut self, round: &Round<'_>) -> Result<(), BackupError> {
        let bases = &round.state.bases;
        let usable = self.newer(round).filter(|(_, offered)| {
            offered.began_ms <= round.plausible_ms()
                && offered.failure.as_ref().is_none_or(|(ms, _)| round.now_ms - ms >= RETRY_MS)
        });
        let Some((&id, _)) = usable.max_by_key(|(_, offered)| offered.order) else { return Ok(()) };
        let started = if bases.iter().any(|base| base.id == id) {
            Err(BackupError::Unusable(
                "an earlier backup had the same ID; create one with a new ID".to_owned(),
            ))
        } else {
            self.has_garbage = true;
            Download::start(round.source, &self.mirror, id)
        };
        self.download = self.unless_unusable(id, round.now_ms, started)?;
        Ok(())
    }

    fn continue_download(&mut self, round: &mut Round<'_>) -> Result<bool, BackupError> {
        let Some(download) = &mut self.download else { return Ok(false) };
        let (id, stepped) = (download.base.id, download.step(round.source, &self.mirror));
        let is_complete = self.unless_unusable(id, round.now_ms, stepped)?;
        let ended = self.download.take_if(|_| is_complete != Some(false));
        let Some(download) = ended.filter(|_| is_complete == Some(true)) else { return Ok(false) };
        round.state.bases.push(download.base);
        self.mirror.commit(&round.state)?;
        tracing::info!(backup = id.get(), "copied a backup to the mirror");
        Ok(true)
    }

    /// A backup that is corrupt, or was deleted meanwhile, must not stop the mirror.
    fn unless_unusable<T>(
        &mut self,
        id: BackupId,
        now_ms: i64,
        result: Result<T, BackupError>,
    ) -> Result<Option<T>, BackupError> {
        match result {
            Err(error @ (BackupError::Corrupt { .. } | BackupError::Unusable(_))) => {
                self.offered.entry(id).and_modify(|it| it.failure = Some((now_ms, error.to_string())));
                self.listed_ms = None;
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Removes the oldest backups beyond `count`, except for the newest one and the one with the latest recovery point.
    fn remove_old(&mut self, state: &mut State, count: usize) -> Result<(), BackupError> {
        while state.bases.len() > count {
            let (needed, older) =
                (best(&state.bases).map(|base| base.id), &state.bases[..state.bases.len() - 1]);
            let Some(at) = older.iter().position(|base| Some(base.id) != needed) else { break };
            state.bases.remove(at);
            self.has_garbage = true;
        }
        self.mirror.commit(state)?;
        if !self.has_garbage {
            return Ok(());
        }
        let used = || state.bases.iter().chain(self.download.iter().map(|download| &download.base));
        self.mirror.change(|store| {
            let mut unused = ids(store)?;
            unused.retain(|id, _| used().all(|base| base.id != *id));
            remove(store, &unused)
        })?;
        self.mirror.change(|store| store.remove_all(unused_chunks(store)?.0))?;
        self.mirror.change(|store| store.remove_all(unneeded_log(store)?))?;
        self.has_garbage = false;
        Ok(())
    }

    fn describe_backups(&self, round: &mut Round<'_>) {
        if self.offered.is_empty() {
            round
                .problems
                .push("the store has no backup; run `tidemill backup create` on the primary".to_owned());
        }
        match self.newer(round).max_by_key(|(_, offered)| offered.order) {
            Some((id, Offered { failure: Some((_, reason)), .. })) => {
                round.problems.push(format!("cannot copy backup {id}: {reason}"));
            }
            Some((id, newest)) if newest.began_ms > round.plausible_ms() => round.problems.push(format!(
                "backup {id} is dated {}, which is in the future; check the clocks, and create a backup on the primary",
                time_text(newest.began_ms)
            )),
            _ => {}
        }
        let Some(own) = round.state.bases.last() else {
            let advice = "delete the backups of the clusters that the standby must not follow";
            round.problems.extend(self.latest_cluster.as_ref().err().map(|fork| format!("{fork}; {advice}")));
            return;
        };
        // A primary that has outlasted another cluster is still the one to follow.
        let active_ms = round.state.primary_active_ms.unwrap_or(0).max(own.began_ms);
        let foreign =
            self.offered.iter().rfind(|(_, it)| it.cluster_id != own.cluster_id && it.began_ms > active_ms);
        if let Some((id, _)) = foreign {
            round.problems.push(format!(
                "backup {id} belongs to another cluster, which may have replaced the primary; to follow that cluster, \
                 restart this broker with an empty data directory"
            ));
        }
    }
}
