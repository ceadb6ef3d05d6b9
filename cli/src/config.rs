//! `tidemill config`: shows the settings of all brokers, and changes cluster-wide ones.

use std::collections::BTreeSet;
use std::io::IsTerminal;

use clap::{Args, Subcommand};
use http::Method;
use tidemill_api::operations::{SettingChange, SettingsReport};

use super::confirmation::confirm_deletion;
use super::connection::{Connection, in_query};
use super::json::Received;
use super::{CliError, json, output};

/// Command-line options.
#[derive(Args, Debug)]
// The connection options are accepted before and after a subcommand.
#[command(mut_args(|argument| argument.global(true)))]
pub struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// List the settings of each broker (the default)
    ///
    /// The list has the settings that were given to any broker, and those that must be the same on all brokers. All
    /// others have their defaults.
    List,
    /// Override a setting on all brokers, without a restart
    ///
    /// The value is stored in the replicated log, and takes precedence over flags, environment variables and
    /// configuration files. Masks are added to those of the brokers. A change that deletes data says so, and
    /// needs a confirmation or --yes.
    Set {
        /// `backup-interval-seconds`, `backup-log`, `backup-retention-seconds`, `default-tenant-fallback`,
        /// `history`, `history-days`, `history-leave-out`, `history-mask`, `idempotency-seconds`, `log-job-variables`,
        /// `time-zone` or `unique-business-ids`
        name: String,
        /// The new value, as for the flag. 0 seconds turn a backup feature off
        #[arg(allow_hyphen_values = true)]
        value: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Remove an override, so that each broker's own setting applies again
    Unset {
        /// Name of the setting
        name: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

#[derive(Args, Debug)]
struct Confirmation {
    /// Show what the change would delete, without making it
    #[arg(long)]
    dry_run: bool,
    /// Make the change even if it deletes data
    #[arg(long, short = 'y')]
    yes: bool,
}

/// Sets or removes an override, and returns the broker's report.
fn change(
    connection: &Connection,
    (name, value): (&str, Option<&String>),
    &Confirmation { dry_run, yes }: &Confirmation,
) -> Result<Received<SettingsReport>, CliError> {
    let request = |dry_run: bool, confirm: bool| -> Result<Received<SettingsReport>, CliError> {
        let path = format!("/config/{}?dry_run={dry_run}&confirm={confirm}", in_query(name));
        match value {
            Some(value) => connection.put_body(&path, &SettingChange { value: value.as_str().into() }),
            None => connection.request_json(Method::DELETE, &path, String::new()),
        }
    };
    let may_ask = !yes && std::io::stdin().is_terminal();
    if !dry_run && !may_ask {
        return request(false, yes);
    }
    let preview = request(true, false)?;
    match preview.body.deletes.as_deref() {
        _ if dry_run => Ok(preview),
        Some(data) => confirm_deletion(data).and_then(|()| request(false, true)),
        None => request(false, false),
    }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let (report, is_dry_run) = match &arguments.command {
        None | Some(Command::List) => (connection.get_json("/config")?, false),
        Some(Command::Set { name, value, confirmation }) => {
            (change(connection, (name, Some(value)), confirmation)?, confirmation.dry_run)
        }
        Some(Command::Unset { name, confirmation }) => {
            (change(connection, (name, None), confirmation)?, confirmation.dry_run)
        }
    };
    let Some(report) = json::print_or_take(report) else { return Ok(()) };
    let deletes = report.deletes.as_deref();
    if is_dry_run {
        output::line(&format!("would delete {}", output::escaped(deletes.unwrap_or("nothing"))));
    } else {
        print(&report);
        deletes.into_iter().for_each(|data| output::note(&format!("deleting {}", output::escaped(data))));
    }
    report.notes.iter().for_each(|note| output::note(&output::escaped(note)));
    for broker in &report.unreachable {
        output::note(&format!("broker {broker} did not report its settings; it is down or unreachable"));
    }
    Ok(())
}

/// Prints one row per setting, and one column per broker.
fn print(report: &SettingsReport) {
    let brokers = &report.brokers;
    let names = BTreeSet::from_iter(
        brokers.iter().flat_map(|broker| broker.settings.keys().chain(broker.shared.keys())),
    );
    let row = |name: &String| {
        let is_shared = brokers.iter().any(|broker| broker.shared.contains_key(name));
        let scope = match () {
            () if report.differences.contains(name) => "DIFFERS",
            () if report.cluster.contains_key(name) => "override",
            () if is_shared => "cluster",
            () => "broker",
        };
        let values = brokers.iter().map(|it| output::cell(&it.settings.get(name).or(it.shared.get(name))));
        [output::escaped(name).to_string(), scope.to_owned()].into_iter().chain(values).collect()
    };
    let columns: Vec<String> = brokers.iter().map(|broker| format!("BROKER {}", broker.node_id)).collect();
    let headers: Vec<&str> =
        ["SETTING", "SCOPE"].into_iter().chain(columns.iter().map(String::as_str)).collect();
    output::table(&headers, &names.into_iter().map(row).collect::<Vec<_>>());
}
