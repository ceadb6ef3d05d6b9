//! Linearizable reads without a log write (ReadIndex). The leader records its commit index and confirms its leadership
//! with a round of heartbeats (Ongaro's thesis, section 6.4). Reads are batched: one round confirms all reads that were
//! waiting for it.

use std::collections::VecDeque;

use tidemill_core::ids::Index;

use crate::ids::{NodeId, RequestId};
use crate::limits::READ_COUNT_MAX;
use crate::message::Body;
use crate::options::ReadMode;
use crate::output::{ReadResult, Role};
use crate::quorum::committed_jointly;
use crate::raft::Raft;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Read {
    /// The round that confirms this read, or 0 before the first commit of the term.
    round: u64,
    request: RequestId,
    from: NodeId,
    index: Index,
}

/// The leader's pending reads.
#[derive(Debug)]
pub(crate) struct Reads {
    pub(crate) waiting: VecDeque<Read>,
    /// The last round that was started.
    pub(crate) round: u64,
    /// The last round that a quorum confirmed.
    pub(crate) confirmed: u64,
}

impl Reads {
    pub(crate) fn new() -> Self {
        Self { waiting: VecDeque::with_capacity(16), round: 0, confirmed: 0 }
    }

    pub(crate) fn pending_round(&self) -> u64 {
        if self.round > self.confirmed { self.round } else { 0 }
    }
}

impl Raft {
    /// Requests the index that must be applied before a linearizable read can be served. The result is a
    /// [`ReadResult`]. There is no result if a message to or from the leader is lost.
    pub fn read(&mut self, request: RequestId) {
        if self.role == Role::Leader {
            self.on_read(self.id, request);
        } else if self.leader.is_some() {
            self.send(self.leader, Body::Read { request });
        } else {
            self.output.reads.push(ReadResult { request, index: None });
        }
        self.finish_input();
    }

    pub(crate) fn on_read(&mut self, from: NodeId, request: RequestId) {
        if self.role != Role::Leader {
            return;
        }
        if self.reads.waiting.len() == READ_COUNT_MAX {
            self.complete_read(Read { round: 0, request, from, index: Index::ZERO }, None);
            return;
        }
        let index = self.log.commit;
        let mut read = Read { round: 0, request, from, index };
        if !self.has_committed_in_term() {
            self.reads.waiting.push_back(read);
            return;
        }
        if self.needs_no_round() {
            self.complete_read(read, Some(index));
            return;
        }
        // Followers may have confirmed the current round before this read arrived, so it must wait for the next one.
        read.round = self.reads.round + 1;
        self.reads.waiting.push_back(read);
        if self.reads.pending_round() == 0 {
            self.start_round();
        }
    }

    fn needs_no_round(&self) -> bool {
        let alone = self.configuration.voters.len() == 1 && !self.configuration.is_joint();
        (alone && self.configuration.is_voter(self.id)) || self.options.read_mode == ReadMode::Lease
    }

    fn has_committed_in_term(&self) -> bool {
        self.log.term(self.log.commit) == Some(self.hard_state.term)
    }

    fn start_round(&mut self) {
        self.reads.round += 1;
        self.broadcast_heartbeat();
    }

    pub(crate) fn confirm_reads(&mut self) {
        let round = self.reads.round;
        if self.reads.pending_round() == 0 {
            return;
        }
        let confirmed = |id| {
            let member = &self.progress[self.progress_index(id)?];
            if id == self.id { Some(round) } else { (!member.amnesiac).then_some(member.read_round) }
        };
        let quorum = committed_jointly(&self.configuration.voters, &self.configuration.outgoing, confirmed);
        self.reads.confirmed = self.reads.confirmed.max(quorum.min(round));
        while let Some(read) = self.reads.waiting.front().copied()
            && read.round <= self.reads.confirmed
        {
            self.reads.waiting.pop_front();
            self.complete_read(read, Some(read.index));
        }
        if self.reads.pending_round() == 0 && !self.reads.waiting.is_empty() {
            self.start_round();
        }
    }

    /// Starts the reads that were waiting for the first commit of the term. Until then, the commit index may be behind
    /// that of an earlier leader.
    pub(crate) fn release_early_reads(&mut self) {
        if !self.has_committed_in_term() || self.reads.waiting.front().is_none_or(|read| read.round != 0) {
            return;
        }
        if self.needs_no_round() {
            while let Some(read) = self.reads.waiting.pop_front() {
                self.complete_read(read, Some(self.log.commit));
            }
            return;
        }
        let (round, index) = (self.reads.round + 1, self.log.commit);
        for read in &mut self.reads.waiting {
            (read.round, read.index) = (round, index);
        }
        self.start_round();
    }

    fn complete_read(&mut self, read: Read, index: Option<Index>) {
        let request = read.request;
        if read.from == self.id {
            self.output.reads.push(ReadResult { request, index });
        } else if let Some(index) = index {
            self.send(read.from, Body::ReadReply { request, index });
        }
    }

    pub(crate) fn on_read_reply(&mut self, request: RequestId, index: Index) {
        self.output.reads.push(ReadResult { request, index: Some(index) });
    }

    pub(crate) fn drop_reads(&mut self) {
        while let Some(read) = self.reads.waiting.pop_front() {
            self.complete_read(read, None);
        }
        (self.reads.round, self.reads.confirmed) = (0, 0);
    }
}
