//! Limits the number of large bodies in memory, and keeps one slow destination from using the whole limit.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use tidemill_core::background::locked;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::Destination;
use crate::limits::LARGE_BODY_COUNT_MAX;

/// The permits for [`LARGE_BODY_COUNT_MAX`] bodies.
pub struct BodyBudget {
    total: Arc<Semaphore>,
    /// Holders and waiters keep the semaphore of their destination alive.
    shares: Mutex<HashMap<Destination, Weak<Semaphore>>>,
    per_destination: usize,
}

/// Counts one body for as long as it exists.
#[derive(Debug)]
pub struct BodyPermit {
    _total: OwnedSemaphorePermit,
    _share: OwnedSemaphorePermit,
}

impl BodyBudget {
    /// One destination may hold `per_destination` of the permits.
    pub fn new(per_destination: usize) -> Self {
        Self {
            total: Arc::new(Semaphore::new(LARGE_BODY_COUNT_MAX)),
            shares: Mutex::default(),
            per_destination,
        }
    }

    /// Waits for the destination's share first, so that its waiters do not queue in front of other destinations.
    pub async fn acquire(&self, destination: &Destination) -> BodyPermit {
        let share = self.share_of(destination).acquire_owned().await.expect("it is never closed");
        let total = self.total.clone().acquire_owned().await.expect("it is never closed");
        BodyPermit { _total: total, _share: share }
    }

    fn share_of(&self, destination: &Destination) -> Arc<Semaphore> {
        let mut shares = locked(&self.shares);
        shares.get(destination).and_then(Weak::upgrade).unwrap_or_else(|| {
            shares.retain(|_, share| share.strong_count() > 0);
            let share = Arc::new(Semaphore::new(self.per_destination));
            shares.insert(destination.clone(), Arc::downgrade(&share));
            share
        })
    }
}
