//! Remembers the [steps](tidemill_base::running_step) during which the process has ended, so that one step cannot end it
//! at every start.
//!
//! A stack overflow, a failed allocation or a panic outside a command appends the step's fingerprint to a file. A kill or
//! a power loss appends nothing, because the step is not its cause.
#![allow(unsafe_code)]

use std::ffi::CString;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::OnceLock;

use tidemill_base::running_step;

/// Only this many fingerprints at the end of the file count.
const STEP_COUNT_MAX: usize = 256;
const SIGNALS: [libc::c_int; 2] = [libc::SIGSEGV, libc::SIGABRT];

/// The file, and the previous action for each of the signals.
static WATCH: OnceLock<(CString, [libc::sigaction; 2])> = OnceLock::new();

/// The steps that have ended the process at least twice.
pub fn repeated(path: &Path) -> Vec<u64> {
    let bytes = std::fs::read(path).unwrap_or_default();
    let latest = bytes.as_chunks().0.iter().rev().take(STEP_COUNT_MAX);
    let mut steps = Vec::from_iter(latest.map(|step| u64::from_le_bytes(*step)));
    steps.sort_unstable();
    steps.chunk_by(u64::eq).filter(|same| same.len() > 1).map(|same| same[0]).collect()
}

/// Records fatal steps in this file from now on. Later calls have no effect.
///
/// # Errors
/// The path contains a zero byte.
pub fn watch(path: &Path) -> io::Result<()> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    // SAFETY: all-zero is a valid `sigaction`, both pointers are live, and the handler is async-signal-safe.
    let install = |signal| unsafe {
        let (mut action, mut previous): (libc::sigaction, libc::sigaction) = std::mem::zeroed();
        action.sa_sigaction = on_signal as *const () as libc::sighandler_t;
        // The standard library gives each thread a second stack, on which an overflow can be handled.
        action.sa_flags = libc::SA_ONSTACK | libc::SA_RESETHAND;
        assert_eq!(libc::sigaction(signal, &raw const action, &raw mut previous), 0, "the signal is valid");
        previous
    };
    WATCH.get_or_init(|| (path, SIGNALS.map(install)));
    Ok(())
}

/// Appends the step of this thread, if it has one. A failure only means that the step is tried once more.
pub(crate) fn record() {
    let step = running_step::replace(0);
    let Some((path, _)) = WATCH.get().filter(|_| step != 0) else { return };
    let (bytes, flags) = (step.to_le_bytes(), libc::O_WRONLY | libc::O_APPEND | libc::O_CREAT);
    // SAFETY: both calls are async-signal-safe, and their pointers are live. The descriptor ends with the process.
    unsafe { libc::write(libc::open(path.as_ptr(), flags, 0o600), bytes.as_ptr().cast(), bytes.len()) };
}

/// Records the step, and passes the signal to the previous handler.
extern "C" fn on_signal(signal: libc::c_int) {
    record();
    let previous = WATCH.get().map(|(_, previous)| &previous[usize::from(signal == SIGNALS[1])]);
    // SAFETY: both calls are async-signal-safe, and the action was returned by `sigaction`.
    unsafe {
        libc::sigaction(signal, previous.map_or(std::ptr::null(), std::ptr::from_ref), std::ptr::null_mut());
        // A faulting instruction raises its signal again by itself.
        if signal == libc::SIGABRT {
            libc::raise(signal);
        }
    }
}
