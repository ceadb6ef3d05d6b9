//! The JSON documents that the server and the command line share. The OpenAPI document is derived from them, and the console's
//! types from that.
//!
//! Released programs read these documents, so a field can be added but not renamed or removed. A missing field of a response
//! gets its default, because the broker may run an earlier release. Some documents are declared by the crate that fills them,
//! and those of searches by `tidemill-search`.

pub mod backups;
pub mod batches;
pub mod cluster;
pub mod health;
pub mod key;
pub mod operations;
pub mod scaling;
pub mod sinks;
pub mod users;
pub mod workflow;

use serde::{Deserialize, Serialize};
use tidemill_search::PageInfo;

/// A page of a search.
#[derive(Debug, Deserialize, Serialize)]
pub struct Page<T> {
    /// The matches.
    pub items: Vec<T>,
    /// The total and the cursors.
    pub page: PageInfo,
}

tidemill_core::responses! {
    #![serde(default)]
    /// A result in the format of Zeebe's `/actuator` routes.
    Message { message: String }
    /// An error (RFC 9457). The header `tidemill-reason` has its stable cause.
    ProblemDetail { r#type: String, title: String, status: u16, detail: String, instance: String }
}
