//! Opening, feeding and closing job streams.

use std::task::{Context, Poll};

use crate::ApiError;
use tidemill_record::TopicStage;
use tidemill_record::frame::{FrameKind, StreamCreditFrame, StreamOpenFrame};
use tidemill_record::value::Value;

use super::shard_link::RESERVED;
use super::{JobEncoder, PendingRequests, PushedJob};
use crate::commands::{ActivateJobs, Command, Scratch};
use crate::{RequestContext, error};

impl PendingRequests {
    /// Opens a job stream on the topic's partitions of every shard.
    ///
    /// # Errors
    /// The request was refused.
    pub(crate) fn open_stream(
        &mut self,
        request: &ActivateJobs,
        context: &RequestContext,
        encoder: JobEncoder,
    ) -> Result<i64, ApiError> {
        let place = self.choose_own(context, request.tenants(), 0)?;
        request.check_stream(&self.topic(place).topic.tenant)?;
        if self.draining {
            return Err(error::shutting_down());
        }
        let partition_count = self.topic(place).topic.ranges(TopicStage::Creating).flatten().count() as u32;
        let Some(id) = self.streams.open(self.links.len(), partition_count, encoder) else {
            return Err(error::exhausted("Too many job streams are open"));
        };
        self.metrics.streams.add(1);
        self.scratch.clear();
        let Scratch { list, process_ids, .. } = &mut self.scratch;
        let ids = context.principal.allowed_ids();
        let patterns = ids.iter().flat_map(|ids| ids.patterns.iter());
        patterns.for_each(|pattern| process_ids.push(&pattern.as_str()));
        request.fetch_variables.iter().for_each(|name| list.push(&name.as_str()));
        let frame = StreamOpenFrame {
            stream_id: id,
            job_type: &request.job_type,
            worker: &request.worker,
            timeout: request.timeout,
            fetch_variables: list.as_list(),
            credit: i32::try_from(self.streams.credit_max).expect("credits are small"),
            process_ids: process_ids.as_list(),
            with_lease: request.with_lease,
            ..StreamOpenFrame::default()
        };
        let topic = &self.topics.list[place].topic;
        let frame = StreamOpenFrame {
            first_partition: topic.first_partition as i32,
            partition_count: topic.partition_count as i32,
            ..frame
        };
        let stream = self.streams.slab.get_mut(id).expect("opened just now");
        stream.topic = place;
        frame.put(&mut stream.opening);
        if !self.send_open(id, self.streams.credit_max) {
            self.close_stream(id);
            return Err(error::exhausted("A partition is overloaded; open the job stream later"));
        }
        Ok(id)
    }

    /// Adapts the streams of a topic that has grown or was deleted.
    pub(super) fn update_streams(&mut self, topic: usize) {
        let partition_count = self.topic(topic).topic.ranges(TopicStage::Creating).flatten().count() as u32;
        for id in self.streams.slab.ids(|stream| stream.topic == topic) {
            let stream = self.streams.slab.get_mut(id).expect("listed above");
            stream.wake();
            if stream.set_partition_count(partition_count).is_some_and(|credit| !self.send_open(id, credit)) {
                tracing::warn!(
                    stream_id = id,
                    "failed to divide the credit of a job stream among new partitions"
                );
            }
        }
    }

    /// Opens or reopens a stream on every shard. Returns `false` if a send fails.
    fn send_open(&mut self, id: i64, credit: u32) -> bool {
        let stream = self.streams.slab.get_mut(id).expect("the caller has looked it up");
        let frame = StreamOpenFrame::take(&stream.opening).expect("encoded here");
        let frame = StreamOpenFrame { credit: credit as i32, ..frame };
        let mut all_sent = true;
        for link in self.links.iter_mut().filter(|link| link.is_used) {
            all_sent &= link.send(FrameKind::StreamOpen, &frame, stream.opening.len(), RESERVED).is_ok();
        }
        all_sent
    }

    /// Blocks a stream whose client does not read: shards stop pushing, and queued jobs are yielded.
    pub(super) fn block_stream(&mut self, id: i64) {
        let mut keys = std::mem::take(&mut self.keys);
        self.streams.slab.get_mut(id).expect("the caller has looked it up").block(&mut keys);
        // A negative credit revokes all credit.
        let frame = StreamCreditFrame { stream_id: id, credit: -1, job_type: "" };
        for link in self.links.iter_mut().filter(|link| link.is_used) {
            // A job that is pushed anyway is yielded.
            let _ = link.send(FrameKind::StreamCredit, &frame, 0, RESERVED);
        }
        self.yield_jobs(&keys);
        keys.clear();
        self.keys = keys;
    }

    /// Polls for the next job; `None` at the end of the stream.
    pub(crate) fn poll_stream(
        &mut self,
        id: i64,
        context: &Context<'_>,
        now_ms: u64,
    ) -> Poll<Option<PushedJob>> {
        let credit_max = self.streams.credit_max;
        let stream = self.streams.slab.get_mut(id).expect("a stream is open until its task closes it");
        let (next, topic) = (stream.take(context, now_ms), stream.topic);
        let changed_credit = stream.changed_credit(credit_max);
        if let Some(blocks_at_ms) = stream.blocks_at_ms() {
            self.note_deadline(blocks_at_ms);
        }
        if let Some(credit) = changed_credit
            && !self.send_open(id, credit)
        {
            tracing::warn!(stream_id = id, "failed to send the new credit limit of a job stream");
        }
        self.return_credit(id);
        match next {
            Poll::Pending if self.draining || self.topic(topic).topic.is_deleted() => Poll::Ready(None),
            other => other.map(Some),
        }
    }

    /// Returns the credit of a pushed job that is not passed to the client.
    pub(super) fn skip_push(&mut self, id: i64, shard: usize) {
        self.streams.slab.get_mut(id).expect("the caller has looked it up").skip(shard);
        self.return_credit(id);
    }

    fn return_credit(&mut self, id: i64) {
        let stream = self.streams.slab.get_mut(id).expect("its caller just found it");
        for (index, link) in self.links.iter_mut().enumerate() {
            let Some(due) = stream.credit_due(index) else { continue };
            let frame = StreamCreditFrame { stream_id: id, credit: due as i32, job_type: "" };
            if link.send(FrameKind::StreamCredit, &frame, 0, RESERVED).is_err() {
                tracing::warn!(stream_id = id, shard = index, "failed to return credit for a job stream");
            }
        }
    }

    /// Closes a stream and yields its undelivered jobs.
    pub(crate) fn close_stream(&mut self, id: i64) {
        let Some(mut stream) = self.streams.slab.remove(id) else { return };
        self.metrics.streams.add(-1);
        // Close before yielding, so that no job is pushed to this stream again.
        for shard in 0..self.links.len() {
            if self.links[shard].is_used {
                self.send_close(id, shard);
            }
        }
        let mut keys = std::mem::take(&mut self.keys);
        stream.drain(&mut keys);
        self.yield_jobs(&keys);
        keys.clear();
        self.keys = keys;
    }

    pub(super) fn send_close(&mut self, id: i64, shard: usize) {
        let frame = StreamCreditFrame { stream_id: id, ..Default::default() };
        // If this fails, the close is resent at the shard's next push.
        let _ = self.links[shard].send(FrameKind::StreamClose, &frame, 0, RESERVED);
    }
}
