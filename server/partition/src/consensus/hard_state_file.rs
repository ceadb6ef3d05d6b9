//! The hard state on disk: term and vote, the status of the replica, and the commit index as a hint.
//!
//! ```text
//! vote       ┌ side 0 ────────────────┐┌ side 1 ────────────────┐
//! 16 KiB     │ copy 4 KiB │ copy 4 KiB ││ copy 4 KiB │ copy 4 KiB │      version n is on side n mod 2
//! copy       0 magic u64   8 checksum u64 (XXH3 of 16..368)   16 version u64   24 term u64   32 vote u64
//!            40 committed u64   48 settled u64   56 cluster u64   64 partition u64   72 status (280 bytes)
//!            352 and 360 term and index of the last entry that the log may have lost, u64, or zeros
//!            368 checksum u64 (of 376..392, XOR the first one)   376 and 384 generation and base index of the newest
//!            segment with acknowledged entries, u64; zeros up to release 0.5
//!            all little-endian; TMVOTE02 ends at 352; TMVOTE01 ends at 72 and implies a member
//! ```
//!
//! Fault model:
//!
//! - A copy's content fits in one sector. A crash leaves the old or the new one, and the other side is untouched.
//! - A killed process leaves its last write in the page cache, so startup flushes the file before relying on it.
//! - A copy that is neither valid nor empty was corrupted after it was written. If both copies of a side are corrupt,
//!   the newest vote may have been there, and it counts as lost.
//! - A lost or misdirected write of a whole side is not detected.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::ids::{Index, Term};
use tidemill_core::io::{
    AlignedBuffer, Durability, DurableMethod, File, Files, Io, IoError, OpenOptions, Operation, Token,
    WriteBuffer,
};
use tidemill_journal::{Identity, SegmentMark, checksum};
use tidemill_raft::{HardState, HardStateWrite, NodeId, SuspectTail};

use crate::membership::replica_state::{REPLICA_STATUS_BYTES, ReplicaState, ReplicaStatus};
use crate::snapshot::u64_at;

const MAGIC: u64 = u64::from_le_bytes(*b"TMVOTE03");
const MAGIC_V2: u64 = u64::from_le_bytes(*b"TMVOTE02");
const MAGIC_V1: u64 = u64::from_le_bytes(*b"TMVOTE01");
const COPY_BYTES: usize = 4096;
const SIDE_BYTES: usize = 2 * COPY_BYTES;
const FILE_BYTES: usize = 2 * SIDE_BYTES;
const USED_BYTES_V1: usize = 72;
const USED_BYTES_V2: usize = USED_BYTES_V1 + REPLICA_STATUS_BYTES;
const USED_BYTES: usize = USED_BYTES_V2 + 16;
const SEGMENT: std::ops::Range<usize> = USED_BYTES + 8..USED_BYTES + 24;

/// The minimum interval between two routine writes of the hints.
const HINTS_INTERVAL_NS: u64 = 500_000_000;

/// The content of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredState {
    /// Increases with each write.
    pub version: u64,
    /// Term and vote.
    pub state: HardState,
    /// The commit index at the time of the write.
    pub committed: Index,
    /// The index up to which all effects had been released or otherwise handled.
    pub settled: Index,
    /// The replica's membership status.
    pub status: ReplicaStatus,
    /// The entries that the log may have lost at its end. The log no longer shows this once they are overwritten.
    pub suspect_tail: Option<SuspectTail>,
    /// The newest segment of the log. No entry of a later one has been acknowledged.
    pub segment: SegmentMark,
}

/// The progress that the next startup may rely on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitHints {
    /// Entries up to here are committed and durable on this disk.
    pub committed: Index,
    /// The effects of entries up to here have been released.
    pub settled: Index,
}

/// The result of reading the file.
#[expect(clippy::large_enum_variant, reason = "only one exists, at startup")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// There is no file, or a crash interrupted its creation.
    Absent,
    /// The file was never written: the replica has promised nothing.
    Nothing,
    /// The newest vote.
    State(StoredState),
    /// The newest vote may be corrupt.
    Lost,
}

#[expect(clippy::large_enum_variant, reason = "only four exist, at startup")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Copy {
    Empty,
    Valid(StoredState),
    Corrupt,
}

/// The hard state file of one replica. One write is in flight at a time, and a newer state replaces a queued one.
pub struct HardStateFile {
    file: File,
    identity: Identity,
    method: DurableMethod,
    token: Token,
    buffer: WriteBuffer,
    written: StoredState,
    /// The state to write next, and the version of Raft's hard state in it.
    queued: Option<StoredState>,
    raft_version: u64,
    /// Whether only the hints have changed. Unlike the vote, they may be lost in a power failure.
    is_hints_only: bool,
    /// Hints are not refreshed before this, monotonic ns.
    next_hints_ns: u64,
    /// [`Self::track_commit`] does not flush before this, monotonic ns.
    next_flush_ns: u64,
    in_flight: Option<(StoredState, u64)>,
    /// Whether the write in flight survives a power loss once it has completed.
    is_durable: bool,
    durable_committed: Index,
}

fn covers(vote: &StoredState, suspect_tail: SuspectTail) -> bool {
    vote.suspect_tail.is_some_and(|known| known.and(suspect_tail) == known)
}

fn put(bytes: &mut [u8], at: usize, number: u64) {
    bytes[at..at + 8].copy_from_slice(&number.to_le_bytes());
}

fn encode(vote: &StoredState, identity: Identity, copy: &mut [u8]) {
    copy.fill(0);
    put(copy, 0, MAGIC);
    put(copy, 16, vote.version);
    put(copy, 24, vote.state.term.get());
    put(copy, 32, vote.state.vote.get());
    put(copy, 40, vote.committed.get());
    put(copy, 48, vote.settled.get());
    put(copy, 56, identity.cluster);
    put(copy, 64, u64::from(identity.partition));
    vote.status.encode(&mut copy[USED_BYTES_V1..USED_BYTES_V2]);
    if let Some(suspect_tail) = vote.suspect_tail {
        put(copy, USED_BYTES_V2, suspect_tail.last_term.get());
        put(copy, USED_BYTES_V2 + 8, suspect_tail.last_index.get());
    }
    let sum = checksum(&copy[16..USED_BYTES]);
    put(copy, 8, sum);
    put(copy, SEGMENT.start, vote.segment.generation);
    put(copy, SEGMENT.start + 8, vote.segment.base_index);
    let sum = sum ^ checksum(&copy[SEGMENT]);
    put(copy, USED_BYTES, sum);
}

fn decode(copy: &[u8], identity: Identity) -> Copy {
    if copy[..USED_BYTES].iter().all(|byte| *byte == 0) {
        return Copy::Empty;
    }
    let own = u64_at(copy, 56) == identity.cluster && u64_at(copy, 64) == u64::from(identity.partition);
    let used = match u64_at(copy, 0) {
        MAGIC => USED_BYTES,
        MAGIC_V2 => USED_BYTES_V2,
        MAGIC_V1 => USED_BYTES_V1,
        _ => return Copy::Corrupt,
    };
    if u64_at(copy, 8) != checksum(&copy[16..used]) || !own {
        return Copy::Corrupt;
    }
    let status = match used {
        USED_BYTES_V1 => Some(ReplicaStatus::new(ReplicaState::Member, 0)),
        _ => ReplicaStatus::decode(&copy[USED_BYTES_V1..USED_BYTES_V2]),
    };
    let Some(status) = status else { return Copy::Corrupt };
    let segment =
        SegmentMark { generation: u64_at(copy, SEGMENT.start), base_index: u64_at(copy, SEGMENT.start + 8) };
    if segment != SegmentMark::default()
        && u64_at(copy, USED_BYTES) != u64_at(copy, 8) ^ checksum(&copy[SEGMENT])
    {
        return Copy::Corrupt;
    }
    Copy::Valid(StoredState {
        segment,
        version: u64_at(copy, 16),
        state: HardState { term: Term::new(u64_at(copy, 24)), vote: NodeId::new(u64_at(copy, 32)) },
        committed: Index::new(u64_at(copy, 40)),
        settled: Index::new(u64_at(copy, 48)),
        status,
        suspect_tail: (used == USED_BYTES && u64_at(copy, USED_BYTES_V2 + 8) > 0).then(|| SuspectTail {
            last_term: Term::new(u64_at(copy, USED_BYTES_V2)),
            last_index: Index::new(u64_at(copy, USED_BYTES_V2 + 8)),
        }),
    })
}

/// Selects the newest valid state from the four copies.
fn select_newest(copies: &[Copy; 4]) -> Found {
    let is_lost = |side: usize| copies[2 * side..][..2].iter().all(|copy| *copy == Copy::Corrupt);
    let valid = |copy: &Copy| if let Copy::Valid(vote) = copy { Some(*vote) } else { None };
    let newest = copies.iter().filter_map(valid).max_by_key(|vote| vote.version);
    match newest {
        _ if is_lost(0) || is_lost(1) => Found::Lost,
        Some(vote) => Found::State(vote),
        None if copies.contains(&Copy::Corrupt) => Found::Lost,
        None => Found::Nothing,
    }
}

fn read_copies(
    files: &dyn Files,
    file: &File,
    identity: Identity,
) -> Result<(usize, [Copy; 4], Found), IoError> {
    let mut bytes = vec![0; FILE_BYTES];
    let length = files.read_at(file, 0, &mut bytes)?;
    let copies = [0, 1, 2, 3].map(|at| decode(&bytes[at * COPY_BYTES..][..COPY_BYTES], identity));
    let found = match select_newest(&copies) {
        Found::Nothing if length < FILE_BYTES => Found::Absent,
        found => found,
    };
    Ok((length, copies, found))
}

/// Reads the file in a partition's directory without modifying or creating it.
///
/// # Errors
/// The disk failed.
pub fn read_hard_state(files: &dyn Files, directory: &Path, identity: Identity) -> Result<Found, IoError> {
    match files.open(&directory.join("vote"), OpenOptions::default()) {
        Err(error) if error.is_not_found() => Ok(Found::Absent),
        file => read_copies(files, &file?, identity).map(|(_, _, found)| found),
    }
}

impl HardStateFile {
    /// Opens or creates the file in a partition's directory, and reads it. Blocks, so it is for startup only.
    ///
    /// # Errors
    /// The disk failed.
    pub fn open(
        files: &dyn Files,
        directory: &Path,
        identity: Identity,
        method: DurableMethod,
        token: Token,
    ) -> Result<(Self, Found), IoError> {
        files.create_directories(directory)?;
        let dsync = method == DurableMethod::OpenDsync;
        let options = OpenOptions { write: true, create: true, dsync, ..OpenOptions::default() };
        let file = files.open(&directory.join("vote"), options)?;
        let (length, copies, found) = read_copies(files, &file, identity)?;
        if length < FILE_BYTES {
            files.write_at(&file, length as u64, &vec![0; FILE_BYTES - length])?;
        }
        // A killed process may have left the content in the page cache only. It has to be durable before anything
        // relies on it.
        files.sync_data(&file)?;
        if !matches!(found, Found::State(_)) {
            files.sync_directory(directory)?;
        }
        let valid =
            copies.iter().filter_map(|copy| if let Copy::Valid(vote) = copy { Some(*vote) } else { None });
        // Later writes must have a higher version than every valid copy.
        let version = valid.map(|vote| vote.version).max().unwrap_or(0);
        let written = if let Found::State(vote) = found {
            vote
        } else {
            StoredState { version, ..StoredState::default() }
        };
        let buffer = Arc::new(AlignedBuffer::new(SIDE_BYTES));
        let vote_file = Self {
            file,
            identity,
            method,
            token,
            buffer,
            written,
            queued: None,
            raft_version: 0,
            is_hints_only: false,
            next_hints_ns: 0,
            next_flush_ns: 0,
            in_flight: None,
            durable_committed: written.committed,
            is_durable: false,
        };
        Ok((vote_file, found))
    }

    /// Writes the replica's status to both sides, which invalidates all earlier states. Blocks, so it is for startup
    /// only.
    ///
    /// # Errors
    /// The disk failed.
    pub fn establish(&mut self, files: &dyn Files, status: ReplicaStatus) -> Result<(), IoError> {
        self.replace(files, StoredState { status, ..self.written })
    }

    /// Like [`Self::establish`], but replaces the entire content.
    ///
    /// # Errors
    /// The disk failed.
    pub fn replace(&mut self, files: &dyn Files, vote: StoredState) -> Result<(), IoError> {
        assert!(self.is_idle(), "no other write may be pending");
        self.durable_committed = vote.committed;
        for _ in 0..2 {
            // Skip one version, because a corrupt copy may have it.
            let version = self.written.version + 2;
            let vote = StoredState { version, ..vote };
            let mut side = vec![0; SIDE_BYTES];
            side.as_chunks_mut::<COPY_BYTES>()
                .0
                .iter_mut()
                .for_each(|copy| encode(&vote, self.identity, copy));
            files.write_at(&self.file, (version % 2) * SIDE_BYTES as u64, &side)?;
            files.sync_data(&self.file)?;
            self.written = StoredState { version: version - 1, ..vote };
        }
        self.written.version += 1;
        Ok(())
    }

    /// Queues a write of the replica's status.
    pub fn write_status(&mut self, status: ReplicaStatus) {
        self.queued = Some(StoredState { status, ..self.latest() });
        self.is_hints_only = false;
    }

    /// Queues a write of the newest segment, if that has changed. Returns the one on the disk.
    pub fn note_segment(&mut self, segment: SegmentMark) -> SegmentMark {
        if self.written.segment != segment && self.latest().segment != segment {
            self.queued = Some(StoredState { segment, ..self.latest() });
            self.is_hints_only = false;
        }
        self.written.segment
    }

    /// Queues a write of the suspect tail, unless the latest state already covers it.
    pub fn note_suspect_tail(&mut self, suspect_tail: SuspectTail) {
        if !covers(&self.latest(), suspect_tail) {
            self.queued = Some(StoredState { suspect_tail: Some(suspect_tail), ..self.latest() });
            self.is_hints_only = false;
        }
    }

    /// Whether the disk holds a suspect tail that covers this one.
    pub fn has_stored_suspect_tail(&self, suspect_tail: SuspectTail) -> bool {
        covers(&self.written, suspect_tail)
    }

    /// Queues the removal of the suspect tail, once the lost entries are recovered or no replica has them.
    pub fn clear_suspect_tail(&mut self) {
        self.is_hints_only |= self.queued.is_none();
        self.queued = Some(StoredState { suspect_tail: None, ..self.latest() });
    }

    /// The replica's status on disk.
    pub fn status(&self) -> ReplicaStatus {
        self.written.status
    }

    /// The commit index in the file. A power loss may lower it to [`Self::durable_committed`].
    pub fn committed(&self) -> Index {
        self.written.committed
    }

    /// The term on disk.
    pub fn term(&self) -> Term {
        self.written.state.term
    }

    /// The state that the disk will have after all pending writes.
    pub fn latest(&self) -> StoredState {
        let in_flight = self.in_flight.map(|(vote, _)| vote);
        self.queued.or(in_flight).unwrap_or(self.written)
    }

    /// The file's version after all pending writes, and its current version.
    pub fn requested_and_written(&self) -> (u64, u64) {
        let coming = u64::from(self.queued.is_some()) + u64::from(self.in_flight.is_some());
        (self.written.version + coming, self.written.version)
    }

    /// Whether no write is queued or in flight.
    pub fn is_idle(&self) -> bool {
        self.queued.is_none() && self.in_flight.is_none()
    }

    /// Whether a completion belongs to this file.
    pub fn owns(&self, token: Token) -> bool {
        token == self.token
    }

    /// Queues a write of Raft's hard state and the current hints.
    pub fn write(&mut self, write: HardStateWrite, hints: CommitHints) {
        let CommitHints { committed, settled } = hints;
        assert!(write.version >= self.raft_version, "hard state versions never decrease");
        self.queued = Some(StoredState { state: write.state, committed, settled, ..self.latest() });
        self.raft_version = write.version;
        self.is_hints_only = false;
    }

    /// Queues a write of changed hints at a limited rate. Urgent hints are written immediately and durably.
    pub fn refresh_hints(&mut self, hints: CommitHints, is_urgent: bool, now_ns: u64) {
        let known = self.latest();
        let has_advanced = hints.committed > known.committed || hints.settled > known.settled;
        if is_urgent || has_advanced && now_ns >= self.next_hints_ns {
            self.next_hints_ns = now_ns + HINTS_INTERVAL_NS;
            self.write_hints(hints, is_urgent);
        }
    }

    /// When [`Self::refresh_hints`] can write this commit index, monotonic ns; `None` if it is written already.
    pub fn next_hints_ns(&self, committed: u64) -> Option<u64> {
        let known = self.queued.as_ref().or(self.in_flight.as_ref().map(|(vote, _)| vote));
        (committed > known.unwrap_or(&self.written).committed.get()).then_some(self.next_hints_ns)
    }

    /// Queues a write of a new commit index at once, and flushes it at a limited rate.
    pub fn track_commit(&mut self, hints: CommitHints, now_ns: u64) {
        let flushes = hints.committed > self.durable_committed && now_ns >= self.next_flush_ns;
        if flushes {
            self.next_flush_ns = now_ns + HINTS_INTERVAL_NS;
        }
        if flushes || hints.committed > self.latest().committed {
            self.write_hints(hints, flushes);
        }
    }

    /// Queues a write of the hints. Unless `durable` is set, they may be lost in a power failure.
    pub fn write_hints(&mut self, hints: CommitHints, durable: bool) {
        let CommitHints { committed, settled } = hints;
        self.is_hints_only = !durable && (self.queued.is_none() || self.is_hints_only);
        self.queued = Some(StoredState { committed, settled, ..self.latest() });
    }

    /// Submits the queued write, unless another one is in flight.
    pub fn submit(&mut self, io: &mut dyn Io) {
        if self.in_flight.is_some() || io.in_flight() >= io.depth_max() {
            return;
        }
        let Some(queued) = self.queued.take() else { return };
        let vote = StoredState { version: self.written.version + 1, ..queued };
        if Arc::get_mut(&mut self.buffer).is_none() {
            self.buffer = Arc::new(AlignedBuffer::new(SIDE_BYTES));
        }
        let memory = Arc::get_mut(&mut self.buffer).expect("the buffer is not shared");
        memory.as_chunks_mut::<COPY_BYTES>().0.iter_mut().for_each(|copy| encode(&vote, self.identity, copy));
        let hints_only = std::mem::take(&mut self.is_hints_only);
        self.is_durable = !hints_only;
        let durability = if hints_only { Durability::Volatile } else { Durability::Durable(self.method) };
        let operation = Operation::Write {
            file: self.file.clone(),
            offset: (vote.version % 2) * SIDE_BYTES as u64,
            buffer: Arc::clone(&self.buffer),
            range: 0..SIDE_BYTES,
            durability,
        };
        assert!(io.submit(self.token, operation).is_ok(), "the queue depth was checked above");
        self.in_flight = Some((vote, self.raft_version));
    }

    /// Handles a successful write. Returns the version of Raft's hard state that is now durable.
    pub fn on_written(&mut self) -> u64 {
        let (vote, number) = self.in_flight.take().expect("a write was in flight");
        assert!(vote.version == self.written.version + 1, "writes are sequential");
        self.written = vote;
        if self.is_durable {
            self.durable_committed = vote.committed;
        }
        number
    }

    /// The commit index on the disk that also survives a power loss.
    pub fn durable_committed(&self) -> Index {
        self.durable_committed
    }
}

#[cfg(test)]
mod tests;
