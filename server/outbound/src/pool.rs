//! Idle connections, for reuse by later requests.

use std::collections::VecDeque;
use std::sync::Mutex;

use tidemill_core::background::locked;
use tidemill_core::time::Clock;

use crate::Destination;
use crate::connect::Connection;
use crate::limits::IDLE_CONNECTION_TIME_MAX;

/// A destination, and the ID of the TLS settings if they are not the defaults.
pub(crate) type PoolKey = (Destination, Option<u64>);

struct Idle {
    key: PoolKey,
    connection: Connection,
    since_ns: u64,
}

/// The connections, oldest first.
pub(crate) struct Pool {
    idle: Mutex<VecDeque<Idle>>,
    count_max: usize,
    clock: Clock,
}

impl Pool {
    pub(crate) fn new(count_max: usize) -> Self {
        Self { idle: Mutex::default(), count_max, clock: Clock::system() }
    }

    /// Takes the most recently used connection for a key, and closes the expired ones.
    pub(crate) fn take(&self, key: &PoolKey) -> Option<Connection> {
        let oldest_ns = self.clock.monotonic_ns().saturating_sub(IDLE_CONNECTION_TIME_MAX.as_nanos() as u64);
        let mut idle = locked(&self.idle);
        while idle.front().is_some_and(|entry| entry.since_ns < oldest_ns) {
            idle.pop_front();
        }
        let index = idle.iter().rposition(|entry| entry.key == *key && !entry.connection.is_closed())?;
        idle.remove(index).map(|entry| entry.connection)
    }

    /// Stores a connection whose response has been read completely.
    pub(crate) fn put(&self, key: PoolKey, connection: Connection) {
        if connection.is_closed() {
            return;
        }
        let mut idle = locked(&self.idle);
        if idle.len() >= self.count_max {
            idle.pop_front();
        }
        idle.push_back(Idle { key, connection, since_ns: self.clock.monotonic_ns() });
    }
}
