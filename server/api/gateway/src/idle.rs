//! Idle connections. When an address is near its connection limit, the longest idle connection is evicted for a new client.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use tokio::sync::Notify;

/// The idle connections of one address, the longest idle first.
#[derive(Default)]
pub(super) struct IdleConnections {
    last: Cell<u64>,
    waiting: RefCell<BTreeMap<u64, Rc<Notify>>>,
}

impl IdleConnections {
    /// Signals the longest idle connection, if any, to close.
    pub(super) fn close_longest(&self) {
        if let Some((_, close)) = self.waiting.borrow_mut().pop_first() {
            close.notify_one();
        }
    }
}

/// One connection: idle, or busy with a request.
pub(super) struct Activity {
    all: Rc<IdleConnections>,
    idle_as: Cell<Option<u64>>,
    close: Rc<Notify>,
}

impl Activity {
    /// A new connection, which is idle.
    pub(super) fn new(all: Rc<IdleConnections>) -> Self {
        let activity = Self { all, idle_as: Cell::new(None), close: Rc::default() };
        activity.end_request();
        activity
    }

    pub(super) fn begin_request(&self) {
        if let Some(number) = self.idle_as.take() {
            self.all.waiting.borrow_mut().remove(&number);
        }
    }

    pub(super) fn end_request(&self) {
        let number = self.all.last.get() + 1;
        self.all.last.set(number);
        self.idle_as.set(Some(number));
        self.all.waiting.borrow_mut().insert(number, self.close.clone());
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
