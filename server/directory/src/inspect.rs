//! Reading the journal of a stopped broker.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::ids::PartitionId;
use tidemill_core::io::{RealFiles, Token};
use tidemill_journal::{Identity, Journal, Options, RecoveryReport};
use tidemill_record::compact;
use tidemill_record::print::print_record;

use crate::DataDirectoryError::{self, NoReplica, Unreadable};
use crate::stopped_broker::open_existing;

/// A summary of a journal.
pub struct Inspection {
    /// The result of its recovery.
    pub report: RecoveryReport,
    /// The number of complete entries.
    pub entry_count: u64,
    /// The number of records in those entries.
    pub record_count: u64,
    /// The stored size of the records.
    pub record_bytes: u64,
}

/// Recovers a partition's journal without changing it, and calls `f` with every record as exporter JSON.
/// `journal_path` selects a former journal of the partition.
///
/// # Errors
/// The directory is in use or is not a data directory, or the journal cannot be read.
pub fn inspect_journal(
    path: &Path,
    number: u32,
    journal_path: Option<&Path>,
    mut f: impl FnMut(&str),
) -> Result<Inspection, DataDirectoryError> {
    let directory = open_existing(path)?;
    let identity = directory.identity();
    let last = directory.topics().last().map_or(identity.partitions, |topic| topic.end() - 1);
    let Some(partition) = PartitionId::new(number).filter(|_| number <= last) else {
        let message = format!("partition {number} does not exist; the partitions are numbered 1 to {last}");
        return Err(NoReplica(message));
    };
    if journal_path.is_none() && !directory.hosted().contains(&partition) {
        let message = format!("broker {} has no replica of partition {partition}", identity.node_id);
        return Err(NoReplica(message));
    }
    let journal_path =
        journal_path.map_or_else(|| directory.partition_path(partition).join("journal"), Path::to_owned);
    if !journal_path.is_dir() {
        return Err(NoReplica(format!("{} is not a directory", journal_path.display())));
    }
    let owner = Identity { cluster: identity.cluster_id, partition: partition.get() };
    let opened = Journal::inspect(Arc::new(RealFiles), &journal_path, &Options::new(owner, Token::new(0, 0)));
    let (journal, report) = opened.map_err(|error| Unreadable(error.to_string()))?;
    let mut found = Inspection { report, entry_count: 0, record_count: 0, record_bytes: 0 };
    let mut reader = journal.reader();
    let mut line = String::new();
    while let Some(entry) = reader.next().map_err(|error| Unreadable(error.to_string()))? {
        found.entry_count += 1;
        found.record_bytes += entry.records().len() as u64;
        for record in tidemill_record::records(&compact::expand(entry.records())) {
            let record =
                record.map_err(|error| Unreadable(format!("entry {}: {error}", entry.header.index)))?;
            line.clear();
            print_record(partition, &record, &mut line).map_err(|error| Unreadable(error.to_string()))?;
            f(&line);
            found.record_count += 1;
        }
    }
    Ok(found)
}
