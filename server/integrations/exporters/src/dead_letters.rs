//! The files of the records that targets have rejected.
//!
//! The leader appends to `SINK/PARTITION.jsonl`. A replay renames that file to `PARTITION.replay-OFFSET.jsonl`, and advances
//! the offset in the name after each batch, so an interrupted replay loses nothing. Records that are rejected again go to a
//! new `PARTITION.jsonl`.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_core::ids::PartitionId;
use tidemill_sinks::Failure;

use crate::limits::DEAD_LETTER_BYTES_MAX;
use crate::rejections::Streak;

/// A line of a file.
#[derive(Serialize, Deserialize)]
pub struct DeadLetter<'a> {
    pub reason: String,
    #[serde(borrow)]
    pub record: &'a RawValue,
    /// The request to repeat, in Base64, if it cannot be derived from the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
}

/// The dead letters of all sinks on this broker.
#[derive(Clone)]
pub struct DeadLetterStore {
    directory: PathBuf,
    /// Appends share it, and a replay holds it while it renames a file.
    appends: Arc<RwLock<()>>,
}

/// An existing file.
pub struct DeadLetterFile {
    pub partition: PartitionId,
    /// The bytes that have been replayed; `None` unless a replay has taken the file.
    pub offset: Option<u64>,
    path: PathBuf,
}

impl DeadLetterStore {
    pub fn new(directory: PathBuf) -> Self {
        Self { directory, appends: Arc::default() }
    }

    /// The file is created with its first record. A replay only moves records between files, so it passes no streak and
    /// is exempt from the size limit.
    pub fn writer(&self, sink: &str, partition: PartitionId, streak: Option<Streak>) -> DeadLetters {
        let path = self.directory.join(sink).join(format!("{partition}.jsonl"));
        DeadLetters {
            path,
            appends: Arc::clone(&self.appends),
            count: Arc::default(),
            bytes_max: if streak.is_some() { DEAD_LETTER_BYTES_MAX } else { u64::MAX },
            streak: streak.unwrap_or_default(),
        }
    }

    /// The files of a sink, by partition and age.
    pub fn files(&self, sink: &str) -> io::Result<Vec<DeadLetterFile>> {
        let parse = |path: PathBuf| {
            let stem = path.file_name()?.to_str()?.strip_suffix(".jsonl")?;
            let (partition, offset) = match stem.split_once(".replay-") {
                Some((partition, offset)) => (partition, Some(offset.parse().ok()?)),
                None => (stem, None),
            };
            Some(DeadLetterFile { partition: PartitionId::new(partition.parse().ok()?)?, offset, path })
        };
        let mut files = Vec::new();
        match fs::read_dir(self.directory.join(sink)) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            entries => entries?.try_for_each(|entry| entry.map(|entry| files.extend(parse(entry.path()))))?,
        }
        files.sort_by_key(|file| (file.partition, file.offset.is_none()));
        Ok(files)
    }

    /// Takes the files of a sink for a replay, except on partitions that have an unfinished one.
    pub fn start_replay(&self, sink: &str) -> io::Result<()> {
        let _exclusive = self.appends.write().unwrap_or_else(PoisonError::into_inner);
        let mut files = self.files(sink)?;
        files.dedup_by_key(|file| file.partition);
        files.iter_mut().filter(|file| file.offset.is_none()).try_for_each(|file| file.advance(0))
    }
}

impl DeadLetterFile {
    /// The lines that have not been replayed, without their line breaks.
    pub fn lines(&self) -> io::Result<impl Iterator<Item = io::Result<Vec<u8>>> + use<>> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(self.offset.unwrap_or(0)))?;
        Ok(BufReader::new(file).split(b'\n'))
    }

    /// Records that this many further bytes have been replayed.
    pub fn advance(&mut self, bytes: u64) -> io::Result<()> {
        let offset = self.offset.unwrap_or(0) + bytes;
        let path = self.path.with_file_name(format!("{}.replay-{offset}.jsonl", self.partition));
        fs::rename(&self.path, &path)?;
        (self.offset, self.path) = (Some(offset), path);
        Ok(())
    }

    pub fn remove(self) -> io::Result<()> {
        fs::remove_file(self.path)
    }
}

/// Appends to the dead-letter file of one sink and partition. Clones share their state.
#[derive(Clone)]
pub struct DeadLetters {
    path: PathBuf,
    appends: Arc<RwLock<()>>,
    count: Arc<AtomicU64>,
    bytes_max: u64,
    pub streak: Streak,
}

impl DeadLetters {
    /// Appends a record, given as JSON. It fails when the file is full, so that nothing is dropped.
    pub fn add(&self, json: &str, reason: &str) -> Result<(), Failure> {
        self.add_line(
            format!("{{\"reason\":{},\"record\":{json}}}", serde_json::Value::from(reason)).as_bytes(),
        )
    }

    /// Like [`Self::add`], for a complete entry.
    pub fn keep(&self, letter: &DeadLetter<'_>) -> Result<(), Failure> {
        self.add_line(&serde_json::to_vec(letter).expect("it is plain data"))
    }

    /// Like [`Self::add`], for a line that may be malformed.
    pub fn add_line(&self, line: &[u8]) -> Result<(), Failure> {
        let path = self.path.display();
        if fs::metadata(&self.path).is_ok_and(|file| file.len() >= self.bytes_max) {
            return Err(Failure(format!(
                "the dead-letter file {path} has reached {} MiB; fix the cause of the rejections, and run `tidemill sinks \
                 replay` or move the file",
                DEAD_LETTER_BYTES_MAX >> 20
            )));
        }
        let _shared = self.appends.read().unwrap_or_else(PoisonError::into_inner);
        append(&self.path, line)
            .map_err(|error| Failure(format!("cannot write the dead-letter file {path}: {error}")))?;
        self.count.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// The number of records that were added since the last call.
    pub fn take_count(&self) -> u64 {
        self.count.swap(0, Ordering::Relaxed)
    }
}

/// The file is opened for each record, so that an operator can move it at any time.
fn append(path: &Path, line: &[u8]) -> io::Result<()> {
    let directory = path.parent().expect("the file is in a directory");
    fs::create_dir_all(directory)?;
    let mut file = File::options().read(true).append(true).create(true).open(path)?;
    let mut last = [b'\n'];
    match file.metadata()?.len() {
        0 => {
            tracing::warn!(path = %path.display(), "a sink's target rejected a record; see the dead-letter file");
            directory.ancestors().take(3).try_for_each(|directory| File::open(directory)?.sync_all())?;
        }
        length => file.read_exact_at(&mut last, length - 1)?,
    }
    // A crash may have left an incomplete line.
    let start: &[u8] = if last == [b'\n'] { b"" } else { b"\n" };
    file.write_all(&[start, line, b"\n"].concat())?;
    file.sync_data()
}
