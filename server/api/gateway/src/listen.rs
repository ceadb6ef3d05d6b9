//! Listening sockets: one per gateway thread on the same address, so that the kernel spreads connections.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use socket2::{Domain, Protocol, Socket, Type};

/// Connections that wait to be accepted on one socket.
const BACKLOG: i32 = 1024;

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

/// Binds one socket per thread to `address`. With port 0, all share the first one's port.
///
/// # Errors
/// The address cannot be bound, or another process shares its port, which `SO_REUSEPORT` would otherwise hide.
pub(crate) fn listeners(
    address: SocketAddr,
    count: usize,
    handed: &HandedSockets,
) -> io::Result<Vec<TcpListener>> {
    assert!(count > 0, "a gateway without threads");
    if let Some(socket) = handed.get(address) {
        return (0..count).map(|_| socket.try_clone()).collect();
    }
    if address.port() != 0 {
        bound(address, false)?;
    }
    let first = bound(address, true)?;
    let address = first.local_addr()?;
    let mut listeners = vec![first];
    for _ in 1..count {
        listeners.push(bound(address, true)?);
    }
    for listener in &listeners {
        socket2::SockRef::from(listener).listen(BACKLOG)?;
    }
    Ok(listeners)
}

/// A socket that does not share its port.
///
/// # Errors
/// The address cannot be bound.
pub(crate) fn listener(address: SocketAddr, handed: &HandedSockets) -> io::Result<TcpListener> {
    if let Some(socket) = handed.get(address) {
        return socket.try_clone();
    }
    let listener = bound(address, false)?;
    socket2::SockRef::from(&listener).listen(BACKLOG)?;
    Ok(listener)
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

fn bound(address: SocketAddr, shared: bool) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    if shared {
        socket.set_reuse_port(true)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_share_a_port_and_processes_do_not() {
        let nothing = HandedSockets::default();
        let listeners = listeners("127.0.0.1:0".parse().unwrap(), 3, &nothing).unwrap();
        let address = listeners[0].local_addr().unwrap();
        assert!(listeners.iter().all(|listener| listener.local_addr().unwrap() == address));
        let error = super::listeners(address, 1, &nothing).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn an_inherited_socket_is_used_for_its_address() {
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        let handed = HandedSockets::new(vec![socket]).unwrap();
        let other = "127.0.0.1:1".parse().unwrap();
        assert!(handed.has(address) && !handed.has(other));
        assert_eq!((handed.unwanted(&[other, address]), handed.unwanted(&[other])), (None, Some(address)));
        let listeners = listeners(address, 2, &handed).unwrap();
        assert!(listeners.iter().all(|listener| listener.local_addr().unwrap() == address));
        assert_eq!(listener(address, &handed).unwrap().local_addr().unwrap(), address);
    }
}
