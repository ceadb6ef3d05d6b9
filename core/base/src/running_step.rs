//! The step that the current thread is processing, so that it is known if it ends the process.

use std::cell::Cell;

thread_local! {
    // It has no destructor and needs no initialization, so a signal handler can read it.
    static STEP: Cell<u64> = const { Cell::new(0) };
}

/// Sets the step's fingerprint, or 0 for none. Returns the previous one.
#[inline]
pub fn replace(fingerprint: u64) -> u64 {
    STEP.replace(fingerprint)
}
