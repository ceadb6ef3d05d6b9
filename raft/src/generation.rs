//! Generations of a group. A generation is stored in the upper decimal digits of the term, so both are easy to read.
//!
//! ```text
//!   term 20000000003 = generation 2, its third term
//! ```
//!
//! A generation starts when an operator shrinks a group that has lost its majority: to one replica by a forced
//! recovery, or to half of its voters by a failover (`failover.rs`). A restore also starts one.
//! Every other replica of an earlier generation is
//! *superseded*: it stops sending messages and must rejoin with an empty log and amnesia, as if it had lost its disk.
//!
//! Nearly all messages carry a term, and a term is durable before anything is promised in it. So the generation needs
//! no field of its own, on disk or in messages. Elections of the old generation never reach the terms of the new one.

use std::cmp::Ordering;

use tidemill_core::ids::{Index, Term};

use crate::election::Campaign;
use crate::ids::NodeId;
use crate::message::{Body, Message};
use crate::output::Alarm;
use crate::raft::{Health, Raft};

/// The number of terms per generation. At four elections per second, they last for eighty years.
const TERM_COUNT: u64 = 10_000_000_000;
/// The interval between generation probes after startup.
const PROBE_INTERVAL_TICKS: u32 = 2;

/// The generation of `term`. It is 0 until the first restore, forced recovery or failover.
pub fn generation_of(term: Term) -> u64 {
    term.get() / TERM_COUNT
}

/// The number of terms of its generation up to `term`.
pub fn terms_in_generation(term: Term) -> u64 {
    term.get() % TERM_COUNT
}

/// The term just before the first term of the next generation.
pub fn next_generation(term: Term) -> Term {
    Term::new((generation_of(term) + 1) * TERM_COUNT)
}

impl Raft {
    /// Whether the group has continued without this replica's log. A superseded replica sends no messages.
    pub fn is_superseded(&self) -> bool {
        self.health == Health::Superseded
    }

    /// Handles the generation of a message. Returns `false` if the message needs no further processing.
    pub(crate) fn accept_generation(&mut self, message: &Message) -> bool {
        match generation_of(message.term).cmp(&generation_of(self.hard_state.term)) {
            Ordering::Equal => true,
            Ordering::Less => {
                // The term of the response informs the sender of the later generation.
                let body = Body::VoteReply { pre: true, rejected: true };
                self.reply(message.from, self.hard_state.term, body, Index::ZERO);
                false
            }
            // A replica without a log has no entries that the group could have discarded.
            Ordering::Greater if self.is_blank() => true,
            Ordering::Greater if self.survives_into(message.term) => true,
            Ordering::Greater => {
                self.mark_superseded(Alarm::Superseded { term: message.term });
                false
            }
        }
    }

    fn is_blank(&self) -> bool {
        self.is_amnesiac() && self.log.last() == Index::ZERO && self.incoming.is_none()
    }

    /// Marks this replica as superseded and drops its pending messages.
    pub(crate) fn mark_superseded(&mut self, why: Alarm) {
        self.become_follower(self.hard_state.term, NodeId::NONE);
        self.health = Health::Superseded;
        self.cancel_failover();
        self.replies.clear();
        self.output.messages.clear();
        self.output.alarms.push(why);
    }

    /// After startup, requests pre-votes long before the election timeout and ignores any grants. A peer in a later
    /// generation responds with its term, which fences this replica before it can form a majority with other superseded
    /// replicas.
    pub(crate) fn probe_generation(&mut self) {
        if self.generation_probe_ticks == 0 || self.leader.is_some() || self.is_amnesiac() {
            return;
        }
        self.generation_probe_ticks -= 1;
        if self.generation_probe_ticks.is_multiple_of(PROBE_INTERVAL_TICKS) {
            self.request_votes(self.hard_state.term.next(), Campaign::PreElection);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generations_are_derived_from_terms() {
        let check = |term: u64, generation: u64, next: u64| {
            assert_eq!(generation_of(Term::new(term)), generation);
            assert_eq!(next_generation(Term::new(term)), Term::new(next));
        };
        check(0, 0, TERM_COUNT);
        check(TERM_COUNT - 1, 0, TERM_COUNT);
        check(20_000_000_003, 2, 30_000_000_000);
    }
}
