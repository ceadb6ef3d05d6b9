//! Sends one query to one name server, and interprets its response.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Edns, Header, Message, MessageType, Query, ResponseCode};
use hickory_proto::serialize::binary::BinDecodable;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

use crate::lookup::any_local;

/// The size of UDP responses that EDNS offers to take, as in glibc.
const EDNS_PAYLOAD_BYTES: u16 = 1200;

/// The options of `resolv.conf` that apply to each query.
#[derive(Clone, Copy)]
pub struct Transport {
    pub timeout: Duration,
    pub uses_tcp: bool,
    pub uses_edns: bool,
}

/// A name server's result for a query.
pub enum Answer {
    /// The name has no records of any type.
    NoName,
    /// The addresses of the requested family. The list may be empty.
    Addresses(Vec<IpAddr>),
}

/// Why a server has given no answer.
#[derive(Default)]
pub struct Failure {
    pub reason: String,
    /// Whether it has responded with an error.
    pub has_response: bool,
}

impl Transport {
    pub async fn exchange(self, server: SocketAddr, query: Query) -> Result<Answer, Failure> {
        let (mut request, kind) = (Message::query(), query.query_type);
        request.add_query(query).metadata.recursion_desired = true;
        if self.uses_edns {
            request.edns.insert(Edns::new()).set_max_payload(EDNS_PAYLOAD_BYTES);
        }
        let failure = |reason: String, has_response| {
            Err(Failure { reason: format!("name server {}{reason}", server.ip()), has_response })
        };
        let response = match tokio::time::timeout(self.timeout, self.send(server, &request)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return failure(format!(": {error}"), error.kind() == ErrorKind::InvalidData),
            Err(_) => return failure(" does not respond".to_owned(), false),
        };
        let is_informed = response.recursion_available || response.authoritative;
        match response.response_code {
            ResponseCode::NXDomain => Ok(Answer::NoName),
            ResponseCode::NoError if response.answers.is_empty() && !is_informed => {
                failure(" offers no recursion".to_owned(), true)
            }
            ResponseCode::NoError => {
                // The server has followed aliases, so the addresses may belong to another name.
                let records = response.answers.iter().filter(|it| it.record_type() == kind);
                Ok(Answer::Addresses(records.filter_map(|it| it.data.ip_addr()).collect()))
            }
            code => failure(format!(": {code}"), true),
        }
    }

    async fn send(self, server: SocketAddr, request: &Message) -> io::Result<Message> {
        let bytes = request.to_vec().map_err(io::Error::other)?;
        // Some servers exceed the size that a query permits.
        let mut buffer = vec![0; u16::MAX.into()];
        if !self.uses_tcp {
            // A connected socket reports ICMP errors, and receives only from this server.
            let socket = UdpSocket::bind(any_local(server.ip())).await?;
            socket.connect(server).await?;
            socket.send(&bytes).await?;
            // The timeout ends this loop.
            loop {
                let length = socket.recv(&mut buffer).await?;
                match Header::from_bytes(&buffer[..length]) {
                    Ok(header) if header.metadata.id != request.id => {}
                    // The rest may end inside a record.
                    Ok(header) if header.metadata.truncation => break,
                    Ok(_) if let Some(response) = decode(request, &buffer[..length])? => return Ok(response),
                    _ => {}
                }
            }
        }
        let mut stream = TcpStream::connect(server).await?;
        stream.write_all(&[&(bytes.len() as u16).to_be_bytes(), &bytes[..]].concat()).await?;
        let response = &mut buffer[..stream.read_u16().await?.into()];
        stream.read_exact(response).await?;
        decode(request, response)?.ok_or_else(|| io::Error::other("the response is for another query"))
    }
}

/// Returns nothing for a message that does not respond to the request. An error need not repeat the question.
fn decode(request: &Message, bytes: &[u8]) -> io::Result<Option<Message>> {
    let response = Message::from_vec(bytes).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
    let is_error = !matches!(response.response_code, ResponseCode::NoError | ResponseCode::NXDomain);
    let is_match = response.id == request.id
        && response.message_type == MessageType::Response
        && (response.queries == request.queries || is_error && response.queries.is_empty());
    Ok(is_match.then_some(response))
}
