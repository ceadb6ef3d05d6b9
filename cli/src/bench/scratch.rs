//! The folder for the data of a benchmark. Another process creates it and removes it when the benchmark has ended, also by
//! Ctrl-C or by force.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use super::calls::run_local;
use super::child::{Child, wait_for_parent};
use crate::{CliError, files, output};

/// Maximum time in which brokers that end may still write into the folder.
const REMOVE_MAX: Duration = Duration::from_secs(30);
const TRY_AGAIN: Duration = Duration::from_millis(20);

/// Command-line options of the other process.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Directory to create. It must not exist yet
    folder: PathBuf,
}

/// Creates the folder, waits until standard input ends, and removes it.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let folder = &arguments.folder;
    std::fs::create_dir(folder).map_err(files::failed("create", folder))?;
    run_local(async {
        // Ctrl-C is for all processes in front of the terminal. This one has work to do then.
        let caught = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()].map(signal);
        output::line("created");
        wait_for_parent();
        drop(caught);
        Ok(())
    })?;
    let begin = Instant::now();
    while std::fs::remove_dir_all(folder).is_err() && folder.exists() && begin.elapsed() < REMOVE_MAX {
        std::thread::sleep(TRY_AGAIN);
    }
    Ok(())
}

/// A folder that exists as long as this value.
pub struct Scratch {
    path: PathBuf,
    _keeper: Child,
}

impl Scratch {
    /// Creates a folder in this one.
    ///
    /// # Errors
    /// The folder is not writable.
    pub fn create(directory: &Path) -> Result<Self, CliError> {
        let failed = |error: String| CliError::Other(format!("cannot use {}: {error}", directory.display()));
        std::fs::create_dir_all(directory).map_err(|error| failed(error.to_string()))?;
        let path = directory.join(format!("tidemill-bench-{}", std::process::id()));
        let arguments = ["bench", "scratch", &path.display().to_string()];
        let mut keeper = Child::start(&arguments.map(str::to_owned))?;
        // Its error is on standard error already.
        keeper.first_line().ok_or_else(|| failed("cannot create a temporary directory in it".to_owned()))?;
        Ok(Self { path, _keeper: keeper })
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }
}
