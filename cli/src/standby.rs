//! `tidemill standby`: shows the lag of a standby cluster, and promotes it.

use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use http::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidemill_backup::standby::{
    Layout, Member, PRIMARY_SILENCE_MS, Phase, Plan, Promotion, RecoveryPoint, Status, common_point,
};
use tidemill_backup::{restore_token, time_text};
use tidemill_core::address::BrokerAddress;
use tidemill_model::timer::units::Seconds;
use tonic::Code;

use crate::connection::Connection;
use crate::login::Login;
use crate::{CliError, json, output};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The minimum time between two progress reports with the same phases.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// A check may read from the backup store, whose requests are retried for a minute.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a promotion waits for the brokers to confirm that the primary has stopped.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_millis(2 * PRIMARY_SILENCE_MS as u64);
const RESUME: &str = "run the same command again to complete the promotion";

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Show the lag and the problems of the standby brokers
    ///
    /// The command fails if a broker is unavailable, reports a problem, or cannot be promoted yet.
    Status(Brokers),
    /// Turn the standby into a running cluster, at the latest state that all of its brokers have
    ///
    /// The command is refused unless the brokers can confirm that the primary has stopped archiving its log. It does not stop
    /// the primary. If it is interrupted, run it again. A promotion cannot be undone.
    Promote(Promote),
}

#[derive(Args, Debug)]
pub struct Brokers {
    /// HTTP addresses of all standby brokers, separated by commas. Use https:// for TLS
    #[arg(
        long,
        env = "TIDEMILL_STANDBY_BROKERS",
        value_name = "ADDRESSES",
        value_delimiter = ',',
        default_value = "127.0.0.1:9600",
        value_parser = BrokerAddress::parse_http
    )]
    brokers: Vec<BrokerAddress>,
    #[command(flatten)]
    login: Login,
}

#[derive(Args, Debug)]
pub struct Promote {
    /// Show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Promote even if the primary may still be running, or the store is unreachable or may have later data
    #[arg(long)]
    force: bool,
    /// Stop waiting for the promoted cluster after this many seconds. The promotion continues
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, value_parser = Seconds::parse::<u64>)]
    wait: u64,
    #[command(flatten)]
    brokers: Brokers,
}

/// A standby broker behind its HTTP address.
struct Remote {
    address: BrokerAddress,
    connection: Connection,
}

impl Brokers {
    fn members(&self) -> Vec<Remote> {
        let remote = |address: &BrokerAddress| Remote {
            address: address.clone(),
            connection: Connection::new(address.clone(), address.clone(), self.login.clone()),
        };
        self.brokers.iter().map(remote).collect()
    }
}

impl Remote {
    fn call<T: DeserializeOwned>(&self, method: Method, path: &str, body: String) -> Result<T, CliError> {
        let address = &self.address;
        self.connection.request_within(method, path, body, REQUEST_TIMEOUT).map_err(|error| match error {
            CliError::Answered { status: 404, .. } => {
                Self::refusal(format!("the broker at {address} is not a standby"))
            }
            CliError::Answered { status: 409, text, .. } => Self::refusal(format!("{address}: {text}")),
            CliError::Answered { .. } | CliError::Other(_) => error.context(&address.to_string()),
            error => error,
        })
    }
}

impl Member for Remote {
    type Error = CliError;

    fn refusal(reason: String) -> CliError {
        CliError::Coded(Code::FailedPrecondition, reason)
    }

    fn status(&mut self) -> Result<Status, CliError> {
        self.call(Method::GET, "/standby", String::new())
    }

    fn check(&mut self, point: RecoveryPoint) -> Result<Layout, CliError> {
        self.call(Method::POST, "/standby/check", json!(point).to_string())
    }

    fn accept(&mut self, promotion: &Promotion) -> Result<(), CliError> {
        self.call(Method::PUT, "/standby/promotion", json!(promotion).to_string())
    }
}

/// Rounds up, because the lag is an upper bound.
fn seconds(ms: i64) -> String {
    format!("{} s", (ms.max(0) + 999) / 1000)
}

fn phase_text(status: &Status) -> String {
    let mib = |bytes: u64| bytes.div_ceil(1 << 20);
    let name = output::cell(&json!(status.phase));
    match status.phase {
        Phase::Restoring => format!("{name} ({} MiB read)", mib(status.restored_bytes)),
        _ if status.pending_bytes > 0 => {
            format!("{name} ({} MiB of a backup to copy)", mib(status.pending_bytes))
        }
        _ => name,
    }
}

fn lag_ms(statuses: &[Status], point: RecoveryPoint) -> i64 {
    statuses.iter().map(|status| status.now_ms - point.time_ms).fold(0, i64::max)
}

fn problems_of(status: &Status) -> impl Iterator<Item = String> {
    status.problems.iter().map(|problem| format!("broker {}: {problem}", status.node_id))
}

fn status(brokers: &Brokers) -> Result<(), CliError> {
    let (mut statuses, mut failure) = (Vec::new(), None);
    for mut member in brokers.members() {
        match member.status() {
            Ok(status) => statuses.push(status),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    if let Some(error) = failure.take_if(|_| statuses.is_empty()) {
        return Err(error);
    }
    let promotion = statuses.iter().find_map(|status| status.promotion.as_ref());
    let point = common_point(&statuses).filter(|_| failure.is_none() && promotion.is_none());
    if json::is_requested() {
        let lag_ms = point.map(|point| lag_ms(&statuses, point));
        json::print(json!({"recoveryPoint": point, "lagMs": lag_ms, "brokers": statuses}));
    } else {
        print_status(&statuses, point);
    }
    let mut problems: Vec<String> = statuses.iter().flat_map(problems_of).collect();
    if promotion.is_none() && point.is_none() {
        problems.push("the brokers have no common recovery point yet".to_owned());
    } else if promotion.is_some() && statuses.iter().any(|status| status.promotion.is_none()) {
        problems.push("only some brokers were promoted; run `tidemill standby promote` again".to_owned());
    } else if point.is_some() && problems.is_empty() {
        // Only all brokers together show whether they match the primary's brokers.
        let planned = Plan::make(&mut brokers.members(), 0);
        problems.extend(planned.err().map(|error| format!("a promotion would fail: {error}")));
    }
    failure
        .or_else(|| (!problems.is_empty()).then(|| Remote::refusal(problems.join("; "))))
        .map_or(Ok(()), Err)
}

/// Requests the status of one broker, which may not be a standby.
pub fn request_status(connection: &Connection, timeout: Duration) -> Result<Status, CliError> {
    connection.request_within(Method::GET, "/standby", String::new(), timeout)
}

/// Shows one standby broker for `tidemill status`. Fails if it has no recovery point, or reports a problem.
pub fn show_broker(status: &Status) -> Result<(), CliError> {
    let point = status.latest();
    let mut problems = status.problems.clone();
    problems.extend(point.is_none().then(|| "it has not copied a complete backup yet".to_owned()));
    if json::is_requested() {
        json::print(json!({"standby": status, "recoveryPoint": point, "promotable": problems.is_empty()}));
    } else {
        print_status(std::slice::from_ref(status), None);
    }
    if !problems.is_empty() {
        let text = format!("this standby broker is not ready for a promotion: {}", problems.join("; "));
        return Err(Remote::refusal(output::escaped(&text).into_owned()));
    }
    output::note(&match &status.required_brokers[..] {
        [_] => "this standby broker can be promoted".to_owned(),
        [] => {
            "this standby broker has no problems; check all of them with `tidemill standby status`".to_owned()
        }
        all => format!(
            "this standby broker has no problems, but a promotion needs the brokers {all:?}; check them with \
             `tidemill standby status --brokers`"
        ),
    });
    Ok(())
}

fn print_status(statuses: &[Status], point: Option<RecoveryPoint>) {
    let row = |status: &Status| {
        let point = status.promotion.as_ref().map(|promotion| promotion.point).or(status.latest());
        let cells = [
            Some(status.node_id.to_string()),
            Some(phase_text(status)),
            point.map(|point| point.backup.to_string()),
            point.map(|point| time_text(point.time_ms)),
            status.lag_ms.map(seconds),
        ];
        Vec::from(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())))
    };
    let rows: Vec<Vec<String>> = statuses.iter().map(row).collect();
    output::table(&["BROKER", "PHASE", "BACKUP", "RECOVERY POINT", "LAG"], &rows);
    if let Some(point) = point {
        let (time, lag) = (time_text(point.time_ms), seconds(lag_ms(statuses, point)));
        output::line(&format!(
            "a promotion would keep every command acknowledged before {time} (lag: {lag})"
        ));
    }
}

/// Makes a plan. If an earlier promotion is in progress, it waits for brokers that are between their restore and their start.
fn plan_when_reachable(members: &mut [Remote], random: u64, timeout: Duration) -> Result<Plan, CliError> {
    let (started, mut is_waiting) = (Instant::now(), false);
    loop {
        let error = match Plan::make(members, random) {
            Err(error) if is_unreachable(&error) && started.elapsed() < timeout => error,
            result => return result,
        };
        if !is_waiting {
            if !members.iter_mut().any(|member| member.status().is_ok_and(|it| it.promotion.is_some())) {
                return Err(error);
            }
            output::note(&format!("a promotion is in progress; waiting for all brokers: {error}"));
            is_waiting = true;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn is_unreachable(error: &CliError) -> bool {
    matches!(error.code(), Code::Unavailable | Code::Aborted)
}

/// Makes a plan. Right after the primary has failed, it waits until the brokers can confirm that.
fn make_plan(arguments: &Promote, members: &mut [Remote]) -> Result<Plan, CliError> {
    let random = restore_token().map_err(CliError::other)?;
    let mut plan = plan_when_reachable(members, random, Duration::from_secs(arguments.wait))?;
    let (started, started_ms) = (Instant::now(), plan.statuses.iter().map(|status| status.now_ms).max());
    let may_clear = |plan: &Plan| {
        !plan.risks.is_empty()
            && plan.risks.iter().all(|risk| risk.is_transient)
            && plan.primary_active_ms() <= started_ms
    };
    if !arguments.dry_run && !arguments.force && may_clear(&plan) {
        output::note("waiting to confirm that the primary has stopped");
        while may_clear(&plan) && started.elapsed() < CONFIRMATION_TIMEOUT {
            std::thread::sleep(POLL_INTERVAL);
            plan = Plan::make(members, random)?;
        }
    }
    Ok(plan)
}

fn print_plan(plan: &Plan) {
    let Promotion { point, layout, .. } = &plan.promotion;
    output::line(if plan.is_resumed { "continuing an earlier promotion:" } else { "plan:" });
    let (time, lag) = (time_text(point.time_ms), seconds(lag_ms(&plan.statuses, *point)));
    output::line(&format!("  keep every command acknowledged before {time}, {lag} ago"));
    let (backup, taken) = (point.backup, time_text(point.backup_ms));
    output::line(&format!(
        "  restore the documents of that time, and the audit log of backup {backup}, taken at {taken}"
    ));
    output::line(&format!("  start a new cluster: {layout}"));
    output::line("  resume the primary's sinks, from the oldest record in the log");
}

fn promote(arguments: &Promote) -> Result<(), CliError> {
    let mut members = arguments.brokers.members();
    let plan = make_plan(arguments, &mut members)?;
    let (point, layout) = (plan.promotion.point, &plan.promotion.layout);
    let risks: Vec<&str> = plan.risks.iter().map(|risk| risk.reason.as_str()).collect();
    let result: Value = json!({
        "recoveryPoint": point, "lagMs": lag_ms(&plan.statuses, point), "layout": layout, "risks": risks,
        "resumed": plan.is_resumed, "dryRun": arguments.dry_run,
    });
    if !json::is_requested() {
        print_plan(&plan);
    }
    if !(risks.is_empty() || arguments.force || arguments.dry_run) {
        let reasons = risks.join("; ");
        return Err(Remote::refusal(format!(
            "the promotion is unsafe: {reasons}; to promote anyway, use --force"
        )));
    }
    risks.iter().for_each(|risk| output::note(&format!("warning: {risk}")));
    if arguments.dry_run {
        let verdict = if risks.is_empty() { "" } else { "; a promotion would currently need --force" };
        output::result(result, &format!("nothing was changed{verdict}"));
        return Ok(());
    }
    plan.execute(&mut members)
        .map_err(|error| CliError::Coded(error.code(), format!("{error}; {RESUME}")))?;
    wait_until_promoted(&mut members, &plan, Duration::from_secs(arguments.wait))?;
    output::result(result, "the standby is promoted, and all partitions accept commands");
    Ok(())
}

/// Reports the progress. Each broker is unreachable for a while, between its restore and its start.
fn wait_until_promoted(members: &mut [Remote], plan: &Plan, timeout: Duration) -> Result<(), CliError> {
    let started = Instant::now();
    let (mut reported, mut reported_at) = (Vec::new(), started);
    loop {
        let (mut phases, mut texts) = (Vec::new(), Vec::new());
        for (member, before) in members.iter_mut().zip(&plan.statuses) {
            let status = member.status();
            let text = match &status {
                Ok(status) if status.promotion.is_none() => {
                    return Err(Remote::refusal(format!(
                        "broker {} has lost its data; {RESUME}",
                        status.node_id
                    )));
                }
                Ok(status) => {
                    status.problems.iter().fold(phase_text(status), |text, it| format!("{text}: {it}"))
                }
                Err(error) if is_unreachable(error) => "not responding".to_owned(),
                Err(error) if matches!(error.code(), Code::Unauthenticated | Code::PermissionDenied) => {
                    let text = format!(
                        "the promotion continues, but the cluster now has the users of the primary: {error}"
                    );
                    return Err(CliError::Coded(error.code(), text));
                }
                Err(error) => error.to_string(),
            };
            texts.push(format!("broker {}: {text}", before.node_id));
            phases.push(status.ok().map(|status| status.phase));
        }
        if phases.iter().all(|phase| *phase == Some(Phase::Promoted)) {
            return Ok(());
        }
        let text = texts.join("; ");
        if started.elapsed() >= timeout {
            return Err(CliError::Coded(
                Code::DeadlineExceeded,
                format!("the promotion is still in progress: {text}"),
            ));
        }
        if phases != reported || reported_at.elapsed() >= PROGRESS_INTERVAL {
            output::note(&text);
            (reported, reported_at) = (phases, Instant::now());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Status(brokers) => status(brokers),
        Verb::Promote(arguments) => promote(arguments),
    }
}
