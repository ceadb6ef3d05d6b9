//! The `Io` of a simulated node. The seeds determine the order of completions.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::disk::{SimDisk, WriteInFlight};
use super::files::inode_of;
use super::network::SimNetwork;
use crate::io::blocking::{execute, zeros};
use crate::io::check::assert_well_formed;
use crate::io::{
    Backend, BackendError, Completion, Durability, DurableMethod, Files, Io, IoError, Operation, Outcome,
    Socket, Token, Waited, Waker,
};

struct Pending {
    due_ns: u64,
    sequence: u64,
    token: Token,
    operation: Operation,
}

/// The connection of a `SimIo` to a network.
struct Attachment {
    network: SimNetwork,
    node: IpAddr,
    /// The number of this `SimIo` in the network.
    io: u64,
    in_flight: usize,
}

/// When the next completion of a [`SimIo`] is due. The driver of a simulation reads it.
#[derive(Debug, Clone)]
pub struct DueTime {
    disk_ns: Arc<AtomicU64>,
    network: Option<(SimNetwork, u64)>,
}

impl DueTime {
    /// Simulated nanoseconds; `None` while no operation can complete.
    pub fn get(&self) -> Option<u64> {
        let network = self.network.as_ref().and_then(|(network, io)| network.next_ready(*io));
        self.disk_ns().into_iter().chain(network.map(|(due_ns, _)| due_ns)).min()
    }

    /// The number of this `Io` in the network.
    pub fn network_number(&self) -> Option<u64> {
        self.network.as_ref().map(|(_, io)| *io)
    }

    /// When the next disk operation completes; `None` when none is in flight.
    pub fn disk_ns(&self) -> Option<u64> {
        Some(self.disk_ns.load(Ordering::Relaxed)).filter(|due_ns| *due_ns != u64::MAX)
    }
}

/// The completion-based interface to a simulated disk and, optionally, a simulated network.
pub struct SimIo {
    disk: SimDisk,
    attachment: Option<Attachment>,
    pending: Vec<Pending>,
    due: DueTime,
    waker: Waker,
    depth_max: usize,
}

impl SimIo {
    pub(super) fn new(disk: SimDisk, network: Option<(SimNetwork, IpAddr)>, depth_max: usize) -> Self {
        assert!(depth_max > 0, "a backend needs room for one operation");
        let attachment = network.map(|(network, node)| {
            let io = network.register();
            Attachment { network, node, io, in_flight: 0 }
        });
        let network = attachment.as_ref().map(|attachment| (attachment.network.clone(), attachment.io));
        let due = DueTime { disk_ns: Arc::new(AtomicU64::new(u64::MAX)), network };
        Self { disk, attachment, pending: Vec::new(), due, waker: Waker::simulated(), depth_max }
    }

    /// A handle to the next completion time, which stays valid after a shard has taken this `Io`.
    pub fn due_time(&self) -> DueTime {
        self.due.clone()
    }

    fn note_due(&self) {
        let due_ns = self.pending.iter().map(|pending| pending.due_ns).min();
        self.due.disk_ns.store(due_ns.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    fn complete(&mut self, at: usize) -> Completion {
        let Pending { sequence, token, operation, due_ns } = self.pending.swap_remove(at);
        self.note_due();
        self.disk.lock().time.advance_to(due_ns);
        let (result, buffer) = match operation {
            Operation::Write { file, offset, buffer, range, durability } => {
                let is_durable = match durability {
                    Durability::Volatile => file.options().dsync,
                    Durability::Durable(method) => method != DurableMethod::OpenDsync || file.options().dsync,
                };
                let name = if is_durable { "durable write" } else { "write" };
                let mut state = self.disk.lock();
                let bytes = &buffer[range];
                let result = if state.inodes.contains_key(&inode_of(&file)) {
                    state.write(name, file.path(), inode_of(&file), offset as usize, bytes, is_durable)
                } else {
                    Err(IoError::new(name, file.path(), libc::ESTALE))
                };
                (result.map(|()| Outcome::Bytes(bytes.len())), None)
            }
            operation => execute(&self.disk, operation),
        };
        let mut state = self.disk.lock();
        if !state.is_crashed {
            // After a crash the write stays in flight: any part of it may be stored.
            state.writes_in_flight.remove(&sequence);
        }
        Completion { token, result, buffer }
    }

    fn next_due(&self) -> Option<usize> {
        let key = |at: &usize| (self.pending[*at].due_ns, self.pending[*at].sequence);
        (0..self.pending.len()).min_by_key(key)
    }

    fn next_network(&self) -> Option<(u64, u64)> {
        let attachment = self.attachment.as_ref()?;
        attachment.network.next_ready(attachment.io)
    }

    /// Completes the next operation that is due by `limit_ns`; `false` when there is none.
    fn complete_next(&mut self, limit_ns: u64, completions: &mut Vec<Completion>) -> bool {
        let disk_at = self.next_due();
        let disk_ns = disk_at.map_or(u64::MAX, |at| self.pending[at].due_ns);
        // At equal times the disk operation comes first.
        let completion = match self.run_network(limit_ns.min(disk_ns.saturating_sub(1))) {
            Some(completion) => completion,
            None => match disk_at {
                Some(at) if disk_ns <= limit_ns => self.complete(at),
                _ => return false,
            },
        };
        completions.push(completion);
        true
    }

    /// Executes due network operations until one completes.
    fn run_network(&mut self, limit_ns: u64) -> Option<Completion> {
        loop {
            let (due_ns, id) = self.next_network().filter(|(due_ns, _)| *due_ns <= limit_ns)?;
            self.disk.lock().time.advance_to(due_ns);
            let attachment = self.attachment.as_mut().expect("a network operation was due");
            if let Some(completion) = attachment.network.run(attachment.io, id) {
                attachment.in_flight -= 1;
                return Some(completion);
            }
        }
    }
}

impl Drop for SimIo {
    fn drop(&mut self) {
        if let Some(attachment) = &self.attachment {
            attachment.network.unregister(attachment.io);
        }
    }
}

impl Io for SimIo {
    fn backend(&self) -> Backend {
        Backend::Sim
    }

    fn files(&self) -> Arc<dyn Files> {
        self.disk.files()
    }

    fn submit(&mut self, token: Token, operation: Operation) -> Result<(), Operation> {
        assert_well_formed(&operation);
        if self.in_flight() >= self.depth_max {
            return Err(operation);
        }
        if operation.socket().is_some() {
            let attachment = self.attachment.as_mut().expect("this instance has no network");
            attachment.network.submit(attachment.io, token, operation);
            attachment.in_flight += 1;
            return Ok(());
        }
        let mut state = self.disk.lock();
        let sequence = state.next_sequence;
        state.next_sequence += 1;
        let write = match &operation {
            Operation::Write { file, offset, buffer, range, .. } => Some(WriteInFlight {
                inode: inode_of(file),
                offset: *offset as usize,
                buffer: Arc::clone(buffer),
                range: range.clone(),
            }),
            Operation::Zero { file, offset, length } => {
                let (inode, offset) = (inode_of(file), *offset as usize);
                Some(WriteInFlight { inode, offset, buffer: zeros(), range: 0..*length })
            }
            _ => None,
        };
        if let Some(write) = write {
            state.writes_in_flight.insert(sequence, write);
        }
        let (shortest, longest) = state.latency_ns;
        let latency_ns = shortest + state.random.below(longest - shortest);
        let due_ns = state.time.now_ns() + latency_ns;
        drop(state);
        self.pending.push(Pending { due_ns, sequence, token, operation });
        self.note_due();
        Ok(())
    }

    fn depth_max(&self) -> usize {
        self.depth_max
    }

    fn in_flight(&self) -> usize {
        self.pending.len() + self.attachment.as_ref().map_or(0, |attachment| attachment.in_flight)
    }

    /// Advances the simulated clock instead of sleeping. Fails once the disk has crashed.
    fn wait(
        &mut self,
        timeout: Option<Duration>,
        completions: &mut Vec<Completion>,
    ) -> Result<Waited, BackendError> {
        let failed = |errno| BackendError { backend: "sim", operation: "wait", errno };
        if self.disk.is_crashed() {
            return Err(failed(super::CRASHED_ERRNO));
        }
        let woken = self.waker.take();
        let now_ns = self.disk.now_ns();
        let limit_ns = match timeout {
            _ if woken => now_ns,
            Some(timeout) => now_ns.saturating_add(u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX)),
            None => u64::MAX,
        };
        let mut completion_count = usize::from(self.complete_next(limit_ns, completions));
        if completion_count == 0 {
            if limit_ns == u64::MAX {
                return Err(failed(libc::EDEADLK));
            }
            self.disk.lock().time.advance_to(limit_ns);
            return Ok(Waited { completion_count, woken });
        }
        // With a network, all completions due by now are returned together, as io_uring does. A disk alone returns one
        // each time.
        let now_ns = self.disk.now_ns();
        while self.attachment.is_some()
            && completion_count < self.depth_max
            && !self.disk.is_crashed()
            && self.complete_next(now_ns, completions)
        {
            completion_count += 1;
        }
        Ok(Waited { completion_count, woken })
    }

    fn socket(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        match &self.attachment {
            Some(attachment) => Ok(attachment.network.socket(attachment.node, address)),
            None => Err(IoError::new("socket", Path::new("no network"), libc::ENOSYS)),
        }
    }

    fn listen(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        match &self.attachment {
            Some(attachment) => attachment.network.listen(attachment.node, address),
            None => Err(IoError::new("listen", Path::new("no network"), libc::ENOSYS)),
        }
    }

    fn waker(&self) -> Waker {
        self.waker.clone()
    }
}
