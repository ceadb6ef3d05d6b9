//! Admission control for large requests. A gateway thread bounds their total size, from the first byte read until the
//! response. The others wait unread in their connections, whose flow-control windows are small. A request is refused only if
//! the queue is full.
//!
//! ```text
//!   size from the message prefix ─▶ enter ─▶ admitted ─▶ read ─▶ hand over to the call ─▶ response: leave
//!                                     └─ queued ─┘
//! ```

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use tidemill_core::limits::LARGE_REQUESTS_BYTES_MAX;

use super::open_requests::remember;
use super::slab::Slab;

/// Requests in the queue. Each one has up to a window of unread bytes.
const QUEUED_COUNT_MAX: usize = 1024;
/// Requests that are admitted or queued.
const LARGE_REQUEST_COUNT_MAX: usize = 1 << 16;

/// The large requests of one gateway thread.
#[derive(Debug)]
pub struct LargeRequests {
    slab: Slab<LargeRequest>,
    queue: VecDeque<i64>,
    /// Bytes of all admitted requests.
    byte_count: usize,
    /// A request that was just read and that its call has not claimed yet.
    handed_over: Option<i64>,
}

#[derive(Debug)]
struct LargeRequest {
    byte_count: usize,
    is_admitted: bool,
    waker: Option<Waker>,
}

impl LargeRequests {
    pub(crate) fn new(thread: usize) -> Self {
        let slab = Slab::new(thread, LARGE_REQUEST_COUNT_MAX);
        Self { slab, queue: VecDeque::new(), byte_count: 0, handed_over: None }
    }

    /// Registers a request of this size. Returns `None` if the queue is full.
    pub fn enter(&mut self, byte_count: usize) -> Option<i64> {
        if let Some(forgotten) = self.handed_over.take() {
            self.leave(forgotten);
        }
        if self.queue.len() >= QUEUED_COUNT_MAX {
            return None;
        }
        let id = self.slab.insert(LargeRequest { byte_count, is_admitted: false, waker: None }).ok()?;
        self.queue.push_back(id);
        self.admit();
        Some(id)
    }

    /// Admits requests in FIFO order within the limit. A sole request is admitted at any size.
    fn admit(&mut self) {
        while let Some(id) = self.queue.front() {
            // Skip requests whose client disconnected.
            if let Some(next) = self.slab.get_mut(*id) {
                let byte_count = self.byte_count + next.byte_count;
                if self.byte_count > 0 && byte_count > LARGE_REQUESTS_BYTES_MAX {
                    return;
                }
                (self.byte_count, next.is_admitted) = (byte_count, true);
                if let Some(waker) = next.waker.take() {
                    waker.wake();
                }
            }
            self.queue.pop_front();
        }
    }

    /// Ready when the request may be read.
    pub(crate) fn poll(&mut self, id: i64, context: &Context<'_>) -> Poll<()> {
        let request = self.slab.get_mut(id).expect("a large request is there until it leaves");
        if request.is_admitted {
            return Poll::Ready(());
        }
        remember(&mut request.waker, context);
        Poll::Pending
    }

    /// Wakes all waiting tasks at shutdown.
    pub(crate) fn wake_all(&mut self) {
        self.slab.iter_mut().filter_map(|request| request.waker.take()).for_each(Waker::wake);
    }

    /// Releases a request after its response or a disconnect.
    pub fn leave(&mut self, id: i64) {
        let Some(request) = self.slab.remove(id) else { return };
        if request.is_admitted {
            assert!(self.byte_count >= request.byte_count, "more bytes leave than came in");
            self.byte_count -= request.byte_count;
        }
        self.admit();
    }

    /// Hands a fully read request to its call, which starts before any other task runs.
    pub fn hand_over(&mut self, id: i64) {
        if let Some(forgotten) = self.handed_over.replace(id) {
            self.leave(forgotten);
        }
    }

    /// Claims the large request of the starting call, if any.
    pub(crate) fn take_over(&mut self) -> Option<i64> {
        self.handed_over.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_admitted(requests: &mut LargeRequests, id: i64) -> bool {
        requests.poll(id, &Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn large_requests_are_admitted_in_order_and_within_the_bound() {
        let mut requests = LargeRequests::new(0);
        let half = LARGE_REQUESTS_BYTES_MAX / 2;
        let all = [half, half, half, 1].map(|byte_count| requests.enter(byte_count).unwrap());
        assert_eq!(all.map(|id| is_admitted(&mut requests, id)), [true, true, false, false]);
        requests.leave(all[1]);
        let fifth = requests.enter(half).unwrap();
        assert!(is_admitted(&mut requests, all[2]) && !is_admitted(&mut requests, all[3]));
        assert!(!is_admitted(&mut requests, fifth));
        requests.leave(all[0]);
        assert!(is_admitted(&mut requests, all[3]) && !is_admitted(&mut requests, fifth));
        [fifth, all[2], all[3]].into_iter().for_each(|id| requests.leave(id));
        assert_eq!((requests.byte_count, requests.slab.len(), requests.queue.len()), (0, 0, 0));
    }

    #[test]
    fn a_sole_request_is_always_admitted_and_the_queue_is_bounded() {
        let mut requests = LargeRequests::new(0);
        let alone = requests.enter(usize::MAX / 2).unwrap();
        assert!(is_admitted(&mut requests, alone));
        let queued: Vec<i64> = std::iter::from_fn(|| requests.enter(1)).collect();
        assert_eq!(queued.len(), QUEUED_COUNT_MAX);
        // Some clients disconnect while queued.
        queued[..100].iter().for_each(|id| requests.leave(*id));
        requests.leave(alone);
        assert!(queued[100..].iter().all(|id| is_admitted(&mut requests, *id)));
        assert_eq!(requests.byte_count, QUEUED_COUNT_MAX - 100);
    }

    #[test]
    fn a_request_that_no_call_takes_over_is_forgotten() {
        let mut requests = LargeRequests::new(0);
        let first = requests.enter(10).unwrap();
        requests.hand_over(first);
        assert_eq!(requests.take_over(), Some(first));
        requests.hand_over(first);
        let second = requests.enter(10).unwrap();
        assert!(requests.byte_count == 10 && is_admitted(&mut requests, second));
        assert_eq!(requests.take_over(), None);
    }
}
