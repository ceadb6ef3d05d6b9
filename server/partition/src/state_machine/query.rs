//! Linearizable queries. The leader confirms its leadership with Raft's ReadIndex protocol and then reads the current
//! tables. The response is released when all entries that it reflects are committed.

use std::collections::VecDeque;

use tidemill_core::metrics::{Counter, Labels, Registry};
use tidemill_engine::{Blocked, MissingModel, QueryError};
use tidemill_raft::{Raft, ReadResult, RequestId};
use tidemill_record::frame::{FrameKind, QueryFrame, RefusalFrame, encoded};
use tidemill_record::value::Value;

use super::{EffectKind, StateMachine};

/// gRPC's UNAVAILABLE: the query can be retried.
const UNAVAILABLE: i32 = 14;
/// gRPC's INTERNAL: a retry would fail too.
const INTERNAL: i32 = 13;
/// The read that only confirms the leadership. The numbers of queries start at 1.
const CONFIRMATION: RequestId = RequestId::new(0);
/// The minimum time between two such reads, ms.
const CONFIRMATION_INTERVAL_MS: u64 = 200;

/// Counts failed queries.
#[derive(Clone, Debug)]
pub struct QueryMetrics {
    failed: Counter,
}

impl QueryMetrics {
    /// Registers `tidemill_queries_failed_total`.
    pub fn register(registry: &Registry, labels: Labels<'_>) -> Self {
        let help = "Queries of a partition's state that failed with an internal error. The broker's log has the cause.";
        Self { failed: registry.counter("tidemill_queries_failed_total", help, labels) }
    }
}

/// A query that waits for Raft to confirm the leadership, or for spilled rows.
#[derive(Debug)]
pub(crate) struct PendingQuery {
    number: RequestId,
    /// The encoded [`QueryFrame`].
    frame: Vec<u8>,
}

impl PendingQuery {
    pub(crate) fn frame(&self) -> QueryFrame<'_> {
        QueryFrame::take(&self.frame).expect("encoded on arrival")
    }
}

/// The queries of one partition.
pub(super) struct Queries {
    pending: VecDeque<PendingQuery>,
    /// Queries that need spilled rows or an uncompiled model.
    blocked: Vec<(PendingQuery, Blocked)>,
    count: u64,
    /// When the pending [`CONFIRMATION`] started, epoch ms.
    confirming_ms: Option<i64>,
    /// When the last successful one of this leader started; 0 without one.
    confirmed_ms: i64,
    metrics: QueryMetrics,
}

impl Queries {
    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    pub(super) fn new(metrics: QueryMetrics) -> Self {
        Self {
            pending: VecDeque::new(),
            blocked: Vec::new(),
            count: 0,
            confirming_ms: None,
            confirmed_ms: 0,
            metrics,
        }
    }
}

impl StateMachine {
    /// Queues a query and asks Raft to confirm that this replica is still the leader.
    pub(crate) fn query(&mut self, frame: &QueryFrame<'_>, raft: &mut Raft) {
        self.queries.count += 1;
        let number = RequestId::new(self.queries.count);
        self.queries.pending.push_back(PendingQuery { number, frame: encoded(frame) });
        raft.read(number);
    }

    /// Asks Raft to confirm that this replica is still the leader, unless it has just done so.
    pub(crate) fn confirm_leadership(&mut self, raft: &mut Raft, now_ms: i64) {
        let queries = &mut self.queries;
        if queries.confirming_ms.is_none()
            && now_ms.abs_diff(queries.confirmed_ms) >= CONFIRMATION_INTERVAL_MS
        {
            queries.confirming_ms = Some(now_ms);
            raft.read(CONFIRMATION);
        }
    }

    /// The time of the last confirmation, which ends with the leadership.
    pub(crate) fn confirmed_ms(&mut self, is_leader: bool) -> i64 {
        if !is_leader {
            (self.queries.confirming_ms, self.queries.confirmed_ms) = (None, 0);
        }
        self.queries.confirmed_ms
    }

    /// Executes the queries that Raft has confirmed, and refuses those that it has not.
    pub(crate) fn answer_queries(
        &mut self,
        raft: &mut Raft,
        is_serving: bool,
        (last_index, committed): (u64, u64),
    ) {
        while let Some(ReadResult { request, index }) = raft.output().reads.pop() {
            if request == CONFIRMATION {
                let started_ms = self.queries.confirming_ms.take();
                self.queries.confirmed_ms = index.and(started_ms).unwrap_or(0);
            }
            let pending = &mut self.queries.pending;
            let Some(at) = pending.iter().position(|query| query.number == request) else { continue };
            let query = pending.remove(at).expect("just found");
            if index.is_none() || !is_serving {
                self.refuse_query(&query, committed);
            } else if let Some(missing) = self.execute_query(&query, last_index) {
                self.queries.blocked.push((query, missing));
            }
        }
    }

    /// Removes a query that has to wait, and returns it with the reason.
    pub(crate) fn take_blocked_query(&mut self) -> Option<(PendingQuery, Blocked)> {
        self.queries.blocked.pop()
    }

    /// Refuses a query because this replica is no longer the leader.
    pub(crate) fn refuse_query(&mut self, query: &PendingQuery, committed: u64) {
        let message = "the leader of the partition changed before the query completed";
        let index = self.pending.last_index().unwrap_or(0).max(committed);
        self.refuse(query, index, UNAVAILABLE, message);
    }

    /// Refuses a command that was never appended, so that its client can retry.
    pub(crate) fn refuse_request(&mut self, request_id: i64, committed: u64) {
        let message = "the leader of the partition changed before the command was processed";
        self.push_refusal(
            &RefusalFrame { request_id, code: UNAVAILABLE, message, transient: true, moved_to: 0 },
            committed,
        );
    }

    /// Refuses a request that was admitted but not processed, with RESOURCE_EXHAUSTED.
    pub(crate) fn refuse_overloaded(&mut self, request_id: i64, refusal: crate::Refusal, committed: u64) {
        let crate::Refusal { message, transient } = refusal;
        self.push_refusal(
            &RefusalFrame { request_id, code: crate::RESOURCE_EXHAUSTED, message, transient, moved_to: 0 },
            committed,
        );
    }

    /// Sends a refusal once the log is committed up to this index, unless the command has no client.
    pub(crate) fn push_refusal(&mut self, refusal: &RefusalFrame<'_>, committed: u64) {
        if refusal.request_id >= 0 {
            let index = self.pending.last_index().unwrap_or(0).max(committed);
            self.pending.push(index, EffectKind::Frame(FrameKind::Refusal as u32), &encoded(refusal));
        }
    }

    /// Executes a query, or returns why it has to wait.
    pub(crate) fn execute_query(&mut self, query: &PendingQuery, index: u64) -> Option<Blocked> {
        let frame = query.frame();
        match self.engine.query(&frame) {
            Ok(response) => {
                let bytes = encoded(&response.frame(frame.request_id));
                self.pending.push(index, EffectKind::Frame(FrameKind::QueryAnswer as u32), &bytes);
            }
            Err(QueryError::Missing(rows)) => return Some(Blocked::Rows(rows)),
            Err(QueryError::MissingModel(key)) => {
                return Some(Blocked::Model(MissingModel { key, failure: None }));
            }
            Err(error) => {
                self.queries.metrics.failed.increment();
                let (partition, name, key) = (self.partition(), frame.question, frame.key);
                tracing::error!(partition = partition.get(), question = name, key, "{error}");
                self.refuse(query, index, INTERNAL, &error.to_string());
            }
        }
        None
    }

    fn refuse(&mut self, query: &PendingQuery, index: u64, code: i32, message: &str) {
        let refusal = RefusalFrame {
            request_id: query.frame().request_id,
            code,
            message,
            transient: false,
            moved_to: 0,
        };
        self.pending.push(index, EffectKind::Frame(FrameKind::Refusal as u32), &encoded(&refusal));
    }
}
