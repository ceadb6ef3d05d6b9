//! Replicates the audit log. Each broker fetches from each other one the entries that have arrived there since last time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemill_cluster::peer_rpc::{PeerRequest, ServiceId};
use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;
use tidemill_core::task::{Next, Task};

use tidemill_search::Value;
use tidemill_search::scatter::PeerClient;

use super::AuditLog;

/// The time between two rounds. A lost disk takes at most the entries of this time with it.
const INTERVAL: Duration = Duration::from_millis(500);

/// A position in the order in which entries have arrived at one broker. It is the request for those after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditCursor {
    /// A random number that identifies the broker's file. A replaced disk has another one.
    pub file: i64,
    /// The number of the last entry that was read.
    pub arrival: i64,
}

/// Entries after a cursor.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AuditEntries {
    /// The rows of the entries.
    pub rows: Vec<Vec<Value>>,
    /// The cursor after them.
    pub cursor: AuditCursor,
    /// Whether more entries follow.
    pub has_more: bool,
}

impl PeerRequest for AuditCursor {
    const SERVICE: ServiceId = ServiceId::AuditCopy;
    type Response = AuditEntries;
}

/// Keeps this broker's audit log up to date with those of its peers.
pub struct AuditReplication {
    /// The audit log of this broker.
    pub local: Arc<AuditLog>,
    pub(super) peers: Arc<PeerClient>,
    /// Held during a round.
    round: Mutex<()>,
}

impl AuditReplication {
    /// Serves the requests of peers, and fetches their entries until the result is dropped.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(local: Arc<AuditLog>, peers: Arc<PeerClient>) -> std::io::Result<Arc<Self>> {
        let replication = Arc::new(Self { local, peers, round: Mutex::default() });
        let Some(rpc) = &replication.peers.rpc else { return Ok(replication) };
        let local = Arc::clone(&replication.local);
        rpc.serve(1, move |cursor| local.entries_after(cursor))?;
        Task::start_for("audit-copy", &replication, |replication| {
            replication.catch_up();
            Next::After(INTERVAL)
        })?;
        Ok(replication)
    }

    /// Fetches all new entries, and returns the brokers for which that has failed.
    pub fn catch_up(&self) -> Vec<BrokerId> {
        let view = &self.peers.view;
        let _round = locked(&self.round);
        let deadline_ns = self.peers.deadline_ns();
        let mut pending: Vec<BrokerId> = view.map().placement().brokers_in_use(view.map().factors());
        pending.retain(|broker| *broker != view.broker_id());
        let mut failed = Vec::new();
        // Each response gets the full timeout, so that a large backlog does not look like a peer that hangs.
        while !pending.is_empty() && self.peers.clock.monotonic_ns() < deadline_ns {
            let send = |broker| {
                (broker, self.peers.send(broker, &self.local.cursor(broker), self.peers.deadline_ns()))
            };
            for (broker, wait) in pending.drain(..).map(send).collect::<Vec<_>>() {
                match wait().and_then(|entries| {
                    let has_more = entries.has_more;
                    self.local.merge(broker, entries).then_some(has_more)
                }) {
                    Some(has_more) => pending.extend(has_more.then_some(broker)),
                    None => failed.push(broker),
                }
            }
        }
        failed.extend(pending);
        failed.sort_unstable();
        failed
    }
}
