//! The settings of connectors.

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tidemill_core::size::ByteCount;
use tidemill_model::timer::units::Seconds;

use crate::limits::{
    CONNECTOR_CONCURRENCY_MAX, CONNECTOR_RESPONSE_BYTES_MAX, CONNECTOR_STOP_SECONDS_MAX,
    DESTINATION_SHARE_DIVISOR,
};
use crate::webhook::WebhookConfig;
use tidemill_outbound::Destinations;

const HEADING: &str = "Connectors";

/// A built-in connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Call HTTP services for jobs of the type `io.camunda:http-json:1`.
    Rest,
    /// Receive webhooks for events of the type `io.camunda:webhook:1`.
    Webhook,
    /// Run no connector.
    None,
}

tidemill_core::settings! {
    /// The options that the broker and `tidemill connectors` share.
    #[command(about = None, long_about = None)]
    #[group(id = "connector-settings")]
    pub struct Settings {
        /// Built-in connectors to run. Leave them off if another connector runtime handles the same types [default: none]
        #[arg(value_name = "NAME,...", help_heading = HEADING)]
        machine off connectors: Vec<Kind>,
        /// Destinations that connectors may call: host names such as `api.example.com` or `*.example.com:443`, IP addresses,
        /// CIDR ranges, or the words `public`, `private` and `loopback`. The REST connector requires this setting
        #[arg(value_name = "HOST,...", help_heading = HEADING)]
        machine off connector_allow: Vec<String>,
        /// Maximum number of REST connector jobs in progress in this process
        #[arg(value_name = "N", help_heading = HEADING)]
        machine off connector_concurrency: usize = 512,
        /// Maximum number of concurrent calls of the cluster to one host and port
        /// [default: an eighth of --connector-concurrency]
        #[arg(value_name = "N", help_heading = HEADING)]
        machine off connector_host_concurrency: usize,
        /// Time that calls in progress get to finish when the process stops
        #[arg(value_name = "SECONDS", help_heading = HEADING, value_parser = Seconds::parse::<usize>)]
        #[serde(default, deserialize_with = "Seconds::deserialize")]
        machine off connector_stop_seconds: usize = 40,
        /// Size limit of a response to the REST connector, at most 48MiB
        #[arg(value_name = "BYTES", help_heading = HEADING)]
        machine off connector_response_bytes: ByteCount = "10MiB",
        /// Listen address of the webhook connector
        #[arg(value_name = "ADDR", help_heading = HEADING)]
        machine off webhook_addr: String = "127.0.0.1:8086",
        /// Public URL of the webhook connector, for signatures that include the URL [default: from the Host header]
        #[arg(value_name = "URL", help_heading = HEADING)]
        machine off webhook_url: String,
        /// Size limit of the body of a webhook request, at most 16MiB
        #[arg(value_name = "BYTES", help_heading = HEADING)]
        machine off webhook_body_bytes: ByteCount = "1MiB",
        /// Maximum number of requests per second to one webhook
        #[arg(value_name = "N", help_heading = HEADING)]
        machine off webhook_rate: usize = 1000,
        /// Certificate chain (PEM) with which the webhook connector serves HTTPS
        #[arg(value_name = "FILE", help_heading = HEADING)]
        machine off webhook_tls_cert: PathBuf,
        /// Private key (PEM) for --webhook-tls-cert
        #[arg(value_name = "FILE", help_heading = HEADING)]
        machine off webhook_tls_key: PathBuf,
    }
}

/// The validated settings.
#[derive(Clone, Debug)]
pub struct Config {
    kinds: Vec<Kind>,
    /// The destinations that connectors may call.
    pub destinations: Destinations,
    /// The number of REST jobs in progress.
    pub concurrency: usize,
    /// The number of concurrent calls to one host and port.
    pub host_concurrency: usize,
    /// How long a shutdown waits for calls in progress.
    pub stop_time: Duration,
    /// The size limit of a response body.
    pub response_bytes: usize,
    /// The settings of the webhook connector.
    pub webhook: WebhookConfig,
}

impl Config {
    /// Whether a connector is enabled.
    pub fn has(&self, kind: Kind) -> bool {
        self.kinds.contains(&kind)
    }

    /// Lowers the concurrency, and that per host in proportion. Returns whether it was higher.
    pub fn limit_concurrency(&mut self, count_max: usize) -> bool {
        let is_higher = self.concurrency > count_max;
        if is_higher {
            self.host_concurrency = (self.host_concurrency * count_max).div_ceil(self.concurrency);
            self.concurrency = count_max;
        }
        is_higher
    }

    /// Whether any connector is enabled.
    pub fn is_enabled(&self) -> bool {
        !self.kinds.is_empty()
    }
}

pub(crate) fn in_range(name: &str, value: usize, max: usize) -> Result<usize, String> {
    match (1..=max).contains(&value) {
        true => Ok(value),
        false => Err(format!("{name} is {value}, but has to be between 1 and {max}")),
    }
}

impl Settings {
    /// Validates the settings and applies the defaults. No connector is enabled by default.
    ///
    /// # Errors
    /// A message that names the invalid setting.
    pub fn resolve(&self) -> Result<Config, crate::ConnectorError> {
        self.config().map_err(crate::ConnectorError::Invalid)
    }

    fn config(&self) -> Result<Config, String> {
        let mut kinds = self.connectors.clone().unwrap_or_default();
        if kinds.contains(&Kind::None) && kinds.len() > 1 {
            return Err("connectors cannot combine 'none' with other values".to_owned());
        }
        kinds.retain(|kind| *kind != Kind::None);
        let destinations = Destinations::parse(self.connector_allow.as_deref().unwrap_or_default())
            .map_err(|error| format!("connector-allow: {error}"))?;
        if kinds.contains(&Kind::Rest) && destinations.is_empty() {
            return Err("the REST connector needs a list of allowed destinations; set --connector-allow, for example to \
                        api.example.com, or to public for the whole internet"
                .to_owned());
        }
        let concurrency =
            in_range("connector-concurrency", self.connector_concurrency(), CONNECTOR_CONCURRENCY_MAX)?;
        let per_host =
            self.connector_host_concurrency.unwrap_or(concurrency.div_ceil(DESTINATION_SHARE_DIVISOR));
        let bytes = self.connector_response_bytes().0 as usize;
        Ok(Config {
            kinds,
            destinations,
            webhook: self.resolve_webhook()?,
            concurrency,
            host_concurrency: in_range("connector-host-concurrency", per_host, concurrency)?,
            stop_time: Duration::from_secs(in_range(
                "connector-stop-seconds",
                self.connector_stop_seconds(),
                CONNECTOR_STOP_SECONDS_MAX,
            )? as u64),
            response_bytes: in_range("connector-response-bytes", bytes, CONNECTOR_RESPONSE_BYTES_MAX)?,
        })
    }
}
