//! The life of one job: it prepares the input, makes the call while it renews the job's timeout, and reports the outcome.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http::Method;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tidemill_core::metrics::Gauge;
use tidemill_model::input_branches;
use tidemill_record::host_key;
use tidemill_secrets::Resolver;
use tidemill_secrets::limits::INPUT_BRANCHES_BYTES_MAX;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};

use super::call::call;
use super::element::{Element, Mapping};
use super::failure::{Failure, NOT_ALLOWED};
use super::host_limit::{Announcement, Verdict};
use super::idempotency;
use super::input::Input;
use super::outcome::{Outcome, parse_duration};
use super::response::CallResult;
use super::worker::{Session, Worker};
use crate::limits::{
    BROKER_ATTEMPT_COUNT_MAX, CANCELLATION_CHECK_INTERVAL, PREPARATION_TIME_MAX, REST_JOB_TIMEOUT,
    REST_JOB_TIMEOUT_MIN, ROOM_WAIT_MAX,
};
use crate::{BrokerError, Topic};
use tidemill_outbound::Destination;

/// An activated job.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Job {
    pub(super) job_key: String,
    pub(super) process_definition_key: String,
    pub(super) process_definition_id: String,
    pub(super) process_instance_key: String,
    pub(super) element_id: String,
    pub(super) retries: i32,
    #[serde(default)]
    deadline: i64,
    /// The host under whose limits the broker has activated it; `None` if the broker has no limit per host.
    pub(super) host_key: Option<String>,
    custom_headers: HashMap<String, Value>,
    /// Parsed separately, so that one job with unreadable variables does not affect its batch.
    variables: Box<RawValue>,
    #[serde(skip)]
    pub(super) topic: Arc<Topic>,
    #[serde(skip)]
    pub(super) cluster_id: Arc<str>,
    #[serde(skip)]
    pub(super) announcement: Arc<Announcement>,
}

impl Job {
    /// A task header that is not blank.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.custom_headers.get(name)?.as_str().filter(|text| !text.trim().is_empty())
    }

    /// The `if` branches that the input mappings have taken. It is empty if they are unknown.
    pub(super) fn branches(&self) -> &str {
        self.header(input_branches::HEADER)
            .filter(|text| text.len() <= INPUT_BRANCHES_BYTES_MAX)
            .unwrap_or_default()
    }

    /// A task header with a duration.
    pub(super) fn duration(&self, name: &str) -> Result<Option<Duration>, Failure> {
        let invalid = || Failure::input(name, "must be an ISO 8601 duration such as PT30S");
        self.header(name).map(|text| parse_duration(text).ok_or_else(invalid)).transpose()
    }

    /// Identifies the job among those of all clusters that this process has served.
    pub(super) fn id(&self) -> String {
        [&*self.cluster_id, "-", &self.job_key].concat()
    }

    /// The names in the input `body` in the order of the model; empty unless it is a context.
    pub(super) fn body_order(&self) -> Vec<String> {
        #[derive(Default)]
        struct Names(Vec<String>);
        impl<'de> Visitor<'de> for Names {
            type Value = Self;

            fn expecting(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                out.write_str("a context")
            }

            fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
                while let Some((name, IgnoredAny)) = entries.next_entry()? {
                    self.0.push(name);
                }
                Ok(self)
            }
        }
        let variables: HashMap<String, &RawValue> =
            serde_json::from_str(self.variables.get()).unwrap_or_default();
        variables
            .get("body")
            .and_then(|body| body.deserialize_map(Names::default()).ok())
            .unwrap_or_default()
            .0
    }
}

/// Why an attempt has no result.
enum Stop {
    Failed(Failure),
    /// The call was not started, so the job goes back to the broker, with its real host if that is known.
    Returned(Option<i64>),
    /// There is no room for the call, and the broker has no limit that could hold the job. It is returned after a pause, in which
    /// the jobs behind it get their turn.
    Deferred,
    /// The job no longer exists, and its call is aborted.
    Canceled,
    /// The broker cannot provide the job's model. The job comes back after its timeout, if it still exists.
    Abandoned(BrokerError),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Runs a job. Without a permit, it first waits for one.
pub(super) async fn run(
    worker: Arc<Worker>,
    session: Arc<Session>,
    job: Job,
    mut permit: Option<OwnedSemaphorePermit>,
) {
    // The job may have timed out although it is still running here, for example during a leader change.
    let Some(claim) = worker.claim(&job) else { return };
    let (context, metrics) = (&worker.context, &worker.metrics);
    let mut secrets = context.secrets.resolver(&job.topic.tenant);
    let prepared =
        timeout(PREPARATION_TIME_MAX, prepare(&worker, &session, &job, &mut permit, &mut secrets)).await;
    let result = match prepared.unwrap_or(Err(Stop::Returned(None))) {
        Ok(prepared) => tokio::select! {
            result = attempt(&worker, &job, prepared, &mut secrets) => result.map_err(Stop::Failed),
            never = renew_timeout(&worker, &job) => match never {},
            () = canceled(&worker, &job) => Err(Stop::Canceled),
        },
        Err(stop) => Err(stop),
    };
    // Once the broker has the outcome, it may hand the job out again at once.
    drop(claim);
    let result = match result {
        Ok(result) => Ok(result),
        Err(Stop::Failed(failure)) => Err(failure),
        Err(Stop::Returned(host)) => {
            metrics.deferred.increment();
            return give_back(&worker, &job, host).await;
        }
        Err(Stop::Deferred) => {
            metrics.deferred.increment();
            drop(permit);
            let _ = timeout(2 * ROOM_WAIT_MAX, context.stopped()).await;
            return give_back(&worker, &job, None).await;
        }
        Err(Stop::Canceled) => {
            metrics.abandoned.increment();
            return give_back(&worker, &job, None).await;
        }
        Err(Stop::Abandoned(error)) => return abandon(&worker, &job, "read the input mappings", &error),
    };
    if result.as_ref().is_err_and(|failure| failure.code.as_deref() == Some(NOT_ALLOWED)) {
        metrics.not_allowed.increment();
    }
    let success = result.as_ref().ok().map(CallResult::summary);
    let outcome = Outcome::decide(&job, result, &secrets, &context.environment());
    let reported = match report(&worker, &job, outcome).await {
        Err(error) if matches!(error.status, Some(400 | 413)) => {
            let mut failure = Failure::permanent(format!("The broker refused the result: {error}"));
            if let Some(success) = &success {
                failure = success.fail(failure);
            }
            report(&worker, &job, Outcome::of_failure(&job, failure)).await
        }
        reported => reported,
    };
    if let Err(error) = reported {
        abandon(&worker, &job, "report the outcome", &error);
    }
}

/// A call that can start.
struct Prepared {
    input: Input,
    idempotency_key: String,
    /// It counts the call towards its host.
    permit: OwnedSemaphorePermit,
}

async fn prepare(
    worker: &Worker,
    session: &Session,
    job: &Job,
    permit: &mut Option<OwnedSemaphorePermit>,
    secrets: &mut Resolver,
) -> Result<Prepared, Stop> {
    let is_limited = job.host_key.is_some();
    match job.announcement.ensure(&worker.context, &job.topic.name, is_limited).await {
        _ if is_limited => {}
        Verdict::Refused => {}
        Verdict::Accepted => return Err(Stop::Returned(None)),
        Verdict::Unknown => {
            sleep(ROOM_WAIT_MAX).await;
            return Err(Stop::Returned(None));
        }
    }
    let no_room = || if is_limited { Stop::Returned(None) } else { Stop::Deferred };
    if permit.is_none() {
        let acquired = timeout(ROOM_WAIT_MAX, worker.capacity.clone().acquire_owned()).await;
        *permit = Some(acquired.ok().and_then(Result::ok).ok_or_else(no_room)?);
    }
    job.duration("retryBackoff")?;
    job.duration("jobTimeout")?;
    let cell = session.element(job);
    let load = || async {
        let path = format!("/query/inputs/{}", job.job_key);
        let mappings: Option<Vec<Mapping>> =
            request(worker, Method::GET, &path, None).await.map_err(Stop::Abandoned)?;
        let mappings =
            mappings.ok_or_else(|| Failure::permanent("Invalid input: the input mappings are too large"))?;
        Ok::<_, Stop>(Element::new(&mappings, job.branches()))
    };
    let element = cell.get_or_try_init(load).await?;
    let variables = serde_json::from_str(job.variables.get()).map_err(|error| {
        Failure::permanent(format!("Invalid input: the variables cannot be read: {error}"))
    })?;
    let variables = element.select(variables);
    let key = idempotency::key(job, &variables);
    let input =
        Input::parse(element.prepare(variables, secrets)?, worker.context.config.response_bytes, secrets)?;

    let destination = Destination::of(&input.url).expect("the URL was validated");
    let host = host_key::of(&destination.host.to_string(), destination.port);
    // The broker cannot see the secrets in a URL.
    if job.host_key.as_ref().is_some_and(|assumed| *assumed != host.to_string()) {
        return Err(Stop::Returned(Some(host)));
    }
    let permit = worker.hosts.start(host).await.ok_or_else(no_room)?;
    if worker.context.is_stopping() {
        return Err(no_room());
    }
    Ok(Prepared { input, idempotency_key: key, permit })
}

async fn attempt(
    worker: &Worker,
    job: &Job,
    prepared: Prepared,
    secrets: &mut Resolver,
) -> Result<CallResult, Failure> {
    /// Counts a call until it ends or is aborted.
    struct Running<'a>(&'a Gauge);
    impl Drop for Running<'_> {
        fn drop(&mut self) {
            self.0.add(-1);
        }
    }
    let Prepared { input, idempotency_key: key, permit: _permit } = prepared;
    if let Some(timeout) = job.duration("jobTimeout")? {
        set_timeout(worker, job, timeout.max(REST_JOB_TIMEOUT_MIN)).await;
    }
    let (clock, metrics) = (&worker.context.clock, &worker.metrics);
    let start_ns = clock.monotonic_ns();
    metrics.active.add(1);
    let _running = Running(&metrics.active);
    let result = call(worker, job, input, &key, secrets).await;
    metrics.duration.record(clock.monotonic_ns().saturating_sub(start_ns));
    result
}

/// Returns when the broker no longer has the job.
async fn canceled(worker: &Worker, job: &Job) {
    let path = format!("/query/job/{}", job.job_key);
    loop {
        sleep(CANCELLATION_CHECK_INTERVAL).await;
        match worker.context.broker.json(Method::GET, &path, None, None).await {
            Ok(false) => return,
            // Its topic was deleted.
            Err(BrokerError { status: Some(404), .. }) => return,
            _ => {}
        }
    }
}

/// Frees the permits of a job that is not running. If this fails, its timeout does.
pub(super) async fn give_back(worker: &Worker, job: &Job, host: Option<i64>) {
    let body = json!({"deadline": job.deadline, "hostKey": host.map(|key| key.to_string())});
    if let Err(error) =
        request::<Value>(worker, Method::POST, &format!("/v2/jobs/{}/return", job.job_key), Some(&body)).await
    {
        tracing::debug!(job = %job.job_key, "cannot return a REST connector job: {error}");
    }
}

/// Renews the timeout three times per period, so that one lost renewal does no harm.
async fn renew_timeout(worker: &Worker, job: &Job) -> Infallible {
    let timeout =
        job.duration("jobTimeout").ok().flatten().unwrap_or(REST_JOB_TIMEOUT).max(REST_JOB_TIMEOUT_MIN);
    sleep(timeout.min(REST_JOB_TIMEOUT) / 3).await;
    loop {
        set_timeout(worker, job, timeout).await;
        sleep(timeout.min(REST_JOB_TIMEOUT) / 3).await;
    }
}

/// If this fails, the previous timeout applies.
async fn set_timeout(worker: &Worker, job: &Job, timeout: Duration) {
    let (path, body) =
        (format!("/v2/jobs/{}", job.job_key), json!({"changeset": {"timeout": timeout.as_millis() as u64}}));
    if let Err(error) = worker.context.broker.json::<Value>(Method::PATCH, &path, None, Some(&body)).await {
        tracing::debug!(job = %job.job_key, "cannot update the timeout of a REST connector job: {error}");
    }
}

async fn report(worker: &Worker, job: &Job, outcome: Outcome) -> Result<(), BrokerError> {
    let counter = match outcome {
        Outcome::Complete(_) => &worker.metrics.completed,
        Outcome::Fail { .. } => &worker.metrics.failed,
        Outcome::Throw { .. } => &worker.metrics.thrown,
    };
    let (action, body) = outcome.into_request();
    request::<Value>(worker, Method::POST, &format!("/v2/jobs/{}/{action}", job.job_key), Some(&body))
        .await?;
    counter.increment();
    Ok(())
}

/// Sends a request to the broker, and repeats it after transient errors.
async fn request<T: serde::de::DeserializeOwned>(
    worker: &Worker,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> Result<T, BrokerError> {
    let mut count = 0;
    loop {
        count += 1;
        match worker.context.broker.json(method.clone(), path, None, body).await {
            Err(error) if error.is_transient() && count < BROKER_ATTEMPT_COUNT_MAX => {}
            result => return result,
        }
        sleep(Duration::from_millis(25 << count.min(6))).await;
    }
}

fn abandon(worker: &Worker, job: &Job, action: &str, error: &BrokerError) {
    worker.metrics.abandoned.increment();
    if matches!(error.status, Some(404 | 409)) {
        tracing::debug!(job = %job.job_key, "cannot {action} of a REST connector job that is no longer active: {error}");
    } else if worker.metrics.abandoned.get() < 100 || worker.metrics.abandoned.get().is_multiple_of(100) {
        tracing::warn!(job = %job.job_key, "cannot {action} of a REST connector job; it is repeated after its timeout: {error}");
    }
}
