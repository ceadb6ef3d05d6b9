//! Inspects the replica of a stopped broker without modifying it, and orders a forced recovery. The order is a single
//! durable write to the hard state file, which the next startup carries out (`recovery/mod.rs`).

use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::{BrokerId, Index, Term};
use tidemill_core::io::{DurableMethod, Files, Token};
use tidemill_core::{Cause, ContextError};
use tidemill_journal::{Identity, Journal, Options, Reader};
use tidemill_raft::{
    Configuration, ConfigurationChange, EntryKind, HardState, MemberSet, NodeId, next_generation,
};
use tidemill_record::compact;

use super::ReplicaError::{self, Storage, UnknownFormat};
use super::voting::Findings;
use crate::consensus::hard_state_file::{Found, HardStateFile, StoredState, read_hard_state};
use crate::log::meta_of;
use crate::membership::replica_state::{ReplicaState, ReplicaStatus};
use crate::membership::{changed, take_configuration};
use crate::snapshot::newest_on_disk;

/// The replica of a partition on one disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaSurvey {
    /// The partition's number.
    pub partition: u32,
    /// The replica's membership state.
    pub state: ReplicaState,
    /// The term of its last entry.
    pub last_term: u64,
    /// The index of its last entry, or 0 if it has none.
    pub last_index: u64,
    /// The highest index that is known to be committed.
    pub committed: u64,
    /// When the last record was written, epoch ms.
    pub written_ms: Option<i64>,
    /// The sets of voters, each of which needs a majority. There are several if a change was in progress.
    pub quorums: Vec<Vec<BrokerId>>,
    /// All brokers that may have a copy.
    pub members: Vec<BrokerId>,
    /// Descriptions of corrupt ranges that are followed by intact entries.
    pub damage: Vec<String>,
    /// Whether it was restored from a backup and still waits for the other members.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_seed: bool,
    /// Whether its log was once longer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_short: bool,
}

/// A replica whose broker is not running.
pub struct StoppedReplica<'a> {
    /// Its disk.
    pub files: Arc<dyn Files>,
    /// The partition's directory.
    pub directory: &'a Path,
    /// Its cluster and partition.
    pub identity: Identity,
    /// The initial configuration of the group.
    pub initial_members: Configuration,
    /// See [`crate::ConsensusSettings::committed_term`].
    pub committed_term: u64,
}

pub(super) fn brokers(set: &MemberSet) -> Vec<BrokerId> {
    set.iter().filter_map(NodeId::broker).collect()
}

impl ReplicaSurvey {
    fn note_configuration(&mut self, configuration: &Configuration) {
        for voters in [&configuration.voters, &configuration.outgoing] {
            let voters = brokers(voters);
            if !voters.is_empty() && !self.quorums.contains(&voters) {
                self.quorums.push(voters);
            }
        }
        let all = [configuration.voters, configuration.outgoing, configuration.learners];
        self.members.extend(all.iter().flat_map(brokers));
        self.members.sort_unstable();
        self.members.dedup();
    }
}

impl StoppedReplica<'_> {
    fn context<E: Into<Cause>>(&self, what: &str) -> impl Fn(E) -> ReplicaError {
        move |error| {
            Storage(ContextError::new(format_args!("partition {}: {what}", self.identity.partition), error))
        }
    }

    /// Reads the hard state, the header of the newest snapshot, and the log after that snapshot.
    ///
    /// # Errors
    /// The disk cannot be read.
    pub fn survey(&self) -> Result<ReplicaSurvey, ReplicaError> {
        let vote = read_hard_state(&*self.files, self.directory, self.identity);
        let vote = vote.map_err(self.context("cannot read the Raft state"))?;
        let is_seed = matches!(vote, Found::State(vote) if vote.status.is_seed());
        let (state, known) = match vote {
            Found::State(vote) => (vote.status.state, vote.committed.get()),
            Found::Lost => (ReplicaState::Amnesiac, 0),
            Found::Absent | Found::Nothing => (ReplicaState::Fresh, 0),
        };
        let snapshot = newest_on_disk(&*self.files, &self.directory.join("snapshots"), self.identity);
        let snapshot = snapshot.map_err(self.context("cannot read the snapshots"))?;
        let mut survey =
            ReplicaSurvey { partition: self.identity.partition, state, is_seed, ..ReplicaSurvey::default() };
        let mut configuration = self.initial_members;
        if let Some(meta) = &snapshot {
            configuration = take_configuration(&meta.configuration)
                .ok_or(UnknownFormat("the snapshot's Raft configuration has an unknown format"))?;
            (survey.last_term, survey.last_index) = (meta.term, meta.index);
            survey.written_ms = Some(meta.time_ms).filter(|ms| *ms > 0);
        }
        let mut options = Options::new(self.identity, Token::new(0, 0));
        options.repairable = true;
        let log_directory = self.directory.join("journal");
        let recovered = match &snapshot {
            Some(meta) => {
                Journal::recover_after_snapshot(&*self.files, &log_directory, &options, meta.log_position())
            }
            None => Journal::recover(&*self.files, &log_directory, &options),
        };
        let recovered = recovered.map_err(self.context("cannot read the log"))?;
        let start = survey.last_index;
        let (last_term, committed_term) = (survey.last_term.max(recovered.last.term), self.committed_term);
        let findings =
            Findings { found: &vote, report: &recovered.report, snapshot: start, last_term, committed_term };
        survey.is_short = recovered.last.index < start || findings.loss().is_some();
        survey.damage = recovered.report.damaged.iter().map(ToString::to_string).collect();
        survey.committed = known.max(start);
        if recovered.last.index > start && survey.damage.is_empty() {
            let reader = recovered.handle(Arc::clone(&self.files), &log_directory, &options).log_reader();
            self.read_remaining_log(reader, configuration, &mut survey)?;
        } else {
            survey.note_configuration(&configuration);
        }
        survey.committed = survey.committed.min(survey.last_index);
        if survey.state == ReplicaState::Fresh && survey.last_index > 0 {
            survey.state = ReplicaState::Amnesiac;
        }
        Ok(survey)
    }

    /// Reads the rest of the log. Records the configuration as of the last entry that is known to be committed, and
    /// after each later change.
    fn read_remaining_log(
        &self,
        mut reader: Reader,
        mut configuration: Configuration,
        survey: &mut ReplicaSurvey,
    ) -> Result<(), ReplicaError> {
        reader.seek_index(survey.last_index + 1).map_err(self.context("cannot read the log"))?;
        let mut is_noted = false;
        while let Some(entry) = reader.next().map_err(self.context("cannot read the log"))? {
            if entry.header.index > survey.committed && !std::mem::replace(&mut is_noted, true) {
                survey.note_configuration(&configuration);
            }
            if meta_of(&entry.header).kind == EntryKind::Configuration {
                let change = ConfigurationChange::decode(entry.payload());
                configuration = changed(
                    configuration,
                    &change.ok_or(UnknownFormat("the log contains an unknown configuration change"))?,
                );
                if is_noted {
                    survey.note_configuration(&configuration);
                }
            }
            survey.written_ms = compact::first_timestamp(entry.records()).or(survey.written_ms);
            (survey.last_term, survey.last_index) = (entry.header.term, entry.header.index);
        }
        if !is_noted {
            survey.note_configuration(&configuration);
        }
        Ok(())
    }

    /// Orders a replica that has just been restored on `broker` to start a group of `members` with its log. Brokers
    /// count from 0. With other members it becomes their seed (`membership/seed.rs`).
    ///
    /// # Errors
    /// The disk failed.
    pub fn order_restored(&self, broker: BrokerId, members: &[BrokerId]) -> Result<(), ReplicaError> {
        assert!(members.contains(&broker), "the restored broker must be a member");
        let seed = (members.len() > 1).then(|| NodeId::of(broker));
        self.order(&self.survey()?, seed)
    }

    /// Orders an empty replica to join an existing group. It never bootstraps one, whatever its peers report.
    ///
    /// # Errors
    /// The disk failed.
    pub fn order_rejoin(&self) -> Result<(), ReplicaError> {
        let (mut file, found) = self.open_vote()?;
        assert!(!matches!(found, Found::State(_)), "the replica must have no hard state");
        let status = ReplicaStatus::new(ReplicaState::Amnesiac, 0);
        file.establish(&*self.files, status).map_err(self.context("cannot write the Raft state"))
    }

    fn open_vote(&self) -> Result<(HardStateFile, Found), ReplicaError> {
        let token = Token::new(0, 1 << Options::TOKEN_BITS);
        let method = DurableMethod::WriteThenSync;
        let opened = HardStateFile::open(&*self.files, self.directory, self.identity, method, token);
        opened.map_err(self.context("cannot open the Raft state"))
    }

    /// Orders the replica to continue as the only voter, with its own log. Idempotent.
    ///
    /// # Errors
    /// The disk failed.
    pub fn order_force(&self, survey: &ReplicaSurvey) -> Result<(), ReplicaError> {
        self.order(survey, None)
    }

    fn order(&self, survey: &ReplicaSurvey, seed: Option<NodeId>) -> Result<(), ReplicaError> {
        assert!(
            survey.partition == self.identity.partition && survey.last_index > 0,
            "the survey must show a non-empty log of this partition"
        );
        let (mut file, _) = self.open_vote()?;
        let known = file.latest();
        if known.status.state == ReplicaState::Forced && !known.status.is_seed() {
            return Ok(());
        }
        let mut status = ReplicaStatus::new(ReplicaState::Forced, known.status.incarnation);
        if let Some(node) = seed {
            status.initial_members.insert(node, status.incarnation);
        }
        let term = next_generation(known.state.term.max(Term::new(survey.last_term)));
        let vote = StoredState {
            state: HardState { term, vote: NodeId::NONE },
            committed: Index::new(survey.committed),
            status,
            ..known
        };
        file.replace(&*self.files, vote).map_err(self.context("cannot write the Raft state"))
    }
}
