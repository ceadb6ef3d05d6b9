//! Reads records from a broker, from files of JSON lines, or from the log archive in a backup store.

use std::collections::HashMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::read::MultiGzDecoder;
use tidemill_analysis::replay::decode;
use tidemill_backup::{Location, read_archived_records};
use tidemill_record::RecordView;
use tidemill_record::masks::Masks;
use tidemill_recovery::StoreSettings;

use super::sort::Sorter;
use crate::connection::Connection;
use crate::{CliError, files, output};

/// The length of a line, bytes.
const LINE_BYTES_MAX: u64 = 256 << 20;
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
    /// The next record of a partition.
    Record(u32, &'i RecordView<'i>),
    /// The records are not in order. They follow again, sorted.
    Restart,
}

type Take<'t> = &'t mut dyn FnMut(Item<'_>) -> ControlFlow<()>;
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

/// Decodes the lines of one source, and counts those that are not records.
#[derive(Default)]
struct Lines {
    buffer: Vec<u8>,
    count: u64,
    invalid_count: u64,
    first_error: String,
    /// The position of the latest record.
    position: i64,
}

impl Lines {
    fn push(&mut self, line: &[u8], take: TakeRecord<'_>) -> ControlFlow<()> {
        self.count += 1;
        let text = std::str::from_utf8(line).map(|text| text.trim_start_matches('\u{feff}').trim());
        if text == Ok("") {
            return ControlFlow::Continue(());
        }
        match text.map_err(|_| "it is not UTF-8".to_owned()).and_then(|text| decode(text, &mut self.buffer)) {
            Ok(decoded) => {
                self.position = decoded.position;
                decoded.event.iter().try_for_each(|event| take(decoded.partition, event))?;
            }
            Err(error) if self.invalid_count == 0 => {
                (self.invalid_count, self.first_error) = (1, format!("line {}: {error}", self.count))
            }
            Err(_) => self.invalid_count += 1,
        }
        ControlFlow::Continue(())
    }

    fn report(self, name: &str, problems: &mut Problems) {
        if self.invalid_count > 0 {
            problems.add(format!(
                "{name}: {} line(s) are not records; the first is {}",
                self.invalid_count, self.first_error
            ));
        }
    }
}

fn read_lines(path: &Path, lines: &mut Lines, take: TakeRecord<'_>) -> std::io::Result<ControlFlow<()>> {
    let mut reader: Box<dyn BufRead> = Box::new(BufReader::with_capacity(1 << 18, File::open(path)?));
    if reader.fill_buf()?.starts_with(&[0x1f, 0x8b]) {
        reader = Box::new(BufReader::with_capacity(1 << 18, MultiGzDecoder::new(reader)));
    }
    if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] = reader.fill_buf()? {
        return Err(std::io::Error::other("it is encoded in UTF-16; convert it to UTF-8"));
    }
    let mut line = Vec::new();
    while reader.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
        if line.len() as u64 == LINE_BYTES_MAX {
            return Err(std::io::Error::other(format!(
                "line {} is longer than {LINE_BYTES_MAX} bytes",
                lines.count + 1
            )));
        }
        if lines.push(&line, take).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        line.clear();
    }
    Ok(ControlFlow::Continue(()))
}

fn read_files(paths: &[PathBuf], take: TakeRecord<'_>) -> Problems {
    let mut problems = Problems::default();
    for path in paths {
        let (mut lines, name) = (Lines::default(), path.display().to_string());
        match read_lines(path, &mut lines, take) {
            Ok(ControlFlow::Break(())) => break,
            Ok(ControlFlow::Continue(())) => lines.report(&name, &mut problems),
            Err(error) => problems.add(format!("{name}: {error}, after {} line(s)", lines.count)),
        }
    }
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

    /// The file of a process definition or of decision requirements, from the broker's history.
    pub fn fetch(&self, key: i64, is_process: bool) -> Option<Vec<u8>> {
        let kind = if is_process { "process-definitions" } else { "decision-requirements" };
        let fetched = self.broker()?.get_bytes(&format!("/v2/{kind}/{key}/xml"));
        fetched
            .inspect_err(|error| {
                output::note(&output::escaped(&format!("cannot get the recorded model {key}: {error}")))
            })
            .ok()
    }

    /// Passes the records of each partition to `take` in their order, until it breaks.
    pub fn read(&self, take: Take<'_>) -> Result<Problems, CliError> {
        if let Some(connection) = self.broker() {
            return read_broker(connection, &mut |partition, record| take(Item::Record(partition, record)));
        }
        let Some(location) = self.archive.clone() else { return self.read_files(take) };
        let other = |error: tidemill_backup::BackupError| CliError::Other(error.to_string());
        let store =
            StoreSettings { location, key_file: self.backup_key_file.clone() }.open().map_err(other)?;
        let (mut problems, mut is_empty) = (Problems::default(), true);
        let gaps = read_archived_records(&store, &mut |partition, record| {
            is_empty = false;
            let _ = take(Item::Record(partition, record));
        });
        gaps.map_err(other)?.into_iter().for_each(|gap| problems.add(gap));
        let empty = || {
            CliError::Other(
                "the store has no archived log; the brokers write one with --backup-log".to_owned(),
            )
        };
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

/// Reads the log of each partition of the topic, up to the position that it has now.
fn read_broker(connection: &Connection, take: TakeRecord<'_>) -> Result<Problems, CliError> {
    let (topic, mut problems) = (connection.topic_query(), Problems::default());
    let tail = connection.get_json(&format!("/records/tail?{topic}"))?;
    let end_of = |partition: u64| {
        let mut cursors = tail["cursor"].as_str().unwrap_or_default().split(',');
        cursors
            .find_map(|cursor| {
                cursor.strip_prefix(&format!("{partition}:"))?.rsplit(':').next()?.parse().ok()
            })
            .unwrap_or(i64::MAX)
    };
    let (topics, name) = (
        connection.get_json("/topics")?,
        connection.topic.as_deref().unwrap_or(tidemill_cluster::DEFAULT_TOPIC),
    );
    let own = crate::json::items(&topics["topics"]).iter().filter(|topic| topic["name"] == name);
    for partition in
        own.flat_map(|topic| crate::json::items(&topic["partitions"])).filter_map(|it| it.as_u64())
    {
        let (mut lines, mut flow, end) =
            (Lines { position: -1, ..Lines::default() }, ControlFlow::Continue(()), end_of(partition));
        while flow.is_continue() && lines.position + 1 < end {
            let from = lines.position + 1;
            let read =
                connection.get_lines(&format!("/records?partition={partition}&from={from}{topic}"), |line| {
                    flow = lines.push(line.as_bytes(), take);
                });
            if let Err(error) = &read {
                problems.add(format!("partition {partition}: {error}"));
            }
            if read.is_err() || lines.position < from {
                break;
            }
        }
        lines.report(&format!("partition {partition}"), &mut problems);
    }
    Ok(problems)
}
