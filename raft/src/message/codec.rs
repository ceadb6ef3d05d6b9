//! The wire format of messages: a fixed-size little-endian header, followed by the payload.
//!
//! ```text
//!   0 checksum u64 (XXH3-64 of 8..length)   8 length u32     12 version u8   13 kind u8   14 flags u16
//!  16 partition u32   20 zero u32          24 from u64       32 to u64       40 term u64
//!  48 seven numbers u64, by kind; those not used are zero          104 entries or a snapshot chunk
//! ```
//!
//! The encoding is canonical: a decoded frame encodes to the same bytes.

use thiserror::Error;
use tidemill_core::ids::{Index, PartitionId, Term};
use tidemill_core::limits::JOURNAL_WRITE_BYTES_MAX;
use twox_hash::XxHash3_64;

use super::{Append, AppendReply, Body, Losses, Message, SnapshotChunk};
use crate::entry::EntryId;
use crate::ids::{Chain, NodeId, RequestId};
use crate::limits::APPEND_ENTRY_COUNT_MAX;

/// The size of the header that precedes the payload.
pub const FRAME_HEADER_BYTES: usize = 104;
/// The maximum frame size. The payload can be as large as one journal write.
const MESSAGE_FRAME_BYTES_MAX: usize = FRAME_HEADER_BYTES + JOURNAL_WRITE_BYTES_MAX;
pub(super) const VERSION: u8 = 1;

/// The upper bound of indexes, terms and lengths, which keeps their sums from overflowing. Real values never come
/// close.
pub(super) const NUMBER_MAX: u64 = 1 << 62;

/// Why a frame cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum CodecError {
    /// The frame is too short, too long, or not of the length in its header.
    #[error("the frame has {found} bytes, but its header specifies {declared}")]
    Length {
        /// The actual length.
        found: usize,
        /// The length in the header.
        declared: usize,
    },
    /// The frame was corrupted in transit.
    #[error("the checksum of a frame does not match")]
    Checksum,
    /// The frame has an unknown protocol version.
    #[error("unknown frame version {0}")]
    Version(u8),
    /// A kind of message that this version does not know.
    #[error("unknown frame kind {0}")]
    Kind(u8),
    /// A field is out of range.
    #[error("a frame of kind {kind} has an invalid {what}")]
    Value {
        /// The kind of message.
        kind: u8,
        /// The name of the field.
        what: &'static str,
    },
}

/// A decoded frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The partition whose group the message belongs to.
    pub partition: PartitionId,
    /// The decoded header.
    pub message: Message,
    /// Entries in the journal's format, or a snapshot chunk.
    pub payload: &'a [u8],
}

pub(super) fn put(bytes: &mut [u8], at: usize, number: u64) {
    bytes[at..at + 8].copy_from_slice(&number.to_le_bytes());
}

pub(super) fn get(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// Fills in the length, version, kind and flags, and then the checksum.
pub(super) fn seal(frame: &mut [u8], kind: u8, flags: u16) {
    assert!(frame.len() <= MESSAGE_FRAME_BYTES_MAX, "the frame is too large");
    let length = frame.len() as u32;
    frame[8..12].copy_from_slice(&length.to_le_bytes());
    (frame[12], frame[13]) = (VERSION, kind);
    frame[14..16].copy_from_slice(&flags.to_le_bytes());
    let sum = XxHash3_64::oneshot(&frame[8..]);
    put(frame, 0, sum);
}

/// Validates the length, checksum and version of a frame. Returns its kind and flags.
pub(super) fn open(frame: &[u8], header_bytes: usize) -> Result<(u8, u16), CodecError> {
    let found = frame.len();
    let declared =
        frame.get(8..12).map_or(0, |bytes| u32::from_le_bytes(bytes.try_into().expect("four bytes")));
    if found != declared as usize || !(header_bytes..=MESSAGE_FRAME_BYTES_MAX).contains(&found) {
        return Err(CodecError::Length { found, declared: declared as usize });
    }
    if XxHash3_64::oneshot(&frame[8..]) != get(frame, 0) {
        return Err(CodecError::Checksum);
    }
    if frame[12] != VERSION {
        return Err(CodecError::Version(frame[12]));
    }
    Ok((frame[13], u16::from_le_bytes([frame[14], frame[15]])))
}

/// Writes the header of `message` to the start of `frame`. The payload must already be in place.
pub fn encode(partition: PartitionId, message: &Message, frame: &mut [u8]) {
    assert!(frame.len() >= FRAME_HEADER_BYTES, "the frame is too small for the header");
    frame[16..FRAME_HEADER_BYTES].fill(0);
    frame[16..20].copy_from_slice(&partition.get().to_le_bytes());
    put(frame, 24, message.from.get());
    put(frame, 32, message.to.get());
    put(frame, 40, message.term.get());
    let (kind, flags, numbers) = numbers_of(&message.body);
    for (at, number) in numbers.into_iter().enumerate() {
        put(frame, 48 + 8 * at, number);
    }
    seal(frame, kind, flags);
}

fn flags(bits: &[bool]) -> u16 {
    bits.iter().enumerate().map(|(at, bit)| u16::from(*bit) << at).sum()
}

fn numbers_of(body: &Body) -> (u8, u16, [u64; 7]) {
    let index = |index: Index| index.get();
    match *body {
        Body::Append(a) => {
            let chains = [a.previous_chain, a.last_chain].map(|chain| chain.map_or(0, Chain::get));
            let known = flags(&[a.previous_chain.is_some(), a.last_chain.is_some()]);
            let previous = (index(a.previous_index), a.previous_term.get());
            (1, known, [previous.0, previous.1, chains[0], a.count, chains[1], index(a.commit), 0])
        }
        Body::AppendReply(r) => {
            let bits = flags(&[r.rejected, r.losses.tail, r.losses.amnesia]);
            let hint = (index(r.hint_index), r.hint_term.get());
            let losses = (index(r.losses.last), r.losses.incarnation);
            (2, bits, [index(r.index), hint.0, hint.1, losses.0, losses.1, 0, 0])
        }
        Body::Heartbeat { commit, read_round, rejoin, rejoin_of } => {
            (3, 0, [index(commit), read_round, index(rejoin), rejoin_of, 0, 0, 0])
        }
        Body::HeartbeatReply { read_round, losses } => {
            let bits = flags(&[losses.tail, losses.amnesia]);
            (4, bits, [read_round, index(losses.last), losses.incarnation, 0, 0, 0, 0])
        }
        Body::Vote { pre, transfer, last_index, last_term, commit } => {
            let committed = (index(commit.index), commit.term.get(), commit.chain.get());
            let last = (index(last_index), last_term.get());
            (5, flags(&[pre, transfer]), [last.0, last.1, committed.0, committed.1, committed.2, 0, 0])
        }
        Body::VoteReply { pre, rejected } => (6, flags(&[pre, rejected]), [0; 7]),
        Body::Snapshot(c) => {
            let last_included =
                (index(c.last_included.index), c.last_included.term.get(), c.last_included.chain.get());
            (
                7,
                flags(&[c.sender_is_not_leader, c.delegated]),
                [last_included.0, last_included.1, last_included.2, c.offset, c.length, c.total, 0],
            )
        }
        Body::SnapshotReply { index: at, offset, rejected, sender_is_not_leader } => {
            (8, flags(&[rejected, sender_is_not_leader]), [index(at), offset, 0, 0, 0, 0, 0])
        }
        Body::TimeoutNow => (9, 0, [0; 7]),
        Body::TransferLeader => (10, 0, [0; 7]),
        Body::Read { request } => (11, 0, [request.get(), 0, 0, 0, 0, 0, 0]),
        Body::ReadReply { request, index: at } => (12, 0, [request.get(), index(at), 0, 0, 0, 0, 0]),
        Body::SuspectTailQuery { applied, commit } => {
            let committed = (index(commit.index), commit.term.get(), commit.chain.get());
            (13, 0, [index(applied), committed.0, committed.1, committed.2, 0, 0, 0])
        }
        Body::SuspectTailReply { last, last_term, commit, may_have_lost, unapplied_change } => {
            let committed = (index(commit.index), commit.term.get(), commit.chain.get());
            let change = unapplied_change.map_or(0, index);
            (
                14,
                flags(&[may_have_lost]),
                [index(last), committed.0, committed.1, committed.2, last_term.get(), change, 0],
            )
        }
        Body::RepairRequest { index: at, chain, wants_snapshot } => {
            (15, flags(&[wants_snapshot]), [index(at), chain.get(), 0, 0, 0, 0, 0])
        }
        Body::RepairReply { index: at, chain } => (16, 0, [index(at), chain.get(), 0, 0, 0, 0, 0]),
        Body::DelegateSnapshot { to, first, last } => {
            (17, 0, [to.get(), index(first), index(last), 0, 0, 0, 0])
        }
        Body::DelegateReply { to, received, failed } => {
            (18, flags(&[failed]), [to.get(), received, 0, 0, 0, 0, 0])
        }
    }
}

/// Decodes a frame. Never panics on any input, and the result is safe to pass to [`crate::Raft::step`].
pub fn decode(frame: &[u8]) -> Result<Frame<'_>, CodecError> {
    let (kind, bits) = open(frame, FRAME_HEADER_BYTES)?;
    let invalid = |what| CodecError::Value { kind, what };
    let numbers: [u64; 7] = std::array::from_fn(|at| get(frame, 48 + 8 * at));
    let body = body_of(kind, bits, &numbers)?;
    if numbers_of(&body) != (kind, bits, numbers) || get(frame, 16) >> 32 != 0 {
        return Err(invalid("reserved field"));
    }
    let partition = u32::from_le_bytes(frame[16..20].try_into().expect("four bytes"));
    let partition = PartitionId::new(partition).ok_or(invalid("partition"))?;
    let (from, to) = (NodeId::new(get(frame, 24)), NodeId::new(get(frame, 32)));
    if !from.is_some() || !to.is_some() {
        return Err(invalid("replica"));
    }
    let payload = &frame[FRAME_HEADER_BYTES..];
    let has_payload = matches!(body, Body::Append(_) | Body::Snapshot(_) | Body::RepairReply { .. });
    if !has_payload && !payload.is_empty() {
        return Err(invalid("payload"));
    }
    let bounded = bounded_numbers(kind);
    if numbers.iter().enumerate().any(|(at, number)| bounded >> at & 1 == 1 && *number > NUMBER_MAX) {
        return Err(invalid("index, term or length"));
    }
    if get(frame, 40) > NUMBER_MAX {
        return Err(invalid("term"));
    }
    let message = Message { from, to, term: Term::new(get(frame, 40)), body };
    Ok(Frame { partition, message, payload })
}

/// A bit mask of the fields that are indexes, terms or lengths. Chain values, read rounds and request IDs are
/// unbounded.
fn bounded_numbers(kind: u8) -> u8 {
    match kind {
        1 => 0b10_0011,
        2 => 0b1111,
        3 => 0b101,
        4 | 12 | 18 => 0b10,
        17 => 0b110,
        5 => 0b1111,
        8 => 0b11,
        7 => 0b11_1011,
        14 => 0b11_0111,
        13 => 0b111,
        15 | 16 => 0b1,
        _ => 0,
    }
}

fn body_of(kind: u8, bits: u16, numbers: &[u64; 7]) -> Result<Body, CodecError> {
    let bit = |at: u16| bits >> at & 1 == 1;
    let index = |at: usize| Index::new(numbers[at]);
    let term = |at: usize| Term::new(numbers[at]);
    let chain = |at: usize| Chain::new(numbers[at]);
    let request = RequestId::new(numbers[0]);
    Ok(match kind {
        1 => {
            if numbers[3] > APPEND_ENTRY_COUNT_MAX {
                return Err(CodecError::Value { kind, what: "count" });
            }
            Body::Append(Append {
                previous_index: index(0),
                previous_term: term(1),
                previous_chain: bit(0).then(|| chain(2)),
                count: numbers[3],
                last_chain: bit(1).then(|| chain(4)),
                commit: index(5),
            })
        }
        2 => Body::AppendReply(AppendReply {
            index: index(0),
            rejected: bit(0),
            hint_index: index(1),
            hint_term: term(2),
            losses: Losses { tail: bit(1), amnesia: bit(2), last: index(3), incarnation: numbers[4] },
        }),
        3 => Body::Heartbeat {
            commit: index(0),
            read_round: numbers[1],
            rejoin: index(2),
            rejoin_of: numbers[3],
        },
        4 => Body::HeartbeatReply {
            read_round: numbers[0],
            losses: Losses { tail: bit(0), amnesia: bit(1), last: index(1), incarnation: numbers[2] },
        },
        5 => Body::Vote {
            pre: bit(0),
            transfer: bit(1),
            last_index: index(0),
            last_term: term(1),
            commit: EntryId { index: index(2), term: term(3), chain: chain(4) },
        },
        6 => Body::VoteReply { pre: bit(0), rejected: bit(1) },
        7 => Body::Snapshot(SnapshotChunk {
            last_included: EntryId { index: index(0), term: term(1), chain: chain(2) },
            offset: numbers[3],
            length: numbers[4],
            total: numbers[5],
            sender_is_not_leader: bit(0),
            delegated: bit(0) && bit(1),
        }),
        8 => Body::SnapshotReply {
            index: index(0),
            offset: numbers[1],
            rejected: bit(0),
            sender_is_not_leader: bit(1),
        },
        9 => Body::TimeoutNow,
        10 => Body::TransferLeader,
        11 => Body::Read { request },
        12 => Body::ReadReply { request, index: index(1) },
        13 => Body::SuspectTailQuery {
            applied: index(0),
            commit: EntryId { index: index(1), term: term(2), chain: chain(3) },
        },
        14 => Body::SuspectTailReply {
            last: index(0),
            last_term: term(4),
            commit: EntryId { index: index(1), term: term(2), chain: chain(3) },
            may_have_lost: bit(0),
            unapplied_change: Some(index(5)).filter(|change| *change > Index::ZERO),
        },
        15 => Body::RepairRequest { index: index(0), chain: chain(1), wants_snapshot: bit(0) },
        16 => Body::RepairReply { index: index(0), chain: chain(1) },
        17 => Body::DelegateSnapshot { to: NodeId::new(numbers[0]), first: index(1), last: index(2) },
        18 => Body::DelegateReply { to: NodeId::new(numbers[0]), received: numbers[1], failed: bit(0) },
        _ => return Err(CodecError::Kind(kind)),
    })
}
