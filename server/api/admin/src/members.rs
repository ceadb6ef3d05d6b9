//! `/cluster/change`, its cancellation, `/cluster/add-node` and `/cluster/remove-node`. The change is sent to the catalog,
//! and the response follows its commit. Partitions then move in the background. Repeating a request changes nothing and
//! reports the remaining moves.

use std::time::Duration;

use tidemill_api::cluster::{ClusterChange, GrowingPartition, NewPartition, ReplicaMove};
use tidemill_cluster::{
    CancelRequest, ChangeError, ChangeRequest, ClusterRow, GrowthCancellation, ReplicaPlacement, Topic,
};
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_dispatch::call_blocking;
use tidemill_dispatch::commands::{DeleteTopic, ExtendTopic};
use tidemill_record::ChangeCause;
use tidemill_shard::ClusterRequest;

use super::ClusterRoutes;

/// Timeout for the catalog to commit a change.
const CHANGE_TIME: Duration = Duration::from_secs(10);
/// How long a change waits for the brokers that it needs. Gossip takes a moment to report one that has just started.
const REACHABLE_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A change that is not committed is sent again, because it may have been lost or have raced with another one.
const RESEND_INTERVAL: Duration = Duration::from_millis(300);

/// The placement before and after a change.
pub(super) struct Change {
    pub(super) before: ReplicaPlacement,
    pub(super) after: ReplicaPlacement,
    /// The partitions that the change adds.
    pub(super) added: Option<Topic>,
}

/// Repeats the planning of a change while it is refused because a broker is unreachable.
fn when_reachable<T>(mut plan: impl FnMut() -> Result<T, ChangeError>) -> Result<T, String> {
    let clock = Clock::system();
    let deadline_ns = clock.monotonic_ns() + REACHABLE_TIME.as_nanos() as u64;
    loop {
        match plan() {
            Err(ChangeError::Unreachable(_)) if clock.monotonic_ns() < deadline_ns => {
                std::thread::sleep(POLL_INTERVAL)
            }
            result => return result.map_err(|error| error.to_string()),
        }
    }
}

impl ClusterRoutes {
    /// The remaining moves as far as this broker knows, and what blocks each: a leader, a target broker or dead letters.
    pub(super) fn moves_left(&self, placement: &ReplicaPlacement) -> Vec<ReplicaMove> {
        let view = self.view();
        let led = view.live_leaders();
        let left = placement.moves_left(view.map().factors()).into_iter();
        let moves = left.map(|(partition, to, from)| {
            let mut needed = ReplicaPlacement::needed_for_move(&to, &from).into_iter();
            let absent = needed.find(|broker| !view.is_reachable_broker(*broker));
            let lacks = match absent {
                _ if !led.contains_key(&partition) => Some("a leader".to_owned()),
                absent => absent.map(|broker| format!("broker {broker}")),
            };
            ReplicaMove { partition, from, to, lacks }
        });
        let mut moves = Vec::from_iter(moves);
        // A broker must not be stopped before it has handed over its dead letters.
        for (broker, backlog) in self.sinks.iter().flat_map(|sinks| sinks.backlogs(placement.brokers())) {
            let awaited = if backlog.is_some() { "the dead letters of" } else { "a response from" };
            for partition in backlog.unwrap_or(vec![PartitionId::CATALOG]) {
                if moves.iter().all(|it| it.partition != partition) {
                    let to = placement.wanted(partition, view.map().factor(partition).max(1));
                    let (from, lacks) =
                        ([&to[..], &[broker]].concat(), Some(format!("{awaited} broker {broker}")));
                    moves.push(ReplicaMove { partition, from, to, lacks });
                }
            }
        }
        moves
    }

    /// The added partitions that are not active yet, with their stages.
    pub(super) fn growing(&self) -> Vec<GrowingPartition> {
        let (ranges, led) = (self.view().growing_ranges(), self.view().live_leaders());
        let topics = self.view().created_topics();
        let rows = ranges.iter().flat_map(|range| {
            let mut partitions = topics.iter().filter(|it| it.name == range.name).flat_map(Topic::ids);
            let lacks =
                partitions.find(|id| !led.contains_key(id)).map(|id| format!("a leader of partition {id}"));
            range.ids().map(move |partition| GrowingPartition {
                partition,
                topic: range.name.clone(),
                stage: range.stage.name().to_owned(),
                lacks: lacks.clone(),
            })
        });
        rows.collect()
    }

    /// Makes a change, and describes the moves that it causes.
    pub(super) fn change(&self, request: &ChangeRequest) -> Result<ClusterChange, String> {
        Ok(self.describe_change(&self.commit(request)?, request.dry_run))
    }

    pub(super) fn describe_change(
        &self,
        Change { before, after, added }: &Change,
        dry_run: bool,
    ) -> ClusterChange {
        let new_partitions = added.iter().flat_map(|added| {
            added.ids().map(|partition| NewPartition {
                partition,
                replicas: after.initial_members(partition, added.replication_factor),
            })
        });
        ClusterChange {
            brokers: after.brokers().to_vec(),
            change: after.change(),
            moves: self.moves_left(after),
            new_partitions: new_partitions.collect(),
            warnings: self.view().change_warnings(before, after),
            dry_run,
            ..ClusterChange::default()
        }
    }

    /// Commits a change to the catalog, unless it is a dry run.
    pub(super) fn commit(&self, request: &ChangeRequest) -> Result<Change, String> {
        let adds_brokers = !request.add.is_empty() || request.broker_count.is_some();
        if self.is_alone() && (request.partitions.is_none() || adds_brokers) {
            return Err(
                "this broker does not accept other brokers; restart it with --accept-peers".to_owned()
            );
        }
        let plan = |placement: &ReplicaPlacement| self.view().plan_change(placement, request);
        let mut change = self.commit_planned(true, plan)?;
        change.added = when_reachable(|| self.view().plan_growth(&change.after, request))?;
        if let Some(capacity) = self.view().topic_directory().capacity() {
            capacity
                .check_change(&change.before, &change.after, change.added.as_ref())
                .map_err(|error| error.0)?;
        }
        if !request.dry_run {
            // New partitions are created on the new brokers, so they do not have to move.
            change.after = self.commit_planned(false, plan)?.after;
            if let Some((added, total)) = change.added.as_ref().zip(request.partitions) {
                self.commit_growth(added, total)?;
            }
        }
        Ok(change)
    }

    /// Adds partitions, and waits until this broker can report their progress.
    fn commit_growth(&self, added: &Topic, partition_count: u32) -> Result<(), String> {
        let view = self.view();
        let (name, tenant) = (added.name.clone(), added.tenant.clone());
        let default_factor = view.map().distribution().replication_factor();
        call_blocking(ExtendTopic { name, tenant, partition_count, default_factor })
            .map_err(|error| format!("cannot add the partitions: {error}"))?;
        self.await_range("added", |range| {
            range.extends == added.extends && range.first_partition >= added.first_partition
        })
    }

    /// Cancels the unfinished changes. If only some of them can be cancelled, the others are reported as warnings.
    pub(super) fn cancel(&self, request: &CancelRequest) -> Result<ClusterChange, String> {
        let view = self.view();
        if !view.catalog().is_confirmed() {
            return Err(format!(
                "this broker has not heard from the leader of partition {} yet; try again",
                PartitionId::CATALOG
            ));
        }
        let GrowthCancellation { ranges, mut refusals } =
            view.plan_growth_cancellation(request).map_err(|error| error.to_string())?;
        for range in ranges.iter().filter(|_| !request.dry_run) {
            call_blocking(DeleteTopic(range.clone()))
                .map_err(|error| format!("cannot remove the added partitions: {error}"))?;
            self.await_range("removed", |it| it.first_partition == range.first_partition && it.is_deleted())?;
        }
        // A change that another operator makes in the meantime is not cancelled.
        let before = view.catalog().placement();
        let plan = |placement: &ReplicaPlacement| {
            let is_same = placement.last_layout_change() == before.last_layout_change();
            if is_same { view.plan_rollback(placement) } else { Ok(None) }
        };
        let after = match self.commit_planned(true, plan) {
            Ok(_) if !request.dry_run => self.commit_planned(false, plan)?.after,
            Ok(preview) => preview.after,
            Err(refusal) => {
                refusals.push(refusal);
                before.clone()
            }
        };
        let is_rolled_back = after.last_layout_change() != before.last_layout_change()
            && after.last_cause() == Some(ChangeCause::Cancellation);
        let is_cancelled = is_rolled_back || !ranges.is_empty();
        if !is_cancelled && !refusals.is_empty() {
            return Err(refusals.join("; "));
        }
        let removed: Vec<u32> = ranges.iter().flat_map(Topic::range).collect();
        let mut response = self.describe_change(&Change { before, after, added: None }, request.dry_run);
        response.moves.retain(|it| !removed.contains(&it.partition.get()));
        response.warnings.extend(refusals);
        Ok(ClusterChange { cancelled: Some(is_cancelled), removed_partitions: Some(removed), ..response })
    }

    /// Waits until this broker's catalog shows that partitions were added or removed.
    fn await_range(&self, action: &str, is_it: impl Fn(&Topic) -> bool) -> Result<(), String> {
        let clock = Clock::system();
        let deadline_ns = clock.monotonic_ns() + CHANGE_TIME.as_nanos() as u64;
        while !self.view().catalog().topics().iter().any(&is_it) {
            if clock.monotonic_ns() >= deadline_ns {
                return Err(format!(
                    "the partitions are being {action}, but this broker has not received the change yet"
                ));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Commits the changes that `plan` returns for the current placement, until it returns none.
    pub(super) fn commit_planned(
        &self,
        dry_run: bool,
        plan: impl Fn(&ReplicaPlacement) -> Result<Option<ClusterRow>, ChangeError>,
    ) -> Result<Change, String> {
        let (view, clock) = (self.view(), Clock::system());
        let (before, mut began_ns) = (view.catalog().placement(), None);
        let passed = |since_ns: u64| Duration::from_nanos(clock.monotonic_ns() - since_ns);
        let mut sent_ns: Option<u64> = None;
        loop {
            let (row, mut after) = when_reachable(|| {
                let placement = view.catalog().placement();
                Ok((plan(&placement)?, placement))
            })?;
            let Some(row) = row else { return Ok(Change { before, after, added: None }) };
            if dry_run {
                after.preview(row, view.catalog().next_partition());
                return Ok(Change { before, after, added: None });
            }
            if passed(*began_ns.get_or_insert_with(|| clock.monotonic_ns())) >= CHANGE_TIME {
                return Err(format!(
                    "partition {}, which stores the cluster membership, did not commit the change \
                     within {} s; run the same command again to continue",
                    PartitionId::CATALOG,
                    CHANGE_TIME.as_secs()
                ));
            }
            if sent_ns.is_none_or(|sent_ns| passed(sent_ns) >= RESEND_INTERVAL) {
                self.send_request(ClusterRequest::Change(row))?;
                sent_ns = Some(clock.monotonic_ns());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::sync_channel;

    use tidemill_core::ids::BrokerId;
    use tidemill_core::wake::waker;

    use super::*;
    use tidemill_cluster::{ClusterView, Distribution, PartitionMap};

    use crate::ShardControl;

    /// Removing an unknown broker must fail, not report success and wait for unrelated moves.
    #[test]
    fn removal_fails_for_unknown_brokers_and_is_idempotent() {
        let map = PartitionMap::new(Distribution::new(3, 3, 2).unwrap(), BrokerId(0), 1);
        let view = Arc::new(ClusterView::new("h0:26500".into(), map));
        let row = ClusterRow {
            change: 1,
            brokers: BrokerId::list(&[0, 1]),
            first_partition: 4,
            ..ClusterRow::default()
        };
        view.catalog().learn_changes(vec![row]);
        let (transfers, changes) = (sync_channel(1).0, sync_channel(1).0);
        let way = ShardControl { transfers, changes, waker: waker().unwrap().1 };
        let routes = ClusterRoutes::new(view, vec![way]);
        let remove = |node_id| {
            routes.change(&ChangeRequest { remove: vec![BrokerId(node_id)], ..ChangeRequest::default() })
        };
        assert_eq!(remove(9).unwrap_err(), "broker 9 is not a member of the cluster; the members are: 0,1");
        assert_eq!(remove(2).unwrap().brokers, BrokerId::list(&[0, 1]));
    }
}
