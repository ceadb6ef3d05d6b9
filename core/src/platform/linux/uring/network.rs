//! Network operations in the ring.
#![allow(unsafe_code)]

use std::os::fd::{FromRawFd, OwnedFd};

use io_uring::types::Fd;
use io_uring::{opcode, squeue};

use super::{CANCEL, Running, UringIo};
use crate::io::operation::{Completion, Operation, Outcome, Token};
use crate::io::socket::Socket;

/// The SQE of a network operation, from byte `done` on. The slot owns the memory that it points to: the socket has the
/// address, the operation the buffer.
pub(super) fn sqe(operation: &mut Operation, done: usize) -> squeue::Entry {
    let length = |bytes: usize| u32::try_from(bytes).expect("checked at submission");
    match operation {
        Operation::Connect { socket } => {
            let address = socket.raw_address();
            opcode::Connect::new(Fd(socket.descriptor()), address.as_ptr().cast(), address.len()).build()
        }
        Operation::Accept { listener } => {
            let (address, bytes) = (std::ptr::null_mut(), std::ptr::null_mut());
            let accept = opcode::Accept::new(Fd(listener.descriptor()), address, bytes);
            accept.flags(libc::SOCK_CLOEXEC).build()
        }
        Operation::Receive { socket, buffer, range } => {
            let part = &mut buffer[range.clone()];
            opcode::Recv::new(Fd(socket.descriptor()), part.as_mut_ptr(), length(part.len())).build()
        }
        Operation::Send { socket, buffer, range } => {
            let part = &buffer[range.start + done..range.end];
            let send = opcode::Send::new(Fd(socket.descriptor()), part.as_ptr(), length(part.len()));
            // With MSG_WAITALL the kernel sends the rest when there is room again (5.19+).
            send.flags(libc::MSG_NOSIGNAL | libc::MSG_WAITALL).build()
        }
        other => unreachable!("{} is no network operation", other.name()),
    }
}

/// Records the result of a CQE. Returns whether the operation must be submitted again for its rest.
pub(super) fn progress(running: &mut Running, result: i32) -> bool {
    let result = usize::try_from(result).expect("errors were sorted out");
    match &running.operation {
        Operation::Send { range, .. } => {
            running.done += result;
            let is_left = running.done < range.len();
            if is_left && (result == 0 || running.is_cancelled) {
                running.errno = if running.is_cancelled { libc::ECANCELED } else { libc::EPIPE };
            }
            is_left && running.errno == 0
        }
        // The bytes received, or the accepted descriptor.
        _ => {
            running.done = result;
            false
        }
    }
}

/// The completion of a finished network operation.
pub(super) fn complete(running: Running) -> Completion {
    let Running { token, operation, done, errno, .. } = running;
    let name = operation.name();
    let failed = |socket: &Socket| Err(socket.error(name, errno));
    let (result, buffer) = match operation {
        Operation::Receive { socket, buffer, .. } => {
            (if errno == 0 { Ok(Outcome::Bytes(done)) } else { failed(&socket) }, Some(buffer))
        }
        Operation::Send { socket, .. } => {
            (if errno == 0 { Ok(Outcome::Bytes(done)) } else { failed(&socket) }, None)
        }
        Operation::Accept { listener } if errno != 0 => (failed(&listener), None),
        Operation::Accept { .. } => {
            // SAFETY: the kernel just made the descriptor for us; nobody else owns it.
            let fd = unsafe { OwnedFd::from_raw_fd(i32::try_from(done).expect("descriptors are small")) };
            (Socket::accepted(fd).map(Outcome::Accepted), None)
        }
        Operation::Connect { socket } => (if errno == 0 { Ok(Outcome::Done) } else { failed(&socket) }, None),
        other => unreachable!("{} is no network operation", other.name()),
    };
    Completion { token, result, buffer }
}

impl UringIo {
    /// Closes a socket at once. Operations in flight on it complete through the ring.
    pub(super) fn close(&mut self, token: Token, socket: &Socket) {
        socket.shut_down();
        self.cancel(|other| other.is(socket));
        self.finished.push(Completion { token, result: Ok(Outcome::Done), buffer: None });
    }

    /// Cancels all operations on the chosen sockets. The kernel handles SQEs in order, so a cancellation cannot affect
    /// a later operation in the same slot.
    fn cancel(&mut self, chosen: impl Fn(&Socket) -> bool) {
        for slot in 0..self.table.len() {
            let Some(running) = self.table[slot].as_mut() else { continue };
            if !running.is_cancelled && running.operation.socket().is_some_and(&chosen) {
                running.is_cancelled = true;
                let entry = opcode::AsyncCancel::new(slot as u64).build();
                self.push(&entry.user_data(CANCEL));
            }
        }
    }

    /// Ends all network operations before the ring is dropped. They could wait forever.
    pub(super) fn cancel_all(&mut self) {
        for running in self.table.iter().flatten() {
            if let Some(socket) = running.operation.socket() {
                socket.shut_down();
            }
        }
        self.cancel(|_| true);
    }
}
