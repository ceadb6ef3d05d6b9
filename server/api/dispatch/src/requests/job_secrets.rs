//! Replaces the `camunda.secrets.NAME` placeholders of activated jobs on their way to a worker.
//!
//! The values exist only in the response. A job whose secrets cannot be resolved is failed without retries, which raises an
//! incident, and the worker does not receive it.

use serde_json::{Map, Value as Json};
use tidemill_core::limits::{MESSAGE_BYTES_MAX, VARIABLES_BYTES_MAX};
use tidemill_model::input_branches::{HEADER as BRANCHES, NONCE_HEADER};
use tidemill_model::secret_inputs::HEADER;
use tidemill_record::frame::encoded;
use tidemill_record::message_pack::{put_map_header, put_text};
use tidemill_record::value::{JobBatchValue, JobValue, Value};
use tidemill_record::{Document, JobIntent, ListBuffer, json_length, json_to_message_pack, task_headers};
use tidemill_secrets::{CONNECTOR_WORKER, References, Secrets};

use super::PendingRequests;
use crate::variables::document_text;
use crate::{Event, JobBatch};

/// The common start of the headers that are meant for the gateway.
const HEADER_PREFIX: &[u8] = b"io.tidemill:";
/// The space in a message for the numbers and field tags of a job.
const JOB_OVERHEAD_BYTES: usize = 256;

/// The documents of a job as its worker receives them.
pub(super) struct ResolvedJob {
    headers: Vec<u8>,
    variables: Vec<u8>,
}

impl ResolvedJob {
    pub(super) fn apply<'a>(&'a self, job: JobValue<'a>) -> JobValue<'a> {
        JobValue { custom_headers: Document(&self.headers), variables: Document(&self.variables), ..job }
    }
}

/// Whether the model of a job refers to secrets, or the job has another header that its worker must not receive.
#[inline]
pub(super) fn has_secrets(job: &JobValue<'_>) -> bool {
    job.custom_headers.0.len() > HEADER.len()
        && job.custom_headers.entries().any(|(name, _)| is_hidden(name, job))
}

/// Whether a header is not meant for the job's worker.
fn is_hidden(name: &str, job: &JobValue<'_>) -> bool {
    name == HEADER || ([BRANCHES, NONCE_HEADER].contains(&name) && job.worker != CONNECTOR_WORKER)
}

impl PendingRequests {
    /// Resolves the secrets of a job, or fails the job and returns `None`.
    #[cold]
    pub(super) fn resolve_job(&mut self, key: i64, job: &JobValue<'_>, tenant: &str) -> Option<ResolvedJob> {
        let message = match resolve(&self.config.secrets, job, tenant) {
            Ok(resolved) => return Some(resolved),
            Err(message) => message,
        };
        self.metrics.secret_failures.increment();
        let failure = JobValue {
            retries: 0,
            error_message: &message,
            lease_token: job.lease_token,
            ..JobValue::default()
        };
        self.send_job_command(key, JobIntent::Fail, &failure);
        None
    }

    /// Resolves the secrets of a batch. Returns `None` if no job remains.
    #[inline]
    pub(crate) fn resolve_batch(&mut self, batch: JobBatch) -> Option<JobBatch> {
        match memchr::memmem::find(&batch.event.value, HEADER_PREFIX) {
            None => Some(batch),
            Some(_) if !batch.jobs().any(|(_, job)| has_secrets(&job)) => Some(batch),
            Some(_) => self.rebuild_batch(&batch),
        }
    }

    #[cold]
    fn rebuild_batch(&mut self, batch: &JobBatch) -> Option<JobBatch> {
        let (mut keys, mut jobs, mut bytes) = (Vec::new(), ListBuffer::default(), 0);
        for (key, job) in batch.jobs() {
            let resolved = has_secrets(&job).then(|| self.resolve_job(key, &job, job.tenant_id));
            let job = match &resolved {
                None => job,
                Some(Some(resolved)) => resolved.apply(job),
                Some(None) => continue,
            };
            // The partition has filled the message without knowing the sizes of the secrets.
            bytes += message_bytes(&job);
            if bytes > MESSAGE_BYTES_MAX && !keys.is_empty() {
                self.yield_jobs(&[key]);
                continue;
            }
            keys.push(key);
            jobs.push(&job);
        }
        let mut key_list = ListBuffer::default();
        keys.iter().for_each(|key| key_list.push(key));
        let value = encoded(&JobBatchValue {
            job_keys: key_list.as_list(),
            jobs: jobs.as_list(),
            ..JobBatchValue::default()
        });
        let event =
            Event { value, tenant: batch.event.tenant.clone(), warnings: String::new(), ..batch.event };
        (!keys.is_empty()).then_some(JobBatch { keys, event })
    }
}

/// An upper bound for the size of a job in a response.
fn message_bytes(job: &JobValue<'_>) -> usize {
    let mut other_fields = Vec::new();
    JobValue { custom_headers: Document::EMPTY, variables: Document::EMPTY, ..*job }.put(&mut other_fields);
    JOB_OVERHEAD_BYTES + other_fields.len() + json_length(job.custom_headers.0) + json_length(job.variables.0)
}

fn resolve(secrets: &Secrets, job: &JobValue<'_>, tenant: &str) -> Result<ResolvedJob, String> {
    let is_connector = job.worker == CONNECTOR_WORKER;
    let headers = document(job.custom_headers.entries().filter(|(name, _)| !is_hidden(name, job)).collect());
    let header = |name| task_headers::text(job.custom_headers, name).unwrap_or_default();
    if is_connector || header(HEADER).is_empty() {
        return Ok(ResolvedJob { headers, variables: job.variables.0.to_vec() });
    }
    let references = References::of_job_headers(header(HEADER), header(BRANCHES));
    // Only the variables with references are converted, so that all others arrive exactly as they are stored.
    let mut inputs = Map::new();
    for (name, value) in job.variables.entries().filter(|(name, _)| references.are_in(name)) {
        let value = serde_json::from_str(&document_text(value));
        inputs.insert(
            name.to_owned(),
            value.map_err(|error| format!("Cannot resolve the secrets in '{name}': {error}"))?,
        );
    }
    let mut inputs = Json::Object(inputs);
    secrets.resolver(tenant).resolve(&references, &mut inputs).map_err(|error| error.to_string())?;
    let mut packed = Vec::new();
    json_to_message_pack(&inputs.to_string(), &mut packed)
        .map_err(|error| format!("Cannot encode the secrets: {error}"))?;
    let replaced = |(name, value)| (name, Document(&packed).get(name).unwrap_or(value));
    let variables = document(job.variables.entries().map(replaced).collect());
    if json_length(&variables) + json_length(&headers) > VARIABLES_BYTES_MAX {
        return Err(format!("With its secrets, the job is larger than {VARIABLES_BYTES_MAX} bytes"));
    }
    Ok(ResolvedJob { headers, variables })
}

fn document(entries: Vec<(&str, &[u8])>) -> Vec<u8> {
    let mut out = Vec::new();
    put_map_header(&mut out, entries.len());
    for (name, value) in entries {
        put_text(&mut out, name);
        out.extend_from_slice(value);
    }
    out
}
