//! State consistency check. At a fixed interval of entries, each replica computes digests of its tables, and sends them
//! to its peers once that entry is committed. If a majority of the voters agrees on different digests, the replica has
//! diverged: it gives up leadership and exits. If a group of two voters disagrees, the follower exits.
//!
//! ```text
//! frame: entry u64 │ version of the digests u32 │ tables u32 │ tables: number u64, rows u64, digest u64
//! ```
//!
//! The cost is bounded: only a few checks are retained, and each sends a few hundred bytes to each peer.

use std::collections::VecDeque;

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::metrics::{Counter, Labels, Registry};
use tidemill_engine::Engine;
use tidemill_engine::table::{DIGEST_VERSION, TableDigest};
use tidemill_raft::{NodeId, Raft};

use crate::snapshot::{TABLE_BYTES, first_difference, put_tables, take_tables, u32_at, u64_at};
use crate::{Peers, ReplicaFrame};

/// The number of checks for which the local digests are retained.
const OWN_COUNT_MAX: usize = 8;
/// The number of received digests that are retained for comparison.
const RECEIVED_COUNT_MAX: usize = 64;
/// The maximum number of tables in a frame.
const TABLE_COUNT_MAX: usize = 1024;
const HEADER_BYTES: usize = 16;

/// Counts comparisons by result.
#[derive(Clone, Debug)]
pub struct ComparisonMetrics {
    equal: Counter,
    different: Counter,
}

impl ComparisonMetrics {
    /// Registers `tidemill_state_comparisons_total`, with a label for the result.
    pub fn register(registry: &Registry, labels: Labels<'_>) -> Self {
        let counter = |result: &str| {
            let mut all = labels.to_vec();
            all.push(("result", result));
            let help =
                "Comparisons of a partition's state with that of another replica at the same log entry.";
            registry.counter("tidemill_state_comparisons_total", help, &all)
        };
        Self { equal: counter("equal"), different: counter("different") }
    }
}

struct OwnDigests {
    index: u64,
    digests: Vec<TableDigest>,
    is_sent: bool,
    compared: Vec<NodeId>,
}

struct ReceivedDigests {
    index: u64,
    from: NodeId,
    digests: Vec<TableDigest>,
}

/// Compares the tables of one replica with those of the others.
pub(crate) struct ConsistencyCheck {
    partition: PartitionId,
    /// The number of entries between two checks.
    interval: u64,
    metrics: ComparisonMetrics,
    own: VecDeque<OwnDigests>,
    received: VecDeque<ReceivedDigests>,
    equal_count: u64,
    /// Whether digests were received or sent since the last comparison.
    has_new_digests: bool,
    /// The last index at which a majority of the voters agreed with this replica.
    agreed: u64,
    /// The first index at which another replica had different digests, until all voters agree again.
    differs_at: Option<u64>,
    /// The error with which this replica exits once it has given up leadership.
    overruled: Option<String>,
}

fn decode(body: &[u8]) -> Option<(u64, Vec<TableDigest>)> {
    let (header, tables) = body.split_at_checked(HEADER_BYTES)?;
    let (version, count) = (u32_at(header, 8), u32_at(header, 12) as usize);
    if version != DIGEST_VERSION || count > TABLE_COUNT_MAX || tables.len() != count * TABLE_BYTES {
        return None;
    }
    Some((u64_at(header, 0), take_tables(tables)?))
}

fn encode(own: &OwnDigests) -> Vec<u8> {
    let mut body = Vec::with_capacity(HEADER_BYTES + own.digests.len() * TABLE_BYTES);
    body.extend_from_slice(&own.index.to_le_bytes());
    body.extend_from_slice(&DIGEST_VERSION.to_le_bytes());
    body.extend_from_slice(&(own.digests.len() as u32).to_le_bytes());
    put_tables(&own.digests, &mut body);
    body
}

impl ConsistencyCheck {
    pub(crate) fn new(partition: PartitionId, interval: u64, metrics: ComparisonMetrics) -> Self {
        assert!(interval >= 1, "the interval must be positive");
        Self {
            partition,
            interval,
            metrics,
            own: VecDeque::new(),
            received: VecDeque::new(),
            equal_count: 0,
            has_new_digests: false,
            agreed: 0,
            differs_at: None,
            overruled: None,
        }
    }

    /// The first index at which another replica's tables differed from the local ones, until all voters agree again.
    pub(crate) fn differs_at(&self) -> Option<u64> {
        self.differs_at
    }

    /// The number of comparisons in which another replica's tables matched the local ones.
    pub(crate) fn equal_count(&self) -> u64 {
        self.equal_count
    }

    /// The index of the newest local digests, or 0 if there are none.
    pub(crate) fn last_index(&self) -> u64 {
        self.own.back().map_or(0, |own| own.index)
    }

    /// Whether replicas compare their tables as of entry `index`.
    pub(crate) fn compares(&self, index: u64) -> bool {
        index.is_multiple_of(self.interval)
    }

    /// Computes the digests of the tables after entry `index`.
    pub(crate) fn note_applied(&mut self, index: u64, engine: &Engine) {
        assert!(self.compares(index), "digests are computed only at the interval");
        self.forget_after(index - 1);
        if self.own.len() == OWN_COUNT_MAX {
            self.own.pop_front();
        }
        let digests = engine.table_digests().into_iter().filter(|table| table.row_count > 0).collect();
        self.own.push_back(OwnDigests { index, digests, is_sent: false, compared: Vec::new() });
    }

    /// Drops the local digests after `index`, because the tables were rolled back or replaced.
    pub(crate) fn forget_after(&mut self, index: u64) {
        self.own.retain(|own| own.index <= index);
    }

    /// Stores the digests that another replica has sent.
    pub(crate) fn on_digests(&mut self, from: NodeId, body: &[u8]) {
        let Some((index, digests)) = decode(body) else {
            tracing::debug!(
                partition = self.partition.get(),
                "ignoring state checksums in an unknown format"
            );
            return;
        };
        self.received.retain(|known| known.from != from || known.index != index);
        if self.received.len() == RECEIVED_COUNT_MAX {
            self.received.pop_front();
        }
        self.received.push_back(ReceivedDigests { index, from, digests });
        self.has_new_digests = true;
    }

    /// Sends the digests of committed entries to the peers. Compares digests if there are new ones, or while replicas
    /// differ.
    pub(crate) fn exchange(&mut self, raft: &Raft, committed: u64, peers: &mut dyn Peers) {
        for own in self.own.iter_mut().take_while(|own| own.index <= committed) {
            if !std::mem::replace(&mut own.is_sent, true) {
                let body = encode(own);
                for member in raft.progress().iter().filter(|member| member.id != raft.id()) {
                    // A lost frame needs no retry, because the next check covers the same state.
                    let _ = peers.send(member.id, self.partition, ReplicaFrame::StateDigests, &[&body]);
                }
                self.has_new_digests = true;
            }
        }
        if std::mem::take(&mut self.has_new_digests) || self.differs_at.is_some() {
            let comparable = self.own.iter().take_while(|own| own.index <= committed).count();
            (0..comparable).for_each(|at| self.compare(at, raft));
        }
    }

    fn compare(&mut self, at: usize, raft: &Raft) {
        let voters = raft.configuration().voters;
        let Self { partition, own, received, metrics, differs_at, agreed, overruled, equal_count, .. } = self;
        let own = &mut own[at];
        for other in received.iter().filter(|other| other.index == own.index) {
            if own.compared.contains(&other.from) {
                continue;
            }
            own.compared.push(other.from);
            let Some(table) = first_difference(&own.digests, &other.digests) else {
                metrics.equal.increment();
                *equal_count += 1;
                continue;
            };
            metrics.different.increment();
            differs_at.get_or_insert(own.index);
            let (index, broker) = (own.index, other.from.broker().map(BrokerId::get));
            tracing::error!(
                partition = partition.get(),
                index,
                table,
                broker,
                "the state of two replicas differs at the same log entry"
            );
        }
        let of_voters =
            || received.iter().filter(|other| other.index == own.index && voters.contains(other.from));
        let count = |digests: &[TableDigest]| {
            of_voters().filter(|other| first_difference(&other.digests, digests).is_none()).count()
        };
        let own_count = count(&own.digests) + usize::from(voters.contains(raft.id()));
        if 2 * own_count > voters.len() {
            *agreed = (*agreed).max(own.index);
            if own_count == voters.len() && differs_at.is_some_and(|index| index < own.index) {
                *differs_at = None;
            }
            return;
        }
        let leader = raft.leadership().leader;
        let majority = of_voters().find(|other| {
            let is_majority = 2 * count(&other.digests) > voters.len();
            let is_tie = voters.len() == 2 && other.from == leader;
            (is_majority || is_tie) && first_difference(&other.digests, &own.digests).is_some()
        });
        let Some(other) = majority else { return };
        let table = first_difference(&own.digests, &other.digests).expect("the digests differ");
        let index = own.index;
        overruled.get_or_insert_with(|| {
            format!(
                "partition {partition}: the state differs from that of the other replicas after entry {index}, first in \
                 table {table}; the broker exits and will rebuild the state on its next start"
            )
        });
    }

    /// Whether this replica's tables differ from those of the majority.
    pub(crate) fn is_overruled(&self) -> bool {
        self.overruled.is_some()
    }

    /// The error message, and the last index at which a majority of the voters agreed with this replica.
    pub(crate) fn take_overruled(&mut self) -> Option<(String, u64)> {
        Some((self.overruled.take()?, self.agreed))
    }
}
