//! Logs with conflicting committed entries, as after a restore from copies taken at different times. Replica 1 has the
//! newest copy, and replicas 2 and 3 have older ones.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::{Append, Body, Message, SnapshotChunk};
use tidemill_raft::{
    Alarm, Boot, Chain, Configuration, EntryId, EntryKind, EntryMeta, HardState, Log, MemberSet, NodeId,
    Options, Raft, Role,
};

const OLD_TERM: u64 = 2;
const NEW_TERM: u64 = 3;
/// The first index at which the log of replica 2 differs.
const FIRST_CONFLICT: u64 = 6;

fn entry_of(index: u64, term: u64, chain: impl Fn(u64) -> u64) -> EntryMeta {
    EntryMeta {
        index: Index::new(index),
        term: Term::new(term),
        chain_before: Chain::new(chain(index - 1)),
        chain: Chain::new(chain(index)),
        length: 100,
        kind: EntryKind::Normal,
    }
}

fn own_entry(index: u64) -> EntryMeta {
    entry_of(index, OLD_TERM, |index| 1000 + index)
}

/// An entry in the log of replica 2, whose diverging entries are in `term`.
fn other_entry(index: u64, term: u64) -> EntryMeta {
    let chain = |index| if index < FIRST_CONFLICT { 1000 + index } else { 2000 + index };
    entry_of(index, if index < FIRST_CONFLICT { OLD_TERM } else { term }, chain)
}

fn id_of(entry: &EntryMeta) -> EntryId {
    EntryId { index: entry.index, term: entry.term, chain: entry.chain }
}

/// Replica 1, with entries `base + 1..=9` and commit index 7. It caches the chain values of the last `recent_count`
/// entries.
fn newest(base: u64, recent_count: usize, term: u64) -> Raft {
    let voters = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
    let origin = EntryId { chain: Chain::new(1000), ..EntryId::default() };
    let base_id = if base == 0 { origin } else { id_of(&own_entry(base)) };
    let mut log = Log::new(base_id, recent_count);
    (base + 1..=9).for_each(|index| log.push(&own_entry(index)));
    let hard_state = HardState { term: Term::new(term), vote: NodeId::NONE };
    let boot = Boot::new(hard_state, log, voters);
    let mut options = Options::new(NodeId::new(1));
    options.pre_vote = false;
    Raft::new(options, Boot { commit: Index::new(7), ..boot })
}

/// Delivers a message and returns the responses.
fn receive(raft: &mut Raft, (from, term): (u64, u64), body: Body, entries: &[EntryMeta]) -> Vec<Body> {
    let (from, to) = (NodeId::new(from), NodeId::new(1));
    raft.step(&Message { from, to, term: Term::new(term), body }, entries);
    raft.validate().unwrap();
    if let Some(write) = raft.output().hard_state.take() {
        raft.hard_state_durable(write.version);
    }
    std::mem::take(&mut raft.output().messages).into_iter().map(|message| message.body).collect()
}

/// Replica 2 leads in `term` and sends its entries `first..=last`.
fn append_in(raft: &mut Raft, term: u64, first: u64, last: u64) -> Vec<Body> {
    let entries: Vec<EntryMeta> = (first..=last).map(|index| other_entry(index, term)).collect();
    let previous = other_entry(first - 1, term);
    let body = Append {
        previous_index: previous.index,
        previous_term: previous.term,
        previous_chain: Some(previous.chain),
        count: entries.len() as u64,
        last_chain: Some(entries.last().map_or(previous.chain, |last| last.chain)),
        commit: Index::new(5),
    };
    receive(raft, (2, term), Body::Append(body), &entries)
}

fn append(raft: &mut Raft, first: u64, last: u64) -> Vec<Body> {
    append_in(raft, NEW_TERM, first, last)
}

/// The leader's response to a query for its last committed entry.
fn committed(index: u64, term: u64) -> Body {
    let commit = EntryId { index: Index::new(index), term: Term::new(term), chain: Chain::new(2000 + index) };
    let (last, last_term) = (Index::new(index), Term::new(NEW_TERM));
    Body::SuspectTailReply { last, last_term, commit, may_have_lost: false, unapplied_change: None }
}

fn acknowledged(responses: &[Body]) -> Vec<u64> {
    let index = |body: &Body| match body {
        Body::AppendReply(reply) => Some(reply.index.get()),
        _ => None,
    };
    responses.iter().filter_map(index).collect()
}

/// The commit index that the responses report to the leader.
fn reported_commit(responses: &[Body]) -> Option<u64> {
    responses.iter().find_map(|body| match body {
        Body::SuspectTailQuery { commit, .. } => Some(commit.index.get()),
        _ => None,
    })
}

#[test]
fn only_matching_entries_are_acknowledged() {
    let mut raft = newest(0, 1024, OLD_TERM);
    assert_eq!(acknowledged(&append(&mut raft, 4, 3)), [3], "only entries up to 3 were compared");
    assert_eq!(acknowledged(&append(&mut raft, 3, 5)), [5]);
    let responses = append(&mut raft, 6, 6);
    assert_eq!((acknowledged(&responses), raft.diverged_at()), (vec![], Some(Index::new(6))));
    assert_eq!(reported_commit(&responses), Some(7), "the leader is queried");
    let diverged = Alarm::Diverged { from: NodeId::new(2), index: Index::new(6) };
    assert_eq!(raft.output().alarms, [diverged]);
    append(&mut raft, 6, 6);
    assert_eq!(raft.output().alarms, [diverged], "reported only once");
}

#[test]
fn a_majority_decides_between_two_logs() {
    for (commit, term, is_decided) in
        [(5, 2, false), (7, 2, false), (5, 3, false), (6, 3, true), (8, 3, true)]
    {
        let mut raft = newest(0, 1024, OLD_TERM);
        append(&mut raft, 6, 6);
        // Entry 5 is the same in both logs.
        let mut response = committed(commit, term);
        if let Body::SuspectTailReply { commit, .. } = &mut response
            && commit.index == Index::new(5)
        {
            commit.chain = own_entry(5).chain;
        }
        receive(&mut raft, (2, NEW_TERM), response, &[]);
        assert_eq!(raft.is_superseded(), is_decided, "entry {commit} of term {term}");
        let outvoted = Alarm::Outvoted { index: Index::new(6) };
        assert_eq!(raft.output().alarms.contains(&outvoted), is_decided);
        assert!(!is_decided || append(&mut raft, 6, 6).is_empty(), "a superseded replica is silent");
    }
}

#[test]
fn a_log_without_a_known_conflict_is_kept() {
    let mut raft = newest(0, 1024, OLD_TERM);
    append(&mut raft, 4, 5);
    receive(&mut raft, (2, NEW_TERM), committed(8, NEW_TERM), &[]);
    assert!(!raft.is_superseded(), "entry 8 is not committed here: it may be replaced");
}

/// Both copies have seen term 2, with two leaders: equal terms prove nothing.
#[test]
fn entries_that_cannot_be_compared_are_not_acknowledged() {
    for (base, recent_count) in [(7, 1024), (0, 3)] {
        let mut raft = newest(base, recent_count, OLD_TERM);
        let responses = append_in(&mut raft, OLD_TERM, 6, 6);
        assert_eq!((acknowledged(&responses), raft.diverged_at()), (vec![], None));
        assert_eq!(reported_commit(&responses), Some(7), "the leader can resume from there");
    }
}

/// The leader's log ends before the local log starts, and nothing new is written. Only the term reveals the conflict.
#[test]
fn a_later_term_reveals_a_conflict() {
    let mut raft = newest(7, 1024, OLD_TERM);
    assert!(acknowledged(&append(&mut raft, 6, 6)).is_empty());
    assert_eq!(raft.diverged_at(), Some(Index::new(6)));
    receive(&mut raft, (2, NEW_TERM), committed(6, NEW_TERM), &[]);
    assert!(raft.is_superseded());
}

/// The leader has compacted the entry at which the logs diverge.
#[test]
fn a_snapshot_of_another_log_is_not_acknowledged() {
    for (at, chain, acknowledges) in [(5, 1005, true), (6, 2006, false)] {
        let mut raft = newest(0, 1024, OLD_TERM);
        let last_included =
            EntryId { index: Index::new(at), term: Term::new(OLD_TERM), chain: Chain::new(chain) };
        let chunk = SnapshotChunk {
            last_included,
            offset: 0,
            length: 10,
            total: 10,
            sender_is_not_leader: false,
            delegated: false,
        };
        let responses = receive(&mut raft, (2, NEW_TERM), Body::Snapshot(chunk), &[]);
        let expected = if acknowledges { vec![at] } else { vec![] };
        assert_eq!((acknowledged(&responses), raft.diverged_at().is_none()), (expected, acknowledges));
    }
}

/// Replica 1 leads in term 3, and its log ends with entry 10.
fn leader() -> Raft {
    let mut raft = newest(0, 1024, OLD_TERM);
    raft.campaign();
    let write = raft.output().hard_state.take().expect("its vote");
    raft.hard_state_durable(write.version);
    receive(&mut raft, (2, NEW_TERM), Body::VoteReply { pre: false, rejected: false }, &[]);
    assert_eq!(raft.leadership().role, Role::Leader);
    raft.propose(&entry_of(10, NEW_TERM, |index| 1000 + index)).unwrap();
    raft.output().clear();
    raft
}

/// Delivers a follower's report of its last committed entry.
fn report_commit(raft: &mut Raft, from: u64, commit: EntryId) -> Vec<Body> {
    receive(raft, (from, NEW_TERM), Body::SuspectTailQuery { applied: commit.index, commit }, &[])
}

#[test]
fn the_leader_resumes_from_the_followers_last_committed_entry() {
    let mut raft = leader();
    // The follower's rejection hints at entry 2, but it turns out to have more.
    let rejection = tidemill_raft::message::AppendReply {
        index: Index::new(9),
        rejected: true,
        hint_index: Index::new(2),
        hint_term: Term::ZERO,
        losses: Default::default(),
    };
    receive(&mut raft, (2, NEW_TERM), Body::AppendReply(rejection), &[]);
    assert_eq!(raft.progress()[1].next, Index::new(3));
    let responses = report_commit(&mut raft, 2, id_of(&own_entry(7)));
    let previous = |body: &Body| match body {
        Body::Append(append) => Some(append.previous_index.get()),
        _ => None,
    };
    assert_eq!(responses.iter().find_map(previous), Some(7));
    assert_eq!(raft.progress()[1].matched, Index::ZERO, "a query is not an acknowledgment");
}

/// The newest copy wins an election after the other two have committed different entries. No follower acknowledges its
/// entries, so one of them must take over.
#[test]
fn a_leader_yields_to_a_majority_with_conflicting_commits() {
    let mut raft = leader();
    let yields = |responses: &[Body]| responses.iter().any(|body| matches!(body, Body::TimeoutNow));
    assert!(!yields(&report_commit(&mut raft, 2, id_of(&own_entry(7)))));
    assert!(!yields(&report_commit(&mut raft, 2, id_of(&other_entry(6, NEW_TERM)))), "one of three");
    assert!(!yields(&report_commit(&mut raft, 3, id_of(&own_entry(5)))));
    assert!(yields(&report_commit(&mut raft, 3, id_of(&other_entry(7, NEW_TERM)))));
    assert!(yields(&report_commit(&mut raft, 2, id_of(&other_entry(6, NEW_TERM)))), "either may win");
}
