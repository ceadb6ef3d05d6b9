//! `tidemill config`: shows the settings of all brokers, and changes cluster-wide ones.

use std::collections::BTreeSet;

use clap::{Args, Subcommand};
use http::Method;
use serde_json::{Value, json};

use super::connection::{Connection, in_query};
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
    /// configuration files.
    Set {
        /// `backup-interval-seconds`, `backup-log`, `backup-retention-seconds`, `idempotency-seconds`, `time-zone` or
        /// `unique-business-ids`
        name: String,
        /// The new value, as for the flag. 0 seconds turn a backup feature off
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Remove an override, so that each broker's own setting applies again
    Unset {
        /// Name of the setting
        name: String,
    },
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let (connection, path) = (&arguments.connection, |name: &str| format!("/config/{}", in_query(name)));
    let report = match &arguments.command {
        None | Some(Command::List) => connection.get_json("/config"),
        Some(Command::Set { name, value }) => connection.put_body(&path(name), &json!({ "value": value })),
        Some(Command::Unset { name }) => connection.request_json(Method::DELETE, &path(name), String::new()),
    }?;
    if json::is_requested() {
        json::print(report);
        return Ok(());
    }
    print(&report);
    for broker in json::items(&report["unreachable"]) {
        output::note(&format!(
            "broker {broker} did not report its settings; it is down, or runs an earlier release"
        ));
    }
    Ok(())
}

/// Prints one row per setting, and one column per broker.
fn print(report: &Value) {
    let brokers = json::items(&report["brokers"]);
    let tables = brokers.iter().flat_map(|broker| [&broker["settings"], &broker["shared"]]);
    let names: BTreeSet<&String> =
        tables.filter_map(Value::as_object).flat_map(|table| table.keys()).collect();
    let row = |name: &String| {
        let is_shared = brokers.iter().any(|broker| !broker["shared"][name].is_null());
        let scope = match () {
            () if json::items(&report["differences"]).iter().any(|other| other == name) => "DIFFERS",
            () if !report["cluster"][name].is_null() => "override",
            () if is_shared => "cluster",
            () => "broker",
        };
        let values =
            brokers.iter().map(|it| output::cell(it["settings"].get(name).unwrap_or(&it["shared"][name])));
        [output::escaped(name).to_string(), scope.to_owned()].into_iter().chain(values).collect()
    };
    let columns: Vec<String> = brokers.iter().map(|broker| format!("BROKER {}", broker["nodeId"])).collect();
    let headers: Vec<&str> =
        ["SETTING", "SCOPE"].into_iter().chain(columns.iter().map(String::as_str)).collect();
    output::table(&headers, &names.into_iter().map(row).collect::<Vec<_>>());
}
