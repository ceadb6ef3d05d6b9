//! A connection to PostgreSQL. All calls block, and each has a timeout that also applies if the network drops packets.
//!
//! Every statement runs in a transaction, and all settings are local to it. A connection pooler may therefore give each
//! transaction another session.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::maybe_done;
use futures_util::{FutureExt, SinkExt, TryFutureExt, TryStreamExt};
use tidemill_sinks::Failure;
use tokio::runtime::Runtime;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{FromSqlOwned, Type};
use tokio_postgres::{Client, Row};

use super::schema;
use crate::limits::REQUEST_TIMEOUT;
use crate::rejections::WriteError;

/// The reason why a call failed. Afterwards, only a rejection leaves the connection usable.
pub struct Error(pub WriteError);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error.0 {
            WriteError::Unavailable(failure) => failure,
            WriteError::Rejected(reason) => reason.into(),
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
            return Failure::worded(error, |it| format!("the connection to PostgreSQL failed: {it}{cause}"))
                .into();
        };
        // The error's details are left out, because they quote the row.
        let (code, message) = (response.code(), response.message());
        let reason = format!("PostgreSQL responded with error {}: {message}", code.code());
        // A check violation without a constraint means that the table of a day has been dropped.
        let is_table_missing = *code == SqlState::CHECK_VIOLATION && response.constraint().is_none();
        // A required column that an operator has added would reject every row.
        let is_column_missing = *code == SqlState::NOT_NULL_VIOLATION
            && !response.table().zip(response.column()).is_some_and(schema::has_column);
        // Data exceptions, constraint violations and exceeded limits are caused by the rows themselves.
        let is_rejection = ["22", "23", "54"].iter().any(|class| code.code().starts_with(class));
        if is_rejection && !is_table_missing && !is_column_missing {
            Self(WriteError::Rejected(reason))
        } else {
            Failure::from(reason).into()
        }
    }
}

/// Runs the futures of one connection on the calling thread.
struct Driver {
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
    timeout: Cell<Duration>,
}

impl Driver {
    fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().expect("the driver has not been dropped")
    }

    fn run<T, E: Into<Error>>(&self, future: impl Future<Output = Result<T, E>>) -> Result<T, Error> {
        match self.runtime().block_on(async { tokio::time::timeout(self.timeout.get(), future).await }) {
            Ok(result) => result.map_err(Into::into),
            Err(_) => Err(Failure::from(format!(
                "PostgreSQL did not respond within {} ms",
                self.timeout.get().as_millis()
            ))
            .into()),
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
    /// The statements that start each transaction.
    settings: String,
    is_in_transaction: Cell<bool>,
}

/// A statement with its parameters, which are all texts.
pub type Statement<'a> = (String, &'a [String]);

impl Connection {
    /// Runs a login, which has its own timeouts. The search path is `schema`, and `timeout` applies to each later call.
    pub fn open(
        login: impl Future<Output = Result<Client, Failure>>,
        schema: &str,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Failure::of)?;
        let driver = Driver { runtime: Some(runtime), timeout: Cell::new(timeout) };
        let client = driver.runtime().block_on(login)?;
        // The idle timeout releases the locks of a leader that hangs in the middle of a transaction.
        let settings = format!(
            "SET LOCAL search_path = \"{schema}\"; SET LOCAL statement_timeout = {};
             SET LOCAL idle_in_transaction_session_timeout = {}; SET LOCAL jit = off",
            timeout.as_millis(),
            REQUEST_TIMEOUT.as_millis() / 2
        );
        Ok(Self { client, driver, settings, is_in_transaction: Cell::new(false) })
    }

    fn start(&self, mode: &str) -> String {
        format!("BEGIN ISOLATION LEVEL {mode}; {}", self.settings)
    }

    /// Starts a transaction that may write.
    pub fn begin(&self) -> Result<(), Error> {
        assert!(!self.is_in_transaction.replace(true), "transactions are not nested");
        self.execute(&self.start("READ COMMITTED"))
    }

    /// Executes statements that have no parameters, in the current transaction.
    pub fn execute(&self, sql: &str) -> Result<(), Error> {
        assert!(self.is_in_transaction.get(), "the settings apply only in a transaction");
        self.driver.run(self.client.batch_execute(sql))
    }

    /// Executes the last statements of the transaction, each ending with a semicolon, and commits it.
    pub fn commit(&self, sql: &str) -> Result<(), Error> {
        self.execute(&format!("{sql} COMMIT"))?;
        self.is_in_transaction.set(false);
        Ok(())
    }

    /// Ends the transaction, if there is one.
    pub fn roll_back(&self) -> Result<(), Error> {
        if self.is_in_transaction.replace(false) {
            self.driver.run(self.client.batch_execute("ROLLBACK"))
        } else {
            Ok(())
        }
    }

    /// Ends a read-only transaction without waiting for the response. A failure shows in the next call.
    pub fn release(&self) {
        self.is_in_transaction.set(false);
        self.driver.runtime().block_on(async {
            // The first poll queues the request, and the task that owns the socket then writes it.
            let _ = self.client.batch_execute("ROLLBACK").now_or_never();
            tokio::task::yield_now().await;
        });
    }

    /// Sends queries without waiting for each response, so that all of them take one round trip. `take` gets each row with
    /// the index of its query. They run in the current transaction. If there is none, each group runs in a read-only one, and
    /// `keeps_open` leaves the last of these open.
    pub fn pipeline(
        &self,
        groups: &[Vec<Statement<'_>>],
        keeps_open: bool,
        take: &mut dyn FnMut(usize, Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let (was_open, take) = (self.is_in_transaction.get(), RefCell::new(take));
        self.is_in_transaction.set(was_open || keeps_open);
        let (start, mut indexes) = (self.start("REPEATABLE READ READ ONLY"), 0..);
        let control = |sql, is_needed: bool| {
            is_needed.then(|| self.client.batch_execute(sql).map_err(Error::from).boxed_local())
        };
        let query = async |index: usize, (sql, texts): &Statement<'_>| {
            let mut rows =
                pin!(self.client.query_typed_raw(sql, texts.iter().map(|text| (text, Type::TEXT))).await?);
            while let Some(row) = rows.try_next().await? {
                take.borrow_mut()(index, row)?;
            }
            Ok::<(), Error>(())
        };
        let mut requests = Vec::new();
        for (number, group) in (1..).zip(groups) {
            requests.extend(control(&start, !was_open));
            requests.extend(
                group
                    .iter()
                    .zip(&mut indexes)
                    .map(|(statement, index)| query(index, statement).boxed_local()),
            );
            requests.extend(control("ROLLBACK", !(was_open || keeps_open && number == groups.len())));
        }
        // The first poll of a request sends it. The responses are then read in order.
        let mut requests: Vec<_> = requests.into_iter().map(maybe_done).collect();
        self.driver.run(async {
            poll_fn(|context| {
                requests.iter_mut().for_each(|request| _ = request.poll_unpin(context));
                Poll::Ready(())
            })
            .await;
            for mut request in requests {
                (&mut request).await;
                Pin::new(&mut request).take_output().expect("it is done")?;
            }
            Ok::<(), Error>(())
        })
    }

    /// Runs calls with a shorter timeout.
    pub fn within<T>(&self, timeout: Duration, calls: impl FnOnce() -> T) -> T {
        let usual = self.driver.timeout.replace(timeout);
        let result = calls();
        self.driver.timeout.set(usual);
        result
    }

    /// Returns all rows of a query. All parameters are texts.
    pub fn query_with(&self, sql: &str, texts: &[String]) -> Result<Vec<Row>, Error> {
        let mut rows = Vec::new();
        self.pipeline(&[vec![(sql.to_owned(), texts)]], false, &mut |_, row| {
            rows.push(row);
            Ok(())
        })?;
        Ok(rows)
    }

    /// Like [`Self::query_with`], without parameters.
    pub fn query(&self, sql: &str) -> Result<Vec<Row>, Error> {
        self.query_with(sql, &[])
    }

    /// Returns the first column of the first row of a statement.
    pub fn value<T: FromSqlOwned>(&self, sql: &str) -> Result<T, Error> {
        let row = self.query(sql)?.into_iter().next();
        Ok(row.ok_or_else(|| Failure::from("a table of the sink has been emptied"))?.try_get(0)?)
    }

    /// Executes a `COPY ... FROM STDIN`. The server loads each part while the next one is produced.
    pub fn copy(
        &self,
        sql: &str,
        parts: impl Iterator<Item = Result<Vec<u8>, Failure>>,
    ) -> Result<(), Error> {
        assert!(self.is_in_transaction.get(), "the settings apply only in a transaction");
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
