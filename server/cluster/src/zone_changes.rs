//! The catalog changes of a failover and a failback.
//!
//! A failover removes the brokers of a zone and lowers the replication factors as far as necessary. The catalog keeps its
//! earlier lists of brokers, so a failback finds what to restore in the last one that had the zone.

use tidemill_core::ids::BrokerId;
use tidemill_record::ChangeCause;

use crate::{ChangeError, ChangeRequest, ClusterRow, ClusterView, Layout, ReplicaPlacement, Topic};

impl ClusterView {
    /// The CHANGE command that removes a zone; `None` if it is already removed.
    ///
    /// # Errors
    /// The reason why the cluster cannot continue without the zone.
    pub fn plan_failover(
        &self,
        placement: &ReplicaPlacement,
        zone: &str,
    ) -> Result<Option<ClusterRow>, ChangeError> {
        if placement.last_roster_with(zone).map_err(ChangeError::Invalid)?.1.is_some() {
            return Ok(None);
        }
        let all = placement.brokers().iter().copied().zip(placement.layout().zones.iter().cloned());
        let (brokers, zones): (Vec<BrokerId>, Vec<String>) = all.filter(|(_, other)| other != zone).unzip();
        if brokers.is_empty() {
            return Err(ChangeError::Invalid(format!("all brokers of the cluster are in the zone '{zone}'")));
        }
        let mut layout = Layout { zones, factors: Vec::new(), ..placement.layout().clone() };
        layout.preferred_zones.retain(|other| other != zone);
        for topic in self.created_topics() {
            let factor = factor_of(placement.layout(), &topic).min(brokers.len() as u32);
            set_factor(&mut layout, &topic, factor);
        }
        Ok(Some(self.change_row(placement, brokers, layout, ChangeCause::Failover)))
    }

    /// The CHANGE command that restores a zone; `None` if it is part of the cluster. Replication factors and preferred
    /// zones that the operator has changed since the failover keep their values.
    ///
    /// # Errors
    /// The cluster never had the zone, or one of its brokers is not running in it.
    pub fn plan_failback(
        &self,
        placement: &ReplicaPlacement,
        zone: &str,
    ) -> Result<Option<ClusterRow>, ChangeError> {
        let (before, Some(after)) = placement.last_roster_with(zone).map_err(ChangeError::Invalid)? else {
            return Ok(None);
        };
        let all = before.brokers.iter().zip(&before.layout.zones);
        let add: Vec<BrokerId> = all.filter(|(_, other)| *other == zone).map(|(broker, _)| *broker).collect();
        for broker in &add {
            let current =
                self.announced_zone(*broker).or_else(|| placement.zone_of(*broker).map(str::to_owned));
            if let Some(other) = current.filter(|other| other != zone) {
                return Err(ChangeError::Invalid(format!(
                    "broker {broker} is now in the zone '{other}'; restart it with --zone {zone}"
                )));
            }
        }
        // The factors are restored below, instead of growing by default.
        let request = ChangeRequest { add, min_replication_factor: Some(1), ..ChangeRequest::default() };
        let Some(mut row) = self.plan_change(placement, &request)? else {
            return Ok(None);
        };
        let layout = &mut row.layout;
        if layout.preferred_zones == after.layout.preferred_zones {
            layout.preferred_zones.clone_from(&before.layout.preferred_zones);
            layout.preferred_zones.retain(|zone| layout.zones.contains(zone));
        }
        let topics = self.created_topics();
        for topic in &topics {
            // Added partitions follow their topic. A topic that was created since the failover follows the default topic,
            // whose factor it has inherited.
            let existed = |it: &&Topic| it.name == topic.name && it.first_partition < after.first_partition;
            let model = topics.iter().find(existed).unwrap_or(&topics[0]);
            if factor_of(layout, topic) == factor_of(&after.layout, model) {
                set_factor(layout, topic, factor_of(&before.layout, model).min(row.brokers.len() as u32));
            }
        }
        Ok(Some(row))
    }
}

pub(crate) fn factor_of(layout: &Layout, topic: &Topic) -> u32 {
    layout.factor(topic.first(), topic.replication_factor)
}

pub(crate) fn set_factor(layout: &mut Layout, topic: &Topic, factor: u32) {
    layout.set_factor((topic.first_partition, topic.end() - 1), topic.replication_factor, factor);
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::PartitionId;

    use tidemill_net::gossip::MemberState;

    use super::*;
    use crate::{Distribution, PartitionMap, test_peer};

    /// Two zones, `a` and `b`, with a default topic of four replicas.
    fn two_zones() -> (ClusterView, ReplicaPlacement, Layout) {
        let map = PartitionMap::new(Distribution::new(4, 1, 4).unwrap(), BrokerId(0), 1);
        let view = ClusterView::new("h0:26500".into(), map);
        view.set_peers((1..=3).map(|broker| test_peer(broker, MemberState::Alive, Vec::new())).collect());
        let names = |text: &str| text.chars().map(String::from).collect::<Vec<_>>();
        let layout = Layout { zones: names("aabb"), preferred_zones: names("ba"), ..Layout::default() };
        let mut placement = ReplicaPlacement::with_initial_brokers(4);
        placement.preview(
            ClusterRow {
                brokers: BrokerId::list(&[0, 1, 2, 3]),
                layout: layout.clone(),
                ..ClusterRow::default()
            },
            2,
        );
        (view, placement, layout)
    }

    #[test]
    fn partitions_that_are_added_during_an_outage_follow_their_topic() {
        let (view, mut placement, _) = two_zones();
        let topic = |name: &str, first_partition, extends| Topic {
            name: name.into(),
            first_partition,
            extends,
            ..Topic::default_one(1, 2)
        };
        let topics = [
            topic("small", 2, None),
            topic("small", 3, Some(2)),
            topic("default", 4, Some(1)),
            topic("new", 5, None),
        ];
        view.catalog().learn(topics.iter().take(1).cloned());
        placement.preview(view.plan_failover(&placement, "b").unwrap().unwrap(), 3);
        view.catalog().learn(topics.iter().cloned());
        let layout = view.plan_failback(&placement, "b").unwrap().unwrap().layout;
        assert_eq!(topics.map(|topic| factor_of(&layout, &topic)), [2, 2, 4, 4]);
    }

    #[test]
    fn a_failback_restores_only_what_the_operator_has_not_changed() {
        let (view, mut placement, layout) = two_zones();
        assert_eq!(view.plan_failback(&placement, "b"), Ok(None));

        placement.preview(view.plan_failover(&placement, "b").unwrap().unwrap(), 2);
        assert_eq!(
            (placement.wanted(PartitionId::FIRST, 4), view.plan_failover(&placement, "b")),
            (BrokerId::list(&[0, 1]), Ok(None))
        );
        assert_eq!(view.plan_failback(&placement, "b").unwrap().unwrap().layout, layout);

        let request = ChangeRequest {
            replication_factor: Some(1),
            preferred_zones: Some(Vec::new()),
            ..ChangeRequest::default()
        };
        placement.preview(view.plan_change(&placement, &request).unwrap().unwrap(), 2);
        let row = view.plan_failback(&placement, "b").unwrap().unwrap();
        assert_eq!(
            (row.brokers.len(), row.layout.factor(PartitionId::FIRST, 4), row.layout.preferred_zones.len()),
            (4, 1, 0)
        );
    }
}
