//! Open job streams and their credit. They are volatile: streams affect which jobs are pushed, and the JOB_BATCH
//! ACTIVATED events contain the result. Replay does not need them.
//!
//! Credit shows only that a client's library reads the stream. A stream is therefore *doubted* from the timeout of one of its
//! jobs until it finishes another. Its *rivals* are the workers that take jobs of the type and have not failed since: other
//! streams, and [polling workers](crate::workers). With a rival, it gets only one new job as a test.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use tidemill_record::ListBuffer;
use tidemill_record::frame::StreamOpenFrame;
use tidemill_record::pattern::matches;
use tidemill_record::value::{JobBatchValue, JobValue};

use crate::limits::STREAMS_MAX;
use crate::workers::{PRESENCE_MS, Workers};

/// How long another stream counts as a rival before it has taken a job, ms.
const OFFER_MS: i64 = 500;
/// After a failed test, the next one waits for this many timeouts of the stream.
const REST_TIMEOUTS: i64 = 4;
/// How long a test is postponed if its job would keep others from running, ms.
const POSTPONEMENT_MS: i64 = 1_000;
/// The number of remembered jobs up to which those that have ended are not looked for.
const HOLDER_COUNT_MIN: usize = 1024;

/// Whether a stream is known to finish its jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trust {
    Trusted,
    Doubted,
    /// It is doubted, and has the job with this key to prove itself.
    Tested(i64),
    /// It is doubted, and gets no test before this time.
    Resting(i64),
}

/// An open job stream.
#[derive(Debug)]
pub struct JobStream {
    /// The id that the gateway chose.
    pub stream_id: i64,
    /// Name of the worker.
    pub worker: String,
    /// How long a job is activated, ms.
    pub timeout: i64,
    /// Names of the variables to fetch; empty for all.
    pub fetch_variables: ListBuffer,
    /// Whether each job gets a lease token.
    pub with_lease: bool,
    /// Patterns of the processes whose jobs it may have; empty for all.
    process_ids: ListBuffer,
    /// Whether the client is connected to this broker. Its jobs need no connection between brokers.
    is_local: bool,
    /// The number of jobs that may be pushed before new credit arrives.
    credit: i64,
    trust: Trust,
    /// The number of its last timeout among those of the partition; 0 if it has answered since.
    failure: u64,
    /// Until when it can be a rival, epoch ms by the machine's clock.
    present_until_ms: Option<i64>,
    has_rival: bool,
}

impl JobStream {
    fn stay_until(&mut self, until_ms: i64) {
        self.present_until_ms = self.present_until_ms.max(Some(until_ms));
    }

    fn has_room(&self) -> bool {
        self.credit > 0 && !(self.has_rival && matches!(self.trust, Trust::Tested(_) | Trust::Resting(_)))
    }

    fn may_have(&self, process_id: &str) -> bool {
        let patterns = self.process_ids.as_list::<&str>();
        patterns.is_empty() || patterns.iter().any(|pattern| matches(pattern, process_id))
    }
}

#[derive(Debug, Default)]
struct StreamsOfType {
    streams: Vec<JobStream>,
    /// The index of the stream that gets the next job.
    next_index: usize,
    /// Whether a job found no stream with credit, so that jobs may wait for new credit.
    has_waiting_jobs: bool,
    /// Whether no stream with credit may have any of the jobs that wait. Over as soon as another stream has credit.
    is_stuck: bool,
    /// Where the search for jobs goes on, after jobs that no stream with credit may have.
    next_job_key: Option<i64>,
    /// The number of the last turn in which its waiting jobs were pushed.
    last_turn: u64,
}

impl StreamsOfType {
    fn has_room(&self) -> bool {
        self.streams.iter().any(JobStream::has_room)
    }

    /// Finds out which streams have a rival. `best_poller` is [`Workers::best_poller`].
    fn find_rivals(&mut self, best_poller: Option<u64>, now_ms: i64) {
        for stream in &mut self.streams {
            // The clock may have been set back.
            stream.present_until_ms.take_if(|it| !(1..=PRESENCE_MS).contains(&it.saturating_sub(now_ms)));
        }
        let present = self.streams.iter().filter(|it| it.present_until_ms.is_some());
        let best = present.map(|it| it.failure).chain(best_poller).min();
        let mut has_more_room = false;
        for stream in &mut self.streams {
            let has_rival = best.is_some_and(|best| best < stream.failure);
            has_more_room |= std::mem::replace(&mut stream.has_rival, has_rival) && !has_rival;
        }
        if has_more_room {
            self.look_again();
        }
    }

    /// Whether a worker may have every job that the doubted streams may have.
    fn can_replace(&self, is_restricted: bool, with_lease: bool) -> bool {
        !is_restricted
            && (with_lease || self.streams.iter().all(|it| it.trust == Trust::Trusted || !it.with_lease))
    }

    /// Jobs that were passed over may go to a stream that has credit now.
    fn look_again(&mut self) {
        (self.is_stuck, self.next_job_key) = (false, None);
    }
}

/// The job streams of a partition.
#[derive(Debug, Default)]
pub struct JobStreams {
    /// The streams by job type, in deterministic order.
    by_type: BTreeMap<String, StreamsOfType>,
    types: HashMap<i64, String>,
    /// The streams whose credit the current entry used.
    spent: Vec<i64>,
    /// The part of it from before the current command.
    spent_before: usize,
    /// The number of types with waiting jobs.
    types_with_waiting_jobs: usize,
    turn_count: u64,
    /// The stream and the deadline of each pushed job. Some of the jobs may have been canceled.
    holders: HashMap<i64, (i64, i64)>,
    /// The number of holders after the last search for such jobs.
    checked_count: usize,
    /// The number of jobs that have timed out.
    timeout_count: u64,
    /// Whether a stream may be doubted.
    has_doubts: bool,
    pub(crate) workers: Workers,
    /// Whether new jobs wait for a later entry even if a stream has credit.
    pub(crate) defers_pushes: bool,
}

impl JobStreams {
    /// Opens a stream of a client of this broker or of another one. Returns false if there are too many. A stream that is
    /// already open gets the new credit.
    pub fn open(&mut self, frame: &StreamOpenFrame<'_>, is_local: bool) -> bool {
        if self.types.get(&frame.stream_id).is_some_and(|job_type| job_type == frame.job_type) {
            let stream = self.stream_mut(frame.stream_id).expect("checked before");
            let had_credit = stream.credit > 0;
            (stream.credit, stream.is_local) = (i64::from(frame.credit), is_local);
            if !had_credit && frame.credit > 0 {
                self.by_type.get_mut(frame.job_type).expect("checked before").look_again();
            }
            return true;
        }
        self.close(frame.stream_id);
        if self.types.len() >= STREAMS_MAX {
            return false;
        }
        self.holders.reserve((2 * HOLDER_COUNT_MIN).saturating_sub(self.holders.len()));
        self.types.insert(frame.stream_id, frame.job_type.to_owned());
        let mut fetch_variables = ListBuffer::default();
        frame.fetch_variables.iter().for_each(|name| fetch_variables.push(&name));
        let mut process_ids = ListBuffer::default();
        frame.process_ids.iter().for_each(|pattern| process_ids.push(&pattern));
        let failure = self.workers.stream_failure(frame.job_type, frame.worker);
        self.has_doubts |= failure > 0;
        let of_type = self.by_type.entry(frame.job_type.to_owned()).or_default();
        of_type.streams.push(JobStream {
            stream_id: frame.stream_id,
            worker: frame.worker.to_owned(),
            timeout: frame.timeout,
            fetch_variables,
            with_lease: frame.with_lease,
            process_ids,
            is_local,
            credit: i64::from(frame.credit),
            trust: if failure > 0 { Trust::Doubted } else { Trust::Trusted },
            failure,
            present_until_ms: None,
            // The next review finds out.
            has_rival: failure > 0,
        });
        of_type.look_again();
        true
    }

    fn stream_mut(&mut self, stream_id: i64) -> Option<&mut JobStream> {
        let of_type = self.by_type.get_mut(self.types.get(&stream_id)?);
        let of_type = of_type.expect("a stream stands under its type");
        of_type.streams.iter_mut().find(|stream| stream.stream_id == stream_id)
    }

    /// Adds credit to a stream. Does nothing if the stream is closed. A negative credit removes all credit until the stream
    /// is opened again.
    pub fn add_credit(&mut self, stream_id: i64, credit: i32) {
        let Some(stream) = self.stream_mut(stream_id) else { return };
        let before = if credit < 0 { 0 } else { stream.credit };
        stream.credit = before.saturating_add(i64::from(credit.max(0)));
        if before == 0 && credit > 0 {
            self.by_type
                .get_mut(&self.types[&stream_id])
                .expect("a stream stands under its type")
                .look_again();
        }
    }

    /// Closes a stream. Returns false if it was not open.
    pub fn close(&mut self, stream_id: i64) -> bool {
        let Some(job_type) = self.types.remove(&stream_id) else { return false };
        let of_type = self.by_type.get_mut(&job_type).expect("a stream stands under its type");
        of_type.streams.retain(|stream| stream.stream_id != stream_id);
        if of_type.streams.is_empty() {
            let removed = self.by_type.remove(&job_type).expect("checked before");
            self.types_with_waiting_jobs -= usize::from(removed.has_waiting_jobs);
        }
        true
    }

    /// Whether there are no open streams.
    pub fn is_empty(&self) -> bool {
        self.types.is_empty()
    }

    /// Selects the next stream with credit for a job of this type and process in round-robin order, and uses one credit.
    /// Local streams come first. A job that was leased before goes only to a stream with leases. `can_wait` tells whether
    /// other jobs could run while this one is on a stream that hangs.
    pub(crate) fn select(
        &mut self,
        job_key: i64,
        job: &JobValue<'_>,
        now_ms: i64,
        can_wait: impl Fn() -> bool,
    ) -> Option<&JobStream> {
        let of_type = self.by_type.get_mut(job.job_type)?;
        if self.has_doubts {
            let awaits_test = |it: &&mut JobStream| it.has_rival && it.trust == Trust::Doubted;
            for stream in of_type.streams.iter_mut().filter(awaits_test).filter(|_| !can_wait()) {
                stream.trust = Trust::Resting(now_ms.saturating_add(POSTPONEMENT_MS));
            }
        }
        let count = of_type.streams.len();
        let turns = (0..count).map(|step| (of_type.next_index + step) % count);
        let mut takers = turns.filter(|index| {
            let stream = &of_type.streams[*index];
            stream.has_room()
                && stream.may_have(job.bpmn_process_id)
                && (stream.with_lease || job.lease_token.is_empty())
                && (!stream.has_rival || job.worker.is_empty())
        });
        let found = if self.has_doubts {
            // A test takes its turn. Otherwise, the stream that failed last comes last.
            takers.min_by_key(|index| {
                let stream = &of_type.streams[*index];
                (if stream.has_rival { 0 } else { stream.failure }, !stream.is_local)
            })
        } else {
            takers.clone().find(|index| of_type.streams[*index].is_local).or_else(|| takers.next())
        };
        let Some(found) = found else {
            self.types_with_waiting_jobs += usize::from(!of_type.has_waiting_jobs);
            of_type.has_waiting_jobs = true;
            return None;
        };
        of_type.next_index = (found + 1) % count;
        if self.has_doubts {
            let stream = &of_type.streams[found];
            let can_replace = of_type.can_replace(!stream.process_ids.is_empty(), stream.with_lease);
            let stream = &mut of_type.streams[found];
            if stream.trust != Trust::Trusted {
                stream.trust = Trust::Tested(job_key);
            }
            if can_replace {
                stream.stay_until(now_ms.saturating_add(PRESENCE_MS));
                of_type.find_rivals(self.workers.best_poller(job.job_type, now_ms), now_ms);
            }
        }
        let stream = &mut of_type.streams[found];
        stream.credit -= 1;
        assert!(stream.credit >= 0, "credit is spent only where there is some");
        self.spent.push(stream.stream_id);
        Some(stream)
    }

    /// Remembers the stream that gets a job. `is_activated` tells whether a job still has a deadline.
    pub(crate) fn note_push(
        &mut self,
        job_key: i64,
        holder: (i64, i64),
        is_activated: impl Fn(i64, i64) -> bool,
    ) {
        if self.holders.len() >= HOLDER_COUNT_MIN.max(2 * self.checked_count) {
            self.holders.retain(|key, (_, deadline)| is_activated(*key, *deadline));
            self.checked_count = self.holders.len();
        }
        self.holders.insert(job_key, holder);
    }

    /// A job has a new deadline.
    pub(crate) fn note_deadline(&mut self, job_key: i64, deadline: i64) {
        if let Some(holder) = self.holders.get_mut(&job_key) {
            holder.1 = deadline;
        }
    }

    /// A worker has reported the result of its job.
    pub(crate) fn note_answer<'a>(&mut self, job_key: i64, job_type: &str, worker: impl FnOnce() -> &'a str) {
        self.workers.note_answer(job_type, worker);
        let Some((stream_id, _)) = self.holders.remove(&job_key) else { return };
        let Some(of_type) = self.has_doubts.then(|| self.by_type.get_mut(job_type)).flatten() else { return };
        if let Some(stream) = of_type.streams.iter_mut().find(|it| it.stream_id == stream_id) {
            (stream.trust, stream.failure) = (Trust::Trusted, 0);
            if std::mem::take(&mut stream.has_rival) {
                of_type.look_again();
            }
        }
    }

    /// A job has timed out, so its worker comes after all others.
    pub(crate) fn note_timeout(&mut self, job_key: i64, job: &JobValue<'_>, now_ms: i64) {
        let holder = self.holders.remove(&job_key).filter(|it| it.1 == job.deadline).map(|it| it.0);
        self.timeout_count += 1;
        self.workers.note_timeout(job, holder.is_some(), self.timeout_count, now_ms);
        let Some(of_type) = self.by_type.get_mut(job.job_type) else { return };
        // A worker that reopens its stream is known only by its name.
        let is_closed = holder.is_some_and(|stream_id| !self.types.contains_key(&stream_id));
        for stream in &mut of_type.streams {
            if Some(stream.stream_id) != holder && !(is_closed && stream.worker == job.worker) {
                stream.stay_until(now_ms.saturating_add(OFFER_MS));
                continue;
            }
            (stream.failure, stream.present_until_ms) = (self.timeout_count, None);
            stream.trust = match stream.trust {
                Trust::Trusted => Trust::Doubted,
                Trust::Tested(key) if key == job_key => {
                    Trust::Resting(now_ms.saturating_add(stream.timeout.saturating_mul(REST_TIMEOUTS)))
                }
                other => other,
            };
            self.has_doubts = true;
        }
        of_type.find_rivals(self.workers.best_poller(job.job_type, now_ms), now_ms);
    }

    /// A poll is a rival if it has left no job behind, or if it has taken one and could take all.
    pub(crate) fn note_poll(
        &mut self,
        poll: &JobBatchValue<'_>,
        has_jobs: bool,
        is_drained: bool,
        now_ms: i64,
    ) {
        let of_type = self.has_doubts.then(|| self.by_type.get(poll.job_type)).flatten();
        let is_restricted = !poll.process_ids.is_empty();
        let can_replace = of_type.map_or(!is_restricted, |it| it.can_replace(is_restricted, poll.with_lease));
        if is_drained || has_jobs && can_replace {
            self.workers.note_poll(poll, now_ms);
        }
    }

    /// Follows the workers that have come or gone, and prepares the next test of each doubted stream.
    pub(crate) fn review_doubts(&mut self, now_ms: i64, is_activated: impl Fn(i64, i64) -> bool) {
        self.workers.remove_idle(now_ms);
        if !std::mem::take(&mut self.has_doubts) {
            return;
        }
        for (job_type, of_type) in &mut self.by_type {
            of_type.find_rivals(self.workers.best_poller(job_type, now_ms), now_ms);
            let mut has_changed = false;
            for stream in &mut of_type.streams {
                let is_over = match stream.trust {
                    Trust::Tested(key) => {
                        !self.holders.get(&key).is_some_and(|(_, deadline)| is_activated(key, *deadline))
                    }
                    Trust::Resting(until_ms) => until_ms <= now_ms,
                    Trust::Trusted | Trust::Doubted => false,
                };
                if is_over {
                    (stream.trust, has_changed) = (Trust::Doubted, true);
                }
                self.has_doubts |= stream.trust != Trust::Trusted;
            }
            if has_changed {
                of_type.look_again();
            }
        }
    }

    /// Makes a new job of this type wait, if pushes are deferred or if it is not next in the order of its policy. It does not
    /// wait behind jobs that no stream may have.
    pub(crate) fn defer(&mut self, job_type: &str, is_next: bool) -> bool {
        let is_in_order = |of_type: &StreamsOfType| !of_type.is_stuck && of_type.next_job_key.is_none();
        let is_deferred =
            (self.defers_pushes || !is_next) && self.by_type.get(job_type).is_some_and(is_in_order);
        if is_deferred {
            self.job_returned(job_type);
        }
        is_deferred
    }

    /// Refunds the credit of the last selected stream, because it does not get the job.
    pub(crate) fn refund_last(&mut self) {
        let stream_id = self.spent.pop().expect("a stream was selected");
        self.add_credit(stream_id, 1);
    }

    /// Records that a stream gave a job of this type back. Another stream may get it in a later entry.
    pub(crate) fn job_returned(&mut self, job_type: &str) {
        let Some(of_type) = self.by_type.get_mut(job_type) else { return };
        of_type.look_again();
        self.types_with_waiting_jobs += usize::from(!of_type.has_waiting_jobs);
        of_type.has_waiting_jobs = true;
    }

    /// A job type with waiting jobs whose streams have credit again. Types take turns.
    pub(crate) fn type_to_push(&self) -> Option<&str> {
        if self.types_with_waiting_jobs == 0 {
            return None;
        }
        let may_push =
            |of_type: &StreamsOfType| of_type.has_waiting_jobs && !of_type.is_stuck && of_type.has_room();
        let candidates = self.by_type.iter().filter(|(_, of_type)| may_push(of_type));
        candidates.min_by_key(|(_, of_type)| of_type.last_turn).map(|(job_type, _)| job_type.as_str())
    }

    /// Records that waiting jobs of this type were pushed.
    pub(crate) fn end_turn(&mut self, job_type: &str) {
        self.turn_count += 1;
        if let Some(of_type) = self.by_type.get_mut(job_type) {
            of_type.last_turn = self.turn_count;
        }
    }

    /// Whether a stream for jobs of the type has credit, though perhaps not for those of any process.
    pub(crate) fn has_credit(&self, job_type: &str) -> bool {
        self.by_type.get(job_type).is_some_and(StreamsOfType::has_room)
    }

    /// The first job of the type that is worth a look.
    pub(crate) fn next_job_key(&self, job_type: &str) -> Option<i64> {
        self.by_type.get(job_type).and_then(|of_type| of_type.next_job_key)
    }

    /// Records that no stream with credit may have the jobs before this one.
    pub(crate) fn passed_over(&mut self, job_type: &str, next_job_key: i64) {
        if let Some(of_type) = self.by_type.get_mut(job_type) {
            of_type.next_job_key = Some(next_job_key);
        }
    }

    /// Records that all jobs of the type were looked at: none is waiting but those that were passed over.
    pub(crate) fn no_jobs_left(&mut self, job_type: &str) {
        let Some(of_type) = self.by_type.get_mut(job_type).filter(|of_type| of_type.has_waiting_jobs) else {
            return;
        };
        if of_type.next_job_key.take().is_some() {
            of_type.is_stuck = true;
        } else {
            of_type.has_waiting_jobs = false;
            self.types_with_waiting_jobs -= 1;
        }
    }

    /// Starts recording the credit that an entry uses.
    pub(crate) fn entry_begins(&mut self) {
        self.spent.clear();
        self.spent_before = 0;
    }

    /// Starts recording the credit that a command uses.
    pub(crate) fn command_begins(&mut self) {
        self.spent_before = self.spent.len();
    }

    /// Refunds the credit that a failed command used.
    pub(crate) fn command_failed(&mut self) {
        while self.spent.len() > self.spent_before {
            self.refund_last();
        }
    }

    /// Refunds the credit that a whole entry used.
    pub(crate) fn entry_failed(&mut self) {
        self.spent_before = 0;
        self.command_failed();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(streams: &mut JobStreams, stream_id: i64, credit: i32) {
        let frame = StreamOpenFrame { stream_id, job_type: "t", credit, ..Default::default() };
        assert!(streams.open(&frame, true));
    }

    fn job(worker: &str) -> JobValue<'_> {
        JobValue { job_type: "t", bpmn_process_id: "p", worker, deadline: 7, ..JobValue::default() }
    }

    fn push(streams: &mut JobStreams, key: i64, worker: &str) -> Option<i64> {
        let stream_id = streams.select(key, &job(worker), 0, || true)?.stream_id;
        streams.note_push(key, (stream_id, 7), |_, _| true);
        Some(stream_id)
    }

    #[test]
    fn a_job_goes_round_when_every_worker_has_failed() {
        let mut streams = JobStreams::default();
        open(&mut streams, 1, 99);
        let remote = StreamOpenFrame { stream_id: 2, job_type: "t", credit: 99, ..Default::default() };
        assert!(streams.open(&remote, false));
        let fail = |streams: &mut JobStreams| {
            let taker = push(streams, 10, "failed");
            streams.note_timeout(10, &job(""), 0);
            taker
        };
        assert_eq!([(); 4].map(|()| fail(&mut streams)), [1, 2, 1, 2].map(Some));
        streams.note_poll(&JobBatchValue { job_type: "t", ..JobBatchValue::default() }, false, true, 0);
        streams.review_doubts(0, |_, _| true);
        assert_eq!(
            [(); 4].map(|()| fail(&mut streams)),
            [None, Some(1), Some(2), None],
            "the polls take their turn"
        );
    }

    #[test]
    fn a_stream_is_doubted_although_it_has_extended_the_job_or_was_reopened() {
        for is_reopened in [false, true] {
            let mut streams = JobStreams::default();
            open(&mut streams, 1, 99);
            streams.note_poll(&JobBatchValue { job_type: "t", ..JobBatchValue::default() }, false, true, 0);
            assert_eq!(push(&mut streams, 10, ""), Some(1));
            streams.note_deadline(10, 8);
            if is_reopened {
                streams.close(1);
                open(&mut streams, 2, 99);
            }
            streams.note_timeout(10, &JobValue { deadline: 8, ..job("") }, 0);
            assert_eq!(push(&mut streams, 10, "hung"), None);
            open(&mut streams, 3, 99);
            streams.review_doubts(0, |_, _| true);
            assert_eq!(push(&mut streams, 10, "hung"), None, "a later stream of the worker is doubted too");
        }
    }

    #[test]
    fn a_stream_whose_job_has_timed_out_yields_to_other_workers() {
        let mut streams = JobStreams::default();
        open(&mut streams, 1, 99);
        assert_eq!(push(&mut streams, 10, ""), Some(1));
        streams.note_timeout(10, &job(""), 0);
        assert_eq!(push(&mut streams, 10, "hung"), Some(1), "there is no other worker");
        streams.note_poll(&JobBatchValue { job_type: "t", ..JobBatchValue::default() }, false, true, 0);
        streams.note_timeout(10, &job(""), 0);
        assert_eq!(
            [(10, "hung"), (11, "")].map(|(key, it)| push(&mut streams, key, it)),
            [None; 2],
            "it rests"
        );
        streams.review_doubts(1, |_, _| true);
        assert!(streams.select(11, &job(""), 1, || false).is_none(), "a test must not take the only permit");
        streams.review_doubts(1 + POSTPONEMENT_MS, |_, _| true);
        let remote = StreamOpenFrame {
            stream_id: 2,
            job_type: "t",
            worker: "other",
            credit: 99,
            ..Default::default()
        };
        assert!(streams.open(&remote, false));
        let taken = [(10, "hung"), (12, ""), (13, ""), (14, "")].map(|(key, it)| push(&mut streams, key, it));
        assert_eq!(taken, [2, 1, 2, 2].map(Some), "it gets one new job");
        streams.note_answer(12, "t", || "");
        assert_eq!([15, 16].map(|key| push(&mut streams, key, "")), [Some(1); 2], "it has proven itself");
        streams.close(2);
        streams.note_timeout(15, &job(""), 0);
        assert_eq!(push(&mut streams, 15, "hung"), None);
        streams.review_doubts(PRESENCE_MS, |_, _| true);
        assert_eq!(push(&mut streams, 15, "hung"), Some(1), "the others have gone");
    }

    #[test]
    fn local_streams_come_first() {
        let mut streams = JobStreams::default();
        let remote = StreamOpenFrame { stream_id: 9, job_type: "t", credit: 2, ..Default::default() };
        assert!(streams.open(&remote, false));
        open(&mut streams, 1, 2);
        open(&mut streams, 2, 1);
        let taken: Vec<_> =
            (0..6).map(|_| streams.select(1, &job(""), 0, || true).map(|stream| stream.stream_id)).collect();
        assert_eq!(taken, [Some(1), Some(2), Some(1), Some(9), Some(9), None]);
        streams.add_credit(9, 1);
        streams.add_credit(2, 1);
        let taken: Vec<_> =
            (0..2).map(|_| streams.select(1, &job(""), 0, || true).map(|stream| stream.stream_id)).collect();
        assert_eq!(taken, [Some(2), Some(9)]);
    }

    #[test]
    fn credit_can_be_removed_and_jobs_wait_for_new_credit() {
        let mut streams = JobStreams::default();
        open(&mut streams, 1, 5);
        streams.add_credit(1, -1);
        assert!(streams.select(1, &job(""), 0, || true).is_none() && streams.type_to_push().is_none());
        open(&mut streams, 1, 2);
        assert_eq!(
            (streams.type_to_push(), streams.types.len()),
            (Some("t"), 1),
            "a job waits for the stream"
        );
        assert!(
            streams.select(1, &job(""), 0, || true).is_some()
                && streams.select(1, &job(""), 0, || true).is_some()
                && streams.select(1, &job(""), 0, || true).is_none()
        );
        streams.refund_last();
        assert!(streams.select(1, &job(""), 0, || true).is_some());
    }

    #[test]
    fn a_job_that_job_returned_is_pushed_to_another_stream() {
        let mut streams = JobStreams::default();
        streams.job_returned("t");
        open(&mut streams, 1, 1);
        assert_eq!(streams.type_to_push(), None, "no stream was open when it came back");
        streams.job_returned("t");
        streams.job_returned("t");
        assert_eq!(streams.type_to_push(), Some("t"));
        streams.no_jobs_left("t");
        assert_eq!(streams.type_to_push(), None);
    }

    #[test]
    fn types_with_deferred_jobs_take_turns() {
        let mut streams = JobStreams { defers_pushes: true, ..JobStreams::default() };
        for (stream_id, job_type) in [(1, "a"), (2, "z")] {
            assert!(
                streams.open(&StreamOpenFrame { stream_id, job_type, credit: 9, ..Default::default() }, true)
            );
            assert!(streams.defer(job_type, true));
        }
        assert!(!streams.defer("unattended", true));
        let turns = [(); 3].map(|()| {
            let job_type = streams.type_to_push().unwrap().to_owned();
            streams.end_turn(&job_type);
            job_type
        });
        assert_eq!(turns, ["a", "z", "a"]);
    }

    #[test]
    fn streams_with_credit_get_jobs_in_turn() {
        let mut streams = JobStreams::default();
        open(&mut streams, 1, 2);
        open(&mut streams, 2, 1);
        let taken: Vec<_> =
            (0..4).map(|_| streams.select(1, &job(""), 0, || true).map(|stream| stream.stream_id)).collect();
        assert_eq!(taken, [Some(1), Some(2), Some(1), None]);
        streams.add_credit(2, 1);
        assert_eq!(streams.select(1, &job(""), 0, || true).map(|stream| stream.stream_id), Some(2));
        assert!(streams.select(1, &JobValue { job_type: "other", ..job("") }, 0, || true).is_none());
        assert_eq!(streams.type_to_push(), None, "starved, but without credit");
        streams.add_credit(1, 1);
        assert_eq!(streams.type_to_push(), Some("t"));
        streams.no_jobs_left("t");
        assert_eq!(streams.type_to_push(), None);
        assert!(streams.close(1) && !streams.close(1));
        assert_eq!(streams.types.len(), 1);
    }
}
