//! Handles frames from the shards.

use tidemill_record::frame::{
    AnswerFrame, FrameKind, JobsAvailableFrame, PushFrame, QueryAnswerFrame, RefusalFrame,
};
use tidemill_record::value::{JobValue, Value};
use tidemill_record::{RejectionType, partition_of_key};

use super::job_secrets::has_secrets;
use super::{Failure, Outcome, PendingRequests, PushedJob, Refusal, Reply};
use crate::{ApiError, ErrorCode, Event, QueryResponse, error};

impl PendingRequests {
    pub(crate) fn receive(&mut self, shard: usize, kind: u32, bytes: &[u8], now_ms: u64) {
        self.refresh_topics();
        let read = match FrameKind::from_tag(kind) {
            Some(FrameKind::Answer) => AnswerFrame::take(bytes).map(|frame| self.on_response(&frame, now_ms)),
            Some(FrameKind::Refusal) => {
                RefusalFrame::take(bytes).map(|frame| self.on_refusal(&frame, now_ms))
            }
            Some(FrameKind::Push) => PushFrame::take(bytes).map(|frame| self.on_push(shard, &frame, now_ms)),
            Some(FrameKind::JobsAvailable) => {
                JobsAvailableFrame::take(bytes).map(|frame| self.on_jobs_available(&frame, now_ms))
            }
            Some(FrameKind::QueryAnswer) => {
                QueryAnswerFrame::take(bytes).map(|frame| self.on_query_response(&frame, now_ms))
            }
            _ => {
                tracing::error!(shard, kind, "received an unexpected frame type from a shard");
                Ok(())
            }
        };
        if let Err(error) = read {
            tracing::error!(shard, kind, %error, "failed to decode a frame from a shard");
        }
    }

    fn on_jobs_available(&mut self, frame: &JobsAvailableFrame<'_>, now_ms: u64) {
        self.watch_wakeups(now_ms);
        if frame.job_type.is_empty() {
            self.config.availability.invalidate(now_ms);
        } else if let Some(partition) = self.linked(frame.partition_id.into()) {
            let topic = self.topic(self.topic_of(partition)).topic.first();
            self.config.availability.notify(topic, partition, frame.job_type, now_ms);
        }
    }

    fn on_response(&mut self, answer: &AnswerFrame<'_>, now_ms: u64) {
        let request_id = answer.request_id;
        if answer.rejection_type != RejectionType::NullVal {
            return self.finish(request_id, Err(Failure::Failed(error::rejection(answer))), now_ms);
        }
        let mut event = Event::from(answer);
        // Camunda's clients do not show the warnings of a response.
        for warning in event.warnings.lines() {
            tracing::warn!(deployment = event.key, "{warning}");
        }
        let Some(open) = self.open.slab.get_mut(request_id).filter(|open| open.outcome.is_none()) else {
            self.metrics.unclaimed.increment();
            return self.yield_jobs(&event.job_keys());
        };
        event.tenant.push_str(self.topics.tenant_of(open.partition_id));
        open.finish(Ok(Reply::Event(event)), now_ms);
    }

    fn on_refusal(&mut self, refusal: &RefusalFrame<'_>, now_ms: u64) {
        self.metrics.refusals.add(u64::from(refusal.moved_to == 0));
        let code = ErrorCode::from_number(refusal.code);
        let error = ApiError::new(code, refusal.message);
        // After these codes, the command may be retried on another partition.
        let failure = match code {
            ErrorCode::ResourceExhausted | ErrorCode::Unavailable => {
                let moved_to = self.linked(refusal.moved_to.into());
                Failure::Refused(Refusal { error, transient: refusal.transient, moved_to })
            }
            _ => Failure::Failed(error),
        };
        self.finish(refusal.request_id, Err(failure), now_ms);
    }

    fn on_query_response(&mut self, answer: &QueryAnswerFrame<'_>, now_ms: u64) {
        let QueryAnswerFrame { found, json, next, .. } = *answer;
        let reply = QueryResponse {
            json: found.then(|| json.to_owned()),
            next: (next >= 0).then_some(next),
            response: std::marker::PhantomData,
        };
        self.finish(answer.request_id, Ok(Reply::Query(reply)), now_ms);
    }

    fn finish(&mut self, id: i64, outcome: Outcome, now_ms: u64) {
        match self.open.slab.get_mut(id) {
            Some(open) if open.outcome.is_none() => open.finish(outcome, now_ms),
            _ => self.metrics.unclaimed.increment(),
        }
    }

    fn on_push(&mut self, shard: usize, push: &PushFrame<'_>, now_ms: u64) {
        self.metrics.pushes.increment();
        let credit_max = self.streams.credit_max;
        let topic = self.topic_of_number(partition_of_key(push.job_key));
        if self.streams.slab.get_mut(push.stream_id).is_none() {
            // The shard missed the close and would push the same job again.
            self.send_close(push.stream_id, shard);
            return self.yield_jobs(&[push.job_key]);
        }
        let Ok(mut job) = JobValue::take(push.job) else { return self.yield_jobs(&[push.job_key]) };
        let resolved;
        if has_secrets(&job) {
            let tenant = self.topics.list[topic].topic.tenant.clone();
            resolved = self.resolve_job(push.job_key, &job, &tenant);
            let Some(resolved) = &resolved else { return self.skip_push(push.stream_id, shard) };
            job = resolved.apply(job);
        }
        let tenant = self.topics.list[topic].topic.tenant.as_str();
        let tenant_id = if tenant.is_empty() { job.tenant_id } else { tenant };
        let stream = self.streams.slab.get_mut(push.stream_id).expect("it was found above");
        let mut message = Vec::with_capacity(push.job.len() + push.job.len() / 2 + 64);
        (stream.encoder)(push.job_key, &JobValue { job_kind: push.job_kind, tenant_id, ..job }, &mut message);
        if !stream.push(shard, PushedJob { key: push.job_key, message }, credit_max, now_ms) {
            return self.yield_jobs(&[push.job_key]);
        }
        let blocks_at_ms = stream.blocks_at_ms().expect("the stream has a job");
        self.note_deadline(blocks_at_ms);
    }

    /// Fails the requests of a shard that exited. Their outcome is unknown.
    pub(crate) fn shard_gone(&mut self, shard: usize) {
        self.links[shard].close();
        let lost = |open: &&mut super::OpenRequest| open.link == shard && open.outcome.is_none();
        for open in self.open.slab.iter_mut().filter(lost) {
            open.finish(Err(Failure::Failed(error::aborted(open.partition_id))), self.now_ns / 1_000_000);
        }
    }
}
