//! A thread that runs blocking operations in order for one shard, and wakes the shard after each.
//!
//! The queue needs no bound of its own: the owner submits at most `Io::depth_max` operations.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

use crossbeam_queue::SegQueue;

use super::blocking::execute;
use super::files::Files;
use super::operation::{Completion, Operation, Token};
use super::waker::Waker;

type Finished = Arc<SegQueue<Completion>>;

/// A thread that runs operations one after the other.
pub(crate) struct Helper {
    jobs: Option<Sender<(Token, Operation)>>,
    finished: Finished,
    thread: Option<JoinHandle<()>>,
    in_flight: usize,
}

impl Helper {
    /// Starts the thread. The kernel shows at most 15 bytes of `name`.
    pub(crate) fn start(name: &str, files: Arc<dyn Files>, waker: Waker) -> std::io::Result<Self> {
        let (jobs, queue) = channel::<(Token, Operation)>();
        let finished = Finished::default();
        let done = Arc::clone(&finished);
        let thread = crate::background::spawn(name, move || {
            while let Ok((token, operation)) = queue.recv() {
                let (result, buffer) = execute(&*files, operation);
                done.push(Completion { token, result, buffer });
                waker.wake();
            }
        })?;
        Ok(Self { jobs: Some(jobs), finished, thread: Some(thread), in_flight: 0 })
    }

    pub(crate) fn submit(&mut self, token: Token, operation: Operation) {
        self.in_flight += 1;
        let jobs = self.jobs.as_ref().expect("open until drop");
        jobs.send((token, operation)).expect("the helper thread ends only with its owner");
    }

    /// Moves finished operations to `completions`. Returns their number.
    pub(crate) fn reap(&mut self, completions: &mut Vec<Completion>) -> usize {
        if self.in_flight == 0 {
            return 0;
        }
        let before = completions.len();
        completions.extend(std::iter::from_fn(|| self.finished.pop()));
        let count = completions.len() - before;
        assert!(count <= self.in_flight, "more completions than operations");
        self.in_flight -= count;
        count
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight
    }
}

/// The helper threads of one backend. Durable writes have their own, so that they never wait for fills, reads or
/// renames.
#[derive(Default)]
pub(crate) struct Helpers {
    pub(crate) flush: Option<Helper>,
    pub(crate) other: Option<Helper>,
}

impl Helpers {
    /// Moves finished operations to `completions`. Returns their number.
    pub(crate) fn reap(&mut self, completions: &mut Vec<Completion>) -> usize {
        [&mut self.flush, &mut self.other].into_iter().flatten().map(|helper| helper.reap(completions)).sum()
    }

    pub(crate) fn in_flight(&self) -> usize {
        [&self.flush, &self.other].into_iter().flatten().map(Helper::in_flight).sum()
    }
}

impl Drop for Helper {
    /// Waits for queued operations: they still use their files and buffers.
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
