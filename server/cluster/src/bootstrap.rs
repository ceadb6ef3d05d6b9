//! Decides which cluster an empty data directory belongs to. Until then, its broker is a *candidate* without replicas.
//!
//! A candidate joins any existing cluster that it hears of. Otherwise the initial brokers bootstrap one in two phases:
//!
//! 1. Each candidate announces a random token. When it sees those of all initial brokers, it stores their hash as its *proposal*.
//! 2. When all these candidates announce the same proposal, that becomes the cluster ID.
//!
//! A broker that has bootstrapped the cluster refuses the connections of the others, which tells them the ID. A disk
//! counts as initial if and only if it has stored that ID as a proposal, so a replacement disk never does.
//!
//! A majority is not enough, because a missing broker may have the data of an existing cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_net::gossip::MemberState;
use tidemill_net::limits::{BACK_OFF_NS_MAX, CONNECT_NS_MAX, SILENCE_NS_MAX};

use crate::{ClusterView, Distribution, Lineage, Release, SettingValues, SettingsRecord, joined};

/// How long a broker that has just started waits to hear from the others before it reports or assumes their absence.
pub const CANDIDATE_GRACE_NS: u64 = 10_000_000_000;
/// How long a sole initial member listens for the brokers of a cluster that has grown from it.
pub const CANDIDATE_LISTEN_NS: u64 = BACK_OFF_NS_MAX + 500_000_000;
/// How long a candidate listens for other clusters before it joins one that only a minority has reported.
const CHOICE_NS: u64 = 1_000_000_000;
/// The number of proposals that a candidate remembers.
const PROPOSAL_COUNT_MAX: usize = 16;

const _: () = assert!(
    CANDIDATE_GRACE_NS > SILENCE_NS_MAX + CONNECT_NS_MAX + BACK_OFF_NS_MAX,
    "a running broker is heard in time"
);

/// The facts about its cluster that a broker needs before it has the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct BootstrapRecord {
    /// Whether the cluster was bootstrapped with this directory, by release 0.4 or later.
    pub is_initial: bool,
    /// The ID of an earlier cluster that turned out to expect this broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conflict: Option<u64>,
    /// Present until the directory belongs to a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidate: Option<Candidate>,
    /// Present until the replicas of a new partition range have files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<Claim>,
    /// The identity of a cluster that was restored, promoted or upgraded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lineage: Option<Lineage>,
    /// The overrides of settings, which must apply before the catalog is known.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub overrides: SettingValues,
    /// Present once the broker has received the cluster's settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings: Option<SettingsRecord>,
    /// Whether a named job limit has hosts. It is absent until the broker has received the metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_host_limits: Option<bool>,
    /// The term of partition 1 from which the stored topics and placement are known.
    #[serde(skip_serializing_if = "is_zero")]
    pub catalog_term: u64,
    /// The topics that were discarded with a log, until the metadata store has that loss.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost_topics: Vec<String>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl BootstrapRecord {
    /// The catalog term of an isolated copy, whose placement no leader may replace.
    pub const ISOLATED_TERM: u64 = i64::MAX as u64;

    /// A term in which a partition is known to have committed an entry; 0 for none.
    pub fn committed_term(&self, partition: PartitionId) -> u64 {
        let is_known = partition == PartitionId::CATALOG && self.catalog_term != Self::ISOLATED_TERM;
        if is_known { self.catalog_term } else { 0 }
    }

    /// The record of a new directory. `random` must differ for each directory.
    pub fn of_candidate(random: u64) -> Self {
        let candidate = Candidate { token: storable(random), ..Candidate::default() };
        Self { candidate: Some(candidate), ..Self::default() }
    }

    /// The record of a directory that has just bootstrapped a cluster, and may therefore create its initial replicas.
    pub fn of_initial_member() -> Self {
        let claim = Claim { first_partition: 1, token: 0, is_granted: true };
        Self { is_initial: true, claim: Some(claim), ..Self::default() }
    }
}

/// A disk's claim to be the first one that its broker uses for a partition range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Claim {
    /// The first partition of the range.
    pub first_partition: u32,
    /// A random number, by which the disk recognizes its claim in the metadata store.
    pub token: u64,
    /// Whether the claim is committed.
    pub is_granted: bool,
}

/// The durable state of a candidate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Candidate {
    token: u64,
    /// The oldest one first.
    proposals: Vec<u64>,
}

impl Candidate {
    /// Whether it has taken part in a bootstrap, which other brokers may have completed.
    pub fn has_proposed(&self) -> bool {
        !self.proposals.is_empty()
    }
}

/// The state that a candidate announces through gossip.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Announcement {
    /// Its token; 0 if it must not bootstrap a cluster.
    pub token: u64,
    /// Its last proposal; 0 for none.
    pub proposal: u64,
}

/// The next step of a candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Wait, for this reason.
    Wait(String),
    /// Store this state, and then announce it.
    Propose(Candidate),
    /// Create the initial replicas of the cluster with this ID.
    Bootstrap(u64),
    /// Join the existing cluster with this ID.
    Join(u64),
}

/// A random number that is not 0 and fits in a TOML integer.
pub fn storable(random: u64) -> u64 {
    (random >> 1).max(1)
}

impl ClusterView {
    /// The running peers (from 0), each with its announcement if it is a candidate.
    pub fn announcements(&self) -> BTreeMap<BrokerId, Option<Announcement>> {
        let peers = self.locked();
        let alive = peers.iter().filter(|peer| peer.member.state == MemberState::Alive);
        alive.map(|peer| (peer.broker, Release::of(&peer.member).candidate)).collect()
    }
}

/// A candidate during one process.
#[derive(Debug)]
pub struct Candidacy {
    broker: BrokerId,
    initial: Distribution,
    /// The ID that follows from the cluster's name. Candidates connect with it, and so do the clusters that releases up to
    /// 0.3 have bootstrapped.
    default_id: u64,
    /// Why this broker must not bootstrap a cluster.
    refusal: Option<String>,
    /// The cluster ID of each broker that has refused a connection.
    refused_by: BTreeMap<BrokerId, u64>,
    first_heard_ns: Option<u64>,
}

impl Candidacy {
    /// Starts without knowledge of any other broker. It can only join a cluster until its refusal is removed.
    pub fn new(broker: BrokerId, initial: Distribution, default_id: u64) -> Self {
        let refusal = Some("it has just started".to_owned());
        Self { broker, initial, default_id, refusal, refused_by: BTreeMap::new(), first_heard_ns: None }
    }

    /// Sets why this broker must not bootstrap a cluster. Returns whether its announcement has changed.
    pub fn set_refusal(&mut self, refusal: Option<String>) -> bool {
        assert!(
            refusal.is_some() || self.broker.get() < self.initial.broker_count(),
            "only initial brokers bootstrap a cluster"
        );
        std::mem::replace(&mut self.refusal, refusal).is_some() != self.refusal.is_some()
    }

    /// The announcement for a stored state.
    pub fn announcement(&self, candidate: &Candidate) -> Announcement {
        let proposal = candidate.proposals.last().copied().unwrap_or(0);
        Announcement { token: if self.refusal.is_none() { candidate.token } else { 0 }, proposal }
    }

    /// Notes that a broker belongs to a cluster.
    pub fn note_cluster(&mut self, broker: BrokerId, cluster_id: u64) {
        self.refused_by.insert(broker, cluster_id);
    }

    /// Decides the next step, `elapsed_ns` after the start. `peers` is [`ClusterView::announcements`].
    pub fn decide(
        &mut self,
        candidate: &Candidate,
        peers: &BTreeMap<BrokerId, Option<Announcement>>,
        elapsed_ns: u64,
    ) -> Decision {
        if let Some(cluster_id) = self.refused_by.values().find(|id| candidate.proposals.contains(id)) {
            return Decision::Bootstrap(*cluster_id);
        }
        let members = peers.iter().filter(|(_, announcement)| announcement.is_none());
        let mut clusters: BTreeMap<BrokerId, u64> =
            members.map(|(broker, _)| (*broker, self.default_id)).collect();
        clusters.extend(&self.refused_by);
        if !clusters.is_empty() {
            return self.choose(&clusters, elapsed_ns);
        }
        match &self.refusal {
            Some(reason) => Decision::Wait(reason.clone()),
            None => self.propose(candidate, peers, elapsed_ns),
        }
    }

    /// Chooses the cluster with the most brokers. Any other one is probably a leftover volume.
    fn choose(&mut self, clusters: &BTreeMap<BrokerId, u64>, elapsed_ns: u64) -> Decision {
        let count = |id: u64| clusters.values().filter(|other| **other == id).count();
        let best = clusters.values().copied().max_by_key(|id| count(*id)).expect("there is a cluster");
        if clusters.values().any(|id| *id != best && count(*id) == count(best)) {
            let brokers = joined(&Vec::from_iter(clusters.keys().copied()));
            return Decision::Wait(format!(
                "the brokers {brokers} belong to different clusters; stop those that have the wrong data directory, and \
                 restart this broker"
            ));
        }
        let first_heard_ns = *self.first_heard_ns.get_or_insert(elapsed_ns);
        let is_majority = 2 * count(best) >= self.initial.broker_count() as usize;
        if is_majority || elapsed_ns - first_heard_ns >= CHOICE_NS {
            Decision::Join(best)
        } else {
            Decision::Wait("it has just found an existing cluster".to_owned())
        }
    }

    fn propose(
        &self,
        candidate: &Candidate,
        peers: &BTreeMap<BrokerId, Option<Announcement>>,
        elapsed_ns: u64,
    ) -> Decision {
        let count = self.initial.broker_count();
        let initial_members = peers.iter().filter_map(|(broker, it)| Some((*broker, (*it)?)));
        let mut initial_members: BTreeMap<BrokerId, Announcement> =
            initial_members.filter(|(broker, it)| broker.get() < count && it.token != 0).collect();
        initial_members.insert(self.broker, self.announcement(candidate));
        let missing = Vec::from_iter(BrokerId::below(count).filter(|it| !initial_members.contains_key(it)));
        if !missing.is_empty() {
            return Decision::Wait(format!("it is waiting for these initial brokers: {}", joined(&missing)));
        }
        if count == 1 && elapsed_ns < CANDIDATE_LISTEN_NS {
            return Decision::Wait("it is listening for the brokers of an existing cluster".to_owned());
        }
        let tokens: Vec<u8> = initial_members.values().flat_map(|it| it.token.to_le_bytes()).collect();
        let proposal = storable(twox_hash::XxHash3_64::oneshot(&tokens));
        if candidate.proposals.last() != Some(&proposal) {
            let earlier =
                &candidate.proposals[candidate.proposals.len().saturating_sub(PROPOSAL_COUNT_MAX - 1)..];
            let proposals = [earlier, &[proposal]].concat();
            return Decision::Propose(Candidate { token: candidate.token, proposals });
        }
        match initial_members.iter().find(|(_, it)| it.proposal != proposal) {
            Some((broker, _)) => {
                Decision::Wait(format!("broker {broker} does not see the same initial brokers"))
            }
            None => Decision::Bootstrap(proposal),
        }
    }
}

#[cfg(test)]
mod tests;
