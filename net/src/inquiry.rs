//! Lets a broker without a node ID or cluster settings request them from a running broker.
//!
//! An inquiry takes the place of the hello, and has the same length. The listener responds with one frame and closes the
//! connection. This crate does not interpret either body.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::frame::{CONTROL_KIND_FIRST, Frame, FrameError, FrameHeader, HEADER_BYTES};
use crate::hello::HELLO_BYTES;
use crate::limits::{CONNECT_NS_MAX, INQUIRY_RESPONSE_BYTES_MAX};
use crate::tls::PeerTls;

const KIND_INQUIRY: u16 = CONTROL_KIND_FIRST + 3;
const KIND_RESPONSE: u16 = CONTROL_KIND_FIRST + 4;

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
    let timeout = Duration::from_nanos(CONNECT_NS_MAX);
    let stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    match tls {
        Some(tls) => exchange(rustls::StreamOwned::new(tls.client_connection(), stream), inquiry),
        None => exchange(stream, inquiry),
    }
}

fn exchange(mut stream: impl Read + Write, inquiry: &Inquiry) -> io::Result<Vec<u8>> {
    stream.write_all(&encode(KIND_INQUIRY, inquiry))?;
    stream.flush()?;
    let mut header = [0; HEADER_BYTES];
    stream.read_exact(&mut header[..1])?;
    // A listener with TLS responds to plain text with a short alert.
    let invalid = |error: String| io::Error::new(io::ErrorKind::InvalidData, error);
    stream.read_exact(&mut header[1..]).map_err(|error| invalid(error.to_string()))?;
    let FrameHeader { kind, length, .. } =
        FrameHeader::decode(&header).map_err(|error| invalid(error.to_string()))?;
    if kind != KIND_RESPONSE || length as usize > INQUIRY_RESPONSE_BYTES_MAX {
        return Err(io::Error::other(format!("unexpected frame of kind {kind} with {length} bytes")));
    }
    let mut bytes = header.to_vec();
    bytes.resize(HEADER_BYTES + length as usize, 0);
    stream.read_exact(&mut bytes[HEADER_BYTES..])?;
    let frame = Frame::decode(&bytes).map_err(io::Error::other)?;
    Ok(frame.expect("the whole frame was read").body.to_vec())
}
