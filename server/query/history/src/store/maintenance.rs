//! Schedules the work between two batches of the log.
//!
//! Work on the databases runs on the sink's thread, in slices. Work that writes files is a *job* on another thread. One job runs
//! at a time, and searches see its result when the sink's thread has applied and published it. Groups are merged beside that.

use std::sync::Arc;

use rusqlite::Result;

use super::job::Job;
use super::{SECOND_NS, Store};
use crate::age_slots::Series;
use crate::archive::{ColumnFile, DAY_MS, Format, Group, Writer};
use crate::database;
use crate::document::Document;
use crate::limits::DELETIONS_WAITING_MAX;

/// A block that is not full is written after this time.
const BLOCK_TIME_NS: u64 = 600 * SECOND_NS;
/// The delay before a large group is merged again, or a failed merge is repeated.
const GROUP_DELAY_NS: u64 = 600 * SECOND_NS;
/// This often, the existence and the length of this many segments are checked.
const FILE_CHECK: (u64, usize) = (10 * SECOND_NS, 1024);
/// The pause between two slices of evictions while records arrive. After a burst, they would otherwise take a whole core.
const EVICTION_PAUSE_NS: u64 = SECOND_NS / 10;
/// An idle history stores its idle time this often.
const IDLE_CHECKPOINT_MS: i64 = 3_600_000;
/// `open.db` keeps this many bytes of free pages, and an eighth of its size.
const FREE_BYTES_KEPT: u64 = 4 << 20;

/// Applies the result of a job. It must not publish, because it can run in the middle of a write.
pub type Completion = Box<dyn FnOnce(&mut Store) -> Result<()> + Send>;

/// Times are monotonic ns.
#[derive(Default)]
pub struct Schedule {
    /// When retention and the other periodic steps are due.
    pub periodic_ns: u64,
    /// The time up to which the marks include the idle time.
    pub idle_ns: u64,
    /// No group of each level is merged before this.
    groups_ns: [u64; 2],
    check_ns: u64,
    evicted_ns: Option<u64>,
    next_checked: usize,
    is_shrinking: bool,
    /// When the next pass over the series of running rows is due, and the series that the current one has reached.
    pub slots_ns: u64,
    series: Option<Series>,
    /// Whether the last job has appended blocks. Other jobs take turns with those.
    has_appended: bool,
}

impl Store {
    pub(super) fn start_job<T: Send + 'static>(
        &mut self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
        apply: impl FnOnce(&mut Self, T) -> Result<()> + Send + 'static,
    ) -> Result<()> {
        assert!(self.job.is_none(), "one job runs at a time");
        let completion = |result| Box::new(move |store: &mut Self| apply(store, result)) as Completion;
        self.job = Some(Job::start(self.history.settings.is_inline, |_| work().map(completion))?);
        Ok(())
    }

    /// Waits for the running job, if there is one.
    pub(super) fn finish_job(&mut self) -> Result<()> {
        self.job.take().map_or(Ok(()), |job| job.wait()?(self))
    }

    pub(super) fn writer(&self) -> Result<Writer> {
        // After a gap, the targets of rollups may be missing.
        let definitions = self.marks.unsure_key.is_none().then(|| self.definitions.commit()).transpose()?;
        Ok(Writer { files: self.files.clone(), sizes: self.history.settings.sizes(), definitions })
    }

    /// Adds an instance to the tail. It waits for the disk only if the tail has used up its memory.
    pub(super) fn archive_instance(&mut self, position: i64, document: Document) -> Result<()> {
        let sizes = self.history.settings.sizes();
        self.archive.tail.push(position, document, (sizes.block_rows, sizes.block_bytes), self.now_ns());
        while self.archive.tail.bytes() > sizes.tail_bytes && (self.job.is_some() || self.start_append()?) {
            self.finish_job()?;
        }
        Ok(())
    }

    /// Writes all of the tail, and waits for that.
    pub(super) fn write_tail(&mut self) -> Result<()> {
        self.archive.tail.close_if(|_, _| true);
        self.finish_job()?;
        self.start_append()?;
        self.finish_job()
    }

    /// Returns `false` if no page is closed.
    fn start_append(&mut self) -> Result<bool> {
        let (pages, count) = (self.archive.tail.closed().to_vec(), self.archive.tail.closed().len());
        if count == 0 {
            return Ok(false);
        }
        let (writer, last, number) =
            (self.writer()?, self.archive.segments.last().cloned(), self.archive.next_number);
        let mut known = std::mem::take(&mut self.known_values);
        let append = move || {
            let path = last.as_ref().map_or_else(|| writer.files.ended(), |last| last.path(&writer.files));
            writer
                .files
                .watch(&path, writer.append(last.as_deref(), number, &pages, &mut known))
                .map(|changed| (changed, known))
        };
        self.start_job(append, move |store, (changed, known)| {
            changed.into_iter().for_each(|summary| store.archive.put(summary));
            store.archive.tail.remove(count);
            store.known_values = known;
            Ok(())
        })?;
        Ok(true)
    }

    /// Publishes a full draft, and waits for the disk if that is far behind.
    pub(super) fn limit_memory(&mut self) -> Result<()> {
        if self.projector.is_full(self.history.settings.buffer_bytes()) {
            self.write()?;
        }
        let sizes = self.history.settings.sizes();
        while self.dirty_bytes() > 4 * sizes.page_bytes + sizes.recent_bytes
            || self.erasures.waiting_count() > DELETIONS_WAITING_MAX
        {
            self.finish_job()?;
            self.write()?;
            self.erasures.due_ns = 0;
            self.step()?;
        }
        Ok(())
    }

    /// Does a slice of work. Returns whether more is running or due.
    pub(super) fn step(&mut self) -> Result<bool> {
        if self.job.as_ref().is_some_and(Job::is_finished) {
            self.finish_job()?;
            self.write()?;
        }
        if let Some(job) = self.grouping.take_if(|job| job.is_finished()) {
            self.finish_group(job.wait())?;
        }
        if self.job.is_none() && self.now_ns() >= self.schedule.periodic_ns {
            self.run_periodic()?;
        }
        let is_preparing = self.is_checkpoint_due();
        // Full blocks go first, because a checkpoint would have to save their instances.
        let is_prepared = is_preparing && self.prepare_checkpoint()?;
        if self.job.is_none() {
            self.schedule.has_appended = !self.schedule.has_appended && self.start_append()?;
        }
        if self.job.is_none() && is_prepared {
            self.start_checkpoint()?;
        } else if self.job.is_none() {
            // Another job would delay the checkpoint for longer than its remaining slices do.
            let has_started = !is_preparing && (self.start_erasure()? || self.start_file_check()?);
            self.schedule.has_appended = !has_started && self.start_append()?;
        }
        let has_room = !is_preparing && self.dirty_bytes() < self.history.settings.sizes().page_bytes * 3 / 4;
        let has_worked = has_room && (self.evict_when_due()? || self.shrink()? || self.append_slots()?);
        Ok(has_worked || is_preparing || self.job.is_some() || self.grouping.is_some())
    }

    fn evict_when_due(&mut self) -> Result<bool> {
        let is_recent = |time_ns: u64| self.now_ns() < time_ns + EVICTION_PAUSE_NS;
        if self.schedule.evicted_ns.is_some_and(is_recent) && is_recent(self.checkpoints.delivered_ns) {
            return Ok(false);
        }
        self.schedule.evicted_ns = self.evict_oldest()?.then(|| self.now_ns());
        Ok(self.schedule.evicted_ns.is_some())
    }

    fn run_periodic(&mut self) -> Result<()> {
        let (now_ns, before_ms) = (self.now_ns(), self.marks.idle_ms);
        self.schedule.periodic_ns = now_ns + SECOND_NS;
        self.marks.idle_ms +=
            ((now_ns - std::mem::replace(&mut self.schedule.idle_ns, now_ns)) / 1_000_000) as i64;
        self.checkpoints.is_wanted |=
            before_ms / IDLE_CHECKPOINT_MS != self.marks.idle_ms / IDLE_CHECKPOINT_MS;
        let today = self.marks.last_ms.div_euclid(DAY_MS);
        self.archive.tail.close_if(|day, since_ns| day != today || now_ns >= since_ns + BLOCK_TIME_NS);
        if self.archive.tail.pages.is_empty() {
            self.known_values = Default::default();
        }
        self.expire()?;
        self.schedule.is_shrinking = true;
        self.start_group()
    }

    /// Returns a slice of free pages to the file system, and whether there were too many.
    fn shrink(&mut self) -> Result<bool> {
        self.schedule.is_shrinking = self.schedule.is_shrinking
            && database::free_bytes(&self.running)?
                > FREE_BYTES_KEPT + database::used_bytes(&self.running)? / 8;
        if self.schedule.is_shrinking {
            self.running.pragma(
                None,
                "incremental_vacuum",
                self.history.settings.sizes().slice.0 as i64,
                |_| Ok(()),
            )?;
            self.running.commit()?;
        }
        Ok(self.schedule.is_shrinking)
    }

    /// Appends a slice of [age slots](crate::age_slots). Returns whether the pass continues.
    fn append_slots(&mut self) -> Result<bool> {
        let (sizes, now_ns, mut has_appended) = (self.history.settings.sizes(), self.now_ns(), false);
        let mut next = self.schedule.series.take();
        if next.is_none() && now_ns >= self.schedule.slots_ns {
            self.schedule.slots_ns = now_ns + sizes.checkpoint_after.0.as_nanos() as u64;
            next = Series::default().next(&self.running, sizes.slot_rows)?;
        }
        // A slot would grow with each later eviction of an instance that started before its end.
        let oldest_ms =
            self.gate.recent().documents().find_map(|(_, it)| Some(it.instances.first()?.started));
        let until_ms = oldest_ms.unwrap_or(i64::MAX) - 1;
        for _ in 0..sizes.slice.0 {
            let Some(series) = &next else { break };
            if series.append_slot(&self.running, sizes.slot_rows, until_ms)? {
                has_appended = true;
            } else {
                next = series.next(&self.running, sizes.slot_rows)?;
            }
        }
        if has_appended {
            self.write()?;
        }
        self.schedule.series = next;
        Ok(self.schedule.series.is_some())
    }

    /// Looks for missing and short files. The first check also indexes the growing segment.
    fn start_file_check(&mut self) -> Result<bool> {
        if self.now_ns() < self.schedule.check_ns {
            return Ok(false);
        }
        let (files, gate, segments) =
            (self.files.clone(), Arc::clone(&self.gate), Arc::clone(&self.archive.segments));
        let first = Some(self.schedule.next_checked).filter(|first| *first < segments.len()).unwrap_or(0);
        (self.schedule.check_ns, self.schedule.next_checked) =
            (self.now_ns() + FILE_CHECK.0, first + FILE_CHECK.1);
        let databases = [self.running.commit()?, self.definitions.commit()?];
        let check = move || {
            if databases.iter().any(|it| it.is_suspect()) {
                gate.suspect();
            }
            for summary in segments[first..].iter().take(FILE_CHECK.1).chain(segments.last()) {
                let path = summary.path(&files);
                let lengths = match summary.format {
                    Format::Growing => summary.bytes..=u64::MAX,
                    _ => summary.bytes..=summary.bytes,
                };
                if !path.metadata().is_ok_and(|metadata| lengths.contains(&metadata.len())) {
                    files.suspect(&path);
                } else if let Some(layout) = summary.layout.clone() {
                    files.watch(&path, ColumnFile::growing(layout).index_blocks())?;
                }
            }
            Ok(())
        };
        self.start_job(check, |_, ()| Ok(())).map(|()| true)
    }

    /// Delays the merges of large groups, because further erasures would soon waste them.
    pub(super) fn delay_large_groups(&mut self) {
        self.schedule.groups_ns[1] = self.now_ns() + GROUP_DELAY_NS;
    }

    fn start_group(&mut self) -> Result<()> {
        // An obsolete file can have the name of a new one.
        if self.grouping.is_some() || !self.archive.obsolete.is_empty() {
            return Ok(());
        }
        let (size, groups) = (self.history.settings.sizes().group_size, &self.archive.groups);
        let find = |first: i64, size: i64| {
            groups
                .binary_search_by_key(&(first, -first - size), |it| (it.numbers.start, -it.numbers.end))
                .ok()
                .map(|at| &groups[at])
        };
        let levels =
            [1, size].into_iter().zip(self.schedule.groups_ns).filter(|(_, due_ns)| *due_ns <= self.now_ns());
        let mut missing = levels.flat_map(|(step, _)| {
            Group::candidates(&self.archive.segments, step * size).map(move |members| (step, members))
        });
        let next = missing.find_map(|(step, members)| {
            find(members[0].number, step * size).is_none().then_some(())?;
            let parts = members.iter().step_by(step as usize).map(|it| {
                let path = if step == 1 { it.path(&self.files) } else { find(it.number, step)?.path.clone() };
                Some((it.number..it.number + step, path))
            });
            Some((parts.collect::<Option<Vec<_>>>()?, Group::of(&self.files, members)))
        });
        drop(missing);
        let (Some((parts, group)), files) = (next, self.files.clone()) else { return Ok(()) };
        self.grouping = Some(Job::start(self.history.settings.is_inline, move |is_canceled| {
            group.build(&files, &parts, is_canceled)
        })?);
        Ok(())
    }

    fn finish_group(&mut self, result: Result<Group>) -> Result<()> {
        self.schedule.periodic_ns = 0;
        match result {
            Ok(group) => {
                let members: Option<Vec<_>> =
                    group.numbers.clone().map(|number| self.archive.get(number).cloned()).collect();
                if members.is_some_and(|members| Group::of(&self.files, &members).path == group.path) {
                    self.archive.add_group(group);
                } else {
                    self.archive.obsolete.push(group.path);
                }
            }
            Err(error) => {
                tracing::warn!(
                    partition = self.partition.get(),
                    "cannot merge the indexes of segments, so searches will be slower: {error}"
                );
                self.schedule.groups_ns = [self.now_ns() + GROUP_DELAY_NS; 2];
            }
        }
        self.write()
    }
}
