//! A minimal gRPC client. A general library would take much of the CPU time on a machine that the broker shares.
//!
//! ```text
//!   calls ─▶ requests ─▶ one task for each connection ─▶ inboxes ─▶ calls
//!                        (one write for all that has gathered)
//! ```

use crate::{Connector, LoadError};

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use prost::Message;
use tidemill_core::address::BrokerAddress;
use tidemill_grpc::metadata::IDEMPOTENCY_METADATA;
use tidemill_grpc::{GRPC_PREFIX_BYTES, InTopic, encoded_message};
use tidemill_http2::{ClientConnection, ClientEvent, ResponseEnd};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tonic::Status;

/// As in the gRPC library.
const MESSAGE_BYTES_MAX: usize = 4 << 20;
const READ_BYTES: usize = 64 << 10;
/// Pause after a connection that could not be made.
const REST_AFTER_ERROR: Duration = Duration::from_millis(20);

/// What has come for a call.
#[derive(Debug, Default)]
struct Inbox {
    bytes: Vec<u8>,
    /// Bytes that were read.
    read_count: usize,
    end: Option<Status>,
    reader: Option<Waker>,
}

impl Inbox {
    fn put(&mut self, data: &[u8], end: Option<Status>) {
        // A stream may always have the beginning of another message.
        if self.read_count >= READ_BYTES {
            self.bytes.drain(..std::mem::take(&mut self.read_count));
        }
        self.bytes.extend_from_slice(data);
        self.end = self.end.take().or(end);
        self.reader.take().into_iter().for_each(Waker::wake);
    }

    fn next<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        let unread = &self.bytes[self.read_count..];
        let Some(([compressed, length @ ..], rest)) = unread.split_first_chunk::<GRPC_PREFIX_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        if *compressed != 0 || length > MESSAGE_BYTES_MAX {
            return Err(Status::out_of_range("the gateway sent a message that is compressed or too large"));
        }
        let Some(message) = rest.get(..length) else { return Ok(None) };
        let message = M::decode(message).map_err(|error| Status::internal(error.to_string()))?;
        self.read_count += GRPC_PREFIX_BYTES + length;
        if self.read_count == self.bytes.len() {
            self.bytes.clear();
            self.read_count = 0;
        }
        Ok(Some(message))
    }
}

type SharedInbox = Rc<RefCell<Inbox>>;

/// The messages that answer a call.
#[derive(Debug)]
pub struct DirectMessages(SharedInbox);

impl DirectMessages {
    /// The next message, `None` after the last one.
    pub async fn next<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        poll_fn(|context| {
            let mut inbox = self.0.borrow_mut();
            if let Some(message) = inbox.next()? {
                return Poll::Ready(Ok(Some(message)));
            }
            let Some(end) = &inbox.end else {
                inbox.reader = Some(context.waker().clone());
                return Poll::Pending;
            };
            Poll::Ready(if end.code() == tonic::Code::Ok { Ok(None) } else { Err(end.clone()) })
        })
        .await
    }
}

struct Request {
    method: &'static str,
    idempotency_key: Option<String>,
    body: Vec<u8>,
    inbox: SharedInbox,
}

/// Requests that have not begun. The callers bound their number: each has one at a time.
#[derive(Default)]
struct Requests {
    waiting: RefCell<VecDeque<Request>>,
    connection: Cell<Option<Waker>>,
}

impl Requests {
    /// Is ready when there are some.
    fn poll(&self, context: &Context<'_>) -> Poll<()> {
        if !self.waiting.borrow().is_empty() {
            return Poll::Ready(());
        }
        self.connection.set(Some(context.waker().clone()));
        Poll::Pending
    }
}

/// A client with one connection. It reconnects when that is lost.
#[derive(Clone)]
pub struct DirectClient(Rc<Requests>);

impl DirectClient {
    /// Connects at the first call.
    pub fn new(
        address: &BrokerAddress,
        topic: Option<&str>,
        connector: &dyn Connector,
    ) -> Result<Self, LoadError> {
        let invalid = |error: &dyn std::fmt::Display| LoadError::Option(format!("{address}: {error}"));
        let url: http::Uri = address.url().parse().map_err(|error| invalid(&error))?;
        let (host, mut tls) = (url.host().unwrap_or_default(), None);
        if address.is_tls() {
            let mut config = Arc::unwrap_or_clone(connector.tls()?.config());
            config.alpn_protocols = vec![b"h2".to_vec()];
            let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
                .map_err(|error| invalid(&error))?;
            tls = Some((TlsConnector::from(Arc::new(config)), name));
        }
        let authority = format!("{host}:{}", url.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 }));
        let (target, requests) = (
            Target { authority, tls, metadata: connector.in_topic(topic, address)? },
            Rc::<Requests>::default(),
        );
        tokio::task::spawn_local(connect_always(target, requests.clone()));
        Ok(Self(requests))
    }

    /// Calls a method of the gateway's service.
    pub fn call(
        &self,
        method: &'static str,
        request: &impl Message,
        idempotency_key: Option<String>,
    ) -> DirectMessages {
        let inbox = SharedInbox::default();
        let request =
            Request { method, idempotency_key, body: encoded_message(request), inbox: inbox.clone() };
        self.0.waiting.borrow_mut().push_back(request);
        self.0.connection.take().into_iter().for_each(Waker::wake);
        DirectMessages(inbox)
    }

    /// Calls a method that answers with one message.
    pub async fn ask<M: Message + Default>(
        &self,
        method: &'static str,
        request: &impl Message,
        idempotency_key: Option<String>,
    ) -> Result<M, Status> {
        let mut messages = self.call(method, request, idempotency_key);
        let answer = messages.next().await?;
        // What stands behind the message can still be an error.
        messages.next::<M>().await?;
        answer.ok_or_else(|| Status::internal("the gateway sent an empty response"))
    }
}

trait Socket: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket for S {}

/// A gateway, and what each request to it needs.
struct Target {
    authority: String,
    tls: Option<(TlsConnector, ServerName<'static>)>,
    metadata: InTopic,
}

impl Target {
    async fn connect(&self) -> io::Result<Box<dyn Socket>> {
        let socket = TcpStream::connect(&self.authority).await?;
        socket.set_nodelay(true)?;
        Ok(match &self.tls {
            Some((connector, name)) => Box::new(connector.connect(name.clone(), socket).await?),
            None => Box::new(socket),
        })
    }
}

async fn connect_always(target: Target, requests: Rc<Requests>) {
    loop {
        poll_fn(|context| requests.poll(context)).await;
        let error = match target.connect().await {
            Ok(socket) => {
                let mut connection = Connection::new(socket, &target);
                let error = poll_fn(|context| connection.poll(&requests, context)).await;
                connection.lose(&error);
                continue;
            }
            Err(error) => Status::unavailable(format!("tcp connect error: {error}")),
        };
        for request in requests.waiting.take() {
            request.inbox.borrow_mut().put(&[], Some(error.clone()));
        }
        tokio::time::sleep(REST_AFTER_ERROR).await;
    }
}

struct Connection<'a> {
    socket: Box<dyn Socket>,
    target: &'a Target,
    http2: ClientConnection<SharedInbox>,
    /// What was read, and how much of it is not whole yet.
    input: Vec<u8>,
    unread_count: usize,
}

impl<'a> Connection<'a> {
    fn new(socket: Box<dyn Socket>, target: &'a Target) -> Self {
        let (http2, input) = (ClientConnection::default(), vec![0; READ_BYTES]);
        Self { socket, target, http2, input, unread_count: 0 }
    }

    /// What is under way will not be answered.
    fn lose(self, error: &io::Error) {
        let status = Status::unavailable(format!("the connection was lost: {error}"));
        self.http2.into_calls().for_each(|inbox| inbox.borrow_mut().put(&[], Some(status.clone())));
    }

    /// Is ready when the connection is over.
    fn poll(&mut self, requests: &Requests, context: &mut Context<'_>) -> Poll<io::Error> {
        loop {
            self.begin_calls(requests, context);
            let is_leaving = self.http2.is_draining() && self.http2.open_count() == 0;
            match self.write(context).and_then(|has_written| Ok(self.read(context)? || has_written)) {
                Ok(_) if is_leaving => return Poll::Ready(io::ErrorKind::ConnectionAborted.into()),
                Ok(true) => {}
                Ok(false) => return Poll::Pending,
                Err(error) => return Poll::Ready(error),
            }
        }
    }

    fn begin_calls(&mut self, requests: &Requests, context: &Context<'_>) {
        while self.http2.has_capacity() && requests.poll(context).is_ready() {
            let request = requests.waiting.borrow_mut().pop_front().expect("there is one");
            let head = [
                (":method", "POST"),
                (":scheme", if self.target.tls.is_some() { "https" } else { "http" }),
                (":path", request.method),
                (":authority", &*self.target.authority),
                ("te", "trailers"),
                ("content-type", "application/grpc"),
                ("user-agent", concat!("tidemill/", env!("CARGO_PKG_VERSION"))),
            ];
            let metadata = self.target.metadata.metadata();
            let further =
                metadata.iter().flatten().map(|(name, value)| (*name, value.to_str().unwrap_or_default()));
            let key = request.idempotency_key.as_deref().map(|key| (IDEMPOTENCY_METADATA, key));
            self.http2.begin(head.into_iter().chain(further).chain(key), &request.body, request.inbox);
        }
    }

    /// Writes once; whether the socket took anything.
    fn write(&mut self, context: &mut Context<'_>) -> io::Result<bool> {
        let output = self.http2.output();
        if output.is_empty() {
            // TLS may still have buffered records.
            let _ = Pin::new(&mut self.socket).poll_flush(context)?;
            return Ok(false);
        }
        match Pin::new(&mut self.socket).poll_write(context, output)? {
            Poll::Pending => Ok(false),
            Poll::Ready(0) => Err(io::ErrorKind::WriteZero.into()),
            Poll::Ready(byte_count) => {
                self.http2.sent(byte_count);
                Ok(true)
            }
        }
    }

    /// Reads once; whether anything came.
    fn read(&mut self, context: &mut Context<'_>) -> io::Result<bool> {
        let mut free = ReadBuf::new(&mut self.input[self.unread_count..]);
        let Poll::Ready(outcome) = Pin::new(&mut self.socket).poll_read(context, &mut free) else {
            return Ok(false);
        };
        let byte_count = free.filled().len();
        outcome?;
        if byte_count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (end, mut start) = (self.unread_count + byte_count, 0);
        loop {
            let received = self.http2.receive(&self.input[start..end]).map_err(io::Error::other)?;
            if received.byte_count == 0 {
                break;
            }
            start += received.byte_count;
            if let Some(abandoned) = received.event.and_then(deliver) {
                self.http2.cancel(abandoned);
            }
        }
        self.input.copy_within(start..end, 0);
        self.unread_count = end - start;
        Ok(true)
    }
}

/// Gives what came to its caller. Returns the number of a call that goes on though its caller is gone.
fn deliver(answer: ClientEvent<'_, SharedInbox>) -> Option<u32> {
    match answer {
        // One is the connection's, one is this one.
        ClientEvent::Part { number, call, end: None, .. } if Rc::strong_count(&call) == 2 => Some(number),
        ClientEvent::Part { call, data, end, .. } => {
            call.borrow_mut().put(data, end.map(status_of));
            None
        }
        ClientEvent::GoAway { refused } => {
            let status = Status::unavailable("the gateway is shutting down");
            refused.into_iter().for_each(|inbox| inbox.borrow_mut().put(&[], Some(status.clone())));
            None
        }
    }
}

fn status_of(end: ResponseEnd) -> Status {
    match end {
        ResponseEnd::Reset => Status::unavailable("the gateway reset the stream"),
        ResponseEnd::Complete { status, headers } => Status::from_header_map(&headers).unwrap_or_else(|| {
            Status::unknown(format!("the response is not a gRPC response: {status}; is this a gRPC address?"))
        }),
    }
}
