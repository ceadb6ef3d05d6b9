//! `tidemill dev`: runs a broker with defaults for local development, and keeps a directory of models deployed.

mod watch;

use std::io::Write;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use clap::builder::BoolishValueParser;
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;
use tidemill_broker::config::{ClusterFlags, ConnectorKind, Development, HistoryChoice, Settings};
use tidemill_broker::start::Endpoints;

use super::login::Login;
use super::{CliError, environment, json, output, parent, start};

const FREE_PORT: &str = "127.0.0.1:0";

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Deploy the BPMN, DMN, form and RPA files in this directory, and redeploy them when they change
    #[arg(long, value_name = "DIR")]
    deploy: Option<PathBuf>,
    /// Use a free port on 127.0.0.1 for each address that is not set, like port 0
    #[arg(long)]
    free_ports: bool,
    /// Stop when the parent process exits, or when standard input is a pipe and is closed
    #[arg(long)]
    exit_with_parent: bool,
    /// Do not call the services in the models: run the REST connector only if --connectors names it
    #[arg(long, env = "TIDEMILL_TEST_PROFILE", value_parser = BoolishValueParser::new())]
    test_profile: bool,
    #[command(flatten)]
    settings: Settings,
    /// The credentials for `--deploy`, if the broker requires any.
    #[command(flatten)]
    login: Login,
}

/// Runs the subcommand.
pub fn run(arguments: Arguments) -> ExitCode {
    let Arguments { deploy, free_ports, exit_with_parent, test_profile, mut settings, login } = arguments;
    if exit_with_parent {
        parent::stop_with_parent();
    }
    let checked = deploy.as_deref().map(crate::files::resource_files).transpose();
    let mut notes = Vec::new();
    // The directory is removed when this function returns.
    let applied = checked.and_then(|_| apply_defaults(&mut settings, free_ports, test_profile, &mut notes));
    let temporary = match applied {
        Ok(temporary) => temporary,
        Err(error) => return output::complain(&error),
    };
    let warnings: Vec<String> = environment::unread("dev").iter().map(ToString::to_string).collect();
    let directory = settings.data_dir.as_ref().map(|it| it.display().to_string()).unwrap_or_default();
    let result = tidemill_broker::start::run(settings, &warnings, |endpoints| {
        // Models are deployed before the summary is printed, so that scripts can wait for the summary.
        if let Some(directory) = deploy {
            watch::start(directory, &endpoints, login);
        }
        notes.extend(endpoints.unavailable_rest.map(|address| {
            format!("Another program is using {address}, so REST clients with default settings will reach it instead.")
        }));
        let text = match json::is_requested() {
            true => {
                json!({"ok": true, "data": report(&endpoints, &directory, &notes), "error": null}).to_string()
            }
            false if temporary.is_some() => {
                summary(&endpoints, "temporary; use --data-dir to keep it", &notes)
            }
            false => summary(&endpoints, &directory, &notes),
        };
        // If nobody reads the output any more, the broker must still shut down and delete its data.
        let _ = writeln!(std::io::stdout(), "{text}");
    });
    if let Err(fatal) = &result {
        json::finish(Some(&CliError::Other(fatal.reason.clone())));
    }
    start::exit_code(result)
}

/// Sets the defaults of development mode where no flag, variable or configuration file has a value. Returns the temporary
/// data directory, if one was created.
fn apply_defaults(
    settings: &mut Settings,
    has_free_ports: bool,
    is_for_tests: bool,
    notes: &mut Vec<String>,
) -> Result<Option<TempDir>, CliError> {
    let free = has_free_ports.then(|| FREE_PORT.parse().expect("the address is valid"));
    *settings = settings.clone().with_file().map_err(CliError::other)?;
    let connectors = match is_for_tests {
        true => vec![ConnectorKind::Webhook],
        false => vec![ConnectorKind::Rest, ConnectorKind::Webhook],
    };
    // The webhook connector also makes requests: it fetches the keys of token issuers.
    let destinations: &[&str] = match is_for_tests && settings.connectors.connectors.is_none() {
        true => &["loopback"],
        false => &["public", "private", "loopback"],
    };
    let defaults = Settings {
        grpc_addr: free.clone(),
        http_addr: free.clone(),
        rest_addr: free,
        mcp: Some(true),
        shared: ClusterFlags { history: Some(HistoryChoice::Full), ..ClusterFlags::default() },
        controlled_clock: Some(true),
        allow_purge: Some(true),
        connectors: tidemill_connectors::Settings {
            connectors: Some(connectors),
            connector_allow: Some(destinations.iter().map(|it| (*it).to_owned()).collect()),
            ..Default::default()
        },
        log: Some("warn".to_owned()),
        ..Settings::default()
    };
    *settings = settings.clone().or(defaults);
    if settings.connectors.webhook_addr.is_none() {
        let default = settings.connectors.webhook_addr();
        let is_in_use = !has_free_ports && TcpListener::bind(&default).is_err();
        notes.extend(
            is_in_use
                .then(|| format!("Another program is using {default}, so webhooks are on another port.")),
        );
        settings.connectors.webhook_addr = (has_free_ports || is_in_use).then(|| FREE_PORT.to_owned());
    }
    settings.development = Some(Development { is_temporary: settings.data_dir.is_none() });
    if settings.data_dir.is_some() {
        return Ok(None);
    }
    let directory = tempfile::Builder::new()
        .prefix("tidemill-dev-")
        .permissions(PermissionsExt::from_mode(0o700))
        .tempdir()
        .map_err(|error| {
            CliError::Other(format!("cannot create a temporary data directory: {error}; use --data-dir"))
        })?;
    settings.data_dir = Some(directory.path().to_owned());
    settings.partitions = settings.partitions.or(Some(1));
    Ok(Some(directory))
}

fn rest_url(endpoints: &Endpoints) -> String {
    endpoints.url(endpoints.rest.unwrap_or(endpoints.http))
}

fn report(endpoints: &Endpoints, directory: &str, notes: &[String]) -> Value {
    json!({
        "grpcAddress": endpoints.grpc.to_string(),
        "restUrl": rest_url(endpoints),
        "httpUrl": endpoints.url(endpoints.http),
        "webhookUrl": endpoints.webhook_url,
        "dataDirectory": directory,
        "processId": std::process::id(),
        "warnings": notes,
    })
}

fn summary(endpoints: &Endpoints, data: &str, notes: &[String]) -> String {
    let (console, rest) = (endpoints.url(endpoints.http), rest_url(endpoints));
    let webhooks =
        endpoints.webhook_url.as_ref().map(|url| format!("  Webhooks: {url}\n")).unwrap_or_default();
    let notes: String = notes.iter().flat_map(|note| ["\n", note, "\n"]).collect();
    format!(
        "Tidemill is running in development mode. Press Ctrl-C to stop it.\n\n  \
         Console:  {console}/\n  gRPC:     {}\n  REST:     {rest}\n{webhooks}  Data:     {data}\n{notes}",
        endpoints.grpc
    )
}
