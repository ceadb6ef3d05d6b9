//! How much memory the broker may take.

use tidemill_core::platform;

use super::{ByteCount, ConfigError, Size, out_of_range};

/// Less is taken by threads, buffers and the log of a few partitions alone.
const MEMORY_BYTES_MIN: u64 = 128 << 20;
/// The part of the machine's memory that a broker may take when nothing is said.
const SHARE: u64 = 2;

/// What the broker may take, bytes: the wanted number, or half of what this process can have.
pub(super) fn resolve(wanted: Option<ByteCount>) -> Result<u64, ConfigError> {
    match wanted {
        None => Ok(available_bytes() / SHARE),
        Some(Size(bytes)) if bytes >= MEMORY_BYTES_MIN => Ok(bytes),
        Some(Size(bytes)) => {
            Err(out_of_range("memory", bytes, format!("at least {MEMORY_BYTES_MIN} (128M)")))
        }
    }
}

/// The memory of this machine, or less where a container or service has a limit, bytes.
pub fn available_bytes() -> u64 {
    let machine = platform::machine_memory_bytes().unwrap_or(4 << 30);
    platform::cgroup_memory_limit().map_or(machine, |limit| limit.min(machine))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_little_is_refused_and_nothing_is_half_of_what_there_is() {
        assert!(resolve(Some(Size(100 << 20))).is_err());
        assert_eq!(resolve(Some(Size(1 << 30))).ok(), Some(1 << 30));
        assert_eq!(resolve(None).ok(), Some(available_bytes() / 2));
        assert!(available_bytes() > 1 << 20);
    }
}
