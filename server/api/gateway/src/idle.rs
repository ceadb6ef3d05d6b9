//! Idle connections. When an address is near its connection limit, the longest idle connection is evicted for a new client.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};

use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tokio::sync::Notify;

static CLOCK: LazyLock<Clock> = LazyLock::new(Clock::system);

/// When a connection became idle, and its address in memory, which breaks ties.
type IdleKey = (u64, usize);

/// The idle connections of one address on one thread. Another thread takes the lock only to evict one.
#[derive(Default)]
pub(super) struct IdleConnections(Mutex<BTreeMap<IdleKey, Arc<Notify>>>);

impl IdleConnections {
    /// Signals the longest idle connection of all threads, if any, to close.
    pub(super) fn close_longest<'a>(threads: impl Iterator<Item = &'a Self>) {
        let firsts = threads.filter_map(|thread| Some((*locked(&thread.0).first_key_value()?.0, thread)));
        if let Some((_, close)) =
            firsts.min_by_key(|(key, _)| *key).and_then(|(_, thread)| locked(&thread.0).pop_first())
        {
            close.notify_one();
        }
    }
}

/// One connection: idle, or busy with a request.
pub(super) struct Activity {
    all: Arc<IdleConnections>,
    idle_as: Cell<Option<IdleKey>>,
    close: Arc<Notify>,
}

impl Activity {
    /// A new connection, which is idle.
    pub(super) fn new(all: Arc<IdleConnections>) -> Self {
        let activity = Self { all, idle_as: Cell::new(None), close: Arc::default() };
        activity.end_request();
        activity
    }

    pub(super) fn begin_request(&self) {
        if let Some(key) = self.idle_as.take() {
            locked(&self.all.0).remove(&key);
        }
    }

    pub(super) fn end_request(&self) {
        let key = (CLOCK.monotonic_ns(), Arc::as_ptr(&self.close).addr());
        self.idle_as.set(Some(key));
        locked(&self.all.0).insert(key, self.close.clone());
    }

    pub(super) fn is_idle(&self) -> bool {
        self.idle_as.get().is_some()
    }

    /// Completes when the connection must close.
    pub(super) async fn evicted(&self) {
        self.close.notified().await;
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        self.begin_request();
    }
}
