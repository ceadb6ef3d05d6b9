//! Runs candidates with restarts, lost disks and outdated gossip.

use std::collections::BTreeSet;

use tidemill_core::random::Random;

use super::*;

const DEFAULT_ID: u64 = 7;
const STEP_NS: u64 = 100_000_000;

enum Disk {
    Candidate(Candidate),
    Member { cluster_id: u64, is_initial: bool },
}

struct Process {
    candidacy: Candidacy,
    peers: BTreeMap<BrokerId, Option<Announcement>>,
    elapsed_ns: u64,
}

struct World {
    initial: Distribution,
    disks: Vec<Disk>,
    processes: Vec<Option<Process>>,
    random: Random,
    /// Each cluster ID and broker with which a disk has become an initial member.
    initial_members: BTreeSet<(u64, usize)>,
}

impl World {
    fn new(count: u32, factor: u32, seed: u64) -> Self {
        let (initial, random) = (Distribution::new(count, 3, factor).unwrap(), Random::new(seed));
        let mut world =
            Self { initial, disks: vec![], processes: vec![], random, initial_members: BTreeSet::new() };
        for broker in 0..count as usize {
            world.disks.push(Disk::Candidate(Candidate::default()));
            world.processes.push(None);
            world.wipe(broker);
        }
        world
    }

    fn wipe(&mut self, broker: usize) {
        let record = BootstrapRecord::of_candidate(self.random.below(u64::MAX));
        (self.disks[broker], self.processes[broker]) = (Disk::Candidate(record.candidate.unwrap()), None);
    }

    fn start(&mut self, broker: usize) {
        let mut candidacy = Candidacy::new(BrokerId(broker as u32), self.initial, DEFAULT_ID);
        candidacy.set_refusal(None);
        self.processes[broker].get_or_insert(Process { candidacy, peers: BTreeMap::new(), elapsed_ns: 0 });
    }

    fn hear(&mut self, broker: usize, other: usize) {
        let is_running = self.processes[other].is_some();
        let Some(process) = self.processes[broker].as_mut().filter(|_| broker != other) else { return };
        match &self.disks[other] {
            _ if !is_running => drop(process.peers.remove(&(BrokerId(other as u32)))),
            Disk::Member { cluster_id, .. } => {
                process.candidacy.note_cluster(BrokerId(other as u32), *cluster_id)
            }
            Disk::Candidate(it) => {
                process.peers.insert(BrokerId(other as u32), Some(process.candidacy.announcement(it)));
            }
        }
    }

    fn step(&mut self, broker: usize) {
        let (Some(process), Disk::Candidate(candidate)) = (&mut self.processes[broker], &self.disks[broker])
        else {
            return;
        };
        process.elapsed_ns += STEP_NS;
        self.disks[broker] = match process.candidacy.decide(candidate, &process.peers, process.elapsed_ns) {
            Decision::Wait(_) => return,
            Decision::Propose(candidate) => Disk::Candidate(candidate),
            Decision::Join(cluster_id) => Disk::Member { cluster_id, is_initial: false },
            Decision::Bootstrap(cluster_id) => {
                assert!(
                    self.initial_members.insert((cluster_id, broker)),
                    "a second disk of {broker} is an initial member"
                );
                Disk::Member { cluster_id, is_initial: true }
            }
        };
    }

    fn run(&mut self, brokers: &[usize], time_ns: u64) {
        brokers.iter().for_each(|broker| self.start(*broker));
        for &broker in (0..time_ns / STEP_NS).flat_map(|_| brokers) {
            (0..self.disks.len()).for_each(|other| self.hear(broker, other));
            self.step(broker);
        }
    }

    fn member(&self, broker: usize) -> Option<(u64, bool)> {
        match self.disks[broker] {
            Disk::Candidate(_) => None,
            Disk::Member { cluster_id, is_initial } => Some((cluster_id, is_initial)),
        }
    }
}

#[test]
fn restarts_and_outdated_gossip_never_found_two_clusters() {
    for seed in 0..600 {
        let count = [2, 3, 5][seed as usize % 3];
        let (mut world, loses_disks) = (World::new(count, count, seed), seed % 2 == 1);
        let late = world.random.below(2 * u64::from(count)) as usize;
        for _ in 0..4000 {
            let [broker, other] = [(); 2].map(|()| world.random.below(u64::from(count)) as usize);
            match world.random.below(2000) {
                0 if loses_disks => world.wipe(broker),
                1..3 => world.processes[broker] = None,
                3..40 if broker != late => world.start(broker),
                40..400 => world.hear(broker, other),
                _ => world.step(broker),
            }
        }
        let all = Vec::from_iter(0..count as usize);
        world.run(&all, 2 * CANDIDATE_GRACE_NS);
        if !loses_disks {
            let members = Vec::from_iter(all.iter().map(|broker| world.member(*broker).expect("a member")));
            assert!(members.iter().all(|(id, _)| *id == members[0].0), "seed {seed}: {members:?}");
            assert_eq!(world.initial_members.len(), all.len(), "seed {seed}: {members:?}");
        }
    }
}

#[test]
fn empty_disks_join_a_single_survivor() {
    let mut world = World::new(3, 3, 1);
    world.run(&[0, 1, 2], 3 * STEP_NS);
    let (cluster_id, _) = world.member(2).unwrap();
    world.wipe(0);
    world.wipe(1);
    world.run(&[0, 1], 2 * CHOICE_NS);
    assert_eq!([world.member(0), world.member(1)], [Some((cluster_id, false)); 2]);
}

#[test]
fn a_majority_waits_for_the_last_initial_broker() {
    let mut world = World::new(3, 3, 1);
    world.run(&[0, 2], 10 * CANDIDATE_GRACE_NS);
    assert_eq!([0, 2].map(|it| world.member(it)), [None; 2]);
    world.run(&[0, 1, 2], 4 * STEP_NS);
    assert!(world.member(0).is_some() && world.member(1) == world.member(0));
}

#[test]
fn a_leftover_volume_does_not_attract_an_empty_disk() {
    let candidate = BootstrapRecord::of_candidate(9).candidate.unwrap();
    let mut candidacy = Candidacy::new(BrokerId(0), Distribution::new(5, 1, 3).unwrap(), DEFAULT_ID);
    let peers = BTreeMap::from([(BrokerId(4), None)]);
    assert!(matches!(candidacy.decide(&candidate, &peers, 0), Decision::Wait(_)));
    candidacy.note_cluster(BrokerId(1), 100);
    assert!(matches!(candidacy.decide(&candidate, &peers, CHOICE_NS), Decision::Wait(_)), "a tie");
    candidacy.note_cluster(BrokerId(2), 100);
    assert_eq!(candidacy.decide(&candidate, &peers, CHOICE_NS), Decision::Join(100));
}
