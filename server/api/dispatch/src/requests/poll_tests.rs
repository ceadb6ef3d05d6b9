//! Long polls on several gateway threads, against partitions that only count their jobs.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use tidemill_core::random::Random;
use tidemill_core::ring::Consumer;
use tidemill_record::frame::{
    AnswerFrame, CommandFrame, FrameKind, JobsAvailableFrame, RefusalFrame, encoded,
};
use tidemill_record::value::{JobBatchValue, Value};
use tidemill_record::{ListBuffer, ValueType, compose_key};

use super::{LongPoll, PendingRequests, Progress};
use crate::commands::ActivateJobs;

const THREADS: usize = 3;
const PARTITIONS: usize = 3;

struct Thread {
    requests: PendingRequests,
    commands: Consumer,
    inbox: VecDeque<(FrameKind, Vec<u8>)>,
    /// Each with the number of jobs that it may still get.
    polls: Vec<(LongPoll, usize)>,
}

#[derive(Default)]
struct Broker {
    threads: Vec<Thread>,
    jobs: [usize; PARTITIONS],
    refuses: [bool; PARTITIONS],
    /// The thread whose polls must leave the jobs to others.
    deferred_thread: Option<usize>,
    now_ms: u64,
    request_count: usize,
    delivered_count: usize,
    error_count: usize,
}

impl Broker {
    fn new() -> Self {
        let availability = std::sync::Arc::default();
        let threads = (0..THREADS).map(|_| {
            let (mut requests, mut ends) = super::tests::requests(&[&[1, 2, 3]]);
            requests.config.availability = std::sync::Arc::clone(&availability);
            Thread { requests, commands: ends.remove(0), inbox: VecDeque::new(), polls: Vec::new() }
        });
        Self { threads: threads.collect(), ..Self::default() }
    }

    fn open(&mut self, thread: usize, count: usize, request_timeout: i64) {
        let request = ActivateJobs {
            job_type: "t".into(),
            timeout: 1,
            max_jobs_to_activate: count as i32,
            request_timeout,
            ..Default::default()
        };
        let Thread { requests, polls, .. } = &mut self.threads[thread];
        polls.push((LongPoll::new(request, None, 0, requests, self.now_ms).unwrap(), count));
    }

    /// Adds jobs with a single notification.
    fn add_jobs(&mut self, partition: usize, count: usize, thread: usize) {
        self.jobs[partition] += count;
        let frame = encoded(&JobsAvailableFrame { job_type: "t", partition_id: partition as i32 + 1 });
        self.threads[thread].inbox.push_back((FrameKind::JobsAvailable, frame));
    }

    fn process(&mut self, thread: usize) {
        let Some(bytes) = self.threads[thread].commands.read().map(|frame| frame.to_vec()) else { return };
        let CommandFrame { request_id, partition_id, value_type, value, .. } = Value::take(&bytes).unwrap();
        let partition = partition_id as usize - 1;
        if value_type == ValueType::Job {
            return self.add_jobs(partition, 1, thread);
        }
        self.request_count += 1;
        let inbox = &mut self.threads[thread].inbox;
        if self.refuses[partition] {
            return inbox.push_back((
                FrameKind::Refusal,
                encoded(&RefusalFrame { request_id, ..Default::default() }),
            ));
        }
        let is_reserved = self.deferred_thread == Some(thread) && self.jobs[partition] > 0;
        let max_jobs_to_activate =
            if is_reserved { 0 } else { JobBatchValue::take(value).unwrap().max_jobs_to_activate };
        let count = self.jobs[partition].min(max_jobs_to_activate as usize);
        self.jobs[partition] -= count;
        let mut keys = ListBuffer::default();
        keys.extend((0..count).map(|_| compose_key(partition_id as u32, 1)));
        let value = &encoded(&JobBatchValue {
            job_keys: keys.as_list(),
            is_drained: self.jobs[partition] == 0,
            max_jobs_to_activate,
            ..Default::default()
        });
        inbox.push_back((
            FrameKind::Answer,
            encoded(&AnswerFrame { request_id, value_type, value, ..Default::default() }),
        ));
    }

    fn receive(&mut self, thread: usize) {
        if let Some((kind, bytes)) = self.threads[thread].inbox.pop_front() {
            self.threads[thread].requests.receive(0, kind as u32, &bytes, self.now_ms);
        }
    }

    fn advance(&mut self, thread: usize) {
        let Thread { requests, polls, .. } = &mut self.threads[thread];
        requests.set_now(self.now_ms * 1_000_000);
        requests.expire(self.now_ms);
        polls.retain_mut(|(poll, left)| {
            match poll.poll(requests, &mut Context::from_waker(Waker::noop()), self.now_ms) {
                Poll::Ready(Progress::Jobs(batch)) => {
                    *left = left.checked_sub(batch.keys.len()).expect("no more jobs than requested");
                    self.delivered_count += batch.keys.len();
                }
                Poll::Ready(Progress::Finished(error)) => {
                    self.error_count += usize::from(error.is_some());
                    poll.close(requests);
                    return false;
                }
                _ => {}
            }
            true
        });
    }

    /// Returns the numbers of requests and delivered jobs since the last call.
    fn settle(&mut self, elapsed_ms: u64) -> (usize, usize) {
        self.now_ms += elapsed_ms;
        for thread in (0..THREADS).cycle().take(600) {
            self.advance(thread);
            self.process(thread);
            self.receive(thread);
        }
        (std::mem::take(&mut self.request_count), std::mem::take(&mut self.delivered_count))
    }
}

#[test]
fn a_job_costs_one_request_however_many_polls_wait() {
    let mut broker = Broker::new();
    (0..12).for_each(|number| broker.open(number % THREADS, 1 + number / 2, 60_000));
    assert_eq!(broker.settle(0), (PARTITIONS, 0));
    for number in 0..10 {
        broker.add_jobs(number % PARTITIONS, 1, 0);
        broker.receive(0);
        assert_eq!(broker.threads.iter().flat_map(|it| &it.polls).filter(|it| it.0.is_woken()).count(), 1);
        assert_eq!(broker.settle(0), (1, 1));
    }
}

#[test]
fn jobs_without_a_notification_are_found_by_probes_and_by_polls_that_do_not_wait() {
    let mut broker = Broker::new();
    broker.open(0, 5, 60_000);
    broker.settle(0);
    broker.jobs[1] = 2;
    assert_eq!([broker.settle(9_999), broker.settle(1)], [(0, 0), (PARTITIONS, 2)]);
    broker.jobs = [1, 20, 0];
    broker.open(1, 21, -1);
    assert_eq!(broker.settle(0).1, 21);
}

#[test]
fn a_reserved_job_wakes_another_poll_and_is_requested_again_after_a_pause() {
    let mut broker = Broker { deferred_thread: Some(0), ..Broker::new() };
    for thread in [0, 1] {
        broker.open(thread, 1, 60_000);
        broker.settle(0);
    }
    broker.add_jobs(0, 1, 2);
    assert_eq!(broker.settle(0), (2, 1));
    broker.add_jobs(0, 1, 2);
    assert_eq!([0, 99, 1, 100].map(|ms| broker.settle(ms)), [(0, 0), (0, 0), (1, 0), (1, 0)]);
    broker.deferred_thread = None;
    assert_eq!(broker.settle(100), (1, 1));
}

#[test]
fn a_poll_that_is_blocked_by_its_client_hides_no_jobs() {
    let mut broker = Broker::new();
    broker.jobs = [5; PARTITIONS];
    broker.open(0, 1, 60_000);
    broker.advance(0);
    let _blocked = broker.threads[0].polls.pop();
    (0..14).for_each(|_| broker.open(1, 1, 60_000));
    assert_eq!(broker.settle(0).1, 14);
}

#[test]
fn a_wakeup_passes_on_from_polls_that_do_not_run() {
    let mut broker = Broker::new();
    (0..2).for_each(|_| broker.open(0, 1, 60_000));
    broker.settle(0);
    let _blocked = std::mem::take(&mut broker.threads[0].polls);
    broker.open(1, 1, 60_000);
    broker.settle(0);
    broker.add_jobs(0, 1, 2);
    assert_eq!([0, 50, 50].map(|elapsed_ms| broker.settle(elapsed_ms).1), [0, 0, 1]);
}

#[test]
fn a_poll_fails_only_if_all_partitions_refuse_it() {
    for (refuses, error_count) in [([true, false, true], 0), ([true; 3], 1)] {
        let mut broker = Broker::new();
        broker.open(0, 1, 1);
        broker.settle(1);
        broker.refuses = refuses;
        broker.open(0, 1, 60_000);
        broker.add_jobs(0, 1, 1);
        assert_eq!((broker.settle(0), broker.error_count), ((PARTITIONS, 0), error_count));
    }
}

#[test]
fn no_job_waits_while_a_poll_is_open() {
    for seed in 0..1_000 {
        let (mut broker, mut random, mut created_count) = (Broker::new(), Random::new(seed), 0);
        let mut below = |bound: usize| random.below(bound as u64) as usize;
        for _ in 0..below(300) {
            let (thread, partition, count) = (below(THREADS), below(PARTITIONS), [1, 1, 2, 7][below(4)]);
            match below(24) {
                0..3 => broker.open(thread, count, [-1, 3, 60_000, 60_000][below(4)]),
                3 => {
                    broker.add_jobs(partition, count, thread);
                    created_count += count;
                }
                4 => broker.refuses[partition] = seed % 2 == 0 && below(2) == 0,
                5 if !broker.threads[thread].polls.is_empty() => {
                    let Thread { requests, polls, .. } = &mut broker.threads[thread];
                    polls.remove(below(polls.len())).0.close(requests);
                }
                6 => broker.now_ms += below(10) as u64,
                7..13 => broker.process(thread),
                13..19 => broker.receive(thread),
                _ => broker.advance(thread),
            }
        }
        broker.refuses = [false; PARTITIONS];
        let delivered_count = broker.settle(0).1 + broker.settle(if seed % 2 == 0 { 500 } else { 0 }).1;
        let waiting_count: usize = broker.jobs.iter().sum();
        assert_eq!(delivered_count + waiting_count, created_count, "seed {seed}");
        assert!(waiting_count == 0 || broker.threads.iter().all(|it| it.polls.is_empty()), "seed {seed}");
    }
}
