//! The built-in connectors, which call HTTP services and receive webhooks.
//!
//! Connectors are clients of the broker's REST API. They run on threads of their own, either inside a broker or in
//! `tidemill connectors`. The two differ only in the [`Transport`] that carries their requests to the broker.
//!
//! ```text
//!   broker ◀─ Transport ─ connector ─ HttpClient ─ allowed destinations ─▶ service
//! ```

mod broker;
mod error;
pub mod expression;
mod json;
pub mod limits;
mod monitoring;
mod remote;
mod rest;
mod runtime;
mod settings;
mod webhook;

pub use broker::{Broker, BrokerError, Topic, Transport, TransportFuture};
pub use error::ConnectorError;
pub use remote::{AuthorizationSource, RemoteTransport};
pub use runtime::{Connectors, Context, Host};
pub use settings::{Config, Kind, Settings};
pub use webhook::WebhookConfig;
