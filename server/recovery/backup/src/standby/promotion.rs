//! Promotes all brokers of a standby cluster at the same cut.
//!
//! The coordinator keeps no state. It sends its promotion to the brokers in the order of their node IDs and stops at
//! the first failure. A broker accepts only one promotion, so the first broker decides between concurrent coordinators.
//! A coordinator that finds an accepted promotion completes that one.

use std::fmt;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::BrokerId;

use super::updater::STALLED_MS;
use super::{PRIMARY_SILENCE_MS, Phase, RecoveryPoint, Status, common_point};
use crate::limits::COPY_COUNT_MAX;
use crate::{BackupError, time_text};

/// The cluster that results from a promotion. It depends on each broker's flags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = PromotedCluster)]
#[serde(rename_all = "camelCase")]
pub struct Layout {
    /// Its name.
    pub cluster_name: String,
    /// The node IDs of its brokers, in order.
    pub brokers: Vec<BrokerId>,
    /// The initial replication factor of the default topic.
    pub replication_factor: u32,
    /// The number of partitions of all topics.
    pub partition_count: u32,
}

impl fmt::Display for Layout {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster_name, brokers, replication_factor, partition_count } = self;
        write!(
            formatter,
            "brokers {brokers:?}, {partition_count} partition(s), replication factor {replication_factor}"
        )?;
        if cluster_name.is_empty() { Ok(()) } else { write!(formatter, ", name '{cluster_name}'") }
    }
}

/// The decision that all brokers carry out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Promotion {
    /// The state to restore.
    pub point: RecoveryPoint,
    /// The copy number of the restore. It is random, because a standby cannot reserve one in the store.
    pub copy: u32,
    /// The resulting cluster.
    pub layout: Layout,
}

impl Promotion {
    /// Checks that a request repeats this accepted promotion.
    ///
    /// # Errors
    /// It is a different one.
    pub fn require_same(&self, requested: &Self) -> Result<(), BackupError> {
        if self == requested {
            return Ok(());
        }
        let message =
            format!("another promotion, to {}, was already accepted", time_text(self.point.time_ms));
        Err(BackupError::Unusable(message))
    }
}

/// A standby broker, as the coordinator reaches it.
pub trait Member {
    /// A failed or refused request.
    type Error;

    /// The error for a promotion that is impossible.
    fn refusal(reason: String) -> Self::Error;

    /// Returns the broker's status.
    ///
    /// # Errors
    /// The broker is unavailable.
    fn status(&mut self) -> Result<Status, Self::Error>;

    /// Returns the cluster that the broker would restore at a point, without changing anything.
    ///
    /// # Errors
    /// The broker is unavailable, or cannot restore that point.
    fn check(&mut self, point: RecoveryPoint) -> Result<Layout, Self::Error>;

    /// Makes the broker accept a promotion durably.
    ///
    /// # Errors
    /// The broker is unavailable, in which case it may have accepted, or it refuses.
    fn accept(&mut self, promotion: &Promotion) -> Result<(), Self::Error>;
}

/// A reason not to promote, which an operator can override.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Risk {
    /// The explanation for the operator.
    pub reason: String,
    /// Whether it is expected for a short time after the primary has stopped.
    pub is_transient: bool,
}

/// A promotion that all brokers are able to carry out.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The decision.
    pub promotion: Promotion,
    /// Whether a broker has already accepted it.
    pub is_resumed: bool,
    /// The reasons why it is unsafe.
    pub risks: Vec<Risk>,
    /// The status of each member.
    pub statuses: Vec<Status>,
}

impl Plan {
    /// Chooses the latest common recovery point, or finds an earlier promotion. It changes nothing.
    ///
    /// # Errors
    /// A broker is unavailable or missing from `members`, or the brokers cannot form one cluster.
    pub fn make<M: Member>(members: &mut [M], random: u64) -> Result<Self, M::Error> {
        let statuses = members.iter_mut().map(M::status).collect::<Result<Vec<_>, _>>()?;
        let mut chosen = statuses.iter().find_map(|status| status.promotion.clone());
        let is_resumed = chosen.is_some();
        let point = chosen.as_ref().map(|promotion| promotion.point).or_else(|| common_point(&statuses));
        let point = point.ok_or_else(|| M::refusal(without_common_point(&statuses)))?;
        let copy = COPY_COUNT_MAX + 1 + (random % u64::from(u32::MAX - COPY_COUNT_MAX)) as u32;
        for (member, status) in members.iter_mut().zip(&statuses) {
            let refuse = |reason| M::refusal(format!("broker {}: {reason}", status.node_id));
            if let Some((accepted, chosen)) = status.promotion.as_ref().zip(chosen.as_ref()) {
                accepted.require_same(chosen).map_err(|error| refuse(error.to_string()))?;
                continue;
            }
            let layout = member.check(point)?;
            let expected =
                &chosen.get_or_insert_with(|| Promotion { point, copy, layout: layout.clone() }).layout;
            if layout != *expected {
                return Err(refuse(format!(
                    "its settings ({layout}) differ from those of another broker ({expected})"
                )));
            }
        }
        let promotion = chosen.expect("a recovery point comes from a member");
        let mut given: Vec<BrokerId> = statuses.iter().map(|status| status.node_id).collect();
        given.sort_unstable();
        if given != promotion.layout.brokers {
            return Err(M::refusal(format!(
                "the cluster consists of brokers {:?}, but the addresses belong to brokers {given:?}; list each broker \
                 once in --brokers",
                promotion.layout.brokers
            )));
        }
        let risks = if is_resumed { risks_of_resuming(&statuses) } else { risks(&statuses, point) };
        Ok(Self { promotion, is_resumed, risks, statuses })
    }

    /// The last time at which the primary is known to have archived its log.
    pub fn primary_active_ms(&self) -> Option<i64> {
        self.statuses.iter().filter_map(|status| status.primary_active_ms).max()
    }

    /// Makes the members that the plan was made with accept the promotion. Each of them then finishes it by itself.
    ///
    /// # Errors
    /// A broker has not confirmed. A new plan continues the promotion.
    pub fn execute<M: Member>(&self, members: &mut [M]) -> Result<(), M::Error> {
        let mut pending: Vec<_> =
            self.statuses.iter().zip(members).filter(|(it, _)| it.promotion.is_none()).collect();
        pending.sort_by_key(|(status, _)| status.node_id);
        pending.into_iter().try_for_each(|(_, member)| member.accept(&self.promotion))
    }
}

fn without_common_point(statuses: &[Status]) -> String {
    match statuses.iter().min_by_key(|status| status.latest()) {
        None => "no brokers were specified".to_owned(),
        Some(status) => {
            let state = match status.latest() {
                None => "has not copied a complete backup yet",
                Some(_) => "has no backup in common with the other brokers",
            };
            let reason = format!("broker {} {state}", status.node_id);
            status.problems.iter().fold(reason, |reason, problem| format!("{reason}; {problem}"))
        }
    }
}

/// A broker that is a standby although the cluster has run has probably lost its disk since the promotion.
fn risks_of_resuming(statuses: &[Status]) -> Vec<Risk> {
    let has_run = statuses.iter().any(|status| status.phase == Phase::Promoted);
    let risk = |status: &Status| Risk {
        reason: format!(
            "the cluster is already running, so broker {} may restore outdated data; start it with an empty data \
             directory and without --standby-of",
            status.node_id
        ),
        is_transient: false,
    };
    statuses.iter().filter(|status| has_run && status.promotion.is_none()).map(risk).collect()
}

fn risks(statuses: &[Status], point: RecoveryPoint) -> Vec<Risk> {
    let mut risks = Vec::new();
    let mut add = |is_transient, reason: String| risks.push(Risk { reason, is_transient });
    let active_ms = statuses.iter().filter_map(|status| status.primary_active_ms).max();
    let silent_ms = active_ms.map(|active_ms| active_ms + PRIMARY_SILENCE_MS);
    let is_active = statuses.iter().any(|status| Some(status.now_ms) < silent_ms);
    match active_ms {
        None => {
            add(false, "the primary has archived no log, so it is unknown whether it still runs".to_owned())
        }
        Some(active_ms) if is_active => add(
            true,
            format!(
                "the primary may still be running, because it archived its log at {}; both clusters would hand out the \
                 same jobs",
                time_text(active_ms)
            ),
        ),
        Some(_) => {}
    }
    for Status { node_id, now_ms, synchronized_ms, is_store_reachable, problems, .. } in statuses {
        problems.iter().for_each(|problem| add(false, format!("broker {node_id}: {problem}")));
        let is_current = *synchronized_ms >= silent_ms.max(Some(now_ms - PRIMARY_SILENCE_MS));
        if !(*is_store_reachable && (is_current || is_active)) {
            let reason = format!(
                "broker {node_id} cannot confirm that the primary has stopped and that the store has no later data"
            );
            add(problems.is_empty(), reason);
        }
    }
    let reported_ms = statuses.iter().filter_map(Status::latest).min().map(|point| point.time_ms);
    let later_ms = active_ms.filter(|active_ms| active_ms - point.time_ms > STALLED_MS).max(reported_ms);
    if let Some(later_ms) = later_ms.filter(|later_ms| *later_ms > point.time_ms) {
        let reason = format!(
            "the primary ran until at least {}, but the latest state that all brokers share is that of {}",
            time_text(later_ms),
            time_text(point.time_ms)
        );
        add(true, reason);
    }
    risks
}
