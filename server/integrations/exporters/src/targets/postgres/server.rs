//! Finds a server among the hosts of a URL, and logs in. As in libpq, each address has its own timeout for the whole login.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustls::pki_types::ServerName;
use serde_json::Value;
use tidemill_core::background::locked;
use tidemill_sinks::Failure;
use tokio::net::{UnixStream, lookup_host};
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};

use super::address::{Address, Host};
use super::connection::{Connection, Error};
use super::{Options, conninfo, tls};
use crate::access::{Access, Secret, SecretSource};
use crate::limits::REQUEST_TIMEOUT;

/// The longest identifier that PostgreSQL stores without truncating it.
const SCHEMA_LENGTH_MAX: usize = 63;
const UNVERIFIED: &str = "a postgres sink does not verify its server; use sslmode=verify-full";

/// The setting `url`, which may contain a password only if it is read from a secret.
#[derive(Clone)]
enum Url {
    Plain(Box<Address>),
    Secret(Secret),
}

/// A database, as it is configured.
#[derive(Clone)]
pub struct Server {
    url: Url,
    /// It restricts the files that the URL names.
    access: Access,
    password: Option<Secret>,
    ca_file: Option<PathBuf>,
    schema: String,
    /// Whether a secret URL has caused the warning [`UNVERIFIED`].
    has_warned: Arc<AtomicBool>,
    /// The hosts whose last login has timed out.
    hung_hosts: Arc<Mutex<HashSet<Host>>>,
}

impl Server {
    /// Validates the settings.
    pub(crate) fn new(options: &Options, access: &Access) -> Result<Self, String> {
        let url = match &options.url {
            Value::String(url) => {
                let address = Address::parse(url)?;
                if address.has_secret() {
                    return Err("url must not contain a password; use password.file or password.env, or read the whole \
                                url from a secret"
                        .to_owned());
                }
                address.paths().try_for_each(|path| access.path(path).map(drop))?;
                if address.is_unverified(options.ca_file.is_some()) {
                    tracing::warn!("{UNVERIFIED}");
                }
                Url::Plain(Box::new(address))
            }
            url => Url::Secret(
                access.secret(&SecretSource::from_value(url).map_err(|error| format!("url: {error}"))?)?,
            ),
        };
        let schema = options.schema.clone().unwrap_or_else(|| "tidemill".to_owned());
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        if !(1..=SCHEMA_LENGTH_MAX).contains(&schema.len()) || !schema.bytes().all(is_allowed) {
            return Err(format!(
                "schema must have 1 to {SCHEMA_LENGTH_MAX} lowercase letters, digits or '_'"
            ));
        }
        Ok(Self {
            url,
            access: access.clone(),
            password: access.optional_secret(options.password.as_ref())?,
            ca_file: options.ca_file.as_deref().map(|path| access.path(path)).transpose()?,
            schema,
            has_warned: Arc::default(),
            hung_hosts: Arc::default(),
        })
    }

    /// The name of the schema. It needs no escaping between quotes.
    pub fn schema(&self) -> &str {
        &self.schema
    }

    /// The files are read for each connection, so they can be replaced without a restart.
    fn address(&self) -> Result<Address, Failure> {
        let mut address = match &self.url {
            Url::Plain(address) => (**address).clone(),
            Url::Secret(secret) => {
                let address = secret.read().and_then(|url| Address::parse(&url))?;
                if address.is_unverified(self.ca_file.is_some())
                    && !self.has_warned.swap(true, Ordering::Relaxed)
                {
                    tracing::warn!("{UNVERIFIED}");
                }
                address
            }
        };
        if let Some(password) = &self.password {
            address.config.password(password.read()?);
        }
        if address.shuffles_hosts {
            shuffle(&mut address.hosts);
        }
        Ok(address)
    }

    /// Opens a connection for an export. It tries the hosts in their order.
    pub fn connect(&self) -> Result<Connection, Failure> {
        Connection::open(self.log_in(&self.address()?, REQUEST_TIMEOUT), &self.schema, REQUEST_TIMEOUT)
    }

    /// Opens a connection for a search. `timeout` applies to each call, including this one. It may be too short for all
    /// hosts, so those that have hung before come last.
    pub fn connect_within(&self, timeout: Duration) -> Result<Connection, Failure> {
        let (mut address, hung_hosts) = (self.address()?, locked(&self.hung_hosts).clone());
        address.hosts.sort_by_key(|host| hung_hosts.contains(host));
        address.connect_timeout = None;
        Connection::open(
            async { within(timeout, self.log_in(&address, timeout)).await? },
            &self.schema,
            timeout,
        )
    }

    async fn log_in(&self, address: &Address, timeout: Duration) -> Result<Client, Failure> {
        // Without `connect_timeout`, libpq would wait forever.
        let limit = |is_last: bool| {
            address.connect_timeout.unwrap_or(if is_last { timeout } else { timeout / 2 }).min(timeout)
        };
        locked(&self.hung_hosts).retain(|host| address.hosts.contains(host));
        let mut failures = Vec::new();
        for (number, host) in (1..).zip(&address.hosts) {
            let is_last = number == address.hosts.len();
            let (routes, mut reasons, mut is_hung) = match within(limit(is_last), routes(host, address)).await
            {
                Ok(Ok(routes)) => (routes, Vec::new(), false),
                Ok(Err(failure)) => (Vec::new(), vec![failure.to_string()], false),
                Err(failure) => (Vec::new(), vec![failure.to_string()], true),
            };
            for (count, route) in (1..).zip(&routes) {
                let attempt =
                    within(limit(is_last && count == routes.len()), self.attempt(address, host, route)).await;
                is_hung |= attempt.is_err();
                match attempt.flatten() {
                    Ok(client) => {
                        locked(&self.hung_hosts).remove(host);
                        return Ok(client);
                    }
                    Err(failure) => reasons.push(failure.to_string()),
                }
            }
            if is_hung {
                locked(&self.hung_hosts).insert(host.clone());
            }
            reasons.dedup();
            failures.push(match address.hosts.len() {
                1 => reasons.join("; "),
                _ => format!("{}: {}", self.describe(host), reasons.join("; ")),
            });
        }
        Err(Failure::from(failures.join("; ")))
    }

    /// A secret URL may be malformed, so that a part of its password is taken for a name.
    fn describe(&self, host: &Host) -> String {
        match (&self.url, host.address) {
            (_, Some(address)) => format!("{address} port {}", host.port),
            (Url::Plain(_), None) => format!("{} port {}", host.name, host.port),
            (Url::Secret(_), None) => "a host".to_owned(),
        }
    }

    /// The settings for one host, with its password from `passfile` if there is no other.
    fn config(&self, address: &Address, host: &Host) -> Result<Config, Failure> {
        let mut config = address.config.clone();
        if let Some(path) = address.password_file.clone().filter(|_| config.get_password().is_none()) {
            let file = self.access.secret(&SecretSource::File(path)).and_then(|it| it.read())?;
            let (user, port) = (address.config.get_user().unwrap_or_default(), host.port.to_string());
            let database = address.config.get_dbname().unwrap_or(user);
            let other =
                host.address.map(|it| it.to_string()).or(host.socket().map(|_| "localhost".to_owned()));
            let mut names = [&host.name].into_iter().chain(&other).filter(|name| !name.is_empty());
            if let Some(password) =
                names.find_map(|name| conninfo::find_password(&file, [name, &port, database, user]))
            {
                config.password(password);
            }
        }
        Ok(config)
    }

    async fn attempt(&self, address: &Address, host: &Host, route: &Route) -> Result<Client, Failure> {
        let mut config = self.config(address, host)?;
        let client = match route {
            Route::Socket(path) => log_in_locally(config, path, address.required_peer.as_deref()).await?,
            Route::Tcp(ip) => {
                let is_valid = ServerName::try_from(host.name.as_str()).is_ok();
                config
                    .host(if is_valid { host.name.clone() } else { ip.to_string() })
                    .hostaddr(*ip)
                    .port(host.port);
                let first = self.log_in_with(address, &mut config, address.tls.attempts[0]).await;
                match (first, address.tls.attempts.get(1)) {
                    (Err(failure), Some(mode)) => {
                        self.log_in_with(address, &mut config, *mode).await.or(Err(failure))?
                    }
                    (first, _) => first?,
                }
            }
        };
        if address.needs_writes {
            let messages = client.simple_query("SHOW transaction_read_only").await.map_err(failure)?;
            if messages.iter().any(
                |it| matches!(it, SimpleQueryMessage::Row(row) if matches!(row.try_get(0), Ok(Some("on")))),
            ) {
                return Err(Failure::from("the database does not allow writes"));
            }
        }
        Ok(client)
    }

    async fn log_in_with(
        &self,
        address: &Address,
        config: &mut Config,
        mode: SslMode,
    ) -> Result<Client, Failure> {
        if config.ssl_mode(mode).get_ssl_mode() == SslMode::Disable {
            return config.connect(NoTls).await.map(start).map_err(failure);
        }
        match tls::connector(address, self.ca_file.as_deref(), &self.access) {
            Ok(connector) => config.connect(connector).await.map(start).map_err(failure),
            Err(reason) => Err(Failure::from(reason)),
        }
    }
}

/// One way to reach a host.
#[derive(Hash)]
enum Route {
    Socket(PathBuf),
    Tcp(IpAddr),
}

async fn routes(host: &Host, address: &Address) -> Result<Vec<Route>, Failure> {
    if let Some(route) = host.socket().map(Route::Socket).or(host.address.map(Route::Tcp)) {
        return Ok(vec![route]);
    }
    let found = lookup_host((host.name.as_str(), host.port)).await;
    let mut routes: Vec<Route> = found.map_err(io_failure)?.map(|it| Route::Tcp(it.ip())).collect();
    if address.shuffles_hosts {
        shuffle(&mut routes);
    }
    Ok(routes)
}

/// As in libpq, a Unix socket uses no TLS in any mode.
async fn log_in_locally(
    mut config: Config,
    path: &Path,
    required_peer: Option<&str>,
) -> Result<Client, Failure> {
    let stream = UnixStream::connect(path).await.map_err(io_failure)?;
    if let Some(name) = required_peer {
        let id = stream.peer_cred().map_err(io_failure)?.uid().to_string();
        let users = std::fs::read_to_string("/etc/passwd").map_err(io_failure)?;
        if !users.lines().any(|line| line.split(':').step_by(2).take(2).eq([name, id.as_str()])) {
            return Err(Failure::from(format!(
                "the server runs as user {id}, which is not the one in requirepeer"
            )));
        }
    }
    config.ssl_mode(SslMode::Disable).ssl_negotiation(SslNegotiation::Postgres);
    config.connect_raw(stream, NoTls).await.map(start).map_err(failure)
}

/// Starts the task that owns the socket. It ends when the client is dropped.
fn start((client, socket): (Client, impl Future<Output: Send> + Send + 'static)) -> Client {
    tokio::spawn(socket);
    client
}

async fn within<T>(limit: Duration, future: impl Future<Output = T>) -> Result<T, Failure> {
    let result = tokio::time::timeout(limit, future).await;
    result.map_err(|_| Failure::from(format!("PostgreSQL did not respond within {} ms", limit.as_millis())))
}

fn shuffle<T: std::hash::Hash>(items: &mut [T]) {
    let random = RandomState::new();
    items.sort_by_cached_key(|item| random.hash_one(item));
}

fn failure(error: tokio_postgres::Error) -> Failure {
    Error::from(error).into()
}

fn io_failure(error: std::io::Error) -> Failure {
    Failure::new("the connection to PostgreSQL failed", error)
}
