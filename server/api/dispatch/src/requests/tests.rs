//! The pending requests without sockets, threads or clocks.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::ErrorCode;
use tidemill_core::ring::{Consumer, ring};
use tidemill_core::wake::waker;
use tidemill_record::frame::{AnswerFrame, CommandFrame, FrameKind, PushFrame, RefusalFrame, encoded};
use tidemill_record::value::{JobBatchValue, JobValue, Value};
use tidemill_record::{JobBatchIntent, ListBuffer, ValueType, compose_key};
use tokio::sync::Notify;

use super::*;
use crate::RequestContext;
use crate::commands::{CompleteJob, CreateProcessInstance};
use crate::metrics::GatewayMetrics;

/// Pending requests with one shard for each list of partitions, and the shards' ends of the rings.
pub(super) fn requests(shards: &[&[u32]]) -> (PendingRequests, Vec<Consumer>) {
    requests_of(shards, TopicDirectory::new(tidemill_cluster::Topic::default_one(3, 1)))
}

/// Like `requests`, with topics.
pub(super) fn requests_of(
    shards: &[&[u32]],
    topic_directory: TopicDirectory,
) -> (PendingRequests, Vec<Consumer>) {
    let mut links = Vec::new();
    let mut ends = Vec::new();
    for partitions in shards {
        let (_, shard_waker) = waker().unwrap();
        let (producer, consumer) = ring(64 * 1024, 1 << 20, shard_waker, None);
        links.push((producer, partitions.iter().copied().map(PartitionId::of).collect()));
        ends.push(consumer);
    }
    let config = RequestsConfig {
        availability: Arc::default(),
        thread: 2,
        topics: Arc::new(topic_directory),
        placement: PlacementSettings::default(),
        open_request_count_max: 100,
        request_timeout_ms: 1000,
        long_poll_ms: 10_000,
        probe_ms: PROBE_MS_DEFAULT,
        address: "broker:1".to_owned(),
        secrets: Default::default(),
    };
    (PendingRequests::new(config, links, Arc::new(Notify::new()), GatewayMetrics::default()), ends)
}

pub(super) fn outcome(requests: &mut PendingRequests, id: i64) -> Option<Outcome> {
    match requests.poll_outcome(id, &mut Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => Some(outcome),
        Poll::Pending => None,
    }
}

fn complete(requests: &mut PendingRequests, now_ms: u64) -> i64 {
    let request = CompleteJob { job_key: compose_key(1, 5), ..Default::default() };
    requests.send(&request, &RequestContext::unrestricted(), &mut Attempt::default(), now_ms).unwrap()
}

/// The frames in a ring: their kind, and a command's intent and key.
fn sent(end: &mut Consumer) -> Vec<(FrameKind, i32, i64)> {
    let mut all = Vec::new();
    while let Some(frame) = end.read() {
        let kind = FrameKind::from_tag(frame.kind()).unwrap();
        let command =
            if kind == FrameKind::Command { CommandFrame::take(&frame).unwrap() } else { Default::default() };
        all.push((kind, command.intent, command.key));
    }
    all
}

fn batch(keys: &[i64]) -> Vec<u8> {
    let (mut key_list, mut jobs) = (ListBuffer::default(), ListBuffer::default());
    for key in keys {
        key_list.push(key);
        jobs.push(&JobValue::default());
    }
    encoded(&JobBatchValue { job_keys: key_list.as_list(), jobs: jobs.as_list(), ..Default::default() })
}

fn answer_batch(requests: &mut PendingRequests, request_id: i64, keys: &[i64]) {
    let value = batch(keys);
    let answer = AnswerFrame {
        request_id,
        value_type: ValueType::JobBatch,
        intent: JobBatchIntent::Activated as i32,
        value: &value,
        ..Default::default()
    };
    requests.receive(0, FrameKind::Answer as u32, &encoded(&answer), 0);
}

const YIELD: i32 = tidemill_record::JobIntent::Yield as i32;

fn claim() -> claims::OpenClaim {
    let partition = PartitionId::FIRST;
    let group = JobAvailability::default().group(partition, "t", JobFilter::default());
    claims::OpenClaim { group, claim: availability::Claim { partition, count: 1, share_bytes: 0, added: 0 } }
}

#[test]
fn a_response_completes_its_request_once() {
    let (mut requests, mut ends) = requests(&[&[1]]);
    let id = complete(&mut requests, 0);
    assert_eq!(id >> 48, 2, "ids name the gateway thread");
    assert_eq!(sent(&mut ends[0]).len(), 1);
    assert!(outcome(&mut requests, id).is_none());
    let answer = encoded(&AnswerFrame { request_id: id, ..Default::default() });
    requests.receive(0, FrameKind::Answer as u32, &answer, 0);
    requests.receive(0, FrameKind::Answer as u32, &answer, 0);
    assert!(matches!(outcome(&mut requests, id), Some(Ok(Reply::Event(_)))));
    assert_eq!(requests.metrics.unclaimed.get(), 1);
}

#[test]
fn a_request_times_out_and_its_late_response_is_dropped() {
    let (mut requests, _ends) = requests(&[&[1]]);
    let id = complete(&mut requests, 50);
    assert_eq!(requests.earliest_ms(), 1050);
    requests.expire(1049);
    assert!(outcome(&mut requests, id).is_none());
    requests.expire(1050);
    let Some(Err(Failure::Failed(error))) = outcome(&mut requests, id) else { panic!("no time-out") };
    assert_eq!(error.code, ErrorCode::DeadlineExceeded);
    assert!(error.message.as_str().ends_with("command-api-1 to broker:1 timed out in PT1S"), "{error:?}");
    requests.receive(
        0,
        FrameKind::Answer as u32,
        &encoded(&AnswerFrame { request_id: id, ..Default::default() }),
        0,
    );
    assert_eq!(requests.earliest_ms(), u64::MAX);
}

#[test]
fn malformed_frames_are_ignored() {
    let (mut requests, _ends) = requests(&[&[1]]);
    let id = complete(&mut requests, 0);
    for kind in 0..80 {
        for bytes in [&[][..], &[0xff; 40], &[1, 2, 3]] {
            requests.receive(0, kind, bytes, 0);
        }
    }
    assert!(outcome(&mut requests, id).is_none());
}

#[test]
fn only_refused_commands_go_to_the_next_partition() {
    let check = |code: ErrorCode, expected_tries: usize, expected: ErrorCode| {
        let (mut requests, mut ends) = requests(&[&[1, 2], &[3]]);
        let request = CreateProcessInstance::default();
        let mut attempt = Attempt::default();
        let mut tries = 0;
        let error = loop {
            let id = match requests.send(&request, &RequestContext::unrestricted(), &mut attempt, 0) {
                Ok(id) => id,
                Err(error) => break error,
            };
            tries += 1;
            let refusal = RefusalFrame {
                request_id: id,
                code: code as i32,
                message: "no",
                transient: false,
                moved_to: 0,
            };
            requests.receive(0, FrameKind::Refusal as u32, &encoded(&refusal), 0);
            match outcome(&mut requests, id) {
                Some(Err(Failure::Refused(refusal))) => match attempt.refused(refusal) {
                    Ok(()) => {}
                    Err(error) => break error,
                },
                Some(Err(Failure::Failed(error))) => break error,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!((tries, error.code), (expected_tries, expected));
        let received: usize = ends.iter_mut().map(|end| sent(end).len()).sum();
        assert_eq!(received, expected_tries);
    };
    check(ErrorCode::ResourceExhausted, 3, ErrorCode::ResourceExhausted);
    check(ErrorCode::Unavailable, 3, ErrorCode::Unavailable);
    check(ErrorCode::InvalidArgument, 1, ErrorCode::InvalidArgument);
}

#[test]
fn jobs_of_a_client_that_is_gone_are_yielded() {
    let key = compose_key(1, 9);
    let request = ActivateJobs { job_type: "t".to_owned(), max_jobs_to_activate: 1, ..Default::default() };
    // The client disconnects before the response.
    let (mut requests, mut ends) = requests(&[&[1]]);
    let id = requests.request_jobs(&request, claim(), long_poll::FIRST_JOB, 0).unwrap();
    requests.abandon(id);
    sent(&mut ends[0]);
    answer_batch(&mut requests, id, &[key]);
    assert_eq!(sent(&mut ends[0]), [(FrameKind::Command, YIELD, key)]);
    // The client disconnects before reading the response.
    let id = requests.request_jobs(&request, claim(), long_poll::FIRST_JOB, 0).unwrap();
    answer_batch(&mut requests, id, &[key]);
    sent(&mut ends[0]);
    requests.abandon(id);
    assert_eq!(sent(&mut ends[0]), [(FrameKind::Command, YIELD, key)]);
}

#[test]
fn jobs_that_a_stalled_client_does_not_take_are_yielded() {
    let (mut requests, mut ends) = requests(&[&[1]]);
    let request = ActivateJobs { job_type: "t".to_owned(), timeout: 5, ..Default::default() };
    let stream_id = requests.open_stream(&request, &RequestContext::unrestricted(), |_, _, _| {}).unwrap();
    let job = encoded(&JobValue::default());
    let push = |counter| {
        let job_key = compose_key(1, counter);
        encoded(&PushFrame { stream_id, job_key, job: &job, ..Default::default() })
    };
    requests.receive(0, FrameKind::Push as u32, &push(1), 100);
    requests.receive(0, FrameKind::Push as u32, &push(2), 160);
    assert_eq!(sent(&mut ends[0]), [(FrameKind::StreamOpen, 0, -1)]);
    let context = Context::from_waker(Waker::noop());
    let taken = requests.poll_stream(stream_id, &context, 170);
    assert!(matches!(taken, Poll::Ready(Some(job)) if job.key == compose_key(1, 1)));
    requests.expire(269);
    assert!(sent(&mut ends[0]).is_empty());
    requests.expire(270);
    let given_back = |counter| (FrameKind::Command, YIELD, compose_key(1, counter));
    assert_eq!(
        sent(&mut ends[0]),
        [(FrameKind::StreamCredit, 0, -1), given_back(2)],
        "no credit, then the job"
    );
    requests.receive(0, FrameKind::Push as u32, &push(3), 271);
    assert_eq!(sent(&mut ends[0]), [given_back(3)], "it was on its way");
    assert!(requests.poll_stream(stream_id, &context, 300).is_pending());
    assert_eq!(sent(&mut ends[0]), [(FrameKind::StreamOpen, 0, -1)], "its client takes jobs again");
    requests.receive(0, FrameKind::Push as u32, &push(4), 300);
    requests.close_stream(stream_id);
    assert_eq!(sent(&mut ends[0]), [(FrameKind::StreamClose, 0, -1), given_back(4)]);
    requests.receive(0, FrameKind::Push as u32, &push(5), 300);
    let expected = [(FrameKind::StreamClose, 0, -1), given_back(5)];
    assert_eq!(sent(&mut ends[0]), expected, "the shard is told again");
}

#[test]
fn topics_inherit_the_default_replication_factor() {
    let topic = |name: &str, factor| tidemill_cluster::Topic {
        name: name.to_owned(),
        first_partition: 4,
        shards: vec![0],
        ..tidemill_cluster::Topic::default_one(1, factor)
    };
    for (brokers, copies) in [(5, 3), (3, 3), (2, 2)] {
        let topic_directory =
            TopicDirectory::new(tidemill_cluster::Topic::default_one(3, 3)).with_limits(brokers, 100);
        assert!(topic_directory.put(topic("a", 1)));
        let (mut requests, _ends) = requests_of(&[&[1, 2, 3]], topic_directory);
        assert_eq!(
            (requests.default_replication_factor("b"), requests.default_replication_factor("a")),
            (copies, 1),
            "{brokers} brokers"
        );
    }
}
