//! Turns an operator's request into the next list of brokers in the catalog, or refuses it because it is unsafe.

use serde::Deserialize;
use tidemill_core::ids::BrokerId;
use tidemill_net::gossip::MemberState;
use tidemill_record::ChangeCause;
use tidemill_record::limits::REPLICAS_MAX;

use crate::zone_changes::set_factor;
use crate::{BROKER_COUNT_MAX, ClusterRow, ClusterView, Layout, Release, ReplicaPlacement, Topic, joined};

/// A change of the cluster. Fields that are not set keep their values.
#[derive(Clone, Debug, Default, Deserialize, serde::Serialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ChangeRequest {
    /// Brokers to add.
    pub add: Vec<BrokerId>,
    /// Brokers to remove.
    pub remove: Vec<BrokerId>,
    /// The new number of brokers, instead of `add` and `remove`: the members are the node IDs below it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_count: Option<u32>,
    /// The new replication factor.
    pub replication_factor: Option<u32>,
    /// The new replication factor of only those topics that have a lower one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_replication_factor: Option<u32>,
    /// The new number of partitions.
    pub partitions: Option<u32>,
    /// The topic to change. If it is not set, all topics get the replication factor, and the default topic the partitions.
    pub topic: Option<String>,
    /// The zones in which leaders should be, best first.
    pub preferred_zones: Option<Vec<String>>,
    /// Whether to report the plan without changing anything.
    pub dry_run: bool,
}

impl ChangeRequest {
    /// Validates `broker_count`, which the caller's API calls `field`.
    ///
    /// # Errors
    /// It is out of range, or combined with a list of brokers.
    pub fn check_broker_count(&self, field: &str) -> Result<(), ChangeError> {
        match self.broker_count {
            None => Ok(()),
            Some(1..=BROKER_COUNT_MAX) if self.add.is_empty() && self.remove.is_empty() => Ok(()),
            Some(_) => Err(ChangeError::Invalid(format!(
                "{field} must be between 1 and {BROKER_COUNT_MAX}, and cannot be combined with add or remove"
            ))),
        }
    }
}

/// The reason why a change of the cluster is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The change needs a broker that gossip does not report as alive. It may just be starting.
    #[error("{0}")]
    Unreachable(String),
    /// The change is invalid or unsafe.
    #[error("{0}")]
    Invalid(String),
}

impl ClusterView {
    /// The zone that a broker was started with, as far as this broker has heard.
    pub fn announced_zone(&self, broker: BrokerId) -> Option<String> {
        if broker == self.broker_id() {
            return self.zone().map(str::to_owned);
        }
        let peers = self.locked();
        Release::of(&peers.iter().find(|peer| peer.broker == broker)?.member).zone
    }

    /// The CHANGE command for a request; `None` if the cluster is already as requested.
    ///
    /// # Errors
    /// The reason why the request is invalid or unsafe.
    pub fn plan_change(
        &self,
        placement: &ReplicaPlacement,
        request: &ChangeRequest,
    ) -> Result<Option<ClusterRow>, ChangeError> {
        let brokers = self.changed_brokers(placement, request)?;
        let mut layout = Layout { zones: self.zones_of(placement, &brokers)?, ..placement.layout().clone() };
        if let Some(preferred) = &request.preferred_zones {
            check_preferred(preferred, &layout.zones)?;
            layout.preferred_zones.clone_from(preferred);
        }
        layout.preferred_zones.retain(|zone| layout.zones.contains(zone));
        let topics = self.created_topics();
        if let Some(name) = request.topic.as_ref().filter(|name| topics.iter().all(|it| it.name != **name)) {
            return Err(ChangeError::Invalid(format!("the topic '{name}' does not exist")));
        }
        change_factors(&mut layout, &topics, request)?;
        if request.replication_factor.or(request.min_replication_factor).is_none() {
            // These topics have as many replicas as the cluster has allowed so far.
            let (before, after) = (placement.brokers().len() as u32, brokers.len() as u32);
            let factor = after.min(crate::REPLICATION_FACTOR_DEFAULT);
            for topic in topics.iter().filter(|_| before < factor) {
                if layout.factor(topic.first(), topic.replication_factor) == before {
                    set_factor(&mut layout, topic, factor);
                }
            }
        }
        if brokers == placement.brokers() && layout == *placement.layout() {
            return Ok(None);
        }
        let deleted: Vec<Topic> = self.catalog().topics().into_iter().filter(Topic::is_deleted).collect();
        layout.factors.retain(|(first, ..)| !deleted.iter().any(|topic| topic.range().contains(first)));
        for topic in &topics {
            let (name, count) = (&topic.name, brokers.len());
            let factor = layout.factor(topic.first(), topic.replication_factor);
            if factor as usize > count {
                return Err(ChangeError::Invalid(format!(
                    "the cluster would have {count} broker(s), fewer than the replication factor of the topic '{name}' \
                     ({factor}); add another broker first, or choose a lower replication factor"
                )));
            }
        }
        let row = self.change_row(placement, brokers, layout, ChangeCause::Request);
        self.check_remaining_replicas(placement, &row)?;
        Ok(Some(row))
    }

    /// The CHANGE command that records the zones that the brokers announce; `None` if the catalog has them already.
    pub fn plan_zone_change(&self, placement: &ReplicaPlacement) -> Option<ClusterRow> {
        let zones = self.zones_of(placement, placement.brokers()).ok()?;
        let ClusterRow { brokers, layout, .. } = (zones != placement.layout().zones)
            .then(|| self.plan_change(placement, &ChangeRequest::default()).ok()?)??;
        Some(self.change_row(placement, brokers, layout, ChangeCause::AnnouncedZones))
    }

    /// A CHANGE command in the agreed formats.
    pub(crate) fn change_row(
        &self,
        placement: &ReplicaPlacement,
        brokers: Vec<BrokerId>,
        layout: Layout,
        cause: ChangeCause,
    ) -> ClusterRow {
        ClusterRow { change: placement.change(), brokers, layout, cause, ..ClusterRow::default() }
    }

    /// Warnings about partitions that survive fewer losses after a change.
    pub fn change_warnings(&self, before: &ReplicaPlacement, after: &ReplicaPlacement) -> Vec<String> {
        let (mut warnings, topics) = (Vec::new(), self.created_topics());
        let factor = |topic: &Topic| after.layout().factor(topic.first(), topic.replication_factor);
        if topics.iter().any(|topic| factor(topic) > factor(&topics[0])) {
            warnings.push(
                "the default topic stores the list of brokers, but has fewer replicas than another topic"
                    .to_owned(),
            );
        }
        for topic in &topics {
            for partition in topic.ids() {
                let [old, new] =
                    [before, after].map(|it| it.tolerance(&it.wanted(partition, topic.replication_factor)));
                let name = &topic.name;
                if new.brokers < old.brokers {
                    let (new, old) = (new.brokers, old.brokers);
                    warnings.push(format!(
                        "the topic '{name}' will survive the loss of {new} broker(s) instead of {old}"
                    ));
                }
                let was_safe =
                    |zone: &&String| old.critical_zones.as_ref().is_some_and(|old| !old.contains(zone));
                for zone in new.critical_zones.iter().flatten().filter(was_safe) {
                    warnings.push(format!(
                        "partitions of the topic '{name}' will not survive the loss of the zone '{zone}'"
                    ));
                }
            }
        }
        warnings.sort_unstable();
        warnings.dedup();
        warnings
    }

    /// The partition ranges of all existing topics, with the replication factors that they were created with.
    pub fn created_topics(&self) -> Vec<Topic> {
        let initial = self.map().distribution();
        let default = Topic::default_one(initial.partition_count(), initial.replication_factor());
        std::iter::once(default).chain(self.catalog().topics()).filter(|it| !it.is_deleted()).collect()
    }

    fn changed_brokers(
        &self,
        placement: &ReplicaPlacement,
        request: &ChangeRequest,
    ) -> Result<Vec<BrokerId>, ChangeError> {
        if request.add.len().max(request.remove.len()) > BROKER_COUNT_MAX as usize {
            return Err(ChangeError::Invalid(format!("a cluster has at most {BROKER_COUNT_MAX} brokers")));
        }
        request.check_broker_count("brokerCount")?;
        let mut brokers = placement.brokers().to_vec();
        brokers.retain(|broker| request.broker_count.is_none_or(|count| broker.get() < count));
        for broker in &request.remove {
            if request.add.contains(broker) {
                return Err(ChangeError::Invalid(format!(
                    "broker {broker} cannot be both added and removed"
                )));
            }
            // Repeating a removal is allowed.
            if !placement.has_had(*broker) {
                let members = joined(placement.brokers());
                return Err(ChangeError::Invalid(format!(
                    "broker {broker} is not a member of the cluster; the members are: {members}"
                )));
            }
            brokers.retain(|other| other != broker);
        }
        for broker in request.add.iter().copied().chain(BrokerId::below(request.broker_count.unwrap_or(0))) {
            if brokers.contains(&broker) {
                continue;
            }
            if broker.get() >= BROKER_COUNT_MAX {
                return Err(ChangeError::Invalid(format!(
                    "a node ID must be less than {BROKER_COUNT_MAX}, not {broker}"
                )));
            }
            if !self.is_alive(broker) {
                return Err(ChangeError::Unreachable(format!(
                    "broker {broker} is not reachable; start it with --join --node-id {broker} and --contact-points"
                )));
            }
            brokers.push(broker);
        }
        brokers.sort_unstable();
        Ok(brokers)
    }

    /// Whether a broker is reachable and not suspected.
    pub fn is_alive(&self, broker: BrokerId) -> bool {
        broker == self.broker_id()
            || self
                .locked()
                .iter()
                .any(|peer| peer.broker == broker && peer.member.state == MemberState::Alive)
    }

    /// The zones of these brokers. A cluster starts to use zones when all brokers have one and they are not all the same.
    fn zones_of(
        &self,
        placement: &ReplicaPlacement,
        brokers: &[BrokerId],
    ) -> Result<Vec<String>, ChangeError> {
        let has_zones = !placement.layout().zones.is_empty();
        let zone = |broker: &BrokerId| {
            self.announced_zone(*broker)
                .or_else(|| placement.zone_of(*broker).map(str::to_owned))
                .ok_or(*broker)
        };
        match brokers.iter().map(zone).collect::<Result<Vec<String>, BrokerId>>() {
            Ok(zones) if has_zones => Ok(zones),
            Ok(zones) if zones.iter().any(|it| *it != zones[0]) => Ok(zones),
            Err(broker) if has_zones => Err(ChangeError::Invalid(format!(
                "the cluster uses zones; restart broker {broker} with --zone"
            ))),
            _ => Ok(Vec::new()),
        }
    }

    /// A partition must not drop working replicas in favor of failed ones.
    pub(crate) fn check_remaining_replicas(
        &self,
        placement: &ReplicaPlacement,
        row: &ClusterRow,
    ) -> Result<(), ChangeError> {
        for (partition, initial) in self.map().factors() {
            let factor = row.layout.factor(partition, initial);
            if factor >= placement.layout().factor(partition, initial) {
                continue;
            }
            let wanted = row.layout.distribute(&row.brokers, partition, factor);
            if let Some(broker) = wanted.into_iter().find(|broker| !self.is_alive(*broker)) {
                return Err(ChangeError::Unreachable(format!(
                    "partition {partition} would have fewer replicas, and one of them is on broker {broker}, which is not \
                     reachable; start that broker, or remove it in the same change"
                )));
            }
        }
        Ok(())
    }
}

fn change_factors(layout: &mut Layout, topics: &[Topic], request: &ChangeRequest) -> Result<(), ChangeError> {
    let (factor, may_lower) = match (request.replication_factor, request.min_replication_factor) {
        (None, None) => return Ok(()),
        (Some(factor), None) => (factor, true),
        (None, Some(factor)) => (factor, false),
        (Some(_), Some(_)) => {
            return Err(ChangeError::Invalid(
                "replicationFactor cannot be combined with minReplicationFactor".to_owned(),
            ));
        }
    };
    if !(1..=REPLICAS_MAX as u32).contains(&factor) {
        return Err(ChangeError::Invalid(format!(
            "the replication factor must be between 1 and {REPLICAS_MAX}, not {factor}"
        )));
    }
    for topic in topics.iter().filter(|it| request.topic.as_ref().is_none_or(|name| it.name == *name)) {
        if may_lower || layout.factor(topic.first(), topic.replication_factor) < factor {
            set_factor(layout, topic, factor);
        }
    }
    Ok(())
}

fn check_preferred(preferred: &[String], zones: &[String]) -> Result<(), ChangeError> {
    if zones.is_empty() && !preferred.is_empty() {
        return Err(ChangeError::Invalid(
            "the cluster has no zones; start every broker with --zone, and use at least two zones".to_owned(),
        ));
    }
    for (at, zone) in preferred.iter().enumerate() {
        if !zones.contains(zone) {
            return Err(ChangeError::Invalid(format!("no broker is in the zone '{zone}'")));
        }
        if preferred[..at].contains(zone) {
            return Err(ChangeError::Invalid(format!("the zone '{zone}' is listed twice")));
        }
    }
    Ok(())
}
