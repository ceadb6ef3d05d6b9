//! Named scenarios of a replica whose log is damaged or has lost its end, found by the simulator.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::{Append, AppendReply, Body, Losses, Message};
use tidemill_raft::{
    Alarm, Boot, Chain, Configuration, Damage, EntryId, EntryKind, EntryMeta, HardState, Log, LogOperation,
    MemberSet, NodeId, Options, Raft, Role, SuspectTail,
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

fn damage(first: u64, last: u64) -> Damage {
    Damage { first: Index::new(first), last: Index::new(last), chain_of_last: Chain::new(1000 + last) }
}

fn suspect_tail(last_term: u64, last_index: u64) -> SuspectTail {
    SuspectTail { last_term: Term::new(last_term), last_index: Index::new(last_index) }
}

/// Replica 1 of three in term 5, with entries 1 to 9 of term 2.
fn replica(damages: &[Damage], suspect_tail: Option<SuspectTail>, commit: u64) -> Raft {
    replica_with(damages, suspect_tail, commit, EntryKind::Normal)
}

/// The same, with a last entry of this kind.
fn replica_with(damages: &[Damage], suspect_tail: Option<SuspectTail>, commit: u64, kind: EntryKind) -> Raft {
    let voters = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    replica_in(&voters, damages, suspect_tail, commit, kind)
}

/// The same, in a group of its own.
fn replica_in(
    configuration: &Configuration,
    damages: &[Damage],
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
        Boot { damages, suspect_tail, commit: Index::new(commit), ..boot },
    )
}

fn hear(raft: &mut Raft, from: u64, term: u64, body: Body, entries: &[EntryMeta]) {
    let (from, to) = (NodeId::new(from), NodeId::new(1));
    raft.step(&Message { from, to, term: Term::new(term), body }, entries);
}

fn heartbeat(raft: &mut Raft) {
    let body = Body::Heartbeat { commit: Index::ZERO, read_round: 0, rejoin: Index::ZERO, rejoin_of: 0 };
    hear(raft, 3, 5, body, &[]);
}

/// Replica 2 answers what it has.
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

/// A replica that lost its disk answers.
fn nothing() -> Body {
    let (last, last_term) = (Index::ZERO, Term::ZERO);
    Body::SuspectTailReply {
        last,
        last_term,
        commit: EntryId::default(),
        may_have_lost: true,
        unapplied_change: None,
    }
}

/// Two of the members that are known here lack the entries. But a change of the group was lost as well, and the new
/// group may have committed them.
#[test]
fn entries_that_a_changed_group_may_have_committed_stay_suspect() {
    let lost = suspect_tail(2, 12);
    let mut raft = replica(&[], Some(lost), 0);
    hear(&mut raft, 2, 5, nack(11, Some(10)), &[]);
    hear(&mut raft, 3, 5, nack(11, Some(10)), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost));
}

/// The change is in the own log, but no other replica has ever had it. So it was not committed, and the group is still
/// the same.
#[test]
fn a_change_that_no_other_replica_has_was_not_committed() {
    let lost = suspect_tail(4, 10);
    let mut raft = replica_with(&[], Some(lost), 0, EntryKind::Configuration);
    hear(&mut raft, 2, 5, nack(9, None), &[]);
    hear(&mut raft, 3, 5, nack(9, None), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "they may have this very one");
    hear(&mut raft, 2, 5, nack(8, None), &[]);
    hear(&mut raft, 3, 5, nack(8, None), &[]);
    assert_eq!(raft.suspect_tail(), None);
}

/// Replica 3 lost its disk and was to become a learner, by entry 9, which may be committed. Only the two others could
/// have the entries behind it, and neither has them.
#[test]
fn entries_that_both_voters_lost_are_given_up_behind_a_change() {
    let lost = suspect_tail(2, 12);
    let mut raft = replica_with(&[], Some(lost), 0, EntryKind::Configuration);
    hear(&mut raft, 3, 5, nothing(), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "replica 2 may have it");
    hear(&mut raft, 2, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), None);
    assert!(raft.output().alarms.contains(&Alarm::SuspectTailDismissed { last: Index::new(12) }));
}

/// The others were to become learners. Entry 9 may have been the end of the joint configuration. Then the own disk
/// alone committed the entries behind it, and they are lost when no other replica has them.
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
    let in_doubt = || replica_in(&group, &[], Some(lost), 0, EntryKind::Configuration);
    let mut raft = in_doubt();
    hear(&mut raft, 2, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "replica 3 may have it");
    hear(&mut raft, 3, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), None);
    let told = Alarm::SuspectTailDismissed { last: Index::new(12) };
    assert!(raft.output().alarms.contains(&told), "an operator hears of it");

    let mut raft = in_doubt();
    hear(&mut raft, 2, 5, nack(11, Some(9)), &[]);
    hear(&mut raft, 3, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "replica 2 has more, and there may be another change in it");
}

/// The only voter lost the end of its log after the others had become voters, which they do not know yet. They learn it
/// from the question for the lost entries. Without that no replica would campaign.
#[test]
fn a_question_tells_what_is_committed() {
    let mut raft = replica(&[], None, 4);
    let mut ask = |commit: EntryId| {
        raft.output().clear();
        hear(&mut raft, 2, 5, Body::SuspectTailQuery { applied: Index::ZERO, commit }, &[]);
        raft.output().commit
    };
    let place = |index: u64, chain: u64| EntryId {
        index: Index::new(index),
        term: Term::new(2),
        chain: Chain::new(chain),
    };
    assert_eq!(ask(place(7, 9)), None, "another entry than the own one");
    assert_eq!(ask(place(12, 1012)), None, "an entry that is not there");
    assert_eq!(ask(place(7, 1007)), Some(Index::new(7)));
}

/// At the second loss the headers were gone, and the term was an estimate. Its correction must not discard entry 20.
#[test]
fn two_losses_add_up() {
    assert_eq!(suspect_tail(2, 20).and(suspect_tail(5, 17)), suspect_tail(5, 20));
}

/// A replica with a suspect tail does not campaign. It still has to answer others when the leader that it remembers is
/// gone.
#[test]
fn a_replica_with_a_suspect_tail_forgets_a_leader_that_is_gone() {
    let mut raft = replica(&[], Some(suspect_tail(2, 12)), 0);
    heartbeat(&mut raft);
    assert_eq!(raft.leadership().leader, NodeId::new(3));
    let mut answers = 0;
    for _ in 0..1000 {
        raft.tick();
        raft.output().clear();
        let (last_index, last_term) = (Index::new(12), Term::new(2));
        hear(
            &mut raft,
            2,
            6,
            Body::Vote { pre: true, transfer: false, last_index, last_term, commit: EntryId::default() },
            &[],
        );
        answers += raft.output().messages.len();
    }
    assert!(answers > 900, "{answers} of 1000");
}

/// No replica repairs entries 4 to 6, of which 4 is known to be committed. The leader has that one, and need not send
/// all of them at once.
#[test]
fn committed_entries_come_back_with_those_that_follow() {
    let mut raft = replica(&[damage(4, 6)], None, 4);
    let place = |index: u64| (Index::new(index), Some(Chain::new(1000 + index)));
    let ((previous_index, previous_chain), (_, last_chain)) = (place(3), place(5));
    let previous_term = Term::new(2);
    let append =
        Append { previous_index, previous_term, previous_chain, count: 2, last_chain, commit: Index::new(4) };
    hear(&mut raft, 3, 5, Body::Append(append), &[entry(4, 2), entry(5, 2)]);
    let repair = LogOperation::Repair { index: Index::new(4), chain: Chain::new(1004) };
    assert_eq!(raft.output().log, [repair]);
    assert_eq!(raft.damages(), [damage(5, 6)], "whether the others are the leader's nobody can tell");
    assert_eq!(raft.irreparable_tail(), None, "they may come");
    for _ in 0..10_000 {
        heartbeat(&mut raft);
        raft.tick();
        raft.output().clear();
    }
    assert_eq!(raft.irreparable_tail(), Some(suspect_tail(2, 9)));
    raft.discard_damaged_tail();
    assert_eq!((raft.log().last(), raft.suspect_tail()), (Index::new(4), Some(suspect_tail(2, 9))));
    assert!(raft.damages().is_empty() && raft.leadership().role == Role::Follower);
}

/// A snapshot may end among damaged entries. The entries behind them are of an earlier term than the snapshot's last
/// one, so they do not continue it.
#[test]
fn a_log_of_earlier_terms_does_not_go_on_behind_a_snapshot() {
    let raft = replica(&[damage(4, 6)], None, 0);
    let goes_on = |term: u64| {
        raft.continues_after(EntryId { index: Index::new(5), term: Term::new(term), chain: Chain::new(7) })
    };
    assert!(goes_on(2) && !goes_on(3));
}

/// The follower has acknowledged nothing to this leader. Without the follower's losses the leader would look behind the
/// damaged entries for the place where the logs agree.
#[test]
fn a_follower_gets_the_log_from_its_first_lost_entry_on() {
    let mut raft = replica(&[], None, 0);
    raft.campaign();
    hear(&mut raft, 2, 6, Body::VoteReply { pre: true, rejected: false }, &[]);
    let write = raft.output().hard_state.take().expect("its own vote");
    raft.hard_state_durable(write.version);
    hear(&mut raft, 2, 6, Body::VoteReply { pre: false, rejected: false }, &[]);
    raft.propose(&entry(10, 6)).expect("the first entry of its term");
    raft.output().clear();
    let losses = Losses { tail: true, last: Index::new(4), ..Losses::default() };
    hear(&mut raft, 3, 6, Body::HeartbeatReply { read_round: 0, losses }, &[]);
    let fed = raft.output().messages.iter().find_map(|message| match message.body {
        Body::Append(append) if message.to == NodeId::new(3) => Some(append.previous_index),
        _ => None,
    });
    assert_eq!(fed, Some(Index::new(4)));
}

/// Candidates that cannot win always campaign first. The replica that can win must not wait for them for ever.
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
        hear(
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

/// Replica 2 lost the end of its log. Replica 1 has it, but lost its disk before, so that no replica could lead.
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
    assert_eq!(raft.leadership().role, Role::Follower, "nobody calls");
    for _ in 0..16 {
        hear(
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
    hear(&mut raft, 2, 6, Body::VoteReply { pre: true, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::PreCandidate, "its own consent is worth nothing");
    hear(&mut raft, 3, 6, Body::VoteReply { pre: true, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::Candidate);
    let version = raft.output().hard_state.expect("a term to be kept").version;
    raft.hard_state_durable(version);
    hear(&mut raft, 2, 6, Body::VoteReply { pre: false, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::Candidate, "nor is its own vote");
    hear(&mut raft, 3, 6, Body::VoteReply { pre: false, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::Leader);
    // Its own acknowledgement does not count either.
    let own = EntryMeta { term: Term::new(6), ..entry(10, 6) };
    raft.propose(&own).unwrap();
    raft.log_durable(Index::new(10), raft.log_epoch());
    let acknowledge = |raft: &mut Raft, from| {
        let (index, losses) = (Index::new(10), Losses { last: Index::new(10), ..Losses::default() });
        let none = (Index::ZERO, Term::ZERO);
        let reply = AppendReply { index, rejected: false, hint_index: none.0, hint_term: none.1, losses };
        hear(raft, from, 6, Body::AppendReply(reply), &[]);
    };
    acknowledge(&mut raft, 2);
    assert_eq!(raft.log().commit(), Index::ZERO);
    acknowledge(&mut raft, 3);
    assert_eq!(raft.log().commit(), Index::new(10));
}

/// Entry 9 may have made a voter of replica 3. Then these two may have committed the entries that are lost here, so
/// replica 3 is asked as well. Without that no replica leads, since replica 1 votes for none.
#[test]
fn learners_are_asked_for_entries_lost_behind_a_change() {
    let group = Configuration {
        voters: MemberSet::of(&[1, 2]).unwrap(),
        learners: MemberSet::of(&[3]).unwrap(),
        ..Configuration::default()
    };
    let lost = suspect_tail(2, 10);
    let mut raft = replica_in(&group, &[], Some(lost), 0, EntryKind::Configuration);
    let is_question = |message: &&Message| matches!(message.body, Body::SuspectTailQuery { .. });
    while !raft.output().messages.iter().any(|message| is_question(&message)) {
        raft.tick();
    }
    let asked: Vec<u64> = raft.output().messages.iter().filter(is_question).map(|it| it.to.get()).collect();
    assert_eq!(asked, [2, 3]);
    hear(&mut raft, 2, 5, nack(9, Some(9)), &[]);
    assert_eq!(raft.suspect_tail(), Some(lost), "replica 3 may have it");
    hear(&mut raft, 3, 5, nack(9, Some(9)), &[]);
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
    hear(&mut raft, 2, 5, nack(11, Some(10)), &[]);
    assert_eq!(next_queried(&mut raft), [2, 3]);
}

/// Replica 2 became a voter through an entry that cannot be applied here. It has the damaged entries, but cannot win an
/// election, because its log is shorter.
#[test]
fn a_candidate_outside_the_known_configuration_is_asked_for_damaged_entries() {
    let alone = Configuration::of_voters(MemberSet::of(&[1]).unwrap());
    let mut raft = replica_in(&alone, &[damage(4, 4)], None, 8, EntryKind::Normal);
    let asked = |raft: &mut Raft| {
        (0..1_000).for_each(|_| raft.tick());
        let messages = raft.output().messages.drain(..);
        let requests = messages.filter(|message| matches!(message.body, Body::RepairRequest { .. }));
        requests.map(|message| message.to.get()).collect::<std::collections::BTreeSet<u64>>()
    };
    assert!(asked(&mut raft).is_empty());
    let (last_index, last_term, commit) = (Index::new(8), Term::new(2), EntryId::default());
    hear(&mut raft, 2, 6, Body::Vote { pre: true, transfer: false, last_index, last_term, commit }, &[]);
    assert_eq!(asked(&mut raft), [2].into());
    hear(
        &mut raft,
        2,
        0,
        Body::RepairReply { index: Index::new(4), chain: Chain::new(1004) },
        &[entry(4, 2)],
    );
    assert_eq!(raft.damages(), []);
}
