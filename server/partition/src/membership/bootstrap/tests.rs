//! Randomized tests of the bootstrap, with lost, delayed and reordered messages and lost disks. The safety property: if
//! a replica becomes an initial member, none of its earlier disks was ever part of a majority.

use super::*;
use tidemill_core::random::Random;

struct Replica {
    status: ReplicaStatus,
    bootstrap: Option<Bootstrap>,
    is_running: bool,
}

struct World {
    rng: Random,
    replicas: Vec<Replica>,
    /// The messages in flight, each with its sender and recipient.
    network: Vec<(usize, usize, BootstrapMessage)>,
    next_disk: u64,
    /// The disks that were part of a majority at some time.
    in_majorities: Vec<(usize, u64)>,
}

fn id(at: usize) -> NodeId {
    NodeId::new(at as u64 + 1)
}

impl World {
    fn new(seed: u64, count: usize) -> Self {
        let mut world = Self {
            rng: Random::new(seed),
            replicas: Vec::new(),
            network: Vec::new(),
            next_disk: 1,
            in_majorities: Vec::new(),
        };
        for _ in 0..count {
            world.replicas.push(Replica {
                status: ReplicaStatus::default(),
                bootstrap: None,
                is_running: false,
            });
        }
        (0..count).for_each(|at| world.replace_disk(at));
        world
    }

    fn core(&self) -> usize {
        self.replicas.len() / 2 + 1
    }

    fn replace_disk(&mut self, at: usize) {
        self.replicas[at].status = ReplicaStatus::new(ReplicaState::Fresh, self.next_disk);
        self.next_disk += 1;
        self.start(at);
    }

    /// Restarts a replica from its durable status.
    fn start(&mut self, at: usize) {
        let ids: Vec<u64> = (1..=self.replicas.len() as u64).collect();
        let initial_members = MemberSet::of(&ids).expect("a few");
        let nonce = self.rng.below(u64::MAX);
        let replica = &mut self.replicas[at];
        let fresh = replica.status.state == ReplicaState::Fresh;
        replica.bootstrap =
            fresh.then(|| Bootstrap::new(id(at), replica.status.incarnation, &initial_members, nonce));
        if let Some(bootstrap) = &mut replica.bootstrap {
            // Shorten the grace period, so that the core sometimes continues without the others.
            bootstrap.ticks = GRACE_TICKS - 10;
        }
    }

    fn on_outcome(&mut self, at: usize, outcome: BootstrapStep) {
        let replica = &mut self.replicas[at];
        let Some(bootstrap) = &mut replica.bootstrap else { return };
        let incarnation = replica.status.incarnation;
        match outcome {
            BootstrapStep::Wait => return,
            BootstrapStep::SendQueries => {
                let (asked, message) = bootstrap.queries();
                self.network.extend(asked.into_iter().map(|to| (at, to.get() as usize - 1, message)));
                return;
            }
            BootstrapStep::InitialMember(initial_members) => {
                let earlier =
                    self.in_majorities.iter().find(|(slot, disk)| *slot == at && *disk != incarnation);
                assert_eq!(earlier, None, "replica {at} was part of a majority with another disk");
                replica.status = ReplicaStatus { state: ReplicaState::Member, incarnation, initial_members };
            }
            BootstrapStep::Amnesiac(_) => {
                replica.status = ReplicaStatus::new(ReplicaState::Amnesiac, incarnation)
            }
        }
        replica.bootstrap = None;
        let members = self.replicas.iter().enumerate().filter(|it| it.1.status.state == ReplicaState::Member);
        let members: Vec<_> = members.map(|(at, replica)| (at, replica.status.incarnation)).collect();
        if members.len() >= self.core() {
            self.in_majorities.extend(members);
        }
    }

    fn deliver(&mut self, at: usize, again: bool) {
        let (from, to, message) = if again { self.network[at] } else { self.network.swap_remove(at) };
        if !self.replicas[to].is_running {
            return;
        }
        match message {
            BootstrapMessage::Query { round, of } => {
                let status = self.replicas[to].status;
                self.network.push((to, from, BootstrapMessage::Reply { round, of, status }));
            }
            BootstrapMessage::Reply { round, of, status } => {
                let Some(bootstrap) = &mut self.replicas[to].bootstrap else { return };
                let outcome = bootstrap.on_reply(id(from), (round, of), status);
                self.on_outcome(to, outcome);
            }
            BootstrapMessage::SeedQuery { .. } | BootstrapMessage::SeedReply { .. } => {
                unreachable!("only a restored replica sends these")
            }
        }
    }

    fn tick(&mut self, at: usize) {
        if !self.replicas[at].is_running {
            return;
        }
        let Some(bootstrap) = &mut self.replicas[at].bootstrap else { return };
        let outcome = bootstrap.tick();
        self.on_outcome(at, outcome);
    }

    /// Whether a disk may be lost. Once a majority has existed, the core's disks must never all be empty.
    fn may_lose(&self, at: usize) -> bool {
        let kept =
            |(slot, replica): (usize, &Replica)| slot != at && replica.status.state != ReplicaState::Fresh;
        self.in_majorities.is_empty() || self.replicas.iter().enumerate().take(self.core()).any(kept)
    }

    fn step(&mut self) {
        let at = self.rng.below(self.replicas.len() as u64) as usize;
        match self.rng.below(100) {
            0..=2 => self.replicas[at].is_running ^= true,
            3 => self.start(at),
            4 if self.may_lose(at) => self.replace_disk(at),
            // The leader of a majority lets it rejoin.
            5 if self.replicas[at].status.state == ReplicaState::Amnesiac
                && !self.in_majorities.is_empty() =>
            {
                let incarnation = self.replicas[at].status.incarnation;
                self.replicas[at].status = ReplicaStatus::new(ReplicaState::Member, incarnation);
            }
            6..=29 => self.tick(at),
            _ if !self.network.is_empty() => {
                let message = self.rng.below(self.network.len() as u64) as usize;
                let again = self.rng.below(10) == 0;
                self.deliver(message, again);
            }
            _ => {}
        }
        if self.network.len() > 60 {
            self.network.remove(0);
        }
    }
}

#[test]
fn an_initial_member_never_replaces_a_disk_that_was_in_a_majority() {
    let mut founded = 0;
    for seed in 0..4_000 {
        let mut world = World::new(seed, [3, 3, 4, 5][seed as usize % 4]);
        (0..600).for_each(|_| world.step());
        founded += u32::from(!world.in_majorities.is_empty());
    }
    assert!(founded > 1_000, "{founded} groups were founded");
}

/// Runs without faults, and returns the ticks until the replicas in `expected` are members.
fn run_without_faults(world: &mut World, running: &[usize], expected: &[usize]) -> Option<u32> {
    running.iter().for_each(|at| world.replicas[*at].is_running = true);
    for tick in 1..=100 {
        running.iter().for_each(|at| world.tick(*at));
        while !world.network.is_empty() {
            world.deliver(0, false);
        }
        if expected.iter().all(|at| world.replicas[*at].status.state == ReplicaState::Member) {
            return Some(tick);
        }
    }
    None
}

#[test]
fn bootstrap_takes_few_ticks_and_needs_the_core() {
    let founds = |count, running: &[usize]| run_without_faults(&mut World::new(7, count), running, running);
    assert!(founds(3, &[0, 1, 2]).is_some_and(|ticks| ticks <= 4), "all at once");
    assert!(founds(3, &[0, 1]).is_some_and(|ticks| (10..=13).contains(&ticks)));
    assert!(founds(5, &[0, 1, 2]).is_some_and(|ticks| (10..=13).contains(&ticks)));
    assert!(founds(2, &[0, 1]).is_some_and(|ticks| ticks <= 4));
    for running in [&[0, 2][..], &[1, 2], &[0]] {
        assert_eq!(founds(3, running), None, "{running:?}");
    }
}

#[test]
fn late_replicas_and_replaced_disks_have_amnesia() {
    for (late, lost) in [(2, 0), (2, 1), (2, 2)] {
        let mut world = World::new(3, 3);
        assert!(run_without_faults(&mut world, &[0, 1], &[0, 1]).is_some());
        if lost != late {
            world.replace_disk(lost);
        }
        assert_eq!(run_without_faults(&mut world, &[0, 1, 2], &[0, 1, 2]), None);
        for at in [late, lost] {
            assert_eq!(world.replicas[at].status.state, ReplicaState::Amnesiac, "replica {at}");
        }
    }
}

#[test]
fn unresponsive_core_replicas_are_reported_periodically() {
    let mut bootstrap = Bootstrap::new(id(0), 77, &MemberSet::of(&[1, 2, 3]).expect("three"), 1000);
    let warned: Vec<u32> = (0..=WARNING_INTERVAL_TICKS)
        .filter(|_| {
            let silent = bootstrap.silent();
            let _ = bootstrap.tick();
            assert!(silent.as_ref().is_none_or(|silent| silent[..] == [id(1)]), "the core only");
            silent.is_some()
        })
        .collect();
    assert_eq!(warned, [WARNING_INTERVAL_TICKS]);
}

/// Both disks of the core are lost, and the replica with the log replies late because its connection failed silently.
#[test]
fn a_core_that_lost_its_disks_waits_for_who_remembers() {
    let mut bootstrap = Bootstrap::new(id(0), 77, &MemberSet::of(&[1, 2, 3]).expect("three"), 1000);
    let member = ReplicaStatus::new(ReplicaState::Member, 30);
    for tick in 0.. {
        assert!(tick < GRACE_TICKS, "the grace period has ended");
        if bootstrap.tick() != BootstrapStep::SendQueries {
            continue;
        }
        let (asked, BootstrapMessage::Query { round, of }) = bootstrap.queries() else { panic!("no query") };
        assert!(asked.contains(&id(2)), "the unresponsive replica is queried again");
        let fresh = bootstrap.on_reply(id(1), (round, of), ReplicaStatus::new(ReplicaState::Fresh, 20));
        assert!(matches!(fresh, BootstrapStep::Wait | BootstrapStep::SendQueries), "{fresh:?}");
        if tick > GRACE_TICKS * 3 / 4 {
            let heard = bootstrap.on_reply(id(2), (round, of), member);
            assert!(matches!(heard, BootstrapStep::Amnesiac(_)), "{heard:?}");
            return;
        }
    }
}

/// Two replies that were never true at the same time: the second core replica had already rejoined when the third lost
/// its disk.
#[test]
fn replies_from_different_times_do_not_bootstrap_a_group() {
    let initial_members = MemberSet::of(&[1, 2, 3, 4, 5]).expect("five");
    let mut bootstrap = Bootstrap::new(id(0), 77, &initial_members, 1000);
    for _ in 0..GRACE_TICKS {
        let _ = bootstrap.tick();
    }
    let fresh = |disk| ReplicaStatus::new(ReplicaState::Fresh, disk);
    let ask = |bootstrap: &mut Bootstrap| {
        let (_, BootstrapMessage::Query { round, of }) = bootstrap.queries() else { panic!("no query") };
        (round, of)
    };
    let first = ask(&mut bootstrap);
    assert_eq!(bootstrap.on_reply(id(1), first, fresh(20)), BootstrapStep::Wait);
    assert_eq!(bootstrap.on_reply(id(2), first, fresh(30)), BootstrapStep::SendQueries, "once is not enough");
    let second = ask(&mut bootstrap);
    assert_ne!(first, second);
    assert_eq!(
        bootstrap.on_reply(id(1), first, fresh(20)),
        BootstrapStep::Wait,
        "a reply to the first round is ignored"
    );
    assert_eq!(bootstrap.on_reply(id(2), second, fresh(30)), BootstrapStep::Wait);
    let rejoined = bootstrap.on_reply(id(1), second, ReplicaStatus::new(ReplicaState::Member, 20));
    assert!(matches!(rejoined, BootstrapStep::Amnesiac(_)), "{rejoined:?}");
}

#[test]
fn messages_round_trip() {
    let status = ReplicaStatus::new(ReplicaState::Member, 9);
    for message in [
        BootstrapMessage::Query { round: 1, of: u64::MAX },
        BootstrapMessage::Reply { round: 2, of: 3, status },
    ] {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        assert_eq!(BootstrapMessage::decode(&bytes), Some(message));
        assert_eq!(BootstrapMessage::decode(&bytes[..bytes.len() - 1]), None);
        bytes.push(0);
        assert_eq!(BootstrapMessage::decode(&bytes), None);
    }
}
