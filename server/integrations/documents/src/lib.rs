//! Documents: files that are stored outside the log, and that process variables refer to.
//!
//! [`Documents`] keeps them in a directory or an S3 bucket that all brokers of a cluster share. The brokers exchange no
//! messages about documents, because the store decides which of two uploads gets an id.
//!
//! # Store layout
//!
//! ```text
//! store/   X/KEY                   a document's description, as JSON
//!          X/KEY-NONCE-EXPIRY      its content, unchanged
//!          brokers/CLUSTER-BROKER  written by each broker, which proves that they share the store
//!          changes/...             the documents that the log archive lacks (changes.rs)
//! ```
//!
//! `KEY` is a hash of the tenant and the document's id, so no user input is part of a name. `X` is its first digit. A
//! document exists while its description does: an upload writes the content first, and a deletion removes it last. The
//! names of the contents are enough to compute the usage and to find expired documents.
//!
//! All operations block. Call them from helper threads and tools.

mod backup;
mod changes;
mod document;
mod error;
mod layout;
pub mod limits;
mod ownership;
mod quota;
mod relocation;
mod service;
mod store;
mod sweep;

pub use backup::{Group, Import};
pub use document::{Document, Metadata, NewDocument};
pub use error::DocumentError;
pub use relocation::{check_relocation, record_location};
pub use service::{Documents, Settings};
pub use store::{DocumentStore, Page};
