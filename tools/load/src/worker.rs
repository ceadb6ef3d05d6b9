//! Workers, which complete jobs.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tidemill_grpc::proto::gateway::{
    ActivateJobsRequest, CompleteJobRequest, PublishMessageRequest, StreamActivatedJobsRequest,
};

use super::calls::{Caller, Job, stream_jobs};
use super::direct::DirectClient;
use super::options::{LoadOptions, WorkerMode};
use super::order::{self, Payment};
use super::run::Shared;
use tidemill_checks::linear::Action;

/// Interval for polling jobs that the stream did not deliver.
const LEFTOVER_POLL: Duration = Duration::from_millis(500);
/// Pause of a worker after an error.
const REST_AFTER_ERROR: Duration = Duration::from_millis(50);
/// How long a payment is retried, and how long the broker buffers it for its subscription.
const PAYMENT_LIFETIME: Duration = Duration::from_secs(60);

/// Starts the workers, which run until the end of the runtime.
pub fn start(shared: &Rc<Shared>, clients: Vec<Caller>, options: &LoadOptions) {
    for (number, client) in clients.into_iter().enumerate() {
        // An empty list fetches all variables.
        let (job_type, fetch_variable) = if shared.is_order {
            (order::JOB_TYPE.to_owned(), Vec::new())
        } else {
            (options.job_type.clone(), vec!["bench_id".to_owned()])
        };
        let streaming = match &client {
            Caller::Grpc(grpc) if options.worker_mode == WorkerMode::Stream => Some(grpc.clone()),
            _ => None,
        };
        let name = format!("load-{number}");
        let timeout_ms = (options.job_timeout * 1_000.0) as i64;
        let poll = ActivateJobsRequest {
            r#type: job_type.clone(),
            worker: name.clone(),
            timeout: timeout_ms,
            max_jobs_to_activate: options.jobs_at_once,
            fetch_variable: fetch_variable.clone(),
            request_timeout: if streaming.is_none() { 5_000 } else { -1 },
            ..Default::default()
        };
        if let Some(grpc) = streaming {
            let stream = StreamActivatedJobsRequest {
                r#type: job_type,
                worker: name,
                timeout: timeout_ms,
                fetch_variable,
                ..Default::default()
            };
            tokio::task::spawn_local(work_stream(shared.clone(), grpc, stream));
        }
        tokio::task::spawn_local(work_polls(shared.clone(), client, poll));
    }
}

async fn work_stream(shared: Rc<Shared>, grpc: DirectClient, request: StreamActivatedJobsRequest) {
    let client = Caller::Grpc(grpc.clone());
    loop {
        let ended = stream_jobs(&grpc, &request, |job| complete(&shared, &client, job)).await;
        ended.err().into_iter().for_each(|status| shared.failed("stream", &status));
        tokio::time::sleep(REST_AFTER_ERROR).await;
    }
}

async fn work_polls(shared: Rc<Shared>, client: Caller, request: ActivateJobsRequest) {
    let leftovers = request.request_timeout < 0;
    loop {
        if leftovers {
            tokio::time::sleep(LEFTOVER_POLL).await;
        }
        if let Err(status) = client.activate(&request, |job| complete(&shared, &client, job)).await {
            shared.failed("activate", &status);
            tokio::time::sleep(REST_AFTER_ERROR).await;
        }
    }
}

/// A timer would delay the task until the next millisecond even if the time is zero.
async fn pause(time: Duration) {
    if !time.is_zero() {
        Box::pin(tokio::time::sleep(time)).await;
    }
}

/// Completes a job in a separate task.
fn complete(shared: &Rc<Shared>, client: &Caller, job: Job<'_>) {
    shared.given(job.key, job.process_instance_key);
    let (variables, payment) = match shared.is_order.then(|| order::perform(&job.element_id, job.variables)) {
        None => (String::new(), None),
        Some(Ok(output)) => output,
        Some(Err(error)) => {
            return shared.wrong_result(job.process_instance_key, &format!("{}: {error}", job.element_id));
        }
    };
    let is_last = !shared.is_order || job.element_id == order::LAST_TASK;
    // Nobody else sees the receipt if the creation does not wait for the result.
    if let Some(mismatch) =
        (is_last && shared.create_only).then(|| shared.variables.receipt_mismatch(&variables)).flatten()
    {
        shared.wrong_result(job.process_instance_key, &mismatch);
    }
    let (shared, client) = (shared.clone(), client.clone());
    tokio::task::spawn_local(async move {
        pause(shared.work_time).await;
        if shared.is_order {
            shared.steps.borrow_mut().start(job.process_instance_key, &job.element_id);
        }
        let begin = Instant::now();
        let request = CompleteJobRequest { job_key: job.key, variables, ..Default::default() };
        let number = shared.begun(Action::Complete, job.key);
        let answer = client.complete(&request).await;
        shared.ended(number, &answer.as_ref().map(|_| None).map_err(Clone::clone));
        match answer {
            Ok(()) => shared.job_completed(job.key, is_last.then_some(job.process_instance_key), begin),
            Err(status) => shared.failed("complete", &status),
        }
        // A completion that failed may still have been committed.
        if let Some(payment) = payment {
            pause(shared.payment_delay).await;
            Box::pin(publish(&shared, &client, payment)).await;
        }
    });
}

/// Publishes a payment. A duplicate is harmless, because it expires without a subscription.
async fn publish(shared: &Shared, client: &Caller, payment: Payment) {
    let request = PublishMessageRequest {
        name: order::MESSAGE_NAME.to_owned(),
        correlation_key: payment.correlation_key,
        variables: payment.variables,
        time_to_live: PAYMENT_LIFETIME.as_millis() as i64,
        ..Default::default()
    };
    let start = Instant::now();
    while start.elapsed() < PAYMENT_LIFETIME {
        match client.publish(&request).await {
            Ok(()) => return,
            Err(status) => shared.failed("publish", &status),
        }
        tokio::time::sleep(REST_AFTER_ERROR).await;
    }
}
