//! Creates instances, in a closed loop or at due times, and records the latency of the answers.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tidemill_grpc::proto::gateway::{CreateProcessInstanceRequest, CreateProcessInstanceWithResultRequest};
use tokio::task::JoinSet;

use super::calls::Caller;
use super::run::Shared;
use super::{order, pacer};
use tidemill_checks::linear::Action;

/// Pause after an error, to avoid flooding a broker that is down.
const REST_AFTER_ERROR: Duration = Duration::from_millis(20);

/// Creates one instance and records the result. Returns `false` after an error.
async fn create_one(shared: &Shared, client: &Caller, due: Instant) -> bool {
    loop {
        let outcome = send_create(shared, client).await;
        let is_refused =
            outcome.as_ref().is_err_and(|status| status.code() == tonic::Code::ResourceExhausted);
        let is_created = shared.created(outcome, due);
        // A refused order is retried, so that backpressure counts as latency.
        if !(shared.is_order && is_refused && due.elapsed() < shared.request_timeout) {
            return is_created;
        }
        tokio::time::sleep(REST_AFTER_ERROR).await;
    }
}

/// Sends one request, and returns the key of the instance.
async fn send_create(shared: &Shared, client: &Caller) -> Result<i64, tonic::Status> {
    let instance = shared.next_number();
    let request = CreateProcessInstanceRequest {
        process_definition_key: shared.process_definition_key,
        version: -1,
        variables: shared.variables.of(instance),
        ..Default::default()
    };
    let timeout = shared.request_timeout;
    // It has the length of a UUID.
    let key = shared.idempotency_prefix.map(|run| format!("{run:019}-{instance:016x}"));
    let number = shared.begun(Action::Create, 0);
    let request = CreateProcessInstanceWithResultRequest {
        request: Some(request),
        request_timeout: if shared.create_only { 0 } else { (timeout.as_millis() as i64).max(1) },
        fetch_variables: vec![if shared.is_order { order::RESULT_VARIABLE } else { "bench_id" }.into()],
    };
    let outcome = tokio::time::timeout(timeout, client.create(request, key)).await;
    let answer = outcome
        .unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("the request timed out")))
        .map(|(key, variables)| {
            if !shared.create_only
                && let Some(mismatch) = shared.variables.mismatch(instance, &variables)
            {
                shared.wrong_result(key, &mismatch);
            }
            key
        });
    shared.ended(number, &answer.clone().map(Some));
    answer
}

/// Runs `concurrency` tasks. Each creates the next instance after the answer to the previous one.
pub async fn closed(shared: Rc<Shared>, clients: Vec<Caller>, concurrency: usize, end: Instant) {
    let mut tasks = JoinSet::new();
    for number in 0..concurrency {
        let shared = shared.clone();
        let client = clients[number % clients.len()].clone();
        tasks.spawn_local(async move {
            while Instant::now() < end && !shared.is_over() {
                if !create_one(&shared, &client, Instant::now()).await {
                    tokio::time::sleep(REST_AFTER_ERROR).await;
                }
            }
        });
    }
    while tasks.join_next().await.is_some() {}
}

/// Creates one instance per due time, with up to `in_flight_max` unanswered. Later ones wait, and the wait counts as
/// latency.
pub async fn open(shared: Rc<Shared>, clients: Vec<Caller>, rate: f64, seconds: f64, in_flight_max: usize) {
    let mut due_times = pacer::start(rate, seconds);
    let mut tasks = JoinSet::new();
    let mut number = 0;
    while let Some(due) = due_times.recv().await {
        while tasks.try_join_next().is_some() {}
        if tasks.len() >= in_flight_max {
            tasks.join_next().await;
        }
        if shared.is_over() {
            break;
        }
        let shared = shared.clone();
        let client = clients[number % clients.len()].clone();
        number += 1;
        tasks.spawn_local(async move { create_one(&shared, &client, due).await });
    }
    while tasks.join_next().await.is_some() {}
}
