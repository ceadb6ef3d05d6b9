//! `tidemill cluster failover`: continues without a lost zone, and waits until the partitions accept commands.

use std::time::Duration;

use clap::Args;
use serde_json::json;
use tidemill_api::cluster::{FailoverPhase, FailoverPlan, FailoverProgress, FailoverRequest};
use tidemill_core::time::Clock;
use tidemill_model::timer::units::Seconds;

use crate::connection::Connection;
use crate::{CliError, json, output};

const ROUTE: &str = "/cluster/failover";
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Name of the zone that is lost
    #[arg(long, value_name = "ZONE")]
    lost_zone: String,
    /// Run the checks and show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Leave partitions that could lose acknowledged commands unavailable, and fail over the others
    #[arg(long)]
    skip_unsafe: bool,
    /// Maximum time to wait for the partitions, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    #[arg(value_parser = Seconds::parse::<u64>)]
    wait_seconds: u64,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let Arguments { lost_zone, dry_run, skip_unsafe, connection, .. } = arguments;
    let request =
        FailoverRequest { lost_zone: lost_zone.clone(), dry_run: *dry_run, skip_unsafe: *skip_unsafe };
    output::text_only(&format!("checking that the zone '{lost_zone}' does not respond"));
    let mut plan: FailoverPlan = connection.post_body(ROUTE, &request)?;
    for warning in &plan.warnings {
        output::note(&format!("warning: {warning}"));
    }
    if !json::is_requested() {
        output::table_of!(&plan.progress.partitions, |it| "PARTITION": it.partition, "ACTION": it.action,
            "SURVIVORS": it.survivors, "REASON": it.reason);
        output::line(&format!("remaining brokers: {}", output::cell(&plan.brokers)));
        output::line("replicas afterward:");
        super::print_moves(&plan.moves);
    }
    if *dry_run {
        output::text_only("this was a dry run; nothing was changed");
    } else {
        let status =
            wait(arguments, &request).map_err(|error| error.context("the failover is incomplete"))?;
        plan.progress = FailoverProgress { partitions: plan.progress.partitions, ..status };
        output::text_only(&format!(
            "the failover is complete; when the zone is back, run `tidemill cluster failback --zone {lost_zone}`"
        ));
    }
    if json::is_requested() {
        json::print(json!(plan));
    }
    Ok(())
}

/// Returns the final status. The broker forgets the request when it restarts, and then gets it again.
fn wait(
    Arguments { connection, wait_seconds, .. }: &Arguments,
    request: &FailoverRequest,
) -> Result<FailoverProgress, CliError> {
    let (clock, mut printed, mut is_known) = (Clock::system(), String::new(), true);
    let until_ns = clock.monotonic_ns().saturating_add(wait_seconds.saturating_mul(1_000_000_000));
    loop {
        let response: Result<FailoverProgress, _> =
            if is_known { connection.get_json(ROUTE) } else { connection.post_body(ROUTE, request) };
        is_known = response.as_ref().is_ok_and(|status| status.lost_zone == request.lost_zone);
        let progress = match response {
            Err(error) => format!("retrying: {error}"),
            Ok(_) if !is_known => "retrying: another failover was requested".to_owned(),
            Ok(status) => match (status.phase, status.reason.as_deref()) {
                (FailoverPhase::Completed, _) => return Ok(status),
                (FailoverPhase::Failed, reason) => {
                    return Err(CliError::Other(reason.unwrap_or_default().to_owned()));
                }
                (_, Some(reason)) => reason.to_owned(),
                (FailoverPhase::Electing, _) => {
                    format!("{} partition(s) left", status.pending.len())
                }
                (FailoverPhase::Recording, _) => "removing the zone's brokers from the cluster".to_owned(),
                _ => "repeating the checks".to_owned(),
            },
        };
        if clock.monotonic_ns() >= until_ns {
            return Err(CliError::Other(format!("{progress}; repeat the command to continue")));
        }
        if progress != printed {
            output::text_only(&progress);
            printed = progress;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
