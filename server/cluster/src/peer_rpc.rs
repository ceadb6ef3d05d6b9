//! Typed requests from one broker to another.
//!
//! ```text
//! caller ─ call ─▶ first shard ═ Question frame ═▶ first shard ─ bounded queue ─▶ the service's threads
//!        ◀ wait ──             ◀═ Reply frame ════             ◀─────────────────
//! ```
//!
//! A frame has an 8-byte call id, then the message. An empty response is a refusal: the peer does not offer the service,
//! or its queue is full. Lost frames are not retransmitted. A call fails when its connection ends, and otherwise times out.

use std::collections::HashMap;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidemill_core::background;
use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;
use tidemill_core::wake::Waker;

use crate::peer_frames::PeerFrameKind;

/// Requests that wait for the threads of one service.
const INBOUND_COUNT_MAX: usize = 64;
/// Frames that wait for the shard.
const OUTBOUND_COUNT_MAX: usize = 256;

type CallId = [u8; 8];

/// Each service has its own queue and threads, so that a long search delays nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ServiceId {
    /// Searches in the history. Its requests have no prefix; they start with `{`.
    History,
    /// The steps of a backup. Its requests start with the byte 1.
    Backup,
    /// Reserves the byte 2.
    Audit,
    /// Copies of a partition's history. Its requests start with the byte 3.
    HistoryCopy,
    /// The replication of the audit log. Its requests start with the byte 4.
    AuditCopy,
    /// The definitions, positions and status of exporters. Its requests start with the byte 5.
    Exporters,
    /// The effective settings of a broker. Its requests start with the byte 6.
    Settings,
    /// Lookups by key in the history. Its requests start with the byte 7.
    Lookup,
    /// The current state of a broker's replicas. Its requests start with the byte 8, and release 0.5 refuses them.
    Replicas,
}

impl ServiceId {
    fn prefix(self) -> &'static [u8] {
        match self {
            Self::History => &[],
            Self::Backup => &[1],
            Self::Audit => &[2],
            Self::HistoryCopy => &[3],
            Self::AuditCopy => &[4],
            Self::Exporters => &[5],
            Self::Settings => &[6],
            Self::Lookup => &[7],
            Self::Replicas => &[8],
        }
    }

    fn of(request: &[u8]) -> Self {
        [
            Self::Backup,
            Self::Audit,
            Self::HistoryCopy,
            Self::AuditCopy,
            Self::Exporters,
            Self::Settings,
            Self::Lookup,
            Self::Replicas,
        ]
        .into_iter()
        .find(|id| request.starts_with(id.prefix()))
        .unwrap_or(Self::History)
    }
}

/// A request between brokers. Earlier releases must be able to read it and its response during an upgrade.
pub trait PeerRequest: Serialize + DeserializeOwned {
    /// The service that handles it.
    const SERVICE: ServiceId;
    /// The response, which is sent as JSON by default.
    type Response: Serialize + DeserializeOwned;

    /// Appends the request.
    fn encode(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(out, self).expect("requests are plain data");
    }

    /// Returns `None` for an invalid request.
    fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    /// The bytes of a response, which must not be empty.
    fn encode_response(response: Self::Response) -> Vec<u8> {
        serde_json::to_vec(&response).expect("responses are plain data")
    }

    /// Reverses [`Self::encode_response`].
    ///
    /// # Errors
    /// The response is invalid.
    fn decode_response(bytes: Vec<u8>) -> serde_json::Result<Self::Response> {
        serde_json::from_slice(&bytes)
    }
}

/// The reason why a call has no response.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The request was not sent, or the peer did not accept it.
    #[error("the request was refused")]
    Refused,
    /// No response came in time.
    #[error("the request timed out")]
    TimedOut,
    /// The connection has ended, or could not be established. The peer may have handled the request.
    #[error("the connection to the broker was lost")]
    Disconnected,
    /// The response is invalid.
    #[error("cannot decode the response: {0}")]
    Unreadable(#[source] tidemill_core::Cause),
}

/// A frame that the shard must send.
pub struct OutboundFrame {
    /// The receiver.
    pub broker: BrokerId,
    /// `Question` or `Reply`.
    pub kind: PeerFrameKind,
    /// The call id and the message.
    pub bytes: Vec<u8>,
}

type Inbound = (BrokerId, CallId, Vec<u8>);
type Outcome = Result<Vec<u8>, CallError>;

/// The state of the connection to a broker. Its number changes whenever frames may have been lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// Frames wait for a connection, and are dropped if the attempt fails.
    Connecting(u64),
    /// Frames are sent.
    Open(u64),
}

/// A broker's client and server for peer requests.
pub struct PeerRpc {
    outbound: SyncSender<OutboundFrame>,
    waker: Waker,
    /// `None` once the broker stops.
    services: Mutex<Option<HashMap<ServiceId, SyncSender<Inbound>>>>,
    /// The open calls, each with its outcome once that is known.
    calls: Mutex<HashMap<CallId, Option<Outcome>>>,
    responded: Condvar,
    next_call: AtomicU64,
}

/// The shard's end of a [`PeerRpc`]. Dropping it ends the threads of all services.
pub struct PeerRpcPort {
    rpc: Arc<PeerRpc>,
    outbound: Receiver<OutboundFrame>,
    /// The open calls whose requests were sent.
    sent: Vec<(CallId, BrokerId, Link)>,
}

/// A call in progress. Dropping it discards the response.
pub struct Call<'a, R> {
    rpc: &'a PeerRpc,
    id: CallId,
    request: PhantomData<R>,
}

impl PeerRpc {
    /// `waker` wakes the shard that owns the port.
    pub fn new(waker: Waker) -> (Arc<Self>, PeerRpcPort) {
        let (sender, outbound) = sync_channel(OUTBOUND_COUNT_MAX);
        let rpc = Arc::new(Self {
            outbound: sender,
            waker,
            services: Mutex::new(Some(HashMap::new())),
            calls: Mutex::default(),
            responded: Condvar::new(),
            next_call: AtomicU64::new(1),
        });
        (rpc.clone(), PeerRpcPort { rpc, outbound, sent: Vec::new() })
    }

    /// Sends a request without waiting for its response.
    pub fn call<R: PeerRequest>(&self, broker: BrokerId, request: &R) -> Call<'_, R> {
        let id = self.next_call.fetch_add(1, Ordering::Relaxed).to_le_bytes();
        locked(&self.calls).insert(id, None);
        let mut message = R::SERVICE.prefix().to_vec();
        request.encode(&mut message);
        if !self.send(broker, PeerFrameKind::Question, id, &message) {
            self.complete(id, &[]);
        }
        Call { rpc: self, id, request: PhantomData }
    }

    /// Handles requests on `thread_count` threads until the broker stops. The handler returns `None` to refuse one.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn serve<R: PeerRequest>(
        self: &Arc<Self>,
        thread_count: usize,
        handler: impl Fn(R) -> Option<R::Response> + Clone + Send + 'static,
    ) -> std::io::Result<()> {
        let (sender, queue) = sync_channel::<Inbound>(INBOUND_COUNT_MAX);
        let replaced =
            locked(&self.services).as_mut().and_then(|services| services.insert(R::SERVICE, sender));
        assert!(replaced.is_none(), "a service has one handler");
        let queue = Arc::new(Mutex::new(queue));
        for _ in 0..thread_count {
            let (rpc, queue, handler) = (self.clone(), queue.clone(), handler.clone());
            let next = move || locked(&queue).recv().ok();
            background::spawn(&format!("rpc-{:?}", R::SERVICE).to_lowercase(), move || {
                while let Some((broker, id, request)) = next() {
                    let response = R::decode(&request).and_then(&handler);
                    let bytes = response.map(R::encode_response);
                    // If the queue is full, the caller times out.
                    rpc.send(broker, PeerFrameKind::Reply, id, &bytes.unwrap_or_default());
                }
            })?;
        }
        Ok(())
    }

    fn send(&self, broker: BrokerId, kind: PeerFrameKind, id: CallId, message: &[u8]) -> bool {
        let sent = self.outbound.try_send(OutboundFrame { broker, kind, bytes: [&id, message].concat() });
        self.waker.wake();
        sent.is_ok()
    }

    fn complete(&self, id: CallId, response: &[u8]) {
        // The caller may have timed out.
        if let Some(call) = locked(&self.calls).get_mut(&id) {
            *call = Some(Ok(response.to_vec()));
        }
        self.responded.notify_all();
    }
}

impl<R: PeerRequest> Call<'_, R> {
    /// Waits for the response.
    ///
    /// # Errors
    /// See [`CallError`].
    pub fn wait(self, timeout: Duration) -> Result<R::Response, CallError> {
        let waited = self
            .rpc
            .responded
            .wait_timeout_while(locked(&self.rpc.calls), timeout, |calls| calls[&self.id].is_none());
        let response = waited.unwrap_or_else(PoisonError::into_inner).0.remove(&self.id).flatten();
        match response.unwrap_or(Err(CallError::TimedOut))? {
            bytes if bytes.is_empty() => Err(CallError::Refused),
            bytes => R::decode_response(bytes).map_err(|error| CallError::Unreadable(error.into())),
        }
    }
}

impl<R> Drop for Call<'_, R> {
    fn drop(&mut self) {
        locked(&self.rpc.calls).remove(&self.id);
    }
}

impl PeerRpcPort {
    /// The frames that wait to be sent.
    pub fn outbound(&self) -> impl Iterator<Item = OutboundFrame> + '_ {
        self.outbound.try_iter()
    }

    /// Ties the call of a frame that was sent to the state of its connection.
    pub fn on_sent(&mut self, frame: &OutboundFrame, link: Link) {
        if let (PeerFrameKind::Question, Some(id)) = (frame.kind, frame.bytes.first_chunk()) {
            self.sent.push((*id, frame.broker, link));
        }
    }

    /// Fails the calls whose connection has ended, so that they do not wait for their timeouts.
    pub fn fail_disconnected(&mut self, link_to: impl Fn(BrokerId) -> Link) {
        if self.sent.is_empty() {
            return;
        }
        let mut calls = locked(&self.rpc.calls);
        self.sent.retain_mut(|(id, broker, link)| {
            let Some(outcome @ None) = calls.get_mut(id) else { return false };
            let before = std::mem::replace(link, link_to(*broker));
            let is_intact =
                before == *link || matches!((before, *link), (Link::Connecting(_), Link::Open(_)));
            if !is_intact {
                *outcome = Some(Err(CallError::Disconnected));
                self.rpc.responded.notify_all();
            }
            is_intact
        });
    }

    /// Fails the call of a frame that could not be sent.
    pub fn on_send_failure(&self, frame: &OutboundFrame) {
        if let (PeerFrameKind::Question, Some(id)) = (frame.kind, frame.bytes.first_chunk()) {
            self.rpc.complete(*id, &[]);
        }
    }

    /// Queues a peer's request for its service, or refuses it.
    pub fn on_request(&self, broker: BrokerId, frame: &[u8]) {
        let Some((id, message)) = frame.split_first_chunk() else { return };
        let service = ServiceId::of(message);
        let request = (broker, *id, message[service.prefix().len()..].to_vec());
        let services = locked(&self.rpc.services);
        if services.as_ref().and_then(|services| services.get(&service)?.try_send(request).ok()).is_none() {
            self.rpc.send(broker, PeerFrameKind::Reply, *id, &[]);
        }
    }

    /// Completes a call.
    pub fn on_response(&self, frame: &[u8]) {
        if let Some((id, response)) = frame.split_first_chunk() {
            self.rpc.complete(*id, response);
        }
    }
}

impl Drop for PeerRpcPort {
    fn drop(&mut self) {
        locked(&self.rpc.services).take();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    #[derive(Serialize, serde::Deserialize)]
    struct Double(u32);

    impl PeerRequest for Double {
        const SERVICE: ServiceId = ServiceId::Audit;
        type Response = u32;
    }

    #[test]
    fn a_call_ends_with_a_response_a_refusal_or_a_timeout() {
        let new = || PeerRpc::new(tidemill_core::wake::waker().unwrap().1);
        let ((client, client_port), (server, server_port)) = (new(), new());
        let exchange = |number: u32| {
            let call = client.call(BrokerId(1), &Double(number));
            let request = client_port.outbound.recv().unwrap();
            assert_eq!(&request.bytes[8..], format!("\x02{number}").as_bytes(), "the format of release 0.2");
            server_port.on_request(BrokerId(0), &request.bytes);
            client_port.on_response(&server_port.outbound.recv().unwrap().bytes);
            call.wait(LONG)
        };
        assert!(matches!(exchange(4), Err(CallError::Refused)), "there is no handler yet");
        server.serve(2, |Double(number)| (number > 0).then_some(2 * number)).unwrap();
        assert!(matches!((exchange(4), exchange(0)), (Ok(8), Err(CallError::Refused))));

        let call = client.call(BrokerId(1), &Double(1));
        client_port.on_send_failure(&client_port.outbound.recv().unwrap());
        assert!(matches!(call.wait(LONG), Err(CallError::Refused)));
        assert!(matches!(
            client.call(BrokerId(1), &Double(1)).wait(Duration::ZERO),
            Err(CallError::TimedOut)
        ));
        assert!(locked(&client.calls).is_empty());
    }

    #[test]
    fn a_call_fails_when_its_connection_ends() {
        use Link::{Connecting, Open};
        let (client, mut port) = PeerRpc::new(tidemill_core::wake::waker().unwrap().1);
        let mut fails = |first: Link, later: &[Link]| {
            let call = client.call(BrokerId(1), &Double(1));
            let frame = port.outbound.recv().unwrap();
            port.on_sent(&frame, first);
            later.iter().for_each(|link| port.fail_disconnected(|_| *link));
            matches!(call.wait(Duration::ZERO), Err(CallError::Disconnected))
        };
        assert!(!fails(Open(1), &[Open(1)]) && !fails(Connecting(3), &[Connecting(3), Open(1), Open(1)]));
        assert!(fails(Open(1), &[Open(2)]) && fails(Open(1), &[Connecting(1)]));
        assert!(fails(Connecting(3), &[Connecting(4)]) && fails(Connecting(3), &[Open(1), Open(2)]));
        assert!(port.sent.is_empty());
    }
}
