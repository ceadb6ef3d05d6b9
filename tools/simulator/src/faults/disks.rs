//! Lost and damaged disks in clusters. A quorum always keeps everything.

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::io::sim::SECTOR_BYTES;
use tidemill_journal::Identity;

use crate::host::{Host, Process, directory_of};
use crate::injected_damage::{damaged_block, has_witness, log_blocks, snapshots};
use crate::sinks::SinkFolder;
use crate::world::World;
use tidemill_partition::Partition;

impl World {
    /// Whether all machines in use run, and all replicas are voters with all committed entries.
    pub fn is_whole(&self) -> bool {
        let mut processes = self.hosts.iter().filter(|host| !host.is_off).map(|host| host.process.as_ref());
        processes
            .all(|process| process.is_some_and(|process| process.is_whole() && process.has_all(&self.oracle)))
    }

    /// Whether all machines run, all replicas are voters, and all disks except that of `host` have all committed
    /// entries.
    fn can_spare(&self, host: usize) -> bool {
        self.hosts.iter().enumerate().all(|(number, other)| {
            let process = other.process.as_ref().filter(|process| process.is_whole());
            process.is_some_and(|process| number == host || process.stores_all(&self.oracle))
        })
    }

    /// Replaces the disk of a machine by an empty one, if that is allowed now.
    pub fn wipe(&mut self, host: usize) {
        self.forget_repaired_damage();
        if self.swarm.replication_factor >= 3 && self.injected_damage.is_empty() && self.is_whole() {
            self.replace_disk(host);
        }
    }

    /// A process that is about to end may also lose its disk. Returns whether it did, and has ended.
    pub fn loses_disk(&mut self, host: usize) -> bool {
        let permille = self.swarm.empty_disk_permille;
        if permille == 0 || self.swarm.replication_factor < 3 || !self.rng.permille(permille) {
            return false;
        }
        self.loses_disk_if_spare(host)
    }

    /// Replaces the disk of a machine if the other machines have everything. Returns whether it did.
    pub fn loses_disk_if_spare(&mut self, host: usize) -> bool {
        self.forget_repaired_damage();
        let is_allowed =
            self.swarm.replication_factor >= 3 && self.injected_damage.is_empty() && self.can_spare(host);
        if is_allowed {
            self.replace_disk(host);
        }
        is_allowed
    }

    /// Replaces the disk without any checks.
    pub fn replace_disk(&mut self, host: usize) {
        self.counts.wiped_disks += 1;
        if self.hosts[host].process.is_some() {
            self.stop_process(host, true);
        }
        let place = &mut self.hosts[host];
        place.disk.replace();
        place.sinks = place.sinks.as_ref().map(|_| SinkFolder::new());
        place.known.clear();
        place.site.empty_directory(self.rng.next());
        // An earlier disk may have joined without the flag.
        place.site.joined = host >= self.swarm.broker_count;
        place.lose_all();
        self.injected_damage.forget(host);
        self.trace.event(self.now_ns, "wiped", &[host as i64], String::new);
    }

    fn forget_repaired_damage(&mut self) {
        let hosts = &self.hosts;
        self.injected_damage.close_healed(|host| hosts[host].disk.clone());
    }

    /// A partition with a complete replica on this machine and on all others of its group, with its last entry.
    fn pick_partition_to_damage(&mut self, host: usize) -> Option<(PartitionId, u64)> {
        let held: Vec<PartitionId> = self.hosts[host].replicas().map(Partition::id).collect();
        if self.swarm.replication_factor < 3 || held.is_empty() {
            return None;
        }
        let partition = held[self.rng.below(held.len())];
        let mut last = u64::MAX;
        for (other, host) in self.hosts.iter().enumerate() {
            if host.site.distribution.rank(partition, BrokerId(other as u32)).is_some() {
                let replica = host.replica(partition)?;
                let durable =
                    replica.journal().durable_index().get().max(replica.snapshot_status().newest_index);
                last = last.min(replica.applied_index().min(replica.committed_index()).min(durable));
                if !replica.is_member() {
                    return None;
                }
            }
        }
        Some((partition, last.min(self.oracle.known(partition))))
    }

    /// Damages blocks in the log of a machine, while its process runs or between two processes.
    pub fn damage_log(&mut self, host: usize) {
        let is_damaged = self.damage_blocks(host);
        self.restart_damaged(host, is_damaged);
    }

    /// Damages blocks in the log of a machine, if that is allowed now.
    pub fn damage_blocks(&mut self, host: usize) -> bool {
        self.forget_repaired_damage();
        let Some((partition, last)) = self.pick_partition_to_damage(host) else { return false };
        let disk = self.hosts[host].disk.clone();
        let identity = Identity { cluster: self.hosts[host].site.cluster_id, partition: partition.get() };
        let blocks = log_blocks(&disk, &directory_of(partition).join("journal"), identity);
        let wanted = 1 + self.rng.below(4) + blocks.len() * self.swarm.damaged_permille as usize / 1000;
        let mut done = 0;
        for _ in 0..3 * wanted {
            if blocks.is_empty() || done == wanted {
                break;
            }
            let at = self.rng.below(blocks.len());
            let place = blocks[at].place;
            let entries = (place.first_index, place.last_index);
            let is_allowed = place.last_index <= last
                && has_witness(&blocks, at)
                && self.injected_damage.allow(host, partition, entries);
            if !is_allowed {
                continue;
            }
            let bytes = damaged_block(&disk, &blocks, at, &mut self.rng);
            let to = (&*blocks[at].path, place.offset as usize, bytes);
            self.injected_damage.inject(&disk, (host, partition), entries, to);
            self.counts.damaged_blocks += 1;
            self.counts.damaged_entries += entries.1 - entries.0 + 1;
            done += 1;
        }
        let numbers = [host as i64, i64::from(partition), done as i64];
        self.trace.event(self.now_ns, "damaged", &numbers, String::new);
        done > 0
    }

    /// Flips a bit in one copy of a spill file, or fills it with zeros. Even a single broker must survive that.
    fn damage_spill_file(&mut self, host: usize) {
        let disk = self.hosts[host].disk.clone();
        let mut paths = disk.paths();
        // The number of a file decides which of its copies stays intact.
        paths.retain(|path| match path.as_os_str().as_encoded_bytes().strip_suffix(b".rows") {
            Some([.., digit, b'.', copy]) => (digit ^ copy) & 1 == 0,
            _ => false,
        });
        if paths.is_empty() {
            return;
        }
        let path = &paths[self.rng.below(paths.len())];
        let mut content = disk.content(path).unwrap_or_default();
        let Some(last) = content.iter().rposition(|byte| *byte != 0) else { return };
        match self.rng.permille(500) {
            true => content.fill(0),
            false => content[self.rng.below(last + 1)] ^= 1 << self.rng.below(8),
        }
        disk.overwrite(path, 0, &content);
        self.counts.damaged_spill_files += 1;
        self.trace.event(self.now_ns, "damaged spill file", &[host as i64], || path.display().to_string());
    }

    /// Flips a bit in one snapshot of a machine, or in each one, so that it may have nothing to start from.
    pub fn damage_snapshot(&mut self, host: usize) {
        self.damage_spill_file(host);
        self.forget_repaired_damage();
        let Some((partition, last)) = self.pick_partition_to_damage(host) else { return };
        let disk = self.hosts[host].disk.clone();
        let mut found = snapshots(&disk, &directory_of(partition).join("snapshots"));
        found.retain(|path| disk.durable_content(path).is_some_and(|content| !content.is_empty()));
        let replica = self.hosts[host].replica(partition);
        let begins = replica.is_some_and(|one| one.journal().first_index().get() == 1);
        let is_log_whole = begins && !self.injected_damage.had(host, partition);
        if found.is_empty() || self.injected_damage.has(host, partition) {
            return;
        }
        let is_total = !is_log_whole && (found.len() == 1 || self.rng.permille(300));
        let entries = (1, if is_total { u64::MAX } else { last });
        let is_allowed = if is_total { self.injected_damage.is_empty() && self.is_whole() } else { true };
        if !is_allowed || !self.injected_damage.allow(host, partition, entries) {
            return;
        }
        let which = self.rng.below(found.len());
        for (number, path) in found.iter().enumerate() {
            if !is_total && number != which {
                continue;
            }
            let content = disk.durable_content(path).unwrap_or_default();
            let at = self.rng.below(content.len());
            // A whole sector identifies the damage reliably.
            let start = at - at % SECTOR_BYTES;
            let mut sector = content[start..content.len().min(start + SECTOR_BYTES)].to_vec();
            sector[at - start] ^= 1 << self.rng.below(8);
            self.injected_damage.inject(&disk, (host, partition), entries, (path, start, sector));
            self.counts.damaged_snapshots += 1;
            let numbers = [host as i64, i64::from(partition), at as i64];
            self.trace.event(self.now_ns, "damaged snapshot", &numbers, || path.display().to_string());
        }
        if is_total {
            self.hosts[host].lose_all();
            // Stop at once: the group must not depend on the damaged snapshot.
            return self.stop_process(host, true);
        }
        self.restart_damaged(host, true);
    }

    /// Restarts a machine, because a start detects damage, as reads do.
    fn restart_damaged(&mut self, host: usize, is_damaged: bool) {
        if is_damaged && self.rng.permille(700) {
            let by_power = self.rng.permille(500);
            self.stop_process(host, by_power);
        }
    }
}

impl Host {
    /// The replicas of the process.
    pub fn replicas(&self) -> impl Iterator<Item = &Partition> {
        self.process.iter().flat_map(Process::replicas)
    }

    /// The process's replica of a partition.
    pub fn replica(&self, partition: PartitionId) -> Option<&Partition> {
        self.replicas().find(|replica| replica.id() == partition)
    }
}
