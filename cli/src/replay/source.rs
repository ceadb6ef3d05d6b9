//! Reads records from a broker, from files of JSON lines, or from the log archive in a backup store.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::read::MultiGzDecoder;
use tidemill_analysis::replay::{Page, Wanted};
use tidemill_backup::{Archived, Location, read_archived_records};
use tidemill_record::RecordView;
use tidemill_record::masks::Masks;
use tidemill_recovery::StoreSettings;

use super::broker;
use super::sort::Sorter;
use crate::connection::Connection;
use crate::{CliError, files, output};

/// The length of a line, bytes.
const LINE_BYTES_MAX: u64 = 256 << 20;
/// The size of the parts of a file that are decoded in parallel, bytes.
const PAGE_BYTES: usize = 1 << 20;
const DECODERS_MAX: usize = 4;
/// The number of problems that are described.
const PROBLEMS_SHOWN_MAX: usize = 100;
const SUFFIXES: [&str; 6] = [".jsonl", ".ndjson", ".json", ".jsonl.gz", ".ndjson.gz", ".json.gz"];

/// Where the records come from.
#[derive(Args, Debug)]
pub struct Source {
    /// Read exported records instead of a broker's log: a file of JSON lines, or a directory of them. You can repeat this option
    ///
    /// The records can come from the file sink, `tidemill records` or Zeebe's exporters, in any order. A directory is searched
    /// recursively for .jsonl, .ndjson and .json files, which can be compressed with gzip.
    #[arg(long, value_name = "PATH")]
    records: Vec<PathBuf>,
    /// Read the log archive in this backup store instead of a broker's log. Credentials are read from the environment
    #[arg(long, value_name = "URL", conflicts_with = "records")]
    archive: Option<Location>,
    /// Key file of an encrypted backup store
    #[arg(long, env = "TIDEMILL_BACKUP_KEY_FILE", value_name = "FILE")]
    backup_key_file: Option<PathBuf>,
    /// Variables of files or an archive whose values must not be shown or saved. `*` matches any text
    #[arg(long, env = "TIDEMILL_HISTORY_MASK", value_name = "NAME,...", value_delimiter = ',')]
    mask: Vec<String>,
    #[command(flatten)]
    connection: Connection,
}

/// What a source passes on.
pub enum Item<'i> {
    /// An event that stands for a part of a partition's state before its first record.
    State(u32, &'i RecordView<'i>),
    /// The time of the first record in a broker's log of a partition, epoch ms, and whether older records were removed.
    LogStart(i64, bool),
    /// The next record of a partition.
    Record(u32, &'i RecordView<'i>),
    /// The records are not in order. They follow again, sorted.
    Restart,
}

pub(super) type Take<'t> = &'t mut dyn FnMut(Item<'_>) -> ControlFlow<()>;
pub(super) type TakeRecord<'t> = &'t mut dyn FnMut(u32, &RecordView<'_>) -> ControlFlow<()>;

/// What could not be read.
#[derive(Default)]
pub struct Problems {
    pub count: usize,
    first: Vec<String>,
}

impl Problems {
    pub fn add(&mut self, problem: String) {
        self.count += 1;
        self.first.extend((self.count <= PROBLEMS_SHOWN_MAX).then_some(problem));
    }

    pub fn lines(&self) -> Vec<String> {
        let more = (self.count > self.first.len()).then(|| format!("{} more", self.count - self.first.len()));
        self.first.iter().cloned().chain(more).collect()
    }
}

/// Decodes pages of lines on several threads, and passes on their records in order. `next_page` returns an empty one at the end.
pub(super) fn read_pages(
    name: &str,
    next_page: &mut dyn FnMut() -> Result<Vec<u8>, String>,
    problems: &mut Problems,
    take: TakeRecord<'_>,
) -> ControlFlow<()> {
    let thread_count = std::thread::available_parallelism().map_or(1, usize::from).min(DECODERS_MAX);
    let (mut decoding, mut end) = (VecDeque::new(), None);
    let (mut line_count, mut invalid_count, mut first_error) = (0, 0, None);
    loop {
        while end.is_none() && decoding.len() <= thread_count {
            match next_page() {
                Ok(lines) if !lines.is_empty() => {
                    decoding.push_back(std::thread::spawn(move || Page::decode(&lines)))
                }
                outcome => end = Some(outcome),
            }
        }
        let Some(decoder) = decoding.pop_front() else { break };
        let page = decoder.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        page.records().try_for_each(|(partition, record)| take(partition, &record))?;
        first_error = first_error
            .or(page.first_error.map(|(line, error)| format!("line {}: {error}", line_count + line)));
        (line_count, invalid_count) = (line_count + page.line_count, invalid_count + page.invalid_count);
    }
    if let Some(error) = first_error {
        problems.add(format!("{name}: {invalid_count} line(s) are not records; the first is {error}"));
    }
    if let Some(Err(error)) = end {
        problems.add(format!("{name}: {error}, after {line_count} line(s)"));
    }
    ControlFlow::Continue(())
}

fn open(path: &Path) -> std::io::Result<Box<dyn BufRead>> {
    let mut reader: Box<dyn BufRead> = Box::new(BufReader::new(File::open(path)?));
    if reader.fill_buf()?.starts_with(&[0x1f, 0x8b]) {
        reader = Box::new(BufReader::new(MultiGzDecoder::new(reader)));
    }
    if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] = reader.fill_buf()? {
        return Err(std::io::Error::other("it is encoded in UTF-16; convert it to UTF-8"));
    }
    Ok(reader)
}

fn read_page(reader: &mut impl BufRead) -> std::io::Result<Vec<u8>> {
    let mut page = Vec::with_capacity(2 * PAGE_BYTES);
    reader.by_ref().take(PAGE_BYTES as u64).read_to_end(&mut page)?;
    if reader.take(LINE_BYTES_MAX).read_until(b'\n', &mut page)? as u64 == LINE_BYTES_MAX {
        return Err(std::io::Error::other(format!("a line is longer than {LINE_BYTES_MAX} bytes")));
    }
    Ok(page)
}

fn read_files(paths: &[PathBuf], take: TakeRecord<'_>) -> Problems {
    let mut problems = Problems::default();
    let _ = paths.iter().try_for_each(|path| {
        let mut reader = open(path).map_err(|error| error.to_string());
        let mut next_page =
            || read_page(reader.as_mut().map_err(|error| error.clone())?).map_err(|error| error.to_string());
        read_pages(&path.display().to_string(), &mut next_page, &mut problems, take)
    });
    problems
}

impl Source {
    /// The broker, unless the records come from elsewhere.
    pub fn broker(&self) -> Option<&Connection> {
        (self.records.is_empty() && self.archive.is_none()).then_some(&self.connection)
    }

    /// The masks of the command line. A broker applies its own.
    pub fn masks(&self) -> Masks {
        Masks { masked: self.mask.clone(), left_out: Vec::new() }
    }

    /// A deployed file with its key, from the broker's history.
    pub fn fetch(&self, wanted: Wanted<'_>) -> Option<(i64, tidemill_analysis::File)> {
        let note = |error: &CliError| {
            output::note(&output::escaped(&format!("cannot get a deployed file: {error}")))
        };
        broker::fetch(self.broker()?, wanted).inspect_err(note).ok()?
    }

    /// Passes the records of each partition to `take` in their order, until it breaks.
    pub fn read(&self, take: Take<'_>) -> Result<Problems, CliError> {
        if let Some(connection) = self.broker() {
            return broker::read(connection, take);
        }
        let Some(location) = self.archive.clone() else { return self.read_files(take) };
        let store = StoreSettings { location, key_file: self.backup_key_file.clone() }
            .open()
            .map_err(CliError::other)?;
        let (mut problems, mut is_empty) = (Problems::default(), true);
        let gaps = read_archived_records(&store, &mut |partition, archived| {
            is_empty = false;
            let _ = take(match archived {
                Archived::State(event) => Item::State(partition.get(), event),
                Archived::Record(record) => Item::Record(partition.get(), record),
            });
        });
        gaps.map_err(CliError::other)?.into_iter().for_each(|gap| problems.add(gap));
        let empty =
            || CliError::other("the store has no archived log; the brokers write one with --backup-log");
        if is_empty { Err(empty()) } else { Ok(problems) }
    }

    /// Files are usually in order. If one record is not, all of them are sorted.
    fn read_files(&self, take: Take<'_>) -> Result<Problems, CliError> {
        let is_export = |path: &Path| {
            SUFFIXES.iter().any(|suffix| files::has_suffix(path, suffix))
                && !files::has_suffix(path, ".test.json")
        };
        let paths = files::expand(&self.records, &is_export, ".jsonl, .ndjson or .json files")?;
        let (mut positions, mut is_ordered) = (HashMap::new(), true);
        let problems = read_files(&paths, &mut |partition, record| {
            is_ordered = positions
                .insert(partition, record.header.position)
                .is_none_or(|last| last < record.header.position);
            if is_ordered { take(Item::Record(partition, record)) } else { ControlFlow::Break(()) }
        });
        if is_ordered || take(Item::Restart).is_break() {
            return Ok(problems);
        }
        if let Some(path) = paths.iter().find(|path| path.exists() && !path.is_file()) {
            return Err(CliError::Other(format!(
                "the records have to be sorted, but {} can be read only once",
                path.display()
            )));
        }
        output::note("the records are not in order; sorting them");
        let (mut sorter, mut outcome) = (Sorter::default(), Ok(()));
        let problems = read_files(&paths, &mut |partition, record| {
            outcome = sorter.push(partition, record);
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        let merged = outcome
            .and_then(|()| sorter.finish(&mut |partition, record| take(Item::Record(partition, record))));
        merged.map_err(|error| {
            CliError::Other(format!("cannot sort the records in {}: {error}", std::env::temp_dir().display()))
        })?;
        Ok(problems)
    }
}
