//! A replica with a corrupt log and no leader borrows a snapshot. A replica that cannot campaign never forgets its last
//! leader, which must not prevent it from borrowing or lending.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::{Body, Message};
use tidemill_raft::{
    Boot, Chain, Configuration, CorruptRange, EntryId, EntryKind, EntryMeta, HardState, Log, MemberSet,
    NodeId, Options, Raft, SnapshotEvent,
};

fn chain(index: u64) -> Chain {
    Chain::new(1000 + index)
}

/// Replica 1 of three, with entries `base + 1..=9`. Only replica 3 is a voter.
fn replica(base: u64, corrupt_ranges: &[CorruptRange]) -> Raft {
    let mut log = Log::new(EntryId { index: Index::new(base), term: Term::new(1), chain: chain(base) }, 1024);
    for index in base + 1..=9 {
        log.push(&EntryMeta {
            index: Index::new(index),
            term: Term::new(1),
            chain_before: chain(index - 1),
            chain: chain(index),
            length: 100,
            kind: EntryKind::Normal,
        });
    }
    let mut configuration = Configuration::of_voters(MemberSet::of(&[3]).unwrap());
    configuration.learners = MemberSet::of(&[1, 2]).unwrap();
    let hard_state = HardState { term: Term::new(1), vote: NodeId::NONE };
    Raft::new(
        Options::new(NodeId::new(1)),
        Boot { corrupt_ranges, ..Boot::new(hard_state, log, configuration) },
    )
}

fn step(raft: &mut Raft, term: u64, body: Body) {
    raft.step(&Message { from: NodeId::new(3), to: NodeId::new(1), term: Term::new(term), body }, &[]);
    raft.validate().unwrap();
}

fn heartbeat(raft: &mut Raft) {
    let commit = Index::new(9);
    step(raft, 1, Body::Heartbeat { commit, read_round: 0, rejoin: Index::ZERO, rejoin_of: 0 });
}

/// Counts the snapshot requests that the replica sends in `ticks` ticks.
fn wants_snapshot(raft: &mut Raft, ticks: u32, has_recent_leader: bool) -> usize {
    let mut count = 0;
    for _ in 0..ticks {
        if has_recent_leader {
            heartbeat(raft);
        }
        raft.tick();
        let asks =
            |message: &&Message| matches!(message.body, Body::RepairRequest { wants_snapshot: true, .. });
        count += raft.output().messages.iter().filter(asks).count();
        raft.output().clear();
    }
    count
}

#[test]
fn a_replica_borrows_a_snapshot_when_its_leader_is_gone() {
    let two = Index::new(2);
    let mut raft = replica(0, &[CorruptRange { first: two, last: two, chain_of_last: chain(2) }]);
    assert_eq!(wants_snapshot(&mut raft, 1000, true), 0, "the leader will send the entries");
    assert!(wants_snapshot(&mut raft, 1000, false) > 0);
}

#[test]
fn a_replica_lends_a_snapshot_when_its_leader_is_gone() {
    let mut raft = replica(5, &[]);
    let request = Body::RepairRequest { index: Index::new(2), chain: chain(2), wants_snapshot: true };
    heartbeat(&mut raft);
    step(&mut raft, 0, request);
    assert!(raft.output().snapshots.is_empty(), "only the leader sends snapshots");
    (0..1000).for_each(|_| raft.tick());
    step(&mut raft, 0, request);
    assert_eq!(raft.output().snapshots, [SnapshotEvent::Requested { to: NodeId::new(3) }]);
}
