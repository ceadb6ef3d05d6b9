//! The HTTP/1.1 client for all requests to other services, on hyper and rustls. Connectors, sinks, identity providers,
//! object stores and the command line use it, so they agree on certificates, proxies, timeouts and encodings.
//!
//! It uses hyper's connections directly, because higher-level clients cannot do two things that connectors promise. They
//! keep the spelling of header names, to which FEEL is sensitive. They also check each address against the allowed
//! [destinations](Destinations) immediately before connecting, whether the request is direct, redirected or proxied.

mod blocking;
mod budget;
mod client;
mod compression;
mod connect;
pub mod content;
mod destinations;
mod error;
mod ip_range;
pub mod json_size;
pub mod limits;
mod pool;
mod proxy;
mod redirect;
mod socket;
mod spelling;
mod tls;

pub use blocking::{BlockingClient, BlockingRuntime};
pub use budget::BodyBudget;
pub use client::{HttpClient, HttpResponse, RequestOptions};
pub use connect::Routing;
pub use destinations::{Destination, Destinations};
pub use error::{HttpError, HttpErrorKind};
pub use ip_range::{IpRange, parse_address};
pub use tls::{ClientTls, Identity, Trust, Verification};
