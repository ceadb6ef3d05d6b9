//! Periodic background work.
//!
//! A task is a function that does one step and returns when the next one is due. It runs on a supervised thread, so its
//! panic ends the process. Only threads that serve a queue or do one job use [`background::spawn`] directly.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::background;

/// The result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Run the next step after this pause.
    After(Duration),
    /// The task is finished.
    Done,
}

/// A running task. Dropping it prevents further steps, but does not wait for the current one.
#[derive(Debug)]
#[must_use = "dropping a task stops it"]
pub struct Task {
    running: SyncSender<()>,
    thread: JoinHandle<()>,
}

impl Task {
    /// Starts a task. Its first step runs immediately.
    ///
    /// # Errors
    /// The system provides no thread.
    pub fn start(name: &str, mut step: impl FnMut() -> Next + Send + 'static) -> io::Result<Self> {
        let (running, stopped) = sync_channel(0);
        let run = move || {
            while let Next::After(pause) = step() {
                if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        Ok(Self { running, thread: background::spawn(name, run)? })
    }

    /// Starts a task that ends when `owner` is dropped. Between its steps, it does not keep the owner alive.
    ///
    /// # Errors
    /// The system provides no thread.
    pub fn start_for<T: Send + Sync + 'static>(
        name: &str,
        owner: &Arc<T>,
        mut step: impl FnMut(&Arc<T>) -> Next + Send + 'static,
    ) -> io::Result<()> {
        let owner = Arc::downgrade(owner);
        let run = move || {
            while let Some(Next::After(pause)) = { owner.upgrade().map(|owner| step(&owner)) } {
                std::thread::sleep(pause);
            }
        };
        background::spawn(name, run).map(drop)
    }

    /// Whether a step has returned [`Next::Done`].
    pub fn is_done(&self) -> bool {
        self.thread.is_finished()
    }

    /// Stops the task, and waits for its current step.
    pub fn stop(self) {
        drop(self.running);
        self.thread.join().expect("a panic ends the process");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn steps_repeat_until_the_task_is_done() {
        let ((sender, receiver), mut count) = (channel(), 0);
        let step = move || {
            count += 1;
            sender.send(count).unwrap();
            if count < 3 { Next::After(Duration::ZERO) } else { Next::Done }
        };
        let _task = Task::start("test", step).unwrap();
        assert_eq!(Vec::from_iter(receiver), [1, 2, 3]);
    }

    #[test]
    fn stopping_interrupts_a_pause() {
        let (sender, receiver) = channel();
        let task = Task::start("test", move || sender.send(()).map_or(Next::Done, |()| Next::After(HOUR)));
        receiver.recv().unwrap();
        task.unwrap().stop();
        assert!(receiver.recv().is_err());
    }

    #[test]
    fn a_pause_does_not_keep_the_owner_alive() {
        let (sender, receiver) = channel();
        let owner = Arc::new(sender);
        Task::start_for("test", &owner, |it| it.send(()).map_or(Next::Done, |()| Next::After(HOUR))).unwrap();
        receiver.recv().unwrap();
        drop(owner);
        assert!(receiver.recv().is_err());
    }
}
