//! What this machine allows: the io backend, and the durable step that suits its disk.

use std::path::Path;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::{Backend, DurableMethod, Io, IoFactory};
use tidemill_core::limits::IO_DEPTH;
use tidemill_core::platform::IS_PORTABLE;
use tidemill_journal::calibrate::{Calibration, load_or_calibrate, unmeasured};

use crate::config::{Config, FlushDelay, IoChoice};

/// What was found and chosen.
pub struct Machine {
    /// The backend, for each shard.
    pub io: IoFactory,
    /// The durable step.
    pub calibration: Calibration,
}

impl Machine {
    /// The backend's name, as in health.
    pub fn backend_name(&self) -> &'static str {
        self.io.backend().name()
    }

    /// The durable step of writes.
    pub fn method(&self) -> DurableMethod {
        self.calibration.method
    }
}

/// Looks at the machine that is to run so many shards; a clear line for everything that is not as it should be.
///
/// # Errors
/// io_uring was demanded and does not work, or the data directory cannot be written.
pub fn examine(config: &Config, directory: &Path, shard_count: usize) -> Result<Machine, Fatal> {
    let io = IoFactory::new(config.io.into(), shard_count, IO_DEPTH)
        .map_err(|reason| Fatal::new(ExitCode::Machine, reason))?;
    if IS_PORTABLE {
        if !config.is_development {
            tracing::warn!("this build is supported for development only; use the Linux build in production");
        }
    } else if config.io == IoChoice::Portable {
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
    let calibration = match config.is_temporary {
        true => unmeasured(own.backend(), directory),
        false => load_or_calibrate(&mut *own, directory),
    };
    let calibration = calibration.map_err(|error| {
        let reason = format!("cannot use the data directory {}: {error}", directory.display());
        Fatal::new(ExitCode::DataDirectory, reason)
    })?;
    if !calibration.direct && !IS_PORTABLE && !config.is_temporary {
        tracing::warn!("the filesystem does not support O_DIRECT; using buffered writes followed by a flush");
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

/// The backend for the calling thread; a line when it is another one than was to be expected.
///
/// # Errors
/// None is to be had.
pub fn open(factory: &IoFactory) -> Result<Box<dyn Io>, Fatal> {
    let (io, refusal) = factory.open().map_err(|error| Fatal::new(ExitCode::Machine, error))?;
    if let Some(error) = refusal {
        tracing::warn!("{error}; this thread falls back to portable I/O, which has higher latency");
    }
    Ok(io)
}
