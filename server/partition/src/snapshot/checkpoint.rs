//! Checkpoints: small files for a quick start, beside the snapshots.
//!
//! A snapshot has all rows, and is taken when there is much log behind the one before. A checkpoint has only those that are
//! not in the file of rows (`spill/`), and the places of the others. So it is taken often, and the next start has little to
//! load and little log to replay. While there are checkpoints, snapshots are made out of them (`assembling.rs`).
//!
//! ```text
//! 0000000000000a01.checkpoint   the state after entry 0xa01, as far as it is not in ...
//! 0000000000000003.rows         ... the file of rows
//! ```
//!
//! Nothing depends on a checkpoint: snapshots and log have everything. When it cannot be used, it is removed, and the start
//! goes on with them. Earlier releases do not look at it.

use std::path::{Path, PathBuf};

use tidemill_core::io::{Files, IoError, OpenOptions};
use tidemill_engine::StateCheckpointLoader;
use tidemill_engine::table::{LoadError, Registry};

use super::block::u64_at;
use super::meta::SnapshotMeta;
use super::read::{Blocks, LoadedState, Sink, SnapshotError, check_digests, read_all};
use super::store::{hexadecimal, list};
use super::{LoadAhead, SnapshotSettings};
use crate::spill::{ROWS_SUFFIX, open_rows};

const SUFFIX: &str = ".checkpoint";
/// When so small a part of the file of rows is in use, a start begins a new one.
const USED_PART_MIN: u64 = 4;
/// A smaller file is used in any case.
const SMALL_FILE_BYTES: u64 = 256 << 20;

/// When checkpoints are taken.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointSettings {
    /// After so many bytes of log at least ...
    pub log_bytes: u64,
    /// ... and after so many times the bytes of the last one. Each takes as long as it is large.
    pub log_factor: u64,
    /// Rows of instances that wait are written to the file of rows when there are more bytes of them in memory.
    pub copied_above: usize,
    /// A checkpoint has to leave out so many percent of a snapshot.
    pub percent_in_file: u64,
    /// On a disk with much room, a snapshot follows after so many times the changed bytes of the last one in log.
    pub roomy_log_factor: u64,
    /// A file of snapshots gets so many layers at most. With 0, each snapshot writes all rows.
    pub layers_max: u64,
}

impl CheckpointSettings {
    /// For brokers.
    pub const USUAL: Self = Self {
        log_bytes: 48 << 20,
        log_factor: 20,
        copied_above: 64 << 20,
        percent_in_file: 50,
        roomy_log_factor: 4,
        layers_max: 128,
    };
    /// Without checkpoints.
    pub const NONE: Self = Self { log_bytes: u64::MAX, copied_above: usize::MAX, ..Self::USUAL };
}

/// A checkpoint and its file of rows.
#[derive(Clone, Debug)]
pub(super) struct Checkpoint {
    /// The entry whose state it is.
    pub(super) index: u64,
    pub(super) bytes: u64,
    pub(super) behind: LogBehind,
    /// The journal's counter of bytes at its entry.
    pub(super) log_mark: i128,
    pub(super) path: PathBuf,
    pub(super) rows: PathBuf,
}

/// The log between a snapshot and a checkpoint.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct LogBehind {
    /// The entry of the snapshot.
    pub(super) snapshot: u64,
    pub(super) bytes: u64,
}

pub(super) fn name(index: u64) -> String {
    format!("{index:016x}{SUFFIX}")
}

/// The body of the block behind the head: the log behind the snapshot, the name of the file of rows, the sums of tables.
pub(super) fn put_sums(out: &mut Vec<u8>, behind: LogBehind, rows: &Path, sums: &[u8]) {
    out.extend_from_slice(&behind.snapshot.to_le_bytes());
    out.extend_from_slice(&behind.bytes.to_le_bytes());
    out.extend_from_slice(&number_of(rows).expect("it was named here").to_le_bytes());
    out.extend_from_slice(sums);
}

fn number_of(rows: &Path) -> Option<u64> {
    hexadecimal(rows.file_name()?.to_str()?.strip_suffix(ROWS_SUFFIX)?)
}

/// The newest checkpoint in a directory, unless a snapshot there is newer: its entry.
pub(super) fn newest(files: &dyn Files, directory: &Path) -> Option<u64> {
    let entries = files.list(directory).ok()?;
    let indexes = entries.iter().filter_map(|entry| hexadecimal(entry.name.strip_suffix(SUFFIX)?));
    let snapshot = list(files, directory).ok()?.first().map_or(u64::MAX, |found| found.index);
    indexes.max().filter(|index| *index >= snapshot)
}

/// Removes all checkpoints and files of rows except for these.
pub(super) fn remove_others(
    files: &dyn Files,
    directory: &Path,
    kept: Option<&Checkpoint>,
    rows: Option<&Path>,
) -> Result<(), IoError> {
    for entry in files.list(directory)? {
        let path = directory.join(&entry.name);
        let is_kept = kept.is_some_and(|kept| kept.path == path) || rows == Some(&path);
        if !is_kept && (entry.name.ends_with(SUFFIX) || entry.name.ends_with(ROWS_SUFFIX)) {
            files.unlink(&path)?;
        }
    }
    Ok(())
}

/// Loads the parts of a checkpoint.
struct Loading<'a> {
    loader: Option<StateCheckpointLoader>,
    ahead: &'a LoadAhead,
    behind: LogBehind,
    rows: u64,
}

impl Loading<'_> {
    fn loader(&mut self) -> Result<&mut StateCheckpointLoader, LoadError> {
        self.loader.as_mut().ok_or(LoadError::Malformed { offset: 0 })
    }
}

impl Sink for Loading<'_> {
    fn begin(&mut self, bytes: u64) {
        self.ahead.begin(bytes);
    }

    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        self.ahead.add(slice.len() as u64);
        self.loader()?.take_rows(slice)
    }

    fn sums(&mut self, body: &[u8]) -> Result<(), LoadError> {
        if let Some((own, sums)) = body.split_at_checked(24) {
            self.behind = LogBehind { snapshot: u64_at(own, 0), bytes: u64_at(own, 8) };
            self.rows = u64_at(own, 16);
            self.loader = StateCheckpointLoader::new(sums);
        }
        self.loader().map(drop)
    }

    fn parts(&mut self, body: &[u8]) -> Result<(), LoadError> {
        self.ahead.add(body.len() as u64);
        self.loader()?.take_parts(body).ok_or(LoadError::Malformed { offset: 0 })
    }
}

/// Loads a checkpoint, with another thread that reads ahead or without. Its other rows stay where they are.
pub(super) fn load(
    files: &dyn Files,
    settings: &SnapshotSettings,
    index: u64,
    reads_ahead: bool,
) -> Result<(SnapshotMeta, LoadedState), SnapshotError> {
    let (directory, direct) = (&settings.directory, settings.direct);
    let path = directory.join(name(index));
    let not_used = |what| SnapshotError::NotUsed { path: path.clone(), what };
    let mut loading = Loading { loader: None, ahead: &settings.ahead, behind: LogBehind::default(), rows: 0 };
    let blocks = Blocks::open(files, &path, settings.identity, index, direct)?;
    let mut read = |blocks| read_all(files, blocks, &mut loading);
    let meta = if reads_ahead { blocks.with_reader(files, read) } else { read(blocks) }?;
    let loader = loading.loader.ok_or_else(|| not_used("it has no checksums"))?;
    if !meta.has_comparable_digests() {
        return Err(not_used("its checksums were computed by another version"));
    }
    let rows = directory.join(format!("{:016x}{ROWS_SUFFIX}", loading.rows));
    let file = open_rows(files, &rows, OpenOptions { write: true, direct, ..OpenOptions::default() })?;
    let (end, used_bytes) = loader.file_use();
    let length = files.length(&file)?;
    if length < end {
        return Err(not_used("the spill file is too short"));
    }
    if length > SMALL_FILE_BYTES && used_bytes < length / USED_PART_MIN {
        return Err(not_used("most of the spill file is unused"));
    }
    let state = loader.finish().map_err(|error| SnapshotError::Load { path: path.clone(), error })?;
    let sums: Vec<_> = state.table_digests().collect();
    check_digests(&path, &meta, &sums)?;
    let checkpoint = Checkpoint { index, bytes: meta.bytes, behind: loading.behind, log_mark: 0, path, rows };
    Ok((meta, LoadedState { state, cold_file: Some(file), checkpoint: Some(checkpoint) }))
}
