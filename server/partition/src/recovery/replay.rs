//! Reads the log at startup. Collects its terms and last index for Raft, and applies committed entries to the tables.

use std::collections::VecDeque;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::{Index, PartitionId, Term};
use tidemill_core::limits::UNCOMMITTED_ENTRY_COUNT_MAX;
use tidemill_engine::{ApplyError, Engine};
use tidemill_journal::{Journal, ReadError, RecoveryReport};
use tidemill_raft::{
    Chain, Configuration, ConfigurationChange, CorruptRange, EntryId, EntryKind, EntryMeta, Log, MemberSet,
};
use tidemill_record::compact::Expander;

use super::covered_log::CoveredLog;
use crate::log::{entry_id, meta_of, saved_bytes};
use crate::membership::{changed, take_configuration};
use crate::snapshot::{SnapshotMeta, Snapshots};
use crate::spill::BlockingSpill;
use crate::state_machine::UndeliveredJobs;

/// The number of entries whose chain values Raft caches. It exceeds the limit on uncommitted entries.
const RECENT_ENTRY_COUNT: usize = 2 * UNCOMMITTED_ENTRY_COUNT_MAX;

/// The result of reading the log.
pub(super) struct Replayed {
    pub(super) log: Log,
    /// As of the last entry that was applied.
    pub(super) configuration: Configuration,
    /// The configuration changes after that entry.
    pub(super) changes: VecDeque<(u64, ConfigurationChange)>,
    /// The term and the survivors of the last failover entry that was applied.
    pub(super) failover: Option<(Term, MemberSet)>,
    pub(super) applied: u64,
    pub(super) entry_count: u64,
    /// The size of the entries after the snapshot.
    pub(super) bytes: u64,
    pub(super) undelivered: UndeliveredJobs,
    pub(super) damages: Vec<CorruptRange>,
}

/// Where reading the log begins.
pub(super) struct ReplayStart {
    /// Raft's view of the log starts after this entry. It is the older snapshot's entry if possible, so that slightly
    /// lagging replicas are served from the log.
    pub(super) base: EntryId,
    /// The last entry that the loaded snapshot includes.
    pub(super) snapshot: EntryId,
    /// The Raft configuration as of that entry.
    configuration: Configuration,
}

impl ReplayStart {
    /// Starts from the loaded snapshot, or from the `origin` of the log if there is none.
    pub(super) fn find(
        (snapshots, loaded): (&Snapshots, Option<&SnapshotMeta>),
        journal: &Journal,
        origin: EntryId,
        initial_members: Configuration,
    ) -> Result<Self, String> {
        let Some(loaded) = loaded else {
            return Ok(Self { base: origin, snapshot: origin, configuration: initial_members });
        };
        let configuration = take_configuration(&loaded.configuration)
            .ok_or("the snapshot's Raft configuration has an unknown format")?;
        let snapshot = entry_id(loaded.log_position());
        let first = journal.first_index().get();
        let older = snapshots.covered().map_or(origin, entry_id);
        let base = if older.index.get() + 1 >= first { older } else { snapshot };
        Ok(Self { base, snapshot, configuration })
    }
}

/// Logs all corrupt ranges, and returns the first and last index of those after the snapshot of entry `applied`.
pub(super) fn corrupt_ranges_after(
    report: &RecoveryReport,
    applied: u64,
    partition: PartitionId,
) -> Vec<(u64, u64)> {
    let mut damages = Vec::new();
    for range in &report.damaged {
        let first = range.first_index.max(applied + 1);
        let is_needed = first <= range.last_index;
        let what = if is_needed {
            "it will be repaired from the other replicas"
        } else {
            "a snapshot covers these entries"
        };
        tracing::error!(partition = partition.get(), "the journal is corrupt: {range}; {what}");
        if is_needed {
            damages.push((first, range.last_index));
        }
    }
    damages
}

/// Adds placeholders for corrupt entries to Raft's log. The chain value of the last one is not known yet.
fn push_corrupt(log: &mut Log, first: u64, last: u64) -> CorruptRange {
    for index in first..=last {
        let (term, none) = (log.last_term(), Chain::new(0));
        let index = Index::new(index);
        let kind = EntryKind::Normal;
        log.push(&EntryMeta { index, term, chain_before: none, chain: none, length: 0, kind });
    }
    CorruptRange { first: Index::new(first), last: Index::new(last), chain_of_last: Chain::new(0) }
}

/// Reads the log from `start` and applies entries up to `committed`. Effects up to `settled` were already released.
pub(super) fn replay(
    (engine, spill): (&mut Engine, &mut BlockingSpill<'_>),
    journal: &Journal,
    partition: PartitionId,
    start: &ReplayStart,
    (committed, settled): (u64, u64),
    damages: &[(u64, u64)],
) -> Result<Replayed, Fatal> {
    let reason = |what: String| format!("partition {partition}: cannot replay the log: {what}");
    let failed = |what: String| Fatal::new(ExitCode::Replay, reason(what));
    let unreadable = |error: ReadError| Fatal::new(error.exit_code(), reason(error.to_string()));
    let loaded = start.snapshot.index.get();
    let mut replayed = Replayed {
        log: Log::new(start.base, RECENT_ENTRY_COUNT),
        configuration: start.configuration,
        changes: VecDeque::new(),
        failover: None,
        applied: loaded,
        entry_count: 0,
        bytes: 0,
        undelivered: UndeliveredJobs::new(settled),
        damages: Vec::new(),
    };
    let recent = journal.last_index().get().saturating_sub(RECENT_ENTRY_COUNT as u64);
    let mut covered = CoveredLog::new(&journal.handle(), loaded.min(settled).min(recent));
    let mut reader = journal.handle().log_reader();
    let mut expander = Expander::default();
    reader.seek_index(start.base.index.get() + 1).map_err(unreadable)?;
    loop {
        let at = reader.next_index();
        if let Some((first, last)) = damages.iter().copied().find(|(first, _)| *first == at) {
            replayed.damages.push(push_corrupt(&mut replayed.log, first, last));
            reader.seek_index(last + 1).map_err(unreadable)?;
            continue;
        }
        let entry = match reader.next() {
            Ok(Some(entry)) => entry,
            Ok(None) => break,
            Err(error) if at <= loaded => {
                // The snapshot covers this entry. Only other replicas could need it.
                tracing::error!(
                    partition = partition.get(),
                    "{error}; using the log from entry {loaded} onward"
                );
                reader.seek_index(loaded + 1).map_err(unreadable)?;
                replayed.log = Log::new(start.snapshot, RECENT_ENTRY_COUNT);
                continue;
            }
            Err(error) => return Err(unreadable(error)),
        };
        let (index, meta) = (entry.header.index, meta_of(&entry.header));
        if let Some(damage) = replayed.damages.last_mut().filter(|damage| damage.last.next() == meta.index) {
            damage.chain_of_last = meta.chain_before;
        }
        replayed.log.push(&meta);
        let records = expander.expand(entry.records());
        if index <= loaded {
            replayed.undelivered.note(index, records);
            if covered.skip(&mut replayed.log) {
                reader.seek_index(replayed.log.last().get() + 1).map_err(unreadable)?;
            }
            continue;
        }
        replayed.bytes +=
            u64::from(meta.length) + saved_bytes(entry.payload(), entry.header.record_count) as u64;
        if meta.kind == EntryKind::Configuration {
            let change = ConfigurationChange::decode(entry.payload());
            let change = change
                .ok_or_else(|| failed(format!("entry {index} contains an unknown configuration change")))?;
            if index <= committed {
                replayed.configuration = changed(replayed.configuration, &change);
                replayed.failover = change.survivors().map(|it| (meta.term, it)).or(replayed.failover);
            } else {
                replayed.changes.push_back((index, change));
            }
        }
        if index <= committed {
            let mut applied = engine.apply(index, records);
            while let Err(ApplyError::Missing(rows)) = &applied {
                let back = spill.thaw(&mut engine.spilling(), rows);
                back.map_err(|error| failed(format!("entry {index}: {error}")))?;
                applied = engine.apply(index, records);
            }
            applied.map_err(|error| failed(format!("entry {index}: {error}")))?;
            engine.release(index);
            spill.shrink(engine.spilling());
            replayed.undelivered.note(index, records);
            replayed.applied = index;
            replayed.entry_count += 1;
        }
    }
    Ok(replayed)
}
