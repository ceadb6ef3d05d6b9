//! One gRPC connection: decodes calls from the socket and encodes their responses.
//!
//! ```text
//!   socket ─▶ frames ─▶ request ─┬─ small and complete ─▶ fast path ─┬─▶ output ─▶ one write for all responses
//!                                └─ anything else ──────▶ tonic ─────┘
//! ```
//!
//! One task runs all calls of a connection. A full output buffer applies backpressure to the client and the calls.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tidemill_dispatch::auth::Client;
use tidemill_http2::{ConnectionError, ErrorCode, Event, Limits, StreamId};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep, sleep_until, timeout};

use crate::call_headers::CallHeaders;
use crate::calls::{CallConnection, Next, OUTPUT_BYTES_MAX, ResponseHeaders, Work};
use crate::framing::RESPONSE_FIELDS;
use crate::handler::failed;
use crate::service::{ClientServices, OpenCall, Services};
use crate::woken::CallWakers;

/// The limits for one client.
const LIMITS: Limits = Limits {
    stream_count_max: 8_192,
    // The most that a large request can send before it is admitted.
    stream_window_bytes: 256 * 1024,
    header_bytes_max: 16 * 1024,
    repeated_fields: &RESPONSE_FIELDS,
};

/// Serves gRPC on one connection until it ends. When `shutdown` completes, the connection is closed gracefully.
pub async fn serve<S>(stream: S, services: Services, client: Client, shutdown: impl Future<Output = ()>)
where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let mut session = Session::new(stream, ClientServices { services, client });
    tokio::select! {
        biased;
        () = session.serve() => return,
        () = shutdown => {}
    }
    session.begin_close();
    session.serve().await;
}

/// How long to wait for the rest of a small request.
const PARTIAL_REQUEST_WAIT: Duration = Duration::from_millis(20);
/// Bytes that are read at a time.
const READ_BYTES: usize = 64 * 1024;
/// How often a silent client is pinged, and how long it has to respond. Pings from clients are not limited.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(30);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Limit for consecutive calls cancelled before they start, against rapid reset attacks (CVE-2023-44487).
const CANCELLED_CALLS_MAX: u32 = 1024;

/// Output size at which reading stops. Pings and settings are acknowledged immediately.
const UNREAD_OUTPUT_BYTES_MAX: usize = 1 << 20;

thread_local! {
    /// Shared by all connections of a thread, because each uses it only briefly.
    static READ_BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// An open call.
struct Call {
    stream: StreamId,
    work: Work,
    /// Whether its handler has started.
    is_started: bool,
    /// From the header `grpc-timeout`.
    deadline: Option<Instant>,
    _open: OpenCall,
}

pub(crate) struct Session<S> {
    socket: S,
    services: ClientServices,
    http2: CallConnection,
    /// The start of an incomplete frame.
    unread: Vec<u8>,
    /// The input that was processed since the task last yielded.
    bytes_since_yield: usize,
    /// Indexed by stream slot.
    calls: Vec<Option<Call>>,
    wakers: CallWakers,
    headers: ResponseHeaders,
    /// Incomplete requests. A small one may complete until the timer fires.
    partial_requests: Vec<StreamId>,
    partial_timer: Option<Pin<Box<Sleep>>>,
    /// Calls blocked on a full output buffer.
    blocked_calls: Vec<StreamId>,
    cancelled_count: u32,
    has_activity: bool,
    is_ping_pending: bool,
    alarm: Pin<Box<Sleep>>,
    /// Fires no later than the earliest deadline of a call. One timer serves all calls of the connection.
    deadline_timer: Option<Pin<Box<Sleep>>>,
    /// TLS buffers what the socket cannot accept, and sends it only during a write or flush.
    needs_flush: bool,
    /// The last write found the socket full.
    is_write_blocked: bool,
}

/// How a connection ends.
enum End {
    /// The client disconnected.
    Gone,
    /// The client is notified.
    Graceful,
}

impl From<io::Error> for End {
    fn from(_: io::Error) -> Self {
        Self::Gone
    }
}

impl From<ConnectionError> for End {
    fn from(error: ConnectionError) -> Self {
        tracing::debug!(%error, "closing a client connection");
        Self::Graceful
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    pub(crate) fn new(socket: S, services: ClientServices) -> Self {
        Self {
            socket,
            services,
            http2: CallConnection::new(LIMITS, CallHeaders::new),
            unread: Vec::new(),
            bytes_since_yield: 0,
            calls: Vec::new(),
            wakers: CallWakers::default(),
            headers: ResponseHeaders::default(),
            partial_requests: Vec::new(),
            partial_timer: None,
            blocked_calls: Vec::new(),
            cancelled_count: 0,
            has_activity: false,
            is_ping_pending: false,
            alarm: Box::pin(sleep(KEEP_ALIVE_INTERVAL)),
            deadline_timer: None,
            needs_flush: false,
            is_write_blocked: false,
        }
    }

    /// Serves until the connection ends.
    pub(crate) async fn serve(&mut self) {
        let end = loop {
            match poll_fn(|context| self.poll(context)).await {
                Some(end) => break end,
                None => tokio::task::yield_now().await,
            }
        };
        if let End::Graceful = end {
            // Do not wait indefinitely for a client that does not read.
            let _ = timeout(KEEP_ALIVE_TIMEOUT, poll_fn(|context| self.write_all(context))).await;
        }
    }

    /// Starts a graceful shutdown: notifies the client and completes the open calls.
    pub(crate) fn begin_close(&mut self) {
        self.http2.begin_close();
    }

    /// Returns `None` if the session should yield, so that a burst of large requests does not block the thread's other tasks.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<End>> {
        if let Err(end) = self.keep_alive(context) {
            return Poll::Ready(Some(end));
        }
        self.bytes_since_yield = 0;
        while self.bytes_since_yield < READ_BYTES {
            match self.turn(context) {
                Ok(true) => {}
                Ok(false) if self.http2.is_closed() => return Poll::Ready(Some(End::Graceful)),
                Ok(false) => return Poll::Pending,
                Err(end) => return Poll::Ready(Some(end)),
            }
        }
        Poll::Ready(None)
    }

    /// Does all work that is ready. Returns whether it made progress.
    fn turn(&mut self, context: &mut Context<'_>) -> Result<bool, End> {
        // Allow bounded buffering for a client that writes a lot before it reads.
        let has_read = self.http2.output().len() < UNREAD_OUTPUT_BYTES_MAX && self.read(context)?;
        if !self.partial_requests.is_empty() {
            self.pass_stalled_to_tonic(context);
        }
        while self.deadline_timer.as_mut().is_some_and(|timer| timer.as_mut().poll(context).is_ready()) {
            self.expire_calls();
        }
        let has_worked = self.has_capacity() && self.work(context);
        Ok(self.write(context)? | has_read | has_worked)
    }

    fn has_capacity(&self) -> bool {
        self.http2.output().len() < OUTPUT_BYTES_MAX
    }

    /// Makes the timer fire no later than `deadline`.
    fn watch_deadline(&mut self, deadline: Instant) {
        match &mut self.deadline_timer {
            None => self.deadline_timer = Some(Box::pin(sleep_until(deadline))),
            Some(timer) if deadline < timer.deadline() => timer.as_mut().reset(deadline),
            Some(_) => {}
        }
    }

    /// Ends the calls whose deadline has passed, and sets the timer for the next one.
    #[cold]
    fn expire_calls(&mut self) {
        let now = Instant::now();
        for slot in &mut self.calls {
            if let Some(call) = slot.take_if(|call| call.deadline.is_some_and(|deadline| deadline <= now)) {
                call.work.expire(call.stream, &mut self.http2);
            }
        }
        let next = self.calls.iter().flatten().filter_map(|call| call.deadline).min();
        self.deadline_timer = next.map(|deadline| Box::pin(sleep_until(deadline)));
    }

    /// Pings a silent client.
    fn keep_alive(&mut self, context: &mut Context<'_>) -> Result<(), End> {
        while self.alarm.as_mut().poll(context).is_ready() {
            let has_activity = std::mem::take(&mut self.has_activity);
            if self.is_ping_pending && !has_activity {
                return Err(End::Gone);
            }
            self.is_ping_pending = !has_activity;
            let pause = if self.is_ping_pending { KEEP_ALIVE_TIMEOUT } else { KEEP_ALIVE_INTERVAL };
            if self.is_ping_pending {
                self.http2.ping();
            }
            self.alarm.as_mut().reset(Instant::now() + pause);
        }
        Ok(())
    }

    /// Reads once. Returns whether data arrived.
    fn read(&mut self, context: &mut Context<'_>) -> Result<bool, End> {
        let mut buffer = READ_BUFFER.take();
        buffer.resize(READ_BYTES, 0);
        let unread = self.unread.len();
        buffer[..unread].copy_from_slice(&self.unread);
        let mut free = ReadBuf::new(&mut buffer[unread..]);
        let polled = Pin::new(&mut self.socket).poll_read(context, &mut free);
        let byte_count = free.filled().len();
        let outcome = match polled {
            Poll::Pending => Ok(false),
            Poll::Ready(Err(error)) => Err(error.into()),
            Poll::Ready(Ok(())) if byte_count == 0 => Err(End::Gone),
            Poll::Ready(Ok(())) => self.receive(&buffer[..unread + byte_count]).map(|()| true),
        };
        READ_BUFFER.set(buffer);
        outcome
    }

    /// Processes input, including the remainder of the previous read.
    fn receive(&mut self, mut input: &[u8]) -> Result<(), End> {
        self.bytes_since_yield += input.len();
        self.has_activity = true;
        loop {
            let received = self.http2.receive(input)?;
            if received.byte_count == 0 {
                break;
            }
            input = &input[received.byte_count..];
            if let Some(event) = received.event {
                self.take(event)?;
            }
        }
        self.unread.clear();
        self.unread.extend_from_slice(input);
        self.unread.shrink_to(input.len());
        Ok(())
    }

    /// Passes stalled requests to tonic, where the limits for slow clients apply.
    fn pass_stalled_to_tonic(&mut self, context: &mut Context<'_>) {
        let calls = &mut self.calls;
        self.partial_requests.retain(|stream| {
            call_of(calls, *stream).is_some_and(|call| matches!(call.work, Work::Reading(..)))
        });
        if self.partial_requests.is_empty() {
            self.partial_timer = None;
            return;
        }
        let partial_timer = self.partial_timer.get_or_insert_with(|| Box::pin(sleep(PARTIAL_REQUEST_WAIT)));
        if partial_timer.as_mut().poll(context).is_ready() {
            self.partial_timer = None;
            for stream in std::mem::take(&mut self.partial_requests) {
                self.pass_to_tonic(stream, false);
            }
        }
    }

    /// Passes an incomplete request to tonic.
    fn pass_to_tonic(&mut self, stream: StreamId, is_end: bool) {
        let call = call_of(&mut self.calls, stream).expect("the caller has looked");
        let Work::Reading(head, body) = &call.work else { unreachable!("the caller has looked") };
        call.work = Work::through_tonic(head, &self.services, body, is_end);
        self.wakers.waker(stream.slot()).wake_by_ref();
    }

    fn take(&mut self, event: Event<'_, CallHeaders>) -> Result<(), End> {
        match event {
            Event::Request { stream, head, is_end } => {
                let (open, refusal) = self.services.open_call();
                let (refusal, deadline) = match &head.timeout {
                    Ok(timeout) => (refusal, timeout.map(|timeout| Instant::now() + timeout)),
                    Err(status) => (Some(status.clone()), None),
                };
                if let Some(deadline) = deadline {
                    self.watch_deadline(deadline);
                }
                let work = match refusal {
                    Some(status) => Work::Fast(failed(status)),
                    None if is_end => Work::through_tonic(&head, &self.services, &[], true),
                    None => Work::Reading(head, Vec::new()),
                };
                match work {
                    Work::Reading(..) => self.partial_requests.push(stream),
                    _ => self.wakers.waker(stream.slot()).wake_by_ref(),
                }
                self.calls.resize_with(self.calls.len().max(stream.slot() + 1), || None);
                let call = Call { stream, work, is_started: false, deadline, _open: open };
                let before = self.calls[stream.slot()].replace(call);
                assert!(before.is_none(), "a slot has one call at a time");
            }
            Event::Data { stream, data, is_end } => {
                let Some(call) = call_of(&mut self.calls, stream) else { return Ok(()) };
                match &mut call.work {
                    Work::Reading(head, body) => {
                        body.extend_from_slice(data);
                        match if is_end { self.services.fast(head, body) } else { None } {
                            Some(work) => {
                                call.work = Work::Fast(work);
                                self.wakers.waker(stream.slot()).wake_by_ref();
                            }
                            // Many clients end the stream in a separate frame right after the message.
                            None if !is_end && head.may_become_fast(body) => {}
                            None => self.pass_to_tonic(stream, is_end),
                        }
                    }
                    // Refused already.
                    Work::Fast(_) | Work::Jobs(..) | Work::NotGrpc(..) => {}
                    work => work.push(data, is_end),
                }
            }
            Event::Cancelled { stream } => {
                let call = call_of(&mut self.calls, stream).map(|call| call.is_started);
                if call == Some(false) {
                    self.cancelled_count += 1;
                }
                self.calls[stream.slot()] = None;
                if self.cancelled_count > CANCELLED_CALLS_MAX {
                    let what = "the client canceled too many calls immediately after starting them";
                    return Err(self.http2.abort(ErrorCode::EnhanceYourCalm, what).into());
                }
            }
        }
        Ok(())
    }

    /// Polls the woken calls. Returns whether there were any.
    fn work(&mut self, context: &Context<'_>) -> bool {
        let woken = self.wakers.take(context.waker());
        let mut is_any = !woken.is_empty();
        for slot in &woken {
            if let Some(stream) = self.calls.get(*slot).and_then(|call| Some(call.as_ref()?.stream)) {
                self.go_on(stream);
            }
        }
        self.wakers.recycle(woken);
        while let Some(stream) = self.http2.next_drained() {
            is_any = true;
            self.go_on(stream);
        }
        while self.has_capacity()
            && let Some(stream) = self.blocked_calls.pop()
        {
            is_any = true;
            self.go_on(stream);
        }
        is_any
    }

    fn go_on(&mut self, stream: StreamId) {
        let Some(call) = call_of(&mut self.calls, stream) else { return };
        call.is_started = true;
        let mut context = Context::from_waker(self.wakers.waker(stream.slot()));
        match call.work.poll(stream, &mut self.http2, &self.headers, &mut context) {
            Next::Wait => {}
            Next::OutputFull => self.blocked_calls.push(stream),
            Next::End => {
                self.cancelled_count = 0;
                self.calls[stream.slot()] = None;
            }
        }
    }

    /// Writes once, or continues a flush. Returns whether the socket accepted some of the output.
    fn write(&mut self, context: &mut Context<'_>) -> Result<bool, End> {
        let output = self.http2.output();
        let has_output = !output.is_empty();
        if has_output {
            let Poll::Ready(byte_count) = Pin::new(&mut self.socket).poll_write(context, output)? else {
                self.is_write_blocked = true;
                return Ok(false);
            };
            if byte_count == 0 {
                return Err(End::Gone);
            }
            self.http2.sent(byte_count);
            self.needs_flush = true;
            // A full socket drains only if the client reads. On a slow link that is the only sign of life, because
            // a ping waits behind the response.
            self.has_activity |= std::mem::take(&mut self.is_write_blocked);
        }
        if self.needs_flush && self.http2.output().is_empty() {
            self.needs_flush = Pin::new(&mut self.socket).poll_flush(context)?.is_pending();
        }
        Ok(has_output)
    }

    fn write_all(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.http2.output().is_empty() {
            let byte_count = ready!(Pin::new(&mut self.socket).poll_write(context, self.http2.output()))?;
            if byte_count == 0 {
                break;
            }
            self.http2.sent(byte_count);
        }
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

/// The open call of a stream.
fn call_of(calls: &mut [Option<Call>], stream: StreamId) -> Option<&mut Call> {
    calls.get_mut(stream.slot())?.as_mut().filter(|call| call.stream == stream)
}

#[cfg(test)]
mod tests;
