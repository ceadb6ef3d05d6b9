//! JOB and JOB_BATCH.

use super::{EncodedJobResult, Value, nested_value, record_value, take_or};
use crate::{DEFAULT_TENANT, Document, Field, Input, JobKind, JobListenerEventType, List, Malformed, Out};

record_value! {
    /// A unit of work for a worker.
    JobValue {
        /// When the activation times out, epoch ms; -1 while the job is not activated.
        shown deadline: i64 = -1, "deadline";
        /// The new timeout of an UPDATE_TIMEOUT command, ms.
        shown timeout: i64 = -1, "timeout";
        /// Name of the worker that activated the job.
        shown worker: &'a str = "", "worker";
        /// The remaining attempts.
        shown retries: i32 = -1, "retries";
        /// How long a failed job waits before it can be activated again, ms.
        shown retry_backoff: i64 = 0, "retryBackoff";
        /// When that backoff ends, epoch ms.
        shown recurring_time: i64 = -1, "recurringTime";
        /// The job type, by which workers subscribe.
        shown job_type: &'a str = "", "type";
        /// The task headers.
        shown custom_headers: Document<'a> = Document::EMPTY, "customHeaders";
        /// The variables of the job, or those that the worker returned.
        shown variables: Document<'a> = Document::EMPTY, "variables";
        /// The worker's error message.
        shown error_message: &'a str = "", "errorMessage";
        /// The code of the thrown BPMN error.
        shown error_code: &'a str = "", "errorCode";
        /// BPMN process id.
        shown bpmn_process_id: &'a str = "", "bpmnProcessId";
        /// Version of the process definition.
        shown process_definition_version: i32 = -1, "processDefinitionVersion";
        /// Key of the process definition.
        shown process_definition_key: i64 = -1, "processDefinitionKey";
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// BPMN id of the element.
        shown element_id: &'a str = "", "elementId";
        /// Key of the element instance.
        shown element_instance_key: i64 = -1, "elementInstanceKey";
        /// What the job was created for.
        shown job_kind: JobKind = JobKind::BpmnElement, "jobKind";
        /// The listener event that the job handles.
        shown job_listener_event_type: JobListenerEventType = JobListenerEventType::Unspecified, "jobListenerEventType";
        /// Names of the attributes that an UPDATE command changes.
        shown changed_attributes: List<'a, &'a str> = List::EMPTY, "changedAttributes";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// The tags of the process instance.
        since_0_2 tags: List<'a, &'a str> = List::EMPTY, "tags";
        /// The business id of the process instance; in a COMPLETE command, the id to assign to it.
        since_0_2 business_id: &'a str = "", "businessId";
        /// The trace context of the process instance. It is set when the job is activated.
        since_0_3 traceparent: &'a str = "", "traceparent";
        /// Polling activates jobs with a higher priority first.
        since_0_3 priority: i32 = 0, "priority";
        /// Identifies the latest activation of a job that was activated with a lease.
        since_0_3 lease_token: &'a str = "", "jobLeaseToken";
        /// The job result. It is set only on completion.
        since_0_3 result: EncodedJobResult<'a> = EncodedJobResult::NONE, "result";
        /// The root of the call hierarchy, for a job of a called instance. It is set only in the response to a poll.
        since_0_4 root_process_instance_key: i64 = -1, "rootProcessInstanceKey";
        /// The limit whose expression has given the job its key; 0 for none.
        hidden_0_4 key_limit_id: i64 = 0, "keyLimitId";
        /// The hash of that key.
        hidden_0_4 key_hash: i64 = 0, "keyHash";
        /// The failures since the last incident that a retry policy has counted.
        hidden_0_4 failure_count: i32 = 0, "failureCount";
        /// The timeouts since the last incident that a retry policy has counted.
        hidden_0_4 timeout_count: i32 = 0, "timeoutCount";
        /// The timeout from which the deadline was calculated, ms; 0 if it is unknown.
        hidden_0_5 granted_timeout: i64 = 0, "grantedTimeout";
        /// The [`crate::host_key`] of a REST connector job; 0 if its limit does not distinguish hosts.
        hidden_0_5 host_key: i64 = 0, "hostKey";
        /// When the job was created, epoch ms; 0 unless its type had a policy then.
        hidden_0_5 created_at: i64 = 0, "createdAt";
        /// In a COMPLETE command: the [submission](crate::submission) from which the partition computes `variables`.
        hidden_0_5 submission: Document<'a> = Document::EMPTY, "submission";
    }
}
nested_value!(JobValue);
record_value! {
    /// A request for jobs, or the activated jobs.
    JobBatchValue {
        /// The requested job type.
        shown job_type: &'a str = "", "type";
        /// Name of the requesting worker.
        shown worker: &'a str = "", "worker";
        /// How long the activation lasts, ms.
        shown timeout: i64 = -1, "timeout";
        /// The maximal number of jobs.
        shown max_jobs_to_activate: i32 = -1, "maxJobsToActivate";
        /// Keys of the activated jobs.
        shown job_keys: List<'a, i64> = List::EMPTY, "jobKeys";
        /// The activated jobs, in the order of `job_keys`.
        shown jobs: List<'a, JobValue<'a>> = List::EMPTY, "jobs";
        /// Whether jobs were left out because the response would be too large.
        shown truncated: bool = false, "truncated";
        /// The tenants whose jobs are requested.
        shown tenant_ids: List<'a, &'a str> = List::EMPTY, "tenantIds";
        /// Names of the variables to fetch; empty for all.
        hidden variables: List<'a, &'a str> = List::EMPTY, "variables";
        /// Patterns of the process ids whose jobs are requested; empty for all.
        since_0_2 process_ids: List<'a, &'a str> = List::EMPTY, "processIds";
        /// Key of the first job to look at; in an answer, where a search among many jobs of other processes continues.
        since_0_2 from_key: i64 = i64::MIN, "fromKey";
        /// The priority of the job at `from_key`.
        since_0_3 from_priority: i32 = 0, "fromPriority";
        /// Whether each job gets a lease token.
        since_0_3 with_lease: bool = false, "withLease";
        /// In a response: the partition has no further job for this request.
        hidden_0_5 is_drained: bool = false, "drained";
        /// If positive, the jobs may have only this size, because they share a response with those of other partitions.
        hidden_0_5 share_bytes: i32 = 0, "shareBytes";
    }
}

impl JobBatchValue<'_> {
    /// Whether a response permits no job, because the next one is reserved for another worker.
    pub fn is_reserved(&self) -> bool {
        self.max_jobs_to_activate == 0
    }
}

/// The worker name of the built-in connectors.
pub const CONNECTOR_WORKER: &str = "tidemill-connectors";

/// The queue of a job under its policy: the id of the limit, and the hash of its key XOR its host. Both are 0 for none.
pub type JobKey = (i64, i64);

impl<'a> JobValue<'a> {
    /// The key that a job policy has given to the job.
    pub fn policy_key(&self) -> JobKey {
        (self.key_limit_id, self.key_hash ^ self.host_key)
    }

    /// Passes over the fields before the variables.
    fn skip_to_variables(input: &mut Input<'a>) -> Result<(), Malformed> {
        input.skip::<i64>()?;
        input.skip::<i64>()?;
        input.skip::<&str>()?;
        input.skip::<i32>()?;
        input.skip::<i64>()?;
        input.skip::<i64>()?;
        input.skip::<&str>()?;
        input.skip::<Document<'_>>()
    }

    /// Appends an encoded value with other variables.
    ///
    /// # Errors
    /// [`Malformed`] when the bytes end before the variables.
    pub fn put_with_variables<O: Out>(
        bytes: &'a [u8],
        variables: Document<'_>,
        out: &mut O,
    ) -> Result<(), Malformed> {
        let mut input = Input::new(bytes);
        Self::skip_to_variables(&mut input)?;
        out.put(&bytes[..input.offset()]);
        variables.put(out);
        input.skip::<Document<'_>>()?;
        out.put(input.rest());
        Ok(())
    }
}

/// The fields of a JOB COMPLETE command.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct JobCompletion<'a> {
    /// The variables that the worker returned.
    pub variables: Document<'a>,
    /// The business id to assign to the process instance; empty for none.
    pub business_id: &'a str,
    /// The token of the worker's lease; empty for none.
    pub lease_token: &'a str,
    /// What the worker decided.
    pub result: EncodedJobResult<'a>,
    /// See [`JobValue::submission`].
    pub submission: Document<'a>,
}

impl<'a> JobCompletion<'a> {
    /// The encoding of the fields after the variables, if all of them have their defaults.
    const DEFAULT_REST: &'static [u8] = b"\0\0\0\x01\x01\x01\0\x01\0\0\0\0\x09<default>";

    /// Reads it from an encoded [`JobValue`]. A command that has only variables is not decoded further.
    ///
    /// # Errors
    /// [`Malformed`] for an invalid encoding.
    #[inline]
    pub fn take(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut input = Input::new(bytes);
        JobValue::skip_to_variables(&mut input)?;
        let variables = take_or(&mut input, Document::EMPTY)?;
        if input.rest() == Self::DEFAULT_REST {
            let (result, submission) = (EncodedJobResult::NONE, Document::EMPTY);
            return Ok(Self { variables, business_id: "", lease_token: "", result, submission });
        }
        Self::take_all(bytes)
    }

    #[cold]
    fn take_all(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let JobValue { variables, business_id, lease_token, result, submission, .. } = Value::take(bytes)?;
        Ok(Self { variables, business_id, lease_token, result, submission })
    }
}

/// What finds a job in indexes, and what it was created for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct JobPlace<'a> {
    /// When the activation times out, epoch ms; -1 while the job is not activated.
    pub deadline: i64,
    /// When the backoff of a failed job ends, epoch ms.
    pub recurring_time: i64,
    /// The job type.
    pub job_type: &'a str,
    /// Key of the element instance.
    pub element_instance_key: i64,
    /// What the job was created for.
    pub job_kind: JobKind,
    /// The priority.
    pub priority: i32,
    /// The token of the latest lease; empty if the job was never leased.
    pub lease_token: &'a str,
    /// The key that a job policy has given to the job.
    pub policy_key: JobKey,
    /// See [`JobValue::host_key`].
    pub host_key: i64,
}

impl<'a> JobPlace<'a> {
    /// Reads it from an encoded [`JobValue`], without decoding the rest.
    ///
    /// # Errors
    /// [`Malformed`] when the bytes end before it, or the type is no text.
    pub fn take(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut input = Input::new(bytes);
        let deadline = take_or(&mut input, -1)?;
        input.skip::<i64>()?;
        input.skip::<&str>()?;
        input.skip::<i32>()?;
        input.skip::<i64>()?;
        let (recurring_time, job_type) = (take_or(&mut input, -1)?, take_or(&mut input, "")?);
        input.skip::<Document<'_>>()?;
        input.skip::<Document<'_>>()?;
        input.skip::<&str>()?;
        input.skip::<&str>()?;
        input.skip::<&str>()?;
        input.skip::<i32>()?;
        input.skip::<i64>()?;
        input.skip::<i64>()?;
        input.skip::<&str>()?;
        let element_instance_key = take_or(&mut input, -1)?;
        let job_kind = take_or(&mut input, JobKind::BpmnElement)?;
        let (priority, lease_token, policy_key, host_key) =
            if input.rest() == Self::DEFAULT_REST { (0, "", (0, 0), 0) } else { Self::take_optional(input)? };
        Ok(Self {
            deadline,
            recurring_time,
            job_type,
            element_instance_key,
            job_kind,
            priority,
            lease_token,
            policy_key,
            host_key,
        })
    }

    /// The encoding of the fields after the kind, if all of them have their defaults.
    const DEFAULT_REST: &'static [u8] = b"\0\0\0\x09<default>";

    /// Reads the priority, the lease token, the key and the host from the fields after the kind.
    #[inline(never)]
    fn take_optional(mut input: Input<'a>) -> Result<(i32, &'a str, JobKey, i64), Malformed> {
        input.skip::<JobListenerEventType>()?;
        input.skip::<List<'_, &str>>()?;
        input.skip::<&str>()?;
        input.skip::<List<'_, &str>>()?;
        input.skip::<&str>()?;
        input.skip::<&str>()?;
        let (priority, lease_token) = (take_or(&mut input, 0)?, take_or(&mut input, "")?);
        input.skip::<EncodedJobResult<'_>>()?;
        input.skip::<i64>()?;
        let (limit_id, key_hash): JobKey = (take_or(&mut input, 0)?, take_or(&mut input, 0)?);
        input.skip::<i32>()?;
        input.skip::<i32>()?;
        input.skip::<i64>()?;
        let host_key: i64 = take_or(&mut input, 0)?;
        Ok((priority, lease_token, (limit_id, key_hash ^ host_key), host_key))
    }
}

impl<'a> JobBatchValue<'a> {
    /// Reads the activated jobs and their keys from an encoded value that was decoded before.
    ///
    /// # Errors
    /// [`Malformed`] when the bytes end before them.
    pub fn take_jobs(bytes: &'a [u8]) -> Result<(List<'a, i64>, List<'a, JobValue<'a>>), Malformed> {
        let mut input = Input::new(bytes);
        input.skip::<&str>()?;
        input.skip::<&str>()?;
        input.skip::<i64>()?;
        input.skip::<i32>()?;
        if input.is_empty() {
            return Ok((List::EMPTY, List::EMPTY));
        }
        Ok((List::take_again(&mut input)?, List::take_again(&mut input)?))
    }

    /// Reads the job type and the number of job keys from an encoded value, without decoding the rest.
    ///
    /// # Errors
    /// [`Malformed`] when the bytes end before them, or the type is no text.
    pub fn take_type_and_count(bytes: &'a [u8]) -> Result<(&'a str, u64), Malformed> {
        let mut input = Input::new(bytes);
        let job_type = take_or(&mut input, "")?;
        input.skip::<&str>()?;
        input.skip::<i64>()?;
        input.skip::<i32>()?;
        // A list begins with its count.
        Ok((job_type, if input.is_empty() { 0 } else { input.take_unsigned()? }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ListBuffer;
    use crate::frame::encoded;

    #[test]
    fn variables_are_replaced_in_an_encoded_job() {
        let (few, many) = (Document(&[0x81, 0xa1, b'a', 1]), vec![0xc0; 300]);
        let job = |variables| JobValue {
            job_type: "ship",
            variables,
            error_code: "e",
            element_instance_key: 1 << 52,
            business_id: "b",
            ..Default::default()
        };
        for before in [Document::EMPTY, few, Document(&many)] {
            let bytes = encoded(&job(before));
            assert_eq!(JobCompletion::take(&bytes).map(|it| it.variables), Ok(before));
            for after in [Document::EMPTY, few, Document(&many)] {
                let mut changed = Vec::new();
                assert_eq!(JobValue::put_with_variables(&bytes, after, &mut changed), Ok(()));
                assert_eq!(changed, encoded(&job(after)));
            }
        }
        assert_eq!(JobCompletion::take(&[]).map(|it| it.variables), Ok(Document::EMPTY));
        assert!(JobCompletion::take(&encoded(&job(few))[..15]).is_err());
    }

    #[test]
    fn a_completion_is_read_with_and_without_its_optional_fields() {
        use crate::value::JobResultValue;
        let plain = JobValue { variables: Document(&[0x81, 0xa1, b'a', 1]), ..Default::default() };
        assert!(encoded(&plain).ends_with(&[&[b'a', 1][..], JobCompletion::DEFAULT_REST].concat()));
        let (denial, mut buffer) = (JobResultValue { denied: true, ..Default::default() }, Vec::new());
        let result = EncodedJobResult::new(&denial, &mut buffer);
        assert_eq!(result.decode(), denial);
        let full = JobValue { business_id: "b", lease_token: "t", result, ..plain };
        for job in
            [plain, JobValue { result, ..plain }, JobValue { submission: plain.variables, ..plain }, full]
        {
            let JobValue { variables, business_id, lease_token, result, submission, .. } = job;
            let expected = JobCompletion { variables, business_id, lease_token, result, submission };
            assert_eq!(JobCompletion::take(&encoded(&job)), Ok(expected));
        }
    }

    #[test]
    fn parts_of_jobs_are_found_in_their_values() {
        let job = JobValue {
            deadline: i64::MAX,
            timeout: 300_000,
            worker: "w",
            retries: 3,
            retry_backoff: 1,
            recurring_time: 1 << 40,
            job_type: "ship",
            error_message: "none",
            process_instance_key: 1 << 51,
            element_id: "task",
            element_instance_key: 1 << 52,
            job_kind: JobKind::ExecutionListener,
            ..Default::default()
        };
        let place = JobPlace {
            deadline: i64::MAX,
            recurring_time: 1 << 40,
            job_type: "ship",
            element_instance_key: 1 << 52,
            job_kind: JobKind::ExecutionListener,
            priority: 0,
            lease_token: "",
            policy_key: (0, 0),
            host_key: 0,
        };
        assert_eq!(JobPlace::take(&encoded(&job)), Ok(place));
        assert!(encoded(&job).ends_with(JobPlace::DEFAULT_REST));
        let leased = JobValue { business_id: "b", priority: -7, lease_token: "t", ..job };
        assert_eq!(
            JobPlace::take(&encoded(&leased)),
            Ok(JobPlace { priority: -7, lease_token: "t", ..place })
        );
        let mut keys = ListBuffer::default();
        [7i64, 1 << 52, -1].iter().for_each(|key| keys.push(key));
        let mut jobs = ListBuffer::default();
        [&job; 3].iter().for_each(|job| jobs.push(*job));
        let batch = JobBatchValue {
            job_type: "ship",
            worker: "w",
            timeout: 300_000,
            max_jobs_to_activate: 32,
            job_keys: keys.as_list(),
            jobs: jobs.as_list(),
            ..Default::default()
        };
        let bytes = encoded(&batch);
        assert_eq!(JobBatchValue::take_jobs(&bytes), Ok((batch.job_keys, batch.jobs)));
        assert_eq!(JobBatchValue::take_type_and_count(&bytes), Ok(("ship", 3)));
        // What is missing at the end has its default, as in the whole value.
        let nothing = JobPlace {
            deadline: -1,
            recurring_time: -1,
            job_type: "",
            element_instance_key: -1,
            job_kind: JobKind::BpmnElement,
            priority: 0,
            lease_token: "",
            policy_key: (0, 0),
            host_key: 0,
        };
        assert_eq!(JobPlace::take(&[]), Ok(nothing));
        assert_eq!(JobBatchValue::take_type_and_count(&[]), Ok(("", 0)));
        assert!(JobPlace::take(&encoded(&job)[..5]).is_err());
    }
}
