//! Supervised threads. A panic or a fatal error in one of them ends the process with a reason and an exit code, because
//! other threads cannot know in which state the failed one left shared data.

use super::pin::{PinError, pin_current_thread};
use crate::exit::{ExitCode, Fatal};
use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{Builder, JoinHandle};

/// The result of pinning: the core, `None` when not requested, or the error. The thread's body logs it.
pub type Pinned = Result<Option<usize>, PinError>;

/// Starts a supervised thread, pinned to `cpu` if given. `body` receives the result of pinning.
///
/// When `body` returns an error or panics, the process ends at once with the error's code or [`ExitCode::Panic`]. The
/// handle's `join` therefore returns only the result of a successful body. Errors: the system provides no thread.
pub fn spawn_pinned<R, F>(name: &str, cpu: Option<usize>, body: F) -> io::Result<JoinHandle<R>>
where
    R: Send + 'static,
    F: FnOnce(Pinned) -> Result<R, Fatal> + Send + 'static,
{
    let thread_name = name.to_owned();
    Builder::new().name(name.to_owned()).spawn(move || {
        // The process ends after a panic, so no data is used after the unwind.
        let ended = catch_unwind(AssertUnwindSafe(|| {
            let pinned = cpu.map(|cpu| pin_current_thread(cpu).map(|()| cpu)).transpose();
            body(pinned)
        }));
        match ended {
            Ok(Ok(result)) => result,
            Ok(Err(fatal)) => {
                Fatal::new(fatal.code, format!("thread {thread_name}: {}", fatal.reason)).exit()
            }
            Err(panic) => {
                crate::fatal_steps::record();
                panicked(&thread_name, &*panic).exit()
            }
        }
    })
}

/// The panic hook has already printed the location.
fn panicked(thread: &str, panic: &(dyn Any + Send)) -> Fatal {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    Fatal::new(ExitCode::Panic, format!("thread {thread} panicked: {}", text.unwrap_or("no message")))
}
