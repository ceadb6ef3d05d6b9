//! Lets only one process at a time use a node ID.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use serde::{Deserialize, Serialize};
use tidemill_core::ids::BrokerId;
use tidemill_net::Lease;
use tidemill_net::limits::SILENCE_NS_MAX;

/// A process has a rival if a peer keeps refusing it for this long, and meanwhile hears this often from another one. The
/// connections of a crashed predecessor have timed out by then.
const RIVAL_NS_MIN: u64 = SILENCE_NS_MAX + 1_000_000_000;
const RIVAL_REPORT_COUNT_MIN: u64 = 4;
/// A refusal is forgotten after this time.
const REFUSAL_NS_MAX: u64 = 10_000_000_000;

/// The process that a peer accepts under a node ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Holder {
    pub process: u64,
    pub address: String,
    pub report_count: u64,
}

/// Another running process with this broker's node ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rival {
    /// Its peer address.
    pub address: String,
    /// A broker that accepts it.
    pub witness: BrokerId,
    /// Whether that broker has never accepted this process, which is therefore the second one.
    pub was_first: bool,
}

#[derive(Debug)]
struct Refusal {
    first: (Holder, u64),
    last: (Holder, u64),
}

/// The holders of the peers' node IDs, and the peers that have another holder of this broker's.
#[derive(Debug, Default)]
pub(super) struct Holders {
    peers: BTreeMap<BrokerId, (Holder, Weak<()>)>,
    refusals: BTreeMap<BrokerId, Refusal>,
}

impl Holders {
    /// The holder of a node ID, if it is connected.
    pub fn connected(&self, broker: BrokerId) -> Option<&Holder> {
        self.peers.get(&broker).filter(|(_, lease)| lease.strong_count() > 0).map(|(holder, _)| holder)
    }

    /// Makes a process the holder of a node ID, or counts another one of its reports.
    pub fn admit(&mut self, broker: BrokerId, process: u64, address: String) -> Lease {
        let known = self.peers.get(&broker).filter(|(holder, _)| holder.process == process);
        let lease = known.and_then(|(_, lease)| lease.upgrade()).unwrap_or_default();
        let report_count = known.map_or(0, |(holder, _)| holder.report_count) + 1;
        self.peers.insert(broker, (Holder { process, address, report_count }, Arc::downgrade(&lease)));
        self.refusals.remove(&broker);
        lease
    }

    /// Records that a peer accepts another process instead of this one.
    pub fn note_refusal(&mut self, witness: BrokerId, holder: Holder, now_ns: u64) {
        let last = (holder, now_ns);
        let known = self.refusals.remove(&witness).filter(|it| it.first.0.process == last.0.process);
        self.refusals
            .insert(witness, Refusal { first: known.map_or_else(|| last.clone(), |it| it.first), last });
    }

    /// A process that is known to be running with this broker's node ID.
    pub fn rival(&mut self, now_ns: u64) -> Option<Rival> {
        self.refusals.retain(|_, it| now_ns.saturating_sub(it.last.1) < REFUSAL_NS_MAX);
        let proven = self.refusals.iter().filter(|(_, Refusal { first, last })| {
            last.1 - first.1 >= RIVAL_NS_MIN
                && last.0.report_count >= first.0.report_count + RIVAL_REPORT_COUNT_MIN
        });
        let rivals = proven.map(|(witness, it)| Rival {
            address: it.last.0.address.clone(),
            witness: *witness,
            was_first: !self.peers.contains_key(witness),
        });
        rivals.max_by_key(|it| it.was_first)
    }
}
