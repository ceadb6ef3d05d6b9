//! Configuration changes that are in a replica's log but are not known to be committed.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::{Body, Message};
use tidemill_raft::{
    Boot, Chain, Change, Configuration, ConfigurationChange, EntryId, EntryKind, EntryMeta, HardState, Log,
    MemberSet, NodeId, Options, Raft, Role, Transition,
};

fn entry(index: u64, kind: EntryKind) -> EntryMeta {
    EntryMeta {
        index: Index::new(index),
        term: Term::new(2),
        chain_before: Chain::new(1000 + index - 1),
        chain: Chain::new(1000 + index),
        length: 100,
        kind,
    }
}

/// Replica 2 of three. Its log ends with two changes: one enters a joint configuration that makes replica 1 the only
/// voter, and the other leaves it.
fn replica() -> Raft {
    let base = EntryId { index: Index::ZERO, term: Term::ZERO, chain: Chain::new(1000) };
    let mut log = Log::new(base, 1024);
    (1..=7).for_each(|index| log.push(&entry(index, EntryKind::Normal)));
    (8..=9).for_each(|index| log.push(&entry(index, EntryKind::Configuration)));
    let configuration = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    let hard_state = HardState { term: Term::new(2), vote: NodeId::NONE };
    let boot = Boot::new(hard_state, log, configuration);
    Raft::new(Options::new(NodeId::new(2)), Boot { commit: Index::new(7), applied: Index::new(7), ..boot })
}

fn grant(raft: &mut Raft, from: u64) {
    let (from, to, term) = (NodeId::new(from), NodeId::new(2), Term::new(3));
    raft.step(&Message { from, to, term, body: Body::VoteReply { pre: true, rejected: false } }, &[]);
}

/// The leader had applied the first change when it proposed the second. Replicas 2 and 3 do not know that, and must not
/// elect a second leader in addition to replica 1.
#[test]
fn a_change_that_another_one_follows_is_committed() {
    let mut raft = replica();
    raft.campaign();
    assert_eq!(raft.output().commit, Some(Index::new(8)));
    assert!(raft.output().messages.is_empty(), "no vote requests before the change is applied");
    let steps = [Change::Learner(NodeId::new(2)), Change::Learner(NodeId::new(3))];
    let change = ConfigurationChange::new(Transition::JointImplicit, &steps).unwrap();
    let joint = raft.apply_change(&change).unwrap();
    assert!(joint.is_joint(), "{joint}");
    raft.applied(Index::new(8));
    raft.campaign();
    grant(&mut raft, 3);
    assert_eq!(raft.leadership().role, Role::PreCandidate, "a majority of the former group is not enough");
    grant(&mut raft, 1);
    assert_eq!(raft.leadership().role, Role::Candidate);
}

/// Replica 4 led in term 1 and missed its removal. Without check-quorum it leads until a response tells it the current
/// term. Found by seed 5013766.
#[test]
fn a_removed_leader_is_told_the_current_term() {
    let (own, removed) = (NodeId::new(2), NodeId::new(4));
    let mut options = Options::new(own);
    (options.check_quorum, options.pre_vote) = (false, false);
    let log = Log::new(EntryId { index: Index::ZERO, term: Term::ZERO, chain: Chain::new(1000) }, 1024);
    let configuration = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    let hard_state = HardState { term: Term::new(2), vote: NodeId::NONE };
    let mut raft = Raft::new(options, Boot::new(hard_state, log, configuration));
    let body = Body::Heartbeat { commit: Index::ZERO, read_round: 0, rejoin: Index::ZERO, rejoin_of: 0 };
    raft.step(&Message { from: removed, to: own, term: Term::new(1), body }, &[]);
    let sent: Vec<_> = raft.output().messages.iter().map(|message| (message.to, message.term)).collect();
    assert_eq!(sent, [(removed, Term::new(2))]);
}
