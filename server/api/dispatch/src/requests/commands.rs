//! Sends commands and queries to partitions, and yields undelivered jobs.

use std::task::{Context, Poll};

use super::long_poll::Cursor;
use crate::auth::Principal;
use crate::tenant::public_id;
use tidemill_core::ids::PartitionId;
use tidemill_record::frame::{CommandFrame, FrameKind, QueryFrame, encoded};
use tidemill_record::query::{ListIdentityRows, Request};
use tidemill_record::value::JobValue;
use tidemill_record::value::Value;
use tidemill_record::{JobIntent, ValueType, partition_of_key};

use super::claims::OpenClaim;
use super::open_requests::{OpenRequest, Outcome};
use super::shard_link::{RESERVED, SendError};
use super::{Attempt, JobFilter, PendingRequests, Refusal, Reply};
use crate::commands::{ActivateJobs, Command, Header, Lane, put_value};
use crate::route::Route;
use crate::{ApiError, CallOptions, RequestContext, error};

impl PendingRequests {
    /// Sends a request to a partition. Returns the request id to poll.
    ///
    /// # Errors
    /// The request was not sent.
    pub(crate) fn send(
        &mut self,
        command: &(impl Command + ?Sized),
        context: &RequestContext,
        attempt: &mut Attempt,
        now_ms: u64,
    ) -> Result<i64, ApiError> {
        if self.draining {
            return Err(error::shutting_down());
        }
        let topic = match attempt.topic {
            Some(topic) => topic,
            None => self.choose(context, command.tenants(), command.topic_key())?,
        };
        attempt.topic = Some(topic);
        self.clear_scratch(topic);
        self.scratch.trace = context.options.trace;
        if let Some(caller) = context.principal.caller() {
            self.scratch.caller.push_str(&caller.name);
        }
        if context.options.idempotency_key != Default::default() {
            self.set_idempotency_key(&context.options);
        }
        self.scratch.redirected_to = attempt.moved_to;
        let mut header = command.encode(&mut self.scratch)?;
        if let Route::BusinessId(hash) = header.route
            && self.settings().current().unique_business_ids
        {
            header.route = Route::Partition(self.topic(topic).topic.business_id_partition(hash));
        }
        attempt.is_creation = header.value_type == ValueType::ProcessInstanceCreation;
        let timeout_ms = command.timeout_ms().unwrap_or(self.config.request_timeout_ms);
        attempt.is_pinned |= !matches!(header.route, Route::Anywhere | Route::BusinessId(_));
        attempt.candidate_count = self.topic(topic).placeable().len();
        loop {
            let partition_id = self.target(&header, topic, &context.options, attempt)?;
            // The catalog has no tenant. A caller that gets here may create topics.
            if header.route != Route::Catalog {
                let tenant = self.topics.tenant_of(partition_id);
                let key = if let Route::Key(key) = header.route { Some(key) } else { None };
                if !context.principal.may_act_for(tenant) {
                    // The error must not reveal whether another tenant's key exists.
                    let key = key.or(Some(command.topic_key()).filter(|key| *key != 0));
                    return Err(key.map_or_else(|| error::foreign_tenant(tenant), error::unknown_key));
                }
                context.principal.audit(|target| {
                    target.key = key.unwrap_or(target.key);
                    public_id(tenant).clone_into(&mut target.tenant);
                });
            }
            match self.submit(&header, partition_id, timeout_ms, now_ms) {
                Ok(id) => {
                    attempt.last_sent = Some((partition_id, id));
                    return Ok(id);
                }
                // This thread's queue is full, so an immediate retry would not help.
                Err(error) => attempt.refused(Refusal { error, transient: false, moved_to: None })?,
            }
        }
    }

    fn set_idempotency_key(&mut self, options: &CallOptions) {
        self.scratch.idempotency_key.clone_from(&options.idempotency_key);
        self.scratch.event_key = options.idempotency_key.lenient_text();
        self.scratch.digest.push_str(options.idempotency_digest.as_deref().unwrap_or_default());
    }

    pub(crate) fn may_have_host_limits(&self) -> bool {
        self.config.topics.may_have_host_limits()
    }

    /// Resets the scratch buffers for a topic.
    fn clear_scratch(&mut self, topic: usize) {
        self.scratch.clear();
        self.scratch.tenant.push_str(&self.topics.list[topic].topic.tenant);
    }

    fn target(
        &mut self,
        header: &Header,
        topic: usize,
        options: &CallOptions,
        attempt: &mut Attempt,
    ) -> Result<PartitionId, ApiError> {
        let known = self.topic(topic);
        if known.topic.is_deleted() {
            return Err(error::unknown_topic(&known.topic.name));
        }
        let count = known.placeable().len();
        let wanted = match header.route {
            Route::Key(key) => {
                let is_elsewhere = key >= 0 && !known.topic.contains_key(key);
                // A key identifies its partition, but must belong to the topic if the request names one.
                if is_elsewhere && options.topic.is_some() {
                    return Err(error::key_of_other_topic(key, &known.topic.name));
                }
                let number = partition_of_key(key);
                return self.linked(number).ok_or_else(|| {
                    if self.is_key_deleted(key) {
                        error::unknown_key(key)
                    } else {
                        error::unknown_partition(number)
                    }
                });
            }
            Route::Deployment => known.topic.first(),
            Route::Catalog => PartitionId::CATALOG,
            Route::Partition(id) => id,
            Route::IdempotencyKey(hash) => known.topic.business_id_partition(hash),
            Route::Correlation(hash) => {
                known.topic.message_partition(hash).max(attempt.moved_to.unwrap_or(PartitionId::FIRST))
            }
            Route::Anywhere | Route::BusinessId(_) if count == 0 => known.topic.first(),
            Route::Anywhere | Route::BusinessId(_) => {
                let start = match attempt.start {
                    Some(start) => start,
                    None => {
                        let is_creation = matches!(
                            header.value_type,
                            ValueType::ProcessInstanceCreation | ValueType::ConditionalEvaluation
                        );
                        let key = options.placement_key.as_deref();
                        let preferred =
                            if let Route::BusinessId(hash) = header.route { Some(hash) } else { None };
                        let (start, is_only) = self.start_index(topic, is_creation, (key, preferred));
                        attempt.is_pinned = is_only;
                        start
                    }
                };
                attempt.start = Some(start);
                self.topic(topic).partitions[(start + attempt.refusals.len()) % count]
            }
        };
        let link = self.link_of.get(wanted.get() as usize).copied().flatten();
        link.map(|_| wanted).ok_or_else(|| error::unknown_partition(wanted.into()))
    }

    /// The partition with this number, if a shard serves it.
    pub(super) fn linked(&self, number: i64) -> Option<PartitionId> {
        let number = u32::try_from(number).ok()?;
        self.link_of.get(number as usize)?.and(PartitionId::new(number))
    }

    /// Sends the command encoded in `scratch` and registers the open request.
    fn submit(
        &mut self,
        header: &Header,
        partition_id: PartitionId,
        timeout_ms: u64,
        now_ms: u64,
    ) -> Result<i64, ApiError> {
        let link = self.link_of[partition_id.get() as usize]
            .ok_or_else(|| error::unknown_partition(partition_id.into()))?;
        let id = self.register(header.lane, partition_id, link, timeout_ms, now_ms)?;
        let frame = CommandFrame {
            request_id: id,
            partition_id: partition_id.into(),
            value_type: header.value_type,
            intent: i32::from(header.intent.0),
            key: header.key,
            operation_reference: header.operation_reference,
            value: &self.scratch.value,
            sent_ns: self.now_ns as i64,
        };
        let sent = self.links[link].send(FrameKind::Command, &frame, frame.value.len(), (header.lane, id));
        sent.map_err(|error| self.not_sent(id, error, partition_id))?;
        self.metrics.requests.increment();
        Ok(id)
    }

    fn register(
        &mut self,
        lane: Lane,
        partition_id: PartitionId,
        link: usize,
        timeout_ms: u64,
        now_ms: u64,
    ) -> Result<i64, ApiError> {
        if !self.open.has_capacity(lane, self.config.open_request_count_max) {
            self.metrics.refusals.increment();
            return Err(error::exhausted("Too many requests are in flight; try again later"));
        }
        if lane == Lane::Normal && self.is_topic_full(partition_id) {
            self.metrics.refusals.increment();
            let text = "Too many requests are in flight for this topic; try again later";
            return Err(error::exhausted(text));
        }
        let deadline_ms = now_ms.saturating_add(timeout_ms);
        let open = OpenRequest {
            deadline_ms,
            timeout_ms,
            partition_id,
            link,
            outcome: None,
            waker: None,
            claim: None,
        };
        let id = self.open.insert(open);
        self.note_deadline(deadline_ms);
        Ok(id)
    }

    #[cold]
    fn not_sent(&mut self, id: i64, error: SendError, partition_id: PartitionId) -> ApiError {
        self.open.remove(id);
        self.metrics.refusals.increment();
        match error {
            SendError::Full => error::exhausted(format!(
                "Expected to handle the request, but partition {partition_id} is overloaded; try again later"
            )),
            // A value can be larger in MessagePack than in JSON.
            SendError::TooLarge => {
                error::invalid("The command exceeds the maximum message size; send less data per request")
                    .because(crate::Reason::TooLarge)
            }
            SendError::Closed => error::shard_ended(partition_id),
        }
    }

    /// Requests jobs from one partition.
    pub(crate) fn request_jobs(
        &mut self,
        request: &ActivateJobs,
        open: OpenClaim,
        cursor: Cursor,
        now_ms: u64,
    ) -> Result<i64, ApiError> {
        let OpenClaim { group, claim } = &open;
        let header = self.encode_activation(
            request,
            &group.filter,
            self.topic_of(claim.partition),
            cursor,
            claim.share_bytes,
        )?;
        let id = self.submit(&header, claim.partition, self.config.request_timeout_ms, now_ms)?;
        self.open.slab.get_mut(id).expect("it was just submitted").claim = Some(Box::new(open));
        Ok(id)
    }

    /// Validates a request for jobs, and encodes it into the scratch buffer.
    pub(super) fn encode_activation(
        &mut self,
        request: &ActivateJobs,
        filter: &JobFilter,
        topic: usize,
        cursor: Cursor,
        share_bytes: i32,
    ) -> Result<Header, ApiError> {
        self.clear_scratch(topic);
        self.scratch.share_bytes = share_bytes;
        for pattern in filter.process_ids.iter().flat_map(|patterns| patterns.iter()) {
            self.scratch.process_ids.push(&pattern.as_str());
        }
        (self.scratch.from_key, self.scratch.from_priority) = cursor;
        request.encode(&mut self.scratch)
    }

    /// Queries a partition's state.
    ///
    /// # Errors
    /// The query was not sent.
    pub(crate) fn query(
        &mut self,
        principal: &Principal,
        partition_id: PartitionId,
        encoded_query: &[u8],
        now_ms: u64,
    ) -> Result<i64, ApiError> {
        if self.draining {
            return Err(error::shutting_down());
        }
        self.refresh_topics();
        let timeout_ms = self.config.request_timeout_ms;
        let link = self.link_of.get(partition_id.get() as usize).copied().flatten();
        let link = link.filter(|_| principal.may_act_for(self.topics.tenant_of(partition_id)));
        let link = link.ok_or_else(|| error::unknown_partition(partition_id.into()))?;
        let query = QueryFrame::take(encoded_query).expect("`Request::encode` has produced it");
        // Overload must not delay the revocation of a user. A broker sends one such query at a time.
        let lane = if query.question == ListIdentityRows::NAME { Lane::Reserved } else { Lane::Normal };
        let id = self.register(lane, partition_id, link, timeout_ms, now_ms)?;
        let frame = QueryFrame { request_id: id, partition_id: partition_id.into(), ..query };
        let sent = self.links[link].send(FrameKind::Query, &frame, encoded(&frame).len(), (lane, id));
        sent.map_err(|error| self.not_sent(id, error, partition_id))?;
        Ok(id)
    }

    /// Polls for the outcome of a request.
    pub(crate) fn poll_outcome(&mut self, id: i64, context: &mut Context<'_>) -> Poll<Outcome> {
        self.open.poll(id, context)
    }

    /// Abandons a request whose client disconnected.
    pub(crate) fn abandon(&mut self, id: i64) {
        let Some(open) = self.open.remove(id) else { return };
        if let Some(Ok(Reply::Event(event))) = open.outcome {
            self.yield_jobs(&event.job_keys());
        }
    }

    /// Yields undelivered jobs, so that other workers get them before they time out.
    pub(crate) fn yield_jobs(&mut self, keys: &[i64]) {
        for key in keys {
            self.metrics.yields.increment();
            self.send_job_command(*key, JobIntent::Yield, &JobValue::default());
        }
    }

    /// Sends a command for a job that no worker receives, without waiting for the response.
    pub(super) fn send_job_command(&mut self, key: i64, intent: JobIntent, value: &JobValue<'_>) {
        let partition_id = partition_of_key(key);
        let known = usize::try_from(partition_id).ok().and_then(|index| *self.link_of.get(index)?);
        let Some(link) = known else { return };
        self.scratch.clear();
        put_value(value, &mut self.scratch.value);
        let frame = CommandFrame {
            partition_id: partition_id as i32,
            value_type: ValueType::Job,
            intent: intent as i32,
            key,
            value: &self.scratch.value,
            ..Default::default()
        };
        let payload_bytes = frame.value.len();
        if let Err(error) = self.links[link].send(FrameKind::Command, &frame, payload_bytes, RESERVED) {
            tracing::warn!(
                job_key = key,
                ?error,
                "failed to release an undelivered job; it will become available again when it times out"
            );
        }
    }
}
