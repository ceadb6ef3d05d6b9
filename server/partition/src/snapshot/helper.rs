//! Blocking work off the shard: one thread for all partitions, in the order asked for. The simulator does it at once.

use std::sync::{Arc, mpsc};

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::Waker;
use tidemill_core::shard::spawn_pinned;

type Job = Box<dyn FnOnce() + Send>;

/// Jobs that may wait: a few of each partition.
const WAITING_COUNT_MAX: usize = 1024;

/// Runs blocking work. Clones share the thread.
#[derive(Clone)]
pub struct Helper(Option<mpsc::SyncSender<Job>>);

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

impl Helper {
    /// Starts the thread; call it on a thread that is not pinned. It ends with the last clone.
    ///
    /// # Errors
    /// No thread to be had.
    pub fn start() -> Result<Self, Fatal> {
        let (sender, receiver) = mpsc::sync_channel::<Job>(WAITING_COUNT_MAX);
        let thread = spawn_pinned("helper", None, move |_| {
            receiver.into_iter().for_each(|job| job());
            Ok(())
        });
        thread.map(|_| Self(Some(sender))).map_err(|error| Fatal::new(ExitCode::Machine, error))
    }

    /// Does all work at once, on the calling thread.
    pub fn inline() -> Self {
        Self(None)
    }

    /// Hands `work` to the helper; `waker` wakes the shard when it is done.
    ///
    /// # Panics
    /// When more waits than partitions can ask for.
    pub fn run<T: Send + 'static>(&self, waker: Waker, work: impl FnOnce() -> T + Send + 'static) -> Task<T> {
        let (sender, result) = mpsc::channel();
        let task = Task { result, busy: Arc::default() };
        let busy = Arc::clone(&task.busy);
        let job: Job = Box::new(move || {
            // The receiver may be gone.
            let _ = sender.send(work());
            drop(busy);
            waker.wake();
        });
        match &self.0 {
            Some(thread) => assert!(thread.try_send(job).is_ok(), "a partition asks for one thing at a time"),
            None => job(),
        }
        task
    }
}
