//! Connections that have not yet sent a complete hello.

use std::sync::Arc;

use tidemill_core::io::{AlignedBuffer, Io, Operation, Socket, Token, WriteBuffer};

use crate::Discovery;
use crate::hello::{HELLO_BYTES, Hello, HelloError};
use crate::inquiry::{self, Inquiry};
use crate::tls::{Session, SessionError};

/// A connection between accept and hello.
pub(super) struct Pending {
    pub(super) socket: Socket,
    pub(super) session: Option<Box<Session>>,
    /// The receive buffer without TLS; `None` during a receive.
    buffer: Option<AlignedBuffer>,
    /// The decrypted part of the hello, with TLS.
    plain: [u8; HELLO_BYTES],
    filled: usize,
    pub(super) until_ns: u64,
    pub(super) is_closing: bool,
    is_close_submitted: bool,
    is_receiving: bool,
    is_sending: bool,
    /// The complete hello, while TLS still has to send.
    hello: Option<Hello>,
    /// A frame to send before the close, without TLS, and its length.
    response: Option<(WriteBuffer, usize)>,
    /// Number of operations in flight.
    pub(super) operations: u8,
}

/// The result of received bytes.
pub(super) enum Progress {
    /// The hello is incomplete.
    More,
    /// The hello is complete and valid. The socket can be handed over.
    Hello(Hello),
    /// The peer has sent an inquiry instead of a hello.
    Inquiry(Inquiry),
    /// The peer has closed the connection before a complete hello.
    Gone,
    /// The hello is invalid or for another broker.
    Bad(HelloError),
    /// TLS has rejected the peer.
    Untrusted(SessionError),
}

impl Pending {
    pub(super) fn new(socket: Socket, session: Option<Box<Session>>, until_ns: u64) -> Self {
        let buffer = session.is_none().then(|| AlignedBuffer::new(HELLO_BYTES));
        Self {
            socket,
            session,
            buffer,
            plain: [0; HELLO_BYTES],
            filled: 0,
            until_ns,
            is_closing: false,
            is_close_submitted: false,
            is_receiving: false,
            is_sending: false,
            hello: None,
            response: None,
            operations: 0,
        }
    }

    /// Whether the connection is closed and no operation is in flight.
    pub(super) fn is_over(&self) -> bool {
        self.is_close_submitted && self.operations == 0
    }

    /// Whether the peer may be this broker. With TLS, its certificate must name the broker.
    pub(super) fn is_from(&self, node: u32) -> bool {
        node != 0 && self.session.as_ref().is_none_or(|session| session.check_name(node).is_ok())
    }

    /// Sends a frame on a connection that no shard takes.
    pub(super) fn send_before_close(&mut self, frame: &[u8]) {
        assert!(self.is_closing, "a shard welcomes all other connections");
        if let Some(session) = &mut self.session {
            return session.write(frame);
        }
        let mut buffer = AlignedBuffer::new(frame.len());
        buffer[..frame.len()].copy_from_slice(frame);
        self.response = Some((Arc::new(buffer), frame.len()));
    }

    /// Starts the next operations. The tokens are for receive, send and close.
    pub(super) fn drive(&mut self, io: &mut dyn Io, now_ns: u64, [receive, send, close]: [Token; 3]) {
        if let Some(session) = &mut self.session
            && !self.is_sending
            && !self.is_close_submitted
            && let Some((buffer, count)) = session.next_encrypted()
        {
            // This also sends the TLS alert that tells a rejected peer the reason.
            let operation = Operation::Send { socket: self.socket.clone(), buffer, range: 0..count };
            self.is_sending = io.submit(send, operation).is_ok();
            self.operations += u8::from(self.is_sending);
        }
        if let Some((buffer, length)) = self.response.take() {
            let operation = Operation::Send { socket: self.socket.clone(), buffer, range: 0..length };
            self.is_sending = io.submit(send, operation).is_ok();
            self.operations += u8::from(self.is_sending);
        }
        if self.is_closing {
            if !self.is_close_submitted && (!self.is_sending || now_ns >= self.until_ns) {
                let operation = Operation::Close { socket: self.socket.clone() };
                self.is_close_submitted = io.submit(close, operation).is_ok();
                self.operations += u8::from(self.is_close_submitted);
            }
            return;
        }
        if self.is_receiving || self.hello.is_some() {
            return;
        }
        let (buffer, range) = match &mut self.session {
            Some(session) => {
                let buffer = session.take_buffer();
                let room = 0..buffer.len();
                (buffer, room)
            }
            None => (self.buffer.take().expect("it is not lent"), self.filled..HELLO_BYTES),
        };
        match io.submit(receive, Operation::Receive { socket: self.socket.clone(), buffer, range }) {
            Ok(()) => {
                self.is_receiving = true;
                self.operations += 1;
            }
            Err(Operation::Receive { buffer, .. }) => self.take_back(buffer),
            Err(other) => unreachable!("{} came back for a receive", other.name()),
        }
    }

    fn take_back(&mut self, buffer: AlignedBuffer) {
        match &mut self.session {
            Some(session) => session.give_buffer_back(buffer),
            None => self.buffer = Some(buffer),
        }
    }

    /// Handles the end of a send. Returns the hello if it was waiting for that.
    pub(super) fn on_sent(&mut self, is_ok: bool) -> Option<Hello> {
        self.operations -= 1;
        self.is_sending = false;
        self.is_closing |= !is_ok;
        if let Some(session) = &mut self.session {
            session.is_sent();
        }
        self.hello.take().filter(|_| !self.is_closing)
    }

    /// Handles `count` received bytes in `buffer`; 0 when the peer has closed the connection.
    pub(super) fn on_received(
        &mut self,
        buffer: AlignedBuffer,
        count: usize,
        listener: (u32, u64, &Discovery),
    ) -> Progress {
        self.operations -= 1;
        self.is_receiving = false;
        if self.is_closing {
            self.take_back(buffer);
            return Progress::More;
        }
        let progress = match &mut self.session {
            None => {
                self.filled += count;
                assert!(self.filled <= HELLO_BYTES, "more received than asked for");
                Self::read_hello(&buffer[..self.filled], listener)
            }
            Some(session) => {
                let taken = decrypt(session, &buffer[..count], &mut self.plain, &mut self.filled);
                match taken {
                    Ok(()) => match Self::read_hello(&self.plain[..self.filled], listener) {
                        Progress::Hello(hello) => match session.check_name(hello.node) {
                            Ok(()) => Progress::Hello(hello),
                            Err(error) => Progress::Untrusted(error),
                        },
                        other => other,
                    },
                    Err(error) => Progress::Untrusted(error),
                }
            }
        };
        self.take_back(buffer);
        let progress = match progress {
            Progress::More if count == 0 => Progress::Gone,
            other => other,
        };
        self.is_closing = !matches!(progress, Progress::More | Progress::Hello(_));
        match progress {
            Progress::Hello(hello) if self.is_sending => {
                self.hello = Some(hello);
                Progress::More
            }
            other => other,
        }
    }

    /// `node`, `cluster_id` and `discovery` are those of the listener.
    fn read_hello(bytes: &[u8], (node, cluster_id, discovery): (u32, u64, &Discovery)) -> Progress {
        if inquiry::has_header(bytes) {
            return match inquiry::decode(bytes) {
                Ok(inquiry) => inquiry.map_or(Progress::More, Progress::Inquiry),
                Err(error) => Progress::Bad(error.into()),
            };
        }
        match Hello::decode(bytes, node, cluster_id) {
            Ok(Some(hello)) => match discovery.other_tag(hello.name_id) {
                Some(tag) => Progress::Bad(HelloError::Tag { tag, caller: hello.node }),
                None => Progress::Hello(hello),
            },
            Ok(None) => Progress::More,
            Err(error) => Progress::Bad(error),
        }
    }
}

/// Decrypts received bytes into `plain`, after its first `filled` bytes, as far as there is room. The peer sends more
/// than a hello only after the welcome.
fn decrypt(
    session: &mut Session,
    mut bytes: &[u8],
    plain: &mut [u8; HELLO_BYTES],
    filled: &mut usize,
) -> Result<(), SessionError> {
    while !bytes.is_empty() {
        session.decrypt_from(&mut bytes)?;
        while *filled < HELLO_BYTES {
            let count = session.read(&mut plain[*filled..]);
            if count == 0 {
                break;
            }
            *filled += count;
        }
        if *filled == HELLO_BYTES && !bytes.is_empty() {
            return Err(
                rustls::Error::General("the peer sent data before the handshake completed".into()).into()
            );
        }
    }
    Ok(())
}
