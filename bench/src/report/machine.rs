//! The machine that a benchmark ran on.

use serde::Serialize;
use tidemill_core::platform;

/// What figures depend on most.
#[derive(Clone, Debug, Serialize)]
pub struct Machine {
    processor: String,
    #[serde(rename = "cores")]
    core_count: usize,
    kernel: String,
}

impl Machine {
    /// This one.
    pub fn here() -> Self {
        Self {
            processor: platform::processor_name().unwrap_or_else(|| "unknown processor".to_owned()),
            core_count: std::thread::available_parallelism().map_or(1, usize::from),
            kernel: platform::kernel_release(),
        }
    }

    /// As one line.
    pub fn to_text(&self) -> String {
        let cores = if self.core_count == 1 { "core" } else { "cores" };
        format!(
            "{} {cores} of {}, {} {}",
            self.core_count,
            self.processor,
            platform::system_name(),
            self.kernel
        )
    }
}
