//! `tidemill connectors`: runs the built-in connectors in a process of their own.

use std::net::SocketAddr;
use std::sync::Arc;

use clap::Args;
use tidemill_broker::config::{LogFilter, LogFormat, TimeZone};
use tidemill_connectors::{Broker, BrokerError, Connectors, Host, Kind, RemoteTransport, Settings};
use tidemill_core::address::Address;
use tidemill_core::metrics::Registry;
use tidemill_core::signal::StopSignals;
use tidemill_core::time::Clock;
use tidemill_secrets::SecretSettings;

use crate::CliError;
use crate::connection::{Connection, block_on};

/// Command-line options.
#[derive(Args, Debug)]
#[command(mut_arg("connectors", |flag| flag.help("Connectors to run [default: rest]")))]
pub struct Arguments {
    /// Listen address for `/metrics` and `/health` [default: disabled]
    #[arg(long, env = "TIDEMILL_METRICS_ADDR", value_name = "ADDR")]
    metrics_addr: Option<Address>,
    /// Time zone of expressions: a region such as `Europe/Berlin`, or a UTC offset [default: the system time zone]
    #[arg(long, env = "TIDEMILL_TIME_ZONE", value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<String>,
    /// Format of log messages
    #[arg(long, env = "TIDEMILL_LOG_FORMAT", value_enum, default_value = "text")]
    log_format: LogFormat,
    /// Log level: off, error, warn, info, debug or trace
    #[arg(long, env = "TIDEMILL_LOG", value_name = "FILTER", default_value = "info")]
    log: String,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    secrets: SecretSettings,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand until the process receives a signal.
pub fn run(arguments: Arguments) -> Result<(), CliError> {
    let Arguments { metrics_addr, time_zone, log_format, log, mut settings, secrets, connection } = arguments;
    settings.connectors.get_or_insert_with(|| vec![Kind::Rest]);
    let config = settings.resolve().map_err(CliError::other)?;
    if !config.is_enabled() {
        return Err(CliError::other("no connector is enabled; set --connectors"));
    }
    let zone = TimeZone::resolve(time_zone.as_deref()).map_err(CliError::other)?.zone;
    let metrics_addr: Option<SocketAddr> =
        metrics_addr.map(|address| address.resolve()).transpose().map_err(CliError::other)?;
    let secrets = secrets.open().map_err(CliError::other)?;
    tidemill_broker::start::install_log(&LogFilter::parse(&log).map_err(CliError::other)?, log_format)
        .map_err(CliError::other)?;
    tidemill_core::descriptors::raise_limit();

    let (address, clock) = (connection.http_endpoint()?, Clock::system());
    let tls = connection.login.tls().map_err(CliError::other)?;
    let (login, url) = (connection.login.clone(), address.url());
    let authorization =
        Arc::new(move || login.authorization(&address).map_err(BrokerError::without_response));
    // Each runtime needs its own connections, so the check does not share a client with the connectors.
    let broker = || {
        let transport = RemoteTransport::new(url.clone(), tls.clone(), authorization.clone(), clock.clone());
        Broker::new(Arc::new(transport), connection.topic.as_deref())
    };
    block_on(async { check_access(&broker()).await })?;

    let signals = StopSignals::install().map_err(CliError::other)?;
    let zone = std::sync::Arc::new(move || zone);
    let host = Host { broker: broker(), secrets, registry: Registry::new(), clock: clock.clone(), zone };
    let connectors = Connectors::start(config, host).map_err(CliError::other)?;
    if let Some(address) = metrics_addr {
        connectors.serve_metrics(address).map_err(CliError::other)?;
    }
    tracing::info!(broker = %url, "ready");
    let signal = signals.wait();
    tracing::info!(?signal, "shutting down; finishing the calls in progress");
    connectors.stop();
    Ok(())
}

/// Fails for wrong credentials or an unknown topic. The connectors wait for a broker that is only unavailable.
async fn check_access(broker: &Broker) -> Result<(), CliError> {
    match broker.topics().await {
        Err(error @ BrokerError { status: Some(status), .. }) if !error.is_transient() => {
            Err(CliError::from_response(status, &error.detail))
        }
        _ => Ok(()),
    }
}
