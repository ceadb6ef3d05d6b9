//! Faults between machines, and power losses of all machines.

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_raft::Change;

use crate::site::address;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

impl World {
    /// Stops a process as by a signal. Its machine and clocks continue.
    pub(super) fn pause(&mut self, host: usize) {
        self.counts.pauses += 1;
        let until_ns = self.now_ns + self.rng.between(50 * MS_NS, 6 * SECOND_NS);
        self.pause_until(host, until_ns);
    }

    /// The same with a given end.
    pub fn pause_until(&mut self, host: usize, until_ns: u64) {
        if let Some(process) = &mut self.hosts[host].process {
            process.paused_until_ns = process.paused_until_ns.max(until_ns);
        }
    }

    /// Isolates a machine from one other machine or from all, in one or both directions.
    pub fn cut(&mut self, host: usize, duration_ns_max: u64) {
        let count = self.hosts.len();
        if count == 1 {
            return;
        }
        self.counts.cuts += 1;
        let one = (host + 1 + self.rng.below(count - 1)) % count;
        let others: Vec<usize> = if self.rng.permille(500) {
            vec![one]
        } else {
            (0..count).filter(|other| *other != host).collect()
        };
        let way = self.rng.below(4);
        self.cut_off(host, &others, way != 2, way != 3);
        let until_ns = self.now_ns + self.rng.between(100 * MS_NS, duration_ns_max);
        // All links are healed together. Otherwise soon none would be left.
        self.faults.mends_ns = self.faults.mends_ns.min(until_ns);
        self.faults.passes_ns = self.faults.passes_ns.min(self.faults.mends_ns);
    }

    /// Blocks the frames that a machine sends (`out`) or receives (`in_`).
    pub fn cut_off(&mut self, host: usize, others: &[usize], out: bool, in_: bool) {
        let own = address(host).ip();
        for other in others {
            let theirs = address(*other).ip();
            if out {
                self.network.cut_one_way(own, theirs);
            }
            if in_ {
                self.network.cut_one_way(theirs, own);
            }
        }
        let numbers = [host as i64, i64::from(out), i64::from(in_)];
        self.trace.event(self.now_ns, "cut", &numbers, || format!("{others:?}"));
    }

    /// Heals cut links when their time has come.
    pub(super) fn mend(&mut self) {
        if self.faults.mends_ns <= self.now_ns {
            self.faults.mends_ns = u64::MAX;
            self.network.heal_all();
            self.trace.event(self.now_ns, "mended", &[], String::new);
        }
    }

    pub(crate) fn reset(&mut self, host: usize) {
        let count = self.hosts.len();
        let other = (host + 1 + self.rng.below(count.max(2) - 1)) % count;
        if other != host {
            self.counts.resets += 1;
            self.network.reset(address(host).ip(), address(other).ip());
        }
    }

    /// All machines lose their power.
    pub fn lose_power_everywhere(&mut self) {
        self.counts.outages += 1;
        for host in 0..self.hosts.len() {
            if self.hosts[host].process.is_some() {
                self.stop_process(host, true);
            }
        }
    }

    /// A leader demotes some of its voters to learners, and promotes them again as soon as possible. This happens only
    /// while all replicas are well, because the remaining voters must be a quorum.
    pub(super) fn change_members(&mut self) {
        if !self.is_whole() {
            return;
        }
        let partition =
            PartitionId::of(self.rng.between(1, u64::from(self.swarm.partition_count) + 1) as u32);
        let Some(leader) = self.leader_of(partition) else { return };
        let count = 1 + self.rng.below(2);
        let first = self.rng.below(self.hosts.len());
        let Some(process) = &mut self.hosts[leader].process else { return };
        for run in &mut process.shards {
            let mut partitions = run.shard.app_mut().partitions_mut().iter_mut();
            let Some(leading) = partitions.find(|one| one.id() == partition) else { continue };
            let voters = leading.configuration().voters;
            let others =
                voters.as_slice().iter().filter(|voter| voter.broker() != Some(BrokerId(leader as u32)));
            let steps: Vec<Change> = others
                .cycle()
                .skip(first)
                .take(count.min(voters.len() - 1))
                .map(|id| Change::Learner(*id))
                .collect();
            if !steps.is_empty() && leading.propose_change(&steps).is_ok() {
                self.counts.member_changes += 1;
            }
            run.next_ns = self.now_ns;
        }
    }

    /// A replica that has just entered a new term, usually by voting, may lose its power before anything else. Its vote
    /// must be durable.
    pub fn crash_in_new_term(&mut self, host: usize) {
        let permille = self.swarm.new_term_crash_permille;
        if self.common.draining || permille == 0 || !self.rng.permille(permille) {
            return;
        }
        self.counts.power_losses += 1;
        self.counts.new_term_crashes += 1;
        if !self.loses_disk(host) {
            self.stop_process(host, true);
        }
        self.hosts[host].restart_ns = self.now_ns + self.rng.between(MS_NS, 30 * MS_NS);
    }

    /// An operator requests a transfer of leadership to a random broker.
    pub(crate) fn ask_for_transfer(&mut self, host: usize) {
        let partition = self.rng.pick(&self.oracle.catalog.partitions());
        let to = BrokerId(self.rng.below(self.hosts.len()) as u32);
        let place = &mut self.hosts[host];
        let held = place.site.map().members(partition).contains(&to);
        let Some(process) = place.process.as_mut().filter(|_| held) else { return };
        let Some(membership) = &process.membership else { return };
        let shard = process.view.map().shard_of(partition);
        if membership.transfers[shard].try_send((partition, to)).is_ok() {
            self.counts.transfers += 1;
            process.shards[shard].next_ns = self.now_ns;
        }
    }
}
