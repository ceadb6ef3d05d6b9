//! Listening sockets.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use socket2::{Domain, Protocol, Socket, Type};

/// Connections that wait to be accepted on one socket.
const BACKLOG: i32 = 4096;

/// Listening sockets that are opened before the gateway starts: by the broker for port 0, or by a service manager. A
/// service manager keeps them open while no broker runs, so that clients wait instead of being refused.
#[derive(Clone, Debug, Default)]
pub struct HandedSockets(Vec<(SocketAddr, Arc<TcpListener>)>);

impl HandedSockets {
    /// Wraps inherited sockets.
    ///
    /// # Errors
    /// One is not a TCP socket.
    pub fn new(sockets: Vec<TcpListener>) -> io::Result<Self> {
        let named = sockets.into_iter().map(|socket| {
            socket.set_nonblocking(true)?;
            Ok((socket.local_addr()?, Arc::new(socket)))
        });
        named.collect::<io::Result<_>>().map(Self)
    }

    /// Adds a new socket, and returns its actual address.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn bind(&mut self, address: SocketAddr) -> io::Result<SocketAddr> {
        let socket = listener(address, &Self::default())?;
        let address = socket.local_addr()?;
        self.0.push((address, Arc::new(socket)));
        Ok(address)
    }

    /// The address of a socket that matches none of the configured addresses.
    pub fn unwanted(&self, wanted: &[SocketAddr]) -> Option<SocketAddr> {
        let listens = self.0.iter().map(|(address, _)| *address);
        listens.into_iter().find(|address| !wanted.iter().any(|wanted| is_same(*address, *wanted)))
    }

    /// Whether one of them listens at an address.
    pub fn has(&self, address: SocketAddr) -> bool {
        self.get(address).is_some()
    }

    fn get(&self, address: SocketAddr) -> Option<&TcpListener> {
        self.0.iter().find(|(other, _)| is_same(*other, address)).map(|(_, socket)| &**socket)
    }
}

/// An IPv6 wildcard socket also accepts IPv4 clients.
fn is_same(one: SocketAddr, other: SocketAddr) -> bool {
    let are_all = one.ip().is_unspecified() && other.ip().is_unspecified();
    one == other || (are_all && one.port() == other.port())
}

/// An inherited or a new socket.
///
/// # Errors
/// The address cannot be bound.
pub(crate) fn listener(address: SocketAddr, handed: &HandedSockets) -> io::Result<TcpListener> {
    if let Some(socket) = handed.get(address) {
        return socket.try_clone();
    }
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// A socket for `[::1]` with the port of one for `127.0.0.1`, because `localhost` can resolve to either.
pub(crate) fn ipv6_loopback(address: SocketAddr) -> Option<TcpListener> {
    if address.ip() != Ipv4Addr::LOCALHOST {
        return None;
    }
    let address = SocketAddr::from((Ipv6Addr::LOCALHOST, address.port()));
    let socket = listener(address, &HandedSockets::default());
    // Any other error means that the machine has no IPv6.
    if socket.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse) {
        tracing::warn!(
            "another program is using {address}, so clients that connect to localhost may reach it instead"
        );
    }
    socket.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inherited_socket_is_used_for_its_address() {
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        let handed = HandedSockets::new(vec![socket]).unwrap();
        let other = "127.0.0.1:1".parse().unwrap();
        assert!(handed.has(address) && !handed.has(other));
        assert_eq!((handed.unwanted(&[other, address]), handed.unwanted(&[other])), (None, Some(address)));
        assert_eq!(listener(address, &handed).unwrap().local_addr().unwrap(), address);
    }
}
