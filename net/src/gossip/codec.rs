//! The encoding of a gossip message, little-endian:
//!
//! ```text
//!   magic u16 │ version u8 │ kind u8 │ cluster u64 │ from u32 │ three words u32 of the kind │ update count u16
//!   per update: kind u8 │ fields; texts are length u8 and bytes; roles are count u16 and 12 bytes each
//!   XXH3-64 of all before it u64
//! ```

use thiserror::Error;
use twox_hash::XxHash3_64;

use super::member::{DiskHealth, Member, MemberState, PartitionRole, RoleKind, Status};
use super::message::{Body, Message, Update};
use super::{MEMBER_COUNT_MAX, ROLE_COUNT_MAX, TEXT_BYTES_MAX};

const MAGIC: u16 = 0x6754;
const VERSION: u8 = 1;
/// Length of an encoded role.
pub const ROLE_BYTES: usize = 12;
const CHECKSUM_BYTES: usize = 8;
/// Length of a message without its updates.
pub(super) const ENVELOPE_BYTES: usize = 2 + 1 + 1 + 8 + 4 + 12 + 2 + CHECKSUM_BYTES;

/// Why bytes are not a gossip message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The message is incomplete.
    #[error("the gossip message is truncated")]
    CutOff,
    /// The checksum does not match.
    #[error("the checksum of the gossip message does not match")]
    Checksum,
    /// The magic number or the version is unknown.
    #[error("the gossip message has an unknown format or version")]
    Foreign,
    /// A field has an invalid value.
    #[error("the gossip message has an invalid {0}")]
    OutOfRange(&'static str),
}

/// Appends the encoded message to `out`.
pub fn encode(message: &Message, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(&MAGIC.to_le_bytes());
    let (kind, words): (u8, [u32; 3]) = match message.body {
        Body::Ping { sequence, asked_by } => (1, [sequence, asked_by, 0]),
        Body::Ack { sequence, asked_by, about } => (2, [sequence, asked_by, about]),
        Body::PingRequest { target, sequence } => (3, [sequence, target, 0]),
        Body::Sync { answer } => (4, [u32::from(answer), 0, 0]),
    };
    out.extend_from_slice(&[VERSION, kind]);
    out.extend_from_slice(&message.cluster_id.to_le_bytes());
    out.extend_from_slice(&message.from.to_le_bytes());
    words.iter().for_each(|word| out.extend_from_slice(&word.to_le_bytes()));
    let count = u16::try_from(message.updates.len()).expect("updates of a message are bounded");
    out.extend_from_slice(&count.to_le_bytes());
    message.updates.iter().for_each(|update| put_update(update, out));
    let checksum = XxHash3_64::oneshot(&out[start..]);
    out.extend_from_slice(&checksum.to_le_bytes());
}

/// Length of an encoded update.
pub(super) fn update_bytes(update: &Update) -> usize {
    match update {
        Update::Member(member) => {
            let texts = [&member.peer_address, &member.gateway_address, &member.version];
            1 + 4 + 8 + 1 + 2 + texts.iter().map(|text| 1 + text.len()).sum::<usize>()
        }
        Update::Status { status, .. } => 1 + 4 + 8 + 8 + 1 + 1 + 2 + status.roles.len() * ROLE_BYTES,
    }
}

fn put_text(text: &str, out: &mut Vec<u8>) {
    assert!(text.len() <= TEXT_BYTES_MAX, "texts are checked where they come in");
    out.push(text.len() as u8);
    out.extend_from_slice(text.as_bytes());
}

fn put_update(update: &Update, out: &mut Vec<u8>) {
    let start = out.len();
    match update {
        Update::Member(member) => {
            out.push(1);
            out.extend_from_slice(&member.node.to_le_bytes());
            out.extend_from_slice(&member.incarnation.to_le_bytes());
            out.push(member.state as u8);
            out.extend_from_slice(&member.shard_count.to_le_bytes());
            put_text(&member.peer_address, out);
            put_text(&member.gateway_address, out);
            put_text(&member.version, out);
        }
        Update::Status { node, epoch, status } => {
            out.push(2);
            out.extend_from_slice(&node.to_le_bytes());
            out.extend_from_slice(&epoch.to_le_bytes());
            out.extend_from_slice(&status.version.to_le_bytes());
            out.push(u8::from(status.healthy));
            out.push(status.disk as u8);
            let count = u16::try_from(status.roles.len()).expect("roles are bounded");
            out.extend_from_slice(&count.to_le_bytes());
            for role in &status.roles {
                out.extend_from_slice(&role.partition.to_le_bytes());
                out.extend_from_slice(&[role.role as u8, u8::from(role.healthy)]);
                out.extend_from_slice(&role.term.to_le_bytes());
            }
        }
    }
    assert_eq!(out.len() - start, update_bytes(update), "the size of an update is known before");
}

/// Decodes a message that consists of all of `bytes`.
///
/// # Errors
/// [`DecodeError`]. Arbitrary bytes are safe.
pub fn decode(bytes: &[u8]) -> Result<Message, DecodeError> {
    if bytes.len() < ENVELOPE_BYTES {
        return Err(DecodeError::CutOff);
    }
    let (content, checksum) = bytes.split_at(bytes.len() - CHECKSUM_BYTES);
    if XxHash3_64::oneshot(content).to_le_bytes() != checksum {
        return Err(DecodeError::Checksum);
    }
    let mut input = Input(content);
    if input.u16()? != MAGIC || input.u8()? != VERSION {
        return Err(DecodeError::Foreign);
    }
    let kind = input.u8()?;
    let (cluster_id, from) = (input.u64()?, input.u32()?);
    let [first, second, third] = [input.u32()?, input.u32()?, input.u32()?];
    let body = match kind {
        1 => Body::Ping { sequence: first, asked_by: second },
        2 => Body::Ack { sequence: first, asked_by: second, about: third },
        3 => Body::PingRequest { target: second, sequence: first },
        4 if first <= 1 => Body::Sync { answer: first == 1 },
        _ => return Err(DecodeError::OutOfRange("message kind")),
    };
    let count = usize::from(input.u16()?);
    if count > 2 * MEMBER_COUNT_MAX {
        return Err(DecodeError::OutOfRange("update count"));
    }
    let mut updates = Vec::new();
    for _ in 0..count {
        updates.push(input.update()?);
    }
    if !input.0.is_empty() {
        return Err(DecodeError::OutOfRange("length"));
    }
    Ok(Message { cluster_id, from, body, updates })
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], DecodeError> {
        self.0.split_off(..count).ok_or(DecodeError::CutOff)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        Ok(self.take(N)?.try_into().expect("it was taken with this length"))
    }

    fn u8(&mut self) -> Result<u8, DecodeError> {
        Ok(self.array::<1>()?[0])
    }

    fn u16(&mut self) -> Result<u16, DecodeError> {
        self.array().map(u16::from_le_bytes)
    }

    fn u32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64, DecodeError> {
        self.array().map(u64::from_le_bytes)
    }

    fn flag(&mut self, what: &'static str) -> Result<bool, DecodeError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(DecodeError::OutOfRange(what)),
        }
    }

    fn text(&mut self) -> Result<String, DecodeError> {
        let length = usize::from(self.u8()?);
        let text = std::str::from_utf8(self.take(length)?);
        text.map(str::to_owned).map_err(|_| DecodeError::OutOfRange("string"))
    }

    fn update(&mut self) -> Result<Update, DecodeError> {
        match self.u8()? {
            1 => Ok(Update::Member(Member {
                node: self.u32()?,
                incarnation: self.u64()?,
                state: MemberState::from_byte(self.u8()?).ok_or(DecodeError::OutOfRange("member state"))?,
                shard_count: self.u16()?,
                peer_address: self.text()?,
                gateway_address: self.text()?,
                version: self.text()?,
            })),
            2 => Ok(Update::Status { node: self.u32()?, epoch: self.u64()?, status: self.status()? }),
            _ => Err(DecodeError::OutOfRange("update kind")),
        }
    }

    fn status(&mut self) -> Result<Status, DecodeError> {
        let version = self.u64()?;
        let healthy = self.flag("health flag")?;
        let disk = DiskHealth::from_byte(self.u8()?).ok_or(DecodeError::OutOfRange("disk state"))?;
        let count = usize::from(self.u16()?);
        if count > ROLE_COUNT_MAX {
            return Err(DecodeError::OutOfRange("role count"));
        }
        let mut roles = Vec::new();
        for _ in 0..count {
            let partition = self.u16()?;
            let role = RoleKind::from_byte(self.u8()?).ok_or(DecodeError::OutOfRange("role"))?;
            roles.push(PartitionRole {
                partition,
                role,
                healthy: self.flag("health flag")?,
                term: self.u64()?,
            });
        }
        Ok(Status { version, healthy, disk, roles })
    }
}
