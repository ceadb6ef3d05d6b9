//! Blocking connections to Kafka brokers. Every exchange has a deadline.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{ApiVersionsRequest, RequestHeader};
use kafka_protocol::protocol::{Decodable, Encodable};
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use tidemill_core::ErrorContext;
use tidemill_core::address::Address;
use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_sinks::Failure;

use super::messages::{Call, is_well_formed};
use super::sasl::Login;
use crate::access::Secret;
use crate::http::{client_tls, trust};
use crate::limits::{REQUEST_TIMEOUT, RESPONSE_BYTES_MAX};

/// The timeout for connecting to an address, and again for the TLS and SASL handshakes together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const BOOTSTRAP_SERVER_COUNT_MAX: usize = 16;
const DEFAULT_PORT: u16 = 9092;
const CLIENT_ID: &str = "tidemill";

/// Parses the setting `url`. The error does not quote it, because it may contain a password.
pub(crate) fn parse_servers(url: &str) -> Result<Vec<Address>, String> {
    let parse = |text: &str| {
        let text = Some(text.trim().trim_start_matches("kafka://")).filter(|it| !it.contains("://"))?;
        let server = Address::parse(text, Some(DEFAULT_PORT)).and_then(Address::reachable).ok()?;
        // Without brackets, the port in `::1:9092` would be read as a part of the host.
        (!server.host.contains(':') || text.ends_with(']') || text.contains("]:")).then_some(server)
    };
    let servers: Option<Vec<_>> = url.split(',').map(parse).collect();
    servers.filter(|servers| servers.len() <= BOOTSTRAP_SERVER_COUNT_MAX).ok_or_else(|| {
        format!(
            "url must list 1 to {BOOTSTRAP_SERVER_COUNT_MAX} bootstrap servers as HOST:PORT, separated by commas; TLS and \
             credentials have their own settings"
        )
    })
}

fn open_stream(server: &Address) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::other("the host has no address"));
    for address in (server.host.as_str(), server.port).to_socket_addrs()? {
        result = result.or_else(|_| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT));
    }
    result.and_then(|stream| stream.set_nodelay(true).map(|()| stream))
}

/// The TLS settings. The files are read for each connection, so they can be replaced without a restart.
pub struct Tls {
    pub ca_file: Option<PathBuf>,
    /// The client's certificate chain and private key.
    pub identity: Option<(Secret, Secret)>,
}

impl Tls {
    fn session(&self, host: &str) -> Result<ClientConnection, Failure> {
        let tls = client_tls(trust(self.ca_file.as_deref())?, self.identity.as_ref())?;
        let name = ServerName::try_from(host.to_owned()).map_err(Failure::of)?;
        ClientConnection::new(tls.config(), name).map_err(Failure::of)
    }
}

/// The setting `tls`.
pub enum Transport {
    Tls(Tls),
    Clear,
    /// Clear text, but no secret leaves the machine.
    Unspecified,
}

/// Opens authenticated connections to the brokers of one cluster.
pub struct Connector {
    servers: Vec<Address>,
    /// The bootstrap servers and some brokers from the last metadata. The one that responded last comes first.
    known: Mutex<Vec<Address>>,
    transport: Transport,
    login: Option<Login>,
    pub clock: Clock,
}

impl Connector {
    pub fn new(servers: Vec<Address>, transport: Transport, login: Option<Login>, clock: Clock) -> Self {
        Self { known: Mutex::new(servers.clone()), servers, transport, login, clock }
    }

    /// Remembers the brokers of the cluster, for the time when no bootstrap server is running.
    pub fn learn(&self, brokers: impl Iterator<Item = Address>) {
        let brokers: Vec<Address> = brokers.take(BOOTSTRAP_SERVER_COUNT_MAX).collect();
        let mut known = locked(&self.known);
        known.retain(|address| self.servers.contains(address) || brokers.contains(address));
        let new: Vec<Address> = brokers.into_iter().filter(|address| !known.contains(address)).collect();
        known.extend(new);
    }

    /// Sends a request to the first known server that responds to it.
    pub(crate) fn bootstrap<R: Call>(&self, request: &R) -> Result<R::Response, Failure> {
        let (servers, mut errors) = (locked(&self.known).clone(), Vec::new());
        for server in servers {
            match self.connect(&server).and_then(|mut connection| connection.call(request)) {
                Ok(response) => {
                    locked(&self.known).sort_by_key(|address| *address != server);
                    return Ok(response);
                }
                Err(error) => errors.push(error.to_string()),
            }
        }
        Err(errors.join("; ").into())
    }

    pub(crate) fn connect(&self, address: &Address) -> Result<Connection, Failure> {
        let connect = || -> Result<_, Failure> {
            let stream = open_stream(address).map_err(Failure::of)?;
            let is_local = stream.peer_addr().is_ok_and(|it| it.ip().to_canonical().is_loopback());
            let tls = match &self.transport {
                Transport::Tls(tls) => Some(tls.session(&address.host)?),
                Transport::Unspecified
                    if !is_local && self.login.as_ref().is_some_and(Login::sends_secret) =>
                {
                    let reason = "the credentials would be sent in clear text; set tls = true, or allow that with tls = false";
                    return Err(reason.into());
                }
                Transport::Unspecified | Transport::Clear => None,
            };
            let mut socket = Socket { stream, clock: self.clock.clone(), deadline_ns: 0 };
            socket.set_timeout(CONNECT_TIMEOUT);
            let mut connection =
                Connection { address: address.clone(), socket, tls, versions: None, correlation_id: 0 };
            let versions = connection.exchange(&ApiVersionsRequest::default()).map_err(|error| {
                Failure::worded(error, |it| format!("{it} (check the port and the TLS settings)"))
            })?;
            connection.versions = Some(versions.api_keys);
            self.login.iter().try_for_each(|login| login.authenticate(&mut connection))?;
            Ok(connection)
        };
        connect().context(format_args!("cannot connect to {address}"))
    }

    /// Whether connections authenticate with SASL.
    pub fn has_login(&self) -> bool {
        self.login.is_some()
    }
}

/// A TCP stream with a deadline. A timeout per read would not stop a peer that sends slowly.
struct Socket {
    stream: TcpStream,
    clock: Clock,
    deadline_ns: u64,
}

impl Socket {
    fn set_timeout(&mut self, timeout: Duration) {
        self.deadline_ns = self.clock.monotonic_ns() + timeout.as_nanos() as u64;
    }

    fn remaining(&self) -> io::Result<Option<Duration>> {
        match self.deadline_ns.saturating_sub(self.clock.monotonic_ns()) {
            0 => Err(ErrorKind::TimedOut.into()),
            nanoseconds => Ok(Some(Duration::from_nanos(nanoseconds))),
        }
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(self.remaining()?)?;
        self.stream.read(buffer)
    }
}

impl Write for Socket {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(self.remaining()?)?;
        self.stream.write(buffer)
    }

    fn write_vectored(&mut self, buffers: &[io::IoSlice<'_>]) -> io::Result<usize> {
        self.stream.set_write_timeout(self.remaining()?)?;
        self.stream.write_vectored(buffers)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A connection with one request in flight at a time. It must be dropped after an error.
pub struct Connection {
    address: Address,
    socket: Socket,
    tls: Option<ClientConnection>,
    /// The requests that the broker supports; `None` during the first exchange.
    versions: Option<Vec<ApiVersion>>,
    correlation_id: i32,
}

impl Connection {
    /// Sends a request, and waits for the response.
    pub(crate) fn call<R: Call>(&mut self, request: &R) -> Result<R::Response, Failure> {
        self.socket.set_timeout(REQUEST_TIMEOUT);
        self.exchange(request).context(format_args!("the {} request to {} failed", R::NAME, self.address))
    }

    /// Like [`Self::call`], but within the current deadline.
    pub(crate) fn exchange<R: Call>(&mut self, request: &R) -> Result<R::Response, Failure> {
        let matches = |api: &ApiVersion| {
            api.api_key == R::KEY && (api.min_version..=api.max_version).contains(&R::VERSION)
        };
        if self.versions.as_ref().is_some_and(|versions| !versions.iter().any(matches)) {
            return Err(format!("the server does not support version {} of {}", R::VERSION, R::NAME).into());
        }
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let frame = encode(request, self.correlation_id)?;
        let response = match &mut self.tls {
            Some(tls) => round_trip(&mut rustls::Stream::new(tls, &mut self.socket), &frame),
            None => round_trip(&mut self.socket, &frame),
        };
        let response = response.map_err(|error| match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => "the server did not respond in time".into(),
            ErrorKind::UnexpectedEof => "the server closed the connection".into(),
            _ => Failure::of(error),
        })?;
        let body = response
            .strip_prefix(&self.correlation_id.to_be_bytes())
            .filter(|body| is_well_formed::<R>(body));
        body.and_then(|body| R::Response::decode(&mut response.slice_ref(body), R::VERSION).ok())
            .ok_or_else(|| Failure::of(invalid_response()))
    }
}

/// Encodes a request with its length and header.
fn encode<R: Call>(request: &R, correlation_id: i32) -> Result<Vec<u8>, Failure> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(R::VERSION)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(CLIENT_ID.into()));
    let header_version = R::header_version(R::VERSION);
    let frame = header.compute_size(header_version).and_then(|header_length| {
        let length = header_length + request.compute_size(R::VERSION)?;
        let mut frame = Vec::with_capacity(4 + length);
        frame.extend(i32::try_from(length)?.to_be_bytes());
        header.encode(&mut frame, header_version)?;
        request.encode(&mut frame, R::VERSION).map(|()| frame)
    });
    frame.map_err(Failure::of)
}

fn invalid_response() -> io::Error {
    io::Error::other("the response is not a valid Kafka message")
}

fn round_trip(stream: &mut (impl Read + Write), frame: &[u8]) -> io::Result<Bytes> {
    stream.write_all(frame)?;
    stream.flush()?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length as usize > RESPONSE_BYTES_MAX {
        return Err(invalid_response());
    }
    let mut response = vec![0; length as usize];
    stream.read_exact(&mut response)?;
    Ok(response.into())
}
