//! `tidemill worker`: handles jobs, either with a fixed action or by running a program.

mod program;

pub use program::JOB_VARIABLES;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use tidemill_core::limits::MESSAGE_BYTES_MAX;
use tidemill_grpc::Client;
use tidemill_grpc::metadata::UNKNOWN_NAME_METADATA;
use tidemill_grpc::proto::gateway::{
    ActivateJobsRequest, ActivatedJob, CompleteJobRequest, FailJobRequest, ThrowErrorRequest,
};
use tidemill_model::timer::units::{Milliseconds, Seconds};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tonic::{Code, Status};

use super::connection::{Connection, block_on, with_hints};
use super::error::{may_be_done, without_rejection_prefix};
use super::{CliError, json, output, variables};
use program::{Outcome, Program};

/// Maximum number of jobs per request for a fixed action. A program gets one job at a time, because the timeout of a job
/// starts when it is activated.
const BATCH_SIZE: u64 = 32;
/// A program's job stays locked this much longer than the timeout, so that the failure is reported before another worker
/// can activate the job.
const REPORT_TIME_MS: i64 = 5_000;
/// How long a worker waits for a broker that has become unavailable: to poll, and to report the outcome of a job.
const POLL_OUTAGE_MAX: Duration = Duration::from_secs(600);
const REPORT_OUTAGE_MAX: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The size of a completion request without its variables.
const OTHER_FIELDS_BYTES_MAX: usize = 32;

/// What to do with each job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Complete the job with --variables
    Complete,
    /// Complete the job with its own variables
    Echo,
    /// Fail the job with --message, which uses up one retry
    Fail,
    /// Throw a BPMN error with --error-code
    Throw,
}

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Job type to handle
    #[arg(value_name = "TYPE")]
    job_type: String,
    /// Program to run for each job. It is started directly, not through a shell
    ///
    /// The program gets the job's variables as a JSON object on standard input. If it exits with status 0, the job is
    /// completed with the JSON object on its standard output, which may be empty. Otherwise the job fails, and the end of
    /// the program's standard error becomes the error message.
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["action", "variables", "message", "error_code"])]
    exec: Option<PathBuf>,
    /// Arguments for the program
    #[arg(last = true, value_name = "ARGS", requires = "exec")]
    arguments: Vec<OsString>,
    /// Action to take for each job if no program is given
    #[arg(long, value_enum, default_value = "complete")]
    action: Action,
    /// Variables for `--action complete` and `--action throw`: a JSON object, @FILE, or - for standard input
    #[arg(long, default_value = "{}", value_name = "JSON")]
    variables: String,
    /// Error message for `--action fail` and `--action throw`
    #[arg(long, default_value = "failed by tidemill worker")]
    message: String,
    /// Error code for `--action throw`
    #[arg(long, default_value = "error", value_name = "CODE")]
    error_code: String,
    /// Delay in milliseconds before a failed job is retried
    #[arg(long, default_value_t = 0, value_name = "MS", value_parser = Milliseconds::parse::<i64>)]
    back_off: i64,
    /// Exit after this many jobs [default: no limit]
    #[arg(long, value_name = "N")]
    jobs: Option<u64>,
    /// Worker name that is recorded on activated jobs
    #[arg(long, default_value = "tidemill-worker")]
    name: String,
    /// Job timeout in seconds. After this time, a program is killed and its job fails
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    #[arg(value_parser = |text: &str| Seconds::within::<i64>(text, 1..=i64::MAX))]
    timeout: i64,
    #[command(flatten)]
    connection: Connection,
}

/// How a job is finished.
enum Report {
    Complete { variables: String },
    Fail { message: String },
    Throw { variables: String },
}

/// The signals that stop a worker with a program. The program is in another process group, so it does not get them.
struct StopSignals([Signal; 2]);

impl StopSignals {
    fn new() -> Result<Self, CliError> {
        let listen = |kind| signal(kind).map_err(CliError::failed("cannot handle signals"));
        Ok(Self([listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?]))
    }

    /// Runs a future, unless a signal arrives first.
    async fn unless_stopped<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        let [interrupt, terminate] = &mut self.0;
        tokio::select! {
            biased;
            _ = interrupt.recv() => None,
            _ = terminate.recv() => None,
            result = work => Some(result),
        }
    }
}

/// The retries of one request.
struct Outage {
    time_max: Duration,
    waited: Duration,
}

impl Outage {
    fn new(time_max: Duration) -> Self {
        Self { time_max, waited: Duration::ZERO }
    }

    /// Waits before the next attempt. Returns false if the time is up.
    async fn pause(&mut self, status: &Status) -> bool {
        if self.waited.is_zero() {
            let (reason, seconds) = (status.message(), self.time_max.as_secs());
            output::note(&output::escaped(&format!(
                "the broker is unavailable ({reason}); retrying for {seconds} s"
            )));
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
        self.waited += RETRY_INTERVAL;
        self.waited < self.time_max
    }
}

/// Whether a request has failed because of the connection or a restart.
fn is_interrupted(status: &Status) -> bool {
    may_be_done(status) || matches!(status.code(), Code::Unavailable | Code::Internal)
}

struct Worker<'a> {
    arguments: &'a Arguments,
    client: Client,
    jobs_left: u64,
    has_polled: bool,
    /// The number of jobs whose outcome the broker did not confirm.
    unconfirmed_count: u64,
}

/// Runs the subcommand. The options are checked before any job is activated, because that job would stay locked.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let variables = variables::read(&arguments.variables)?;
    let timeout = Duration::from_secs(arguments.timeout.unsigned_abs());
    let program = arguments
        .exec
        .as_deref()
        .map(|name| Program::find(name, &arguments.arguments, timeout))
        .transpose()?;
    json::start_stream();
    block_on(async {
        let (client, jobs_left) = (arguments.connection.client().await?, arguments.jobs.unwrap_or(u64::MAX));
        let mut worker = Worker { arguments, client, jobs_left, has_polled: false, unconfirmed_count: 0 };
        match &program {
            Some(program) => worker.run_program(program).await?,
            None => worker.run_action(&variables).await?,
        }
        match worker.unconfirmed_count {
            0 => Ok(()),
            count => Err(CliError::Other(format!(
                "the broker did not confirm the outcome of {count} job(s); unfinished jobs are retried after their timeout"
            ))),
        }
    })
}

impl Worker<'_> {
    async fn run_action(&mut self, variables: &str) -> Result<(), CliError> {
        while self.jobs_left > 0 {
            for job in self.activate(BATCH_SIZE, 0).await? {
                let report = match self.arguments.action {
                    Action::Complete => Report::Complete { variables: variables.to_owned() },
                    Action::Echo => Report::Complete { variables: job.variables.clone() },
                    Action::Fail => Report::Fail { message: self.arguments.message.clone() },
                    Action::Throw => Report::Throw { variables: variables.to_owned() },
                };
                let response = self.send(&job, &report).await;
                self.print(&job, &report, response);
            }
        }
        Ok(())
    }

    async fn run_program(&mut self, program: &Program) -> Result<(), CliError> {
        let mut signals = StopSignals::new()?;
        while self.jobs_left > 0 {
            let Some(jobs) = signals.unless_stopped(self.activate(1, REPORT_TIME_MS)).await else { break };
            for job in jobs? {
                let mut report = match signals.unless_stopped(program.run(&job)).await {
                    Some(Ok(Outcome::Succeeded(variables))) => Report::Complete { variables },
                    Some(Ok(Outcome::Failed(message))) => Report::Fail { message },
                    Some(Err(error)) => return self.release(&job, &error.to_string()).await.and(Err(error)),
                    None => return self.release(&job, "the worker was stopped").await,
                };
                let mut response = self.send(&job, &report).await;
                // Otherwise the job would time out, and the program would produce the same result forever.
                if let (Report::Complete { variables }, Err(status)) = (&report, &response)
                    && is_invalid_result(variables, status)
                {
                    let reason = without_rejection_prefix(status.message());
                    report = Report::Fail {
                        message: format!("the broker rejected the result variables: {reason}"),
                    };
                    response = self.send(&job, &report).await;
                }
                self.print(&job, &report, response);
            }
        }
        Ok(())
    }

    /// Polls for jobs, and outlasts a restart of the broker. The result is empty if the long poll times out.
    async fn activate(&mut self, count_max: u64, extra_time_ms: i64) -> Result<Vec<ActivatedJob>, CliError> {
        let mut outage = Outage::new(POLL_OUTAGE_MAX);
        loop {
            match self.poll(count_max, extra_time_ms).await {
                Ok(jobs) => return Ok(jobs),
                // Before the first response, such an error more likely means a wrong address.
                Err(status) if self.has_polled && is_interrupted(&status) && outage.pause(&status).await => {}
                Err(status) => return Err(CliError::refused("cannot activate jobs")(status)),
            }
        }
    }

    async fn poll(&mut self, count_max: u64, extra_time_ms: i64) -> Result<Vec<ActivatedJob>, Status> {
        let job_type = &self.arguments.job_type;
        let request = ActivateJobsRequest {
            r#type: job_type.clone(),
            worker: self.arguments.name.clone(),
            timeout: self.arguments.timeout.saturating_mul(1_000).saturating_add(extra_time_ms),
            max_jobs_to_activate: self.jobs_left.min(count_max) as i32,
            ..Default::default()
        };
        // Only the first request asks for hints, because a process may be deployed while the worker waits.
        let request = if self.has_polled { tonic::Request::new(request) } else { with_hints(request) };
        let response = self.client.activate_jobs(request).await?;
        self.has_polled = true;
        if response.metadata().contains_key(UNKNOWN_NAME_METADATA) {
            output::note(&output::escaped(&format!(
                "no deployed process uses the job type '{job_type}'; waiting anyway"
            )));
        }
        let (mut batches, mut jobs) = (response.into_inner(), Vec::new());
        loop {
            match batches.message().await {
                Ok(Some(batch)) => jobs.extend(batch.jobs),
                Err(status) if jobs.is_empty() => return Err(status),
                // The jobs received so far are locked, so they are handled. The next poll reports a lasting error.
                Ok(None) | Err(_) => break,
            }
        }
        self.jobs_left = self.jobs_left.saturating_sub(jobs.len() as u64);
        Ok(jobs)
    }

    /// Repeats the request while the broker is unavailable. If an earlier attempt has succeeded, the broker refuses it.
    async fn send(&mut self, job: &ActivatedJob, report: &Report) -> Result<(), Status> {
        let mut outage = Outage::new(REPORT_OUTAGE_MAX);
        loop {
            match self.send_once(job, report).await {
                Err(status) if status.code() == Code::Unavailable && outage.pause(&status).await => {}
                result => return result,
            }
        }
    }

    async fn send_once(&mut self, job: &ActivatedJob, report: &Report) -> Result<(), Status> {
        let (job_key, arguments) = (job.key, self.arguments);
        match report {
            Report::Complete { variables } => {
                let request =
                    CompleteJobRequest { job_key, variables: variables.clone(), ..Default::default() };
                self.client.complete_job(request).await.map(drop)
            }
            Report::Fail { message } => {
                let request = FailJobRequest {
                    job_key,
                    retries: (job.retries - 1).max(0),
                    error_message: message.clone(),
                    retry_back_off: arguments.back_off,
                    ..Default::default()
                };
                self.client.fail_job(request).await.map(drop)
            }
            Report::Throw { variables } => {
                let request = ThrowErrorRequest {
                    job_key,
                    error_code: arguments.error_code.clone(),
                    error_message: arguments.message.clone(),
                    variables: variables.clone(),
                    ..Default::default()
                };
                self.client.throw_error(request).await.map(drop)
            }
        }
    }

    /// Makes a job available to other workers without using up a retry.
    async fn release(&mut self, job: &ActivatedJob, reason: &str) -> Result<(), CliError> {
        let error_message = reason.to_owned();
        let request =
            FailJobRequest { job_key: job.key, retries: job.retries, error_message, ..Default::default() };
        let failed = CliError::not_done(format!("cannot release job {}", job.key));
        let response =
            tokio::time::timeout(Duration::from_millis(REPORT_TIME_MS as u64), self.client.fail_job(request));
        response
            .await
            .unwrap_or_else(|_| Err(Status::deadline_exceeded("the request timed out")))
            .map_err(failed)?;
        output::note(&format!("released job {} for other workers", job.key));
        Ok(())
    }

    fn print(&mut self, job: &ActivatedJob, report: &Report, response: Result<(), Status>) {
        self.unconfirmed_count += u64::from(response.is_err());
        let (outcome, word, message) = match (&response, report) {
            (Ok(()), Report::Complete { .. }) => ("COMPLETED", "completed".to_owned(), None),
            (Ok(()), Report::Fail { message }) => ("FAILED", "failed".to_owned(), Some(&**message)),
            (Ok(()), Report::Throw { .. }) => {
                ("ERROR_THROWN", "threw".to_owned(), Some(&*self.arguments.message))
            }
            (Err(status), _) if may_be_done(status) => {
                ("UNKNOWN", format!("outcome unknown: {}", status.message()), Some(status.message()))
            }
            (Err(status), _) => {
                ("REJECTED", format!("refused: {}", status.message()), Some(status.message()))
            }
        };
        if json::is_requested() {
            let variables = serde_json::from_str(&job.variables).unwrap_or(Value::Null);
            json::print_event(json!({
                "jobKey": job.key, "processInstanceKey": job.process_instance_key, "elementId": job.element_id,
                "retries": job.retries, "variables": variables, "outcome": outcome, "errorMessage": message,
            }));
        } else {
            let detail = match (report, &response) {
                (Report::Fail { message }, Ok(())) => message,
                _ => &job.variables,
            };
            let location = format!("{} of instance {}", job.element_id, job.process_instance_key);
            output::line(&output::escaped(&format!("{word}  job {}  {location}  {detail}", job.key)));
        }
    }
}

/// Whether the broker will never accept these result variables. RESOURCE_EXHAUSTED usually means backpressure, but it also
/// reports a request that exceeds the size limit.
fn is_invalid_result(variables: &str, status: &Status) -> bool {
    let is_too_large = variables.len() + OTHER_FIELDS_BYTES_MAX > MESSAGE_BYTES_MAX;
    status.code() == Code::InvalidArgument || (status.code() == Code::ResourceExhausted && is_too_large)
}
