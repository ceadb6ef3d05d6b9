//! Executes the [queries](tidemill_record::query) of the state. Responses have a limited size.
//!
//! A panic while reading ends only the query. The state is unchanged, because queries do not write.

mod administration;
mod batch_operations;
mod definitions;
mod entries;
mod instance;
mod job_policies;
mod lists;
mod owner;
mod present;
mod waits;
mod webhooks;

use thiserror::Error;
use tidemill_record::frame::{QueryAnswerFrame, QueryFrame};
use tidemill_record::query::response::{AwaitedInstance, Contents, Digest, Json, printed};
use tidemill_record::query::{Query, Request};
use tidemill_record::value::Value;
use tidemill_record::{List, json_with_key_texts, message_pack_to_json};

use super::Engine;
use crate::definition::MissingModel;
use crate::expression::camunda;
use crate::state::{Counter, NumberRow, VariableCollector};
use crate::table::WantedRows;
use crate::unwind::{Unwound, catch};

pub use present::{InstanceEvents, event_of_row, instance_of_row};

/// The result of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryResult {
    /// Whether the requested object exists.
    pub found: bool,
    /// The response as JSON.
    pub json: String,
    /// The position of the next page; -1 after the last one.
    pub next: i64,
}

/// The query is passed only to check the type of its response.
fn paged<Q: Request>(_: &Q, page: impl Into<Option<(Q::Response, Option<i64>)>>) -> Option<QueryResult> {
    let (response, next) = page.into()?;
    Some(QueryResult { found: true, json: json_with_key_texts(&response), next: next.unwrap_or(-1) })
}

fn single<Q: Request>(query: &Q, response: impl Into<Option<Q::Response>>) -> Option<QueryResult> {
    paged(query, (response.into()?, None))
}

fn to_json(message_pack: &[u8]) -> Json {
    printed(|out| message_pack_to_json(message_pack, out))
}

impl QueryResult {
    /// Converts the result to the frame that responds to a request.
    pub fn frame(&self, request_id: i64) -> QueryAnswerFrame<'_> {
        QueryAnswerFrame { request_id, found: self.found, json: &self.json, next: self.next }
    }
}

/// Why a query has no result.
#[derive(Debug, Error)]
pub enum QueryError {
    /// A bug in the engine, corrupt rows, or a model that this release cannot read.
    #[error("reading the state failed: {0}")]
    Failed(String),
    /// These spilled rows must be loaded first.
    #[error("the rows of {} key ranges are not in memory", .0.len())]
    Missing(Vec<WantedRows>),
    /// The large model with this key has to be compiled first.
    #[error("model {0} is not compiled")]
    MissingModel(i64),
}

impl Engine {
    /// Executes a query. An unknown one finds nothing, because it may come from a broker of a later release.
    ///
    /// # Errors
    /// [`QueryError`] if reading has panicked, or needs something that is not in memory.
    pub fn query(&self, frame: &QueryFrame<'_>) -> Result<QueryResult, QueryError> {
        // Reading uses only shared borrows. A panic cannot leave a partial change.
        match catch(|| self.execute_query(frame)) {
            Ok(result) => Ok(result.unwrap_or(QueryResult { found: false, json: String::new(), next: -1 })),
            Err(Unwound::Rows(missing)) => Err(QueryError::Missing(self.rows_for_query(&missing, frame))),
            Err(Unwound::Model(MissingModel { key, failure })) => {
                Err(failure.map_or(QueryError::MissingModel(key), QueryError::Failed))
            }
            Err(other) => Err(QueryError::Failed(other.message())),
        }
    }

    /// The first page of a response as JSON, for tools that own the engine. `None` if the query fails or finds nothing.
    pub fn query_json(&self, request: &impl Request) -> Option<String> {
        let result = self.query(&QueryFrame::take(&request.encode(-1)).ok()?).ok()?;
        result.found.then_some(result.json)
    }

    fn execute_query(&self, frame: &QueryFrame<'_>) -> Option<QueryResult> {
        // A test hook for queries that panic.
        assert!(self.config.failing_on != Some(frame.question.as_bytes()), "told to fail");
        let (state, from) = (&self.state, frame.from);
        match &Query::decode(frame)? {
            Query::GetInstance(it) => single(it, self.query_instance(it.key)),
            Query::GetElement(it) => single(it, self.query_element(it.key)),
            Query::GetVariables(it) => single(it, self.query_variables(it.key)),
            Query::GetCamundaContext(it) => {
                let sources = (!it.expression.is_empty()).then_some(&it.expression as &dyn camunda::Sources);
                single(it, to_json(&camunda::encode(state, it.scope_key, sources)))
            }
            Query::GetInputs(it) => single(it, self.query_inputs(it.job_key)),
            Query::GetMappedVariables(it) => single(it, self.query_mapped_variables(it.key)),
            Query::GetOwner(it) => single(it, self.query_owner(it.key)),
            Query::GetLocation(it) => single(it, self.query_location(it.key)),
            Query::GetAwaitedInstance(it) => single(
                it,
                AwaitedInstance {
                    is_running: true,
                    process_instance_key: self.awaiting.key_of(it.request_id)?,
                },
            ),
            Query::ListIncidents(it) => paged(it, self.query_incidents(from)),
            Query::ListTimers(it) => single(it, self.query_timers()),
            Query::FindTaggedProcess(it) => {
                single(it, state.tagged_or_draining_process(it.process_id, it.tag))
            }
            Query::GetResourceKind(it) => single(it, self.query_resource_kind(it.key)),
            Query::GetResource(it) => paged(it, self.query_resource(it.key, from)),
            Query::IsMessageAwaited(it) => single(it, self.query_message(it.name, it.correlation_key)),
            Query::IsJobTypeKnown(it) => paged(it, self.query_job_type(it.job_type, from)),
            Query::FindReceivers(it) => paged(it, self.query_receivers(it, from)),
            Query::ListWebhooks(it) => paged(it, self.query_webhooks(it.context, from)),
            Query::GetBatch(it) => single(it, self.query_batch(it.key)),
            Query::ListBatches(it) => paged(it, self.query_batches(from)),
            Query::ListBatchItems(it) => paged(it, self.query_batch_items(it, from)),
            Query::ListClusterVariables(it) => single(it, self.query_cluster_variables(it.scope, it.name)),
            Query::ListGlobalListeners(it) => single(it, self.query_global_listeners()),
            Query::ListJobPolicies(it) => single(it, self.query_job_policies()),
            Query::ListNamedLimits(it) => single(it, self.query_named_limits()),
            Query::CountHostJobs(it) => single(it, self.query_host_jobs(&it.host_keys)),
            Query::GetJobHolds(it) => single(it, self.query_job_holds(&it.job_keys)),
            Query::ListIdentityRows(it) => paged(it, self.query_identity(from)),
            Query::GetSession(it) => single(it, self.query_session(it.id)),
            Query::GetDigest(it) => single(it, Digest { digest: format!("{:016x}", self.digest()) }),
            Query::CountContents(it) => single(it, self.query_contents()),
            Query::CloseForDeletion(it) => single(it, self.query_contents()),
            Query::GetClock(it) => single(it, self.query_clock()),
            Query::IsWorkDue(it) => single(it, self.has_work_due_at(it.time_ms)),
            Query::GetIdlePosition(it) => {
                single(it, Some(self.is_idle_at(it.now_ms).then(|| self.next_position() - 1)))
            }
            Query::GetLastPurge(it) => single(it, state.counter(Counter::Purge)),
        }
    }

    fn query_variables(&self, key: i64) -> Option<Json> {
        self.state.element(key)?;
        let mut variables = Vec::new();
        self.state.collect_variables(
            key,
            List::EMPTY,
            false,
            &mut VariableCollector::default(),
            &mut variables,
        );
        Some(to_json(&variables))
    }

    fn query_contents(&self) -> Contents {
        let counts = self.state.running.rows_from(0).filter_map(|(_, key, _)| self.state.running.row(&key));
        Contents {
            instances: counts.map(|NumberRow { number }| number as u64).sum(),
            messages: self.state.messages.len() as u64,
        }
    }
}
