//! Sockets of the portable backend: nonblocking calls on sockets that poll reports as ready.
//!
//! All calls run on the shard thread. The backend also sleeps in this poll, so the first watched descriptor is the
//! waker's event.
#![allow(unsafe_code)]

use std::collections::VecDeque;
use std::os::fd::RawFd;
use std::time::Duration;

use super::error::BackendError;
use super::operation::{Completion, Operation, Outcome, Token};
use super::socket::{Socket, last_errno};

struct Pending {
    token: Token,
    operation: Operation,
    /// Bytes sent so far; for a connect, 1 once it has begun.
    done: usize,
    /// A call may succeed: the operation is new, or poll has reported its socket.
    is_ready: bool,
}

/// Network operations in flight.
pub(super) struct PortableNetwork {
    event: RawFd,
    pending: Vec<Pending>,
    finished: VecDeque<Completion>,
    watched: Vec<libc::pollfd>,
}

/// The result of a nonblocking call.
enum Attempt {
    WouldBlock,
    Done(Outcome),
    Failed(i32),
}

impl PortableNetwork {
    pub(super) fn new(event: RawFd, depth_max: usize) -> Self {
        Self {
            event,
            pending: Vec::with_capacity(depth_max),
            finished: VecDeque::with_capacity(depth_max),
            watched: Vec::with_capacity(depth_max + 1),
        }
    }

    pub(super) fn submit(&mut self, token: Token, operation: Operation) {
        if let Operation::Close { socket } = &operation {
            socket.shut_down();
            self.cancel(socket);
            self.finished.push_back(Completion { token, result: Ok(Outcome::Done), buffer: None });
            return;
        }
        self.pending.push(Pending { token, operation, done: 0, is_ready: true });
    }

    pub(super) fn in_flight(&self) -> usize {
        self.pending.len() + self.finished.len()
    }

    /// Completes all operations of a socket with `ECANCELED`.
    fn cancel(&mut self, socket: &Socket) {
        let mut at = 0;
        while at < self.pending.len() {
            if self.pending[at].operation.socket().is_some_and(|other| other.is(socket)) {
                let pending = self.pending.swap_remove(at);
                self.finished.push_back(finish(pending, Attempt::Failed(libc::ECANCELED)));
            } else {
                at += 1;
            }
        }
    }

    pub(super) fn reap(&mut self, completions: &mut Vec<Completion>) -> usize {
        let mut at = 0;
        while at < self.pending.len() {
            let pending = &mut self.pending[at];
            if !std::mem::take(&mut pending.is_ready) {
                at += 1;
                continue;
            }
            match attempt(&mut pending.operation, &mut pending.done) {
                Attempt::WouldBlock => at += 1,
                result => {
                    let pending = self.pending.swap_remove(at);
                    self.finished.push_back(finish(pending, result));
                }
            }
        }
        let count = self.finished.len();
        completions.extend(self.finished.drain(..));
        count
    }

    /// Sleeps until a socket is ready, the event is written or the time is over. Returns whether the event was
    /// written.
    pub(super) fn poll(&mut self, timeout: Option<Duration>) -> Result<bool, BackendError> {
        let watch = |fd, events| libc::pollfd { fd, events, revents: 0 };
        self.watched.clear();
        self.watched.push(watch(self.event, libc::POLLIN));
        for pending in &self.pending {
            let events = match &pending.operation {
                Operation::Connect { .. } | Operation::Send { .. } => libc::POLLOUT,
                _ => libc::POLLIN,
            };
            let socket = pending.operation.socket().expect("only network operations wait here");
            self.watched.push(watch(socket.descriptor(), events));
        }
        // New operations must be attempted first, and without pending operations there is nothing to poll.
        let is_new = self.pending.iter().any(|pending| pending.is_ready) || !self.finished.is_empty();
        let timeout = if is_new { Some(Duration::ZERO) } else { timeout };
        if timeout == Some(Duration::ZERO) && self.pending.is_empty() {
            return Ok(false);
        }
        if let Err(error) = crate::platform::poll(&mut self.watched, timeout) {
            let errno = error.raw_os_error().unwrap_or(libc::EIO);
            let failed = BackendError { backend: "portable", operation: "poll", errno };
            return if errno == libc::EINTR { Ok(false) } else { Err(failed) };
        }
        for (pending, watched) in self.pending.iter_mut().zip(&self.watched[1..]) {
            pending.is_ready |= watched.revents != 0;
        }
        // With a zero timeout the event is not drained: it must still end the caller's next sleep.
        Ok(self.watched[0].revents != 0)
    }
}

/// Makes one nonblocking call.
fn attempt(operation: &mut Operation, done: &mut usize) -> Attempt {
    let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
    let result = match operation {
        Operation::Receive { socket, buffer, range } => {
            let part = &mut buffer[range.clone()];
            // SAFETY: writes into a live, exclusive slice.
            unsafe { libc::recv(socket.descriptor(), part.as_mut_ptr().cast(), part.len(), flags) }
        }
        Operation::Send { socket, buffer, range } => {
            let part = &buffer[range.start + *done..range.end];
            // SAFETY: reads from a live slice.
            let sent = unsafe { libc::send(socket.descriptor(), part.as_ptr().cast(), part.len(), flags) };
            if sent > 0 {
                *done += sent as usize;
                return if *done == range.len() {
                    Attempt::Done(Outcome::Bytes(*done))
                } else {
                    Attempt::WouldBlock
                };
            }
            sent
        }
        Operation::Accept { listener } => {
            return match listener.real().accept().map(|(socket, _)| Socket::accepted(socket.into())) {
                Ok(Ok(socket)) => Attempt::Done(Outcome::Accepted(socket)),
                Ok(Err(error)) => Attempt::Failed(error.errno),
                Err(error) => failure(error.raw_os_error().unwrap_or(libc::EIO)),
            };
        }
        Operation::Connect { socket } => return connect(socket, done),
        other => unreachable!("{} is no network operation", other.name()),
    };
    if result >= 0 {
        return Attempt::Done(Outcome::Bytes(result as usize));
    }
    failure(last_errno())
}

fn failure(errno: i32) -> Attempt {
    match errno {
        libc::EAGAIN | libc::EINTR => Attempt::WouldBlock,
        errno => Attempt::Failed(errno),
    }
}

fn connect(socket: &Socket, begun: &mut usize) -> Attempt {
    let error = match std::mem::replace(begun, 1) {
        0 => socket.real().connect(socket.raw_address()).err(),
        _ => socket.real().take_error().unwrap_or_else(Some),
    };
    match error.map(|error| error.raw_os_error().unwrap_or(libc::EIO)) {
        None => Attempt::Done(Outcome::Done),
        Some(libc::EINPROGRESS | libc::EINTR) => Attempt::WouldBlock,
        Some(errno) => Attempt::Failed(errno),
    }
}

fn finish(pending: Pending, attempt: Attempt) -> Completion {
    let Pending { token, operation, .. } = pending;
    let result = match attempt {
        Attempt::Done(outcome) => Ok(outcome),
        Attempt::Failed(errno) => {
            let socket = operation.socket().expect("only network operations wait here");
            Err(socket.error(operation.name(), errno))
        }
        Attempt::WouldBlock => unreachable!("the operation is still pending"),
    };
    let buffer = match operation {
        Operation::Receive { buffer, .. } => Some(buffer),
        _ => None,
    };
    Completion { token, result, buffer }
}
