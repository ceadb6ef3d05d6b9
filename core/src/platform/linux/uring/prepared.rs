//! Creates the rings of all shards before the first shard starts. A limit on locked memory is thus noticed in time. If
//! shards created their own rings, registered buffers of the first ones could use up the memory of the last one.

use std::sync::Mutex;
use std::time::Duration;

use super::setup::{Issuer, Ring, build, entries_for};
use super::{UringIo, failed, open_uring};
use crate::background::locked;
use crate::io::{BackendError, Io};
use crate::platform::RingShortage;

/// The kernel frees the locked memory of a closed ring after a short delay.
const RETRY_DELAY: Duration = Duration::from_millis(20);
const TRY_COUNT: usize = 10;

/// Rings that shard threads will take.
#[derive(Default)]
pub(crate) struct PreparedRings {
    rings: Mutex<Vec<Ring>>,
    depth_max: usize,
}

/// Whether another thread than the creator may enable a ring. A seccomp filter may deny that.
fn can_enable() -> bool {
    build(entries_for(1), Issuer::Enabler)
        .is_ok_and(|ring| ring.ring.submitter().register_enable_rings().is_ok())
}

impl PreparedRings {
    /// Creates `ring_count` rings for up to `depth_max` operations in flight each. Where rings cannot be handed over,
    /// the threads create them later.
    ///
    /// # Errors
    /// Not all rings could be created. The others are dropped.
    pub(crate) fn new(ring_count: usize, depth_max: usize) -> Result<Self, RingShortage> {
        let mut rings = Vec::new();
        if can_enable() {
            let mut tries_left = TRY_COUNT;
            while rings.len() < ring_count {
                match build(entries_for(depth_max), Issuer::Enabler) {
                    Ok(ring) => rings.push(ring),
                    Err(error) if error.raw_os_error() == Some(libc::ENOMEM) && tries_left > 0 => {
                        tries_left -= 1;
                        std::thread::sleep(RETRY_DELAY);
                    }
                    Err(error) => {
                        let errno = error.raw_os_error().unwrap_or(libc::EIO);
                        return Err(RingShortage { ring_count: rings.len(), errno });
                    }
                }
            }
        }
        Ok(Self { rings: Mutex::new(rings), depth_max })
    }

    /// The backend for the calling thread, on one of the prepared rings.
    ///
    /// # Errors
    /// The system provides no eventfd, thread or ring.
    pub(crate) fn open(&self) -> Result<Box<dyn Io>, BackendError> {
        assert!(self.depth_max > 0, "rings were prepared");
        let ring = locked(&self.rings).pop();
        let Some(ring) = ring else { return open_uring(self.depth_max) };
        let enabled = ring.ring.submitter().register_enable_rings();
        enabled.map_err(|error| failed("io_uring_register", &error))?;
        Ok(Box::new(UringIo::on(ring, self.depth_max)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::probe;

    #[test]
    fn a_prepared_ring_works_on_the_thread_that_takes_it() {
        if probe().uring.is_err() {
            return;
        }
        let rings = PreparedRings::new(2, 8).expect("room for two small ones");
        std::thread::scope(|scope| {
            // The third ring is not prepared: it is created on demand.
            for _ in 0..3 {
                scope.spawn(|| {
                    let mut io = rings.open().expect("a ring");
                    io.waker().wake();
                    assert!(io.wait(None, &mut Vec::new()).expect("it is enabled").woken);
                });
            }
        });
    }
}
