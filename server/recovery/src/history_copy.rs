//! Copies the history of a partition from another broker, over the peer RPC.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tidemill_cluster::peer_rpc::{CallError, PeerRequest, PeerRpc, ServiceId};
use tidemill_cluster::{ClusterView, Problem, joined};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_directory::HISTORY;
use tidemill_history::{Cluster, Export, History, HistoryFile, Replica, Status};
use tidemill_search::limits::SEARCH_WAIT_MAX;
use tidemill_sinks::{OpenSink, Sinks};

/// The size of one response's data. Raft's messages share the connection.
const CHUNK_BYTES: u64 = 256 << 10;
/// The most chunks that are requested at once. There are fewer if they take this much longer than the fastest one.
const WINDOW_MAX: usize = 12;
const QUEUE_TIME_NS: u64 = 50_000_000;
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// The first chunk of a file waits until the whole file has been copied.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
/// Copies that a broker serves at a time, and the time after which it drops an abandoned one.
const SESSIONS_MAX: usize = 4;
const SESSION_IDLE_NS: u64 = 30_000_000_000;
/// A copy blocks a thread while a file is prepared, and status requests must not wait for that.
const THREAD_COUNT: usize = SESSIONS_MAX + 1;
/// A move ends after the history was copied, so its replicas should cover the old one within this time.
const LEFTOVER_DELAY_NS: u64 = 30_000_000_000;
const CLEANUP_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Request {
    Status {
        partition: PartitionId,
    },
    Open {
        partition: PartitionId,
    },
    Read {
        session: u64,
        name: String,
        offset: u64,
    },
    /// A further chunk of the file of the last `Read`. These can be concurrent.
    Continue {
        session: u64,
        offset: u64,
    },
    Close {
        session: u64,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Response {
    Status(Option<Status>),
    Opened {
        session: u64,
        files: Vec<HistoryFile>,
    },
    /// Base64; empty at the end of the file.
    Chunk(String),
    /// It is sent as it is, followed by a zero byte, which no JSON ends with.
    #[serde(skip)]
    Bytes(Vec<u8>),
    Closed,
    Failed(String),
}

impl PeerRequest for Request {
    const SERVICE: ServiceId = ServiceId::HistoryCopy;
    type Response = Response;

    fn encode_response(response: Response) -> Vec<u8> {
        match response {
            Response::Bytes(bytes) => [bytes, vec![0]].concat(),
            other => serde_json::to_vec(&other).expect("responses are plain data"),
        }
    }

    fn decode_response(mut bytes: Vec<u8>) -> serde_json::Result<Response> {
        if bytes.pop_if(|last| *last == 0).is_some() {
            Ok(Response::Bytes(bytes))
        } else {
            serde_json::from_slice(&bytes)
        }
    }
}

/// The cluster, as the history sees it.
#[derive(Clone)]
pub struct HistoryPeers {
    /// The brokers and their replicas.
    pub view: Arc<ClusterView>,
    /// `None` for a standalone broker.
    pub rpc: Option<Arc<PeerRpc>>,
}

impl HistoryPeers {
    fn replica(&self, broker: BrokerId, partition: PartitionId) -> Option<PeerReplica> {
        let is_available = broker != self.view.broker_id() && self.view.is_reachable_broker(broker);
        Some(PeerReplica {
            rpc: self.rpc.clone().filter(|_| is_available)?,
            broker,
            partition,
            session: None,
            window: 1,
        })
    }
}

impl Cluster for HistoryPeers {
    fn tenant(&self, partition: PartitionId) -> Option<String> {
        let topics = self.view.topic_directory().topics();
        topics
            .iter()
            .find(|topic| topic.contains(partition) && !topic.tenant.is_empty())
            .map(|topic| topic.tenant.clone())
    }

    /// A broker from which the partition has moved may have the only copy, so all peers count, also removed ones.
    fn replicas(&self, partition: PartitionId) -> Vec<Box<dyn Replica>> {
        let brokers = self.view.peers().into_iter().map(|peer| peer.broker);
        let replicas = brokers.filter_map(|broker| self.replica(broker, partition));
        replicas.map(|replica| Box::new(replica) as _).collect()
    }
}

struct PeerReplica {
    rpc: Arc<PeerRpc>,
    broker: BrokerId,
    partition: PartitionId,
    session: Option<u64>,
    /// The number of concurrent requests.
    window: usize,
}

impl PeerReplica {
    /// Reads the rest of the current file, and returns the new window.
    fn stream(
        &self,
        session: u64,
        mut offset: u64,
        mut window: usize,
        out: &mut dyn Write,
    ) -> io::Result<usize> {
        let (clock, mut calls, mut fastest_ns) = (Clock::system(), VecDeque::new(), u64::MAX);
        loop {
            while calls.len() < window {
                calls.push_back((
                    self.rpc.call(self.broker, &Request::Continue { session, offset }),
                    clock.monotonic_ns(),
                ));
                offset += CHUNK_BYTES;
            }
            let (call, sent_ns) = calls.pop_front().expect("the window is not empty");
            let bytes = match call.wait(4 * STATUS_TIMEOUT).map_err(io::Error::other)? {
                Response::Bytes(bytes) => bytes,
                Response::Failed(reason) => return Err(io::Error::other(reason)),
                _ => return Err(unexpected()),
            };
            let took_ns = clock.monotonic_ns() - sent_ns;
            fastest_ns = fastest_ns.min(took_ns);
            window = if took_ns > fastest_ns + QUEUE_TIME_NS { window - 1 } else { window + 1 }
                .clamp(1, WINDOW_MAX);
            out.write_all(&bytes)?;
            if (bytes.len() as u64) < CHUNK_BYTES {
                return Ok(window);
            }
        }
    }

    fn call(&self, request: &Request, timeout: Duration) -> io::Result<Response> {
        match self.rpc.call(self.broker, request).wait(timeout).map_err(io::Error::other)? {
            Response::Failed(reason) => Err(io::Error::other(reason)),
            response => Ok(response),
        }
    }
}

fn unexpected() -> io::Error {
    io::Error::other("the response does not match the request")
}

impl std::fmt::Display for PeerReplica {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "broker {}", self.broker)
    }
}

impl Replica for PeerReplica {
    fn status(&self) -> io::Result<Option<Status>> {
        let request = Request::Status { partition: self.partition };
        match self.rpc.call(self.broker, &request).wait(STATUS_TIMEOUT) {
            Ok(Response::Status(status)) => Ok(status),
            Ok(Response::Failed(reason)) => Err(io::Error::other(reason)),
            Ok(_) => Err(unexpected()),
            // It runs without a history.
            Err(CallError::Refused) => Ok(None),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    fn open(&mut self) -> io::Result<Vec<HistoryFile>> {
        let response = self.call(&Request::Open { partition: self.partition }, READ_TIMEOUT)?;
        let Response::Opened { session, files } = response else { return Err(unexpected()) };
        self.session = Some(session);
        Ok(files)
    }

    fn read(&mut self, name: &str, out: &mut dyn Write) -> io::Result<()> {
        let session = self.session.expect("the copy is open");
        let response =
            self.call(&Request::Read { session, name: name.to_owned(), offset: 0 }, READ_TIMEOUT)?;
        let Response::Chunk(chunk) = response else { return Err(unexpected()) };
        let bytes = STANDARD.decode(chunk).map_err(io::Error::other)?;
        out.write_all(&bytes)?;
        if bytes.len() as u64 >= CHUNK_BYTES {
            self.window = self.stream(session, CHUNK_BYTES, self.window, out)?;
        }
        Ok(())
    }
}

impl Drop for PeerReplica {
    fn drop(&mut self) {
        if let Some(session) = self.session {
            drop(self.rpc.call(self.broker, &Request::Close { session }));
        }
    }
}

/// Only the last chunk of a file is short.
fn read_chunk(file: &File, offset: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.metadata()?.len().saturating_sub(offset).min(CHUNK_BYTES) as usize];
    file.read_exact_at(&mut bytes, offset).map(|()| bytes)
}

/// A copy that a peer reads.
struct Session {
    export: Export,
    file: Option<Arc<File>>,
    used_ns: u64,
}

struct Server {
    history: History,
    sinks: Sinks,
    peers: HistoryPeers,
    clock: Clock,
    /// A session is taken out while it is read.
    sessions: Mutex<HashMap<u64, Session>>,
    /// Since when the replicas of each partition that has moved away have lacked a part of its history here.
    leftover_since_ns: Mutex<BTreeMap<PartitionId, u64>>,
}

/// Serves copies to peers, and removes the history of partitions that have moved away.
pub fn serve_copies(history: History, sinks: Sinks, peers: HistoryPeers, clock: Clock) -> io::Result<()> {
    let Some(rpc) = peers.rpc.clone() else { return Ok(()) };
    let server = Arc::new(Server {
        history,
        sinks,
        peers,
        clock,
        sessions: Mutex::default(),
        leftover_since_ns: Mutex::default(),
    });
    Task::start_for("history-cleanup", &server, |server| {
        server.clean_up();
        Next::After(CLEANUP_INTERVAL)
    })?;
    rpc.serve(THREAD_COUNT, move |request| {
        Some(server.respond(request).unwrap_or_else(|error| Response::Failed(error.to_string())))
    })
}

impl Server {
    fn status(&self, partition: PartitionId) -> io::Result<Option<Status>> {
        Ok(self.history.export(partition)?.map(|export| export.status))
    }

    fn respond(&self, request: Request) -> io::Result<Response> {
        match request {
            Request::Status { partition } => {
                self.sinks.catch_up(HISTORY, &[partition], SEARCH_WAIT_MAX);
                self.status(partition).map(Response::Status)
            }
            Request::Open { .. } if locked(&self.sessions).len() >= SESSIONS_MAX => {
                Err(io::Error::other("the broker is already sending the maximum number of history copies"))
            }
            Request::Open { partition } => {
                let export = self
                    .history
                    .export(partition)?
                    .ok_or_else(|| io::Error::other("the broker has no history for this partition"))?;
                let (files, now_ns) = (export.files()?, self.clock.monotonic_ns());
                let session = now_ns ^ u64::from(partition.get()).reverse_bits();
                locked(&self.sessions).insert(session, Session { export, file: None, used_ns: now_ns });
                Ok(Response::Opened { session, files })
            }
            Request::Read { session: id, name, offset } => {
                let mut session = locked(&self.sessions)
                    .remove(&id)
                    .ok_or_else(|| io::Error::other("the copy has expired"))?;
                let file = session
                    .file
                    .take()
                    .filter(|_| offset > 0)
                    .map_or_else(|| session.export.read(&name).map(Arc::new), Ok)?;
                let bytes = read_chunk(&file, offset)?;
                locked(&self.sessions)
                    .insert(id, Session { file: Some(file), used_ns: self.clock.monotonic_ns(), ..session });
                Ok(Response::Chunk(STANDARD.encode(bytes)))
            }
            Request::Continue { session, offset } => {
                let file = locked(&self.sessions).get_mut(&session).and_then(|session| {
                    session.used_ns = self.clock.monotonic_ns();
                    session.file.clone()
                });
                read_chunk(&*file.ok_or_else(|| io::Error::other("the copy has expired"))?, offset)
                    .map(Response::Bytes)
            }
            Request::Close { session } => {
                locked(&self.sessions).remove(&session);
                Ok(Response::Closed)
            }
        }
    }

    fn clean_up(&self) {
        let now_ns = self.clock.monotonic_ns();
        locked(&self.sessions).retain(|_, session| now_ns.saturating_sub(session.used_ns) < SESSION_IDLE_NS);
        let map = self.peers.view.map();
        let has_moved = |partition: &PartitionId| {
            map.contains(*partition) && !map.is_held(*partition) && !self.sinks.follows(*partition)
        };
        let mut leftovers = Vec::new();
        for partition in self.history.stored_partitions().into_iter().filter(has_moved) {
            let Ok(Some(own)) = self.status(partition) else { continue };
            let status_of = |broker| self.peers.replica(broker, partition)?.status().ok()?;
            let others: Option<Vec<Status>> = map.members(partition).into_iter().map(status_of).collect();
            let Some(others) = others else { continue };
            if !others.iter().all(|other| other.covers(&own)) {
                leftovers.push(partition);
            } else if has_moved(&partition) {
                match self.history.remove(partition) {
                    Ok(()) => tracing::info!(
                        partition = partition.get(),
                        "removed the history of a partition that has moved"
                    ),
                    Err(error) => tracing::warn!(
                        partition = partition.get(),
                        "cannot remove the history of a partition that has moved: {error}"
                    ),
                }
            }
        }
        self.report_leftovers(leftovers, now_ns);
    }

    /// Neither deletions nor retention reach such a history, so an operator must decide.
    fn report_leftovers(&self, partitions: Vec<PartitionId>, now_ns: u64) {
        let mut since_ns = locked(&self.leftover_since_ns);
        *since_ns =
            partitions.into_iter().map(|it| (it, since_ns.get(&it).copied().unwrap_or(now_ns))).collect();
        let lasting = Vec::from_iter(
            since_ns.iter().filter(|(_, ns)| now_ns - **ns >= LEFTOVER_DELAY_NS).map(|(it, _)| it),
        );
        let message = (!lasting.is_empty()).then(|| {
            format!(
                "this broker keeps the history of partition(s) {}, because their replicas lack a part of it; deletions and \
                 retention do not reach it, so save or delete history/PARTITION in its data directory",
                joined(&lasting)
            )
        });
        self.peers.view.problems().set(Problem::LeftoverHistory, message);
    }
}
