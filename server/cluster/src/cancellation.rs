//! Plans the cancellation of unfinished changes.
//!
//! A change of the brokers or their layout is cancelled by another change, back to the previous list of brokers. Each list
//! records its cause, and only an operator's request can be cancelled, so a repeated cancellation does nothing. A growth is
//! cancelled by deleting its range.

use serde::Deserialize;
use tidemill_core::ids::BrokerId;
use tidemill_record::{ChangeCause, TopicStage};

use crate::zone_changes::{factor_of, set_factor};
use crate::{ChangeError, ClusterRow, ClusterView, Layout, ReplicaPlacement, Topic};

/// A request to cancel the unfinished changes.
#[derive(Clone, Debug, Default, Deserialize, serde::Serialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct CancelRequest {
    /// If it is set, other topics continue to grow.
    pub topic: Option<String>,
    /// Whether to report the plan without changing anything.
    pub dry_run: bool,
}

/// The effect of a cancellation on the unfinished growths.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GrowthCancellation {
    /// The ranges to delete.
    pub ranges: Vec<Topic>,
    /// The reason for each growth that continues.
    pub refusals: Vec<String>,
}

impl ClusterView {
    /// Selects the growths to cancel.
    ///
    /// # Errors
    /// The topic does not exist.
    pub fn plan_growth_cancellation(
        &self,
        request: &CancelRequest,
    ) -> Result<GrowthCancellation, ChangeError> {
        let mut ranges = self.created_topics();
        if let Some(name) = &request.topic {
            ranges.retain(|range| range.name == *name);
            if ranges.is_empty() {
                return Err(ChangeError::Invalid(format!("the topic '{name}' does not exist")));
            }
        }
        ranges.retain(|range| range.stage < TopicStage::Active);
        let refusal = |range: Topic| {
            format!(
                "the growth of the topic '{}' cannot be cancelled: it has reached the stage {}, so the new partitions may \
                 have instances and messages",
                range.name,
                range.stage.name()
            )
        };
        let refusals =
            ranges.extract_if(.., |range| range.stage >= TopicStage::Moving).map(refusal).collect();
        Ok(GrowthCancellation { ranges, refusals })
    }

    /// The CHANGE command that returns to the previous brokers and layout; `None` if the last change is finished or already
    /// cancelled. The catalog rejects it if a move starts or completes in the meantime.
    ///
    /// # Errors
    /// The reason why the change cannot be cancelled.
    pub fn plan_rollback(&self, placement: &ReplicaPlacement) -> Result<Option<ClusterRow>, ChangeError> {
        let topics = self.created_topics();
        let partitions = topics.iter().flat_map(|it| it.ids().map(|id| (id, it.replication_factor)));
        if placement.moves_left(partitions).is_empty() {
            return Ok(None);
        }
        let refuse =
            |reason: &str| Err(ChangeError::Invalid(format!("the moves cannot be cancelled: {reason}")));
        match placement.last_cause() {
            Some(ChangeCause::Request) => {}
            None | Some(ChangeCause::Cancellation) => return Ok(None),
            Some(ChangeCause::Failover) => {
                return refuse(
                    "they follow a zone failover; to restore the zone, use `tidemill cluster failback`",
                );
            }
            Some(ChangeCause::AnnouncedZones) => {
                return refuse(
                    "they follow from the brokers' zones; restart the brokers with their previous --zone",
                );
            }
            Some(ChangeCause::Unknown) => {
                return refuse(
                    "they started before the upgrade was finished; request the opposite change instead",
                );
            }
        }
        let (brokers, previous) = placement.previous();
        let is_missing =
            |broker: &&BrokerId| !placement.brokers().contains(broker) && !self.is_alive(**broker);
        if let Some(broker) = brokers.iter().find(is_missing) {
            return Err(ChangeError::Unreachable(format!(
                "cancelling the change would add broker {broker} again, but it is not reachable; start it first"
            )));
        }
        let mut layout = Layout { factors: Vec::new(), ..previous.clone() };
        for range in &topics {
            // Added partitions follow their topic. A topic that was created since the change may need fewer replicas.
            let initial = topics.iter().find(|it| Some(it.first_partition) == range.extends).unwrap_or(range);
            set_factor(&mut layout, range, factor_of(previous, initial).min(brokers.len() as u32));
        }
        if brokers == placement.brokers() && layout == *placement.layout() {
            return Ok(None);
        }
        let row = self.change_row(placement, brokers.to_vec(), layout, ChangeCause::Cancellation);
        self.check_remaining_replicas(placement, &row)?;
        Ok(Some(row))
    }
}

#[cfg(test)]
mod tests {

    use tidemill_core::ids::PartitionId;
    use tidemill_net::gossip::MemberState;

    use super::*;
    use crate::{ChangeRequest, Distribution, PartitionMap, test_peer};

    /// Three initial members with three partitions of two replicas, and a fourth broker.
    fn cluster() -> (ClusterView, ReplicaPlacement) {
        let map = PartitionMap::new(Distribution::new(3, 3, 2).unwrap(), BrokerId(0), 1);
        let view = ClusterView::new("h0:26500".into(), map);
        set_alive(&view, &[1, 2, 3]);
        (view, ReplicaPlacement::with_initial_brokers(3))
    }

    fn set_alive(view: &ClusterView, brokers: &[u32]) {
        view.set_peers(brokers.iter().map(|it| test_peer(*it, MemberState::Alive, Vec::new())).collect());
    }

    fn change(view: &ClusterView, placement: &mut ReplicaPlacement, request: ChangeRequest) {
        placement.preview(view.plan_change(placement, &request).unwrap().unwrap(), 4);
    }

    fn finish_moves(view: &ClusterView, placement: &mut ReplicaPlacement) {
        for (partition, brokers, _) in placement.moves_left(view.map().factors()) {
            placement.learn([ClusterRow {
                change: placement.change() + 1,
                partition: partition.get(),
                brokers,
                ..ClusterRow::default()
            }]);
        }
    }

    #[test]
    fn only_the_last_change_is_cancelled_and_only_once() {
        let (view, mut placement) = cluster();
        assert_eq!(view.plan_rollback(&placement), Ok(None));
        change(
            &view,
            &mut placement,
            ChangeRequest { replication_factor: Some(3), ..ChangeRequest::default() },
        );
        finish_moves(&view, &mut placement);
        assert_eq!(view.plan_rollback(&placement), Ok(None), "it is finished");
        let before = placement.clone();

        change(
            &view,
            &mut placement,
            ChangeRequest { add: BrokerId::list(&[3]), ..ChangeRequest::default() },
        );
        let (brokers, former) = (BrokerId::list(&[1, 2, 3]), BrokerId::list(&[0]));
        let change = placement.change() + 1;
        placement.learn([ClusterRow { change, partition: 2, brokers, former, ..ClusterRow::default() }]);
        set_alive(&view, &[1, 2]);
        placement.preview(view.plan_rollback(&placement).unwrap().unwrap(), 4);
        assert_eq!((placement.brokers(), placement.layout()), (before.brokers(), before.layout()));
        assert_eq!(
            placement.moves_left(view.map().factors()),
            [(PartitionId::of(2), BrokerId::list(&[1, 2, 0]), BrokerId::list(&[1, 2, 3]))]
        );
        assert_eq!(view.plan_rollback(&placement), Ok(None));
    }

    #[test]
    fn a_removed_broker_must_be_running_to_come_back() {
        let (view, mut placement) = cluster();
        change(
            &view,
            &mut placement,
            ChangeRequest { remove: BrokerId::list(&[2]), ..ChangeRequest::default() },
        );
        assert_eq!(view.plan_rollback(&placement).unwrap().unwrap().brokers, BrokerId::list(&[0, 1, 2]));
        set_alive(&view, &[1]);
        assert!(matches!(view.plan_rollback(&placement), Err(ChangeError::Unreachable(_))));
    }

    #[test]
    fn a_failover_is_not_cancelled() {
        let (view, mut placement) = cluster();
        let layout = Layout { zones: ["a", "a", "b"].map(String::from).into(), ..Layout::default() };
        placement
            .preview(ClusterRow { brokers: BrokerId::list(&[0, 1, 2]), layout, ..ClusterRow::default() }, 4);
        assert!(view.plan_rollback(&placement).unwrap_err().to_string().contains("before the upgrade"));
        placement.preview(view.plan_failover(&placement, "b").unwrap().unwrap(), 4);
        assert!(view.plan_rollback(&placement).unwrap_err().to_string().contains("zone failover"));
        placement.preview(view.plan_failback(&placement, "b").unwrap().unwrap(), 4);
        assert_eq!(view.plan_rollback(&placement).unwrap().unwrap().brokers, BrokerId::list(&[0, 1]));
    }

    #[test]
    fn ranges_that_were_created_since_the_change_fit_the_previous_brokers() {
        let (view, mut placement) = cluster();
        let request = ChangeRequest {
            add: BrokerId::list(&[3]),
            replication_factor: Some(4),
            ..ChangeRequest::default()
        };
        change(&view, &mut placement, request);
        let range = |name: &str, first_partition, extends, stage| Topic {
            name: name.into(),
            first_partition,
            extends,
            stage,
            ..Topic::default_one(1, 4)
        };
        let ranges = [
            range("default", 4, Some(1), TopicStage::Moving),
            range("new", 5, None, TopicStage::Active),
            range("new", 6, Some(5), TopicStage::Copying),
        ];
        view.catalog().learn(ranges.iter().cloned());
        let layout = view.plan_rollback(&placement).unwrap().unwrap().layout;
        assert_eq!(ranges.each_ref().map(|range| factor_of(&layout, range)), [2, 3, 3]);

        let plan = |topic: Option<&str>| {
            let plan = view
                .plan_growth_cancellation(&CancelRequest { topic: topic.map(String::from), dry_run: false });
            plan.map(|plan| (plan.ranges, plan.refusals.len())).ok()
        };
        assert_eq!(plan(None), Some((ranges[2..].to_vec(), 1)));
        assert_eq!(plan(Some("default")), Some((Vec::new(), 1)));
        assert_eq!(plan(Some("other")), None);
    }
}
