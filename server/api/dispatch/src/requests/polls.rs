//! The timers of the polls that wait on this thread.

use std::task::{Context, Poll, Waker};

use super::PendingRequests;
use super::open_requests::remember;
use crate::{ApiError, error};

const WAKEUP_CHECK_MS: u64 = 50;

#[derive(Debug)]
pub(super) struct PollTimer {
    pub(super) deadline_ms: u64,
    pub(super) has_fired: bool,
    waker: Option<Waker>,
}

impl PollTimer {
    pub(super) fn fire(&mut self) {
        self.has_fired = true;
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl PendingRequests {
    /// Schedules a check after this thread may have woken a poll. That poll can be blocked by its client or by another topic.
    pub(super) fn watch_wakeups(&mut self, now_ms: u64) {
        self.wakeup_check_ms = self.wakeup_check_ms.min(now_ms + WAKEUP_CHECK_MS);
        self.note_deadline(self.wakeup_check_ms);
    }

    /// Runs that check if it is due, and returns the time of the next one.
    pub(super) fn check_wakeups(&mut self, now_ms: u64) -> u64 {
        if self.wakeup_check_ms <= now_ms {
            let is_outstanding = self.config.availability.repeat_wakeups(now_ms);
            self.wakeup_check_ms = if is_outstanding { now_ms + WAKEUP_CHECK_MS } else { u64::MAX };
        }
        self.wakeup_check_ms
    }

    /// Starts a timer, which also fires at shutdown.
    pub(super) fn start_poll_timer(&mut self, deadline_ms: u64) -> Result<i64, ApiError> {
        let id = self.poll_timers.insert(PollTimer { deadline_ms, has_fired: false, waker: None });
        let id = id.map_err(|_| error::exhausted("Too many long polls are waiting for jobs"))?;
        self.note_deadline(deadline_ms);
        self.metrics.parked_polls.add(1);
        Ok(id)
    }

    pub(super) fn poll_timer(&mut self, id: i64, context: &Context<'_>) -> Poll<()> {
        let timer = self.poll_timers.get_mut(id).expect("a timer exists until its poll removes it");
        if timer.has_fired {
            return Poll::Ready(());
        }
        remember(&mut timer.waker, context);
        Poll::Pending
    }

    pub(super) fn remove_poll_timer(&mut self, id: i64) {
        self.metrics.parked_polls.add(-1);
        self.poll_timers.remove(id);
    }
}
