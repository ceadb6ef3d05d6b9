//! `tidemill dev`: runs a broker with defaults for local development, and keeps a directory of models deployed.

mod watch;

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;
use tidemill_broker::config::{ConnectorKind, HistoryChoice, Settings};
use tidemill_broker::start::Endpoints;
use tidemill_connectors::WebhookConfig;

use super::login::Login;
use super::{CliError, deploy, environment, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Deploy the BPMN, DMN and form files in this directory, and redeploy them when they change
    #[arg(long, value_name = "DIR")]
    deploy: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
    /// The credentials for `--deploy`, if the broker requires any.
    #[command(flatten)]
    login: Login,
}

/// Runs the subcommand.
pub fn run(arguments: Arguments) -> ExitCode {
    let Arguments { deploy, mut settings, login } = arguments;
    let checked = deploy.as_deref().map(deploy::resource_files).transpose();
    // The directory is removed when this function returns.
    let temporary = match checked.and_then(|_| apply_defaults(&mut settings)) {
        Ok(temporary) => temporary,
        Err(error) => return output::complain(&error),
    };
    let warnings: Vec<String> = environment::unread("dev").iter().map(ToString::to_string).collect();
    let data = match (&temporary, &settings.data_dir) {
        (None, Some(directory)) => directory.display().to_string(),
        _ => "temporary; use --data-dir to keep it".to_owned(),
    };
    tidemill_broker::start::run(settings, &warnings, |endpoints| {
        // Models are deployed before the summary is printed, so that scripts can wait for the summary.
        if let Some(directory) = deploy {
            watch::start(directory, &endpoints, login);
        }
        output::line(&summary(&endpoints, &data));
    })
}

/// Sets the defaults of development mode where no flag, variable or configuration file has a value. Returns the temporary
/// data directory, if one was created.
fn apply_defaults(settings: &mut Settings) -> Result<Option<TempDir>, CliError> {
    let file = settings.config.as_deref().map(Settings::from_file).transpose();
    let file = file.map_err(|error| CliError::Other(error.to_string()))?.unwrap_or_default();
    settings.mcp = settings.mcp.or(file.mcp).or(Some(true));
    settings.history = settings.history.or(file.history).or(Some(HistoryChoice::Full));
    settings.controlled_clock = settings.controlled_clock.or(file.controlled_clock).or(Some(true));
    settings.allow_purge = settings.allow_purge.or(file.allow_purge).or(Some(true));
    let defaults = tidemill_connectors::Settings {
        connectors: Some(vec![ConnectorKind::Rest, ConnectorKind::Webhook]),
        connector_allow: Some(["public", "private", "loopback"].map(str::to_owned).to_vec()),
        ..Default::default()
    };
    settings.connectors = settings.connectors.clone().or(file.connectors).or(defaults);
    settings.connectors.webhook_addr = settings.connectors.webhook_addr.take().or_else(spare_webhook_address);
    settings.log = settings.log.take().or(file.log).or_else(|| Some("warn".to_owned()));
    settings.data_dir = settings.data_dir.take().or(file.data_dir);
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
    settings.partitions = settings.partitions.or(file.partitions).or(Some(1));
    Ok(Some(directory))
}

/// A free address if the default one is in use, for example by another development broker.
fn spare_webhook_address() -> Option<String> {
    let default = WebhookConfig::DEFAULT_ADDRESS;
    TcpListener::bind(default).err()?;
    let spare = TcpListener::bind((default.ip(), 0)).and_then(|listener| listener.local_addr()).ok()?;
    Some(spare.to_string())
}

fn summary(endpoints: &Endpoints, data: &str) -> String {
    let (console, rest) =
        (endpoints.url(endpoints.http), endpoints.url(endpoints.rest.unwrap_or(endpoints.http)));
    let webhooks =
        endpoints.webhook_url.as_ref().map(|url| format!("  Webhooks: {url}\n")).unwrap_or_default();
    format!(
        "Tidemill is running in development mode. Press Ctrl-C to stop it.\n\n  \
         Console:  {console}/\n  gRPC:     {}\n  REST:     {rest}\n{webhooks}  Data:     {data}\n",
        endpoints.grpc
    )
}
