//! Streams: a request and its answer.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;

/// A request under way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StreamId {
    /// The client's number.
    pub(crate) number: u32,
    pub(crate) slot: u32,
}

impl StreamId {
    /// A small number that no other open request of the connection has. Later ones may get it again.
    pub fn slot(self) -> usize {
        self.slot as usize
    }
}

/// A part of an answer that waits until the client takes more.
#[derive(Debug)]
pub(crate) enum Queued<P> {
    Data {
        bytes: Bytes,
        passenger: Option<P>,
    },
    /// The last headers, encoded when they are sent: earlier ones may change the client's table.
    End(Box<http::HeaderMap>),
}

#[derive(Debug)]
pub(crate) struct Stream<P> {
    pub(crate) number: u32,
    /// Bytes that the client takes beyond what it takes of each stream at first. Below zero once something was sent.
    pub(crate) send_credit: i64,
    /// Bytes that the client may send.
    pub(crate) receive_window: i64,
    /// Bytes that were released and that the client does not know of.
    pub(crate) released: u32,
    /// Bytes that are missing, if the client said how many there are.
    pub(crate) expected: Option<u64>,
    pub(crate) is_request_whole: bool,
    pub(crate) queue: VecDeque<Queued<P>>,
    /// Whether it is in the line of those that wait for the window of the connection.
    pub(crate) is_in_line: bool,
}

/// Streams that have ended are remembered for a while: frames for them may still be on their way.
const ENDED_COUNT: usize = 64;

/// All open streams of a connection.
#[derive(Debug)]
pub(crate) struct Streams<P> {
    slots: Vec<Option<Stream<P>>>,
    free: Vec<u32>,
    by_number: HashMap<u32, u32>,
    /// The numbers of those that ended last, and whether we have ended them before their clients did.
    ended: [(u32, bool); ENDED_COUNT],
    ended_count: usize,
}

/// What is known of a number that no open stream has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Ended {
    /// Its client knew that it had ended.
    ByClient,
    /// Its client may not have known it.
    ByUs,
    /// Long ago, or it never was.
    Unknown,
}

impl<P> Streams<P> {
    pub(crate) fn new() -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            by_number: HashMap::new(),
            ended: [(0, false); ENDED_COUNT],
            ended_count: 0,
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
        assert!(self.slots[slot as usize].is_none(), "the place of a stream is taken");
        self.slots[slot as usize] = Some(stream);
        let before = self.by_number.insert(number, slot);
        assert!(before.is_none(), "a client uses a number once");
        StreamId { number, slot }
    }

    pub(crate) fn find(&self, number: u32) -> Option<StreamId> {
        self.by_number.get(&number).map(|slot| StreamId { number, slot: *slot })
    }

    /// The stream, while it is open.
    pub(crate) fn get(&mut self, id: StreamId) -> Option<&mut Stream<P>> {
        self.slots.get_mut(id.slot())?.as_mut().filter(|stream| stream.number == id.number)
    }

    pub(crate) fn remove(&mut self, id: StreamId) -> Option<Stream<P>> {
        let stream = self.slots.get_mut(id.slot())?.take_if(|stream| stream.number == id.number)?;
        self.by_number.remove(&id.number);
        self.free.push(id.slot);
        self.ended[self.ended_count % ENDED_COUNT] = (id.number, !stream.is_request_whole);
        self.ended_count += 1;
        Some(stream)
    }

    /// How a stream ended that is not open.
    pub(crate) fn ended(&self, number: u32) -> Ended {
        match self.ended.iter().find(|(ended, _)| *ended == number) {
            Some((_, true)) => Ended::ByUs,
            Some((_, false)) => Ended::ByClient,
            None => Ended::Unknown,
        }
    }

    /// Those whose answers wait for their clients.
    pub(crate) fn waiting(&self) -> Vec<StreamId> {
        let open = (0u32..).zip(&self.slots).filter_map(|(slot, stream)| Some((slot, stream.as_ref()?)));
        let waiting = open.filter(|(_, stream)| !stream.queue.is_empty());
        waiting.map(|(slot, stream)| StreamId { number: stream.number, slot }).collect()
    }
}
