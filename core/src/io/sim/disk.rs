//! The state of a simulated disk and the effect of each operation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use super::fault::{Fault, FaultRates};
use super::network::SimNetwork;
use super::sim_io::SimIo;
use super::time::SimTime;
use super::{CRASHED_ERRNO, SECTOR_BYTES};
use crate::io::buffer::WriteBuffer;
use crate::io::{Files, IoError, OpenOptions};
use crate::random::Random;

/// A file's content as programs see it, and as it would be after a power loss. Mappings share `current` until it
/// changes.
#[derive(Debug, Clone, Default)]
pub(super) struct Inode {
    pub(super) current: Arc<Vec<u8>>,
    pub(super) durable: Vec<u8>,
    /// Completed writes that are not flushed, in order.
    pub(super) unsynced: Vec<(usize, Vec<u8>)>,
    /// Byte ranges that the disk cannot read.
    pub(super) unreadable: Vec<std::ops::Range<usize>>,
}

/// A change of a directory that is not yet synced.
#[derive(Debug, Clone)]
pub(super) enum NameChange {
    Link(PathBuf, u64),
    Unlink(PathBuf),
    Rename(PathBuf, PathBuf),
}

impl NameChange {
    pub(super) fn is_in(&self, directory: &Path) -> bool {
        let is_there = |path: &PathBuf| path.parent() == Some(directory);
        match self {
            Self::Link(path, _) | Self::Unlink(path) => is_there(path),
            Self::Rename(from, to) => is_there(from) || is_there(to),
        }
    }
}

/// A write in flight.
pub(super) struct WriteInFlight {
    pub(super) inode: u64,
    pub(super) offset: usize,
    pub(super) buffer: WriteBuffer,
    pub(super) range: std::ops::Range<usize>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) random: Random,
    pub(super) time: SimTime,
    pub(super) index: u64,
    pub(super) crash_at: Option<u64>,
    pub(super) is_crashed: bool,
    pub(super) directories: BTreeSet<PathBuf>,
    pub(super) names: BTreeMap<PathBuf, u64>,
    pub(super) durable_names: BTreeMap<PathBuf, u64>,
    pub(super) name_changes: Vec<NameChange>,
    pub(super) inodes: BTreeMap<u64, Inode>,
    pub(super) next_inode: u64,
    pub(super) writes_in_flight: BTreeMap<u64, WriteInFlight>,
    pub(super) next_sequence: u64,
    pub(super) injected: BTreeMap<u64, Fault>,
    pub(super) rates: FaultRates,
    pub(super) space_bytes: Option<usize>,
    /// Range of an operation's latency.
    pub(super) latency_ns: (u64, u64),
    /// Operations are not counted and meet no faults; see [`SimDisk::inspect`].
    pub(super) is_inspected: bool,
}

/// A simulated disk. Clones share it.
#[derive(Clone)]
pub struct SimDisk(pub(super) Arc<Mutex<State>>);

impl SimDisk {
    /// An empty disk. All its random choices follow from `seed`.
    pub fn new(seed: u64) -> Self {
        Self::with_time(seed, SimTime::new())
    }

    /// As [`SimDisk::new`], on the clock of a larger simulation.
    pub fn with_time(seed: u64, time: SimTime) -> Self {
        Self(Arc::new(Mutex::new(State {
            random: Random::new(seed),
            time,
            next_inode: 1,
            latency_ns: (20_000, 200_000),
            ..State::default()
        })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }

    /// An `Io` on this disk.
    pub fn io(&self, depth_max: usize) -> SimIo {
        SimIo::new(self.clone(), None, depth_max)
    }

    /// An `Io` on this disk and, as `node`, on a network with the same clock.
    pub fn io_on(&self, network: &SimNetwork, node: IpAddr, depth_max: usize) -> SimIo {
        SimIo::new(self.clone(), Some((network.clone(), node)), depth_max)
    }

    /// The same files with blocking calls.
    pub fn files(&self) -> Arc<dyn Files> {
        Arc::new(self.clone())
    }

    /// Index of the next operation.
    pub fn index(&self) -> u64 {
        self.lock().index
    }

    /// The simulated time.
    pub fn now_ns(&self) -> u64 {
        self.lock().time.now_ns()
    }

    /// Sets the range of an operation's latency.
    ///
    /// # Panics
    /// When the longest is not longer than the shortest.
    pub fn set_latency_ns(&self, shortest: u64, longest: u64) {
        assert!(longest > shortest, "latencies from {shortest} to {longest} ns");
        self.lock().latency_ns = (shortest, longest);
    }

    /// Runs `look` from outside the simulation: its operations are not counted and meet no faults.
    pub fn inspect<T>(&self, look: impl FnOnce() -> T) -> T {
        self.lock().is_inspected = true;
        let seen = look();
        self.lock().is_inspected = false;
        seen
    }

    /// Free space, as a filesystem reports it; a very large number without a limit.
    pub fn free_bytes(&self) -> u64 {
        let state = self.lock();
        let used: usize = state.inodes.values().map(|inode| inode.current.len()).sum();
        state.space_bytes.map_or(u64::MAX / 2, |space| space.saturating_sub(used) as u64)
    }

    /// Sum of all file lengths.
    pub fn used_bytes(&self) -> usize {
        self.lock().inodes.values().map(|inode| inode.current.len()).sum()
    }

    /// Crashes instead of executing the operation with this index.
    pub fn crash_at(&self, index: u64) {
        self.lock().crash_at = Some(index);
    }

    /// Whether the crash has happened.
    pub fn is_crashed(&self) -> bool {
        self.lock().is_crashed
    }

    /// Injects a fault into the operation with this index.
    pub fn inject(&self, index: u64, fault: Fault) {
        self.lock().injected.insert(index, fault);
    }

    /// Sets how often random faults happen.
    pub fn set_rates(&self, rates: FaultRates) {
        self.lock().rates = rates;
    }

    /// Limits the total length of all files. Beyond it operations fail with `ENOSPC`.
    pub fn set_space(&self, bytes: Option<usize>) {
        self.lock().space_bytes = bytes;
    }

    /// Flips the bits of `mask` in the byte at `offset` of a file, durably.
    ///
    /// # Panics
    /// When the file is shorter.
    pub fn corrupt(&self, path: &Path, offset: usize, mask: u8) {
        assert!(mask != 0, "a mask that changes nothing");
        let mut state = self.lock();
        let inode = state.names[path];
        let inode = state.inodes.get_mut(&inode).expect("a named inode");
        Arc::make_mut(&mut inode.current)[offset] ^= mask;
        if let Some(byte) = inode.durable.get_mut(offset) {
            *byte ^= mask;
        }
    }

    /// Overwrites a range of a file, durably.
    pub fn overwrite(&self, path: &Path, offset: usize, bytes: &[u8]) {
        let mut state = self.lock();
        let inode = state.names[path];
        let inode = state.inodes.get_mut(&inode).expect("a named inode");
        put(Arc::make_mut(&mut inode.current), offset, bytes);
        put(&mut inode.durable, offset, bytes);
    }

    /// Makes a range of a file unreadable.
    pub fn make_unreadable(&self, path: &Path, range: std::ops::Range<usize>) {
        let mut state = self.lock();
        let inode = state.names[path];
        state.inodes.get_mut(&inode).expect("a named inode").unreadable.push(range);
    }

    /// The content of a file; `None` when it does not exist.
    pub fn content(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.lock();
        state.names.get(path).map(|inode| state.inodes[inode].current.to_vec())
    }

    /// The content of a file after a power loss that loses all unflushed writes.
    pub fn durable_content(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.lock();
        state.names.get(path).map(|inode| state.inodes[inode].durable.clone())
    }

    /// The paths of all files.
    pub fn paths(&self) -> Vec<PathBuf> {
        self.lock().names.keys().cloned().collect()
    }
}

/// Truncates or extends with zeros. `Vec::resize` writes one byte at a time in the development build.
pub(super) fn set_length(content: &mut Vec<u8>, length: usize) {
    content.truncate(length);
    content.extend_from_slice(&vec![0; length - content.len()]);
}

pub(super) fn put(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    set_length(content, content.len().max(offset));
    let (overwriting, appended) = bytes.split_at(bytes.len().min(content.len() - offset));
    content[offset..offset + overwriting.len()].copy_from_slice(overwriting);
    content.extend_from_slice(appended);
}

impl State {
    /// Counts an operation and returns its fault, if it has one. Fails after a crash.
    pub(super) fn step(&mut self, operation: &'static str, path: &Path) -> Result<Option<Fault>, IoError> {
        if self.is_inspected {
            return Ok(None);
        }
        if self.is_crashed || self.crash_at == Some(self.index) {
            self.is_crashed = true;
            return Err(IoError::new(operation, path, CRASHED_ERRNO));
        }
        let index = self.index;
        self.index += 1;
        self.time.advance_to(self.time.now_ns() + 1000);
        if let Some(fault) = self.injected.remove(&index) {
            return Ok(Some(fault));
        }
        let rates = self.rates;
        if rates == FaultRates::default() {
            return Ok(None);
        }
        let is_write = operation.contains("write") || operation == "fdatasync";
        let is_read = matches!(operation, "read" | "map");
        let choices = [
            (is_write, rates.write_error, Fault::Error(libc::EIO)),
            (is_read, rates.read_error, Fault::Error(libc::EIO)),
            (operation.contains("write"), rates.lost, Fault::Lost),
            (operation.contains("write"), rates.misdirected, Fault::Misdirected(8192)),
            (operation.contains("write"), rates.bit_rot, Fault::BitRot),
        ];
        for (applies, rate, fault) in choices {
            if applies && rate > 0 && self.random.happens(rate) {
                return Ok(Some(fault));
            }
        }
        Ok(None)
    }

    /// Counts an operation that no fault affects except for an error.
    pub(super) fn plain_step(&mut self, operation: &'static str, path: &Path) -> Result<(), IoError> {
        match self.step(operation, path)? {
            Some(Fault::Error(errno)) => Err(IoError::new(operation, path, errno)),
            _ => Ok(()),
        }
    }

    pub(super) fn write(
        &mut self,
        operation: &'static str,
        path: &Path,
        inode: u64,
        mut offset: usize,
        bytes: &[u8],
        is_durable: bool,
    ) -> Result<(), IoError> {
        let mut bytes = std::borrow::Cow::Borrowed(bytes);
        match self.step(operation, path)? {
            None => {}
            Some(Fault::Lost) => return Ok(()),
            Some(Fault::Misdirected(by)) => {
                offset = offset.saturating_add_signed(by as isize);
            }
            Some(Fault::BitRot) => {
                let at = self.random.below(bytes.len() as u64) as usize;
                bytes.to_mut()[at] ^= 1 << self.random.below(8);
            }
            Some(Fault::ShortWrite) => {
                let half = bytes.len() / 2 / SECTOR_BYTES * SECTOR_BYTES;
                self.store(inode, offset, &bytes[..half], false);
                return Err(IoError::new(operation, path, libc::EIO));
            }
            Some(Fault::Error(errno)) => {
                for (at, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
                    if self.random.happens(500_000) {
                        self.store(inode, offset + at * SECTOR_BYTES, sector, false);
                    }
                }
                return Err(IoError::new(operation, path, errno));
            }
        }
        self.check_space(operation, path, inode, offset + bytes.len())?;
        self.store(inode, offset, &bytes, is_durable);
        Ok(())
    }

    pub(super) fn store(&mut self, inode: u64, offset: usize, bytes: &[u8], is_durable: bool) {
        let inode = self.inodes.get_mut(&inode).expect("an open file has an inode");
        put(Arc::make_mut(&mut inode.current), offset, bytes);
        if !is_durable {
            inode.unsynced.push((offset, bytes.to_vec()));
            return;
        }
        put(&mut inode.durable, offset, bytes);
        // After a crash, older unflushed writes must not overwrite this one.
        let end = offset + bytes.len();
        for (start, older) in &mut inode.unsynced {
            let from = offset.max(*start);
            let to = end.min(*start + older.len());
            if from < to {
                older[from - *start..to - *start].copy_from_slice(&bytes[from - offset..to - offset]);
            }
        }
    }

    pub(super) fn check_space(
        &self,
        operation: &'static str,
        path: &Path,
        inode: u64,
        length: usize,
    ) -> Result<(), IoError> {
        // A file may keep its length even when a restored file has filled the disk since.
        let grows = length > self.inodes[&inode].current.len();
        let Some(space) = self.space_bytes.filter(|_| grows) else { return Ok(()) };
        let others =
            |(other, content): (&u64, &Inode)| if *other == inode { 0 } else { content.current.len() };
        let used: usize = self.inodes.iter().map(others).sum();
        if used + length > space { Err(IoError::new(operation, path, libc::ENOSPC)) } else { Ok(()) }
    }

    pub(super) fn sync(&mut self, path: &Path, inode: u64) -> Result<(), IoError> {
        match self.step("fdatasync", path)? {
            Some(Fault::Error(errno)) => return Err(IoError::new("fdatasync", path, errno)),
            Some(Fault::Lost) => return Ok(()),
            _ => {}
        }
        let inode = self.inodes.get_mut(&inode).expect("an open file has an inode");
        for (offset, bytes) in std::mem::take(&mut inode.unsynced) {
            put(&mut inode.durable, offset, &bytes);
        }
        set_length(&mut inode.durable, inode.current.len());
        Ok(())
    }

    pub(super) fn open(&mut self, path: &Path, options: OpenOptions) -> Result<u64, IoError> {
        self.plain_step("open", path)?;
        match self.names.get(path) {
            Some(_) if options.exclusive => Err(IoError::new("open", path, libc::EEXIST)),
            Some(inode) => Ok(*inode),
            None if !options.create => Err(IoError::new("open", path, libc::ENOENT)),
            None => {
                let inode = self.next_inode;
                self.next_inode += 1;
                self.inodes.insert(inode, Inode::default());
                self.names.insert(path.to_owned(), inode);
                self.name_changes.push(NameChange::Link(path.to_owned(), inode));
                Ok(inode)
            }
        }
    }
}
