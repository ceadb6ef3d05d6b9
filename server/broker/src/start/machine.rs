//! Selects the I/O backend and the durable write method for this machine and its disk.

use std::path::Path;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::{Backend, DurableMethod, Io, IoFactory};
use tidemill_core::limits::IO_DEPTH;
use tidemill_core::platform::IS_PORTABLE;
use tidemill_journal::calibrate::{Calibration, load_or_calibrate, unmeasured};

use crate::config::{Config, FlushDelay, IoChoice};

/// The selected I/O settings.
pub struct Machine {
    /// Creates the I/O backend of each shard.
    pub io: IoFactory,
    /// The durable write method and its parameters.
    pub calibration: Calibration,
}

impl Machine {
    /// The backend's name, as reported by `/health`.
    pub fn backend_name(&self) -> &'static str {
        self.io.backend().name()
    }

    /// The method that makes writes durable.
    pub fn method(&self) -> DurableMethod {
        self.calibration.method
    }
}

/// Probes the I/O backend for `shard_count` shards and calibrates the disk. Logs a warning for each fallback.
///
/// # Errors
/// io_uring was requested and does not work, or the data directory is not writable.
pub fn examine(config: &Config, directory: &Path, shard_count: usize) -> Result<Machine, Fatal> {
    let io = IoFactory::new(config.settings.io().into(), shard_count, IO_DEPTH)
        .map_err(|reason| Fatal::new(ExitCode::Machine, reason))?;
    if IS_PORTABLE {
        if config.settings.development.is_none() {
            tracing::warn!("this build is supported for development only; use the Linux build in production");
        }
    } else if config.settings.io() == IoChoice::Portable {
        tracing::warn!(
            "using portable I/O as configured; it gives the same guarantees as io_uring, with higher latency"
        );
    } else if io.backend() == Backend::Portable {
        tracing::warn!(
            "{}; falling back to portable I/O, which gives the same guarantees with higher latency",
            io.probe.diagnosis
        );
    }
    let mut own = io.open_small().map_err(|error| Fatal::new(ExitCode::Machine, error))?;
    let calibration = match config.settings.development.is_some_and(|it| it.is_temporary) {
        true => unmeasured(own.backend(), directory),
        false => load_or_calibrate(&mut *own, directory),
    };
    let calibration = calibration.map_err(|error| {
        let reason = format!("cannot use the data directory {}: {error}", directory.display());
        Fatal::new(ExitCode::DataDirectory, reason)
    })?;
    if !calibration.direct && !IS_PORTABLE && !config.settings.development.is_some_and(|it| it.is_temporary) {
        tracing::warn!("the filesystem does not support O_DIRECT; using buffered writes followed by a flush");
    }
    let is_volatile = tidemill_core::io::filesystem_of(directory)
        .is_ok_and(|it| ["tmpfs", "ramfs"].contains(&it.kind.as_str()));
    if is_volatile && config.settings.development.is_none() {
        tracing::warn!(
            "the data directory is in memory, so a restart of the machine loses all data; move it to a disk"
        );
    }
    tracing::info!(method = ?calibration.method, depth = calibration.depth, "durable write method");
    let FlushDelay { time_ms, kib } = config.may_lose;
    if time_ms > 0 {
        tracing::warn!(
            "--flush-may-lose-ms is set: a machine crash can lose up to {time_ms} ms or {kib} KiB (--flush-may-lose-kib) \
             of acknowledged writes per partition"
        );
    }
    Ok(Machine { io, calibration })
}

/// Opens the backend for the calling thread. Logs a warning if it falls back to portable I/O.
///
/// # Errors
/// No backend is available.
pub fn open(factory: &IoFactory) -> Result<Box<dyn Io>, Fatal> {
    let (io, refusal) = factory.open().map_err(|error| Fatal::new(ExitCode::Machine, error))?;
    if let Some(error) = refusal {
        tracing::warn!("{error}; this thread falls back to portable I/O, which has higher latency");
    }
    Ok(io)
}
