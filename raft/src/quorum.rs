//! Quorum calculations: the highest index that a majority has acknowledged, and the result of a vote.
//!
//! In a joint configuration both majorities must agree (Ongaro's thesis, section 4.3).

use crate::ids::NodeId;
use crate::member_set::{MEMBER_COUNT_MAX, MemberSet};

/// The result of tallying votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoteResult {
    /// The outstanding votes will decide.
    Pending,
    /// A majority can no longer be reached.
    Lost,
    /// A majority has granted its vote.
    Won,
}

/// Returns the highest value that a majority of `voters` has acknowledged. A missing value counts as 0. An empty set
/// yields `u64::MAX`, so that an empty half of a joint configuration has no effect.
pub fn committed(voters: &MemberSet, acknowledged: impl Fn(NodeId) -> Option<u64>) -> u64 {
    if voters.is_empty() {
        return u64::MAX;
    }
    let mut numbers = [0u64; MEMBER_COUNT_MAX];
    for (number, id) in numbers.iter_mut().zip(voters.iter()) {
        *number = acknowledged(id).unwrap_or(0);
    }
    let numbers = &mut numbers[..voters.len()];
    numbers.sort_unstable();
    // A majority has acknowledged at least this value.
    numbers[numbers.len() - majority(numbers.len())]
}

/// Like [`committed`], but requires a majority of both halves of a joint configuration.
pub fn committed_jointly(
    incoming: &MemberSet,
    outgoing: &MemberSet,
    acknowledged: impl Fn(NodeId) -> Option<u64>,
) -> u64 {
    committed(incoming, &acknowledged).min(committed(outgoing, &acknowledged))
}

/// Tallies the votes of `voters`.
pub fn vote_result(voters: &MemberSet, votes: impl Fn(NodeId) -> Option<bool>) -> VoteResult {
    let granted = voters.iter().filter(|id| votes(*id) == Some(true)).count();
    let missing = voters.iter().filter(|id| votes(*id).is_none()).count();
    let needed = if voters.is_empty() { 0 } else { majority(voters.len()) };
    assert!(granted + missing <= voters.len(), "each voter has one vote");
    if granted >= needed {
        VoteResult::Won
    } else if granted + missing >= needed {
        VoteResult::Pending
    } else {
        VoteResult::Lost
    }
}

/// Like [`vote_result`], but requires a majority of both halves of a joint configuration.
pub fn vote_result_jointly(
    incoming: &MemberSet,
    outgoing: &MemberSet,
    votes: impl Fn(NodeId) -> Option<bool>,
) -> VoteResult {
    match (vote_result(incoming, &votes), vote_result(outgoing, &votes)) {
        (VoteResult::Lost, _) | (_, VoteResult::Lost) => VoteResult::Lost,
        (VoteResult::Won, VoteResult::Won) => VoteResult::Won,
        _ => VoteResult::Pending,
    }
}

fn majority(count: usize) -> usize {
    count / 2 + 1
}
