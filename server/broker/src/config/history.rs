//! The settings of the history.

use tidemill_history::Masks;

use super::{ConfigError, Settings, out_of_range};

/// The smallest useful size of a history.
pub const BYTES_MIN: u64 = 64 << 20;

/// Validates the size of the history, and returns the variables that it hides.
pub(super) fn masks(settings: &Settings) -> Result<Masks, ConfigError> {
    if let Some(size) = settings.history_bytes.filter(|size| size.0 < BYTES_MIN) {
        return Err(out_of_range("history-bytes", size.0, format!("at least {BYTES_MIN}")));
    }
    let names = |given: &Option<Vec<String>>| {
        let names = given.iter().flatten().flat_map(|name| name.split(',')).map(str::trim);
        names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
    };
    Ok(Masks { masked: names(&settings.history_mask), left_out: names(&settings.history_leave_out) })
}
