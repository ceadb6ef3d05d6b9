//! Connects to PostgreSQL. All calls block, and each has a timeout that also applies if the network drops packets.

use std::net::IpAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt, TryStreamExt};
use serde_json::Value;
use tidemill_sinks::Failure;
use tokio::runtime::Runtime;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{FromSqlOwned, Type};
use tokio_postgres::{Client, Config, Row};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::Options;
use crate::access::{Access, Secret, SecretSource};
use crate::documents::WriteError;
use crate::http::{root_certificates, tls_builder};
use crate::limits::REQUEST_TIMEOUT;

/// The longest identifier that PostgreSQL stores without truncating it.
const SCHEMA_LENGTH_MAX: usize = 63;

/// The setting `url`, which may contain a password only if it is read from a secret.
#[derive(Clone)]
enum Address {
    Plain(Box<Config>),
    Secret(Secret),
}

/// A database, as it is configured.
#[derive(Clone)]
pub struct Server {
    address: Address,
    password: Option<Secret>,
    ca_file: Option<PathBuf>,
    schema: String,
}

/// The error does not quote the URL, which may contain a password.
fn parse_url(url: &str) -> Result<Config, String> {
    const FORM: &str = "url must have the form postgres://USER@HOST:PORT/DATABASE";
    if !url.starts_with("postgres://") && !url.starts_with("postgresql://") {
        return Err(FORM.to_owned());
    }
    // The library knows only `require`. Certificates are always verified, so both values mean the same here.
    let config = url.replace("sslmode=verify-full", "sslmode=require").parse::<Config>();
    let mut config =
        config.map_err(|_| format!("{FORM}, and its sslmode must be disable, require or verify-full"))?;
    if config.get_hosts().is_empty() || config.get_user().is_none_or(str::is_empty) {
        return Err(FORM.to_owned());
    }
    let is_local = |host: &Host| match host {
        Host::Tcp(name) => name == "localhost" || name.parse::<IpAddr>().is_ok_and(|it| it.is_loopback()),
        Host::Unix(_) => true,
    };
    if config.get_ssl_mode() == SslMode::Prefer {
        let is_local = config.get_hosts().iter().all(is_local) && config.get_hostaddrs().is_empty();
        config.ssl_mode(if is_local { SslMode::Disable } else { SslMode::Require });
    }
    Ok(config)
}

impl Server {
    /// Validates the settings.
    pub fn new(options: &Options, access: &Access) -> Result<Self, String> {
        let address = match &options.url {
            Value::String(url) => match parse_url(url)? {
                config if config.get_password().is_none() => Address::Plain(Box::new(config)),
                _ => {
                    return Err(
                        "url must not contain a password; use password.file or password.env".to_owned()
                    );
                }
            },
            url => Address::Secret(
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
            address,
            password: access.optional_secret(options.password.as_ref())?,
            ca_file: options.ca_file.as_deref().map(|path| access.path(path)).transpose()?,
            schema,
        })
    }

    /// The name of the schema. It needs no escaping between quotes.
    pub fn schema(&self) -> &str {
        &self.schema
    }

    fn tls(&self, config: &Config) -> Result<MakeRustlsConnect, Failure> {
        let is_disabled = config.get_ssl_mode() == SslMode::Disable;
        let roots = if is_disabled { Vec::new() } else { root_certificates(self.ca_file.as_deref())? };
        Ok(MakeRustlsConnect::new(tls_builder(roots)?.with_no_client_auth()))
    }

    /// Opens a connection whose search path is the schema. `timeout` applies to each call, including this one.
    pub fn connect(&self, timeout: Duration) -> Result<Connection, Failure> {
        let mut config = match &self.address {
            Address::Plain(config) => (**config).clone(),
            Address::Secret(secret) => secret.read().and_then(|url| parse_url(&url)).map_err(Failure)?,
        };
        if let Some(password) = &self.password {
            config.password(password.read().map_err(Failure)?);
        }
        if config.get_application_name().is_none() {
            config.application_name("tidemill");
        }
        if config.get_connect_timeout().is_none() {
            // It applies to each host, so that there is time left to try another one.
            config.connect_timeout(timeout / 2);
        }
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Failure::of)?;
        let driver = Driver { runtime: Some(runtime), timeout };
        let (client, socket) = driver.run(config.connect(self.tls(&config)?))?;
        driver.runtime().spawn(socket);
        let connection = Connection { client, driver };
        // The idle timeout releases the locks of a leader that hangs in the middle of a transaction.
        connection.execute(&format!(
            "SET search_path = \"{}\"; SET statement_timeout = {}; SET idle_in_transaction_session_timeout = {};
             SET default_transaction_isolation = 'read committed'; SET jit = off",
            self.schema,
            timeout.as_millis(),
            REQUEST_TIMEOUT.as_millis() / 2
        ))?;
        Ok(connection)
    }
}

/// The reason why a call failed. Afterwards, only a rejection leaves the connection usable.
pub struct Error(pub WriteError);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error.0 {
            WriteError::Unavailable(failure) => failure,
            WriteError::Rejected(reason) => Self(reason),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self(failure.into())
    }
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(response) = error.as_db_error() else {
            let cause =
                std::error::Error::source(&error).map(|cause| format!(": {cause}")).unwrap_or_default();
            return Failure(format!("the connection to PostgreSQL failed: {error}{cause}")).into();
        };
        // The error's details are left out, because they quote the row.
        let (code, message) = (response.code(), response.message());
        let reason = format!("PostgreSQL responded with error {}: {message}", code.code());
        // A check violation without a constraint means that the table of a day has been dropped.
        let is_table_missing = *code == SqlState::CHECK_VIOLATION && response.constraint().is_none();
        // Data exceptions, constraint violations and exceeded limits are caused by the rows themselves.
        let is_rejection = ["22", "23", "54"].iter().any(|class| code.code().starts_with(class));
        if is_rejection && !is_table_missing {
            Self(WriteError::Rejected(reason))
        } else {
            Failure(reason).into()
        }
    }
}

/// Runs the futures of one connection on the calling thread.
struct Driver {
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
    timeout: Duration,
}

impl Driver {
    fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().expect("the driver has not been dropped")
    }

    fn run<T, E: Into<Error>>(&self, future: impl Future<Output = Result<T, E>>) -> Result<T, Error> {
        match self.runtime().block_on(async { tokio::time::timeout(self.timeout, future).await }) {
            Ok(result) => result.map_err(Into::into),
            Err(_) => {
                Err(Failure(format!("PostgreSQL did not respond within {} ms", self.timeout.as_millis()))
                    .into())
            }
        }
    }
}

impl Drop for Driver {
    /// Does not wait for a DNS lookup that hangs.
    fn drop(&mut self) {
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

/// An open connection. Dropping it rolls back its transaction.
pub struct Connection {
    client: Client,
    driver: Driver,
}

impl Connection {
    /// Executes statements that have no parameters.
    pub fn execute(&self, sql: &str) -> Result<(), Error> {
        self.driver.run(self.client.batch_execute(sql))
    }

    /// Calls `take` with each row of a statement as it arrives. All parameters are texts.
    pub fn each(
        &self,
        sql: &str,
        texts: &[String],
        take: &mut dyn FnMut(Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.driver.run(async {
            let mut rows =
                pin!(self.client.query_typed_raw(sql, texts.iter().map(|text| (text, Type::TEXT))).await?);
            while let Some(row) = rows.try_next().await? {
                take(row)?;
            }
            Ok::<(), Error>(())
        })
    }

    /// Returns all rows of a statement.
    pub fn query(&self, sql: &str) -> Result<Vec<Row>, Error> {
        let mut rows = Vec::new();
        self.each(sql, &[], &mut |row| {
            rows.push(row);
            Ok(())
        })?;
        Ok(rows)
    }

    /// Returns the first column of the first row of a statement.
    pub fn value<T: FromSqlOwned>(&self, sql: &str) -> Result<T, Error> {
        let row = self.query(sql)?.into_iter().next();
        Ok(row.ok_or_else(|| Failure("a table of the sink has been emptied".to_owned()))?.try_get(0)?)
    }

    /// Executes a `COPY ... FROM STDIN`. The server loads each part while the next one is produced.
    pub fn copy(
        &self,
        sql: &str,
        parts: impl Iterator<Item = Result<Vec<u8>, Failure>>,
    ) -> Result<(), Error> {
        self.driver.run(async {
            let mut sink = pin!(self.client.copy_in::<_, Bytes>(sql).await?);
            for part in parts {
                sink.send(part?.into()).await?;
                // The task that owns the socket runs on this thread too.
                tokio::task::yield_now().await;
            }
            sink.finish().await?;
            Ok::<(), Error>(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_is_required_unless_the_server_is_local() {
        for (rest, mode) in [
            ("db.example.com/a", SslMode::Require),
            ("localhost,db.example.com/a?sslmode=prefer", SslMode::Require),
            ("db.example.com/a?sslmode=disable", SslMode::Disable),
            ("127.0.0.1:5432/a", SslMode::Disable),
            ("localhost/a?sslmode=verify-full", SslMode::Require),
        ] {
            assert_eq!(parse_url(&format!("postgres://user@{rest}")).unwrap().get_ssl_mode(), mode, "{rest}");
        }
    }
}
