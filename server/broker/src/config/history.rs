//! The settings of the history.

use super::{ConfigError, Settings, out_of_range};

/// The smallest useful size of a history.
pub const BYTES_MIN: u64 = 64 << 20;

/// Validates the size of the history.
pub(super) fn check(settings: &Settings) -> Result<(), ConfigError> {
    match settings.history_bytes.filter(|size| size.0 < BYTES_MIN) {
        Some(size) => Err(out_of_range("history-bytes", size.0, format!("at least {BYTES_MIN}"))),
        None => Ok(()),
    }
}
