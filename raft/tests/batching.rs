//! Batching and thrifty replication: the commit index is piggybacked on the next entries or flushed by the driver, and
//! new entries are sent immediately only to the followers that the quorum needs.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::{AppendReply, Body, Losses, Message};
use tidemill_raft::{
    Boot, Chain, Configuration, EntryId, EntryKind, EntryMeta, HardState, Log, MemberSet, NodeId, Options,
    Raft,
};

fn entry(index: u64) -> EntryMeta {
    let (chain_before, chain) = (Chain::new(index - 1), Chain::new(index));
    EntryMeta {
        index: Index::new(index),
        term: Term::new(1),
        chain_before,
        chain,
        length: 100,
        kind: EntryKind::Normal,
    }
}

fn receive(raft: &mut Raft, from: u64, body: Body) {
    raft.step(&Message { from: NodeId::new(from), to: NodeId::new(1), term: Term::new(1), body }, &[]);
    raft.validate().unwrap();
}

fn acknowledge(raft: &mut Raft, from: u64, index: u64) {
    let (hint_index, hint_term, losses) = (Index::ZERO, Term::ZERO, Losses::default());
    let reply = AppendReply { index: Index::new(index), rejected: false, hint_index, hint_term, losses };
    receive(raft, from, Body::AppendReply(reply));
}

/// The appends that are sent: the receiver, the number of entries and the commit index.
fn appends(raft: &mut Raft) -> Vec<(u64, u64, u64)> {
    let messages = std::mem::take(&mut raft.output().messages);
    let appends = messages.iter().filter_map(|message| match message.body {
        Body::Append(append) => Some((message.to.get(), append.count, append.commit.get())),
        _ => None,
    });
    appends.collect()
}

/// The leader of three replicas, all of which have its first entry and know that it is committed.
fn leader() -> Raft {
    let mut options = Options::new(NodeId::new(1));
    (options.pre_vote, options.check_quorum) = (false, false);
    (options.batch_proposals, options.defer_commits) = (true, true);
    let configuration = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    let log = Log::new(EntryId::default(), 1024);
    let mut raft = Raft::new(options, Boot::new(HardState::default(), log, configuration));
    raft.campaign();
    let version = raft.output().hard_state.take().expect("it votes for itself").version;
    raft.hard_state_durable(version);
    receive(&mut raft, 2, Body::VoteReply { pre: false, rejected: false });
    raft.propose(&entry(1)).unwrap();
    raft.replicate();
    (2..=3).for_each(|peer| acknowledge(&mut raft, peer, 1));
    raft.send_deferred();
    appends(&mut raft);
    assert_eq!(raft.log().commit(), Index::new(1));
    raft
}

#[test]
fn the_commit_index_is_piggybacked_on_the_next_append() {
    let mut raft = leader();
    raft.propose(&entry(2)).unwrap();
    raft.replicate();
    assert_eq!(appends(&mut raft), [(2, 1, 1), (3, 1, 1)]);
    (2..=3).for_each(|peer| acknowledge(&mut raft, peer, 2));
    assert_eq!(raft.log().commit(), Index::new(2));
    assert_eq!(appends(&mut raft), [], "a commit alone sends no message");
    assert!(raft.has_deferred_messages());
    raft.propose(&entry(3)).unwrap();
    raft.replicate();
    assert_eq!(appends(&mut raft), [(2, 1, 2), (3, 1, 2)]);
    assert!(!raft.has_deferred_messages());
}

#[test]
fn send_deferred_announces_a_commit_once() {
    let mut raft = leader();
    raft.propose(&entry(2)).unwrap();
    raft.replicate();
    appends(&mut raft);
    (2..=3).for_each(|peer| acknowledge(&mut raft, peer, 2));
    raft.send_deferred();
    assert_eq!(appends(&mut raft), [(2, 0, 2), (3, 0, 2)]);
    assert!(!raft.has_deferred_messages());
    raft.send_deferred();
    assert_eq!(appends(&mut raft), []);
}

fn write(raft: &mut Raft, index: u64) {
    raft.log_durable(Index::new(index), raft.log_epoch());
}

fn append(raft: &mut Raft, index: u64) -> Vec<(u64, u64, u64)> {
    raft.propose(&entry(index)).unwrap();
    raft.replicate();
    appends(raft)
}

/// Like `leader`, but replica 3 was the first to acknowledge the last committed entry.
fn leader_with_eager_replica_3() -> Raft {
    let mut raft = leader();
    write(&mut raft, 1);
    append(&mut raft, 2);
    write(&mut raft, 2);
    acknowledge(&mut raft, 3, 2);
    acknowledge(&mut raft, 2, 2);
    assert_eq!(raft.log().commit(), Index::new(2));
    raft
}

#[test]
fn the_eager_follower_gets_entries_immediately_and_the_other_in_a_batch() {
    let mut raft = leader_with_eager_replica_3();
    for index in 3..=5 {
        assert_eq!(append(&mut raft, index), [(3, 1, index - 1)]);
        write(&mut raft, index);
        acknowledge(&mut raft, 3, index);
        assert_eq!(raft.log().commit(), Index::new(index));
    }
    assert!(raft.has_deferred_messages());
    raft.send_deferred();
    assert_eq!(appends(&mut raft), [(2, 3, 5), (3, 0, 5)]);
    assert!(!raft.has_deferred_messages());
}

#[test]
fn a_follower_that_falls_behind_is_replaced() {
    let mut raft = leader_with_eager_replica_3();
    assert_eq!(append(&mut raft, 3), [(3, 1, 2)]);
    write(&mut raft, 3);
    raft.send_deferred();
    assert_eq!(appends(&mut raft), [(2, 1, 2)]);
    acknowledge(&mut raft, 2, 3);
    assert_eq!(raft.log().commit(), Index::new(3), "the commit does not wait for replica 3");
    assert_eq!(append(&mut raft, 4), [(2, 1, 3)]);
}

#[test]
fn entries_that_fill_a_message_do_not_wait() {
    let mut raft = leader_with_eager_replica_3();
    let sent: Vec<_> = (3..200).flat_map(|index| append(&mut raft, index)).collect();
    let late: u64 = sent.iter().filter(|(to, ..)| *to == 2).map(|(_, count, _)| count).sum();
    let messages = sent.iter().filter(|(to, ..)| *to == 2).count();
    assert!(messages > 0 && messages < 10 && late > 100, "{late} entries in {messages} messages");
}
