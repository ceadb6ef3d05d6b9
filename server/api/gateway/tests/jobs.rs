//! Job delivery: polls, long polls, streams, and undelivered jobs.

use std::time::{Duration, Instant};

use crate::common::{Setup, World, eventually};
use tidemill_grpc::proto::GatewayClient;
use tidemill_grpc::proto::gateway::*;
use tidemill_record::compose_key;
use tonic::transport::Channel;
use tonic::{Code, Status};

fn request(job_type: &str, max: i32, request_timeout: i64) -> ActivateJobsRequest {
    ActivateJobsRequest {
        r#type: job_type.to_owned(),
        worker: "w".to_owned(),
        timeout: 1000,
        max_jobs_to_activate: max,
        request_timeout,
        ..Default::default()
    }
}

async fn activate(
    client: &mut GatewayClient<Channel>,
    request: ActivateJobsRequest,
) -> Result<Vec<i64>, Status> {
    let mut responses = client.activate_jobs(request).await?.into_inner();
    let mut keys = Vec::new();
    while let Some(response) = responses.message().await? {
        assert!(!response.jobs.is_empty(), "no message without a job");
        keys.extend(response.jobs.iter().map(|job| job.key));
    }
    Ok(keys)
}

fn key(partition: u32, counter: u64) -> i64 {
    compose_key(partition, counter)
}

#[tokio::test]
async fn jobs_come_from_all_partitions_up_to_the_requested_number() {
    let world = World::start(Setup { shards: vec![vec![1, 2], vec![3]], ..Default::default() });
    let mut client = world.client().await;
    for counter in 0..4 {
        world.shards[0].state().add_job("t", key(1 + counter % 2, u64::from(counter) + 1));
        world.shards[1].state().add_job("t", key(3, u64::from(counter) + 1));
    }
    let mut keys = activate(&mut client, request("t", 6, -1)).await.unwrap();
    assert_eq!(keys.len(), 6);
    keys.extend(activate(&mut client, request("t", 6, -1)).await.unwrap());
    keys.sort_unstable();
    keys.dedup();
    assert_eq!(keys.len(), 8);
    assert!(activate(&mut client, request("t", 6, -1)).await.unwrap().is_empty());
}

#[tokio::test]
async fn jobs_that_do_not_fit_follow_in_the_next_message() {
    let world = World::start(Setup { shards: vec![vec![1], vec![2]], ..Default::default() });
    let mut client = world.client().await;
    for (shard, partition) in world.shards.iter().zip(1..) {
        shard.state().jobs_in_answer_max = Some(2);
        (1..=5).for_each(|counter| shard.state().add_job("t", key(partition, counter)));
    }
    assert_eq!(activate(&mut client, request("t", 9, 60_000)).await.unwrap().len(), 9);
    assert_eq!(activate(&mut client, request("t", 9, 60_000)).await.unwrap().len(), 1);
}

#[tokio::test]
async fn invalid_requests_are_refused() {
    let world = World::start(Setup::default());
    let mut client = world.client().await;
    let status = activate(&mut client, request("", 1, 0)).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument);
    assert_eq!(
        status.message(),
        "Command 'ACTIVATE' rejected with code 'INVALID_ARGUMENT': \
         Expected to activate job batch with type to be present, but it was blank"
    );
    let tenants = ActivateJobsRequest { tenant_ids: vec!["abc".to_owned()], ..request("t", 1, 0) };
    assert_eq!(activate(&mut client, tenants).await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn an_empty_poll_succeeds_after_its_timeout() {
    let world = World::start(Setup::default());
    let mut client = world.client().await;
    let start = Instant::now();
    assert!(activate(&mut client, request("t", 1, 300)).await.unwrap().is_empty());
    assert!(start.elapsed() >= Duration::from_millis(300));
    let start = Instant::now();
    assert!(activate(&mut client, request("t", 0, 200)).await.unwrap().is_empty());
    assert!(start.elapsed() >= Duration::from_millis(200));
    assert_eq!(world.metric("tidemill_gateway_parked_polls"), 0);
}

#[tokio::test]
async fn a_waiting_poll_gets_the_next_job() {
    let world = World::start(Setup { shards: vec![vec![1], vec![2]], ..Default::default() });
    let mut client = world.client().await;
    for round in 1..20 {
        let mut waiting_client = client.clone();
        let waiting =
            tokio::spawn(async move { activate(&mut waiting_client, request("t", 5, 60_000)).await });
        // Some jobs come before the poll waits, some after: none may be missed.
        tokio::time::sleep(Duration::from_micros(round * 150)).await;
        let partition = round as u32 % 2 + 1;
        world.shards[partition as usize - 1].state().add_job("t", key(partition, round));
        assert_eq!(waiting.await.unwrap().unwrap(), [key(partition, round)]);
    }
    assert!(activate(&mut client, request("t", 1, -1)).await.unwrap().is_empty());
}

#[tokio::test]
async fn many_waiting_polls_share_the_jobs() {
    let world = World::start(Setup { threads: 2, ..Default::default() });
    let mut polls = Vec::new();
    for _ in 0..10 {
        let mut client = world.client().await;
        polls
            .push(tokio::spawn(async move { activate(&mut client, request("t", 1, 60_000)).await.unwrap() }));
    }
    let parked = || {
        let mut text = String::new();
        world.registry.render(&mut text);
        let lines = text.lines().filter(|line| line.starts_with("tidemill_gateway_parked_polls{"));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<i64>().unwrap()).sum::<i64>()
    };
    eventually("all are parked", || parked() == 10).await;
    for counter in 1..=10 {
        world.shards[0].state().add_job("t", key(1, counter));
    }
    for poll in polls {
        let keys = tokio::time::timeout(Duration::from_secs(60), poll).await;
        assert_eq!(keys.expect("no poll waits while jobs lie there").unwrap().len(), 1);
    }
    assert!(world.shards[0].state().jobs["t"].is_empty());
}

#[tokio::test]
async fn a_client_that_leaves_a_long_poll_takes_no_job_with_it() {
    let world = World::start(Setup::default());
    let client = world.client().await;
    let mut leaving = client.clone();
    let poll = tokio::spawn(async move { activate(&mut leaving, request("t", 1, 60_000)).await });
    eventually("it is parked", || world.metric("tidemill_gateway_parked_polls") == 1).await;
    poll.abort();
    eventually("it is gone", || world.metric("tidemill_gateway_parked_polls") == 0).await;

    // The client disconnects during a partition request, so the job is yielded.
    world.shards[0].state().paused = true;
    let mut leaving = client.clone();
    let poll = tokio::spawn(async move { activate(&mut leaving, request("u", 1, 60_000)).await });
    let sent = world.metric("tidemill_gateway_requests_total");
    eventually("it asked", || world.metric("tidemill_gateway_requests_total") > sent).await;
    poll.abort();
    let _ = poll.await;
    // Later responses on the same connection show that the cancellation was processed.
    for _ in 0..10 {
        client.clone().topology(TopologyRequest {}).await.unwrap();
    }
    world.shards[0].state().add_job("u", key(1, 5));
    world.shards[0].state().paused = false;
    let yielded = format!("COMMAND JOB YIELD {} 1", key(1, 5));
    eventually("the job came back", || world.shards[0].state().count(&yielded) == 1).await;
}

/// A client with a flow-control window of one kilobyte.
async fn narrow_client(world: &World) -> GatewayClient<Channel> {
    let endpoint = tonic::transport::Endpoint::new(format!("http://{}", world.gateway.address())).unwrap();
    let endpoint = endpoint.initial_stream_window_size(1024).initial_connection_window_size(65_535);
    GatewayClient::new(endpoint.connect().await.unwrap())
}

#[tokio::test]
async fn jobs_in_flight_are_yielded_on_disconnect() {
    let world = World::start(Setup::default());
    let mut client = narrow_client(&world).await;
    world.shards[0].state().variables_bytes = 100_000;
    for counter in 1..=3 {
        world.shards[0].state().add_job("t", key(1, counter));
    }
    let responses = client.activate_jobs(request("t", 3, 0)).await.unwrap();
    eventually("they are activated", || world.shards[0].state().jobs["t"].is_empty()).await;
    assert_eq!(world.shards[0].state().count("COMMAND JOB YIELD"), 0);
    drop(responses);
    eventually("they came back", || world.shards[0].state().count("COMMAND JOB YIELD") == 3).await;
    // A client that reads its jobs keeps them, at any size.
    for (counter, variables_bytes) in [(4, 100_000), (5, 0), (6, 300), (7, 20_000)] {
        world.shards[0].state().variables_bytes = variables_bytes;
        world.shards[0].state().add_job("t", key(1, counter));
        assert_eq!(activate(&mut client, request("t", 3, 0)).await.unwrap(), [key(1, counter)]);
    }
    drop(client);
    eventually("it is gone", || world.metric("tidemill_gateway_connections") == 0).await;
    assert_eq!(world.metric("tidemill_gateway_yielded_jobs_total"), 3);
}

fn stream_request(job_type: &str, timeout: i64) -> StreamActivatedJobsRequest {
    StreamActivatedJobsRequest {
        r#type: job_type.to_owned(),
        worker: "w".to_owned(),
        timeout,
        ..Default::default()
    }
}

fn stream_of(world: &World) -> Option<(i64, i32)> {
    world.shards[0].state().streams.iter().next().map(|(id, (_, credit))| (*id, *credit))
}

#[tokio::test]
async fn pushed_jobs_use_credit_that_comes_back() {
    let world = World::start(Setup::default());
    let mut client = world.client().await;
    let mut jobs = client.stream_activated_jobs(stream_request("t", 500)).await.unwrap().into_inner();
    eventually("the stream is open", || stream_of(&world).is_some()).await;
    assert_eq!(world.shards[0].state().count("OPEN t w 500"), 1);
    let (stream_id, credit) = stream_of(&world).unwrap();
    assert_eq!(credit, tidemill_core::limits::JOB_STREAM_CREDIT_COUNT_MAX as i32);
    for counter in 1..=800 {
        eventually("there is credit", || stream_of(&world).unwrap().1 > 0).await;
        world.shards[0].state().push(stream_id, key(1, counter));
        assert_eq!(jobs.message().await.unwrap().unwrap().key, key(1, counter));
    }
    drop(jobs);
    eventually("the stream is closed", || stream_of(&world).is_none()).await;
    assert_eq!(world.metric("tidemill_gateway_job_streams"), 0);
    assert_eq!(world.metric("tidemill_gateway_yielded_jobs_total"), 0);
}

#[tokio::test]
async fn a_client_that_takes_nothing_stops_the_pushes_and_loses_no_job() {
    let world = World::start(Setup::default());
    let mut client = narrow_client(&world).await;
    let jobs = client.stream_activated_jobs(stream_request("t", 500)).await.unwrap().into_inner();
    eventually("the stream is open", || stream_of(&world).is_some()).await;
    let stream_id = stream_of(&world).unwrap().0;
    let given_back = || world.shards[0].state().count("COMMAND JOB YIELD");
    let (mut pushed, mut quiet, mut waited) = (0, 0, 0);
    while quiet < 20 || given_back() <= 30 {
        match stream_of(&world).unwrap().1 {
            0 => {
                (quiet, waited) = (quiet + 1, waited + 1);
                assert!(waited < 12_000, "what lies there is not given back");
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            _ => {
                quiet = 0;
                pushed += 1;
                assert!(pushed < 5000, "a client that takes none gets more and more jobs");
                world.shards[0].state().push(stream_id, key(1, pushed));
            }
        }
    }
    drop(jobs);
    eventually("the stream is closed", || stream_of(&world).is_none()).await;
    // The rest fitted into the client's window.
    eventually("the others came back", || pushed as usize - given_back() < 64).await;
}

#[tokio::test]
async fn a_push_for_a_closed_stream_is_yielded() {
    let world = World::start(Setup::default());
    let mut client = world.client().await;
    let jobs = client.stream_activated_jobs(stream_request("t", 500)).await.unwrap();
    eventually("the stream is open", || stream_of(&world).is_some()).await;
    let stream_id = stream_of(&world).unwrap().0;
    drop(jobs);
    eventually("the stream is closed", || stream_of(&world).is_none()).await;
    world.shards[0].state().streams.insert(stream_id, (0, 1));
    world.shards[0].state().push(stream_id, key(1, 77));
    let yielded = format!("COMMAND JOB YIELD {} 1", key(1, 77));
    eventually("the job came back", || world.shards[0].state().count(&yielded) == 1).await;
}

#[tokio::test]
async fn streams_are_checked() {
    let world = World::start(Setup::default());
    let mut client = world.client().await;
    let check = |status: Status, text: &str| {
        assert_eq!((status.code(), status.message()), (Code::InvalidArgument, text));
    };
    check(
        client.stream_activated_jobs(stream_request("", 5)).await.unwrap_err(),
        "Expected to stream activated jobs with type to be present, but it was blank",
    );
    check(
        client.stream_activated_jobs(stream_request("t", 0)).await.unwrap_err(),
        "Expected to stream activated jobs with timeout to be greater than zero, but it was 0",
    );
}

#[tokio::test]
async fn shutdown_ends_polls_and_streams() {
    let world = World::start(Setup::default());
    let mut client = world.client().await;
    let mut jobs = client.stream_activated_jobs(stream_request("t", 500)).await.unwrap().into_inner();
    let mut waiting_client = client.clone();
    let poll = tokio::spawn(async move { activate(&mut waiting_client, request("t", 1, 600_000)).await });
    eventually("it is parked", || world.metric("tidemill_gateway_parked_polls") == 1).await;
    let start = Instant::now();
    tokio::task::spawn_blocking(move || {
        world.gateway.shutdown().unwrap();
        drop(world.shards);
    })
    .await
    .unwrap();
    assert!(start.elapsed() < Duration::from_secs(60), "it waits for the poll's own end");
    assert!(poll.await.unwrap().unwrap().is_empty());
    assert_eq!(jobs.message().await.unwrap_err().code(), Code::Unavailable);
}
