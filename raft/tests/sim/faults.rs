//! Injects crashes, corruption and network partitions. At most one replica has lost data at any time, so every entry
//! stays intact somewhere.

use tidemill_core::ids::Index;
use tidemill_raft::{Configuration, HardState, Raft, SuspectTail};

use super::disk::Snapshot;
use super::world::World;

impl World {
    pub fn inject_faults(&mut self) {
        for at in 0..self.nodes.len() {
            if self.nodes[at].raft.is_none() {
                if self.rng.permille(self.rates.restart) {
                    self.restart(at);
                }
            } else if self.rng.permille(self.rates.crash) {
                self.crash(at);
            } else {
                self.discard_corrupt_tail(at);
            }
        }
        if self.rng.permille(self.rates.partition) {
            self.partition();
        }
    }

    pub fn crash(&mut self, at: usize) {
        // The simulated driver does not store that the disk was lost, so such a replica never crashes.
        if self.nodes[at].raft.as_ref().is_some_and(Raft::is_amnesiac) {
            return;
        }
        let kept = self.rng.below(4);
        let keep_hard_state = self.rng.permille(300);
        self.nodes[at].crash(kept, keep_hard_state);
        let lost_disk = |node: &super::node::Node| node.raft.as_ref().is_some_and(Raft::is_amnesiac);
        if !self.nodes.iter().any(lost_disk) && self.rng.fork().permille(200) {
            // Drivers persist the commit index after a configuration change, and otherwise periodically. A crash may
            // therefore lose the fact that the last change was committed.
            let disk = &mut self.nodes[at].disk;
            disk.commit = disk.commit.min(disk.changes.0).max(disk.snapshot.last_included.index);
        }
        self.checks.count("crashes");
    }

    fn restart(&mut self, at: usize) {
        let others_healthy = (0..self.nodes.len()).all(|other| other == at || self.nodes[other].is_healthy());
        let others_healthy = others_healthy && self.nodes.iter().all(tolerates_data_loss);
        self.checks.restarted(self.nodes[at].id);
        if !others_healthy || !self.rng.permille(self.rates.corrupt) {
            self.nodes[at].start(false);
            return;
        }
        match self.rng.below(3) {
            0 => self.lose_tail(at),
            1 => self.corrupt_middle(at),
            _ => self.lose_disk(at),
        }
    }

    fn lose_tail(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let length = node.disk.journal.len();
        let Some(last) = node.disk.journal.last().map(|entry| entry.meta) else {
            node.start(false);
            return;
        };
        node.disk.journal.truncate(length - 1 - self.rng.below(length));
        // Corrupt entries that are now at the end of the log are lost too.
        let last_intact = node.disk.journal.iter().rposition(|entry| !entry.damaged);
        node.disk.journal.truncate(last_intact.map_or(0, |at| at + 1));
        // The term is known only if the entry headers survived.
        let last_term = if self.rng.permille(500) { last.term } else { node.disk.hard_state.term };
        let found = SuspectTail { last_term, last_index: last.index };
        node.disk.suspect_tail = node.disk.suspect_tail.into_iter().chain([found]).reduce(SuspectTail::and);
        node.start(false);
        self.checks.count("tails lost");
    }

    fn corrupt_middle(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let length = node.disk.journal.len();
        if length < 2 {
            node.start(false);
            return;
        }
        let first = self.rng.below(length - 1);
        let last = (first + self.rng.below(4)).min(length - 2);
        node.disk.journal[first..=last].iter_mut().for_each(|entry| entry.damaged = true);
        node.start(false);
        self.checks.count("ranges corrupted");
    }

    /// Discards corrupt entries that no peer can repair.
    pub fn discard_corrupt_tail(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(suspect_tail) = node.raft.as_ref().and_then(Raft::irreparable_tail) else { return };
        node.disk.suspect_tail = Some(suspect_tail);
        node.input(&mut self.checks, Raft::discard_corrupt_tail);
        self.checks.count("corrupt tails discarded");
    }

    fn lose_disk(&mut self, at: usize) {
        let configuration: Configuration = self.bootstrap;
        let node = &mut self.nodes[at];
        node.disk.hard_state = HardState::default();
        node.disk.commit = Index::ZERO;
        node.disk.changes = (Index::ZERO, Index::ZERO);
        node.disk.journal.clear();
        node.disk.suspect_tail = None;
        node.disk.snapshot = Snapshot { last_included: Default::default(), configuration, digest: 0 };
        node.incarnation += 1;
        node.start(true);
        self.checks.count("disks lost");
    }

    fn partition(&mut self) {
        let count = self.nodes.len();
        let kind = self.rng.below(4);
        let isolated = self.rng.below(count);
        for (from, links) in self.cut.iter_mut().enumerate().take(count) {
            for (to, is_cut) in links.iter_mut().enumerate().take(count) {
                *is_cut = match kind {
                    // Isolate one node in both directions, let it only send, let it only receive, or heal the network.
                    0 => (from == isolated) != (to == isolated),
                    1 => to == isolated,
                    2 => from == isolated,
                    _ => false,
                };
            }
        }
        self.checks.count("partitions");
    }

    pub fn heal(&mut self) {
        for row in &mut self.cut {
            row.fill(false);
        }
        (self.rates.loss, self.rates.duplicate, self.rates.misread) = (0, 0, 0);
        self.rates.vote_crash = 0;
        for at in 0..self.nodes.len() {
            if self.nodes[at].raft.is_none() {
                self.checks.restarted(self.nodes[at].id);
                self.nodes[at].start(false);
            }
            let slow = false;
            self.nodes[at].input(&mut self.checks, |raft| raft.disk_slow(slow));
        }
    }
}

/// Whether the group tolerates one replica's data loss. It does not with two voters or during a configuration change.
fn tolerates_data_loss(node: &super::node::Node) -> bool {
    let configuration = &node.state.configuration;
    let pending = node
        .journal
        .iter()
        .any(|entry| entry.change.is_some() && entry.meta.index > node.state.last_included.index);
    configuration.voters.len() >= 3 && !configuration.is_joint() && !pending
}
