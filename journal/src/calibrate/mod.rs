//! Chooses the method for durable writes by measuring. The fastest method depends on disk, filesystem and kernel.
//!
//! The first start on a filesystem writes to a small zero-filled file for about half a second, in interleaved rounds:
//! - 4 KiB blocks by each method, one at a time, first on idle cores and then on busy ones (`method`);
//! - by the chosen method, the same total size as one, two and four writes in flight (`choose`).
//!
//! The default changes only for a clear winner, so that noise does not decide.
//!
//! The result is stored in `io-method.toml` in the data directory. It is measured again when kernel, device or backend
//! have changed.

mod choose;
mod cpu_load;
mod file;
mod measure;
mod method;

use std::path::Path;

use tidemill_core::io::{
    Backend, DurableMethod, FilesystemInfo, Io, IoError, RealFiles, filesystem_of, probe_direct_io,
    replace_file,
};
use tidemill_core::limits::JOURNAL_OVERLAP_BYTES;
use tidemill_core::platform;

pub(crate) use measure::{Candidate, Series, Target};

/// Name of the file in the data directory.
pub const FILE_NAME: &str = "io-method.toml";
/// The temporary file of a measurement has this prefix, then the process id.
const FILE_PREFIX: &str = ".calibration-";
const FILE_SUFFIX: &str = ".tmp";

/// Results for one candidate. A depth has medians over its rounds. A method has the latencies of a good round and the
/// throughput of all rounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Measured {
    /// The method.
    pub method: DurableMethod,
    /// Whether other threads computed on all cores.
    pub is_busy: bool,
    /// Number of writes in flight.
    pub depth: usize,
    /// Length of a write.
    pub write_bytes: usize,
    /// Median latency of a write, nanoseconds.
    pub p50_ns: u64,
    /// 95th percentile of the latency.
    pub p95_ns: u64,
    /// Writes per second.
    pub writes_per_second: u64,
    /// Throughput relative to the default in percent; higher is better. For a method this compares writes per second,
    /// for a depth the median over rounds of bytes per second.
    pub ratio_percent: u64,
}

/// One line, in columns.
impl std::fmt::Display for Measured {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            formatter,
            "{:<16} {:>3} KiB x {}: p50 {:>5} us, p95 {:>5} us, {:>6} writes/s, {:>3} % of default{}",
            self.method.name(),
            self.write_bytes / 1024,
            self.depth,
            self.p50_ns / 1000,
            self.p95_ns / 1000,
            self.writes_per_second,
            self.ratio_percent,
            if self.is_busy { ", busy cores" } else { "" }
        )
    }
}

/// The chosen settings and the measurements behind them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Calibration {
    /// The method for durable writes.
    pub method: DurableMethod,
    /// Typical latency of a 4 KiB write on idle cores, nanoseconds.
    pub idle_write_ns: u64,
    /// The same on busy cores.
    pub busy_write_ns: u64,
    /// Maximum number of writes in flight.
    pub depth: usize,
    /// Minimum size of a write that is started while another one is in flight.
    pub overlap_bytes: usize,
    /// Whether O_DIRECT is supported.
    pub direct: bool,
    /// The backend, kernel and device that were measured.
    pub environment: String,
    /// All measurements; empty when the file was read.
    pub measured: Vec<Measured>,
}

/// Reads the stored calibration, or measures and stores it. A full disk gets the [`unmeasured`] settings, and is
/// measured at a later start.
///
/// # Errors
/// The directory cannot be written.
pub fn load_or_calibrate(io: &mut dyn Io, directory: &Path) -> Result<Calibration, IoError> {
    let filesystem = filesystem_of(directory)?;
    let environment = environment(io.backend(), &filesystem);
    let path = directory.join(FILE_NAME);
    let kept = std::fs::read_to_string(&path).ok().and_then(|text| Calibration::parse(&text));
    if let Some(kept) = kept.filter(|kept| kept.environment == environment && filesystem.honors(kept.method))
    {
        return Ok(kept);
    }
    let stored = calibrate(io, directory).and_then(|calibration| {
        replace_file(&RealFiles, &path, calibration.to_text().as_bytes()).map(|()| calibration)
    });
    match stored {
        Err(error) if error.is_disk_full() => unmeasured(io.backend(), directory),
        other => other,
    }
}

/// Settings that work on every disk, even a full one.
///
/// # Errors
/// The directory cannot be written.
pub fn unmeasured(backend: Backend, directory: &Path) -> Result<Calibration, IoError> {
    Ok(Calibration {
        method: DurableMethod::BlockingThread,
        idle_write_ns: 0,
        busy_write_ns: 0,
        depth: 1,
        overlap_bytes: JOURNAL_OVERLAP_BYTES,
        direct: probe_direct_io(directory)
            .or_else(|error| error.is_disk_full().then_some(false).ok_or(error))?,
        environment: environment(backend, &filesystem_of(directory)?),
        measured: Vec::new(),
    })
}

/// Removes temporary files of killed measurements. Other processes may be measuring here now.
fn remove_leftovers(directory: &Path) {
    for file in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = file.file_name();
        let process =
            name.to_str().and_then(|name| name.strip_prefix(FILE_PREFIX)?.strip_suffix(FILE_SUFFIX));
        if process.is_some_and(|process| !process.parse().is_ok_and(platform::is_process_running)) {
            // A file that cannot be removed only takes space.
            let _ = std::fs::remove_file(file.path());
        }
    }
}

/// Measures now, without storing the result.
///
/// # Errors
/// The directory cannot be written, or a write of the measurement fails.
pub fn calibrate(io: &mut dyn Io, directory: &Path) -> Result<Calibration, IoError> {
    let filesystem = filesystem_of(directory)?;
    let environment = environment(io.backend(), &filesystem);
    let direct = probe_direct_io(directory)?;
    remove_leftovers(directory);
    let path = directory.join(format!("{FILE_PREFIX}{}{FILE_SUFFIX}", std::process::id()));
    let result =
        Target::create(io, &path, direct).and_then(|target| choose::choose(io, &target, &filesystem));
    // An error of the measurement is more useful than one of the removal.
    let removed = io.files().unlink(&path);
    let choice = result?;
    removed?;
    let choose::Choice { method, depth, overlap_bytes, measured } = choice;
    let write_ns = |is_busy: bool| {
        let chosen =
            measured.iter().find(|measured| (measured.method, measured.is_busy) == (method, is_busy));
        chosen.expect("each method is measured both ways").p50_ns
    };
    let (idle_write_ns, busy_write_ns) = (write_ns(false), write_ns(true));
    Ok(Calibration {
        method,
        idle_write_ns,
        busy_write_ns,
        depth,
        overlap_bytes,
        direct,
        environment,
        measured,
    })
}

fn environment(backend: Backend, filesystem: &FilesystemInfo) -> String {
    format!("{} {} {} {}", backend.name(), platform::kernel_release(), filesystem.kind, filesystem.device)
}
