//! Opens a replica: loads its newest snapshot, recovers its journal, reads its hard state, and replays the entries that
//! are known to be committed.

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::Index;
use tidemill_core::io::{Io, IoError, Token};
use tidemill_journal::{FlushPolicy, LogPosition, Options, chain_start};
use tidemill_raft::{Boot, Chain, Configuration, EntryId, MemberSet, Raft};

use super::losses::LossFile;
use super::quarantine::DirectoryReader;
use super::replay::{ReplayStart, Replayed, corrupt_ranges_after, replay};
use super::voting::Findings;
use super::{FORCE, RESTORE};
use crate::Partition;
use crate::consensus::Consensus;
use crate::consensus::hard_state_file::{Found, StoredState};
use crate::consistency_check::ConsistencyCheck;
use crate::log::ReplicaLog;
use crate::membership::replica_state::{ReplicaState, ReplicaStatus};
use crate::membership::{JoinState, Membership};
use crate::settings::{ConsensusSettings, EmptyReplica, PartitionSettings};
use crate::snapshot::{LoadedPartition, SnapshotDriver};
use crate::spill::{BlockingSpill, Spill};
use crate::state_machine::StateMachine;

impl Partition {
    /// Recovers the replica and replays its log. A sole voter starts an election immediately. Blocking.
    ///
    /// # Errors
    /// The journal or the hard state cannot be opened or is corrupt, or the log cannot be replayed.
    pub fn open(io: &mut dyn Io, settings: PartitionSettings) -> Result<Self, Fatal> {
        let mut suspects_checkpoint = false;
        match Self::try_open(io, settings.clone(), &mut suspects_checkpoint) {
            Err(fatal) if suspects_checkpoint => {
                tracing::warn!("{fatal}; verifying the checkpoint and trying again");
                Self::try_open(io, settings, &mut suspects_checkpoint)
            }
            opened => opened,
        }
    }

    fn try_open(
        io: &mut dyn Io,
        settings: PartitionSettings,
        suspects_checkpoint: &mut bool,
    ) -> Result<Self, Fatal> {
        let saved_settings = Box::new(settings.clone());
        let PartitionSettings { engine, mut journal, consensus, helper, .. } = settings;
        // This is false for a single-replica group that may have moved, because it may have other voters now.
        let is_alone = consensus.is_alone();
        journal.repairable = !is_alone;
        let (id, identity) = (engine.partition_id, journal.identity);
        let reader = DirectoryReader {
            engine: &engine,
            directory: &settings.directory,
            journal: &journal,
            snapshots: &settings.snapshots,
            helper: &helper,
            consensus: &consensus,
            hard_state_token: Token(journal.token_base.0 | 1 << Options::TOKEN_BITS),
        };
        reader.drop_superseded(&*io.files())?;
        let LoadedPartition { mut engine, mut journal, report, mut snapshots, loaded, spill_files } =
            reader.load_partition(io)?;
        let applied = loaded.as_ref().map_or(0, |loaded| loaded.index);
        journal.ignore_damage(applied);
        let damages = corrupt_ranges_after(&report, applied, id);
        if report.buffered {
            tracing::warn!(
                partition = id.get(),
                "the filesystem does not support O_DIRECT; using buffered writes"
            );
        }
        let failed = |error: IoError| Fatal::new(ExitCode::IoFailure, format!("partition {id}: {error}"));
        let (mut hard_state, found) = reader.open_hard_state(&*io.files()).map_err(failed)?;
        let last_term = journal.last_term().get().max(loaded.as_ref().map_or(0, |loaded| loaded.term));
        // The other voters of a group may have committed entries without this one.
        let committed_term = if is_alone { consensus.committed_term } else { 0 };
        let findings =
            Findings { found: &found, report: &report, snapshot: applied, last_term, committed_term };
        let known = findings.verdict(&consensus);
        let status = known.status;
        let is_forced = status.state == ReplicaState::Forced;
        let last = journal.last_index().get();
        if consensus.if_empty == EmptyReplica::Bootstraps && last == 0 && !is_alone {
            tracing::info!(partition = id.get(), "founded");
        }
        // In a single-replica group, including a forced one, all durable entries are committed.
        let known_committed = if is_alone || is_forced { last } else { known.committed.get().min(last) };
        // Corrupt entries and all later ones are applied only after the repair. Raft still gets the full commit index,
        // because they may be configuration changes, and a replica that is missing those must not lead.
        let intact = damages.first().map_or(last, |(first, _)| first - 1);
        let committed = known_committed.min(intact).max(applied);
        let settled = known.settled.get().max(if is_alone { report.watermark } else { 0 });
        let origin = EntryId { chain: Chain::new(chain_start(identity)), ..EntryId::default() };
        let mut start =
            ReplayStart::find((&snapshots, loaded.as_ref()), &journal, origin, consensus.initial_members)
                .map_err(|what| Fatal::new(ExitCode::Damage, format!("partition {id}: {what}")))?;
        // The covered log is needed only for other replicas, and to find job activations that may not have been sent.
        let is_covered_needed = !is_alone || settled < applied;
        if !is_covered_needed || report.damaged.iter().any(|range| range.first_index <= applied) {
            start.base = start.snapshot;
        }
        let (files, cold) = (io.files(), settings.snapshots.spill_settings());
        let mut spill = BlockingSpill::new(&*files, &cold, spill_files);
        let tables = (&mut *engine, &mut spill);
        let mut replayed =
            replay(tables, &journal, id, &start, (committed, settled), &damages).inspect_err(|_| {
                // The checkpoint may have corrupt rows, or may not match the log.
                *suspects_checkpoint = snapshots.status().has_loaded_checkpoint;
                snapshots.verify_at_next_start(&*files);
            })?;
        let spill_files = spill.into_files();
        if is_forced {
            let members = MemberSet::of(&[consensus.node.get()]).expect("one");
            replayed.configuration = Configuration::of_voters(members);
        }
        let Configuration { voters, outgoing, .. } = &replayed.configuration;
        let votes_alone = voters.as_slice() == [consensus.node] && outgoing.is_empty();
        match findings.loss() {
            Some(loss) if is_alone || votes_alone => refuse_loss(&reader, &loss, last)?,
            Some(loss) => tracing::warn!(
                partition = id.get(),
                "the journal has lost entries: {loss}; this replica does not help to elect a leader that may lack them"
            ),
            None => {}
        }
        if found != Found::State(known) {
            hard_state.replace(&*files, known).map_err(failed)?;
        }
        snapshots.note_log_bytes(replayed.bytes, &journal);
        if replayed.entry_count > 0 {
            let entries = replayed.entry_count;
            tracing::info!(partition = id.get(), entries, torn_bytes = report.torn_bytes, "replayed");
        }
        journal.set_committed(Index::new(committed));
        engine.release(committed);
        let commit = Index::new(known_committed.max(committed));
        let raft = boot(&consensus, known, &replayed, (status, commit));
        let log_start =
            LogPosition { index: 0, chain: Some(chain_start(identity)), term: 0, next_position: 1 };
        let base = loaded.map_or(log_start, |loaded| loaded.log_position());
        let join = JoinState::new(id, status, &consensus);
        // The configuration may be that of an earlier entry.
        let configuration = (replayed.configuration, replayed.applied);
        let spill_token = Token(settings.snapshots.token_base.0 + (1 << Options::TOKEN_BITS));
        let spill = Spill::new(id, cold, spill_token, helper.clone(), spill_files);
        let mut partition = Self {
            id,
            spill: Box::new(spill),
            fairness: Box::default(),
            pacing: Box::default(),
            compiler: Box::default(),
            compactor: Default::default(),
            log: ReplicaLog::new(id, journal, committed, base, helper.clone()),
            consensus: Consensus::new(id, raft, consensus.tick_ns, settings.lag),
            hard_state: Box::new(hard_state),
            membership: Membership::new(id, join, consensus.target, configuration, replayed.changes),
            state: StateMachine::new(
                id,
                *engine,
                (replayed.applied, replayed.undelivered),
                (settings.stages, settings.queries),
                settings.state_bytes_max,
            ),
            snapshots: SnapshotDriver::new(id, snapshots),
            consistency: ConsistencyCheck::new(id, consensus.compare_every, settings.comparisons),
            records: settings.records.map(Box::new),
            disk_full: false,
            unfit_brokers: Vec::new(),
            loss: LossFile::read(&*files, &settings.directory),
            leaving_since_ns: None,
            closed_until_ns: 0,
            forced_at: 0,
            recovery_due_ns: 0,
            deferred_write: None,
            settings: saved_settings,
            restart_count: 0,
            has_lost_streams: false,
        };
        partition.membership.note_failover_entry(&mut partition.consensus.raft);
        partition.state.engine.defer_compilation(true);
        partition.pump(0);
        Ok(partition)
    }
}

/// Keeps the only voter of a partition from starting without entries that it has acknowledged.
fn refuse_loss(reader: &DirectoryReader<'_>, loss: &str, last: u64) -> Result<(), Fatal> {
    let (id, directory) = (reader.engine.partition_id, reader.directory.display());
    let loss = format!("the journal in {directory} has lost entries: {loss}");
    if reader.journal.flush != FlushPolicy::EveryBatch {
        tracing::error!(partition = id.get(), "{loss}; a delayed flush permits that");
        return Ok(());
    }
    let consensus = reader.consensus;
    let other = match consensus.target.as_slice() == [consensus.node] {
        true if last == 0 => "",
        true => FORCE,
        // The lost entries may have added the other voters.
        false => ", or replace this disk if other brokers have the partition",
    };
    let reason = format!("partition {id}: {loss}, and it knows no other voter; {RESTORE}{other}");
    Err(Fatal::new(ExitCode::Damage, reason))
}

/// Starts Raft from the durable state. A sole voter campaigns immediately.
fn boot(
    settings: &ConsensusSettings,
    known: StoredState,
    replayed: &Replayed,
    (status, commit): (ReplicaStatus, Index),
) -> Raft {
    let mut options = tidemill_raft::Options::new(settings.node);
    options.rank = settings.rank;
    options.election_ticks = settings.election_ticks;
    options.heartbeat_ticks = settings.heartbeat_ticks;
    options.generation_probe_ticks = settings.election_ticks;
    options.batch_proposals = true;
    options.defer_commits = true;
    options.commit_before_transfer = true;
    options.seed = settings.seed;
    options.snapshot_chunk_bytes = settings.snapshot_chunk_bytes;
    #[cfg(feature = "sabotage")]
    (options.sabotage = crate::sabotage::of_consensus());
    let counts = matches!(status.state, ReplicaState::Member | ReplicaState::Forced);
    let is_founding = status.state == ReplicaState::Member
        && settings.if_empty == EmptyReplica::Bootstraps
        && !settings.is_alone()
        && known.state == Default::default()
        && replayed.log.last() == Index::ZERO;
    let boot = Boot {
        hard_state: known.state,
        log: replayed.log.clone(),
        applied: Index::new(replayed.applied),
        commit,
        configuration: replayed.configuration,
        suspect_tail: known.suspect_tail,
        corrupt_ranges: &replayed.damages,
        amnesia: !counts || is_founding,
        incarnation: status.incarnation,
    };
    let mut raft = Raft::new(options, boot);
    raft.set_zones(&settings.zones);
    if is_founding {
        raft.bootstrap();
    }
    if let Some((term, _)) = replayed.failover.filter(|(_, survivors)| survivors.contains(settings.node)) {
        raft.complete_failover(term);
    }
    let configuration = &replayed.configuration;
    let votes_alone = configuration.voters.as_slice() == [settings.node] && !configuration.is_joint();
    // A seed campaigns only once it knows that its group is new.
    let is_unchecked_seed = status.state == ReplicaState::Forced && status.is_seed();
    if !is_unchecked_seed && (settings.is_alone() || (counts && votes_alone)) {
        raft.campaign();
    }
    raft
}
