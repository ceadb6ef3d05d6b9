//! Injects faults at random times.

mod disks;
mod network;

use tidemill_core::io::sim::{Fault, NetworkRates};

use super::host::Host;
use super::rng::Rng;
use super::swarm::{FaultTimes, MS_NS, SECOND_NS};
use super::world::World;

/// A kind of fault: its name, its mean time, and how it is injected at a host.
type Kind = (&'static str, fn(&FaultTimes) -> u64, fn(&mut World, usize));

/// Kinds of faults, in the order of their times.
const KINDS: [Kind; KIND_COUNT] = [
    ("power loss", |times| times.power_loss, World::lose_power),
    ("kill", |times| times.kill, World::kill),
    ("io error", |times| times.io_error, World::ask_for_io_error),
    ("disk full", |times| times.disk_full, World::fill_disk),
    ("slow disk", |times| times.slow_disk, World::slow_disk),
    ("clock jump", |times| times.clock_jump, World::jump_clock),
    ("stall", |times| times.stall, World::stall),
    ("pause", |times| times.pause, World::pause),
    ("cut", |times| times.cut, |world, host| world.cut(host, 8 * SECOND_NS)),
    ("reset", |times| times.reset, World::reset),
    ("outage", |times| times.outage, |world, _| world.lose_power_everywhere()),
    ("transfer", |times| times.transfer, World::ask_for_transfer),
    ("wipe", |times| times.wipe, World::wipe),
    ("log damage", |times| times.log_damage, World::damage_log),
    ("snapshot damage", |times| times.snapshot_damage, World::damage_snapshot),
    ("members", |times| times.members, |world, _| world.change_members()),
];
const KIND_COUNT: usize = 16;
/// The error number of a failed disk operation.
const EIO: i32 = 5;

/// Time of the next fault of each kind.
#[derive(Debug)]
pub struct FaultPlan {
    means: [u64; KIND_COUNT],
    next_ns: [u64; KIND_COUNT],
    /// When a temporary fault ends.
    passes_ns: u64,
    /// When cut links are healed.
    mends_ns: u64,
    /// Whether faults that are due are skipped.
    pub is_paused: bool,
}

impl FaultPlan {
    /// A plan with these mean times between faults.
    pub fn new(times: &FaultTimes, rng: &mut Rng) -> Self {
        let means = KINDS.map(|(_, mean, _)| mean(times));
        let next_ns = means.map(|mean| if mean == 0 { u64::MAX } else { rng.around(mean) });
        Self { means, next_ns, passes_ns: u64::MAX, mends_ns: u64::MAX, is_paused: false }
    }

    /// Time of the next fault or of the end of one.
    pub fn next_ns(&self) -> u64 {
        self.next_ns.into_iter().chain([self.passes_ns]).min().expect("there are kinds")
    }

    fn stop(&mut self) {
        self.next_ns = [u64::MAX; KIND_COUNT];
        self.passes_ns = u64::MAX;
        self.mends_ns = u64::MAX;
    }
}

impl World {
    /// Injects the fault that is due.
    pub fn inject(&mut self) {
        if self.faults.passes_ns <= self.now_ns {
            return self.let_pass();
        }
        let due = (0..KIND_COUNT).min_by_key(|kind| self.faults.next_ns[*kind]).expect("there are kinds");
        let mean = self.faults.means[due];
        self.faults.next_ns[due] = self.now_ns + self.rng.around(mean).max(1);
        let host = self.rng.below(self.hosts.len());
        if self.hosts[host].process.is_none() || self.faults.is_paused {
            return;
        }
        let (name, _, inject) = KINDS[due];
        self.trace.event(self.now_ns, "fault", &[due as i64, host as i64], || name.to_owned());
        if due < 2 && self.loses_disk(host) {
            return;
        }
        inject(self, host);
    }

    fn kill(&mut self, host: usize) {
        self.counts.kills += 1;
        self.stop_process(host, false);
    }

    /// The power fails at once, or at one of the next disk operations.
    pub fn lose_power(&mut self, host: usize) {
        self.counts.power_losses += 1;
        if self.rng.permille(500) {
            return self.stop_process(host, true);
        }
        let disk = &self.hosts[host].disk;
        disk.crash_at(disk.index() + self.rng.below(12) as u64);
    }

    fn ask_for_io_error(&mut self, host: usize) {
        self.counts.io_errors += 1;
        let place = &mut self.hosts[host];
        place.has_injected_io_error = true;
        let at = place.disk.index() + self.rng.below(6) as u64;
        let fault = if self.rng.permille(700) { Fault::Error(EIO) } else { Fault::ShortWrite };
        place.disk.inject(at, fault);
    }

    /// Other files fill the disk: up to the limit where commands are refused, or almost completely.
    fn fill_disk(&mut self, host: usize) {
        self.counts.full_disks += 1;
        let reserved = Host::reserved_bytes(&self.swarm) as usize;
        let left = if self.rng.permille(700) {
            reserved / 2 + self.rng.below(reserved)
        } else {
            self.rng.below(reserved / 2)
        };
        let place = &mut self.hosts[host];
        place.is_full = left < reserved;
        place.full_until_ns = self.now_ns + self.rng.between(SECOND_NS, 10 * SECOND_NS);
        let used = place.disk.used_bytes();
        place.disk.set_space(Some(used + left));
        self.faults.passes_ns = self.faults.passes_ns.min(place.full_until_ns);
    }

    fn slow_disk(&mut self, host: usize) {
        self.counts.slow_disks += 1;
        let place = &mut self.hosts[host];
        let factor = self.rng.pick(&[10, 100, 1000]);
        let (from, to) = self.swarm.latency_ns;
        place.disk.set_latency_ns(from * factor, (to * factor).min(3 * SECOND_NS));
        place.slow_until_ns = self.now_ns + self.rng.between(SECOND_NS, 8 * SECOND_NS);
        self.faults.passes_ns = self.faults.passes_ns.min(place.slow_until_ns);
    }

    fn jump_clock(&mut self, host: usize) {
        self.counts.clock_jumps += 1;
        let far = self.rng.permille(200);
        let most_ms = if far { 3_600_000 } else { 20_000 };
        let ms = self.rng.below(most_ms) as i64 - if far { 0 } else { 10_000 };
        self.shift_wall(host, ms);
    }

    /// Steps the wall clock of a machine.
    pub fn shift_wall(&mut self, host: usize, ms: i64) {
        let place = &mut self.hosts[host];
        place.wall_off_ms += ms;
        if let Some(process) = &mut place.process {
            process.time.jump_wall_ms(ms);
        }
        self.trace.event(self.now_ns, "clock", &[host as i64, ms], String::new);
    }

    fn stall(&mut self, host: usize) {
        self.counts.stalls += 1;
        let until_ns = self.now_ns + self.rng.between(MS_NS, 3_000 * MS_NS);
        let which = self.rng.next() as usize;
        let Some(process) = &mut self.hosts[host].process else { return };
        let count = process.shards.len() + 1;
        match process.shards.get_mut(which % count) {
            Some(run) => run.stalled_until_ns = run.stalled_until_ns.max(until_ns),
            None => process.gateway_stalled_ns = process.gateway_stalled_ns.max(until_ns),
        }
    }

    fn let_pass(&mut self) {
        self.faults.passes_ns = u64::MAX;
        let (from, to) = self.swarm.latency_ns;
        for place in &mut self.hosts {
            if place.slow_until_ns <= self.now_ns {
                place.disk.set_latency_ns(from, to);
                place.slow_until_ns = u64::MAX;
            }
            if place.full_until_ns <= self.now_ns {
                place.disk.set_space(None);
                place.is_full = false;
                place.full_until_ns = u64::MAX;
            }
            let next_ns = place.slow_until_ns.min(place.full_until_ns);
            self.faults.passes_ns = self.faults.passes_ns.min(next_ns);
        }
        self.mend();
        self.faults.passes_ns = self.faults.passes_ns.min(self.faults.mends_ns);
    }

    /// Ends all faults.
    pub fn heal(&mut self) {
        self.faults.stop();
        self.trace.event(self.now_ns, "heal", &[], String::new);
        self.network.set_rates(NetworkRates::default());
        self.network.set_relay(None);
        self.network.heal_all();
        for host in 0..self.hosts.len() {
            let place = &mut self.hosts[host];
            place.disk.set_latency_ns(20_000, 200_000);
            place.disk.set_space(None);
            place.is_full = false;
            if let Some(process) = &mut place.process {
                process.resume();
            }
            // A clock that was set back would delay timers.
            let behind_ms = self.wall_max_ms - self.wall_ms(host);
            if behind_ms > 0 {
                self.shift_wall(host, behind_ms);
            }
        }
    }
}
