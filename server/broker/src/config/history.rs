//! Settings of the history: what is kept of instances, and what it may take.

use tidemill_directory::HistoryChoice;
use tidemill_history::Masks;
use tidemill_history::limits::HISTORY_DAYS_DEFAULT;

use super::{ConfigError, Settings};

/// The least that a history is of use with, bytes.
pub const BYTES_MIN: u64 = 64 << 20;
/// A hundred years.
const DAYS_MAX: u32 = 36_500;

/// Settings with everything decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryConfig {
    /// How much is kept; `None` for the data directory's mode.
    pub choice: Option<HistoryChoice>,
    /// The disk space for all partitions; `None` for a share of the disk.
    pub bytes: Option<u64>,
    /// Days that it reaches back.
    pub days: u32,
    /// Variables that it does not show.
    pub masks: Masks,
}

impl HistoryConfig {
    /// Takes the settings from flags, environment and file.
    ///
    /// # Errors
    /// A figure that is out of its range.
    pub(super) fn resolve(settings: &Settings, file: &Settings) -> Result<Self, ConfigError> {
        let names = |said: &Option<Vec<String>>, file: &Option<Vec<String>>| {
            let names = said.as_ref().or(file.as_ref()).cloned().unwrap_or_default();
            names
                .iter()
                .flat_map(|name| name.split(','))
                .map(|name| name.trim().to_owned())
                .filter(|name| !name.is_empty())
                .collect()
        };
        let config = Self {
            choice: settings.history.or(file.history),
            bytes: settings.history_bytes.or(file.history_bytes).map(|size| size.0),
            days: settings.history_days.or(file.history_days).unwrap_or(HISTORY_DAYS_DEFAULT),
            masks: Masks {
                masked: names(&settings.history_mask, &file.history_mask),
                left_out: names(&settings.history_leave_out, &file.history_leave_out),
            },
        };
        if let Some(bytes) = config.bytes.filter(|bytes| *bytes < BYTES_MIN) {
            let (value, range) = (bytes.to_string(), format!("at least {BYTES_MIN}"));
            return Err(ConfigError::OutOfRange { setting: "history-bytes", value, range });
        }
        if !(1..=DAYS_MAX).contains(&config.days) {
            let (value, range) = (config.days.to_string(), format!("between 1 and {DAYS_MAX}"));
            return Err(ConfigError::OutOfRange { setting: "history-days", value, range });
        }
        Ok(config)
    }
}
