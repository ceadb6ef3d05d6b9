//! The simulated group, its network and its clock.

use tidemill_core::ids::Index;
use tidemill_raft::message::Body;
use tidemill_raft::{
    Change, Configuration, ConfigurationChange, MemberSet, NodeId, Options, RequestId, Role, Transition,
};

use super::checks::Checks;
use super::disk::{Entry, Envelope};
use super::node::Node;
use super::rng::Rng;

/// The fault rates of one run, per mille.
#[derive(Debug)]
pub struct Rates {
    pub loss: u64,
    pub duplicate: u64,
    pub delay: u64,
    pub crash: u64,
    pub restart: u64,
    pub corrupt: u64,
    pub partition: u64,
    pub change: u64,
    pub misread: u64,
    pub flush: u64,
    pub vote_crash: u64,
    pub dueling_campaigns: u64,
}

/// The whole simulation.
pub struct World {
    pub nodes: Vec<Node>,
    pub network: Vec<Envelope>,
    pub rng: Rng,
    pub checks: Checks,
    pub rates: Rates,
    pub round: u64,
    /// Whether messages are printed.
    pub trace: bool,
    /// The initial configuration.
    pub bootstrap: Configuration,
    /// Links that lose all messages: `cut[from][to]`.
    pub cut: Vec<Vec<bool>>,
    next_payload: u64,
    next_request: u64,
}

impl World {
    pub fn new(seed: u64, prepare: impl Fn(&mut Options)) -> Self {
        let mut rng = Rng::new(seed);
        let count = rng.pick(&[3usize, 3, 4, 5, 5]);
        let voters: Vec<u64> = (1..=rng.pick(&[3, count, count]) as u64).collect();
        let configuration = Configuration::of_voters(MemberSet::of(&voters).unwrap());
        let rates = Rates {
            loss: rng.pick(&[0, 20, 100, 300]),
            duplicate: rng.pick(&[0, 20, 200]),
            delay: rng.pick(&[0, 300, 700]),
            crash: rng.pick(&[0, 3, 15, 40]),
            restart: rng.pick(&[100, 100, 800]),
            corrupt: rng.pick(&[0, 300, 700]),
            partition: rng.pick(&[0, 10, 40]),
            change: rng.pick(&[0, 10, 40]),
            misread: rng.pick(&[0, 0, 10]),
            flush: rng.pick(&[900, 500, 200]),
            vote_crash: rng.pick(&[0, 100, 500]),
            dueling_campaigns: rng.pick(&[0, 5, 40]),
        };
        let (pre_vote, check_quorum) = (rng.permille(800), rng.permille(800));
        let window = rng.pick(&[1, 4, 16]);
        let gathers = seed.is_multiple_of(4);
        let mut options = |id: u64| {
            let mut options = Options::new(NodeId::new(id));
            (options.pre_vote, options.check_quorum) = (pre_vote, check_quorum);
            options.election_ticks = 6;
            options.rank = id as u32 - 1;
            options.rank_ticks = 1;
            options.inflight_count_max = window;
            options.append_entry_count_max = rng.pick(&[1, 3, 8]);
            options.uncommitted_entry_count_max = 40;
            options.snapshot_chunk_bytes = 100;
            options.snapshot_chunk_count_max = 2;
            options.seed = rng.next();
            // Either batch like the broker, or send immediately like etcd/raft.
            (options.batch_proposals, options.defer_commits) = (gathers, gathers);
            options.commit_before_transfer = gathers;
            prepare(&mut options);
            Node::new(options, configuration)
        };
        let nodes: Vec<Node> = (1..=count as u64).map(&mut options).collect();
        Self {
            cut: vec![vec![false; count]; count],
            nodes,
            network: Vec::new(),
            rng,
            checks: Checks::default(),
            rates,
            round: 0,
            trace: std::env::var("TRACE").is_ok(),
            bootstrap: configuration,
            next_payload: 1,
            next_request: 1,
        }
    }

    /// Runs `rounds` rounds with faults, then fault-free rounds in which the group must recover.
    pub fn run(&mut self, rounds: u64) {
        for _ in 0..rounds {
            self.faulty_round();
        }
        self.heal();
        for _ in 0..1200 {
            self.fault_free_round();
            if self.is_settled() {
                self.checks.log_matching(&self.nodes);
                return;
            }
        }
        let lines: Vec<_> = self.nodes.iter().map(|node| {
            let raft = node.raft.as_ref().unwrap();
            let (is, log) = (raft.leadership(), raft.log());
            format!(
                "{}: {:?} last {} durable {} commit {} applied {} suspect tail {:?} amnesia {} damages {:?} [{}]\n   {}",
                node.id, is, log.last(), log.durable(), log.commit(), log.applied(), raft.suspect_tail(),
                raft.is_amnesiac(), raft.corrupt_ranges(), raft.configuration(),
                raft.progress().iter().map(|member| format!("{}: {member}", member.id)).collect::<Vec<_>>().join("; ")
            )
        }).collect();
        panic!("the group does not recover:\n{}", lines.join("\n"));
    }

    fn faulty_round(&mut self) {
        self.round += 1;
        self.inject_faults();
        if self.rng.permille(self.rates.dueling_campaigns) {
            for _ in 0..2 {
                let at = self.rng.below(self.nodes.len());
                if self.nodes[at].raft.is_some() {
                    self.nodes[at].input(&mut self.checks, tidemill_raft::Raft::campaign);
                }
            }
        }
        for at in 0..self.nodes.len() {
            if self.nodes[at].raft.is_none() {
                continue;
            }
            if self.rng.permille(700) {
                self.nodes[at].input(&mut self.checks, tidemill_raft::Raft::tick);
            }
            self.drive_disk(at, self.rates.flush);
            if self.rng.permille(700) {
                let count = 1 + self.rng.below(5);
                self.nodes[at].apply(count, &mut self.checks);
            }
            self.act_as_client(at);
            self.flush_batched(at, 300);
            if self.rng.permille(20) {
                self.nodes[at].compact();
            }
        }
        self.collect();
        for envelope in std::mem::take(&mut self.network) {
            if self.rng.permille(self.rates.delay) {
                self.network.push(envelope);
            } else {
                self.deliver(envelope);
            }
        }
        let late = self.network.len().saturating_sub(1000);
        self.network.drain(..late);
        if self.rng.permille(200) {
            // Reorder the in-flight messages.
            for at in (1..self.network.len()).rev() {
                let other = self.rng.below(at + 1);
                self.network.swap(at, other);
            }
        }
        if self.round.is_multiple_of(32) {
            self.checks.log_matching(&self.nodes);
        }
    }

    fn deliver(&mut self, envelope: Envelope) {
        let index = |id: NodeId| id.get() as usize - 1;
        let (from, to) = (index(envelope.message.from), index(envelope.message.to));
        if self.cut[from][to] || self.rng.permille(self.rates.loss) {
            return;
        }
        if self.rng.permille(self.rates.duplicate) {
            self.network.push(envelope.clone());
        }
        if self.nodes[to].raft.is_some() {
            if self.trace {
                let raft = self.nodes[to].raft.as_ref().expect("the node is running");
                let (suspect_tail, corrupt_ranges) = (raft.suspect_tail(), raft.corrupt_ranges());
                eprintln!(
                    "{} {:?} [{}] {suspect_tail:?} {corrupt_ranges:?}",
                    self.round,
                    envelope.message,
                    raft.configuration()
                );
            }
            self.nodes[to].receive(&envelope, &mut self.checks);
        }
    }

    fn drive_disk(&mut self, at: usize, rate: u64) {
        let node = &mut self.nodes[at];
        node.start_write();
        if self.rng.permille(rate) {
            node.finish_write(&mut self.checks);
        }
        if self.rng.permille(rate) {
            node.finish_hard_state_write(&mut self.checks);
        }
    }

    fn act_as_client(&mut self, at: usize) {
        if self.rng.permille(30) {
            self.next_request += 1;
            let request = RequestId::new(self.next_request);
            self.checks.start_read(request);
            self.nodes[at].input(&mut self.checks, |raft| raft.read(request));
        }
        if !self.nodes[at].is_leader() {
            return;
        }
        if self.rng.permille(500) {
            self.propose(at);
        }
        if self.rng.permille(5) {
            let to = NodeId::new(1 + self.rng.below(self.nodes.len()) as u64);
            self.nodes[at].input(&mut self.checks, |raft| raft.transfer_leadership(to));
        }
        if self.rng.permille(3) {
            let slow = self.rng.permille(500);
            self.nodes[at].input(&mut self.checks, |raft| {
                raft.disk_slow(slow);
                if slow {
                    raft.transfer_to_follower_with(raft.log().commit());
                }
            });
        }
        self.heal_members(at);
        if self.rng.permille(self.rates.change) {
            let change = self.random_change(at);
            if self.nodes[at].propose(0, Some(change), &mut self.checks) {
                self.checks.count("configuration changes proposed");
            }
        }
    }

    fn propose(&mut self, at: usize) -> bool {
        self.next_payload += 1;
        let payload = self.next_payload;
        self.nodes[at].propose(payload, None, &mut self.checks)
    }

    /// Acts as the leader's driver: demotes replicas that lost their disks, and promotes learners that have caught up.
    fn heal_members(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let raft = node.raft.as_ref().unwrap();
        let configuration = *raft.configuration();
        let amnesiac = raft.progress().iter().find(|member| member.amnesiac && !member.learner);
        let step = if let Some(member) = amnesiac {
            Some(Change::Learner(member.id))
        } else {
            let last = raft.log().last();
            let fit = raft
                .progress()
                .iter()
                .find(|member| member.learner && !member.amnesiac && last.distance_from(member.matched) < 5);
            fit.map(|member| Change::Voter(member.id))
        };
        let alone = configuration.voters.len() <= 2 && matches!(step, Some(Change::Learner(_)));
        if let Some(step) = step.filter(|_| !configuration.is_joint() && !alone) {
            let change = ConfigurationChange::new(Transition::Auto, &[step]).unwrap();
            node.propose(0, Some(change), &mut self.checks);
        } else if configuration.is_joint() && !configuration.auto_leave {
            node.propose(0, Some(ConfigurationChange::LEAVE), &mut self.checks);
        }
    }

    /// Returns a random change that leaves at least three voters.
    fn random_change(&mut self, at: usize) -> ConfigurationChange {
        let configuration = *self.nodes[at].raft.as_ref().unwrap().configuration();
        let mut steps = Vec::new();
        for _ in 0..1 + self.rng.below(2) {
            let id = NodeId::new(1 + self.rng.below(self.nodes.len()) as u64);
            let spare = configuration.voters.len() > 3 && steps.is_empty();
            steps.push(match self.rng.below(3) {
                0 if spare => Change::Remove(id),
                1 if spare || !configuration.contains(id) => Change::Learner(id),
                _ => Change::Voter(id),
            });
        }
        let transition =
            self.rng.pick(&[Transition::Auto, Transition::JointImplicit, Transition::JointExplicit]);
        ConfigurationChange::new(transition, &steps).unwrap()
    }

    /// Moves outgoing messages to the network. Occasionally simulates a misread by substituting a different entry.
    fn collect(&mut self) {
        for at in 0..self.nodes.len() {
            let outbox = std::mem::take(&mut self.nodes[at].outbox);
            if outbox.iter().any(is_vote) && self.rng.permille(self.rates.vote_crash) {
                self.crash(at);
            }
            for mut envelope in outbox {
                if !envelope.entries.is_empty() && self.rng.permille(self.rates.misread) {
                    let which = self.rng.below(envelope.entries.len());
                    let meta = envelope.entries[which].meta;
                    envelope.entries[which] =
                        Entry::sealed(meta.index, meta.term, meta.chain_before, self.rng.next(), None);
                    self.checks.count("misread entries sent");
                }
                self.network.push(envelope);
            }
        }
    }

    fn fault_free_round(&mut self) {
        self.round += 1;
        for at in 0..self.nodes.len() {
            self.nodes[at].input(&mut self.checks, tidemill_raft::Raft::tick);
            self.drive_disk(at, 1000);
            self.nodes[at].apply(100, &mut self.checks);
            self.discard_corrupt_tail(at);
            if self.nodes[at].is_leader() {
                self.heal_members(at);
                if self.round.is_multiple_of(4) {
                    self.propose(at);
                }
            }
            self.flush_batched(at, 1000);
        }
        self.collect();
        for envelope in std::mem::take(&mut self.network) {
            self.deliver(envelope);
        }
    }

    /// Sends batched proposals, and sends deferred messages with a probability of `rate` per mille.
    fn flush_batched(&mut self, at: usize, rate: u64) {
        if self.nodes[at].options.batch_proposals {
            self.nodes[at].input(&mut self.checks, tidemill_raft::Raft::replicate);
            if self.rng.permille(rate) {
                self.nodes[at].input(&mut self.checks, tidemill_raft::Raft::send_deferred);
            }
        }
    }

    /// Whether there is a single leader that all members know, they have applied nearly all committed entries, and none
    /// of them has unrecovered data loss.
    fn is_settled(&mut self) -> bool {
        let leaders: Vec<_> = self.nodes.iter().filter(|node| node.is_leader()).collect();
        let [leader] = leaders.as_slice() else { return false };
        let raft = leader.raft.as_ref().unwrap();
        let (configuration, commit) = (*raft.configuration(), raft.log().commit());
        let committed_own = raft.log().term(commit) == Some(raft.hard_state().term);
        committed_own
            && commit > self.checks.acknowledged.min(Index::FIRST)
            && !configuration.is_joint()
            && self.nodes.iter().filter(|node| configuration.contains(node.id)).all(|node| {
                let raft = node.raft.as_ref().unwrap();
                node.is_healthy()
                    && raft.leadership().leader == leader.id
                    && (raft.leadership().role == Role::Leader || raft.leadership().role == Role::Follower)
                    && raft.log().applied().distance_from(Index::ZERO) + 4 >= commit.get()
            })
    }
}

fn is_vote(envelope: &Envelope) -> bool {
    matches!(envelope.message.body, Body::VoteReply { pre: false, rejected: false })
}
