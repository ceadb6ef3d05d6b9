//! Early termination of a run.

use std::cell::Cell;
use std::time::Duration;

use tokio::sync::Notify;

/// A stop signal for all tasks of one thread.
#[derive(Debug, Default)]
pub struct Stop {
    is_asked: Cell<bool>,
    waiting: Notify,
}

impl Stop {
    /// Sends the signal.
    pub fn ask(&self) {
        self.is_asked.set(true);
        self.waiting.notify_waiters();
    }

    /// Whether the signal was sent.
    pub fn is_asked(&self) -> bool {
        self.is_asked.get()
    }

    /// Waits for `time` or until the signal.
    pub async fn rest(&self, time: Duration) {
        if !self.is_asked() {
            let _ = tokio::time::timeout(time, self.waiting.notified()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;
    use std::time::Instant;

    use super::*;

    #[test]
    fn who_rests_is_woken_and_rests_no_more() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let (stop, long) = (Rc::new(Stop::default()), Duration::from_secs(600));
            stop.rest(Duration::from_millis(1)).await;
            assert!(!stop.is_asked());
            let (resting, begin) = (stop.clone(), Instant::now());
            let rests = tokio::task::spawn_local(async move { resting.rest(long).await });
            tokio::task::yield_now().await;
            stop.ask();
            rests.await.unwrap();
            stop.rest(long).await;
            assert!(stop.is_asked() && begin.elapsed() < long / 2);
        });
    }
}
