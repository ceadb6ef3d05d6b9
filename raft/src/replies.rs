//! Holds back responses until the state that they promise is durable: the hard state for votes, and also the log for
//! acknowledgments. This makes it impossible for a driver to send them too early.

use std::collections::VecDeque;

use tidemill_core::ids::{Index, Term};

use crate::ids::NodeId;
use crate::limits::REPLY_COUNT_MAX;
use crate::message::{Body, Message};
use crate::raft::Raft;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Reply {
    pub(crate) version: u64,
    pub(crate) log: Index,
    message: Message,
}

/// Responses that are waiting for a write to become durable.
#[derive(Debug)]
pub(crate) struct Replies {
    pub(crate) waiting: VecDeque<Reply>,
}

impl Replies {
    pub(crate) fn new() -> Self {
        Self { waiting: VecDeque::with_capacity(64) }
    }

    /// Drops the responses that wait for entries after `last`, which were truncated and will never become durable.
    pub(crate) fn drop_after(&mut self, last: Index) {
        self.waiting.retain(|reply| reply.log <= last);
    }

    pub(crate) fn clear(&mut self) {
        self.waiting.clear();
    }
}

impl Raft {
    /// Sends a response once the current hard state and the log up to `log` are durable.
    pub(crate) fn reply(&mut self, to: NodeId, term: Term, body: Body, log: Index) {
        assert!(to != self.id && log <= self.log.last(), "invalid recipient or index in a response");
        let version = self.version_to_wait_for(&body);
        if self.replies.waiting.len() == REPLY_COUNT_MAX {
            // Dropping a response is equivalent to message loss: the peer will retry.
            self.replies.waiting.pop_front();
        }
        let message = Message { from: self.id, to, term, body };
        self.replies.waiting.push_back(Reply { version, log, message });
        self.release_replies();
    }

    #[cfg(not(feature = "sabotage"))]
    fn version_to_wait_for(&self, _body: &Body) -> u64 {
        self.hard_state_version
    }

    #[cfg(feature = "sabotage")]
    fn version_to_wait_for(&self, body: &Body) -> u64 {
        let skipped = self.options.sabotage == crate::options::Sabotage::SkipDurableVote;
        if skipped && matches!(body, Body::VoteReply { .. }) { 0 } else { self.hard_state_version }
    }

    pub(crate) fn release_replies(&mut self) {
        let (version, log) = (self.hard_state_durable, self.log.durable);
        let messages = &mut self.output.messages;
        self.replies.waiting.retain(|reply| {
            let waits = reply.version > version || reply.log > log;
            if !waits {
                messages.push(reply.message);
            }
            waits
        });
    }
}
