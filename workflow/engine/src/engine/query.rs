//! Queries of the state, answered with JSON documents of limited size in the order of keys.
//!
//! A panic while reading ends only the query. The state is unchanged, because queries do not write.

mod batch_operations;
mod cluster_variables;
mod entries;
mod existence;
mod global_listeners;
mod identity;
mod incidents;
mod inputs;
mod instance;
mod job_policies;
mod owner;
mod present;
mod resources;
mod timers;
mod waits;
mod webhooks;

use std::panic::{AssertUnwindSafe, catch_unwind};

use thiserror::Error;
use tidemill_record::frame::{QueryAnswerFrame, QueryFrame};
use tidemill_record::{List, message_pack_to_json};

use super::Engine;
use super::batch::panic_message;
use crate::definition::MissingModel;
use crate::state::{Counter, ShownTime, VariableCollector};
use crate::table::{MissingRows, WantedRows};

pub use present::{InstanceEvents, instance_of_row};

/// The result of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryResult {
    /// Whether the requested object exists.
    pub found: bool,
    /// The answer as JSON.
    pub json: String,
    /// Where the next query has to continue an incomplete list (its `from`); -1 if the list is complete.
    pub next: i64,
}

impl QueryResult {
    /// The result for an object that does not exist.
    fn not_found() -> Self {
        Self { found: false, json: String::new(), next: -1 }
    }

    fn complete(json: String) -> Self {
        Self { found: true, json, next: -1 }
    }

    /// Converts the result to the answer for this request.
    pub fn frame(&self, request_id: i64) -> QueryAnswerFrame<'_> {
        QueryAnswerFrame { request_id, found: self.found, json: &self.json, next: self.next }
    }
}

/// Why a query has no result.
#[derive(Debug, Error)]
pub enum QueryError {
    /// An engine error, or damaged rows.
    #[error("reading the state failed: {0}")]
    Failed(String),
    /// These rows have to come back into memory before.
    #[error("the rows of {} key ranges are not in memory", .0.len())]
    Missing(Vec<WantedRows>),
    /// The large model with this key has to be compiled first.
    #[error("model {0} is not compiled")]
    MissingModel(i64),
}

impl Engine {
    /// Answers a query about the state:
    ///
    /// ```text
    ///   instance     a process instance by its `key` or that of an element instance
    ///   element      the element instance `key` with its wait states
    ///   inputs       the input mappings of the element of the job `key`
    ///   tagged       the key of the latest process definition with a version tag; `texts`: the process id, the tag
    ///   incidents    the incidents of all instances, from the key `from` on
    ///   timers       the timers that are due next
    ///   digest       the digest of all tables
    ///   message      whether a message would be correlated; `texts`: its name, its correlation key
    ///   job-type     whether there can be jobs of a type; `texts`: the type; may need several queries
    ///   takers       whether processes take a message or a signal, and others than these; `texts`: `message` or `signal`,
    ///                its name, patterns of process ids; may need several queries
    ///   batches      batch operations from the key `from` on, with their progress on this partition
    ///   batch        the one with this `key`
    ///   batch-items  its items from the index `from` on; `texts`: an outcome or "", a key or ""
    ///   owner        the process or decision that a `key` of any kind belongs to
    ///   place        the process, instance, element instance and job that a `key` of any kind belongs to
    ///   running      whether instances of the process definition `key` run on this partition
    ///   contents     the numbers of running instances and buffered messages
    ///   resource     the RPA script or generic resource `key`, with its content from the offset `from` on
    ///   awaited      the instance whose result the request `key` waits for
    ///   variables    what the element instance `key` sees, by name
    ///   camunda      the `camunda` context of the element instance `key`, or of none; `texts`: the expression that reads it
    ///   cluster-variables  the variables of a scope; `texts`: `GLOBAL` or `TENANT`, a name or ""
    ///   clock        what the clock shows: {"pinned":MS}, {"offset":MS} or {}
    ///   due          whether anything that was due at the engine time `key`, or a command that follows from it, is unprocessed
    ///   identity     the rows of the identity directory, from the revision `from` on; may need several queries
    ///   session      a console session; `texts`: its id
    ///   listeners    the global task listeners
    ///   job-policies the job policies of the topic, with the numbers of jobs on this partition
    ///   job-holds    which jobs wait for a limit or a pause; `texts`: their keys
    ///   webhooks     the webhooks in use, from the index `from` on; `texts`: a context or ""; may need several queries
    ///   purge        the key of the last purge, or 0
    /// ```
    ///
    /// The result of an unknown query is "not found", because newer gateways may send queries that this version does
    /// not know.
    ///
    /// # Errors
    /// [`QueryError`] if reading has panicked, or rows are cold.
    pub fn query(&self, question: &QueryFrame<'_>) -> Result<QueryResult, QueryError> {
        // Reading uses only shared borrows. A panic cannot leave a partial change.
        let result = catch_unwind(AssertUnwindSafe(|| self.answer(question)));
        result.map_err(|panic| {
            match (panic.downcast_ref::<MissingRows>(), panic.downcast_ref::<MissingModel>()) {
                (Some(missing), _) => QueryError::Missing(self.rows_for_query(missing, question)),
                (_, Some(model)) => QueryError::MissingModel(model.key),
                _ => QueryError::Failed(panic_message(panic.as_ref())),
            }
        })
    }

    fn answer(&self, question: &QueryFrame<'_>) -> QueryResult {
        let QueryFrame { key, from, .. } = *question;
        let mut texts = question.texts.iter();
        let mut text = || texts.next().unwrap_or_default();
        match question.question {
            "instance" => self.query_instance(key),
            "element" => self.query_element(key),
            "inputs" => self.query_inputs(key),
            "tagged" => match self.state.tagged_or_draining_process(text(), text()) {
                Some(key) => QueryResult::complete(key.to_string()),
                None => QueryResult::not_found(),
            },
            "incidents" => self.query_incidents(from),
            "timers" => self.query_timers(),
            "digest" => QueryResult::complete(format!("{{\"digest\":\"{:016x}\"}}", self.digest())),
            "message" => self.query_message(text(), text()),
            "job-type" => self.query_job_type(text(), from),
            "takers" => self.query_takers(question.texts, from),
            "batches" => self.query_batch_operations(from),
            "batch" => self.query_batch_operation(key),
            "batch-items" => self.query_batch_items(key, from, text(), text()),
            "owner" => self.query_owner(key),
            "place" => self.query_place(key),
            "running" => self.query_running(key),
            "contents" => self.query_contents(),
            "resource" => self.query_resource(key, from),
            "awaited" => self.query_awaited_instance(key),
            "identity" => self.query_identity(from),
            "session" => self.query_session(text()),
            "listeners" => self.query_global_listeners(),
            "job-policies" => self.query_job_policies(),
            "job-holds" => self.query_job_holds(question.texts.iter()),
            "webhooks" => self.query_webhooks(text(), from),
            "variables" => self.query_variables(key),
            "camunda" => self.query_camunda_context(key, text()),
            "cluster-variables" => self.query_cluster_variables(text(), text()),
            "clock" => QueryResult::complete(match self.state.shown_time() {
                ShownTime::Machine => "{}".to_owned(),
                ShownTime::Ahead(offset_ms) => format!("{{\"offset\":{offset_ms}}}"),
                ShownTime::Pinned(time_ms) => format!("{{\"pinned\":{time_ms}}}"),
            }),
            "due" => QueryResult::complete(self.has_work_due_at(key).to_string()),
            "purge" => QueryResult::complete(self.state.counter(Counter::Purge).to_string()),
            // A test hook for queries that panic.
            pattern if self.config.failing_on.is_some_and(|bytes| bytes == pattern.as_bytes()) => {
                panic!("told to fail")
            }
            _ => QueryResult::not_found(),
        }
    }

    fn query_variables(&self, key: i64) -> QueryResult {
        if self.state.element(key).is_none() {
            return QueryResult::not_found();
        }
        let (mut variables, mut json) = (Vec::new(), String::new());
        let scratch = &mut VariableCollector::default();
        self.state.collect_variables(key, List::EMPTY, false, scratch, &mut variables);
        message_pack_to_json(&variables, &mut json);
        QueryResult::complete(json)
    }
}
