//! One connection to a peer, outbound or inbound.
//!
//! ```text
//!   outbound: Waiting ─ time ─▶ Connecting ─▶ Greeting (hello sent) ─ welcome ─▶ Open
//!                ▲                   │             │                              │
//!                └──── all operations are done ── Closing ◀── any failure ────────┘
//!   inbound:  Open ─ any failure ─▶ Closing ─▶ removed
//! ```

use std::ops::Range;
use std::sync::Arc;

use tidemill_core::io::{AlignedBuffer, Socket, WriteBuffer};

use super::queue::SendQueue;
use crate::frame::FrameReader;
use crate::gatekeeper::Lease;
use crate::hello::Welcome;
use crate::limits::RECEIVE_BYTES;
use crate::tls::Session;

/// Direction and purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// This hub has connected.
    Outbound {
        /// Node id of the peer.
        node: u32,
        /// The partition in the hello.
        partition: u32,
        /// The shard that answered last.
        shard: Option<u16>,
    },
    /// The peer has connected.
    Inbound {
        /// Node id of the peer.
        node: u32,
        /// The peer's shard.
        shard: u16,
        /// The peer's number for the connection.
        link: u32,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Waiting,
    Connecting,
    Greeting,
    Open,
    Closing,
}

/// The introduction that a link waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Handshake {
    /// That of the peer which has connected.
    AfterHello,
    /// That of the peer which has sent this welcome.
    AfterWelcome(Welcome),
    /// None, because the peer was refused. It closes the connection when it has read why.
    Refused,
    /// None.
    Done,
}

/// The data that the kernel is sending.
pub(super) enum Sending {
    Nothing,
    Chunk(WriteBuffer),
    Control,
    /// Any data, encrypted by TLS.
    Encrypted,
}

/// Buffer for one control frame of the hub.
pub(super) struct Control {
    pub(super) buffer: WriteBuffer,
    pub(super) filled: usize,
}

impl Control {
    /// Sets the control frame. There must be none.
    pub(super) fn put(&mut self, frame: &[u8]) {
        assert_eq!(self.filled, 0, "a second control frame");
        if self.buffer.len() < frame.len() {
            self.buffer = Arc::new(AlignedBuffer::new(frame.len()));
        }
        let buffer = Arc::get_mut(&mut self.buffer).expect("the last one was sent");
        buffer[..frame.len()].copy_from_slice(frame);
        self.filled = frame.len();
    }
}

/// A connection with its state.
pub(super) struct Link {
    pub(super) role: Role,
    pub(super) state: State,
    /// Distinguishes completions of this link from those of earlier links in the same slot.
    pub(super) serial: u32,
    pub(super) socket: Option<Socket>,
    /// The TLS session, if TLS is enabled.
    pub(super) session: Option<Box<Session>>,
    pub(super) reader: FrameReader,
    pub(super) queue: SendQueue,
    pub(super) control: Control,
    pub(super) sending: Sending,
    pub(super) sending_bytes: usize,
    pub(super) is_receiving: bool,
    pub(super) is_connecting: bool,
    pub(super) is_close_submitted: bool,
    pub(super) is_close_done: bool,
    /// The link must not reconnect.
    pub(super) is_removed: bool,
    /// The link is scheduled for the next `submit`.
    pub(super) is_dirty: bool,
    /// Node id of the broker that has answered.
    pub(super) answered_by: u32,
    /// Incarnation of the peer's process on the current connection.
    pub(super) incarnation: u64,
    pub(super) handshake: Handshake,
    /// Present while the connection is open, if the peer has introduced itself.
    pub(super) lease: Option<Lease>,
    /// Incarnation and number of shards of the process that answered last.
    pub(super) process: Option<(u64, u16)>,
    pub(super) attempts: u32,
    /// Time of the next connection attempt, or the deadline for the welcome.
    pub(super) until_ns: u64,
    pub(super) last_received_ns: u64,
    /// Data was received since `last_received_ns` was updated.
    pub(super) has_received: bool,
    pub(super) last_sent_ns: u64,
    /// While receives end within a frame: the time from which the next one reports congestion.
    pub(super) congested_at_ns: Option<u64>,
}

impl Link {
    pub(super) fn new(role: Role, serial: u32) -> Self {
        let control = Control { buffer: Arc::new(AlignedBuffer::new(1)), filled: 0 };
        Self {
            role,
            state: State::Waiting,
            serial,
            socket: None,
            session: None,
            reader: FrameReader::new(RECEIVE_BYTES),
            queue: SendQueue::default(),
            control,
            sending: Sending::Nothing,
            sending_bytes: 0,
            is_receiving: false,
            is_connecting: false,
            is_close_submitted: false,
            is_close_done: false,
            is_removed: false,
            is_dirty: false,
            answered_by: 0,
            incarnation: 0,
            handshake: Handshake::Done,
            lease: None,
            process: None,
            attempts: 0,
            until_ns: 0,
            last_received_ns: 0,
            has_received: false,
            last_sent_ns: 0,
            congested_at_ns: None,
        }
    }

    pub(super) fn is_sending(&self) -> bool {
        !matches!(self.sending, Sending::Nothing)
    }

    /// Whether an operation is in flight.
    pub(super) fn is_busy(&self) -> bool {
        let is_closing = self.is_close_submitted && !self.is_close_done;
        self.is_receiving || self.is_connecting || self.is_sending() || is_closing
    }

    /// The buffer and its free range for the next receive.
    pub(super) fn take_receive_buffer(&mut self) -> (AlignedBuffer, Range<usize>) {
        let Some(session) = &mut self.session else { return self.reader.take_room() };
        let buffer = session.take_buffer();
        let room = 0..buffer.len();
        (buffer, room)
    }

    /// Returns the buffer of a receive that was not started.
    pub(super) fn return_receive_buffer(&mut self, buffer: AlignedBuffer) {
        match &mut self.session {
            Some(session) => session.give_buffer_back(buffer),
            None => self.reader.give_back(buffer, 0),
        }
    }

    /// Whether nothing is queued or being sent.
    pub(super) fn is_idle(&self) -> bool {
        let is_sealing = self.session.as_ref().is_some_and(|session| session.has_encrypted());
        !self.is_sending() && !is_sealing && self.queue.is_empty() && self.control.filled == 0
    }

    /// Node id of the peer, as the caller knows it.
    pub(super) fn node(&self) -> u32 {
        match self.role {
            Role::Outbound { node, .. } | Role::Inbound { node, .. } => node,
        }
    }

    /// Whether this is an outbound connection to `to` that should stay.
    pub(super) fn is_to(&self, to: u32) -> bool {
        !self.is_removed && matches!(self.role, Role::Outbound { node, .. } if node == to)
    }

    /// The peer's shard on an outbound connection.
    pub(super) fn shard_there(&self) -> Option<u16> {
        match self.role {
            Role::Outbound { shard, .. } => shard,
            Role::Inbound { .. } => None,
        }
    }
}
