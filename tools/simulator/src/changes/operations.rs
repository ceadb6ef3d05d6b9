//! The operations that the operator chooses from.

use tidemill_cluster::ChangeRequest;
use tidemill_core::ids::BrokerId;

use super::expected::ExpectedTopic;
use super::operator::Operator;
use super::{cancellation, topics};

/// The cost of a run grows with the number of replicas.
const PARTITION_COUNT_MAX: u32 = 5;
const ZONES: [&str; 3] = ["east", "west", "north"];

/// A kind of operation.
pub struct Operation {
    pub name: &'static str,
    /// Its relative frequency in the current state; 0 if it is impossible.
    pub weight: fn(&Operator<'_>) -> u32,
    /// Starts the operation and updates the expected cluster. The caller waits for its completion.
    pub run: fn(&mut Operator<'_>) -> Result<(), String>,
}

pub const OPERATIONS: &[Operation] = &[
    Operation { name: "grow", weight: |it| when(it.broker_count() < 3, 50), run: grow },
    Operation { name: "add broker", weight: |it| when(!it.spares().is_empty(), 4), run: add_broker },
    Operation { name: "remove broker", weight: |it| when(it.broker_count() > 1, 4), run: remove_broker },
    Operation { name: "replace broker", weight: |it| when(!it.spares().is_empty(), 4), run: replace_broker },
    Operation {
        name: "raise factor",
        weight: |it| when(!it.below_full_replication().is_empty(), 10),
        run: raise_factor,
    },
    Operation { name: "lower factor", weight: |it| when(it.expected.factor_max() > 1, 3), run: lower_factor },
    Operation { name: "introduce zones", weight: |it| when(!it.has_zones(), 5), run: introduce_zones },
    Operation {
        name: "prefer zone",
        weight: |it| when(!it.world.oracle.catalog.placement.layout().zones.is_empty(), 10),
        run: prefer_zone,
    },
    Operation {
        name: "create topic",
        weight: |it| when(it.expected.partition_count() < PARTITION_COUNT_MAX, 9),
        run: topics::create,
    },
    Operation {
        name: "add partitions",
        weight: |it| when(it.expected.partition_count() < PARTITION_COUNT_MAX, 16),
        run: topics::add_partitions,
    },
    Operation {
        name: "delete topic",
        weight: |it| when(it.expected.topics.len() > 1, 16),
        run: topics::delete,
    },
    Operation { name: "cancel change", weight: |_| 20, run: cancel_change },
    Operation {
        name: "cancel growth",
        weight: |it| when(it.expected.partition_count() < PARTITION_COUNT_MAX, 16),
        run: cancellation::cancel_growth,
    },
];

fn when(is_possible: bool, weight: u32) -> u32 {
    if is_possible { weight } else { 0 }
}

impl Operator<'_> {
    fn broker_count(&self) -> u32 {
        self.expected.brokers.len() as u32
    }

    fn spares(&self) -> Vec<BrokerId> {
        BrokerId::below(self.world.hosts.len() as u32)
            .filter(|it| !self.expected.brokers.contains(it))
            .collect()
    }

    fn has_zones(&self) -> bool {
        self.world.hosts[0].site.zone.is_some()
    }

    fn below_full_replication(&self) -> Vec<String> {
        self.topics_where(|topic| topic.factor < self.broker_count())
    }

    fn topics_where(&self, holds: impl Fn(&ExpectedTopic) -> bool) -> Vec<String> {
        self.expected.topics.iter().filter(|(_, topic)| holds(topic)).map(|(name, _)| name.clone()).collect()
    }

    /// Chooses brokers to add. A single broker is first restarted with `--accept-peers`.
    fn choose_new_brokers(&mut self, count: u32) -> Vec<BrokerId> {
        if !std::mem::replace(&mut self.world.hosts[0].site.has_peers, true) {
            self.restart(0);
        }
        let mut spares = self.spares();
        (0..count).map(|_| spares.swap_remove(self.world.rng.below(spares.len()))).collect()
    }

    /// Sets the factor of one of these topics, or sometimes of all topics.
    fn change_factor(
        &mut self,
        mut topics: Vec<String>,
        choices: impl Fn(u32) -> Vec<u32>,
    ) -> Result<(), String> {
        let rng = &mut self.world.rng;
        let name = topics.swap_remove(rng.below(topics.len()));
        let replication_factor = Some(rng.pick(&choices(self.expected.topics[&name].factor)));
        let topic = rng.permille(600).then_some(name);
        self.change(&ChangeRequest { replication_factor, topic, ..ChangeRequest::default() })
    }
}

/// Grows to three brokers and three replicas in one change.
fn grow(operator: &mut Operator<'_>) -> Result<(), String> {
    let add = operator.choose_new_brokers(3 - operator.broker_count());
    operator.change(&ChangeRequest { add, replication_factor: Some(3), ..ChangeRequest::default() })
}

fn add_broker(operator: &mut Operator<'_>) -> Result<(), String> {
    let add = operator.choose_new_brokers(1);
    operator.change(&ChangeRequest { add, ..ChangeRequest::default() })
}

fn remove_broker(operator: &mut Operator<'_>) -> Result<(), String> {
    let (remove, remaining) =
        (vec![operator.world.rng.pick(&operator.expected.brokers)], operator.broker_count() - 1);
    let replication_factor = (operator.expected.factor_max() > remaining).then_some(remaining);
    operator.change(&ChangeRequest { remove, replication_factor, ..ChangeRequest::default() })
}

/// Adds one broker and removes another, which may have failed permanently.
fn replace_broker(operator: &mut Operator<'_>) -> Result<(), String> {
    let old = operator.world.rng.pick(&operator.expected.brokers);
    if operator.world.rng.permille(500) && operator.faults.may_lose_disk(operator.world, old.index()) {
        operator.faults.lose_disk(operator.world, old.index());
        operator.switch_off(old.index());
    }
    let add = operator.choose_new_brokers(1);
    operator.change(&ChangeRequest { add, remove: vec![old], ..ChangeRequest::default() })
}

fn raise_factor(operator: &mut Operator<'_>) -> Result<(), String> {
    let count = operator.broker_count();
    operator.change_factor(operator.below_full_replication(), |factor| {
        vec![factor + 1, 3.clamp(factor + 1, count), count]
    })
}

fn lower_factor(operator: &mut Operator<'_>) -> Result<(), String> {
    operator.change_factor(operator.topics_where(|topic| topic.factor > 1), |factor| (1..factor).collect())
}

/// Starts a change of the brokers or the replication factors, and cancels it.
fn cancel_change(operator: &mut Operator<'_>) -> Result<(), String> {
    let names = ["grow", "add broker", "remove broker", "raise factor", "lower factor"];
    let weight = |it: &Operation| when(names.contains(&it.name), (it.weight)(operator));
    let weights: Vec<u32> = OPERATIONS.iter().map(weight).collect();
    let operation = &OPERATIONS[operator.world.rng.weighted(&weights)];
    cancellation::cancel_change(operator, operation.run)
}

/// Restarts each broker with a zone. The cluster then spreads the replicas by itself.
fn introduce_zones(operator: &mut Operator<'_>) -> Result<(), String> {
    let (zone_count, stride) = operator.world.rng.pick(&[(2, 1), (2, 2), (3, 1), (3, 2)]);
    for host in 0..operator.world.hosts.len() {
        operator.world.hosts[host].site.zone = Some(ZONES[host / stride % zone_count].to_owned());
        operator.restart(host);
        operator.run_for(100_000_000)?;
    }
    operator.wait_until("the catalog to record the zones", |it| {
        let zone = |broker: &BrokerId| it.world.hosts[broker.index()].site.zone.as_deref();
        let (brokers, placement) = (&it.expected.brokers, &it.world.oracle.catalog.placement);
        brokers.iter().all(|broker| zone(broker) == zone(&brokers[0]))
            || brokers.iter().all(|broker| zone(broker) == placement.zone_of(*broker))
    })
}

/// Each partition must then get a leader in that zone without further requests.
fn prefer_zone(operator: &mut Operator<'_>) -> Result<(), String> {
    let broker = operator.world.rng.pick(&operator.expected.brokers);
    let zone = operator.world.hosts[broker.index()].site.zone.clone();
    let preferred_zones = Some(zone.iter().cloned().collect());
    operator.change(&ChangeRequest { preferred_zones, ..ChangeRequest::default() })?;
    let mut remaining = operator.world.oracle.catalog.partitions();
    operator.wait_until("leaders in the preferred zone", |Operator { world, .. }| {
        remaining.retain(|it| world.leader_of(*it).is_none_or(|host| world.hosts[host].site.zone != zone));
        remaining.is_empty()
    })
}
