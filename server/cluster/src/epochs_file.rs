//! `epochs.json` in the data directory: the [epochs](crate::reports::epochs) of its disk and of its peers.

use std::path::Path;

use tidemill_core::io::{RealFiles, replace_file};

use crate::reports::epochs::EpochRecord;

const FILE: &str = "epochs.json";

/// Reads the record. Without a valid one, peers that remember this broker treat its disk as an old copy.
pub fn load(directory: &Path) -> Option<EpochRecord> {
    let parsed = serde_json::from_slice(&std::fs::read(directory.join(FILE)).ok()?);
    parsed.inspect_err(|error| tracing::warn!("{FILE} is invalid and will be rewritten: {error}")).ok()
}

/// Replaces the record durably.
///
/// # Errors
/// The disk failed.
pub fn save(directory: &Path, record: &EpochRecord) -> std::io::Result<()> {
    Ok(replace_file(&RealFiles, &directory.join(FILE), &serde_json::to_vec(record)?)?)
}
