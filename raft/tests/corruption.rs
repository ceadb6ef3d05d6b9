//! Regression scenarios, found by the simulator, for a replica whose log is corrupt or has lost its tail.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::{Append, AppendReply, Body, Losses, Message};
use tidemill_raft::{
    Alarm, Boot, Chain, Configuration, CorruptRange, EntryId, EntryKind, EntryMeta, HardState, Log,
    LogOperation, MemberSet, NodeId, Options, Raft, Role, SuspectTail,
};

fn entry(index: u64, term: u64) -> EntryMeta {
    EntryMeta {
        index: Index::new(index),
        term: Term::new(term),
        chain_before: Chain::new(1000 + index - 1),
        chain: Chain::new(1000 + index),
        length: 100,
        kind: EntryKind::Normal,
    }
}

fn corrupt(first: u64, last: u64) -> CorruptRange {
    CorruptRange { first: Index::new(first), last: Index::new(last), chain_of_last: Chain::new(1000 + last) }
}

fn suspect_tail(last_term: u64, last_index: u64) -> SuspectTail {
    SuspectTail { last_term: Term::new(last_term), last_index: Index::new(last_index) }
}

/// Replica 1 of three in term 5, with entries 1 to 9 of term 2.
fn replica(corrupt_ranges: &[CorruptRange], suspect_tail: Option<SuspectTail>, commit: u64) -> Raft {
    replica_with(corrupt_ranges, suspect_tail, commit, EntryKind::Normal)
}

/// Like `replica`, with a last entry of the given kind.
fn replica_with(
    corrupt_ranges: &[CorruptRange],
    suspect_tail: Option<SuspectTail>,
    commit: u64,
    kind: EntryKind,
) -> Raft {
    let voters = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    replica_in(&voters, corrupt_ranges, suspect_tail, commit, kind)
}

/// Like `replica_with`, in the given configuration.
fn replica_in(
    configuration: &Configuration,
    corrupt_ranges: &[CorruptRange],
    suspect_tail: Option<SuspectTail>,
    commit: u64,
    kind: EntryKind,
) -> Raft {
    let base = EntryId { index: Index::ZERO, term: Term::ZERO, chain: Chain::new(1000) };
    let mut log = Log::new(base, 1024);
    (1..=8).for_each(|index| log.push(&entry(index, 2)));
    log.push(&EntryMeta { kind, ..entry(9, 2) });
    let hard_state = HardState { term: Term::new(5), vote: NodeId::NONE };
    let boot = Boot::new(hard_state, log, *configuration);
    Raft::new(
        Options::new(NodeId::new(1)),
        Boot { corrupt_ranges, suspect_tail, commit: Index::new(commit), ..boot },
    )
}

fn receive(raft: &mut Raft, from: u64, term: u64, body: Body, entries: &[EntryMeta]) {
    let (from, to) = (NodeId::new(from), NodeId::new(1));
    raft.step(&Message { from, to, term: Term::new(term), body }, entries);
    raft.validate().unwrap();
}

fn heartbeat(raft: &mut Raft) {
    let body = Body::Heartbeat { commit: Index::ZERO, read_round: 0, rejoin: Index::ZERO, rejoin_of: 0 };
    receive(raft, 3, 5, body, &[]);
}

/// The response of a peer whose log ends at `last`.
fn nack(last: u64, unapplied_change: Option<u64>) -> Body {
    let (last, last_term, unapplied_change) =
        (Index::new(last), Term::new(2), unapplied_change.map(Index::new));
    Body::SuspectTailReply {
        last,
        last_term,
        commit: EntryId::default(),
        may_have_lost: false,
        unapplied_change,
    }
}

/// The response of a peer that has lost its disk.
fn amnesia_response() -> Body {
    let (last, last_term) = (Index::ZERO, Term::ZERO);
    Body::SuspectTailReply {
        last,
        last_term,
        commit: EntryId::default(),
        may_have_lost: true,
        unapplied_change: None,
    }
}

/// Two of the known members do not have the lost entries. But a configuration change was lost too, and the new
/// configuration may have committed them.
#[test]
fn entries_that_a_changed_group_may_have_committed_stay_suspect() {
    let lost = suspect_tail(2, 12);
    let mut raft = replica(&[], Some(lost), 0);
    receive(&mut raft, 2, 5, nack(11, Some(10)), &[]);
    receive(&mut raft, 3, 5, nack(11, Some(10)), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost));
}

/// The change is in the local log, but no other replica ever had it. It was therefore not committed, and the
/// configuration is unchanged.
#[test]
fn a_change_that_no_other_replica_has_was_not_committed() {
    let lost = suspect_tail(4, 10);
    let mut raft = replica_with(&[], Some(lost), 0, EntryKind::Configuration);
    receive(&mut raft, 2, 5, nack(9, None), &[]);
    receive(&mut raft, 3, 5, nack(9, None), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "the peers may have the change");
    receive(&mut raft, 2, 5, nack(8, None), &[]);
    receive(&mut raft, 3, 5, nack(8, None), &[]);
    assert_eq!(raft.suspect_tail(), None);
}

/// Replica 3 lost its disk and is demoted by entry 9, which may be committed. Only the other two could have the entries
/// after it, and neither does.
#[test]
fn entries_that_both_voters_lost_are_given_up_behind_a_change() {
    let lost = suspect_tail(2, 12);
    let mut raft = replica_with(&[], Some(lost), 0, EntryKind::Configuration);
    receive(&mut raft, 3, 5, amnesia_response(), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "replica 2 may have it");
    receive(&mut raft, 2, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), None);
    assert!(raft.output().alarms.contains(&Alarm::SuspectTailDismissed { last: Index::new(12) }));
}

/// The other voters are being demoted, and entry 9 may have left the joint configuration. In that case this replica
/// committed the later entries on its own, and they are lost if no other replica has them.
#[test]
fn entries_that_the_last_voter_lost_are_given_up() {
    let group = Configuration {
        voters: MemberSet::of(&[1]).unwrap(),
        outgoing: MemberSet::of(&[1, 2, 3]).unwrap(),
        learners_next: MemberSet::of(&[2, 3]).unwrap(),
        auto_leave: true,
        ..Configuration::default()
    };
    let lost = suspect_tail(2, 12);
    let with_suspect_tail = || replica_in(&group, &[], Some(lost), 0, EntryKind::Configuration);
    let mut raft = with_suspect_tail();
    receive(&mut raft, 2, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "replica 3 may have it");
    receive(&mut raft, 3, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), None);
    let alarm = Alarm::SuspectTailDismissed { last: Index::new(12) };
    assert!(raft.output().alarms.contains(&alarm), "the loss must be reported");

    let mut raft = with_suspect_tail();
    receive(&mut raft, 2, 5, nack(11, Some(9)), &[]);
    receive(&mut raft, 3, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "replica 2 has more, and there may be another change in it");
}

/// The only voter lost its tail after the others were promoted, which they do not know yet. They learn it from the
/// suspect tail query. Otherwise no replica would campaign.
#[test]
fn a_question_tells_what_is_committed() {
    let mut raft = replica(&[], None, 4);
    let mut ask = |commit: EntryId| {
        raft.output().clear();
        receive(&mut raft, 2, 5, Body::SuspectTailQuery { applied: Index::ZERO, commit }, &[]);
        raft.output().commit
    };
    let entry_id = |index: u64, chain: u64| EntryId {
        index: Index::new(index),
        term: Term::new(2),
        chain: Chain::new(chain),
    };
    assert_eq!(ask(entry_id(7, 9)), None, "conflicts with the local entry");
    assert_eq!(ask(entry_id(12, 1012)), None, "beyond the end of the log");
    assert_eq!(ask(entry_id(7, 1007)), Some(Index::new(7)));
}

/// At the second loss the headers were gone, and the term was an estimate. Its correction must not discard entry 20.
#[test]
fn two_losses_add_up() {
    assert_eq!(suspect_tail(2, 20).and(suspect_tail(5, 17)), suspect_tail(5, 20));
}

/// A replica with a suspect tail does not campaign, but it must still respond to candidates once its leader is gone.
#[test]
fn a_replica_with_a_suspect_tail_forgets_a_leader_that_is_gone() {
    let mut raft = replica(&[], Some(suspect_tail(2, 12)), 0);
    heartbeat(&mut raft);
    assert_eq!(raft.leadership().leader, NodeId::new(3));
    let mut responses = 0;
    for _ in 0..1000 {
        raft.tick();
        raft.output().clear();
        let (last_index, last_term) = (Index::new(12), Term::new(2));
        receive(
            &mut raft,
            2,
            6,
            Body::Vote { pre: true, transfer: false, last_index, last_term, commit: EntryId::default() },
            &[],
        );
        responses += raft.output().messages.len();
    }
    assert!(responses > 900, "{responses} of 1000");
}

/// No peer repairs entries 4 to 6, of which 4 is known to be committed. The leader's copy of entry 4 repairs it, even
/// if the append does not span the whole range.
#[test]
fn committed_entries_come_back_with_those_that_follow() {
    let mut raft = replica(&[corrupt(4, 6)], None, 4);
    let entry_id = |index: u64| (Index::new(index), Some(Chain::new(1000 + index)));
    let ((previous_index, previous_chain), (_, last_chain)) = (entry_id(3), entry_id(5));
    let previous_term = Term::new(2);
    let append =
        Append { previous_index, previous_term, previous_chain, count: 2, last_chain, commit: Index::new(4) };
    receive(&mut raft, 3, 5, Body::Append(append), &[entry(4, 2), entry(5, 2)]);
    let repair = LogOperation::Repair { index: Index::new(4), chain: Chain::new(1004) };
    assert_eq!(raft.output().log, [repair]);
    assert_eq!(raft.corrupt_ranges(), [corrupt(5, 6)], "uncommitted entries may differ from the leader's");
    assert_eq!(raft.irreparable_tail(), None, "a peer may still repair them");
    for _ in 0..10_000 {
        heartbeat(&mut raft);
        raft.tick();
        raft.output().clear();
    }
    assert_eq!(raft.irreparable_tail(), Some(suspect_tail(2, 9)));
    raft.discard_corrupt_tail();
    assert_eq!((raft.log().last(), raft.suspect_tail()), (Index::new(4), Some(suspect_tail(2, 9))));
    assert!(raft.corrupt_ranges().is_empty() && raft.leadership().role == Role::Follower);
}

/// A snapshot may end inside a corrupt range. If the entries after the range have an earlier term than the snapshot's
/// last entry, they do not continue it.
#[test]
fn a_log_of_earlier_terms_does_not_go_on_behind_a_snapshot() {
    let raft = replica(&[corrupt(4, 6)], None, 0);
    let continues = |term: u64| {
        raft.continues_after(EntryId { index: Index::new(5), term: Term::new(term), chain: Chain::new(7) })
    };
    assert!(continues(2) && !continues(3));
}

/// The follower has acknowledged nothing to this leader. Without the reported losses, the leader would probe for a
/// match only after the corrupt entries.
#[test]
fn a_follower_gets_the_log_from_its_first_lost_entry_on() {
    let mut raft = replica(&[], None, 0);
    raft.campaign();
    receive(&mut raft, 2, 6, Body::VoteReply { pre: true, rejected: false }, &[]);
    let write = raft.output().hard_state.take().expect("its own vote");
    raft.hard_state_durable(write.version);
    receive(&mut raft, 2, 6, Body::VoteReply { pre: false, rejected: false }, &[]);
    raft.propose(&entry(10, 6)).expect("the first entry of its term");
    raft.output().clear();
    let losses = Losses { tail: true, last: Index::new(4), ..Losses::default() };
    receive(&mut raft, 3, 6, Body::HeartbeatReply { read_round: 0, losses }, &[]);
    let previous_index = raft.output().messages.iter().find_map(|message| match message.body {
        Body::Append(append) if message.to == NodeId::new(3) => Some(append.previous_index),
        _ => None,
    });
    assert_eq!(previous_index, Some(Index::new(4)));
}

/// Candidates that cannot win always time out first. The replica that can win must not wait for them forever.
#[test]
fn ranks_do_not_matter_once_elections_have_failed() {
    let base = EntryId { index: Index::ZERO, term: Term::ZERO, chain: Chain::new(1000) };
    let mut log = Log::new(base, 1024);
    log.push(&entry(1, 2));
    let mut options = Options::new(NodeId::new(1));
    (options.rank, options.rank_ticks) = (2, 10_000);
    let timeout_max = 2 * options.election_ticks;
    let configuration = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    let mut raft = Raft::new(options, Boot::new(HardState::default(), log, configuration));
    for term in 6..10 {
        let (last_index, last_term) = (Index::ZERO, Term::ZERO);
        receive(
            &mut raft,
            2,
            term,
            Body::Vote { pre: false, transfer: false, last_index, last_term, commit: EntryId::default() },
            &[],
        );
    }
    (0..timeout_max).for_each(|_| raft.tick());
    assert_eq!(raft.leadership().role, Role::PreCandidate);
}

/// Replica 2 lost its tail. Only replica 1 has those entries, but it has amnesia, so no regular leader can be elected.
#[test]
fn a_replica_with_amnesia_leads_when_it_alone_has_lost_entries() {
    let base = EntryId { index: Index::ZERO, term: Term::ZERO, chain: Chain::new(1000) };
    let mut log = Log::new(base, 1024);
    (1..=9).for_each(|index| log.push(&entry(index, 2)));
    let hard_state = HardState { term: Term::new(5), vote: NodeId::NONE };
    let boot = Boot::new(hard_state, log, Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap()));
    let mut raft = Raft::new(Options::new(NodeId::new(1)), Boot { amnesia: true, incarnation: 7, ..boot });
    for _ in 0..1000 {
        raft.tick();
    }
    assert_eq!(raft.leadership().role, Role::Follower, "no peer has sent a request");
    for _ in 0..16 {
        receive(
            &mut raft,
            2,
            5,
            Body::SuspectTailQuery { applied: Index::ZERO, commit: EntryId::default() },
            &[],
        );
    }
    while raft.leadership().role == Role::Follower {
        raft.tick();
    }
    receive(&mut raft, 2, 6, Body::VoteReply { pre: true, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::PreCandidate, "its own pre-vote does not count");
    receive(&mut raft, 3, 6, Body::VoteReply { pre: true, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::Candidate);
    let version = raft.output().hard_state.expect("the new term must be persisted").version;
    raft.hard_state_durable(version);
    receive(&mut raft, 2, 6, Body::VoteReply { pre: false, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::Candidate, "its own vote does not count");
    receive(&mut raft, 3, 6, Body::VoteReply { pre: false, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::Leader);
    // Its own acknowledgment does not count either.
    let own = EntryMeta { term: Term::new(6), ..entry(10, 6) };
    raft.propose(&own).unwrap();
    raft.log_durable(Index::new(10), raft.log_epoch());
    let acknowledge = |raft: &mut Raft, from| {
        let (index, losses) = (Index::new(10), Losses { last: Index::new(10), ..Losses::default() });
        let none = (Index::ZERO, Term::ZERO);
        let reply = AppendReply { index, rejected: false, hint_index: none.0, hint_term: none.1, losses };
        receive(raft, from, 6, Body::AppendReply(reply), &[]);
    };
    acknowledge(&mut raft, 2);
    assert_eq!(raft.log().commit(), Index::ZERO);
    acknowledge(&mut raft, 3);
    assert_eq!(raft.log().commit(), Index::new(10));
}

/// Entry 9 may have promoted replica 3, which may then have helped to commit the lost entries, so it is queried too.
/// Otherwise no leader could be elected, because replica 1 denies every vote.
#[test]
fn learners_are_asked_for_entries_lost_behind_a_change() {
    let group = Configuration {
        voters: MemberSet::of(&[1, 2]).unwrap(),
        learners: MemberSet::of(&[3]).unwrap(),
        ..Configuration::default()
    };
    let lost = suspect_tail(2, 10);
    let mut raft = replica_in(&group, &[], Some(lost), 0, EntryKind::Configuration);
    let is_query = |message: &&Message| matches!(message.body, Body::SuspectTailQuery { .. });
    while !raft.output().messages.iter().any(|message| is_query(&message)) {
        raft.tick();
    }
    let asked: Vec<u64> = raft.output().messages.iter().filter(is_query).map(|it| it.to.get()).collect();
    assert_eq!(asked, [2, 3]);
    receive(&mut raft, 2, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "replica 3 may have it");
    receive(&mut raft, 3, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), None);
    assert!(raft.output().alarms.contains(&Alarm::SuspectTailDismissed { last: Index::new(10) }));
}

/// The change is among the lost entries, so only the response of replica 2 shows it. The learner may be a voter by now,
/// and the only replica with the lost entries. Found by seed 5071611.
#[test]
fn learners_are_asked_when_only_another_log_shows_a_change() {
    let group = Configuration {
        voters: MemberSet::of(&[1, 2]).unwrap(),
        learners: MemberSet::of(&[3]).unwrap(),
        ..Configuration::default()
    };
    let mut raft = replica_in(&group, &[], Some(suspect_tail(2, 14)), 0, EntryKind::Normal);
    let next_queried = |raft: &mut Raft| loop {
        raft.tick();
        let messages = raft.output().messages.drain(..);
        let queries = messages.filter(|message| matches!(message.body, Body::SuspectTailQuery { .. }));
        let queried: Vec<u64> = queries.map(|message| message.to.get()).collect();
        if !queried.is_empty() {
            return queried;
        }
    };
    assert_eq!(next_queried(&mut raft), [2]);
    receive(&mut raft, 2, 5, nack(11, Some(10)), &[]);
    assert_eq!(next_queried(&mut raft), [2, 3]);
}

/// Replica 2 became a voter through an entry that cannot be applied here. It has the corrupt entries, but cannot win an
/// election, because its log is shorter.
#[test]
fn a_candidate_outside_the_known_configuration_is_asked_for_damaged_entries() {
    let alone = Configuration::of_voters(MemberSet::of(&[1]).unwrap());
    let mut raft = replica_in(&alone, &[corrupt(4, 4)], None, 8, EntryKind::Normal);
    let asked = |raft: &mut Raft| {
        (0..1_000).for_each(|_| raft.tick());
        let messages = raft.output().messages.drain(..);
        let requests = messages.filter(|message| matches!(message.body, Body::RepairRequest { .. }));
        requests.map(|message| message.to.get()).collect::<std::collections::BTreeSet<u64>>()
    };
    assert!(asked(&mut raft).is_empty());
    let (last_index, last_term, commit) = (Index::new(8), Term::new(2), EntryId::default());
    receive(&mut raft, 2, 6, Body::Vote { pre: true, transfer: false, last_index, last_term, commit }, &[]);
    assert_eq!(asked(&mut raft), [2].into());
    receive(
        &mut raft,
        2,
        0,
        Body::RepairReply { index: Index::new(4), chain: Chain::new(1004) },
        &[entry(4, 2)],
    );
    assert_eq!(raft.corrupt_ranges(), []);
}
