//! Exchanges the shared state, the status of sinks, dead letters and missing log with the other brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tidemill_cluster::ClusterView;
use tidemill_cluster::peer_rpc::{CallError, PeerRequest, PeerRpc, ServiceId};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::time::Clock;
use tidemill_sinks::{Batch, Failure, SinkPosition, SinkStatus, Sinks, oldest_position, read_batch};

use crate::Exporters;
use crate::dead_letters::copies;
use crate::dead_letters::counts::LetterCount;
use crate::dead_letters::erasures::{self, Scan};
use crate::dead_letters::handover::Backlog;
use crate::limits::REQUEST_TIMEOUT;
use crate::replay::{LetterListing, ReplayStep};
use crate::state::{Item, SharedState};

const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a listing waits for all peers together. `tidemill status` gives up after twice this time.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// A request about copies may read and flush a whole dead-letter file.
const COPY_TIMEOUT: Duration = Duration::from_secs(5);
/// The size of the log in one response. Raft's messages share the connection.
const CHUNK_BYTES: usize = 256 << 10;
/// The number of items in one request.
const ITEM_COUNT: usize = 32;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Request {
    Push(Vec<Item>),
    Pull {
        sink: String,
        partition: PartitionId,
    },
    /// The entries of all sinks.
    Entries,
    Status,
    DeadLetters(String),
    Replay {
        sink: String,
        is_first: bool,
    },
    LetterCounts,
    Backlog,
    /// Lines of a removed broker's dead-letter file.
    HandOver {
        sink: String,
        partition: PartitionId,
        base64: String,
    },
    /// A request of this broker about the copies of its dead letters.
    Copies(BrokerId, copies::Request),
    Erasures {
        partition: PartitionId,
        after: u64,
    },
    /// A chunk of the batch after `place`. Later chunks give its last entry, so that they read the same batch.
    Read {
        partition: PartitionId,
        place: SinkPosition,
        last: Option<u64>,
        offset: usize,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Response {
    /// The time at which the receiver started. After a restart it may have lost items.
    Pushed(i64),
    Items(Vec<Item>),
    Status(Vec<SinkStatus>),
    Chunk {
        end: SinkPosition,
        length: usize,
        base64: String,
    },
    NoLog,
    DeadLetters(Result<LetterListing, String>),
    Replayed(ReplayStep),
    LetterCounts(Vec<LetterCount>),
    Backlog(Backlog),
    HandedOver(Result<(), String>),
    Copies(Result<copies::Response, String>),
    Erasures(Scan),
}

impl PeerRequest for Request {
    const SERVICE: ServiceId = ServiceId::Exporters;
    type Response = Response;
}

/// The other brokers. A standalone broker has none.
pub struct Peers {
    view: Arc<ClusterView>,
    rpc: Option<Arc<PeerRpc>>,
    state: Arc<SharedState>,
    clock: Clock,
    /// It serves the requests about dead letters.
    pub exporters: Arc<OnceLock<Weak<Exporters>>>,
    /// For each peer: when it started, and the last change that it has received.
    pushed: Mutex<BTreeMap<BrokerId, (i64, u64)>>,
}

impl Peers {
    /// Starts to serve their requests.
    pub fn start(
        view: Arc<ClusterView>,
        rpc: Option<Arc<PeerRpc>>,
        (state, sinks): (Arc<SharedState>, Sinks),
        clock: Clock,
    ) -> std::io::Result<Self> {
        let exporters = Arc::<OnceLock<Weak<Exporters>>>::default();
        if let Some(rpc) = &rpc {
            let (state, exporters, started_ms) =
                (Arc::clone(&state), Arc::clone(&exporters), clock.wall().ms());
            // A replay occupies one thread.
            rpc.serve(3, move |request| respond(request, &state, &sinks, &exporters, started_ms))?;
        }
        Ok(Self { view, rpc, state, clock, exporters, pushed: Mutex::default() })
    }

    fn reachable(&self) -> Vec<BrokerId> {
        let peers = self.view.peers().into_iter().filter(|peer| peer.member.state.is_reachable());
        peers.map(|peer| peer.broker).filter(|broker| *broker != self.view.broker_id()).collect()
    }

    fn call(&self, broker: BrokerId, request: &Request) -> Result<Response, CallError> {
        self.rpc.as_ref().ok_or(CallError::Refused)?.call(broker, request).wait(TIMEOUT)
    }

    /// Sends a request to all reachable peers at once, and waits for at most `time`.
    fn call_all(&self, request: &Request, time: Duration) -> Vec<(BrokerId, Result<Response, CallError>)> {
        self.call_each(self.reachable().into_iter().map(|broker| (broker, request)), time)
    }

    /// Sends all requests at once, and waits for at most `time`.
    fn call_each<'a>(
        &self,
        requests: impl Iterator<Item = (BrokerId, &'a Request)>,
        time: Duration,
    ) -> Vec<(BrokerId, Result<Response, CallError>)> {
        let Some(rpc) = &self.rpc else { return Vec::new() };
        let calls: Vec<_> = requests.map(|(broker, request)| (broker, rpc.call(broker, request))).collect();
        let end_ns = self.clock.monotonic_ns() + time.as_nanos() as u64;
        let remaining = || Duration::from_nanos(end_ns.saturating_sub(self.clock.monotonic_ns()));
        calls.into_iter().map(|(broker, call)| (broker, call.wait(remaining()))).collect()
    }

    /// Sends each peer the items that it does not have yet. What fails is sent with the next call.
    pub fn push(&self) {
        let mut pushed = locked(&self.pushed);
        if self.state.changes(Some(u64::MAX)).1 == 0 {
            return;
        }
        for (broker, response) in self.call_all(&Request::Push(Vec::new()), TIMEOUT) {
            let Ok(Response::Pushed(started_ms)) = response else { continue };
            let after = pushed
                .get(&broker)
                .filter(|(known_ms, _)| *known_ms == started_ms)
                .map(|(_, number)| *number);
            let (items, number) = self.state.changes(after);
            if items.chunks(ITEM_COUNT).all(|items| self.call(broker, &Request::Push(items.to_vec())).is_ok())
            {
                pushed.insert(broker, (started_ms, number));
            }
        }
    }

    /// Learns the newest checkpoint that any reachable peer has. Returns whether a majority of the partition's replicas and
    /// all other reachable peers have responded.
    pub fn pull(&self, sink: &str, partition: PartitionId) -> bool {
        let (has_majority, has_all) =
            self.merge_from_all(&Request::Pull { sink: sink.to_owned(), partition }, partition);
        has_majority && has_all
    }

    /// Learns the entries that any reachable peer has. Returns whether a majority of the replicas of partition 1 has
    /// responded.
    pub fn pull_entries(&self) -> bool {
        self.merge_from_all(&Request::Entries, PartitionId::FIRST).0
    }

    /// Returns whether a majority of the partition's replicas has responded, and whether all reachable peers have.
    fn merge_from_all(&self, request: &Request, partition: PartitionId) -> (bool, bool) {
        let mut responded = vec![self.view.broker_id()];
        let responses = self.call_all(request, TIMEOUT);
        let peer_count = responses.len();
        for (broker, response) in responses {
            if let Ok(Response::Items(items)) = response {
                self.state.merge(items, false);
                responded.push(broker);
            }
        }
        let replicas = self.view.map().members(partition);
        let replica_count = replicas.iter().filter(|broker| responded.contains(broker)).count();
        (2 * replica_count > replicas.len(), responded.len() > peer_count)
    }

    /// The status of the sinks on each peer that responds, by broker id, and the dead letters of these peers.
    pub fn statuses(&self) -> (Vec<(BrokerId, Vec<SinkStatus>)>, Vec<LetterCount>) {
        let (peers, requests) = (self.reachable(), [Request::Status, Request::LetterCounts]);
        let requests = requests.iter().flat_map(|request| peers.iter().map(move |broker| (*broker, request)));
        let (mut statuses, mut counts) = (Vec::new(), Vec::new());
        for (broker, response) in self.call_each(requests, STATUS_TIMEOUT) {
            match response {
                Ok(Response::Status(list)) => statuses.push((broker, list)),
                Ok(Response::LetterCounts(stored)) => counts.extend(stored),
                _ => {}
            }
        }
        (statuses, counts)
    }

    /// Requests the dead-letter backlog of each reachable former member. `members` are the current ones.
    pub fn backlogs(&self, members: &[BrokerId]) -> BTreeMap<BrokerId, Backlog> {
        let mut removed = self.reachable();
        removed.retain(|broker| !members.contains(broker) && self.view.map().placement().has_had(*broker));
        let responses = self.call_each(removed.into_iter().map(|it| (it, &Request::Backlog)), STATUS_TIMEOUT);
        let read = |response| if let Ok(Response::Backlog(backlog)) = response { backlog } else { None };
        responses.into_iter().map(|(broker, response)| (broker, read(response))).collect()
    }

    /// Stores dead letters on a member, preferably on a replica of their partition.
    pub fn hand_over(&self, sink: &str, partition: PartitionId, lines: &[Vec<u8>]) -> Result<(), Failure> {
        let (map, mut receivers) = (self.view.map(), self.reachable());
        receivers.retain(|broker| map.placement().brokers().contains(broker));
        receivers.sort_by_key(|broker| (!map.hosted_by(*broker).contains(&partition), *broker));
        let base64 = STANDARD.encode(lines.join(&b'\n'));
        let request = Request::HandOver { sink: sink.to_owned(), partition, base64 };
        let mut reason = "no member is reachable".to_owned();
        for broker in receivers {
            reason = match self.call_each([(broker, &request)].into_iter(), REQUEST_TIMEOUT).pop() {
                Some((_, Ok(Response::HandedOver(Ok(()))))) => return Ok(()),
                Some((_, Ok(Response::HandedOver(Err(error))))) => format!("broker {broker}: {error}"),
                Some((_, Err(error))) => format!("broker {broker}: {error}"),
                _ => format!("the response of broker {broker} is invalid"),
            };
        }
        Err(Failure::from(reason))
    }

    /// Sends a request about the copies that a peer has of this broker's dead letters.
    pub fn copies(&self, broker: BrokerId, request: copies::Request) -> Result<copies::Response, Failure> {
        let request = Request::Copies(self.view.broker_id(), request);
        let requests = self.view.is_reachable_broker(broker).then_some((broker, &request));
        let reason = match self.call_each(requests.into_iter(), COPY_TIMEOUT).pop() {
            Some((_, Ok(Response::Copies(Ok(response))))) => return Ok(response),
            Some((_, Ok(Response::Copies(Err(reason))))) => reason,
            Some((_, Err(error))) => error.to_string(),
            _ => "it is unreachable".to_owned(),
        };
        Err(Failure::from(format!("broker {broker}: {reason}")))
    }

    /// The erasures after an entry, from each other replica of the partition that responds.
    pub fn erasures(&self, partition: PartitionId, after: u64) -> Vec<Scan> {
        let (members, request) = (self.view.map().members(partition), Request::Erasures { partition, after });
        let replicas = self.reachable().into_iter().filter(|broker| members.contains(broker));
        let responses = self.call_each(replicas.map(|broker| (broker, &request)), TIMEOUT).into_iter();
        let read = |response| if let Ok(Response::Erasures(scan)) = response { Some(scan) } else { None };
        responses.filter_map(|(_, response)| read(response)).collect()
    }

    /// Sends a request to every member and every reachable former one, which may still have dead letters.
    /// One that is unreachable or responds in another way has an error.
    fn collect<T>(
        &self,
        request: &Request,
        time: Duration,
        read: fn(Response) -> Option<T>,
    ) -> Vec<(BrokerId, Result<T, String>)> {
        let mut responses = BTreeMap::from_iter(self.call_all(request, time));
        let mut others = BTreeSet::from_iter(responses.keys().copied());
        others.retain(|broker| self.view.map().placement().has_had(*broker));
        others
            .extend(self.view.map().placement().brokers().iter().filter(|it| **it != self.view.broker_id()));
        let result = |broker: BrokerId| match responses.remove(&broker) {
            Some(Ok(response)) => read(response).ok_or_else(|| "the response is invalid".to_owned()),
            Some(Err(error)) => Err(error.to_string()),
            None => Err("the broker is unreachable".to_owned()),
        };
        others.iter().copied().zip(others.iter().copied().map(result)).collect()
    }

    /// The dead letters of a sink on each peer, by broker id.
    pub(crate) fn dead_letters(&self, sink: &str) -> Vec<(BrokerId, Result<LetterListing, String>)> {
        let read =
            |response| if let Response::DeadLetters(listing) = response { Some(listing) } else { None };
        let listings =
            self.collect(&Request::DeadLetters(sink.to_owned()), REQUEST_TIMEOUT, read).into_iter();
        listings.map(|(broker, listing)| (broker, listing.flatten())).collect()
    }

    /// Runs a step of a replay on each peer. It may end with a request to the target that times out.
    pub fn replay(&self, sink: &str, is_first: bool) -> Vec<(BrokerId, ReplayStep)> {
        let read = |response| if let Response::Replayed(step) = response { Some(step) } else { None };
        let steps =
            self.collect(&Request::Replay { sink: sink.to_owned(), is_first }, 2 * REQUEST_TIMEOUT, read);
        steps.into_iter().map(|(broker, step)| (broker, step.unwrap_or_else(ReplayStep::failed))).collect()
    }

    /// Reads the batch after `place` from any other replica of the partition.
    pub fn read(&self, partition: PartitionId, place: SinkPosition) -> Result<Option<Batch>, Failure> {
        let mut failure = None;
        for broker in
            self.view.map().members(partition).into_iter().filter(|broker| *broker != self.view.broker_id())
        {
            match self.read_from(broker, partition, place) {
                Ok(Some(batch)) => return Ok(Some(batch)),
                Ok(None) => {}
                Err(error) => {
                    let reason = format!(
                        "the next records are not in this replica's log, and broker {broker} is unavailable"
                    );
                    failure = Some(Failure::new(reason, error));
                }
            }
        }
        failure.map_or(Ok(None), Err)
    }

    fn read_from(
        &self,
        broker: BrokerId,
        partition: PartitionId,
        place: SinkPosition,
    ) -> Result<Option<Batch>, CallError> {
        if !self.view.is_reachable_broker(broker) {
            return Err(CallError::Refused);
        }
        let (mut bytes, mut last) = (Vec::new(), None);
        loop {
            let response =
                self.call(broker, &Request::Read { partition, place, last, offset: bytes.len() })?;
            let Response::Chunk { end, length, base64 } = response else { return Ok(None) };
            STANDARD.decode_vec(&base64, &mut bytes).map_err(|error| CallError::Unreadable(error.into()))?;
            if *last.get_or_insert(end.index) != end.index || (base64.is_empty() && bytes.len() != length) {
                return Err(CallError::Unreadable("the batch changed while it was read".into()));
            }
            if bytes.len() == length {
                return Ok(Some(Batch::new(bytes, end)));
            }
        }
    }
}

/// Returns `None` to refuse the request.
fn respond(
    request: Request,
    state: &SharedState,
    sinks: &Sinks,
    exporters: &OnceLock<Weak<Exporters>>,
    started_ms: i64,
) -> Option<Response> {
    Some(match request {
        Request::Push(items) => {
            state.merge(items, false);
            Response::Pushed(started_ms)
        }
        Request::Pull { sink, partition } => {
            let entry = state.entry(&sink).map(|entry| Item::Sink(sink.clone(), entry));
            let checkpoint =
                state.checkpoint(&sink, partition).map(|it| Item::Checkpoint(sink, partition.get(), it));
            Response::Items(entry.into_iter().chain(checkpoint).collect())
        }
        Request::Entries => Response::Items(
            state.entries().into_iter().map(|(name, entry)| Item::Sink(name, entry)).collect(),
        ),
        Request::Status => Response::Status(sinks.list()),
        Request::DeadLetters(sink) => {
            Response::DeadLetters(exporters.get()?.upgrade()?.own_dead_letters(&sink))
        }
        Request::Replay { sink, is_first } => {
            Response::Replayed(exporters.get()?.upgrade()?.replay_own(&sink, is_first))
        }
        Request::LetterCounts => Response::LetterCounts(exporters.get()?.upgrade()?.own_letter_counts()),
        Request::Backlog => Response::Backlog(exporters.get().and_then(|it| it.upgrade()?.own_backlog())),
        Request::HandOver { sink, partition, base64 } => {
            let lines = STANDARD.decode(base64).ok()?;
            Response::HandedOver(exporters.get()?.upgrade()?.store_letters(&sink, partition, &lines))
        }
        Request::Copies(owner, request) => {
            let exporters = exporters.get()?.upgrade()?;
            let store = &exporters.broker().dead_letters;
            Response::Copies(
                store.copies.respond(store, owner, request).map_err(|failure| failure.to_string()),
            )
        }
        Request::Erasures { partition, after } => {
            Response::Erasures(erasures::scan(&sinks.journal(partition)?, after).ok()?)
        }
        Request::Read { partition, place, last, offset } => {
            let journal = sinks.journal(partition)?;
            // A replica that is still loading or catching up may have the records later, so only compaction is final.
            let Some(batch) = read_batch(&journal, place, last) else {
                return (oldest_position(&journal).index > place.index).then_some(Response::NoLog);
            };
            let rest = batch.bytes().get(offset..).unwrap_or_default();
            let base64 = STANDARD.encode(&rest[..rest.len().min(CHUNK_BYTES)]);
            Response::Chunk { end: batch.position(), length: batch.byte_count(), base64 }
        }
    })
}
