//! `tidemill job-policy` and `tidemill job-limit`: the limits, pauses and retry settings of job types and services.

use clap::{Args, Subcommand};
use http::Method;
use serde::Serialize;
use serde_json::{Value, json};
use tidemill_api::operations::TopicList;
use tidemill_api::workflow::{
    JobCounts, JobLimit, JobLimitList, JobPolicy, JobPolicyList, JobPolicySettings,
};

use super::connection::{Connection, in_query};
use super::{CliError, json, output};

const POLICIES: &str = "/v2/job-policies";
const LIMITS: &str = "/v2/job-limits";
/// The number of unchanged topics that a result names.
const NAMED_TOPIC_COUNT_MAX: usize = 10;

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
    /// Change the policy in each of your topics
    #[arg(long)]
    all_topics: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Subcommands for named limits.
#[derive(Subcommand, Debug)]
pub enum LimitVerb {
    /// Create or change a named limit
    ///
    /// It applies to the REST connector's calls to its hosts, and to the job types whose policies name it with --limit. Settings
    /// that you do not specify keep their values, and the value `none` removes one.
    Set(Box<SetLimit>),
    /// List the named limits, with their job types and the numbers of active and waiting jobs
    List(Connection),
    /// Remove a named limit that no policy uses
    Remove(LimitName),
    /// Stop giving the jobs of a named limit to workers. Activated jobs continue
    Pause(LimitName),
    /// Give the jobs of a paused limit to workers again
    Resume(LimitName),
}

#[derive(Args, Debug)]
pub struct LimitName {
    /// Name of the limit
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
pub struct SetLimit {
    #[command(flatten)]
    target: LimitName,
    #[command(flatten)]
    settings: LimitSettings,
}

#[derive(Args, Debug, Serialize)]
#[group(required = true, multiple = true)]
struct LimitSettings {
    /// Maximum number of activated jobs, across all its job types, topics and hosts
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    concurrency: Option<String>,
    /// Maximum rate of activations, such as 10/s, 600/min or 5/30s
    #[arg(long, value_name = "N/PERIOD")]
    rate: Option<String>,
    /// Number of activations that may happen at once [default: what the rate allows in a second]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    burst: Option<String>,
    /// Hosts whose REST connector calls count towards the limit, such as api.example.com or api.example.com:8443
    #[arg(long, value_name = "HOST,...")]
    hosts: Option<String>,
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
    /// Number of activations that may happen at once [default: what the rate allows in a second]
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
    /// Named limit that the jobs also count towards; see `tidemill job-limit`
    #[arg(long, value_name = "NAME")]
    limit: Option<String>,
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

/// The body of a request that changes the specified settings.
fn changes(settings: &impl Serialize) -> String {
    let Ok(Value::Object(mut changes)) = serde_json::to_value(settings) else {
        unreachable!("it is a struct")
    };
    changes.retain(|_, value| !value.is_null());
    changes.values_mut().filter(|value| **value == "none").for_each(|value| *value = Value::Null);
    Value::Object(changes).to_string()
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Set(set) => set.target.change(&Method::PATCH, "", &changes(&set.settings)),
        Verb::List(connection) => list(connection),
        Verb::Remove(target) => target.change(&Method::DELETE, "", ""),
        Verb::Pause(target) => target.change(&Method::POST, "/pause", ""),
        Verb::Resume(target) => target.change(&Method::POST, "/resume", ""),
    }
}

/// Runs the subcommand for named limits.
pub fn run_limit(verb: &LimitVerb) -> Result<(), CliError> {
    match verb {
        LimitVerb::Set(set) => set.target.change(Method::PATCH, "", changes(&set.settings)),
        LimitVerb::List(connection) => list_limits(connection),
        LimitVerb::Remove(target) => target.change(Method::DELETE, "", String::new()),
        LimitVerb::Pause(target) => target.change(Method::POST, "/pause", String::new()),
        LimitVerb::Resume(target) => target.change(Method::POST, "/resume", String::new()),
    }
}

impl JobType {
    fn change(&self, method: &Method, action: &str, body: &str) -> Result<(), CliError> {
        let job_type = &self.job_type;
        if job_type.is_empty() {
            return Err(CliError::invalid("the job type is empty"));
        }
        // A caller who may not list the topics can still change one.
        let listing: TopicList = self
            .connection
            .get_json("/topics")
            .or_else(|error| if self.all_topics { Err(error) } else { Ok(TopicList::default()) })?;
        let all = Vec::from_iter(listing.topics.iter().map(|it| it.name.as_str()));
        let own = self.connection.topic.as_deref().or((all.len() == 1).then(|| all[0])).unwrap_or("default");
        let (mut results, mut lines) = (Vec::new(), Vec::new());
        for topic in if self.all_topics { &all[..] } else { std::slice::from_ref(&own) } {
            let mut connection = self.connection.clone();
            connection.topic = if self.all_topics { Some((*topic).to_owned()) } else { connection.topic };
            let path = format!("{POLICIES}/{}{action}", in_query(job_type));
            let is_optional = self.all_topics && (method == Method::DELETE || action == "/resume");
            if is_optional && !has_policy(&connection, job_type)? {
                continue;
            }
            let policy: Option<JobPolicy> =
                connection.request_json(method.clone(), &path, body.to_owned()).inspect_err(|_| {
                    lines.iter().for_each(|line: &String| output::note(line));
                })?;
            let policy =
                policy.unwrap_or_else(|| JobPolicy { r#type: job_type.clone(), ..JobPolicy::default() });
            lines.push(match describe(&policy.settings).as_str() {
                "" => format!("{job_type} has no policy"),
                settings => format!("{job_type}: {settings}"),
            });
            lines.push(format!(
                "  Topic {topic}{}",
                policy.jobs.iter().map(|it| describe_jobs(it.active, it.held + it.ready)).collect::<String>()
            ));
            lines.extend(
                remarks(policy.jobs.as_ref(), &policy.pending_partitions).map(|remark| format!("  {remark}")),
            );
            let mut result = json!(policy);
            if self.all_topics {
                result["topic"] = (*topic).into();
            }
            results.push(result);
        }
        let others = Vec::from_iter(all.iter().copied().filter(|it| !self.all_topics && *it != own));
        if !others.is_empty() {
            let more = if others.len() > NAMED_TOPIC_COUNT_MAX { " and more" } else { "" };
            let names = others[..others.len().min(NAMED_TOPIC_COUNT_MAX)].join(", ");
            lines.push(format!("  Not changed in the topics {names}{more}; use --topic or --all-topics"));
        }
        if results.is_empty() {
            lines.push(format!("{job_type} has no policy in any topic"));
        }
        output::result_lines(if self.all_topics { results.into() } else { results.remove(0) }, &lines);
        Ok(())
    }
}

fn has_policy(connection: &Connection, job_type: &str) -> Result<bool, CliError> {
    let policies: JobPolicyList = connection.request_json(Method::GET, POLICIES, String::new())?;
    Ok(policies.items.iter().any(|it| it.r#type == job_type))
}

fn describe_jobs(active: Option<i64>, waiting: i64) -> String {
    let active = active.map_or(String::new(), |active| format!("{active} active and "));
    format!(": {active}{waiting} waiting jobs")
}

/// The conditions of a policy or a named limit that need attention.
fn remarks(jobs: Option<&JobCounts>, pending: &[u32]) -> impl Iterator<Item = String> {
    let pending = Vec::from_iter(pending.iter().map(u32::to_string)).join(", ");
    let remarks = [
        jobs.and_then(|it| {
            Some(format!(
                "{} jobs are held until their key is valid. {}",
                it.invalid_keys?,
                output::cell(&it.key_error)
            ))
        }),
        jobs.and_then(|it| {
            Some(format!("{} waiting jobs share one key, because theirs is null", it.null_keys?))
        }),
        (!pending.is_empty())
            .then(|| format!("These partitions get the change when they are available again: {pending}")),
    ];
    remarks.into_iter().flatten()
}

impl LimitName {
    fn change(&self, method: Method, action: &str, body: String) -> Result<(), CliError> {
        let name = &self.name;
        if name.is_empty() {
            return Err(CliError::invalid("the name is empty"));
        }
        let limit: Option<JobLimit> =
            self.connection.request_json(method, &format!("{LIMITS}/{}{action}", in_query(name)), body)?;
        let data = limit.as_ref().map_or_else(|| json!({"name": name, "settings": {}}), |limit| json!(limit));
        let limit = limit.unwrap_or_default();
        let jobs = String::from_iter(limit.jobs.iter().map(|it| describe_jobs(Some(it.active), it.waiting)));
        let mut lines = match (describe(&limit.settings), job_types(&limit)) {
            (settings, _) if settings.is_empty() => vec![format!("The limit {name} is removed")],
            (settings, types) if types.is_empty() => {
                vec![format!("{name}: {settings}"), "  No job type has used it yet".to_owned()]
            }
            (settings, types) => vec![format!("{name}: {settings}"), format!("  {types}{jobs}")],
        };
        lines.extend(remarks(None, &limit.pending_partitions).map(|remark| format!("  {remark}")));
        output::result_lines(data, &lines);
        Ok(())
    }
}

fn job_types(limit: &JobLimit) -> String {
    Vec::from_iter(limit.job_types.iter().map(|it| format!("{} in {}", it.r#type, it.topic))).join(", ")
}

fn list_limits(connection: &Connection) -> Result<(), CliError> {
    let JobLimitList { items } = connection.request_json(Method::GET, LIMITS, String::new())?;
    if json::is_requested() {
        json::print(json!(items));
    } else {
        output::table_of!(&items, |it| "NAME": it.name, "ACTIVE": it.jobs.as_ref().map(|jobs| jobs.active),
            "WAITING": it.jobs.as_ref().map(|jobs| jobs.waiting), "SETTINGS": describe(&it.settings), "JOB TYPES": job_types(it));
    }
    Ok(())
}

/// The settings under the names of their flags.
fn describe(settings: &JobPolicySettings) -> String {
    let setting = |(name, value): (&String, &Value)| {
        let words = name
            .chars()
            .flat_map(|letter| letter.is_ascii_uppercase().then_some('-').into_iter().chain([letter]));
        let flag = words.collect::<String>().to_ascii_lowercase();
        if *value == true { flag } else { format!("{flag} {}", output::cell(value)) }
    };
    settings.0.iter().map(setting).collect::<Vec<_>>().join(", ")
}

fn list(connection: &Connection) -> Result<(), CliError> {
    let JobPolicyList { items } = connection.request_json(Method::GET, POLICIES, String::new())?;
    if json::is_requested() {
        json::print(json!(items));
        return Ok(());
    }
    output::table_of!(items.iter().map(|it| (it, it.jobs.as_ref())), |(it, jobs)| "TYPE": it.r#type,
        "ACTIVE": jobs.map(|it| it.active), "WAITING FOR A LIMIT": jobs.map(|it| it.held),
        "WAITING FOR A WORKER": jobs.map(|it| it.ready), "SETTINGS": describe(&it.settings));
    for JobPolicy { r#type: name, jobs, .. } in &items {
        remarks(jobs.as_ref(), &[])
            .for_each(|remark| output::result(Value::Null, &format!("{name}: {remark}")));
    }
    Ok(())
}
