//! Hand-written scenarios that drive a replica step by step.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::{AppendReply, Body, Losses, Message};
use tidemill_raft::{
    Alarm, Boot, Chain, Change, Configuration, ConfigurationChange, EntryId, EntryKind, EntryMeta, HardState,
    Log, MemberSet, NodeId, Options, PendingEntry, ProposeError, Raft, RequestId, Role, SuspectTail,
    Transition, next_generation,
};

fn entry(index: u64, term: u64) -> EntryMeta {
    let chain = |index: u64| Chain::new(if index == 0 { 0 } else { 1000 + index });
    EntryMeta {
        index: Index::new(index),
        term: Term::new(term),
        chain_before: chain(index - 1),
        chain: chain(index),
        length: 100,
        kind: EntryKind::Normal,
    }
}

/// Replica 1 of `voters`, with entries of these terms.
fn replica(voters: &[u64], terms: &[u64], hard_state: HardState, suspect_tail: Option<SuspectTail>) -> Raft {
    let mut options = Options::new(NodeId::new(1));
    (options.pre_vote, options.check_quorum) = (false, false);
    let mut log = Log::new(EntryId::default(), 1024);
    for (at, term) in terms.iter().enumerate() {
        log.push(&entry(at as u64 + 1, *term));
    }
    let configuration = Configuration::of_voters(MemberSet::of(voters).unwrap());
    Raft::new(options, Boot { suspect_tail, ..Boot::new(hard_state, log, configuration) })
}

fn in_term(term: u64) -> HardState {
    HardState { term: Term::new(term), vote: NodeId::NONE }
}

fn message(from: u64, term: u64, body: Body) -> Message {
    Message { from: NodeId::new(from), to: NodeId::new(1), term: Term::new(term), body }
}

fn durable(raft: &mut Raft) {
    if let Some(write) = raft.output().hard_state.take() {
        raft.hard_state_durable(write.version);
    }
    let (last, epoch) = (raft.log().last(), raft.log_epoch());
    raft.log_durable(last, epoch);
}

fn votes_for(raft: &mut Raft, term: u64, last_term: u64, last_index: u64) -> bool {
    raft.step(&message(2, term, vote(Index::new(last_index), Term::new(last_term))), &[]);
    durable(raft);
    let granted = |message: Message| matches!(message.body, Body::VoteReply { rejected: false, .. });
    std::mem::take(&mut raft.output().messages).into_iter().any(granted)
}

fn acknowledge(raft: &mut Raft, from: u64, term: u64, index: u64) {
    acknowledge_with(raft, (from, term, index), Losses::default());
}

fn acknowledge_with(raft: &mut Raft, (from, term, index): (u64, u64, u64), losses: Losses) {
    let body = Body::AppendReply(AppendReply {
        index: Index::new(index),
        rejected: false,
        hint_index: Index::ZERO,
        hint_term: Term::ZERO,
        losses,
    });
    raft.step(&message(from, term, body), &[]);
}

/// Replica 1 as the leader of three, with its first entry durable.
fn leader() -> Raft {
    let mut raft = replica(&[1, 2, 3], &[], HardState::default(), None);
    raft.campaign();
    durable(&mut raft);
    raft.step(&message(2, 1, Body::VoteReply { pre: false, rejected: false }), &[]);
    assert_eq!(raft.pending_entry(), Some(PendingEntry::TermStart));
    raft.propose(&entry(1, 1)).unwrap();
    durable(&mut raft);
    raft.output().clear();
    raft
}

/// A vote request from a candidate with this last entry.
fn vote(last_index: Index, last_term: Term) -> Body {
    Body::Vote { pre: false, transfer: false, last_index, last_term, commit: EntryId::default() }
}

#[test]
fn one_replica_commits_what_is_durable() {
    let mut raft = replica(&[1], &[], HardState::default(), None);
    raft.campaign();
    assert_eq!(raft.leadership().role, Role::Candidate, "its own vote is not durable yet");
    durable(&mut raft);
    assert_eq!(raft.check_proposal(1), Err(ProposeError::TermNotStarted { term: Term::new(1) }));
    raft.propose(&entry(1, 1)).unwrap();
    raft.propose(&entry(2, 1)).unwrap();
    assert_eq!(raft.log().commit(), Index::ZERO);
    raft.log_durable(Index::new(1), raft.log_epoch());
    assert_eq!(raft.log().commit(), Index::new(1));
    durable(&mut raft);
    assert_eq!(raft.output().commit, Some(Index::new(2)));
}

#[test]
fn followers_may_commit_before_the_leaders_own_disk() {
    let mut raft = leader();
    raft.propose(&entry(2, 1)).unwrap();
    acknowledge(&mut raft, 2, 1, 2);
    assert_eq!(raft.log().commit(), Index::new(1), "one of three has it");
    acknowledge(&mut raft, 3, 1, 2);
    assert_eq!(
        raft.log().commit(),
        Index::new(2),
        "two followers have it, although the leader's write is pending"
    );
    assert_eq!(raft.log().durable(), Index::new(1));
}

#[test]
fn a_vote_is_sent_only_once_it_is_durable() {
    let mut raft = replica(&[1, 2, 3], &[1], in_term(1), None);
    raft.step(&message(2, 2, vote(Index::new(1), Term::new(1))), &[]);
    assert!(raft.output().messages.is_empty());
    let write = raft.output().hard_state.unwrap();
    assert_eq!(write.state, HardState { term: Term::new(2), vote: NodeId::new(2) });
    raft.hard_state_durable(write.version);
    assert_eq!(raft.output().messages.len(), 1);
}

/// The votes of the others do not win an election before this term is durable here. Otherwise the replica could win the
/// same term again after a crash. Found by the simulator.
#[test]
fn a_term_is_durable_before_its_leader_leads() {
    let mut raft = replica(&[1, 2, 3], &[], HardState::default(), None);
    raft.campaign();
    raft.step(&message(2, 1, Body::VoteReply { pre: false, rejected: false }), &[]);
    raft.step(&message(3, 1, Body::VoteReply { pre: false, rejected: false }), &[]);
    assert_eq!(raft.leadership().role, Role::Candidate);
    durable(&mut raft);
    assert_eq!(raft.leadership().role, Role::Leader);
}

#[test]
fn reports_of_truncated_entries_are_ignored() {
    let mut raft = replica(&[1, 2, 3], &[1, 1, 1], in_term(1), None);
    let before = raft.log_epoch();
    let append = tidemill_raft::message::Append {
        previous_index: Index::new(1),
        previous_term: Term::new(1),
        previous_chain: Some(Chain::new(1001)),
        count: 2,
        last_chain: None,
        commit: Index::ZERO,
    };
    let mut entries = [entry(2, 2), entry(3, 2)];
    (entries[0].chain, entries[1].chain_before, entries[1].chain) =
        (Chain::new(7), Chain::new(7), Chain::new(8));
    raft.step(&message(2, 2, Body::Append(append)), &entries);
    assert_eq!((raft.log().durable(), raft.log().last()), (Index::new(1), Index::new(3)));
    raft.log_durable(Index::new(3), before);
    assert_eq!(raft.log().durable(), Index::new(1), "the report refers to the truncated entries");
    raft.log_durable(Index::new(3), raft.log_epoch());
    assert_eq!(raft.log().durable(), Index::new(3));
}

#[test]
fn with_a_suspect_tail_it_votes_only_for_logs_that_hold_it() {
    let suspect_tail = SuspectTail { last_term: Term::new(2), last_index: Index::new(5) };
    let mut raft = replica(&[1, 2, 3], &[1, 1, 2], in_term(2), Some(suspect_tail));
    assert!(!votes_for(&mut raft, 3, 2, 4));
    raft.campaign();
    assert_eq!(raft.leadership().role, Role::Follower);
    assert!(votes_for(&mut raft, 4, 2, 5));
    assert_eq!(raft.suspect_tail(), Some(suspect_tail));
}

fn nack(last: u64, term: u64) -> Body {
    response(last, term, EntryId::default(), false)
}

fn response(last: u64, term: u64, commit: EntryId, may_have_lost: bool) -> Body {
    let (last, last_term) = (Index::new(last), Term::new(term));
    Body::SuspectTailReply { last, last_term, commit, may_have_lost, unapplied_change: None }
}

/// A power failure tore the same write on two of three disks. No replica has the entry, so waiting for it would block
/// the group forever.
#[test]
fn entries_that_no_voter_has_are_given_up_when_all_have_answered() {
    let suspect_tail = SuspectTail { last_term: Term::new(2), last_index: Index::new(5) };
    let mut raft = replica(&[1, 2, 3], &[1, 1, 2], in_term(2), Some(suspect_tail));
    (0..100).for_each(|_| raft.tick());
    durable(&mut raft);
    raft.step(&message(2, 3, response(4, 2, EntryId::default(), true)), &[]);
    assert_eq!(raft.suspect_tail(), Some(suspect_tail), "the third may have it");
    raft.step(&message(3, 3, nack(3, 2)), &[]);
    let possible = SuspectTail { last_index: Index::new(4), ..suspect_tail };
    assert_eq!(raft.suspect_tail(), Some(possible), "the second has one more");
    let dismissed = Alarm::SuspectTailDismissed { last: Index::new(5) };
    assert!(raft.output().alarms.contains(&dismissed), "the loss must be reported");
    assert!(votes_for(&mut raft, 4, 2, 4) && !votes_for(&mut raft, 5, 2, 3));
}

/// With four voters, two that lack an entry prove that no majority has it.
#[test]
fn peers_prove_that_it_was_not_committed() {
    let suspect_tail = SuspectTail { last_term: Term::new(2), last_index: Index::new(5) };
    let mut raft = replica(&[1, 2, 3, 4], &[1, 1, 2], in_term(2), Some(suspect_tail));
    (0..100).for_each(|_| raft.tick());
    assert_eq!(raft.hard_state().term, Term::new(3), "only responses in a later term count");
    let asked = raft
        .output()
        .messages
        .iter()
        .filter(|message| matches!(message.body, Body::SuspectTailQuery { .. }))
        .count();
    assert!(asked >= 3);
    durable(&mut raft);
    raft.step(&message(2, 2, nack(3, 1)), &[]);
    raft.step(&message(3, 3, nack(3, 1)), &[]);
    assert_eq!(raft.suspect_tail(), Some(suspect_tail));
    raft.step(&message(2, 3, nack(4, 1)), &[]);
    assert_eq!(raft.suspect_tail(), Some(SuspectTail { last_index: Index::new(4), ..suspect_tail }));
    raft.step(&message(4, 3, nack(3, 1)), &[]);
    assert_eq!(raft.suspect_tail(), None);
}

/// A message from before a disk loss may be delayed, and permission to rejoin does not extend to the next incarnation.
#[test]
fn messages_with_a_lost_disk_do_not_count() {
    let mut raft = leader();
    acknowledge(&mut raft, 3, 1, 1);
    raft.propose(&entry(2, 1)).unwrap();
    durable(&mut raft);
    let lost = |incarnation| Losses { tail: true, amnesia: true, incarnation, last: Index::ZERO };
    acknowledge_with(&mut raft, (2, 1, 0), lost(7));
    let before = Losses { incarnation: 6, last: Index::new(2), ..Losses::default() };
    acknowledge_with(&mut raft, (2, 1, 2), before);
    assert_eq!(raft.log().commit(), Index::new(1), "the acknowledgment from the lost disk does not count");
    acknowledge_with(&mut raft, (2, 1, 2), Losses { incarnation: 7, ..before });
    assert_eq!(raft.log().commit(), Index::new(2), "the new incarnation has rejoined");
    acknowledge_with(&mut raft, (2, 1, 0), lost(7));
    assert!(!raft.progress().iter().any(|member| member.amnesiac), "stale message from before the rejoin");
    acknowledge_with(&mut raft, (2, 1, 0), lost(8));
    let member = raft.progress().iter().find(|member| member.id == NodeId::new(2)).expect("a member");
    assert!(member.amnesiac && member.matched == Index::ZERO && member.rejoin_from == Index::new(3));
}

/// The leader lets one specific incarnation rejoin, which records the leader as its vote in this term.
#[test]
fn only_the_named_incarnation_may_rejoin() {
    for (of, rejoins) in [(7, true), (8, false)] {
        let options = Options::new(NodeId::new(1));
        let mut log = Log::new(EntryId::default(), 1024);
        (1..=3).for_each(|index| log.push(&entry(index, 1)));
        let mut configuration = Configuration::of_voters(MemberSet::of(&[2, 3]).unwrap());
        assert!(configuration.learners.insert(NodeId::new(1)));
        let boot = Boot::new(in_term(1), log, configuration);
        let mut raft = Raft::new(options, Boot { amnesia: true, incarnation: 7, ..boot });
        let heartbeat =
            Body::Heartbeat { commit: Index::new(3), read_round: 0, rejoin: Index::new(3), rejoin_of: of };
        raft.step(&message(2, 1, heartbeat), &[]);
        assert!(raft.is_amnesiac(), "entry 3 is not applied yet");
        raft.applied(Index::new(3));
        assert_eq!(!raft.is_amnesiac(), rejoins);
        assert_eq!(raft.hard_state().vote, if rejoins { NodeId::new(2) } else { NodeId::NONE });
    }
}

/// A replica with a suspect tail learns the commit index from its peers, and an upper bound on the lost entries' term.
#[test]
fn peers_report_the_commit_index() {
    let suspect_tail = SuspectTail { last_term: Term::new(2), last_index: Index::new(5) };
    let mut raft = replica(&[1, 2], &[1, 1, 1], in_term(2), Some(suspect_tail));
    (0..100).for_each(|_| raft.tick());
    durable(&mut raft);
    let (index, term) = (Index::new(2), Term::new(1));
    let other_log = EntryId { index, term, chain: Chain::new(1) };
    raft.step(&message(2, 3, response(4, 1, other_log, false)), &[]);
    assert_eq!(raft.log().commit(), Index::ZERO, "the committed entry of another log");
    let lowered = SuspectTail { last_term: term, last_index: Index::new(4) };
    assert_eq!(raft.suspect_tail(), Some(lowered), "no later term than that of the other voter's last entry");
    let chain = raft.log().chain(index).expect("the entry is cached");
    raft.step(&message(2, 3, response(4, 1, EntryId { index, term, chain }, false)), &[]);
    assert_eq!(raft.log().commit(), index);
    assert!(!votes_for(&mut raft, 4, 1, 3) && votes_for(&mut raft, 5, 1, 4));
}

#[test]
fn a_failing_disk_ends_leadership() {
    let mut raft = leader();
    acknowledge(&mut raft, 2, 1, 1);
    raft.output().clear();
    raft.disk_failed();
    assert!(raft.output().messages.iter().any(|message| message.body == Body::TimeoutNow));
    assert_eq!(raft.leadership().role, Role::Follower);
    raft.output().clear();
    assert!(!votes_for(&mut raft, 9, 9, 9), "a failed replica is silent");
}

#[test]
fn a_leader_with_a_slow_disk_transfers_to_a_follower_that_keeps_up() {
    let mut raft = leader();
    assert!(!raft.transfer_to_follower_with(Index::ZERO), "no follower has responded");
    acknowledge(&mut raft, 3, 1, 1);
    assert!(
        !raft.transfer_to_follower_with(Index::new(2)) && raft.transfer_to_follower_with(Index::new(1)),
        "the follower must have reached the index"
    );
    let transfer_candidate = |message: &&Message| message.body == Body::TimeoutNow;
    assert_eq!(raft.output().messages.iter().find(transfer_candidate).unwrap().to, NodeId::new(3));
    assert_eq!(raft.check_proposal(1), Err(ProposeError::Transferring { to: NodeId::new(3) }));
}

#[test]
fn uncommitted_entries_are_bounded() {
    let mut raft = leader();
    let mut index = 1;
    let full = loop {
        index += 1;
        if let Err(error) = raft.check_proposal(100) {
            break error;
        }
        raft.propose(&entry(index, 1)).unwrap();
        raft.output().clear();
    };
    assert_eq!(full, ProposeError::WindowFull { entries: 4096, bytes: 409_600 });
    acknowledge(&mut raft, 2, 1, 1);
    assert_eq!(raft.check_proposal(100), Ok(()), "a commit frees room in the window");
}

fn heartbeat(from: u64, term: Term) -> Message {
    let body = Body::Heartbeat { commit: Index::ZERO, read_round: 0, rejoin: Index::ZERO, rejoin_of: 0 };
    Message { term, ..message(from, 0, body) }
}

/// A superseded replica learns of the later generation from a heartbeat, or from the response to its vote request.
#[test]
fn a_later_generation_silences_replicas_with_a_log() {
    let later = next_generation(Term::new(7)).next();
    let mut raft = replica(&[1, 2, 3], &[1, 7], in_term(7), None);
    raft.step(&heartbeat(2, later), &[]);
    assert!(raft.is_superseded() && raft.hard_state() == in_term(7), "the term is not adopted");
    assert_eq!(raft.output().alarms, [Alarm::Superseded { term: later }]);
    raft.output().clear();
    assert!(!votes_for(&mut raft, 8, 8, 9), "a superseded replica is silent");
    (0..100).for_each(|_| raft.tick());
    assert!(raft.output().is_empty());

    let mut survivor = replica(&[1], &[1], HardState { term: later, vote: NodeId::new(1) }, None);
    let last = (Index::new(9), Term::new(8));
    survivor.step(&message(2, 8, vote(last.0, last.1)), &[]);
    let response = survivor.output().messages.pop().expect("a stale sender gets a response");
    assert_eq!((response.to, response.term, survivor.hard_state().term), (NodeId::new(2), later, later));
}

#[test]
fn a_replica_without_a_log_enters_a_later_generation() {
    let later = next_generation(Term::ZERO).next();
    let options = Options::new(NodeId::new(1));
    let log = Log::new(EntryId::default(), 1024);
    let members = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    let boot = Boot { amnesia: true, incarnation: 5, ..Boot::new(HardState::default(), log, members) };
    let mut raft = Raft::new(options, boot);
    raft.step(&heartbeat(2, later), &[]);
    assert_eq!((raft.is_superseded(), raft.hard_state().term), (false, later));
    assert_eq!(raft.leadership().leader, NodeId::new(2));
}

#[test]
fn a_restarted_replica_probes_the_generation_before_it_campaigns() {
    let mut options = Options::new(NodeId::new(1));
    options.generation_probe_ticks = options.election_ticks;
    let mut log = Log::new(EntryId::default(), 1024);
    log.push(&entry(1, 1));
    let group = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    let mut raft = Raft::new(options, Boot::new(in_term(1), log, group));
    raft.tick();
    raft.tick();
    assert_eq!((raft.leadership().role, raft.hard_state()), (Role::Follower, in_term(1)));
    let asks = |message: &Message| matches!(message.body, Body::Vote { pre: true, .. });
    assert_eq!(raft.output().messages.iter().filter(|message| asks(message)).count(), 2);
    raft.output().clear();
    // Granted pre-votes must not start an election here.
    raft.step(&message(2, 2, Body::VoteReply { pre: true, rejected: false }), &[]);
    raft.step(&message(3, 2, Body::VoteReply { pre: true, rejected: false }), &[]);
    assert_eq!(raft.leadership().role, Role::Follower);
}

#[test]
fn a_forced_configuration_needs_no_majority() {
    let set = |ids: &[u64]| MemberSet::of(ids).unwrap();
    let mut raft = replica(&[1, 2, 3], &[1], in_term(1), None);
    let joint = [Change::Remove(NodeId::new(2)), Change::Voter(NodeId::new(4))];
    let joint = ConfigurationChange::new(Transition::JointExplicit, &joint).unwrap();
    assert!(raft.apply_change(&joint).unwrap().is_joint());
    let alone = ConfigurationChange::new(Transition::Forced, &[Change::Voter(NodeId::new(3))]).unwrap();
    assert_eq!(raft.apply_change(&alone), Ok(Configuration::of_voters(set(&[3]))));
    assert_eq!(raft.progress().iter().map(|member| member.id).collect::<Vec<_>>(), [NodeId::new(3)]);
}

#[test]
fn congestion_postpones_an_election_for_a_limited_time() {
    let ticks_until_election = |congested: u64| {
        let mut raft = replica(&[1, 2, 3], &[1], in_term(1), None);
        let heartbeat =
            Body::Heartbeat { commit: Index::ZERO, read_round: 0, rejoin: Index::ZERO, rejoin_of: 0 };
        raft.step(&message(2, 1, heartbeat), &[]);
        (1..100_000).find(|_| {
            raft.note_congestion(NodeId::new(congested));
            raft.tick();
            raft.leadership().term > Term::new(1)
        })
    };
    let extension =
        tidemill_raft::limits::CONGESTED_TIMEOUT_COUNT_MAX * Options::new(NodeId::new(1)).election_ticks;
    assert_eq!(ticks_until_election(2), Some(ticks_until_election(3).unwrap() + extension));
}

fn remove(raft: &mut Raft, id: u64) {
    let change = ConfigurationChange::new(Transition::Auto, &[Change::Remove(NodeId::new(id))]).unwrap();
    raft.apply_change(&change).unwrap();
}

#[test]
fn a_candidate_that_applies_its_own_removal_is_not_elected() {
    let mut raft = replica(&[1, 2, 3], &[1], in_term(1), None);
    raft.campaign();
    durable(&mut raft);
    remove(&mut raft, 1);
    for voter in [2, 3] {
        raft.step(&message(voter, 2, Body::VoteReply { pre: false, rejected: false }), &[]);
    }
    assert_eq!(raft.leadership().role, Role::Follower);
}

#[test]
fn a_commit_by_a_smaller_quorum_releases_the_reads_that_waited_for_it() {
    let mut raft = leader();
    raft.read(RequestId::new(7));
    remove(&mut raft, 2);
    assert!(raft.output().reads.is_empty(), "nothing is committed in this term");
    remove(&mut raft, 3);
    let indexes: Vec<_> = raft.output().reads.iter().map(|read| read.index).collect();
    assert_eq!(indexes, [Some(Index::new(1))]);
}

#[test]
fn a_requested_snapshot_is_not_sent_to_a_follower_that_has_caught_up() {
    let mut raft = leader();
    let follower = NodeId::new(3);
    acknowledge(&mut raft, 3, 1, 1);
    for index in 2..=3 {
        raft.propose(&entry(index, 1)).unwrap();
    }
    durable(&mut raft);
    acknowledge(&mut raft, 2, 1, 3);
    raft.applied(Index::new(3));
    let base = EntryId { index: Index::new(3), term: Term::new(1), chain: entry(3, 1).chain };
    raft.compacted(base);
    // After a failed send, the leader probes from the last acknowledged entry, which it has compacted.
    raft.unreachable(follower);
    raft.propose(&entry(4, 1)).unwrap();
    acknowledge(&mut raft, 3, 1, 2);
    acknowledge(&mut raft, 3, 1, 3);
    assert!(raft.progress()[2].snapshot_requested);
    assert!(!raft.send_snapshot(follower, base, 1));
}
