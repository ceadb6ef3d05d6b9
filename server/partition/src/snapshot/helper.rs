//! Blocking work off the shard: three threads for all partitions, each with a FIFO queue. The simulator runs it inline.

use std::sync::{Arc, mpsc};

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::Waker;
use tidemill_core::shard::spawn_pinned;

type Job = Box<dyn FnOnce() + Send>;
type Jobs = mpsc::SyncSender<Job>;

/// Jobs that may wait: a few of each partition.
const WAITING_COUNT_MAX: usize = 1024;

/// Runs blocking work. Clones share the threads.
#[derive(Clone)]
pub struct Helper {
    usual: Option<Jobs>,
    lengthy: Option<Jobs>,
    compiler: Option<Jobs>,
}

/// Work that the helper does.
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

    /// Whether the work waits or is being done.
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

/// Hands `work` to a thread, or does it at once without one.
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
        Some(thread) => assert!(thread.try_send(job).is_ok(), "a partition asks for one thing at a time"),
        None => job(),
    }
    task
}

impl Helper {
    /// Starts the threads; call it on a thread that is not pinned. They end with the last clone.
    ///
    /// # Errors
    /// No thread to be had.
    pub fn start() -> Result<Self, Fatal> {
        let (usual, lengthy) = (start_thread("helper")?, start_thread("helper-lengthy")?);
        Ok(Self {
            usual: Some(usual),
            lengthy: Some(lengthy),
            compiler: Some(start_thread("helper-compiler")?),
        })
    }

    /// Does all work at once, on the calling thread.
    pub fn inline() -> Self {
        Self { usual: None, lengthy: None, compiler: None }
    }

    /// Hands `work` to the helper; `waker` wakes the shard when it is done.
    ///
    /// # Panics
    /// When more waits than partitions can ask for.
    pub fn run<T: Send + 'static>(&self, waker: Waker, work: impl FnOnce() -> T + Send + 'static) -> Task<T> {
        run_on(self.usual.as_ref(), waker, work)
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
