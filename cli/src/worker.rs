//! `tidemill worker`: works on jobs, from a terminal or a script.

use clap::{Args, ValueEnum};
use serde_json::json;
use tidemill_grpc::Client;
use tidemill_grpc::metadata::UNKNOWN_NAME_METADATA;
use tidemill_grpc::proto::gateway::{
    ActivateJobsRequest, ActivatedJob, CompleteJobRequest, FailJobRequest, ThrowErrorRequest,
};

use super::connection::{Connection, block_on, with_hints};
use super::{CliError, output, variables};

/// What to do with each job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Complete it with --variables
    Complete,
    /// Complete it with its own variables
    Echo,
    /// Fail it with --message, and with one retry less
    Fail,
    /// Throw the BPMN error --error-code
    Throw,
}

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Type of the jobs
    #[arg(value_name = "TYPE")]
    job_type: String,
    /// What to do with each job
    #[arg(long, value_enum, default_value = "complete")]
    action: Action,
    /// Variables for completed jobs as a JSON object; @FILE reads it from a file, - from stdin
    #[arg(long, default_value = "{}", value_name = "JSON")]
    variables: String,
    /// Error message of failed jobs
    #[arg(long, default_value = "failed by tidemill worker")]
    message: String,
    /// Delay in milliseconds before a failed job can be activated again
    #[arg(long, default_value_t = 0, value_name = "MS")]
    back_off: i64,
    /// Error code of the thrown BPMN error
    #[arg(long, default_value = "error")]
    error_code: String,
    /// Stop after this number of jobs [default: never]
    #[arg(long, value_name = "N")]
    jobs: Option<u64>,
    /// Name of this worker
    #[arg(long, default_value = "tidemill-worker")]
    name: String,
    /// Seconds until an unfinished job can be activated again
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    timeout: i64,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand. Invalid variables are refused before a job is activated, because that job would stay locked.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let variables = variables::read(&arguments.variables)?;
    block_on(work(arguments, &variables))
}

/// Works until the maximum number of jobs is reached. Fails if the broker refused the outcome of a job.
async fn work(arguments: &Arguments, variables: &str) -> Result<(), CliError> {
    let mut client = arguments.connection.client().await?;
    let mut left = arguments.jobs.unwrap_or(u64::MAX);
    let (mut is_first, mut refused_count) = (true, 0);
    while left > 0 {
        let request = ActivateJobsRequest {
            r#type: arguments.job_type.clone(),
            worker: arguments.name.clone(),
            timeout: arguments.timeout.saturating_mul(1_000),
            max_jobs_to_activate: left.min(32) as i32,
            ..Default::default()
        };
        // Only the first request asks for hints, because a process may be deployed while the worker waits.
        let request = if is_first { with_hints(request) } else { tonic::Request::new(request) };
        let batches =
            client.activate_jobs(request).await.map_err(CliError::refused("cannot activate jobs"))?;
        if is_first && batches.metadata().contains_key(UNKNOWN_NAME_METADATA) {
            let text = format!("no process has jobs of the type '{}'; waiting for some", arguments.job_type);
            output::note(&output::escaped(&text));
        }
        is_first = false;
        let mut batches = batches.into_inner();
        while let Some(batch) = batches.message().await.map_err(CliError::refused("cannot receive jobs"))? {
            for job in batch.jobs {
                left = left.saturating_sub(1);
                refused_count += u64::from(!finish(arguments, variables, &mut client, job).await);
            }
        }
    }
    match refused_count {
        0 => Ok(()),
        count => {
            let text = "the broker gives them out again when their time is over";
            Err(CliError::Other(format!("{count} job(s) were not finished, see above; {text}")))
        }
    }
}

/// Completes, fails or prints a job as requested. Returns `false` if the broker refused that.
async fn finish(arguments: &Arguments, variables: &str, client: &mut Client, job: ActivatedJob) -> bool {
    let variables = match arguments.action {
        Action::Echo => job.variables.clone(),
        _ => variables.to_owned(),
    };
    let done = match arguments.action {
        Action::Complete | Action::Echo => {
            let request = CompleteJobRequest { job_key: job.key, variables, ..Default::default() };
            client.complete_job(request).await.map(|_| "completed")
        }
        Action::Fail => {
            let request = FailJobRequest {
                job_key: job.key,
                retries: (job.retries - 1).max(0),
                error_message: arguments.message.clone(),
                retry_back_off: arguments.back_off,
                ..Default::default()
            };
            client.fail_job(request).await.map(|_| "failed")
        }
        Action::Throw => {
            let request = ThrowErrorRequest {
                job_key: job.key,
                error_code: arguments.error_code.clone(),
                error_message: arguments.message.clone(),
                variables,
            };
            client.throw_error(request).await.map(|_| "threw")
        }
    };
    let is_done = done.is_ok();
    let done = match done {
        Ok(done) => done.to_owned(),
        Err(status) if output::may_be_done(&status) => format!("outcome unknown: {}", status.message()),
        Err(status) => format!("refused: {}", status.message()),
    };
    if arguments.connection.json {
        let line = output::keyed(json!({
            "jobKey": job.key, "processInstanceKey": job.process_instance_key, "elementId": job.element_id,
            "retries": job.retries, "variables": job.variables, "outcome": done,
        }));
        output::line(&line.to_string());
    } else {
        let place = format!("{} of instance {}", job.element_id, job.process_instance_key);
        output::line(&output::escaped(&format!("{done}  job {}  {place}  {}", job.key, job.variables)));
    }
    is_done
}
