//! Opens connections: name resolution, the check of the destination, proxies and TLS.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use http::header::{HOST, PROXY_AUTHORIZATION};
use http::{HeaderValue, Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use url::Host;

use crate::limits::{RESPONSE_HEADER_BYTES_MAX, RESPONSE_HEADER_COUNT_MAX};
use crate::proxy::{ProxyRules, ProxyServer};
use crate::socket::Socket;
use crate::spelling::{Recorded, Spelling};
use crate::{ClientTls, Destination, Destinations, HttpError, HttpErrorKind};

/// After this time, the next address of a host is tried in parallel (RFC 8305).
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// An open connection. Dropping it closes the socket.
pub(crate) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    pub(crate) spelling: Spelling,
    /// Whether requests go to a proxy without a tunnel, and therefore need an absolute URI.
    pub(crate) is_to_proxy: bool,
    pub(crate) proxy_authorization: Option<HeaderValue>,
    _driver: JoinSet<()>,
}

impl Connection {
    async fn over(
        stream: Box<dyn Stream>,
        destination: &Destination,
        is_title_case: bool,
    ) -> Result<Self, HttpError> {
        let spelling = Spelling::default();
        let (sender, connection) = http1::Builder::new()
            .title_case_headers(is_title_case)
            .allow_obsolete_multiline_headers_in_responses(true)
            .max_buf_size(RESPONSE_HEADER_BYTES_MAX)
            .max_headers(RESPONSE_HEADER_COUNT_MAX)
            .handshake(TokioIo::new(Recorded(stream, spelling.clone())))
            .await
            .map_err(|error| HttpError::of_hyper(&error, destination))?;
        let mut driver = JoinSet::new();
        // The request in progress receives any error.
        driver.spawn(async move { drop(connection.with_upgrades().await) });
        Ok(Self { sender, spelling, is_to_proxy: false, proxy_authorization: None, _driver: driver })
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Waits until the last request has been written, or the connection has ended.
    pub(crate) async fn finish_sending(&mut self) {
        let _ = self.sender.ready().await;
    }

    /// Sends a request and waits for the response headers. The flag of an error is set if nothing was sent.
    pub(crate) async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
        header_names: &[String],
    ) -> Result<Response<Incoming>, (hyper::Error, bool)> {
        self.sender.ready().await.map_err(|error| (error, true))?;
        self.spelling.start(header_names);
        self.sender.try_send_request(request).await.map_err(|mut error| {
            let is_unsent = error.take_message().is_some();
            (error.into_error(), is_unsent)
        })
    }
}

/// Where a client may connect to, and whether it uses the proxy variables.
#[derive(Clone, Debug)]
pub enum Routing {
    /// Anywhere, without a proxy. This is for the broker's own address, which web proxies usually do not know.
    Direct,
    /// Anywhere. This is for addresses that the operator has configured.
    Proxied,
    /// Only to these destinations. This is for addresses that come from models and their data.
    Restricted(Destinations),
}

/// Opens connections.
pub(crate) struct Dialer {
    allowed: Option<Destinations>,
    proxies: ProxyRules,
    default_tls: ClientTls,
}

impl Dialer {
    pub(crate) fn new(routing: Routing, default_tls: ClientTls) -> Self {
        let (allowed, proxies) = match routing {
            Routing::Direct => (None, ProxyRules::default()),
            Routing::Proxied => (None, ProxyRules::from_environment()),
            Routing::Restricted(allowed) => (Some(allowed), ProxyRules::from_environment()),
        };
        Self { allowed, proxies, default_tls }
    }

    /// Refuses a `Host` header that selects another virtual host behind the destination's address, unless a rule names it.
    pub(crate) fn check_host_header(
        &self,
        destination: &Destination,
        value: &HeaderValue,
    ) -> Result<(), HttpError> {
        let Some(allowed) = &self.allowed else { return Ok(()) };
        let text = value.to_str().unwrap_or_default();
        let name = text
            .rsplit_once(':')
            .filter(|(_, port)| port.parse::<u16>().is_ok())
            .map_or(text, |(name, _)| name);
        let named = Host::parse(name).map(|host| Destination { host, ..destination.clone() });
        if named.is_ok_and(|named| named == *destination || allowed.lists_name(&named)) {
            return Ok(());
        }
        let message = format!(
            "the Host header of the request to {destination} names another host, which is not allowed unless \
             --connector-allow lists that name"
        );
        Err(HttpError::new(HttpErrorKind::NotAllowed, message))
    }

    pub(crate) async fn connect(
        &self,
        destination: &Destination,
        tls: Option<&ClientTls>,
    ) -> Result<Connection, HttpError> {
        let proxy = self.proxies.server_for(destination);
        let Some(allowed) = &self.allowed else {
            if let Some(proxy) = proxy {
                return self.connect_through(proxy, destination, tls).await;
            }
            let stream = open(resolve(destination).await?, destination).await?;
            return self.establish(stream, destination, tls).await;
        };
        if !allowed.may_allow(destination) {
            return Err(not_allowed(destination, None));
        }
        let resolved = resolve(destination).await;
        let is_allowed = |address: &SocketAddr| allowed.allows(destination, address.ip());
        let Some(proxy) = proxy else {
            let (addresses, refused): (Vec<_>, Vec<_>) = resolved?.into_iter().partition(is_allowed);
            if addresses.is_empty() {
                return Err(not_allowed(destination, refused.first()));
            }
            let stream = open(addresses, destination).await?;
            return self.establish(stream, destination, tls).await;
        };
        // The proxy chooses the address, so all of them must be allowed.
        match resolved {
            Ok(addresses) => match addresses.iter().find(|address| !is_allowed(address)) {
                None => {}
                refused => return Err(not_allowed(destination, refused)),
            },
            Err(_) if allowed.lists_name(destination) => {}
            Err(error) => return Err(error),
        }
        self.connect_through(proxy, destination, tls).await
    }

    async fn connect_through(
        &self,
        proxy: &ProxyServer,
        destination: &Destination,
        tls: Option<&ClientTls>,
    ) -> Result<Connection, HttpError> {
        let failed = |reason: &dyn std::fmt::Display| {
            HttpError::new(
                HttpErrorKind::Unreachable,
                format!("cannot reach {destination} through the proxy: {reason}"),
            )
        };
        let (server, credentials) = (&proxy.server, proxy.authorization.clone());
        let stream = open(resolve(server).await?, server).await?;
        let mut connection = self.establish(stream, server, None).await?;
        if !destination.is_tls {
            (connection.is_to_proxy, connection.proxy_authorization) = (true, credentials);
            return Ok(connection);
        }
        let mut request = Request::connect(destination.to_string()).header(HOST, destination.to_string());
        if let Some(credentials) = credentials {
            request = request.header(PROXY_AUTHORIZATION, credentials);
        }
        let request = request.body(Full::default()).map_err(|error| failed(&error))?;
        let response = connection.send(request, &[]).await.map_err(|(error, _)| failed(&error))?;
        if !response.status().is_success() {
            return Err(failed(&format_args!("it responded with status {}", response.status().as_u16())));
        }
        connection.spelling.take_names();
        let tunnel = hyper::upgrade::on(response).await.map_err(|error| failed(&error))?;
        self.establish(Box::new(TokioIo::new(tunnel)), destination, tls).await
    }

    async fn establish(
        &self,
        stream: Box<dyn Stream>,
        destination: &Destination,
        tls: Option<&ClientTls>,
    ) -> Result<Connection, HttpError> {
        // Connectors call old servers that expect `Content-Type`. The receivers of sinks rely on `webhook-id`.
        Connection::over(self.secure(stream, destination, tls).await?, destination, self.allowed.is_some())
            .await
    }

    /// Performs the TLS handshake if the destination requires one.
    async fn secure(
        &self,
        stream: Box<dyn Stream>,
        destination: &Destination,
        tls: Option<&ClientTls>,
    ) -> Result<Box<dyn Stream>, HttpError> {
        if !destination.is_tls {
            return Ok(stream);
        }
        let failed = |reason: &dyn std::fmt::Display| {
            HttpError::new(
                HttpErrorKind::Tls,
                format!("the TLS handshake with {destination} failed: {reason}"),
            )
        };
        let name = match &destination.host {
            Host::Domain(name) => ServerName::try_from(name.clone()).map_err(|error| failed(&error))?,
            Host::Ipv4(address) => IpAddr::from(*address).into(),
            Host::Ipv6(address) => IpAddr::from(*address).into(),
        };
        let connector = TlsConnector::from(tls.unwrap_or(&self.default_tls).config());
        let stream = connector.connect(name, stream).await.map_err(|error| {
            // A connection that breaks during the handshake may work the next time.
            let is_refused = error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>());
            HttpError {
                kind: if is_refused { HttpErrorKind::Tls } else { HttpErrorKind::Unreachable },
                ..failed(&error)
            }
        })?;
        Ok(Box::new(stream))
    }
}

fn not_allowed(destination: &Destination, address: Option<&SocketAddr>) -> HttpError {
    let resolved = match (&destination.host, address) {
        (Host::Domain(_), Some(address)) => format!(", which resolves to {},", address.ip()),
        _ => String::new(),
    };
    let message = format!(
        "the destination {destination}{resolved} is not allowed; the operator can add it to --connector-allow"
    );
    HttpError::new(HttpErrorKind::NotAllowed, message)
}

async fn resolve(destination: &Destination) -> Result<Vec<SocketAddr>, HttpError> {
    match &destination.host {
        Host::Ipv4(address) => Ok(vec![(*address, destination.port).into()]),
        Host::Ipv6(address) => Ok(vec![(*address, destination.port).into()]),
        Host::Domain(name) => match tokio::net::lookup_host((name.as_str(), destination.port)).await {
            Ok(addresses) => Ok(addresses.collect()),
            Err(error) => {
                Err(HttpError::new(HttpErrorKind::Unreachable, format!("cannot resolve {name}: {error}")))
            }
        },
    }
}

/// Connects to the first of the addresses that accepts.
async fn open(addresses: Vec<SocketAddr>, destination: &Destination) -> Result<Box<dyn Stream>, HttpError> {
    let (mut remaining, mut attempts) = (addresses.into_iter(), JoinSet::new());
    let mut reason = "it has no address".to_owned();
    loop {
        if let Some(address) = remaining.next() {
            attempts.spawn(TcpStream::connect(address));
        }
        let finished = tokio::select! {
            finished = attempts.join_next() => finished,
            () = tokio::time::sleep(NEXT_ADDRESS_DELAY), if remaining.len() > 0 => continue,
        };
        match finished.map(|joined| joined.unwrap_or_else(|error| Err(error.into()))) {
            Some(Ok(stream)) => {
                // If the socket is already closed, the first write reports it.
                let _ = stream.set_nodelay(true);
                return Ok(Box::new(Socket(stream)));
            }
            Some(Err(error)) => reason = error.to_string(),
            None => {
                return Err(HttpError::new(
                    HttpErrorKind::Unreachable,
                    format!("cannot connect to {destination}: {reason}"),
                ));
            }
        }
    }
}
