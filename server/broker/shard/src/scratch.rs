//! The memory in which a shard encodes entries. Simulated brokers start hundreds of times in one process: clearing it
//! anew for each took a tenth of their time.

use std::ops::{Deref, DerefMut};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tidemill_core::limits::BATCH_BYTES_MAX;

/// As many wait for the next shard.
const IDLE_COUNT_MAX: usize = 16;

static IDLE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// [`BATCH_BYTES_MAX`] bytes of any content.
pub struct Scratch(Vec<u8>);

fn idle() -> MutexGuard<'static, Vec<Vec<u8>>> {
    IDLE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Scratch {
    /// One that a former shard has left, or a new one.
    pub fn take() -> Self {
        let former = idle().pop();
        Self(former.unwrap_or_else(|| vec![0; BATCH_BYTES_MAX]))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let mut idle = idle();
        if idle.len() < IDLE_COUNT_MAX {
            idle.push(std::mem::take(&mut self.0));
        }
    }
}

impl Deref for Scratch {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl DerefMut for Scratch {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }
}
