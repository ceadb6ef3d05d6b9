//! The server's per-stream state.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;

/// A handle to a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StreamId {
    /// The stream identifier on the wire.
    pub(crate) number: u32,
    pub(crate) slot: u32,
}

impl StreamId {
    /// A small index that is unique among the connection's open streams. It is reused after the stream closes.
    pub fn slot(self) -> usize {
        self.slot as usize
    }
}

/// A part of a response that is blocked by flow control.
#[derive(Debug)]
pub(crate) enum Queued<P> {
    Data {
        bytes: Bytes,
        on_written: Option<P>,
    },
    /// Trailers. They are encoded only when sent, because other header blocks may change the dynamic table first.
    End(Box<http::HeaderMap>),
}

#[derive(Debug)]
pub(crate) struct Stream<P> {
    pub(crate) number: u32,
    /// The send window minus the client's initial window size. Sending data can make it negative.
    pub(crate) send_credit: i64,
    pub(crate) receive_window: i64,
    /// Released bytes that have not been announced in a WINDOW_UPDATE frame yet.
    pub(crate) released: u32,
    /// The body bytes that are still expected, if the request has a `content-length`.
    pub(crate) expected: Option<u64>,
    pub(crate) is_remote_closed: bool,
    pub(crate) queue: VecDeque<Queued<P>>,
    /// Whether the stream is queued for the connection window.
    pub(crate) is_queued: bool,
}

/// The number of closed streams that are remembered, because frames for them may still be in flight.
const CLOSED_COUNT: usize = 64;

/// All open streams of a connection.
#[derive(Debug)]
pub(crate) struct Streams<P> {
    slots: Vec<Option<Stream<P>>>,
    free: Vec<u32>,
    by_number: HashMap<u32, u32>,
    /// A ring buffer of recently closed streams, and whether we closed each before its request was complete.
    closed: [(u32, bool); CLOSED_COUNT],
    closed_count: usize,
}

/// How a stream was closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Closed {
    /// The client had already ended or reset the stream.
    ByClient,
    /// We closed it first, so frames from the client may still be in flight.
    ByUs,
    /// It was closed too long ago, or was never opened.
    Unknown,
}

impl<P> Streams<P> {
    pub(crate) fn new() -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            by_number: HashMap::new(),
            closed: [(0, false); CLOSED_COUNT],
            closed_count: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_number.len()
    }

    pub(crate) fn insert(&mut self, stream: Stream<P>) -> StreamId {
        let number = stream.number;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        });
        assert!(self.slots[slot as usize].is_none(), "the slot is already in use");
        self.slots[slot as usize] = Some(stream);
        let previous = self.by_number.insert(number, slot);
        assert!(previous.is_none(), "stream ids are never reused");
        StreamId { number, slot }
    }

    pub(crate) fn find(&self, number: u32) -> Option<StreamId> {
        self.by_number.get(&number).map(|slot| StreamId { number, slot: *slot })
    }

    /// Returns `None` if the stream is closed.
    pub(crate) fn get(&mut self, id: StreamId) -> Option<&mut Stream<P>> {
        self.slots.get_mut(id.slot())?.as_mut().filter(|stream| stream.number == id.number)
    }

    pub(crate) fn remove(&mut self, id: StreamId) -> Option<Stream<P>> {
        let stream = self.slots.get_mut(id.slot())?.take_if(|stream| stream.number == id.number)?;
        self.by_number.remove(&id.number);
        self.free.push(id.slot);
        self.closed[self.closed_count % CLOSED_COUNT] = (id.number, !stream.is_remote_closed);
        self.closed_count += 1;
        Some(stream)
    }

    pub(crate) fn closed(&self, number: u32) -> Closed {
        match self.closed.iter().find(|(closed, _)| *closed == number) {
            Some((_, true)) => Closed::ByUs,
            Some((_, false)) => Closed::ByClient,
            None => Closed::Unknown,
        }
    }

    /// The streams that are blocked by flow control.
    pub(crate) fn blocked(&self) -> Vec<StreamId> {
        let open = (0u32..).zip(&self.slots).filter_map(|(slot, stream)| Some((slot, stream.as_ref()?)));
        let blocked = open.filter(|(_, stream)| !stream.queue.is_empty());
        blocked.map(|(slot, stream)| StreamId { number: stream.number, slot }).collect()
    }
}
