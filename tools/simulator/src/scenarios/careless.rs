//! An operator who restarts wiped brokers with their old flags at the worst time, and attaches volumes of other clusters.
//! Meanwhile, writers on all brokers increment a counter in the metadata store.

use std::collections::BTreeMap;

use tidemill_cluster::founding::{FOUNDING_GRACE_NS, FoundingRecord};
use tidemill_cluster::{ClusterView, Problem};
use tidemill_core::level::Level;
use tidemill_shard::ShardOrder;

use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

const COUNTER: &str = "counter";
const FOREIGN_CLUSTER_ID: u64 = 78;
const WRITE_INTERVAL_NS: u64 = 100 * MS_NS;
const WAIT_NS_MAX: u64 = 60 * SECOND_NS;

struct Operator<'a> {
    world: &'a mut World,
    /// The revision at which any broker has shown each value of the counter. Only committed values are shown.
    revisions: BTreeMap<u64, u64>,
}

/// The value of the counter in a broker's copy, and its revision.
fn counter(view: &ClusterView) -> (u64, u64) {
    let metadata = view.catalog().metadata();
    (
        metadata.get(COUNTER).map_or(0, |text| text.parse().expect("it is a number")),
        metadata.revision_of(COUNTER),
    )
}

/// Makes one mistake after another, each when the cluster has recovered from the previous one.
pub fn operate(world: &mut World) -> Result<(), String> {
    let mut operator = Operator { world, revisions: BTreeMap::new() };
    loop {
        operator.wait_for("all replicas", |world| world.common.is_deployed && world.is_whole())?;
        operator.make_mistake()?;
        if operator.world.now_ns >= operator.world.swarm.faults_ns {
            break;
        }
    }
    operator.world.heal();
    let highest = operator.revisions.last_key_value().map_or(0, |(value, _)| *value);
    operator.wait_for("a further increment on all brokers", |world| {
        world.hosts.iter().all(|host| host.process.as_ref().is_some_and(|it| counter(&it.view).0 > highest))
    })
}

impl Operator<'_> {
    fn make_mistake(&mut self) -> Result<(), String> {
        let world = &mut *self.world;
        let (host, mistake) = (world.rng.below(world.hosts.len()), world.rng.below(3));
        world.replace_disk(host);
        let others = (0..world.hosts.len()).filter(|other| *other != host);
        if mistake == 0 {
            let site = &mut world.hosts[host].site;
            (site.cluster_id, site.founding) = (FOREIGN_CLUSTER_ID, FoundingRecord::of_founder());
            site.placement.raise_level(Level::LATEST);
            self.wait_for("a report of the foreign volume", |world| {
                let mut processes = others.clone().filter_map(|other| world.hosts[other].process.as_ref());
                processes.any(|it| it.view.problems().list().contains_key(&Problem::ForeignBrokers))
            })?;
            self.run_for(2 * SECOND_NS)?;
            self.world.replace_disk(host);
            return Ok(());
        }
        // Either one other broker is away for longer than a candidate waits, or all of them are.
        let away_ns = FOUNDING_GRACE_NS + 4 * SECOND_NS;
        for other in others.take(if mistake == 1 { 1 } else { usize::MAX }) {
            world.stop_process(other, false);
            world.hosts[other].restart_ns = world.now_ns + away_ns;
        }
        self.run_for(away_ns)
    }

    fn run_for(&mut self, time_ns: u64) -> Result<(), String> {
        let end_ns = self.world.now_ns + time_ns;
        self.wait_for("the time", |world| world.now_ns >= end_ns)
    }

    fn wait_for(&mut self, what: &str, is_done: impl Fn(&World) -> bool) -> Result<(), String> {
        let end_ns = self.world.now_ns + WAIT_NS_MAX;
        while !is_done(self.world) {
            if self.world.now_ns >= end_ns {
                return Err(format!("the operator has waited in vain for {what}{}", self.world.describe()));
            }
            self.check_and_write()?;
            self.world.run_until(self.world.now_ns + WRITE_INTERVAL_NS)?;
        }
        Ok(())
    }

    fn check_and_write(&mut self) -> Result<(), String> {
        let world = &mut *self.world;
        for (number, host) in world.hosts.iter_mut().enumerate() {
            let Some(process) = &mut host.process else { continue };
            let (value, revision) = counter(&process.view);
            let is_member = match process.view.founded_id() {
                Some(id) if id == world.cluster_id => true,
                None | Some(FOREIGN_CLUSTER_ID) => false,
                Some(id) => return Err(format!("machine {number} has founded or joined the cluster {id}")),
            };
            if !is_member && revision > 0 {
                return Err(format!("machine {number} has the metadata of a cluster that it is not part of"));
            }
            if *self.revisions.entry(value).or_insert(revision) != revision {
                return Err(format!("an increment was lost: the counter has had the value {value} twice"));
            }
            if world.rng.permille(500) {
                let command =
                    process.view.catalog().metadata().put_command(COUNTER, &(value + 1).to_string());
                let run = &mut process.shards[process.view.map().shard_of(1)];
                run.next_ns = run.next_ns.min(world.now_ns);
                run.orders.send(ShardOrder::PutMetadata(command)).map_err(|_| "the shard has stopped")?;
            }
        }
        Ok(())
    }
}
