//! The files of the records that targets have rejected.
//!
//! The leader appends to `SINK/PARTITION.jsonl`. A replay renames that file to `PARTITION.replay-OFFSET.jsonl`, and advances
//! the offset in the name after each batch, so an interrupted replay loses nothing. Records that are rejected again go to a
//! new `PARTITION.jsonl`.
//!
//! An operator may move the files at any time, so they are the only stored state. The counts and the progress of erasures
//! are derived again after a restart.

pub mod cleaner;
pub mod copies;
pub mod counts;
pub mod erasures;
pub mod handover;
mod redaction;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_cluster::ClusterView;
use tidemill_core::ErrorContext;
use tidemill_core::ids::PartitionId;
use tidemill_sinks::{Failure, Sinks};

use self::cleaner::Cleaner;
use self::copies::Copies;
use self::counts::Counts;
use crate::limits::DEAD_LETTER_BYTES_MAX;
use crate::rejections::Streak;

/// The name of a file while it is rewritten. No sink can have this name.
const TEMPORARY: &str = "rewrite.tmp";
/// The number of lines in a batch, and the size at which it ends earlier.
const BATCH_LINES: usize = 100;
const BATCH_BYTES: u64 = 1 << 20;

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
pub struct DeadLetterStore {
    directory: PathBuf,
    /// Appends share it. It is held exclusively while a file that they use is renamed or rewritten.
    appends: Arc<RwLock<()>>,
    pub cleaner: Arc<Cleaner>,
    pub copies: Copies,
    counts: Counts,
}

/// An existing file.
pub struct DeadLetterFile {
    pub partition: PartitionId,
    /// The bytes that have been replayed; `None` unless a replay has taken the file.
    pub offset: Option<u64>,
    path: PathBuf,
}

impl DeadLetterStore {
    pub fn new(directory: PathBuf, view: Arc<ClusterView>, sinks: Sinks) -> Self {
        let cleaner = Arc::new(Cleaner::new(view, sinks));
        Self {
            directory,
            appends: Arc::default(),
            cleaner,
            copies: Copies::default(),
            counts: Counts::default(),
        }
    }

    /// The file is created with its first record. A replay or a handover only moves records between files, so it passes
    /// no streak and is exempt from the size limit.
    pub fn writer(&self, sink: &str, partition: PartitionId, streak: Option<Streak>) -> DeadLetters {
        let path = self.directory.join(sink).join(format!("{partition}.jsonl"));
        DeadLetters {
            path,
            partition,
            appends: Arc::clone(&self.appends),
            cleaner: Arc::clone(&self.cleaner),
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

    /// The files of all sinks, including removed ones and [copies], each with the name of its sink.
    fn all_files(&self) -> io::Result<Vec<(String, DeadLetterFile)>> {
        let mut all = Vec::new();
        let entries = match fs::read_dir(&self.directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(all),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            if let Some(sink) = entry.file_name().to_str().filter(|_| entry.path().is_dir()) {
                all.extend(self.files(sink)?.into_iter().map(|file| (sink.to_owned(), file)));
            }
        }
        Ok(all)
    }

    /// Replaces each line of a file atomically; `None` removes a line. Lines that have been replayed are blanked, so the
    /// offset in the name stays valid.
    fn rewrite(
        &self,
        file: &DeadLetterFile,
        mut replace: impl FnMut(Vec<u8>) -> Option<Vec<u8>>,
    ) -> io::Result<()> {
        let _exclusive = self.appends.write().unwrap_or_else(PoisonError::into_inner);
        let (temporary, mut is_empty) = (self.directory.join(TEMPORARY), true);
        let mut output = BufWriter::new(File::create(&temporary)?);
        output.get_ref().set_permissions(fs::metadata(&file.path)?.permissions())?;
        io::copy(&mut io::repeat(b'\n').take(file.offset.unwrap_or(0)), &mut output)?;
        for line in file.lines()? {
            if let Some(line) = Some(line?).filter(|line| !line.is_empty()).and_then(&mut replace) {
                output.write_all(&line)?;
                output.write_all(b"\n")?;
                is_empty = false;
            }
        }
        output.into_inner()?.sync_all()?;
        fs::rename(&temporary, &file.path)?;
        if is_empty {
            fs::remove_file(&file.path)?;
        }
        File::open(file.path.parent().expect("the file is in a directory"))?.sync_all()
    }

    /// Makes these complete lines the only ones of a sink and a partition that no replay uses.
    fn replace(&self, sink: &str, partition: PartitionId, lines: &[u8]) -> io::Result<()> {
        let _exclusive = self.appends.write().unwrap_or_else(PoisonError::into_inner);
        let (path, temporary) = (self.writer(sink, partition, None).path, self.directory.join(TEMPORARY));
        if lines.is_empty() {
            return ignore_missing(fs::remove_file(path));
        }
        fs::create_dir_all(self.directory.join(sink))?;
        let mut file = File::create(&temporary)?;
        file.write_all(lines).and_then(|()| file.sync_all())?;
        fs::rename(&temporary, &path)?;
        path.ancestors().skip(1).take(3).try_for_each(|directory| File::open(directory)?.sync_all())
    }

    /// Removes what an interrupted rewrite has left.
    fn remove_temporary(&self) -> io::Result<()> {
        ignore_missing(fs::remove_file(self.directory.join(TEMPORARY)))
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

    /// The next lines that are not blank, and the bytes to [advance](Self::advance) by, which are 0 at the end.
    pub fn next_batch(&self) -> io::Result<(Vec<Vec<u8>>, u64)> {
        let (mut lines, mut batch, mut bytes) = (self.lines()?, Vec::new(), 0);
        while batch.len() < BATCH_LINES
            && bytes < BATCH_BYTES
            && let Some(line) = lines.next().transpose()?
        {
            bytes += line.len() as u64 + 1;
            batch.extend((!line.is_empty()).then_some(line));
        }
        Ok((batch, bytes))
    }

    /// Whether the file still has the text of lines that have been replayed.
    fn has_replayed_text(&self) -> io::Result<bool> {
        let replayed = BufReader::new(File::open(&self.path)?.take(self.offset.unwrap_or(0)));
        Ok(replayed.bytes().find(|byte| !matches!(byte, Ok(b'\n'))).transpose()?.is_some())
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
    partition: PartitionId,
    appends: Arc<RwLock<()>>,
    cleaner: Arc<Cleaner>,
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
        self.add_lines(&[line])
    }

    /// Like [`Self::add_line`], with one flush for all.
    pub fn add_lines(&self, lines: &[&[u8]]) -> Result<(), Failure> {
        if lines.is_empty() {
            return Ok(());
        }
        let path = self.path.display();
        if fs::metadata(&self.path).is_ok_and(|file| file.len() >= self.bytes_max) {
            return Err(Failure::from(format!(
                "the dead-letter file {path} has reached {} MiB; fix the cause of the rejections, and run `tidemill sinks \
                 replay` or move the file",
                DEAD_LETTER_BYTES_MAX >> 20
            )));
        }
        let _shared = self.appends.read().unwrap_or_else(PoisonError::into_inner);
        append(&self.path, &lines.join(&b'\n'))
            .context(format_args!("cannot write the dead-letter file {path}"))?;
        lines.iter().for_each(|line| self.cleaner.note(self.partition, line));
        self.count.fetch_add(lines.len() as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Whether records were added since the last [`Self::take_count`].
    pub fn has_new(&self) -> bool {
        self.count.load(Ordering::Relaxed) > 0
    }

    /// The number of records that were added since the last call.
    pub fn take_count(&self) -> u64 {
        self.count.swap(0, Ordering::Relaxed)
    }
}

/// The lines of a text that are not blank.
pub fn lines_of(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty())
}

/// A file that was listed may have been moved since.
fn ignore_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(T::default()) } else { Err(error) })
}

pub fn unusable(error: io::Error) -> Failure {
    Failure::new("cannot use a dead-letter file", error)
}

/// The file is opened for each record, so that an operator can move it at any time.
fn append(path: &Path, line: &[u8]) -> io::Result<()> {
    let directory = path.parent().expect("the file is in a directory");
    fs::create_dir_all(directory)?;
    let mut file = File::options().read(true).append(true).create(true).open(path)?;
    let mut last = *b"\n";
    match file.metadata()?.len() {
        0 => {
            tracing::warn!(path = %path.display(), "a sink's target rejected a record; see the dead-letter file");
            directory.ancestors().take(3).try_for_each(|directory| File::open(directory)?.sync_all())?;
        }
        length => file.read_exact_at(&mut last, length - 1)?,
    }
    // A crash may have left an incomplete line.
    let start: &[u8] = if last == *b"\n" { b"" } else { b"\n" };
    file.write_all(&[start, line, b"\n"].concat())?;
    file.sync_data()
}
