//! Tracks which calls of a connection need polling. One task runs all of them. Each call slot has a waker that outlives its
//! call, so calls allocate none, and a late wake-up only causes a spurious poll.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Wake, Waker};

use tidemill_core::background::locked;

/// The wakers of the calls of one connection.
#[derive(Default)]
pub(crate) struct CallWakers {
    list: Arc<Mutex<List>>,
    places: Vec<(Arc<CallSlot>, Waker)>,
    /// Retained to reuse its allocation.
    woken: Vec<usize>,
}

#[derive(Default)]
struct List {
    woken: Vec<usize>,
    /// The task of the connection.
    task: Option<Waker>,
}

struct CallSlot {
    index: usize,
    /// Whether it is in the list.
    is_woken: AtomicBool,
    list: Arc<Mutex<List>>,
}

impl Wake for CallSlot {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_woken.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut list = locked(&self.list);
        list.woken.push(self.index);
        if let Some(task) = list.task.take() {
            task.wake();
        }
    }
}

impl CallWakers {
    /// The waker of a call slot.
    pub(crate) fn waker(&mut self, index: usize) -> &Waker {
        while self.places.len() <= index {
            let (index, list) = (self.places.len(), self.list.clone());
            let place = Arc::new(CallSlot { index, is_woken: AtomicBool::new(false), list });
            self.places.push((place.clone(), place.into()));
        }
        &self.places[index].1
    }

    /// Returns the slots woken since the last call, and registers the task's waker.
    pub(crate) fn take(&mut self, task: &Waker) -> Vec<usize> {
        let mut woken = std::mem::take(&mut self.woken);
        let mut list = locked(&self.list);
        std::mem::swap(&mut woken, &mut list.woken);
        if !list.task.as_ref().is_some_and(|known| known.will_wake(task)) {
            list.task = Some(task.clone());
        }
        drop(list);
        woken.iter().for_each(|index| self.places[*index].0.is_woken.store(false, Ordering::Release));
        woken
    }

    /// Returns a list for reuse.
    pub(crate) fn recycle(&mut self, mut woken: Vec<usize>) {
        woken.clear();
        self.woken = woken;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_listed_once_and_wakes_the_task() {
        let mut wakers = CallWakers::default();
        let (task, other) = (Arc::new(Task::default()), Arc::new(Task::default()));
        let waker = wakers.waker(2).clone();
        assert!(wakers.take(&task.clone().into()).is_empty());
        waker.wake_by_ref();
        waker.wake_by_ref();
        wakers.waker(0).wake_by_ref();
        assert!(task.0.swap(false, Ordering::Relaxed));
        assert_eq!(wakers.take(&other.clone().into()), [2, 0]);
        waker.wake();
        assert!(other.0.load(Ordering::Relaxed) && !task.0.load(Ordering::Relaxed));
        assert_eq!(wakers.take(&task.into()), [2]);
    }

    #[derive(Default)]
    struct Task(AtomicBool);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
}
