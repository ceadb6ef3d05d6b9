//! Generations of a group: the upper part of its terms, in decimal, so that people can read both.
//!
//! ```text
//!   term 20000000003 = generation 2, its third term
//! ```
//!
//! A generation begins when an operator reduces a group that has lost its majority: to one replica by a forced
//! recovery, or to half of its voters by a failover (`failover.rs`). Any other replica of an earlier generation is
//! *superseded*: it sends nothing any more, and has to come back with an empty log and amnesia, as one that lost its disk.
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

/// Terms of one generation: at four elections a second they last for eighty years.
const TERM_COUNT: u64 = 10_000_000_000;
/// Ticks between two questions of a replica for the generation of its group, after its start.
const PROBE_INTERVAL_TICKS: u32 = 2;

/// Which generation a term belongs to; 0 in a group that was never forced.
pub fn generation_of(term: Term) -> u64 {
    term.get() / TERM_COUNT
}

/// The term before the first one of the generation that follows that of `term`.
pub fn next_generation(term: Term) -> Term {
    Term::new((generation_of(term) + 1) * TERM_COUNT)
}

impl Raft {
    /// Whether the group has gone on without the log of this replica, which sends nothing any more.
    pub fn is_superseded(&self) -> bool {
        self.health == Health::Superseded
    }

    /// Checks the generation of a message; `false` when nothing else is to be done with it.
    pub(crate) fn accept_generation(&mut self, message: &Message) -> bool {
        match generation_of(message.term).cmp(&generation_of(self.hard_state.term)) {
            Ordering::Equal => true,
            Ordering::Less => {
                // The answer tells the sender of the later generation.
                let body = Body::VoteReply { pre: true, rejected: true };
                self.reply(message.from, self.hard_state.term, body, Index::ZERO);
                false
            }
            // A replica without a log has nothing that the group could have given up.
            Ordering::Greater if self.has_nothing() => true,
            Ordering::Greater if self.survives_into(message.term) => true,
            Ordering::Greater => {
                self.step_aside(Alarm::Superseded { term: message.term });
                false
            }
        }
    }

    fn has_nothing(&self) -> bool {
        self.is_amnesiac() && self.log.last() == Index::ZERO && self.incoming.is_none()
    }

    /// The group has gone on without the log of this replica, which sends nothing any more.
    pub(crate) fn step_aside(&mut self, why: Alarm) {
        self.become_follower(self.hard_state.term, NodeId::NONE);
        self.health = Health::Superseded;
        self.cancel_failover();
        self.replies.forget_all();
        self.output.messages.clear();
        self.output.alarms.push(why);
    }

    /// A replica that has just started asks the others for a pre-vote, long before it may campaign. It ignores the
    /// grants. But a replica of a later generation answers with its term, before two superseded replicas can elect one
    /// of them.
    pub(crate) fn probe_generation(&mut self) {
        if self.generation_probe_ticks == 0 || self.leader.is_some() || self.is_amnesiac() {
            return;
        }
        self.generation_probe_ticks -= 1;
        if self.generation_probe_ticks.is_multiple_of(PROBE_INTERVAL_TICKS) {
            self.ask_for_votes(self.hard_state.term.next(), Campaign::PreElection);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generations_are_read_off_terms() {
        let check = |term: u64, generation: u64, next: u64| {
            assert_eq!(generation_of(Term::new(term)), generation);
            assert_eq!(next_generation(Term::new(term)), Term::new(next));
        };
        check(0, 0, TERM_COUNT);
        check(TERM_COUNT - 1, 0, TERM_COUNT);
        check(20_000_000_003, 2, 30_000_000_000);
    }
}
