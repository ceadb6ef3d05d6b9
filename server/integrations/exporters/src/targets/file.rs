//! Appends records to files of JSON lines: `PATH/PARTITION/STREAM-POSITION.jsonl`.
//!
//! `STREAM` and the position of the first record have a fixed width, so the names sort in the order of the records. Only
//! the last file of a partition changes. Its last line tells which records are already there, so none is written twice.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use tidemill_cluster::Lineage;
use tidemill_core::ids::PartitionId;
use tidemill_core::size::{ByteCount, Size};
use tidemill_journal::ReadError;
use tidemill_sinks::{Failure, timestamp_at};

use super::Environment;
use crate::definition::options;
use crate::documents::{BatchSize, Document, DocumentExporter, Writer};
use crate::exporter::{Context, Exporter, Target};
use crate::filter::Filter;
use crate::rejections::{Rejection, WriteError};

/// By default, a twentieth of the file system stays free, but at most this many bytes.
const FREE_BYTES_DEFAULT_MAX: u64 = 4 << 30;
/// The file with the cluster that uses the directory.
const OWNER: &str = ".tidemill-cluster";
const SCAN_BYTES: u64 = 64 << 10;

#[derive(Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Files {
    path: PathBuf,
    #[serde(default = "default_rotate_bytes")]
    rotate_bytes: ByteCount,
    #[serde(default = "default_rotate_seconds")]
    rotate_seconds: std::num::NonZeroU32,
    keep_files: Option<std::num::NonZeroUsize>,
    min_free_bytes: Option<ByteCount>,
}

fn default_rotate_bytes() -> ByteCount {
    Size(128 << 20)
}

fn default_rotate_seconds() -> std::num::NonZeroU32 {
    std::num::NonZeroU32::new(3600).expect("it is not 0")
}

pub(crate) fn build(settings: Value, environment: &Environment) -> Result<Arc<dyn Target>, String> {
    let files: Files = options(settings)?;
    Ok(Arc::new(Files { path: environment.access.path(&files.path)?, ..files }))
}

impl Files {
    fn failure(&self, error: io::Error) -> Failure {
        Failure::new(format_args!("cannot write to {}", self.path.display()), error)
    }

    /// Reserves the directory for this cluster and its relatives. Positions identify records only within a cluster, and
    /// `keep-files` would delete the files of the other one.
    fn claim(&self, lineage: &Lineage) -> io::Result<()> {
        let path = self.path.join(OWNER);
        fs::create_dir_all(&self.path)?;
        let mut file = File::options().read(true).append(true).create(true).open(&path)?;
        file.lock()?;
        let owner = io::read_to_string(&file)?;
        if owner.is_empty() {
            return file.write_all(lineage.json().as_bytes()).and_then(|()| file.sync_all());
        }
        lineage.refusal_by(&owner).map_or(Ok(()), Err).map_err(|reason| {
            io::Error::other(format!(
                "it {reason}; set another path, or move its files and delete {}",
                path.display()
            ))
        })
    }

    /// The files may share a disk with the broker's log, which must not be starved.
    fn check_space(&self) -> io::Result<()> {
        let disk = rustix::fs::statvfs(&self.path)?;
        let (free, total) = (disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize);
        let free_min = self.min_free_bytes.map_or((total / 20).min(FREE_BYTES_DEFAULT_MAX), |size| size.0);
        if free < free_min {
            return Err(io::Error::other(format!("less than {free_min} bytes are free (min-free-bytes)")));
        }
        Ok(())
    }
}

impl Target for Files {
    fn test(&self, _filter: &Filter) -> Result<String, Failure> {
        let probe = self.path.join(".test");
        let written = fs::create_dir_all(&self.path)
            .and_then(|()| fs::write(&probe, ""))
            .and_then(|()| fs::remove_file(&probe));
        written.and_then(|()| self.check_space()).map_err(|error| self.failure(error))?;
        Ok(format!("{} is writable", self.path.display()))
    }

    fn open(&self, context: Context) -> Result<Box<dyn Exporter>, Failure> {
        self.claim(&context.lineage).map_err(|error| self.failure(error))?;
        let appender = Appender::open(self, context.partition, context.stream_id)
            .map_err(|error| self.failure(error))?;
        appender.check_log(&context)?;
        DocumentExporter::open(context, appender, BatchSize::new(usize::MAX, Size(4 << 20))?)
    }
}

/// The fields of the last record that was written.
#[derive(Clone, Copy, Default, Deserialize)]
struct Last {
    position: i64,
    timestamp: i64,
}

struct Appender {
    settings: Files,
    directory: PathBuf,
    /// The open directory. Its lock keeps out a former leader on a shared volume, and another sink with the same path.
    handle: File,
    prefix: String,
    /// The last file and its length.
    current: Option<(File, u64)>,
    last: Last,
}

/// The offset after the last line break before `end`, or 0.
fn line_start(file: &File, mut end: u64) -> io::Result<u64> {
    while end > 0 {
        let start = end.saturating_sub(SCAN_BYTES);
        let mut bytes = vec![0; (end - start) as usize];
        file.read_exact_at(&mut bytes, start)?;
        if let Some(at) = bytes.iter().rposition(|byte| *byte == b'\n') {
            return Ok(start + at as u64 + 1);
        }
        end = start;
    }
    Ok(0)
}

/// The sink's own files in a directory, oldest first.
fn list(directory: &Path) -> io::Result<Vec<String>> {
    let is_own = |name: &String| {
        let numbers = name.strip_suffix(".jsonl").and_then(|stem| stem.split_once('-'));
        numbers.is_some_and(|(stream, position)| {
            stream.parse::<u64>().is_ok() && position.len() == 19 && position.parse::<u64>().is_ok()
        })
    };
    let names = fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names: Vec<String> = names.collect::<io::Result<_>>()?;
    names.retain(is_own);
    names.sort_unstable();
    Ok(names)
}

impl Appender {
    fn open(settings: &Files, partition: PartitionId, stream_id: i64) -> io::Result<Self> {
        let directory = settings.path.join(partition.to_string());
        fs::create_dir_all(&directory)?;
        [settings.path.clone(), settings.path.join("..")]
            .iter()
            .try_for_each(|path| File::open(path)?.sync_all())?;
        let handle = File::open(&directory)?;
        if let Err(fs::TryLockError::WouldBlock) = handle.try_lock() {
            return Err(io::Error::other(format!(
                "another sink or broker is writing the files of partition {partition}"
            )));
        }
        let (settings, prefix) = (settings.clone(), format!("{stream_id:013}-"));
        let mut appender = Self { settings, directory, handle, prefix, current: None, last: Last::default() };
        appender.recover()?;
        Ok(appender)
    }

    /// Finds the last record, and removes an incomplete line after it.
    fn recover(&mut self) -> io::Result<()> {
        for name in list(&self.directory)?.iter().rev().filter(|name| name.starts_with(&self.prefix)) {
            let path = self.directory.join(name);
            let file = File::options().read(true).append(true).open(&path)?;
            let length = line_start(&file, file.metadata()?.len())?;
            if length == 0 {
                fs::remove_file(path)?;
                continue;
            }
            file.set_len(length)?;
            // The records may be only in the page cache, and they will be acknowledged without being written again.
            file.sync_data()?;
            let start = line_start(&file, length - 1)?;
            let mut line = vec![0; (length - start) as usize];
            file.read_exact_at(&mut line, start)?;
            let invalid = |_| {
                io::Error::other(format!(
                    "the last line of {} is not a record; move the file",
                    path.display()
                ))
            };
            (self.last, self.current) =
                (serde_json::from_slice(&line).map_err(invalid)?, Some((file, length)));
            break;
        }
        self.handle.sync_all()
    }

    /// Fails unless the records that will be skipped are those in the files. An older copy of a data directory reuses positions.
    fn check_log(&self, context: &Context) -> Result<(), Failure> {
        if self.last.position < context.place.next_position {
            return Ok(());
        }
        let journal = context.sinks.journal(context.partition).ok_or("the partition has moved")?;
        match timestamp_at(&journal, self.last.position) {
            Ok(timestamp) if timestamp == Some(self.last.timestamp) => Ok(()),
            // The log begins after the files.
            Err(ReadError::Compacted { .. }) => Ok(()),
            Err(error) => Err(Failure::of(error)),
            Ok(_) => Err(Failure::from(format!(
                "the files have records that the log does not have, as after a return to a copy of the data directory; move {} \
                 elsewhere, and the sink continues",
                self.directory.display()
            ))),
        }
    }

    fn append(&mut self, documents: &[Document<'_>]) -> io::Result<()> {
        self.settings.check_space()?;
        let period_ms = i64::from(self.settings.rotate_seconds.get()) * 1000;
        let mut lines = Vec::with_capacity(documents.iter().map(|document| document.json.len() + 1).sum());
        for Document { header, json } in documents {
            if header.position <= self.last.position {
                continue;
            }
            let length = self.current.as_ref().map(|(_, length)| length + lines.len() as u64);
            let is_new_period = header.timestamp / period_ms != self.last.timestamp / period_ms;
            if is_new_period || length.is_none_or(|length| length >= self.settings.rotate_bytes.0) {
                self.write_lines(&mut lines)?;
                self.rotate(header.position)?;
            }
            lines.extend_from_slice(json.as_bytes());
            lines.push(b'\n');
            self.last = Last { position: header.position, timestamp: header.timestamp };
        }
        self.write_lines(&mut lines)
    }

    fn write_lines(&mut self, lines: &mut Vec<u8>) -> io::Result<()> {
        let Some((file, length)) = self.current.as_mut().filter(|_| !lines.is_empty()) else { return Ok(()) };
        if std::os::unix::fs::MetadataExt::nlink(&file.metadata()?) == 0 {
            return Err(io::Error::other("the current file was deleted"));
        }
        file.write_all(lines)?;
        *length += lines.len() as u64;
        lines.clear();
        file.sync_data()
    }

    fn rotate(&mut self, position: i64) -> io::Result<()> {
        let path = self.directory.join(format!("{}{position:019}.jsonl", self.prefix));
        self.current = Some((File::options().append(true).create_new(true).open(path)?, 0));
        if let Some(count) = self.settings.keep_files {
            let names = list(&self.directory)?;
            // The new file is still empty, so it does not count.
            let obsolete = &names[..names.len().saturating_sub(count.get().saturating_add(1))];
            obsolete.iter().try_for_each(|name| fs::remove_file(self.directory.join(name)))?;
        }
        self.handle.sync_all()
    }
}

impl Writer for Appender {
    fn write(&mut self, documents: &[Document<'_>]) -> Result<Vec<Rejection>, WriteError> {
        self.append(documents).map_err(|error| self.settings.failure(error))?;
        Ok(Vec::new())
    }
}
