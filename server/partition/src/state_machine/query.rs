//! Queries of the state. A leader first confirms that it still leads, then answers from the tables as they are. The
//! answer leaves when everything that it shows is committed.

use std::collections::VecDeque;

use tidemill_core::metrics::{Counter, Labels, Registry};
use tidemill_engine::QueryError;
use tidemill_raft::{Raft, ReadAnswer, RequestId};
use tidemill_record::frame::{FrameKind, QueryFrame, RefusalFrame, encoded};
use tidemill_record::value::Value;

use super::{EffectKind, StateMachine};
use crate::cold_work::Missing;

/// gRPC's UNAVAILABLE: a query may be sent again.
const UNAVAILABLE: i32 = 14;
/// gRPC's INTERNAL: sent again, it would fail again.
const INTERNAL: i32 = 13;

/// How often the state could not be read.
#[derive(Clone, Debug)]
pub struct QueryMetrics {
    failed: Counter,
}

impl QueryMetrics {
    /// A counter that the registry shows as `tidemill_queries_failed_total`.
    pub fn register(registry: &Registry, labels: Labels<'_>) -> Self {
        let help = "Queries of a partition's state that failed with an internal error. The broker's log has the cause.";
        Self { failed: registry.counter("tidemill_queries_failed_total", help, labels) }
    }
}

/// A query that waits until consensus has confirmed the leader.
#[derive(Debug)]
pub(crate) struct PendingQuery {
    number: RequestId,
    /// The encoded [`QueryFrame`].
    frame: Vec<u8>,
}

impl PendingQuery {
    pub(crate) fn question(&self) -> QueryFrame<'_> {
        QueryFrame::take(&self.frame).expect("encoded when it came")
    }
}

/// The queries of one partition.
pub(super) struct Queries {
    pending: VecDeque<PendingQuery>,
    /// Queries that need rows which are not in memory.
    lacking: Vec<(PendingQuery, Missing)>,
    count: u64,
    metrics: QueryMetrics,
}

impl Queries {
    pub(super) fn new(metrics: QueryMetrics) -> Self {
        Self { pending: VecDeque::new(), lacking: Vec::new(), count: 0, metrics }
    }
}

impl StateMachine {
    /// Takes a query in and asks consensus whether this replica still leads.
    pub(crate) fn query(&mut self, question: &QueryFrame<'_>, raft: &mut Raft) {
        self.queries.count += 1;
        let number = RequestId::new(self.queries.count);
        self.queries.pending.push_back(PendingQuery { number, frame: encoded(question) });
        raft.read(number);
    }

    /// Answers the queries that consensus has decided about. `last_index` is the end of the log.
    pub(crate) fn answer_queries(
        &mut self,
        raft: &mut Raft,
        is_serving: bool,
        (last_index, committed): (u64, u64),
    ) {
        while let Some(ReadAnswer { request, index }) = raft.output().reads.pop() {
            let pending = &mut self.queries.pending;
            let Some(at) = pending.iter().position(|query| query.number == request) else { continue };
            let query = pending.remove(at).expect("just found");
            if index.is_none() || !is_serving {
                self.refuse_query(&query, committed);
            } else if let Some(missing) = self.answer(&query, last_index) {
                self.queries.lacking.push((query, missing));
            }
        }
    }

    /// A query that has to wait, and the reason.
    pub(crate) fn take_lacking_query(&mut self) -> Option<(PendingQuery, Missing)> {
        self.queries.lacking.pop()
    }

    /// This replica does not lead any more.
    pub(crate) fn refuse_query(&mut self, query: &PendingQuery, committed: u64) {
        let message = "the leader of the partition changed before the query completed";
        let index = self.pending.last_index().unwrap_or(0).max(committed);
        self.refuse(query, index, UNAVAILABLE, message);
    }

    /// Nothing of a command is in the log: its client may try again.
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

    fn push_refusal(&mut self, refusal: &RefusalFrame<'_>, committed: u64) {
        if refusal.request_id >= 0 {
            let index = self.pending.last_index().unwrap_or(0).max(committed);
            self.pending.push(index, EffectKind::Frame(FrameKind::Refusal as u32), &encoded(refusal));
        }
    }

    /// Answers a query, or returns why it has to wait.
    pub(crate) fn answer(&mut self, query: &PendingQuery, index: u64) -> Option<Missing> {
        let question = query.question();
        match self.engine.query(&question) {
            Ok(told) => {
                let bytes = encoded(&told.frame(question.request_id));
                self.pending.push(index, EffectKind::Frame(FrameKind::QueryAnswer as u32), &bytes);
            }
            Err(QueryError::Missing(rows)) => return Some(Missing::Rows(rows)),
            Err(QueryError::MissingModel(key)) => return Some(Missing::Model(key)),
            Err(error) => {
                self.queries.metrics.failed.increment();
                let (partition, name, key) = (self.partition(), question.question, question.key);
                tracing::error!(partition, question = name, key, "{error}");
                self.refuse(query, index, INTERNAL, &error.to_string());
            }
        }
        None
    }

    fn refuse(&mut self, query: &PendingQuery, index: u64, code: i32, message: &str) {
        let refusal = RefusalFrame {
            request_id: query.question().request_id,
            code,
            message,
            transient: false,
            moved_to: 0,
        };
        self.pending.push(index, EffectKind::Frame(FrameKind::Refusal as u32), &encoded(&refusal));
    }
}
