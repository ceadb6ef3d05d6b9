//! Activates the jobs of each topic, up to the concurrency limit.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use tidemill_core::background::locked;
use tidemill_core::histogram::Histogram;
use tidemill_core::metrics::{Counter, Gauge, Registry};
use tidemill_model::input_branches::REST_JOB_TYPE;
use tidemill_outbound::BodyBudget;
use tidemill_outbound::limits::DESTINATION_LARGE_BODY_COUNT_MAX;
use tidemill_secrets::CONNECTOR_WORKER;
use tokio::sync::{OnceCell, RwLock, Semaphore};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use super::auth::TokenCache;
use super::client_tls::TlsCache;
use super::element::Element;
use super::host_limit::{Announcement, HostCalls};
use super::input::VARIABLES;
use super::job::{self, Job};
use crate::limits::{
    CACHED_ELEMENT_COUNT_MAX, REST_ACTIVATION_COUNT_MAX, REST_JOB_TIMEOUT, REST_POLL_COUNT_MAX,
};
use crate::{BrokerError, Context, Topic};

/// How long an activation waits for jobs. It is below the idle timeouts of common proxies.
const LONG_POLL_MS: u64 = 30_000;
/// How often new topics are looked for.
const TOPIC_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a failed activation.
const ERROR_PAUSE: Duration = Duration::from_millis(250);
/// Failures are logged once this many have occurred in a row. Fewer are normal during startup and leader changes.
const QUIET_ERROR_COUNT: u64 = 8;

pub(super) struct Metrics {
    pub(super) completed: Counter,
    pub(super) failed: Counter,
    pub(super) thrown: Counter,
    pub(super) deferred: Counter,
    pub(super) abandoned: Counter,
    pub(super) not_allowed: Counter,
    pub(super) active: Gauge,
    pub(super) duration: Arc<Histogram>,
}

impl Metrics {
    fn register(registry: &Registry) -> Self {
        let jobs = |outcome| {
            let help = "Jobs that the REST connector has handled, by outcome.";
            registry.counter("tidemill_connector_rest_jobs_total", help, &[("outcome", outcome)])
        };
        Self {
            completed: jobs("completed"),
            failed: jobs("failed"),
            thrown: jobs("bpmn_error"),
            deferred: jobs("deferred"),
            abandoned: jobs("abandoned"),
            not_allowed: registry.counter(
                "tidemill_connector_rest_not_allowed_total",
                "Calls that were refused because their destination is not allowed.",
                &[],
            ),
            active: registry.gauge(
                "tidemill_connector_rest_calls",
                "Calls of the REST connector in progress.",
                &[],
            ),
            duration: registry.histogram(
                "tidemill_connector_rest_call_seconds",
                "Duration of REST connector calls.",
                &[],
            ),
        }
    }
}

/// The state that all jobs share.
pub(super) struct Worker {
    pub(super) context: Arc<Context>,
    /// One permit per job in progress.
    pub(super) capacity: Arc<Semaphore>,
    /// One permit per request that contains documents.
    pub(super) uploads: BodyBudget,
    pub(super) hosts: HostCalls,
    /// Each job holds it for reading, so that a shutdown can wait for all of them.
    jobs: Arc<RwLock<()>>,
    pub(super) tokens: TokenCache,
    pub(super) tls: TlsCache,
    pub(super) metrics: Metrics,
    /// The IDs of the jobs whose calls are being prepared or made.
    claimed: Mutex<HashSet<String>>,
}

/// Marks a job as running in this process.
pub(super) struct Claim<'a>(&'a Worker, String);

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        locked(&self.0.claimed).remove(&self.1);
    }
}

impl Worker {
    /// Returns `None` if the job is already running.
    pub(super) fn claim(&self, job: &Job) -> Option<Claim<'_>> {
        let is_new = locked(&self.claimed).insert(job.id());
        is_new.then(|| Claim(self, job.id()))
    }
}

/// A process definition key, an element id, and the branches that its input mappings have taken.
type ElementKey = (String, String, String);

/// The cache for an uninterrupted series of activations. After an error, the broker may have been restored or replaced, so
/// that the same keys refer to other models.
#[derive(Default)]
pub(super) struct Session(Mutex<HashMap<ElementKey, Arc<OnceCell<Element>>>>);

impl Session {
    pub(super) fn element(&self, job: &Job) -> Arc<OnceCell<Element>> {
        let mut elements = locked(&self.0);
        if elements.len() >= CACHED_ELEMENT_COUNT_MAX {
            elements.clear();
        }
        elements
            .entry((job.process_definition_key.clone(), job.element_id.clone(), job.branches().to_owned()))
            .or_default()
            .clone()
    }
}

/// Logs a series of failures at growing intervals, and its end.
#[derive(Default)]
struct ErrorLog(u64);

impl ErrorLog {
    fn failed(&mut self, action: &str, error: &BrokerError) {
        self.0 += 1;
        if self.0 >= QUIET_ERROR_COUNT && self.0.is_power_of_two() {
            tracing::warn!(
                attempts = self.0,
                "the REST connector cannot {action}, and keeps trying: {error}"
            );
        }
    }

    fn succeeded(&mut self, action: &str) {
        if std::mem::take(&mut self.0) >= QUIET_ERROR_COUNT {
            tracing::info!("the REST connector can {action} again");
        }
    }
}

/// Runs the connector until a shutdown has started and its jobs have ended.
pub(crate) async fn run(context: Arc<Context>) {
    let worker = Arc::new(Worker {
        capacity: Arc::new(Semaphore::new(context.config.concurrency)),
        uploads: BodyBudget::new(DESTINATION_LARGE_BODY_COUNT_MAX),
        hosts: HostCalls::new(context.config.host_concurrency),
        jobs: Arc::default(),
        tokens: TokenCache::default(),
        tls: TlsCache::default(),
        metrics: Metrics::register(&context.registry),
        claimed: Mutex::default(),
        context: context.clone(),
    });
    tokio::select! {
        () = follow_topics(&worker) => {}
        () = context.stopped() => {}
    }
    drop(worker.jobs.write().await);
}

/// Runs one task per topic.
async fn follow_topics(worker: &Arc<Worker>) {
    let (mut tasks, mut running, mut errors) =
        (JoinSet::new(), HashMap::<Topic, AbortHandle>::new(), ErrorLog::default());
    loop {
        match worker.context.broker.topics().await {
            Err(error) => errors.failed("list the topics", &error),
            Ok(topics) => {
                errors.succeeded("list the topics");
                running.extract_if(|topic, _| !topics.contains(topic)).for_each(|(_, task)| task.abort());
                for topic in topics {
                    let serve =
                        |topic: &Topic| tasks.spawn(serve_topic(worker.clone(), Arc::new(topic.clone())));
                    running.entry(topic).or_insert_with_key(serve);
                }
                while tasks.try_join_next().is_some() {}
            }
        }
        sleep(TOPIC_INTERVAL).await;
    }
}

fn poll_count(topic: &Topic) -> usize {
    topic.partitions.len().clamp(1, REST_POLL_COUNT_MAX)
}

/// An activation waits for a commit of one partition at a time, so several of them run concurrently.
async fn serve_topic(worker: Arc<Worker>, topic: Arc<Topic>) {
    let announcement = Arc::<Announcement>::default();
    keep_polling(worker.clone(), topic.clone(), announcement.clone(), Until::FirstJob).await;
    let polls: JoinSet<()> = (0..poll_count(&topic))
        .map(|_| keep_polling(worker.clone(), topic.clone(), announcement.clone(), Until::Stop))
        .collect();
    polls.join_all().await;
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Until {
    /// The first job causes the announcement, which replaces the limit that the job was activated under. Only a job that is
    /// returned before that gets its share of a rate back, so no other is activated meanwhile.
    FirstJob,
    Stop,
}

async fn keep_polling(worker: Arc<Worker>, topic: Arc<Topic>, announcement: Arc<Announcement>, until: Until) {
    let (action, mut errors) = (format!("activate jobs in the topic '{}'", topic.name), ErrorLog::default());
    while let Err(error) = activate(&worker, &topic, &announcement, until, || errors.succeeded(&action)).await
    {
        errors.failed(&action, &error);
        sleep(ERROR_PAUSE).await;
    }
}

/// Activates and starts jobs until a request fails.
async fn activate(
    worker: &Arc<Worker>,
    topic: &Arc<Topic>,
    announcement: &Arc<Announcement>,
    until: Until,
    mut on_success: impl FnMut(),
) -> Result<(), BrokerError> {
    #[derive(Deserialize)]
    struct Activated {
        jobs: Vec<Job>,
    }
    let broker = &worker.context.broker;
    let read_cluster_id = || async {
        let topology: Value = broker.json(Method::GET, "/v2/topology", Some(&topic.name), None).await?;
        Ok::<_, BrokerError>(Arc::<str>::from(topology["clusterId"].as_str().unwrap_or_default()))
    };
    let mut cluster_id = read_cluster_id().await?;
    let session = Arc::new(Session::default());
    loop {
        // A waiting activation reserves no permits, or idle topics would hold all of them.
        drop(worker.capacity.acquire().await);
        let share = if until == Until::FirstJob {
            1
        } else {
            worker.capacity.available_permits() / poll_count(topic)
        };
        let request = json!({
            "type": REST_JOB_TYPE,
            "worker": CONNECTOR_WORKER,
            "timeout": REST_JOB_TIMEOUT.as_millis() as u64,
            "maxJobsToActivate": share.clamp(1, REST_ACTIVATION_COUNT_MAX),
            "fetchVariable": VARIABLES,
            "requestTimeout": LONG_POLL_MS,
        });
        let Activated { jobs } =
            broker.json(Method::POST, "/v2/jobs/activation", Some(&topic.name), Some(&request)).await?;
        on_success();
        // A new broker has no cluster ID until it has founded or joined a cluster.
        if cluster_id.is_empty() && !jobs.is_empty() {
            cluster_id = read_cluster_id().await?;
        }
        let is_last = until == Until::FirstJob && !jobs.is_empty();
        for mut job in jobs {
            (job.topic, job.cluster_id) = (topic.clone(), cluster_id.clone());
            if is_last && job.host_key.is_none() {
                job::give_back(worker, &job, None).await;
                announcement.ensure(&worker.context, &topic.name, false).await;
                continue;
            }
            job.announcement = announcement.clone();
            let (permit, guard) =
                (worker.capacity.clone().try_acquire_owned().ok(), worker.jobs.clone().try_read_owned());
            let run = job::run(worker.clone(), session.clone(), job, permit);
            tokio::spawn(async move {
                run.await;
                drop(guard);
            });
        }
        if is_last {
            return Ok(());
        }
    }
}
