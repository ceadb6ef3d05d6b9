//! Blocking work off the shard: three threads for a group of shards, each with a FIFO queue. The simulator runs it inline.

use std::sync::{Arc, mpsc};

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::Waker;
use tidemill_core::shard::spawn_pinned;

type Job = Box<dyn FnOnce() + Send>;
type Jobs = mpsc::SyncSender<Job>;

/// The queue capacity of a thread. Each partition queues only a few jobs.
const WAITING_COUNT_MAX: usize = 1024;

/// Runs blocking work. Clones share the threads.
#[derive(Clone)]
pub struct Helper {
    general: Option<Jobs>,
    lengthy: Option<Jobs>,
    compiler: Option<Jobs>,
}

/// A handle to work that was submitted to the helper.
pub struct Task<T> {
    result: mpsc::Receiver<T>,
    /// The helper has a clone until the work is done.
    busy: Arc<()>,
}

impl<T> Task<T> {
    /// The result, once it is done.
    pub fn poll(&self) -> Option<T> {
        self.result.try_recv().ok()
    }

    /// Whether the work is queued or running.
    pub fn is_busy(&self) -> bool {
        Arc::strong_count(&self.busy) > 1
    }
}

/// Starts a thread that runs jobs until all senders are dropped.
fn start_thread(name: &str) -> Result<Jobs, Fatal> {
    let (sender, receiver) = mpsc::sync_channel::<Job>(WAITING_COUNT_MAX);
    let thread = spawn_pinned(name, None, move |_| {
        receiver.into_iter().for_each(|job| job());
        Ok(())
    });
    thread.map(|_| sender).map_err(|error| Fatal::new(ExitCode::Machine, error))
}

/// Submits `work` to `thread`, or runs it inline if there is no thread.
fn run_on<T: Send + 'static>(
    thread: Option<&Jobs>,
    waker: Waker,
    work: impl FnOnce() -> T + Send + 'static,
) -> Task<T> {
    let (sender, result) = mpsc::channel();
    let task = Task { result, busy: Arc::default() };
    let busy = Arc::clone(&task.busy);
    let job: Job = Box::new(move || {
        // The receiver may be gone.
        let _ = sender.send(work());
        drop(busy);
        waker.wake();
    });
    match thread {
        Some(thread) => assert!(thread.try_send(job).is_ok(), "partitions queue only a few jobs each"),
        None => job(),
    }
    task
}

impl Helper {
    /// Starts the threads, which exit when the last clone is dropped. Call it from a thread that is not pinned.
    ///
    /// # Errors
    /// A thread cannot be spawned.
    pub fn start() -> Result<Self, Fatal> {
        let (general, lengthy) = (start_thread("helper")?, start_thread("helper-lengthy")?);
        Ok(Self {
            general: Some(general),
            lengthy: Some(lengthy),
            compiler: Some(start_thread("helper-compiler")?),
        })
    }

    /// Returns a helper that runs all work immediately on the calling thread.
    pub fn inline() -> Self {
        Self { general: None, lengthy: None, compiler: None }
    }

    /// Submits `work` to the helper thread. `waker` wakes the shard when it is done.
    ///
    /// # Panics
    /// If the queue is full. It has capacity for all jobs that partitions can submit.
    pub fn run<T: Send + 'static>(&self, waker: Waker, work: impl FnOnce() -> T + Send + 'static) -> Task<T> {
        run_on(self.general.as_ref(), waker, work)
    }

    /// Runs lengthy work on a second thread, so that it does not delay reads of the log.
    pub fn run_lengthy<T: Send + 'static>(
        &self,
        waker: Waker,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Task<T> {
        run_on(self.lengthy.as_ref(), waker, work)
    }

    /// Compiles a model on a third thread, so that clients do not wait for the verification of a snapshot.
    pub(crate) fn run_compilation<T: Send + 'static>(
        &self,
        waker: Waker,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Task<T> {
        run_on(self.compiler.as_ref(), waker, work)
    }
}
