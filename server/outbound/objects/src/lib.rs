//! Named objects in a directory, or in a bucket of S3, Google Cloud Storage or Azure Blob Storage. Backups and documents are
//! stored through this crate.
//!
//! A write is atomic, and durable when it returns. All operations block, so call them from helper threads and tools, never
//! from a shard or a gateway thread.

mod aws_signer;
mod bucket;
mod directory;
mod http;
mod location;
mod objects;

pub use aws_signer::AwsSigner;
pub use location::{Location, Service};
pub use objects::{Listed, ObjectError, Objects, Options};

/// The largest object that can be read from a bucket.
pub const DOWNLOAD_BYTES_MAX: usize = 64 << 20;
