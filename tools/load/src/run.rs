//! Executes a run, from the connection to the report.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use tidemill_core::platform::process_cpu_ns;
use tokio::task::JoinHandle;

use super::calls::Caller;
use super::deployment::deploy;
use super::history::History;
use super::latency::Latency;
use super::ledger::Ledger;
use super::options::{Connector, LoadOptions, Mode, WorkerMode, Workload};
use super::report::{Report, VerifiedHistory};
use super::rest::RestClient;
use super::steps::Steps;
use super::stop::Stop;
use super::variables::Variables;
use super::verification::{Expected, catch_up, verify};
use super::{LoadError, creator, searches, worker};
use tidemill_checks::linear::Action;

/// The progress line between the load and the searches of `--verify-history`.
pub const VERIFYING: &str = "verifying the history";
/// Maximum time for acknowledged instances to complete after the load.
const DRAIN: Duration = Duration::from_secs(20);
/// The same after an interruption.
const DRAIN_INTERRUPTED: Duration = Duration::from_secs(2);
/// Maximum duration in options: a year.
const SECONDS_MAX: f64 = 365.0 * 86_400.0;

/// State that creators and workers share, within one thread.
#[derive(Default)]
pub(super) struct Shared {
    pub process_definition_key: i64,
    pub create_only: bool,
    /// What makes the idempotency keys of this run unique, if creations have them.
    pub idempotency_prefix: Option<u64>,
    /// Whether the process is the user's, whose last job is unknown.
    is_custom: bool,
    pub is_order: bool,
    pub request_timeout: Duration,
    pub work_time: Duration,
    pub payment_delay: Duration,
    pub stop: Stop,
    pub variables: Variables,
    next_number: Cell<u64>,
    is_warm: Cell<bool>,
    measuring: Cell<bool>,
    completed: Cell<u64>,
    latency: RefCell<Latency>,
    job_latency: RefCell<Latency>,
    step_latency: RefCell<Latency>,
    search_latency: RefCell<Latency>,
    pub steps: RefCell<Steps>,
    last_completed_job: Cell<Option<i64>>,
    /// The number of instances that may still be acknowledged before the run stops.
    remaining_count: Cell<u64>,
    ledger: RefCell<Ledger>,
    history: RefCell<Option<History>>,
}

impl Shared {
    pub fn next_number(&self) -> u64 {
        self.next_number.replace(self.next_number.get() + 1)
    }

    pub fn wrong_result(&self, instance_key: i64, description: &str) {
        self.ledger.borrow_mut().wrong_result(format!("instance {instance_key}: {description}"));
    }

    /// Records the start of an operation. Returns its number for [`Shared::ended`].
    pub fn begun(&self, did: Action, key: i64) -> Option<u64> {
        Some(self.history.borrow_mut().as_mut()?.begin(did, key))
    }

    /// Records the result of an operation, with the key of a created instance.
    pub fn ended(&self, number: Option<u64>, outcome: &Result<Option<i64>, tonic::Status>) {
        if let (Some(history), Some(number)) = (self.history.borrow_mut().as_mut(), number) {
            match outcome {
                Ok(created) => history.end(number, *created, tonic::Code::Ok),
                Err(status) => history.end(number, None, status.code()),
            }
        }
    }

    /// Records the result of a create; `false` after an error.
    pub fn created(&self, outcome: Result<i64, tonic::Status>, due: Instant) -> bool {
        let key = match outcome {
            Ok(key) => key,
            Err(status) => {
                self.failed("create", &status);
                return false;
            }
        };
        let mut ledger = self.ledger.borrow_mut();
        ledger.acknowledged(key);
        if !self.create_only {
            ledger.completed(key);
        }
        self.remaining_count.set(self.remaining_count.get().saturating_sub(1));
        // The orders that are still running at the end may be the slowest ones.
        if self.measuring.get() || (self.is_order && self.is_warm.get()) {
            self.latency.borrow_mut().record(due.elapsed());
        }
        self.completed.set(self.completed.get() + u64::from(self.measuring.get()));
        true
    }

    /// Whether creators have to stop.
    pub fn is_over(&self) -> bool {
        self.stop.is_asked() || self.remaining_count.get() == 0
    }

    pub fn given(&self, job_key: i64, instance_key: i64) {
        self.ledger.borrow_mut().given(job_key);
        if let Some(latency) = self.steps.borrow_mut().end(instance_key).filter(|_| self.measuring.get()) {
            self.step_latency.borrow_mut().record(latency);
        }
    }

    /// The job whose completion was acknowledged last; `None` outside of the measurement.
    pub fn last_completed_job(&self) -> Option<i64> {
        self.last_completed_job.get().filter(|_| self.measuring.get())
    }

    pub fn searched(&self, due: Instant) {
        self.search_latency.borrow_mut().record(due.elapsed());
    }

    /// `instance_key` is given if the job can be the last one of its instance.
    pub fn job_completed(&self, job_key: i64, instance_key: Option<i64>, begin: Instant) {
        let mut ledger = self.ledger.borrow_mut();
        ledger.job_completed(job_key);
        self.last_completed_job.set(Some(job_key));
        if let Some(instance_key) = instance_key.filter(|_| self.create_only)
            && !(self.is_custom && ledger.has_completed(instance_key))
        {
            ledger.completed(instance_key);
        }
        if self.measuring.get() {
            self.job_latency.borrow_mut().record(begin.elapsed());
        }
    }

    pub fn failed(&self, what: &str, status: &tonic::Status) {
        self.ledger.borrow_mut().failed(what, status);
    }
}

fn check(options: &LoadOptions) -> Result<(), LoadError> {
    let is_customized = options.variables.is_some() || options.process_id.is_some();
    if options.workload == Workload::Order && is_customized {
        return Err(LoadError::Option(
            "--workload order cannot be used with --variables or --process-id".into(),
        ));
    }
    let is_time = |seconds: &f64| *seconds > 0.0 && *seconds <= SECONDS_MAX;
    let timed = [options.duration, options.request_timeout, options.job_timeout].iter().all(is_time)
        && (options.warmup == 0.0 || is_time(&options.warmup));
    if timed
        && options.rate > 0.0
        && options.concurrency > 0
        && options.connections > 0
        && options.workers < 1_000
    {
        return Ok(());
    }
    Err(LoadError::Option(
        "the rate, duration, timeouts, concurrency and connections must be greater than 0, times must be less than a \
         year, and there must be fewer than 1000 workers"
            .into(),
    ))
}

/// Executes a run. `progress` receives a line per second. When `interrupted` completes, the run ends early with a
/// report of the results so far.
///
/// # Errors
/// [`LoadError`] when nothing could be measured. Failed requests are part of the report.
pub fn run(
    options: &LoadOptions,
    connector: &dyn Connector,
    progress: &mut dyn FnMut(&str),
    interrupted: impl Future<Output = ()> + 'static,
) -> Result<Report, LoadError> {
    check(options)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| LoadError::Option(format!("cannot start a runtime: {error}")))?;
    tokio::task::LocalSet::new().block_on(&runtime, run_here(options, connector, progress, interrupted))
}

async fn run_here(
    options: &LoadOptions,
    connector: &dyn Connector,
    progress: &mut dyn FnMut(&str),
    interrupted: impl Future<Output = ()> + 'static,
) -> Result<Report, LoadError> {
    // Check the files before the first request.
    let run =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_micros() as u64);
    let variables = match options.workload {
        Workload::Order => Variables::of_orders(run),
        Workload::OneTask => Variables::new(options.variables.as_deref(), run)?,
    };
    let create =
        |path| File::create(path).map(|file| (path, file)).map_err(|error| LoadError::file(path, &error));
    let ledger_file = options.ledger.as_deref().map(create).transpose()?;
    let recorded = options.history.as_deref().map(History::create).transpose()?;
    let rest_client = |address| RestClient::of(address, options.topic.as_deref(), connector);
    let brokers: Vec<_> = options.verify_history.iter().map(rest_client).collect::<Result<_, _>>()?;
    let process = deploy(options, connector).await?;
    let shared = Rc::new(Shared {
        process_definition_key: process.definition_key,
        create_only: options.create_only,
        idempotency_prefix: options.idempotency_keys.then_some(run),
        is_custom: options.bpmn.is_some(),
        is_order: options.workload == Workload::Order,
        request_timeout: Duration::from_secs_f64(options.request_timeout),
        work_time: Duration::from_millis(options.work_ms.into()),
        payment_delay: Duration::from_millis(options.payment_ms.into()),
        variables,
        remaining_count: Cell::new(options.count.unwrap_or(u64::MAX)),
        history: RefCell::new(recorded),
        ..Shared::default()
    });
    let stopping = shared.clone();
    tokio::task::spawn_local(async move {
        interrupted.await;
        stopping.stop.ask();
    });
    let start = Instant::now();
    let creating = begin(&shared, options, connector)?;
    if let Some(client) = options.search.as_ref().map(rest_client).transpose()? {
        tokio::task::spawn_local(searches::run(shared.clone(), client));
    }
    let (seconds, cpu_seconds) = measure(&shared, options, progress).await;
    drain(&shared, || creating.is_finished()).await;
    // Without workers, nothing reports the end of an instance that was only created.
    let awaits_jobs = options.worker_mode != WorkerMode::None || !options.create_only;
    drain(&shared, || !awaits_jobs || shared.ledger.borrow().incomplete() == 0).await;
    // Tasks that still run are ignored from now on.
    let ledger = shared.ledger.take();
    let written = ledger_file.map_or(Ok(()), |(path, mut file)| {
        ledger.write(&mut file).map_err(|error| LoadError::file(path, &error))
    });
    let unwritten = shared
        .history
        .take()
        .map_or(Ok(()), History::finish)
        .and(written)
        .err()
        .map(|error| error.to_string());
    let (mut history, mut history_fault) = (None, None);
    if !brokers.is_empty() {
        let expected = Expected {
            keys: &ledger.completed_keys(),
            definition_key: process.definition_key,
            id_pattern: shared.variables.id_pattern(),
            workload: options.bpmn.is_none().then_some(options.workload),
        };
        match verify_history(&brokers, &expected, start, progress).await {
            Ok(verified) => history = Some(verified),
            Err(fault) => history_fault = Some(format!("the history is incomplete: {fault}")),
        }
    }
    Ok(Report {
        history,
        history_fault,
        seconds,
        completed: shared.completed.get(),
        latency: shared.latency.take(),
        job_latency: shared.job_latency.take(),
        step_latency: shared.step_latency.take(),
        search_latency: shared.search_latency.take(),
        cpu_seconds,
        create_only: options.create_only,
        unwritten,
        foreign_job_types: process.foreign_job_types,
        ledger,
    })
}

async fn verify_history(
    brokers: &[RestClient],
    expected: &Expected<'_>,
    start: Instant,
    progress: &mut dyn FnMut(&str),
) -> Result<VerifiedHistory, String> {
    let load_s = start.elapsed().as_secs_f64();
    catch_up(brokers).await?;
    let stored_s = start.elapsed().as_secs_f64();
    progress(VERIFYING);
    verify(&brokers[0], expected).await?;
    progress(&format!("the history has all {} completed instances", expected.keys.len()));
    Ok(VerifiedHistory {
        catch_up_s: stored_s - load_s,
        stored_per_s: expected.keys.len() as f64 / stored_s,
        verification_s: start.elapsed().as_secs_f64() - stored_s,
    })
}

/// Starts workers and creators. Returns the task of the creators.
fn begin(
    shared: &Rc<Shared>,
    options: &LoadOptions,
    connector: &dyn Connector,
) -> Result<JoinHandle<()>, LoadError> {
    let connect_all = |count: usize| {
        (0..count).map(|number| Caller::connect(options, connector, number)).collect::<Result<_, _>>()
    };
    if options.worker_mode != WorkerMode::None {
        worker::start(shared, connect_all(options.workers)?, options);
    }
    let clients = connect_all(options.connections)?;
    let (shared, most, seconds) = (shared.clone(), options.concurrency, options.warmup + options.duration);
    Ok(match options.mode {
        Mode::Closed => {
            let end = Instant::now() + Duration::from_secs_f64(seconds);
            tokio::task::spawn_local(creator::closed(shared, clients, most, end))
        }
        Mode::Open => tokio::task::spawn_local(creator::open(shared, clients, options.rate, seconds, most)),
    })
}

/// Runs the load. Returns the measured time, and the CPU time of this tool in it, in seconds.
async fn measure(shared: &Shared, options: &LoadOptions, progress: &mut dyn FnMut(&str)) -> (f64, f64) {
    shared.stop.rest(Duration::from_secs_f64(options.warmup)).await;
    shared.is_warm.set(true);
    shared.measuring.set(true);
    let (from, cpu_from) = (Instant::now(), process_cpu_ns());
    while from.elapsed().as_secs_f64() < options.duration && !shared.is_over() {
        let left = options.duration - from.elapsed().as_secs_f64();
        shared.stop.rest(Duration::from_secs_f64(left.clamp(0.0, 1.0))).await;
        if !options.quiet {
            progress(&progress_line(shared, from));
        }
    }
    shared.measuring.set(false);
    (from.elapsed().as_secs_f64(), (process_cpu_ns() - cpu_from) as f64 / 1e9)
}

fn progress_line(shared: &Shared, from: Instant) -> String {
    let (latency, ledger) = (shared.latency.borrow(), shared.ledger.borrow());
    format!(
        "{:5.1} s  {:9.0}/s  p50 {:.2} ms  p99 {:.2} ms  {} errors",
        from.elapsed().as_secs_f64(),
        shared.completed.get() as f64 / from.elapsed().as_secs_f64(),
        latency.quantile_ms(0.5),
        latency.quantile_ms(0.99),
        ledger.error_count()
    )
}

/// Waits until `is_done` or a timeout, which is shorter after an interruption.
async fn drain(shared: &Shared, is_done: impl Fn() -> bool) {
    let begin = Instant::now();
    let time = || if shared.stop.is_asked() { DRAIN_INTERRUPTED } else { DRAIN + shared.payment_delay };
    while !is_done() && begin.elapsed() < time() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
