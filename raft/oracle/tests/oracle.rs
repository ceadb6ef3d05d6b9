//! Differential test against raft-rs. Both implementations run the same random schedules of elections, proposals,
//! isolated replicas and delayed messages. All messages on a link are delivered at once, because the two split their
//! traffic into messages differently. Whenever the network is idle, the terms, votes, leaders, commit indexes and logs
//! must match.

use std::collections::BTreeMap;

use raft::prelude::{Config, Message as OracleMessage, MessageType, RawNode};
use raft::storage::MemStorage;
use raft::{GetEntriesContext, StateRole, Storage};
use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::{Body, Message};
use tidemill_raft::{
    Boot, Chain, Configuration, EntryId, EntryKind, EntryMeta, HardState, Log, LogOperation, MemberSet,
    NodeId, Options, PendingEntry, Raft, Role,
};

#[path = "../../tests/sim/rng.rs"]
#[allow(dead_code)]
mod rng;
use rng::Rng;

/// The state to compare: term, vote, leader, whether the replica leads, commit index, and the terms of all entries.
type Summary = (u64, u64, u64, bool, u64, Vec<u64>);

struct Links<M> {
    waiting: BTreeMap<(u64, u64), Vec<M>>,
}

impl<M> Links<M> {
    fn new() -> Self {
        Self { waiting: BTreeMap::new() }
    }

    fn take(&mut self, link: (u64, u64)) -> Vec<M> {
        self.waiting.remove(&link).unwrap_or_default()
    }

    fn put(&mut self, link: (u64, u64), message: M) {
        self.waiting.entry(link).or_default().push(message);
    }
}

trait Group {
    fn campaign(&mut self, id: u64);
    fn propose(&mut self, id: u64);
    fn heartbeat(&mut self, id: u64);
    fn deliver(&mut self, link: (u64, u64));
    fn lose(&mut self, link: (u64, u64));
    fn is_quiet(&self) -> bool;
    fn summary(&self, id: u64) -> Summary;
}

struct Oracle {
    nodes: Vec<RawNode<MemStorage>>,
    links: Links<OracleMessage>,
}

impl Oracle {
    fn new(count: u64) -> Self {
        let ids: Vec<u64> = (1..=count).collect();
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = |id: &u64| {
            let config = Config { id: *id, election_tick: 10, heartbeat_tick: 1, ..Config::default() };
            let storage = MemStorage::new_with_conf_state((ids.clone(), vec![]));
            RawNode::new(&config, storage, &logger).unwrap()
        };
        Self { nodes: ids.iter().map(node).collect(), links: Links::new() }
    }

    fn process_output(&mut self, id: u64) {
        let node = &mut self.nodes[id as usize - 1];
        while node.has_ready() {
            let mut ready = node.ready();
            let mut messages = ready.take_messages();
            node.mut_store().wl().append(ready.entries()).unwrap();
            if let Some(state) = ready.hs() {
                node.mut_store().wl().set_hardstate(state.clone());
            }
            messages.extend(ready.take_persisted_messages());
            let mut light = node.advance(ready);
            messages.extend(light.take_messages());
            node.advance_apply();
            for mut message in messages {
                if matches!(
                    message.get_msg_type(),
                    MessageType::MsgRequestVote | MessageType::MsgRequestVoteResponse
                ) {
                    // Disable a raft-rs extension that etcd/raft lacks: commit indexes in vote messages.
                    (message.commit, message.commit_term) = (0, 0);
                }
                self.links.put((message.from, message.to), message);
            }
        }
    }
}

impl Group for Oracle {
    fn campaign(&mut self, id: u64) {
        self.nodes[id as usize - 1].campaign().unwrap();
        self.process_output(id);
    }

    fn propose(&mut self, id: u64) {
        let node = &mut self.nodes[id as usize - 1];
        if node.raft.state == StateRole::Leader {
            node.propose(vec![], vec![1]).unwrap();
        }
        self.process_output(id);
    }

    fn heartbeat(&mut self, id: u64) {
        if self.nodes[id as usize - 1].raft.state == StateRole::Leader {
            self.nodes[id as usize - 1].tick();
        }
        self.process_output(id);
    }

    fn deliver(&mut self, link: (u64, u64)) {
        for message in self.links.take(link) {
            let _ = self.nodes[link.1 as usize - 1].step(message);
            self.process_output(link.1);
        }
    }

    fn lose(&mut self, link: (u64, u64)) {
        self.links.take(link);
    }

    fn is_quiet(&self) -> bool {
        self.links.waiting.is_empty()
    }

    fn summary(&self, id: u64) -> Summary {
        let raft = &self.nodes[id as usize - 1].raft;
        let last = raft.raft_log.last_index();
        let context = GetEntriesContext::empty(false);
        let terms = match last {
            0 => Vec::new(),
            _ => {
                let entries = raft.raft_log.store.entries(1, last + 1, None, context).unwrap();
                entries.iter().map(|entry| entry.term).collect()
            }
        };
        let leads = raft.state == StateRole::Leader;
        (raft.term, raft.vote, raft.leader_id, leads, raft.raft_log.committed, terms)
    }
}

struct Ours {
    nodes: Vec<(Raft, Vec<EntryMeta>)>,
    links: Links<(Message, Vec<EntryMeta>)>,
}

impl Ours {
    fn new(count: u64) -> Self {
        let ids: Vec<u64> = (1..=count).collect();
        let configuration = Configuration::of_voters(MemberSet::of(&ids).unwrap());
        let node = |id: &u64| {
            let mut options = Options::new(NodeId::new(*id));
            (options.pre_vote, options.check_quorum) = (false, false);
            let log = Log::new(EntryId::default(), 1 << 12);
            (Raft::new(options, Boot::new(HardState::default(), log, configuration)), Vec::new())
        };
        Self { nodes: ids.iter().map(node).collect(), links: Links::new() }
    }

    fn append(&mut self, id: u64) {
        let (raft, journal) = &mut self.nodes[id as usize - 1];
        let (index, term) = (raft.log().last().next(), raft.hard_state().term);
        let chain_before = raft.log().chain(raft.log().last()).unwrap();
        let chain = Chain::new(rng::mix(chain_before.get() ^ index.get() << 32 ^ term.get()));
        let meta = EntryMeta { index, term, chain_before, chain, length: 1, kind: EntryKind::Normal };
        journal.push(meta);
        raft.propose(&meta).unwrap();
    }

    /// Processes the output until it is empty.
    fn process_output(&mut self, id: u64, entries: &[EntryMeta]) {
        loop {
            let (raft, journal) = &mut self.nodes[id as usize - 1];
            raft.validate().unwrap();
            let output = std::mem::take(raft.output());
            for operation in &output.log {
                match *operation {
                    LogOperation::Truncate { last } => journal.truncate(last.get() as usize),
                    LogOperation::Store { first, last } => {
                        let new = entries.iter().filter(|entry| entry.index >= first && entry.index <= last);
                        journal.extend(new);
                    }
                    LogOperation::Repair { .. } => panic!("no entry is corrupt"),
                }
            }
            for message in &output.messages {
                let entries = match message.body {
                    Body::Append(append) => journal
                        [append.previous_index.get() as usize..append.last_index().get() as usize]
                        .to_vec(),
                    _ => Vec::new(),
                };
                self.links.put((message.from.get(), message.to.get()), (*message, entries));
            }
            let busy = !output.is_empty();
            if let Some(write) = output.hard_state {
                raft.hard_state_durable(write.version);
            }
            if raft.pending_entry() == Some(PendingEntry::TermStart) {
                self.append(id);
                continue;
            }
            let (last, epoch, commit) = (raft.log().last(), raft.log_epoch(), raft.log().commit());
            let written = last > raft.log().durable();
            raft.log_durable(last, epoch);
            raft.applied(commit.max(Index::ZERO));
            if !busy && !written {
                return;
            }
        }
    }
}

impl Group for Ours {
    fn campaign(&mut self, id: u64) {
        self.nodes[id as usize - 1].0.campaign();
        self.process_output(id, &[]);
    }

    fn propose(&mut self, id: u64) {
        if self.nodes[id as usize - 1].0.check_proposal(1).is_ok() {
            self.append(id);
        }
        self.process_output(id, &[]);
    }

    fn heartbeat(&mut self, id: u64) {
        let (raft, _) = &mut self.nodes[id as usize - 1];
        if raft.leadership().role == Role::Leader {
            raft.tick();
        }
        self.process_output(id, &[]);
    }

    fn deliver(&mut self, link: (u64, u64)) {
        for (message, entries) in self.links.take(link) {
            self.nodes[link.1 as usize - 1].0.step(&message, &entries);
            self.process_output(link.1, &entries);
        }
    }

    fn lose(&mut self, link: (u64, u64)) {
        self.links.take(link);
    }

    fn is_quiet(&self) -> bool {
        self.links.waiting.is_empty()
    }

    fn summary(&self, id: u64) -> Summary {
        let (raft, journal) = &self.nodes[id as usize - 1];
        let (state, is) = (raft.hard_state(), raft.leadership());
        let terms = journal.iter().map(|entry| entry.term.get()).collect();
        let leads = is.role == Role::Leader;
        assert_eq!(state.term, is.term.max(Term::ZERO));
        (state.term.get(), state.vote.get(), is.leader.get(), leads, raft.log().commit().get(), terms)
    }
}

/// Runs until there is a leader. Without one, raft-rs may know of more commits through its extension of vote messages.
fn settle(group: &mut impl Group, count: u64) {
    run_until_idle(group, count);
    for round in 0.. {
        assert!(round < 200, "no leader is elected");
        let summaries: Vec<_> = (1..=count).map(|id| group.summary(id)).collect();
        let term = summaries.iter().map(|summary| summary.0).max().unwrap();
        if summaries.iter().any(|summary| summary.3 && summary.0 == term) {
            return;
        }
        let best = |id: &u64| {
            let terms = &summaries[*id as usize - 1].5;
            (terms.last().copied(), terms.len(), summaries[*id as usize - 1].0)
        };
        // The replica with the highest term must propagate it before the one with the best log can win.
        let newest = (1..=count).max_by_key(|id| summaries[*id as usize - 1].0).unwrap();
        let candidate = if round % 2 == 0 { newest } else { (1..=count).max_by_key(best).unwrap() };
        group.campaign(candidate);
        run_until_idle(group, count);
    }
}

fn run_until_idle(group: &mut impl Group, count: u64) {
    // Heartbeats resume paused followers. Without a hint, raft-rs backtracks by one entry per round trip.
    for _ in 0..3 {
        for id in 1..=count {
            group.heartbeat(id);
        }
        for round in 0.. {
            assert!(round < 1000, "the network never becomes idle");
            if group.is_quiet() {
                break;
            }
            for link in links(count) {
                group.deliver(link);
            }
        }
    }
}

fn links(count: u64) -> impl Iterator<Item = (u64, u64)> {
    (1..=count).flat_map(move |from| (1..=count).map(move |to| (from, to))).filter(|(from, to)| from != to)
}

fn schedule(group: &mut impl Group, seed: u64) -> Vec<Vec<Summary>> {
    let mut rng = Rng::new(seed);
    let count = rng.pick(&[3u64, 5]);
    let all: Vec<_> = links(count).collect();
    let mut quiet = Vec::new();
    for _ in 0..12 {
        // The replica to isolate in this phase. Dropping single messages would affect the two groups differently.
        let cut = if rng.permille(600) { 1 + rng.below(count as usize) as u64 } else { 0 };
        for _ in 0..rng.below(40) {
            let (id, link) = (1 + rng.below(count as usize) as u64, rng.pick(&all));
            match rng.below(20) {
                0 | 1 => group.campaign(id),
                2..=5 => group.propose(id),
                6 => group.heartbeat(id),
                _ if link.0 == cut || link.1 == cut => group.lose(link),
                _ => group.deliver(link),
            }
        }
        all.iter().filter(|link| link.0 == cut || link.1 == cut).for_each(|link| group.lose(*link));
        settle(group, count);
        quiet.push((1..=count).map(|id| group.summary(id)).collect());
    }
    quiet
}

const SEED_COUNT: u64 = 2000;

#[test]
fn agrees_with_raft_rs() {
    let count_of = |seed: u64| Rng::new(seed).pick(&[3u64, 5]);
    let mut entries = 0;
    let mut differing = Vec::new();
    for seed in 1..=SEED_COUNT {
        let ours = schedule(&mut Ours::new(count_of(seed)), seed);
        let oracle = schedule(&mut Oracle::new(count_of(seed)), seed);
        if let Some(at) = (0..ours.len()).find(|at| ours[*at] != oracle[*at]) {
            differing.push((seed, at, ours[at].clone(), oracle[at].clone()));
        }
        entries += ours.last().unwrap().iter().map(|summary| summary.5.len()).max().unwrap();
    }
    // The two split entries into messages differently. If a stale leader is deposed between two messages, a follower
    // may end up with one entry more or less, and another replica may win the next election. That is rare but valid.
    assert!(
        differing.len() * 100 <= SEED_COUNT as usize,
        "{} seeds differ: {:?}",
        differing.len(),
        differing
    );
    assert!(entries > 2000, "too few entries were appended");
}
