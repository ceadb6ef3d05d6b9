//! The hard state on disk: term and vote, the status of the replica, and the commit index as a hint.
//!
//! ```text
//! vote       ┌ side 0 ────────────────┐┌ side 1 ────────────────┐
//! 16 KiB     │ copy 4 KiB │ copy 4 KiB ││ copy 4 KiB │ copy 4 KiB │      version n lies on side n mod 2
//! copy       0 magic u64   8 checksum u64 (XXH3 of 16..368)   16 version u64   24 term u64   32 vote u64
//!            40 committed u64   48 settled u64   56 cluster u64   64 partition u64   72 status (280 bytes)
//!            352 and 360 term and index of the last entry that the log may have lost, u64, or zeros
//!            all little-endian; one with the magic TMVOTE02 ends at 352; with TMVOTE01 at 72, and is that of a member
//! ```
//!
//! Fault model:
//!
//! - A copy lies within one sector. After a crash it is the old or the new one, and the other side is untouched.
//! - A killed process leaves its last write in the page cache. So a start flushes what it finds before it relies on it.
//! - A copy that is neither whole nor empty was damaged later. When both copies of a side are damaged, the newest vote
//!   may have been there, and counts as lost.
//! - A lost or misdirected write of a whole side is not detected.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::ids::{Index, Term};
use tidemill_core::io::{
    AlignedBuffer, Durability, DurableMethod, File, Files, Io, IoError, OpenOptions, Operation, Token,
    WriteBuffer,
};
use tidemill_journal::{Identity, checksum};
use tidemill_raft::{HardState, HardStateWrite, NodeId, SuspectTail};

use crate::membership::replica_state::{REPLICA_STATUS_BYTES, ReplicaState, ReplicaStatus};

const MAGIC: u64 = u64::from_le_bytes(*b"TMVOTE03");
const MAGIC_SECOND: u64 = u64::from_le_bytes(*b"TMVOTE02");
const MAGIC_FIRST: u64 = u64::from_le_bytes(*b"TMVOTE01");
const COPY_BYTES: usize = 4096;
const SIDE_BYTES: usize = 2 * COPY_BYTES;
const FILE_BYTES: usize = 2 * SIDE_BYTES;
const USED_BYTES_FIRST: usize = 72;
const USED_BYTES_SECOND: usize = USED_BYTES_FIRST + REPLICA_STATUS_BYTES;
const USED_BYTES: usize = USED_BYTES_SECOND + 16;

/// Time between two writes of the hints.
const HINTS_INTERVAL_NS: u64 = 500_000_000;

/// The content of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredState {
    /// Counts the writes.
    pub version: u64,
    /// Term and vote.
    pub state: HardState,
    /// What was known to be committed at the time of the write.
    pub committed: Index,
    /// All effects of entries up to here had left, or were taken care of.
    pub settled: Index,
    /// What the replica is to its group.
    pub status: ReplicaStatus,
    /// What the log may have lost at its end. Once other entries take the place, the log itself no longer shows it.
    pub suspect_tail: Option<SuspectTail>,
}

/// What the next start may rely on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitHints {
    /// Entries up to here are committed and durable on this disk.
    pub committed: Index,
    /// Effects of entries up to here have left.
    pub settled: Index,
}

/// What a start finds.
#[expect(clippy::large_enum_variant, reason = "one exists, at the start")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// There is no file, or a crash interrupted its creation.
    Absent,
    /// The file was never written: the replica has promised nothing.
    Nothing,
    /// The newest vote.
    State(StoredState),
    /// The newest vote may be damaged.
    Lost,
}

#[expect(clippy::large_enum_variant, reason = "four exist, at the start")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Copy {
    Empty,
    Whole(StoredState),
    Damaged,
}

/// The file of one replica. One write is under way at a time. A later state replaces one that waits.
pub struct HardStateFile {
    file: File,
    identity: Identity,
    method: DurableMethod,
    token: Token,
    buffer: WriteBuffer,
    written: StoredState,
    /// What is to be written next, with consensus's number for it.
    wanted: Option<StoredState>,
    wanted_number: u64,
    /// Only hints have changed: a power loss may take them, but not the vote.
    wants_hints_only: bool,
    /// Hints are not refreshed before this, monotonic ns.
    next_hints_ns: u64,
    under_way: Option<(StoredState, u64)>,
    /// Whether the write under way survives a power loss once it is done.
    is_durable: bool,
    durable_committed: Index,
}

fn covers(vote: &StoredState, suspect_tail: SuspectTail) -> bool {
    vote.suspect_tail.is_some_and(|known| known.and(suspect_tail) == known)
}

fn put(bytes: &mut [u8], at: usize, number: u64) {
    bytes[at..at + 8].copy_from_slice(&number.to_le_bytes());
}

fn get(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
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
    vote.status.encode(&mut copy[USED_BYTES_FIRST..USED_BYTES_SECOND]);
    if let Some(suspect_tail) = vote.suspect_tail {
        put(copy, USED_BYTES_SECOND, suspect_tail.last_term.get());
        put(copy, USED_BYTES_SECOND + 8, suspect_tail.last_index.get());
    }
    let sum = checksum(&copy[16..USED_BYTES]);
    put(copy, 8, sum);
}

fn decode(copy: &[u8], identity: Identity) -> Copy {
    if copy[..USED_BYTES].iter().all(|byte| *byte == 0) {
        return Copy::Empty;
    }
    let own = get(copy, 56) == identity.cluster && get(copy, 64) == u64::from(identity.partition);
    let used = match get(copy, 0) {
        MAGIC => USED_BYTES,
        MAGIC_SECOND => USED_BYTES_SECOND,
        MAGIC_FIRST => USED_BYTES_FIRST,
        _ => return Copy::Damaged,
    };
    if get(copy, 8) != checksum(&copy[16..used]) || !own {
        return Copy::Damaged;
    }
    let status = match used {
        USED_BYTES_FIRST => Some(ReplicaStatus::new(ReplicaState::Member, 0)),
        _ => ReplicaStatus::decode(&copy[USED_BYTES_FIRST..USED_BYTES_SECOND]),
    };
    let Some(status) = status else { return Copy::Damaged };
    Copy::Whole(StoredState {
        version: get(copy, 16),
        state: HardState { term: Term::new(get(copy, 24)), vote: NodeId::new(get(copy, 32)) },
        committed: Index::new(get(copy, 40)),
        settled: Index::new(get(copy, 48)),
        status,
        suspect_tail: (used == USED_BYTES && get(copy, USED_BYTES_SECOND + 8) > 0).then(|| SuspectTail {
            last_term: Term::new(get(copy, USED_BYTES_SECOND)),
            last_index: Index::new(get(copy, USED_BYTES_SECOND + 8)),
        }),
    })
}

/// The newest vote in four copies.
fn judge(copies: &[Copy; 4]) -> Found {
    let is_lost = |side: usize| copies[2 * side..][..2].iter().all(|copy| *copy == Copy::Damaged);
    let whole = |copy: &Copy| if let Copy::Whole(vote) = copy { Some(*vote) } else { None };
    let newest = copies.iter().filter_map(whole).max_by_key(|vote| vote.version);
    match newest {
        _ if is_lost(0) || is_lost(1) => Found::Lost,
        Some(vote) => Found::State(vote),
        None if copies.contains(&Copy::Damaged) => Found::Lost,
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
    let found = match judge(&copies) {
        Found::Nothing if length < FILE_BYTES => Found::Absent,
        found => found,
    };
    Ok((length, copies, found))
}

/// The content of the file in a partition's directory, if there is one. Changes nothing.
///
/// # Errors
/// The disk failed.
pub fn read_vote(files: &dyn Files, directory: &Path, identity: Identity) -> Result<Found, IoError> {
    match files.open(&directory.join("vote"), OpenOptions::default()) {
        Err(error) if error.is_not_found() => Ok(Found::Absent),
        file => read_copies(files, &file?, identity).map(|(_, _, found)| found),
    }
}

impl HardStateFile {
    /// Opens the file in a partition's directory, makes it when absent, and reads it. Blocking: for the start.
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
        let whole =
            copies.iter().filter_map(|copy| if let Copy::Whole(vote) = copy { Some(*vote) } else { None });
        // A version above all that the file has ever held, even in damaged copies.
        let version = whole.map(|vote| vote.version).max().unwrap_or(0);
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
            wanted: None,
            wanted_number: 0,
            wants_hints_only: false,
            next_hints_ns: 0,
            under_way: None,
            durable_committed: written.committed,
            is_durable: false,
        };
        Ok((vote_file, found))
    }

    /// Writes the status of the replica at its start, on both sides, so that no earlier state counts any more.
    /// Blocking: for the start.
    ///
    /// # Errors
    /// The disk failed.
    pub fn establish(&mut self, files: &dyn Files, status: ReplicaStatus) -> Result<(), IoError> {
        self.replace(files, StoredState { status, ..self.written })
    }

    /// The same for the whole content.
    ///
    /// # Errors
    /// The disk failed.
    pub fn replace(&mut self, files: &dyn Files, vote: StoredState) -> Result<(), IoError> {
        assert!(self.is_idle(), "before anything else is written");
        self.durable_committed = vote.committed;
        for _ in 0..2 {
            // One version is skipped: it may be that of a damaged copy.
            let version = self.written.version + 2;
            let vote = StoredState { version, ..vote };
            let mut side = vec![0; SIDE_BYTES];
            side.chunks_exact_mut(COPY_BYTES).for_each(|copy| encode(&vote, self.identity, copy));
            files.write_at(&self.file, (version % 2) * SIDE_BYTES as u64, &side)?;
            files.sync_data(&self.file)?;
            self.written = StoredState { version: version - 1, ..vote };
        }
        self.written.version += 1;
        Ok(())
    }

    /// Has the status of the replica written. The rest stays as it is.
    pub fn write_status(&mut self, status: ReplicaStatus) {
        self.wanted = Some(StoredState { status, ..self.latest() });
        self.wants_hints_only = false;
    }

    /// Stores what the log may have lost. Blocking: for the start, before other entries come.
    ///
    /// # Errors
    /// The disk failed.
    pub fn store_suspect_tail(
        &mut self,
        files: &dyn Files,
        suspect_tail: SuspectTail,
    ) -> Result<(), IoError> {
        self.replace(files, StoredState { suspect_tail: Some(suspect_tail), ..self.written })
    }

    /// The same while the replica runs, unless that much is known already.
    pub fn note_suspect_tail(&mut self, suspect_tail: SuspectTail) {
        if !covers(&self.latest(), suspect_tail) {
            self.wanted = Some(StoredState { suspect_tail: Some(suspect_tail), ..self.latest() });
            self.wants_hints_only = false;
        }
    }

    /// Whether the disk holds a suspect tail that covers this one.
    pub fn has_noted(&self, suspect_tail: SuspectTail) -> bool {
        covers(&self.written, suspect_tail)
    }

    /// The lost entries are back, or no replica has them. The next write removes the suspect tail.
    pub fn clear_suspect_tail(&mut self) {
        self.wants_hints_only |= self.wanted.is_none();
        self.wanted = Some(StoredState { suspect_tail: None, ..self.latest() });
    }

    /// The status of the replica as the disk has it.
    pub fn status(&self) -> ReplicaStatus {
        self.written.status
    }

    /// The term that the disk has.
    pub fn term(&self) -> Term {
        self.written.state.term
    }

    /// The state that the disk has, or will have after the writes that are requested.
    pub fn latest(&self) -> StoredState {
        let under_way = self.under_way.map(|(vote, _)| vote);
        self.wanted.or(under_way).unwrap_or(self.written)
    }

    /// The version that the file will have after the writes that are requested, and the one that it has.
    pub fn wanted_and_written(&self) -> (u64, u64) {
        let coming = u64::from(self.wanted.is_some()) + u64::from(self.under_way.is_some());
        (self.written.version + coming, self.written.version)
    }

    /// Whether nothing waits or is under way.
    pub fn is_idle(&self) -> bool {
        self.wanted.is_none() && self.under_way.is_none()
    }

    /// Whether a completion belongs to this file.
    pub fn owns(&self, token: Token) -> bool {
        token == self.token
    }

    /// Has a hard state written, with the current hints.
    pub fn write(&mut self, write: HardStateWrite, hints: CommitHints) {
        let CommitHints { committed, settled } = hints;
        assert!(write.version >= self.wanted_number, "states come in order");
        self.wanted = Some(StoredState { state: write.state, committed, settled, ..self.latest() });
        self.wanted_number = write.version;
        self.wants_hints_only = false;
    }

    /// Has the hints written at intervals when they have changed. Urgent ones are written at once and durably.
    pub fn refresh_hints(&mut self, hints: CommitHints, is_urgent: bool, now_ns: u64) {
        let known = self.latest();
        let is_news = hints.committed > known.committed || hints.settled > known.settled;
        if is_urgent || is_news && now_ns >= self.next_hints_ns {
            self.next_hints_ns = now_ns + HINTS_INTERVAL_NS;
            self.write_hints(hints, is_urgent);
        }
    }

    /// Has the hints written, with the hard state as it is. If they are not `durable`, a power loss may take them.
    pub fn write_hints(&mut self, hints: CommitHints, durable: bool) {
        let CommitHints { committed, settled } = hints;
        self.wants_hints_only = !durable && (self.wanted.is_none() || self.wants_hints_only);
        self.wanted = Some(StoredState { committed, settled, ..self.latest() });
    }

    /// Starts the write that is wanted.
    pub fn submit(&mut self, io: &mut dyn Io) {
        if self.under_way.is_some() || io.in_flight() >= io.depth_max() {
            return;
        }
        let Some(wanted) = self.wanted.take() else { return };
        let vote = StoredState { version: self.written.version + 1, ..wanted };
        if Arc::get_mut(&mut self.buffer).is_none() {
            self.buffer = Arc::new(AlignedBuffer::new(SIDE_BYTES));
        }
        let memory = Arc::get_mut(&mut self.buffer).expect("just made sure");
        memory.chunks_exact_mut(COPY_BYTES).for_each(|copy| encode(&vote, self.identity, copy));
        let hints_only = std::mem::take(&mut self.wants_hints_only);
        self.is_durable = !hints_only;
        let durability = if hints_only { Durability::Volatile } else { Durability::Durable(self.method) };
        let operation = Operation::Write {
            file: self.file.clone(),
            offset: (vote.version % 2) * SIDE_BYTES as u64,
            buffer: Arc::clone(&self.buffer),
            range: 0..SIDE_BYTES,
            durability,
        };
        assert!(io.submit(self.token, operation).is_ok(), "room was checked above");
        self.under_way = Some((vote, self.wanted_number));
    }

    /// The write under way has succeeded: gives consensus's number of the state that is durable now.
    pub fn on_written(&mut self) -> u64 {
        let (vote, number) = self.under_way.take().expect("a write was under way");
        assert!(vote.version == self.written.version + 1, "one write after the other");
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
