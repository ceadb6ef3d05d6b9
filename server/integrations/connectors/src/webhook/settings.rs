//! The settings of the webhook connector.

use std::net::SocketAddr;

use tidemill_core::address::Address;
use tidemill_identity::EndpointTlsFiles;
use url::Url;

use crate::limits::{WEBHOOK_BODY_BYTES_MAX, WEBHOOK_RATE_MAX};
use crate::settings::{Settings, in_range};

/// The validated settings.
#[derive(Clone, Debug)]
pub struct WebhookConfig {
    /// The listening address.
    pub address: SocketAddr,
    /// The URL under which senders reach the address, without a trailing slash.
    pub public_url: Option<String>,
    /// The size limit of a request body.
    pub body_bytes: usize,
    /// The number of requests per second to one webhook.
    pub rate: usize,
    /// `None` for plain HTTP.
    pub tls: Option<EndpointTlsFiles>,
}

impl WebhookConfig {
    /// `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }
}

impl Settings {
    pub(crate) fn resolve_webhook(&self) -> Result<WebhookConfig, String> {
        let tls = match (self.webhook_tls_cert.clone(), self.webhook_tls_key.clone()) {
            (Some(certificate), Some(key)) => Some(EndpointTlsFiles { certificate, key, clients: None }),
            (None, None) => None,
            _ => return Err("webhook-tls-cert and webhook-tls-key must be set together".to_owned()),
        };
        let is_base =
            |url: Url| ["http", "https"].contains(&url.scheme()) && url.query().or(url.fragment()).is_none();
        if let Some(text) = self.webhook_url.as_ref().filter(|text| !Url::parse(text).is_ok_and(is_base)) {
            return Err(format!(
                "webhook-url is '{text}', but has to be a URL such as https://hooks.example.com"
            ));
        }
        let text = self.webhook_addr();
        let address: Address = text.parse().map_err(|error| format!("webhook-addr: '{text}': {error}"))?;
        let body_bytes = self.webhook_body_bytes().0 as usize;
        Ok(WebhookConfig {
            address: address.resolve().map_err(|error| format!("webhook-addr: {error}"))?,
            public_url: self.webhook_url.as_ref().map(|url| url.trim_end_matches('/').to_owned()),
            body_bytes: in_range("webhook-body-bytes", body_bytes, WEBHOOK_BODY_BYTES_MAX)?,
            rate: in_range("webhook-rate", self.webhook_rate(), WEBHOOK_RATE_MAX)?,
            tls,
        })
    }
}
