//! One backend for all shards of a broker: either every shard has a ring, or all use the portable backend. With a
//! mixture, chance would decide which partitions are slower.

use std::io;

use super::probe::locked_text;
use super::{Backend, BackendChoice, BackendError, Io, PortableIo, Probe, probe};
use crate::platform::{PreparedRings, RingShortage, open_uring};

/// Locked memory that the ring of one shard and some registered buffers need.
const RING_BYTES: u64 = 256 * 1024;

/// Operations in flight while the start examines the disk.
const START_DEPTH: usize = 16;

/// Creates the backends of a broker's shards.
pub struct IoFactory {
    /// What was found about io_uring, and why it is not used.
    pub probe: Probe,
    backend: Backend,
    is_uring_required: bool,
    depth_max: usize,
    rings: PreparedRings,
}

fn explain_shortage(probe: &mut Probe, shortage: RingShortage, shard_count: usize) {
    let RingShortage { ring_count, errno } = shortage;
    let error = std::io::Error::from_raw_os_error(errno);
    let needed_kib = (shard_count as u64 + 1) * RING_BYTES / 1024;
    let fewer = if ring_count > 0 { format!(", or start with --shards {ring_count}") } else { String::new() };
    probe.uring = Err(errno);
    probe.diagnosis = format!(
        "io_uring could be set up for only {ring_count} of {shard_count} shards: {error} (kernel {}, locked memory {}); \
         raise the locked memory limit to {needed_kib} KiB (ulimit -l, LimitMEMLOCK= in systemd, --ulimit memlock= in \
         Docker){fewer}",
        probe.kernel,
        locked_text(probe.locked_memory_bytes_max)
    );
}

impl IoFactory {
    /// Chooses a backend for `shard_count` shards with up to `depth_max` operations in flight each.
    ///
    /// # Errors
    /// io_uring was required but is not available. The text explains what to change.
    pub fn new(choice: BackendChoice, shard_count: usize, depth_max: usize) -> io::Result<Self> {
        assert!(shard_count > 0 && depth_max > 0, "{shard_count} shards of depth {depth_max}");
        let mut probe = probe();
        let mut backend = if choice == BackendChoice::Portable { Backend::Portable } else { Backend::Uring };
        let mut rings = PreparedRings::default();
        if backend == Backend::Uring && probe.uring.is_ok() {
            match PreparedRings::new(shard_count, depth_max) {
                Ok(made) => rings = made,
                Err(shortage) => explain_shortage(&mut probe, shortage, shard_count),
            }
        }
        if backend == Backend::Uring && probe.uring.is_err() {
            if choice == BackendChoice::Uring {
                return Err(io::Error::new(io::ErrorKind::Unsupported, probe.diagnosis));
            }
            backend = Backend::Portable;
        }
        Ok(Self { probe, backend, is_uring_required: choice == BackendChoice::Uring, depth_max, rings })
    }

    /// The chosen backend.
    pub fn backend(&self) -> Backend {
        self.backend
    }

    /// A small backend for the start, which examines the disk.
    ///
    /// # Errors
    /// Not even the portable backend can be created.
    pub fn open_small(&self) -> Result<Box<dyn Io>, BackendError> {
        let uring = (self.backend == Backend::Uring).then(|| open_uring(START_DEPTH).ok()).flatten();
        Ok(match uring {
            Some(io) => io,
            // The shards' rings may have used up the locked memory.
            None => Box::new(PortableIo::new(START_DEPTH)?),
        })
    }

    /// The backend for the calling shard thread. If its ring does not work after all, the shard gets a portable backend
    /// and the second value is the error. When io_uring is required, that is an error instead.
    ///
    /// # Errors
    /// Not even the portable backend can be created.
    pub fn open(&self) -> Result<(Box<dyn Io>, Option<BackendError>), BackendError> {
        let mut refusal = None;
        if self.backend == Backend::Uring {
            match self.rings.open() {
                Ok(io) => return Ok((io, None)),
                Err(error) if self.is_uring_required => return Err(error),
                Err(error) => refusal = Some(error),
            }
        }
        Ok((Box::new(PortableIo::new(self.depth_max)?), refusal))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_shards_have_the_same_backend() {
        for (choice, allowed) in [
            (BackendChoice::Portable, &[Backend::Portable][..]),
            (BackendChoice::Auto, &[Backend::Uring, Backend::Portable]),
        ] {
            let factory = IoFactory::new(choice, 3, 32).expect("io_uring is not required");
            assert!(allowed.contains(&factory.backend()), "{}", factory.probe.diagnosis);
            for _ in 0..3 {
                let (io, refusal) = factory.open().expect("a backend");
                assert_eq!((io.backend(), io.depth_max(), refusal.is_none()), (factory.backend(), 32, true));
            }
        }
    }

    #[test]
    fn a_shortage_explains_what_to_change() {
        let mut probe = probe();
        explain_shortage(&mut probe, RingShortage { ring_count: 39, errno: libc::ENOMEM }, 64);
        for expected in ["39 of 64 shards", "16640 KiB", "ulimit -l", "--shards 39"] {
            assert!(probe.diagnosis.contains(expected), "{}", probe.diagnosis);
        }
        assert_eq!(probe.uring, Err(libc::ENOMEM));
        explain_shortage(&mut probe, RingShortage { ring_count: 0, errno: libc::ENOMEM }, 1);
        assert!(!probe.diagnosis.contains("--shards"), "no shard can start: {}", probe.diagnosis);
    }
}
