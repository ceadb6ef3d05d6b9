//! The size of activated jobs in the message that their client gets. The message has JSON text, which can be six times as
//! long as the MessagePack in a record, or half as long. A message over the limit never arrives.

use tidemill_record::value::JobValue;
use tidemill_record::{ErrorType, JSON_BYTES_PER_BYTE_MAX, ListBuffer, json_length};

use super::incidents;
use crate::context::Context;
use crate::failure::Failure;
use crate::limits::JOB_FIELDS_BYTES;

/// The size of a batch of jobs. Jobs are measured only until an upper bound for the others fits.
#[derive(Debug, Default)]
pub struct BatchSize {
    measured_count: usize,
    /// The size of the measured jobs in the list.
    list_bytes: usize,
    /// Their size in a message.
    message_bytes: usize,
}

impl BatchSize {
    /// Whether the batch is larger than a message may be. It may only grow between calls.
    pub fn is_over(&mut self, jobs: &ListBuffer, bytes_max: usize) -> bool {
        loop {
            let others = (jobs.byte_count() - self.list_bytes) * JSON_BYTES_PER_BYTE_MAX
                + (jobs.len() - self.measured_count) * JOB_FIELDS_BYTES;
            if self.message_bytes + others <= bytes_max {
                return jobs.byte_count() > bytes_max;
            }
            let Some((job, bytes)) = jobs.item_at(self.list_bytes) else { return true };
            self.measured_count += 1;
            self.list_bytes += bytes;
            self.message_bytes += message_bytes(&job);
        }
    }
}

/// Whether a job alone is larger than a message may be.
pub fn is_too_large(job: &JobValue<'_>, bytes_max: usize) -> bool {
    let texts =
        [job.job_type, job.bpmn_process_id, job.element_id, job.worker, job.lease_token].map(str::len);
    let documents = job.variables.0.len() + job.custom_headers.0.len();
    let json_bytes_at_most = (documents + job.traceparent.len()) * JSON_BYTES_PER_BYTE_MAX;
    let bytes_at_most =
        JOB_FIELDS_BYTES + texts.iter().sum::<usize>() + json_bytes_at_most + user_task_bytes(job);
    bytes_at_most > bytes_max && (documents > bytes_max || message_bytes(job) > bytes_max)
}

/// An upper bound for the bytes of a job in a message, close to the true number.
fn message_bytes(job: &JobValue<'_>) -> usize {
    let texts =
        [job.job_type, job.bpmn_process_id, job.element_id, job.worker, job.lease_token].map(str::len);
    JOB_FIELDS_BYTES
        + texts.iter().sum::<usize>()
        + json_length(job.custom_headers.0)
        + json_length(job.variables.0)
        + user_task_bytes(job)
        + job.business_id.len()
        // The name of the header is shorter than its value.
        + 2 * job.traceparent.len()
        + job.tags.iter().map(str::len).sum::<usize>()
}

/// The message of a task listener's job repeats its reserved headers as `userTask`.
fn user_task_bytes(job: &JobValue<'_>) -> usize {
    if job.job_kind == tidemill_record::JobKind::TaskListener { job.custom_headers.0.len() } else { 0 }
}

/// Raises an incident for a job that is too large for any message. Without it the job would be activated again and again.
pub fn create_size_incident(context: &mut Context<'_, '_, '_>, job_key: i64) {
    let message = format!(
        "The job with key '{job_key}' can not be activated, because with its variables it is larger than \
         the configured message size (per default is 4 MB). Try to reduce the size by reducing \
         the number of fetched variables or modifying the variable values."
    );
    incidents::create_for_job(context, job_key, &Failure::new(ErrorType::MessageSizeExceeded, message));
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_record::{Document, json_to_message_pack};

    fn document(json: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        json_to_message_pack(json, &mut bytes).unwrap();
        bytes
    }

    /// How many of these jobs a batch takes, and whether one alone is too large.
    fn check(variables: &str, bytes_max: usize, expected: (usize, bool)) {
        let variables = document(variables);
        let job = JobValue { job_type: "t", variables: Document(&variables), ..JobValue::default() };
        let (mut jobs, mut size) = (ListBuffer::default(), BatchSize::default());
        let fits = |_: &usize| {
            jobs.push(&job);
            !size.is_over(&jobs, bytes_max)
        };
        assert_eq!(((0..1000).take_while(fits).count(), is_too_large(&job, bytes_max)), expected);
    }

    #[test]
    fn a_batch_is_as_large_as_its_text() {
        // One byte in MessagePack, six as text.
        let flags = format!(r#"{{"a":[{}false]}}"#, "false,".repeat(999));
        check(&flags, 30_000, (4, false));
        check(&flags, 6_000, (0, true));
        // Nine bytes in MessagePack, four as text.
        let numbers = format!(r#"{{"a":[{}1.5]}}"#, "1.5,".repeat(999));
        check(&numbers, 30_000, (3, false));
        check(&numbers, 6_000, (0, true));
        check("{}", 1_000_000, (1000, false));
    }
}
