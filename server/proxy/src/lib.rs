//! Address ranges, and the original client of a request that a reverse proxy has forwarded.

mod range;
mod trusted;

pub use range::{IpRange, parse_address};
pub use trusted::TrustedProxies;
