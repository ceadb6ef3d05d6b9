//! The mode of the history, which a data directory remembers in `history.mode`.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use clap::ValueEnum;
use tidemill_cluster::HistoryChoice;
use tidemill_core::io::{RealFiles, replace_file};

use crate::HISTORY;

const FILE: &str = "history.mode";

/// The mode that the operator has chosen now or earlier. The result is stored.
pub fn choose_mode(
    data_dir: &Path,
    is_new: bool,
    chosen: Option<HistoryChoice>,
) -> io::Result<HistoryChoice> {
    let stored = match fs::read_to_string(data_dir.join(FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        text => Some(HistoryChoice::from_str(text?.trim(), true)),
    };
    let mode = match (chosen, stored.clone()) {
        (Some(mode), _) | (None, Some(Ok(mode))) => mode,
        (None, Some(Err(error))) => {
            return Err(io::Error::other(format!("{FILE} is invalid ({error}); set --history")));
        }
        (None, None) if is_new => HistoryChoice::Full,
        // Earlier releases did not store the mode, and always sampled.
        (None, None) if data_dir.join(HISTORY).exists() => HistoryChoice::Sampled,
        (None, None) => HistoryChoice::Off,
    };
    if stored != Some(Ok(mode)) {
        store_mode(data_dir, mode)?;
    }
    Ok(mode)
}

/// Stores the mode durably.
pub fn store_mode(data_dir: &Path, mode: HistoryChoice) -> io::Result<()> {
    let text = format!("{mode}\n");
    Ok(replace_file(&RealFiles, &data_dir.join(FILE), text.as_bytes())?)
}
