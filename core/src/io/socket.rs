//! Stream sockets. The owner and the operations in flight share a socket, and the last clone closes it.
//!
//! [`crate::io::Operation::Close`] closes it earlier. Operations in flight then complete with an error or the end of
//! the stream.

use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::path::PathBuf;
use std::sync::Arc;

use socket2::{Domain, SockAddr, Type};

use super::error::IoError;
use super::sim::SimSocket;

/// A real or simulated socket.
#[derive(Debug)]
pub(crate) enum SocketKind {
    /// A file descriptor.
    Real(socket2::Socket),
    /// One end of a simulated connection, or a simulated listener.
    Simulated(SimSocket),
}

#[derive(Debug)]
struct Inner {
    kind: SocketKind,
    address: SocketAddr,
    /// It must not move while the kernel may read it.
    raw_address: SockAddr,
}

/// A stream socket or a listener. Clones share it, and the last one closes it.
#[derive(Debug, Clone)]
pub struct Socket(Arc<Inner>);

impl Socket {
    pub(crate) fn new(kind: SocketKind, address: SocketAddr) -> Self {
        Self(Arc::new(Inner { kind, address, raw_address: address.into() }))
    }

    /// An unconnected socket for `address`; `nonblocking` for the portable backend.
    pub(crate) fn unconnected(address: SocketAddr, nonblocking: bool) -> Result<Self, IoError> {
        let fail =
            |cause: std::io::Error| error("socket", address, cause.raw_os_error().unwrap_or(libc::EIO));
        let socket = socket2::Socket::new(Domain::for_address(address), Type::STREAM, None).map_err(fail)?;
        socket.set_nonblocking(nonblocking).map_err(fail)?;
        // Without this option, small messages are only slower.
        let _ = socket.set_tcp_nodelay(true);
        Ok(Self::new(SocketKind::Real(socket), address))
    }

    /// Binds a listener.
    pub(crate) fn listening(address: SocketAddr, nonblocking: bool) -> Result<Self, IoError> {
        let fail =
            |cause: &std::io::Error| error("listen", address, cause.raw_os_error().unwrap_or(libc::EIO));
        let listener = TcpListener::bind(address).map_err(|cause| fail(&cause))?;
        listener.set_nonblocking(nonblocking).map_err(|cause| fail(&cause))?;
        let bound = listener.local_addr().map_err(|cause| fail(&cause))?;
        Ok(Self::new(SocketKind::Real(listener.into()), bound))
    }

    /// Wraps a descriptor that `accept` returned.
    pub(crate) fn accepted(fd: OwnedFd) -> Result<Self, IoError> {
        let stream = TcpStream::from(fd);
        let unknown = SocketAddr::from(([0, 0, 0, 0], 0));
        // If the peer has already disconnected, the first receive reports it.
        let address = stream.peer_addr().unwrap_or(unknown);
        Self::from_stream(stream)
            .map_err(|cause| error("accept", address, cause.raw_os_error().unwrap_or(libc::EIO)))
    }

    /// Wraps a connected stream, for use with any real backend.
    ///
    /// # Errors
    /// The kernel's error, e.g. when the peer has already disconnected.
    pub fn from_stream(stream: TcpStream) -> std::io::Result<Self> {
        // io_uring waits only on blocking descriptors. The portable backend passes MSG_DONTWAIT, which macOS ignores
        // when it sends.
        stream.set_nonblocking(crate::platform::IS_PORTABLE)?;
        let _ = stream.set_nodelay(true);
        let address = stream.peer_addr()?;
        Ok(Self::new(SocketKind::Real(stream.into()), address))
    }

    /// The peer's address; for a listener, the bound address.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    pub(crate) fn raw_address(&self) -> &SockAddr {
        &self.0.raw_address
    }

    /// Whether both are the same socket.
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// The descriptor.
    ///
    /// # Panics
    /// On a simulated socket: a real backend cannot use it.
    pub(crate) fn descriptor(&self) -> RawFd {
        self.real().as_raw_fd()
    }

    /// The socket of the operating system. It panics like [`Self::descriptor`].
    pub(crate) fn real(&self) -> &socket2::Socket {
        match &self.0.kind {
            SocketKind::Real(socket) => socket,
            SocketKind::Simulated(_) => panic!("simulated socket given to a real backend"),
        }
    }

    /// The simulated end.
    ///
    /// # Panics
    /// On a real socket: the simulator cannot use it.
    pub(crate) fn simulated(&self) -> &SimSocket {
        match &self.0.kind {
            SocketKind::Simulated(socket) => socket,
            SocketKind::Real(fd) => panic!("real socket {} given to the simulator", fd.as_raw_fd()),
        }
    }

    /// Shuts down both directions, which ends all waits on the socket. An error means that it is already closed.
    pub(crate) fn shut_down(&self) {
        let _ = self.real().shutdown(Shutdown::Both);
    }

    /// An error of an operation on this socket.
    pub(crate) fn error(&self, operation: &'static str, errno: i32) -> IoError {
        error(operation, self.0.address, errno)
    }
}

/// An error that names the address in place of a file.
pub(crate) fn error(operation: &'static str, address: SocketAddr, errno: i32) -> IoError {
    IoError { operation, path: PathBuf::from(address.to_string()), errno: errno.max(1) }
}

pub(crate) fn last_errno() -> i32 {
    std::io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO)
}
