//! Counts the dead letters in this broker's files.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::metrics::{Gauge, Registry};
use tidemill_sinks::SinkStatus;

use super::{DeadLetterFile, DeadLetterStore};

const METRIC: &str = "tidemill_sink_stored_dead_letters";
const HELP: &str = "Dead letters on this broker that have not been replayed.";

/// The number of dead letters that a broker has of a sink and a partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = DeadLetterCount)]
#[allow(missing_docs, reason = "the type describes them")]
pub struct LetterCount {
    pub sink: String,
    pub partition: PartitionId,
    pub broker: BrokerId,
    pub count: u64,
}

/// Tells a file from one that has replaced it. The inode alone may be reused.
pub type FileId = (u64, Option<SystemTime>);

pub fn file_id(metadata: &std::fs::Metadata) -> FileId {
    (metadata.ino(), metadata.created().ok())
}

/// The lines in the part of a file that has been read.
#[derive(Clone, Copy)]
struct Counted {
    id: FileId,
    end: u64,
    is_in_line: bool,
    count: u64,
}

/// A cache with which only appended bytes are read.
#[derive(Default)]
pub struct Counts(Mutex<HashMap<PathBuf, Counted>>);

fn count(file: &DeadLetterFile, known: Option<Counted>) -> io::Result<Counted> {
    let mut reader = BufReader::new(File::open(&file.path)?);
    let metadata = reader.get_ref().metadata()?;
    let new = Counted { id: file_id(&metadata), end: file.offset.unwrap_or(0), is_in_line: false, count: 0 };
    let mut counted = known.filter(|it| it.id == new.id && it.end <= metadata.len()).unwrap_or(new);
    reader.seek(SeekFrom::Start(counted.end))?;
    loop {
        let bytes = reader.fill_buf()?;
        if bytes.is_empty() {
            return Ok(counted);
        }
        for byte in bytes {
            counted.count += u64::from(!counted.is_in_line && *byte != b'\n');
            counted.is_in_line = *byte != b'\n';
        }
        let length = bytes.len();
        counted.end += length as u64;
        reader.consume(length);
    }
}

impl DeadLetterStore {
    /// The counts that are not zero. Unreadable files are left out; the cleaner reports them.
    pub fn counts(&self, broker: BrokerId) -> Vec<LetterCount> {
        let mut cache = locked(&self.counts.0);
        let (known, mut sums) = (std::mem::take(&mut *cache), BTreeMap::<_, u64>::new());
        let files = self.all_files().unwrap_or_default().into_iter();
        for (sink, file) in files.filter(|(name, _)| super::copies::parse_name(name).is_none()) {
            if let Ok(counted) = count(&file, known.get(&file.path).copied()) {
                *sums.entry((sink, file.partition)).or_default() += counted.count;
                cache.insert(file.path, counted);
            }
        }
        let sums = sums.into_iter().filter(|(_, count)| *count > 0);
        sums.map(|((sink, partition), count)| LetterCount { sink, partition, broker, count }).collect()
    }
}

/// The metric, by sink and partition.
pub struct Gauges {
    registry: Registry,
    gauges: BTreeMap<(String, PartitionId), Gauge>,
}

impl Gauges {
    pub fn new(registry: Registry) -> Self {
        Self { registry, gauges: BTreeMap::new() }
    }

    /// A series exists while its sink runs or has dead letters.
    pub fn update(&mut self, statuses: &[SinkStatus], counts: &[LetterCount]) {
        let mut values = BTreeMap::from_iter(statuses.iter().map(|it| ((it.sink.clone(), it.partition), 0)));
        values.extend(counts.iter().map(|it| ((it.sink.clone(), it.partition), it.count)));
        self.gauges.retain(|key, _| {
            if !values.contains_key(key) {
                self.registry.remove(METRIC, &[("sink", &key.0), ("partition", &key.1.to_string())]);
            }
            values.contains_key(key)
        });
        for (key, count) in values {
            let gauge = self.gauges.entry(key).or_insert_with_key(|(sink, partition)| {
                self.registry.gauge(METRIC, HELP, &[("sink", sink), ("partition", &partition.to_string())])
            });
            gauge.set(count as i64);
        }
    }
}
