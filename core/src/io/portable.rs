//! The backend for systems without io_uring: two helper threads per shard, an event and poll.
//!
//! Sockets need no thread: when poll reports one as ready, a nonblocking call is made (`portable_network`).
//!
//! Durable writes have their own thread (`tm-flush`), so that they never wait for fills, reads or renames (`tm-files`).
//! Completions of one thread arrive in order, but that is not guaranteed.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::check::assert_well_formed;
use super::error::BackendError;
use super::files::Files;
use super::helper::{Helper, Helpers};
use super::operation::{Completion, Durability, Operation, Token};
use super::portable_network::PortableNetwork;
use super::real_files::RealFiles;
use super::socket::Socket;
use super::waker::Waker;
use super::{Backend, Io, IoError, Waited};
use crate::platform::Event;

/// The portable backend: helper threads and poll.
pub struct PortableIo {
    files: Arc<dyn Files>,
    helpers: Helpers,
    network: PortableNetwork,
    waker: Waker,
    depth_max: usize,
}

fn failed(operation: &'static str, error: &std::io::Error) -> BackendError {
    BackendError { backend: "portable", operation, errno: error.raw_os_error().unwrap_or(libc::EAGAIN) }
}

impl PortableIo {
    /// Starts the helper threads.
    ///
    /// # Errors
    /// The kernel gives no descriptor or no thread.
    pub fn new(depth_max: usize) -> Result<Self, BackendError> {
        let mut io = Self::for_network(depth_max)?;
        let start = |name| {
            Helper::start(name, Arc::clone(&io.files), io.waker.clone())
                .map_err(|error| failed("start thread", &error))
        };
        io.helpers = Helpers { flush: Some(start("tm-flush")?), other: Some(start("tm-files")?) };
        Ok(io)
    }

    /// An instance without helper threads, for threads that use only the network.
    ///
    /// # Errors
    /// The kernel gives no descriptor.
    pub fn for_network(depth_max: usize) -> Result<Self, BackendError> {
        assert!(depth_max > 0, "a backend needs room for one operation");
        let waker = Waker::new(Event::new().map_err(|error| failed("create event", &error))?);
        let network = PortableNetwork::new(waker.descriptor(), depth_max);
        Ok(Self { files: Arc::new(RealFiles), helpers: Helpers::default(), network, waker, depth_max })
    }

    fn reap(&mut self, completions: &mut Vec<Completion>) -> usize {
        self.helpers.reap(completions) + self.network.reap(completions)
    }
}

impl Io for PortableIo {
    fn backend(&self) -> Backend {
        Backend::Portable
    }

    fn files(&self) -> Arc<dyn Files> {
        Arc::clone(&self.files)
    }

    fn submit(&mut self, token: Token, operation: Operation) -> Result<(), Operation> {
        assert_well_formed(&operation);
        if self.in_flight() >= self.depth_max {
            return Err(operation);
        }
        if operation.socket().is_some() {
            self.network.submit(token, operation);
            return Ok(());
        }
        let helper = match &operation {
            Operation::Write { durability: Durability::Durable(_), .. } => &mut self.helpers.flush,
            _ => &mut self.helpers.other,
        };
        helper.as_mut().expect("this instance is for the network only").submit(token, operation);
        Ok(())
    }

    fn depth_max(&self) -> usize {
        self.depth_max
    }

    fn in_flight(&self) -> usize {
        self.helpers.in_flight() + self.network.in_flight()
    }

    fn wait(
        &mut self,
        timeout: Option<Duration>,
        completions: &mut Vec<Completion>,
    ) -> Result<Waited, BackendError> {
        let mut woken = self.waker.take();
        self.network.poll(Some(Duration::ZERO))?;
        let mut completion_count = self.reap(completions);
        if !woken && completion_count == 0 && timeout != Some(Duration::ZERO) {
            if self.network.poll(timeout)? {
                self.waker.drain();
            }
            woken = self.waker.take();
            completion_count = self.reap(completions);
        }
        assert!(completion_count <= self.depth_max, "more completions than operations");
        Ok(Waited { completion_count, woken })
    }

    fn socket(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        Socket::unconnected(address, true)
    }

    fn listen(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        Socket::listening(address, true)
    }

    fn waker(&self) -> Waker {
        self.waker.clone()
    }
}
