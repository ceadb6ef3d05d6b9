//! Blocking requests of a broker that has not started yet. With an inquiry, it requests a node ID and the cluster's settings.
//!
//! An inquiry takes the place of the hello, and has the same length. The listener responds with one frame and closes the
//! connection. This crate does not interpret either body.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use tidemill_core::level::Level;

use crate::frame::{CONTROL_KIND_FIRST, Frame, FrameError, FrameHeader, HEADER_BYTES};
use crate::hello::{HELLO_BYTES, Hello, KIND_WELCOME, Welcome};
use crate::limits::{CONNECT_NS_MAX, INQUIRY_RESPONSE_BYTES_MAX};
use crate::tls::PeerTls;

const KIND_INQUIRY: u16 = CONTROL_KIND_FIRST + 3;
const KIND_RESPONSE: u16 = CONTROL_KIND_FIRST + 4;

/// The link number in the hello of [`accepts_earlier_release`]. This release refuses it without an error in its log.
pub(crate) const PROBE_LINK: u32 = u16::MAX as u32;

/// The body of an inquiry.
pub type Inquiry = [u8; HELLO_BYTES - HEADER_BYTES];

fn encode(kind: u16, body: &[u8]) -> Vec<u8> {
    let header = FrameHeader { kind, partition: 0, sender: 0, receiver: 0, length: body.len() as u32 };
    [&header.encode(body)[..], body].concat()
}

/// Whether these bytes start with the header of an inquiry.
pub(crate) fn has_header(bytes: &[u8]) -> bool {
    let header = bytes.first_chunk::<HEADER_BYTES>().and_then(|it| FrameHeader::decode(it).ok());
    header.is_some_and(|it| it.kind == KIND_INQUIRY && it.length as usize == size_of::<Inquiry>())
}

/// Decodes bytes for which [`has_header`] holds; `None` while they are incomplete.
pub(crate) fn decode(bytes: &[u8]) -> Result<Option<Inquiry>, FrameError> {
    Ok(Frame::decode(bytes)?.map(|frame| frame.body.try_into().expect("the header has the length")))
}

pub(crate) fn encode_response(body: &[u8]) -> Vec<u8> {
    assert!(body.len() <= INQUIRY_RESPONSE_BYTES_MAX, "a response has {} bytes", body.len());
    encode(KIND_RESPONSE, body)
}

/// Sends an inquiry to a peer port, and returns the body of the response. It blocks.
///
/// # Errors
/// The broker is unreachable, is not trusted, or does not respond. The kind is `InvalidData` if it has sent anything else.
pub fn inquire(address: SocketAddr, tls: Option<&PeerTls>, inquiry: &Inquiry) -> io::Result<Vec<u8>> {
    let bytes = call(address, tls, &encode(KIND_INQUIRY, inquiry), KIND_RESPONSE)?;
    let frame = Frame::decode(&bytes).map_err(io::Error::other)?;
    Ok(frame.expect("the whole frame was read").body.to_vec())
}

/// Whether a broker of the cluster runs at this address below [`Level::OLDEST`]. Only such a broker welcomes a peer of the level
/// before that.
pub fn accepts_earlier_release(
    address: SocketAddr,
    tls: Option<&PeerTls>,
    node: u32,
    cluster_id: u64,
) -> bool {
    let (level, link) = (u16::from(Level::OLDEST.number() - 1), PROBE_LINK);
    let hello = Hello {
        cluster_id,
        node,
        receiver: 0,
        partition: 0,
        incarnation: 0,
        shard: 0,
        level,
        link,
        name_id: 0,
    };
    let welcome = |bytes: Vec<u8>| Welcome::decode(&Frame::decode(&bytes).ok()??);
    call(address, tls, &hello.encode(), KIND_WELCOME)
        .ok()
        .and_then(welcome)
        .is_some_and(|it| it.cluster_id == cluster_id)
}

/// Sends a frame on a new connection, and returns the first frame of the response.
fn call(address: SocketAddr, tls: Option<&PeerTls>, frame: &[u8], expected_kind: u16) -> io::Result<Vec<u8>> {
    let timeout = Duration::from_nanos(CONNECT_NS_MAX);
    let stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    match tls {
        Some(tls) => {
            exchange(rustls::StreamOwned::new(tls.client_connection(), stream), frame, expected_kind)
        }
        None => exchange(stream, frame, expected_kind),
    }
}

fn exchange(mut stream: impl Read + Write, frame: &[u8], expected_kind: u16) -> io::Result<Vec<u8>> {
    stream.write_all(frame)?;
    stream.flush()?;
    let mut header = [0; HEADER_BYTES];
    stream.read_exact(&mut header[..1])?;
    // A listener with TLS responds to plain text with a short alert.
    let invalid = |error: String| io::Error::new(io::ErrorKind::InvalidData, error);
    stream.read_exact(&mut header[1..]).map_err(|error| invalid(error.to_string()))?;
    let FrameHeader { kind, length, .. } =
        FrameHeader::decode(&header).map_err(|error| invalid(error.to_string()))?;
    if kind != expected_kind || length as usize > INQUIRY_RESPONSE_BYTES_MAX {
        return Err(io::Error::other(format!("unexpected frame of kind {kind} with {length} bytes")));
    }
    let mut bytes = header.to_vec();
    bytes.resize(HEADER_BYTES + length as usize, 0);
    stream.read_exact(&mut bytes[HEADER_BYTES..])?;
    Ok(bytes)
}
