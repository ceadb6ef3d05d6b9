//! Gives a candidate its cluster ID, and watches for brokers of other clusters afterwards.

use std::collections::BTreeMap;

use tidemill_cluster::bootstrap::{BootstrapRecord, CANDIDATE_GRACE_NS, Candidacy, Candidate, Decision};
use tidemill_cluster::{ClusterView, Knowledge, Problem, joined};
use tidemill_core::ids::BrokerId;
use tidemill_core::level::Level;

use super::registration::UNREGISTERED_TAG;
use super::{Bootstrap, Environment, Progress, Reconciler};
use crate::ShardError;

/// How long a broker of another cluster is reported after its last connection attempt.
const FOREIGN_NS_MAX: u64 = 10_000_000_000;
/// This many brokers must expect this broker in a grown cluster before it stops. A single one may be a leftover volume.
const CONFLICT_BROKER_COUNT: usize = 2;
/// A cluster that has run for this long may have data that matters, and never stops for other brokers.
const CONFLICT_NS_MAX: u64 = 300_000_000_000;

/// Brokers of other clusters, each with its cluster ID and the time of its last connection attempt.
pub(super) type ForeignBrokers = BTreeMap<BrokerId, (u64, u64)>;

/// The cluster that a candidate has bootstrapped or joined.
#[derive(Clone, Debug)]
pub struct Membership {
    /// Its ID.
    pub cluster_id: u64,
    /// The formats that it is known to use.
    pub level: Level,
    /// See [`Bootstrap::joined`].
    pub joined: bool,
    /// The directory's new record.
    pub record: BootstrapRecord,
}

/// The message of a broker that has bootstrapped a cluster although it belonged to an earlier one.
pub fn conflict_message(cluster_id: u64) -> String {
    format!(
        "this broker bootstrapped a new cluster with an empty data directory, but other brokers expect it in cluster \
         {cluster_id:016x}; to rejoin them, start it with an empty data directory; to keep its new data instead, stop those \
         brokers and remove `conflict` and the checksum from tidemill.toml"
    )
}

/// Starts the candidacy of a directory that belongs to no cluster yet.
pub(super) fn start_candidacy(view: &ClusterView, bootstrap: &Bootstrap) -> Option<Candidacy> {
    let candidate = bootstrap.record.candidate.as_ref()?;
    let candidacy = Candidacy::new(view.broker_id(), *view.map().distribution(), bootstrap.default_id);
    view.announce(candidacy.announcement(candidate));
    Some(candidacy)
}

/// Why a candidate must not bootstrap a cluster now.
fn refusal(view: &ClusterView, bootstrap: &Bootstrap, environment: &mut impl Environment) -> Option<String> {
    let joining = "it was started with --join, and no broker of a running cluster has responded; check --contact-points";
    let waiting = "it was started with --await-bootstrap; start the brokers that have the cluster's data, or if the cluster \
                   is new, run `tidemill cluster bootstrap`";
    let has_proposed = bootstrap.record.candidate.as_ref().is_some_and(Candidate::has_proposed);
    let is_waiting = bootstrap.awaits_order && !has_proposed && !view.is_bootstrap_ordered();
    let refusal = bootstrap.joined.then(|| joining.to_owned()).or_else(|| environment.store_refusal());
    refusal.or_else(|| is_waiting.then(|| waiting.to_owned()))
}

impl Reconciler {
    pub(super) fn step_candidacy(
        &mut self,
        environment: &mut impl Environment,
    ) -> Result<Progress, ShardError> {
        let (view, elapsed_ns) = (self.view.clone(), self.elapsed_ns(environment));
        let candidacy = self.candidacy.as_mut().expect("the broker is a candidate");
        for (broker, cluster_id) in view.discovery().take_seen() {
            candidacy.note_cluster(broker, cluster_id);
        }
        let candidate = self.bootstrap.record.candidate.as_ref().expect("the directory is a candidate");
        if candidacy.set_refusal(refusal(&view, &self.bootstrap, environment)) {
            view.announce(candidacy.announcement(candidate));
        }
        let membership = match candidacy.decide(candidate, &view.announcements(), elapsed_ns) {
            Decision::Wait(reason) => {
                if elapsed_ns >= CANDIDATE_GRACE_NS {
                    let message =
                        format!("this broker has an empty data directory and no cluster yet: {reason}");
                    view.problems().set(Problem::Bootstrap, Some(message));
                }
                return Ok(Progress::Waiting);
            }
            Decision::Propose(candidate) => {
                let announcement = candidacy.announcement(&candidate);
                let record = BootstrapRecord { candidate: Some(candidate), ..BootstrapRecord::default() };
                self.store_bootstrap(record, environment)?;
                view.announce(announcement);
                return Ok(Progress::Advanced);
            }
            Decision::Bootstrap(cluster_id) => Membership {
                cluster_id,
                level: Level::LATEST,
                joined: false,
                record: BootstrapRecord::of_initial_member(),
            },
            Decision::Join(cluster_id) => Membership {
                cluster_id,
                level: Level::OLDEST,
                joined: true,
                record: BootstrapRecord::default(),
            },
        };
        environment.save_membership(&membership)?;
        let Membership { cluster_id, level, joined, record } = membership;
        let action =
            if record.is_initial { "bootstrapped a new cluster" } else { "joined an existing cluster" };
        tracing::info!(cluster_id = format_args!("{cluster_id:016x}"), "{action}");
        self.bootstrapped_ns = record.is_initial.then(|| environment.now_ns());
        (self.bootstrap.joined, self.bootstrap.record, self.candidacy) = (joined, record, None);
        self.placement.raise_level(level);
        view.catalog().raise_level(level);
        view.level().raise(level);
        view.map().set_placement(self.placement.clone());
        view.settings().set_knowledge(Knowledge::Nothing);
        view.adopt_cluster_id(cluster_id);
        self.publish_lineage();
        view.problems().set(Problem::Bootstrap, None);
        // The shards reconnect with the new ID as soon as they wake up.
        self.has_changed_replicas = true;
        self.announce_replicas(environment)?;
        Ok(Progress::Advanced)
    }

    /// Reports the brokers of other clusters, and stops this broker if it should never have bootstrapped its own.
    pub(super) fn watch_foreign_brokers(
        &mut self,
        environment: &mut impl Environment,
    ) -> Result<(), ShardError> {
        let (view, now_ns) = (self.view.clone(), environment.now_ns());
        // Candidates connect with the default ID.
        let is_foreign = |id: u64| id != view.cluster_id() && id != self.bootstrap.default_id;
        let seen = view.discovery().take_seen().into_iter().filter(|(_, id)| is_foreign(*id));
        let id_of = |id: u64| if id == UNREGISTERED_TAG { self.bootstrap.default_id } else { id };
        self.foreign.extend(seen.map(|(broker, id)| (broker, (id_of(id), now_ns))));
        self.foreign.retain(|_, (_, seen_ns)| now_ns - *seen_ns < FOREIGN_NS_MAX);
        // A broker with different initial settings is indistinguishable from one with a different tag.
        let hint = match view.cluster_id() == self.bootstrap.default_id {
            true => ", and check its --cluster-size, --partitions and --replication-factor",
            false => "",
        };
        let message = self.foreign.values().next().map(|(other, _)| {
            format!(
                "this broker belongs to cluster {:016x}, but these brokers belong to another cluster ({other:016x}) and are \
                 refused: {}; find out which side has your data, \
                 which may be the smaller one, before you empty a data directory of the other{hint}",
                view.lineage().map_or(0, |it| it.id),
                joined(&Vec::from_iter(self.foreign.keys().copied()))
            )
        });
        view.problems().set(Problem::ForeignBrokers, message);

        let added = || {
            self.foreign.range(BrokerId(view.map().distribution().broker_count())..).map(|(_, (id, _))| *id)
        };
        let conflict =
            added().find(|id| added().filter(|other| other == id).count() >= CONFLICT_BROKER_COUNT);
        let is_new = self.bootstrapped_ns.is_some_and(|ns| now_ns - ns < CONFLICT_NS_MAX);
        if let Some(cluster_id) = conflict.filter(|_| is_new && view.catalog().change() == 0) {
            self.store_bootstrap(BootstrapRecord { conflict, ..self.bootstrap.record.clone() }, environment)?;
            environment.stop(conflict_message(cluster_id));
        }
        Ok(())
    }
}
