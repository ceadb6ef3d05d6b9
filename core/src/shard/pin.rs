//! Pins threads to cores.

use std::io;

/// Why a thread is not pinned. A container may forbid it, so the broker continues with a warning.
#[derive(Debug, thiserror::Error)]
#[error("cannot set the thread's affinity to CPU {cpu}: {source}")]
pub struct PinError {
    /// The requested core.
    pub cpu: usize,
    /// The kernel's error.
    pub source: io::Error,
}

/// Pins the calling thread to one core.
pub fn pin_current_thread(cpu: usize) -> Result<(), PinError> {
    crate::platform::set_affinity(cpu).map_err(|source| PinError { cpu, source })
}
