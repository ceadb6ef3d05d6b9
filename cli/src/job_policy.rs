//! `tidemill job-policy`: limits, pauses and retry settings of job types.

use clap::{Args, Subcommand};
use http::Method;
use serde::Serialize;
use serde_json::Value;

use super::connection::{Connection, in_query};
use super::{CliError, json, output};

const ROUTE: &str = "/v2/job-policies";

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Create or change the policy of a job type
    ///
    /// Settings that you do not specify keep their values, and the value `none` removes one. The command returns when all
    /// partitions enforce the policy. It also applies to jobs that already exist.
    Set(Box<Set>),
    /// List the policies of a topic, with the numbers of active and waiting jobs
    List(Connection),
    /// Remove the policy of a job type
    Remove(JobType),
    /// Stop giving the jobs of a type to workers. Activated jobs continue
    Pause(JobType),
    /// Give the jobs of a paused type to workers again
    Resume(JobType),
}

#[derive(Args, Debug)]
pub struct JobType {
    /// Job type
    #[arg(value_name = "TYPE")]
    job_type: String,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
pub struct Set {
    #[command(flatten)]
    target: JobType,
    #[command(flatten)]
    settings: Settings,
}

// The broker validates the values.
#[derive(Args, Debug, Serialize)]
#[group(required = true, multiple = true)]
#[serde(rename_all = "camelCase")]
struct Settings {
    /// Maximum number of activated jobs, across all partitions and workers
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    concurrency: Option<String>,
    /// Maximum rate of activations, such as 10/s, 600/min or 5/30s
    #[arg(long, value_name = "N/PERIOD")]
    rate: Option<String>,
    /// Number of activations that may happen at once [default: what the rate allows in 100 ms]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    burst: Option<String>,
    /// FEEL expression that gives each job a key, such as =customerId. Keys take turns
    #[arg(long, value_name = "EXPRESSION")]
    key: Option<String>,
    /// Maximum number of activated jobs for each key
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    key_concurrency: Option<String>,
    /// Maximum rate of activations for each key
    #[arg(long, value_name = "N/PERIOD")]
    key_rate: Option<String>,
    /// Number of activations of one key that may happen at once
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    key_burst: Option<String>,
    /// Delay before the first retry of a failed job, such as 500ms or PT30S
    #[arg(long, value_name = "DURATION")]
    retry_backoff: Option<String>,
    /// Factor by which the delay grows with each failure [default: 2]
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    retry_backoff_factor: Option<String>,
    /// Longest delay [default: 100 times the first one]
    #[arg(long, value_name = "DURATION")]
    retry_backoff_max: Option<String>,
    /// Largest random extension of a delay, as a fraction from 0 to 1 [default: 0.2]
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    retry_jitter: Option<String>,
    /// Number of timeouts of a job that raises an incident
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    max_timeouts: Option<String>,
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Set(set) => {
            let Ok(Value::Object(mut changes)) = serde_json::to_value(&set.settings) else {
                unreachable!("it is a struct")
            };
            changes.retain(|_, value| !value.is_null());
            changes.values_mut().filter(|value| **value == "none").for_each(|value| *value = Value::Null);
            set.target.change(Method::PATCH, "", Value::Object(changes).to_string())
        }
        Verb::List(connection) => list(connection),
        Verb::Remove(target) => target.change(Method::DELETE, "", String::new()),
        Verb::Pause(target) => target.change(Method::POST, "/pause", String::new()),
        Verb::Resume(target) => target.change(Method::POST, "/resume", String::new()),
    }
}

impl JobType {
    fn change(&self, method: Method, action: &str, body: String) -> Result<(), CliError> {
        let job_type = &self.job_type;
        if job_type.is_empty() {
            return Err(CliError::invalid("the job type is empty"));
        }
        let policy =
            self.connection.request_json(method, &format!("{ROUTE}/{}{action}", in_query(job_type)), body)?;
        let text = match describe(&policy["settings"]).as_str() {
            "" => format!("{job_type} has no policy"),
            settings => format!("{job_type}: {settings}"),
        };
        output::result(
            if policy.is_null() { serde_json::json!({"type": job_type, "settings": {}}) } else { policy },
            &text,
        );
        Ok(())
    }
}

/// The settings under the names of their flags.
fn describe(settings: &Value) -> String {
    let setting = |(name, value): (&String, &Value)| {
        let words = name
            .chars()
            .flat_map(|letter| letter.is_ascii_uppercase().then_some('-').into_iter().chain([letter]));
        let flag = words.collect::<String>().to_ascii_lowercase();
        if *value == true { flag } else { format!("{flag} {}", output::cell(value)) }
    };
    settings.as_object().into_iter().flatten().map(setting).collect::<Vec<_>>().join(", ")
}

fn list(connection: &Connection) -> Result<(), CliError> {
    let policies = connection.request_json(Method::GET, ROUTE, String::new())?["items"].take();
    if json::is_requested() {
        json::print(policies);
        return Ok(());
    }
    let row = |policy: &Value| {
        let counts = ["active", "held", "ready"].map(|name| output::cell(&policy["jobs"][name]));
        [output::cell(&policy["type"])]
            .into_iter()
            .chain(counts)
            .chain([describe(&policy["settings"])])
            .collect()
    };
    let rows: Vec<Vec<String>> = json::items(&policies).iter().map(row).collect();
    output::table(&["TYPE", "ACTIVE", "WAITING FOR A LIMIT", "WAITING FOR A WORKER", "SETTINGS"], &rows);
    Ok(())
}
