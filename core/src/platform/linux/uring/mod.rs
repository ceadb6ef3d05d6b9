//! The backend on io_uring: one ring per shard thread.
//!
//! Flags: SINGLE_ISSUER + DEFER_TASKRUN (kernel 6.1+), so that completions are processed only when the shard enters the
//! kernel. Older kernels get COOP_TASKRUN (5.19+) or no flags. `IORING_ENTER_NO_IOWAIT` (6.15+) keeps a sleeping shard
//! out of the machine's iowait.
//!
//! Reads, writes, zero fills and fdatasync run in the ring. Opening, renaming and similar operations are rare and run
//! on a helper thread (`tm-files`): the ring would give them to kernel workers anyway. Durable writes by
//! [`DurableMethod::BlockingThread`] have their own helper (`tm-flush`).
//!
//! Invariant: a slot of the table owns all memory that the kernel may access, until the last completion queue entry
//! (CQE) of its operation.
#![allow(unsafe_code)]

mod network;
mod prepared;
mod setup;
mod sqe;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use io_uring::types::{Fd, SubmitArgs, Timespec};
use io_uring::{EnterFlags, IoUring, opcode, squeue};

use crate::io::blocking::zeros;
use crate::io::buffer::AlignedBuffer;
use crate::io::check::assert_well_formed;
use crate::io::error::{BackendError, IoError};
use crate::io::files::Files;
use crate::io::helper::{Helper, Helpers};
use crate::io::operation::{Completion, Durability, DurableMethod, Operation, Outcome, Token};
use crate::io::real_files::{RealFiles, short_write_errno};
use crate::io::socket::Socket;
use crate::io::waker::Waker;
use crate::io::{Backend, Io, Waited};
pub(crate) use prepared::PreparedRings;
use setup::{Issuer, Ring};

/// Buffers that can be registered with one ring.
const REGISTERED_BUFFERS_MAX: u16 = 256;
/// `user_data` of the read on the eventfd.
const WAKE: u64 = u64::MAX;
/// `user_data` of cancellations, whose own result is ignored.
const CANCEL: u64 = u64::MAX - 1;
/// Added to a slot's number in the `user_data` of a linked or following fdatasync.
const SYNC_PART: u64 = 1 << 32;

/// An operation in the kernel.
struct Running {
    token: Token,
    operation: Operation,
    /// Bytes transferred so far, for reads and sends that complete in parts. For an accept, the new descriptor.
    done: usize,
    /// CQEs that are still to come.
    cqes_left: u8,
    errno: i32,
    is_cancelled: bool,
}

/// One ring and its helpers.
pub struct UringIo {
    ring: IoUring,
    files: Arc<dyn Files>,
    table: Vec<Option<Running>>,
    free: Vec<u32>,
    /// Completions that need no kernel: closed sockets.
    finished: Vec<Completion>,
    waker: Waker,
    wake_counter: Box<u64>,
    wake_armed: bool,
    helpers: Helpers,
    identity: u32,
    buffer_slots: Option<Vec<bool>>,
    no_iowait: bool,
    depth_max: usize,
    deferred: bool,
}

fn failed(operation: &'static str, error: &std::io::Error) -> BackendError {
    BackendError { backend: "uring", operation, errno: error.raw_os_error().unwrap_or(libc::EIO) }
}

/// Opens the io_uring backend for the calling thread.
///
/// # Errors
/// io_uring is absent, denied, too old or over the limit of locked memory.
pub fn open_uring(depth_max: usize) -> Result<Box<dyn Io>, BackendError> {
    Ok(Box::new(UringIo::new(depth_max)?))
}

impl UringIo {
    /// Creates the ring. Call on the thread that will use it.
    ///
    /// # Errors
    /// `ENOSYS`, `EPERM` or `ENOMEM` where io_uring is absent, denied or over the limit of locked memory,
    /// `EINVAL` where it is too old.
    pub fn new(depth_max: usize) -> Result<Self, BackendError> {
        let ring = setup::build(setup::entries_for(depth_max), Issuer::Creator);
        Self::on(ring.map_err(|error| failed("io_uring_setup", &error))?, depth_max)
    }

    /// Builds the backend on a ring that the calling thread may use.
    fn on(Ring { ring, deferred }: Ring, depth_max: usize) -> Result<Self, BackendError> {
        static RINGS: AtomicU32 = AtomicU32::new(0);
        let waker = Waker::new(super::Event::blocking().map_err(|error| failed("eventfd", &error))?);
        let no_iowait = ring.params().is_feature_no_iowait();
        let mut io = Self {
            ring,
            files: Arc::new(RealFiles),
            table: (0..depth_max).map(|_| None).collect(),
            free: (0..u32::try_from(depth_max).expect("bounded above")).rev().collect(),
            finished: Vec::with_capacity(depth_max),
            waker,
            wake_counter: Box::new(0),
            wake_armed: false,
            helpers: Helpers::default(),
            identity: RINGS.fetch_add(1, Ordering::Relaxed),
            buffer_slots: None,
            no_iowait,
            depth_max,
            deferred,
        };
        if io.ring.submitter().register_buffers_sparse(u32::from(REGISTERED_BUFFERS_MAX)).is_ok() {
            io.buffer_slots = Some(vec![false; usize::from(REGISTERED_BUFFERS_MAX)]);
        }
        io.helpers.other = Some(io.helper("tm-files")?);
        Ok(io)
    }

    /// Whether the ring runs with SINGLE_ISSUER and DEFER_TASKRUN.
    pub fn is_deferred(&self) -> bool {
        self.deferred
    }

    /// Whether the sleeping ring is kept out of the machine's iowait.
    pub fn has_no_iowait(&self) -> bool {
        self.no_iowait
    }

    fn helper(&self, name: &str) -> Result<Helper, BackendError> {
        Helper::start(name, Arc::clone(&self.files), self.waker.clone())
            .map_err(|error| failed("start thread", &error))
    }

    fn push(&mut self, entry: &squeue::Entry) {
        // SAFETY: the memory and descriptor named by the entry are owned by the table's slot (or by `self`
        // for the eventfd) until the completion; see `Running`.
        let mut pushed = unsafe { self.ring.submission().push(entry) };
        if pushed.is_err() && self.ring.submitter().submit().is_ok() {
            // Cancellations exceed the two entries per slot (see `new`). After the submission the queue is empty.
            // SAFETY: as above.
            pushed = unsafe { self.ring.submission().push(entry) };
        }
        assert!(pushed.is_ok(), "submission queue overflows though the depth is bounded");
    }

    fn arm_wake(&mut self) {
        let address = std::ptr::from_mut(&mut *self.wake_counter).cast::<u8>();
        let read = opcode::Read::new(Fd(self.waker.descriptor()), address, 8).build().user_data(WAKE);
        self.push(&read);
        self.wake_armed = true;
    }

    /// Handles one CQE. Returns the operation's completion when it was the last one.
    fn handle_cqe(&mut self, user_data: u64, result: i32) -> Option<Completion> {
        let slot = u32::try_from(user_data & (SYNC_PART - 1)).expect("slot numbers are small");
        let is_sync = user_data & SYNC_PART != 0;
        let running = self.table[slot as usize].as_mut().expect("completion of a free slot");
        assert!(running.cqes_left > 0, "more completions than entries");
        running.cqes_left -= 1;
        if result < 0 {
            // Keep the first error: a linked sync is then cancelled, which does not explain the cause.
            if running.errno == 0 || running.errno == libc::ECANCELED {
                running.errno = -result;
            }
        } else if running.operation.socket().is_some() {
            if network::progress(running, result) {
                self.push_sqes(slot);
                return None;
            }
        } else if !is_sync {
            match &running.operation {
                Operation::Write { file, offset, buffer, range, durability } => {
                    if result as usize != range.len() {
                        running.errno =
                            short_write_errno(file, *offset, &buffer[range.clone()], result as usize);
                    } else if *durability == Durability::Durable(DurableMethod::WriteThenSync) {
                        self.push_sync_sqe(slot);
                        return None;
                    }
                }
                Operation::Zero { file, offset, length } if result as usize != *length => {
                    running.errno = short_write_errno(file, *offset, &zeros()[..*length], result as usize);
                }
                Operation::Read { file, length, .. } => {
                    let part = result as usize;
                    running.done += part;
                    let is_end = part == 0 || (file.options().direct && !part.is_multiple_of(512));
                    if !is_end && running.done < *length {
                        self.push_sqes(slot);
                        return None;
                    }
                }
                _ => {}
            }
        }
        let running = self.table[slot as usize].as_ref().expect("still taken");
        if running.cqes_left > 0 { None } else { Some(self.finish(slot)) }
    }

    fn finish(&mut self, slot: u32) -> Completion {
        let running = self.table[slot as usize].take().expect("finished slot is taken");
        self.free.push(slot);
        if running.operation.socket().is_some() {
            return network::complete(running);
        }
        let name = running.operation.name();
        let (path, outcome, buffer) = match running.operation {
            Operation::Write { file, range, .. } => (file, Outcome::Bytes(range.len()), None),
            Operation::Zero { file, length, .. } => (file, Outcome::Bytes(length), None),
            Operation::Read { file, buffer, .. } => (file, Outcome::Bytes(running.done), Some(buffer)),
            Operation::SyncData { file } => (file, Outcome::Done, None),
            other => unreachable!("{} runs on a helper", other.name()),
        };
        let result = if running.errno == 0 {
            Ok(outcome)
        } else {
            Err(IoError::new(name, path.path(), running.errno))
        };
        Completion { token: running.token, result, buffer }
    }

    fn enter(&mut self, want: u32, timeout: Option<Duration>) -> Result<(), BackendError> {
        let to_submit = u32::try_from(self.ring.submission().len()).expect("ring sizes are small");
        let mut flags = EnterFlags::GETEVENTS | EnterFlags::EXT_ARG;
        if self.no_iowait {
            flags |= EnterFlags::NO_IOWAIT;
        }
        let time = timeout.map(Timespec::from);
        let arguments = match &time {
            Some(time) => SubmitArgs::new().timespec(time),
            None => SubmitArgs::new(),
        };
        // SAFETY: EXT_ARG is given with a live getevents argument; every queued entry names memory that its
        // slot owns.
        let entered = unsafe { self.ring.submitter().enter(to_submit, want, flags.bits(), Some(&arguments)) };
        match entered {
            Ok(_) => Ok(()),
            Err(error) => match error.raw_os_error() {
                // The timeout has passed, a signal came, or the completion queue must be emptied first: go on.
                Some(libc::ETIME | libc::EINTR | libc::EBUSY | libc::EAGAIN) => Ok(()),
                _ => Err(failed("io_uring_enter", &error)),
            },
        }
    }

    fn reap(&mut self, completions: &mut Vec<Completion>) -> usize {
        let before = completions.len();
        completions.append(&mut self.finished);
        loop {
            let next = self.ring.completion().next().map(|entry| (entry.user_data(), entry.result()));
            let Some((user_data, result)) = next else { break };
            if user_data == WAKE {
                self.wake_armed = false;
            } else if user_data == CANCEL {
                continue;
            } else if let Some(completion) = self.handle_cqe(user_data, result) {
                completions.push(completion);
            }
        }
        self.helpers.reap(completions);
        completions.len() - before
    }
}

impl Io for UringIo {
    fn backend(&self) -> Backend {
        Backend::Uring
    }

    fn files(&self) -> Arc<dyn Files> {
        Arc::clone(&self.files)
    }

    fn submit(&mut self, token: Token, operation: Operation) -> Result<(), Operation> {
        assert_well_formed(&operation);
        if self.in_flight() >= self.depth_max {
            return Err(operation);
        }
        match &operation {
            Operation::Write { durability: Durability::Durable(DurableMethod::BlockingThread), .. } => {
                if self.helpers.flush.is_none() {
                    match self.helper("tm-flush") {
                        Ok(helper) => self.helpers.flush = Some(helper),
                        Err(_) => return Err(operation),
                    }
                }
                self.helpers.flush.as_mut().expect("just started").submit(token, operation);
            }
            Operation::Write { .. }
            | Operation::Read { .. }
            | Operation::Zero { .. }
            | Operation::SyncData { .. }
            | Operation::Connect { .. }
            | Operation::Accept { .. }
            | Operation::Receive { .. }
            | Operation::Send { .. } => {
                let slot = self.free.pop().expect("fewer in flight than slots");
                let running =
                    Running { token, operation, done: 0, cqes_left: 0, errno: 0, is_cancelled: false };
                assert!(self.table[slot as usize].replace(running).is_none(), "free slot was taken");
                self.push_sqes(slot);
            }
            Operation::Close { socket } => self.close(token, &socket.clone()),
            _ => self.helpers.other.as_mut().expect("started in new").submit(token, operation),
        }
        Ok(())
    }

    fn depth_max(&self) -> usize {
        self.depth_max
    }

    fn in_flight(&self) -> usize {
        self.depth_max - self.free.len() + self.finished.len() + self.helpers.in_flight()
    }

    fn issue(&mut self) -> Result<(), BackendError> {
        if self.ring.submission().is_empty() {
            return Ok(());
        }
        match self.ring.submit() {
            Ok(_) => Ok(()),
            // The entries stay queued for the next call.
            Err(error) if matches!(error.raw_os_error(), Some(libc::EINTR | libc::EBUSY | libc::EAGAIN)) => {
                Ok(())
            }
            Err(error) => Err(failed("io_uring_enter", &error)),
        }
    }

    fn take_finished(&mut self, completions: &mut Vec<Completion>) {
        self.reap(completions);
    }

    fn wait(
        &mut self,
        timeout: Option<Duration>,
        completions: &mut Vec<Completion>,
    ) -> Result<Waited, BackendError> {
        let mut woken = self.waker.take();
        let mut completion_count = self.reap(completions);
        let may_sleep = !woken && completion_count == 0 && timeout != Some(Duration::ZERO);
        if may_sleep && !self.wake_armed {
            self.arm_wake();
        }
        let has_work = self.free.len() < self.depth_max || !self.ring.submission().is_empty();
        if may_sleep || has_work {
            let want = u32::from(may_sleep);
            self.enter(want, if may_sleep { timeout } else { None })?;
            woken |= self.waker.take();
            completion_count += self.reap(completions);
        }
        Ok(Waited { completion_count, woken })
    }

    fn socket(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        Socket::unconnected(address, false)
    }

    fn listen(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        Socket::listening(address, false)
    }

    fn waker(&self) -> Waker {
        self.waker.clone()
    }

    fn register_buffer(&mut self, buffer: &mut AlignedBuffer) -> bool {
        self.add_buffer(buffer)
    }

    fn unregister_buffer(&mut self, buffer: &mut AlignedBuffer) {
        self.remove_buffer(buffer);
    }
}
