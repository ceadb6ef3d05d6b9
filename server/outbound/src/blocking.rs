//! The client for threads that block.

use std::io::{self, Read};
use std::time::Duration;

use bytes::{Buf, Bytes};
use http::Request;
use tidemill_core::time::Clock;
use tokio::runtime::{Builder, Handle, Runtime};

use crate::client::{OpenBody, Outgoing};
use crate::{ClientTls, HttpClient, HttpError, HttpResponse, RequestOptions, Routing};

/// The number of idle connections. Few threads share a client.
const IDLE_COUNT_MAX: usize = 4;

/// Runs futures on the calling thread, so that they have its priority. It can be used and dropped anywhere.
pub struct BlockingRuntime(Option<Runtime>);

impl BlockingRuntime {
    /// Starts no thread.
    ///
    /// # Errors
    /// The process has too many open files.
    pub fn new() -> io::Result<Self> {
        Ok(Self(Some(Builder::new_current_thread().enable_all().build()?)))
    }

    /// Waits for a future.
    pub fn run<T: Send>(&self, future: impl Future<Output = T> + Send) -> T {
        let runtime = self.0.as_ref().expect("only `drop` takes it");
        if Handle::try_current().is_err() {
            return runtime.block_on(future);
        }
        // Tokio does not allow nested runtimes on a thread.
        let joined = std::thread::scope(|scope| scope.spawn(|| runtime.block_on(future)).join());
        joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl Drop for BlockingRuntime {
    /// Does not wait for a name resolution that hangs.
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

/// An [`HttpClient`] whose methods block.
pub struct BlockingClient {
    client: HttpClient,
    runtime: BlockingRuntime,
}

impl BlockingClient {
    /// It connects when it sends its first request.
    ///
    /// # Errors
    /// The process has too many open files.
    pub fn new(routing: Routing, tls: ClientTls) -> io::Result<Self> {
        Ok(Self { client: HttpClient::new(routing, tls, IDLE_COUNT_MAX), runtime: BlockingRuntime::new()? })
    }

    /// See [`HttpClient::send`].
    ///
    /// # Errors
    /// There is no response. An error status is not an error.
    pub fn send(&self, request: Request<Bytes>, options: &RequestOptions) -> Result<HttpResponse, HttpError> {
        self.runtime.run(async {
            // Idle connections are not polled between requests. This lets them notice that the server has closed them.
            for _ in 0..2 {
                tokio::task::yield_now().await;
            }
            self.client.send(request, options).await
        })
    }

    /// Returns the response without its body, and a reader of the body as it was sent. It has no size limit.
    ///
    /// # Errors
    /// There is no response.
    pub fn stream(
        self,
        request: Request<Bytes>,
        options: &RequestOptions,
    ) -> Result<(HttpResponse, impl Read + use<>), HttpError> {
        let (Self { client, runtime }, clock) = (self, Clock::system());
        let end_ns = clock.monotonic_ns().saturating_add(options.total_timeout.as_nanos() as u64);
        let (response, body) =
            runtime.run(client.start_following(&mut Outgoing::new(request, options)?, options))?;
        Ok((
            response,
            BodyReader { body, chunk: Bytes::new(), timeout: options.read_timeout, end_ns, clock, runtime },
        ))
    }
}

struct BodyReader {
    body: OpenBody,
    chunk: Bytes,
    timeout: Duration,
    /// The end of the total timeout.
    end_ns: u64,
    clock: Clock,
    runtime: BlockingRuntime,
}

impl Read for BodyReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let remaining = Duration::from_nanos(self.end_ns.saturating_sub(self.clock.monotonic_ns()));
            match self.runtime.run(self.body.next(self.timeout.min(remaining))).map_err(io::Error::other)? {
                Some(chunk) => self.chunk = chunk,
                None => return Ok(0),
            }
        }
        (&mut self.chunk).reader().read(buffer)
    }
}
