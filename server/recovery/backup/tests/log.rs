//! A log of one partition, and backups of it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidemill_backup::{
    BackupError, BackupId, BackupMetadata, Creation, Cut, EarlierBackup, FORMAT, Progress, Source, Store,
    Verified, read_metadata, upload, write_manifest,
};
use tidemill_cluster::Lineage;
use tidemill_core::ids::{BrokerId, PartitionId, Term};
use tidemill_core::io::{BackendChoice, DurableMethod, Io, Token, open_io};
use tidemill_journal::{Identity, Journal, Options};
use tidemill_record::{Intent, JobIntent, RecordHeader, RecordType, RejectionType, ValueType, put_record};

pub const CLUSTER: u64 = 7;

/// A temporary directory for one test.
pub struct TempDir(pub PathBuf);

impl TempDir {
    pub fn new(name: &str) -> Self {
        let path =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("backup-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn options(cluster: u64) -> Options {
    let identity = Identity { cluster, partition: 1 };
    let method = DurableMethod::WriteThenSync;
    let segment_bytes = 64 * 1024;
    let (segment_bytes_min, segment_bytes_max) = (segment_bytes, segment_bytes);
    Options {
        direct: false,
        method,
        segment_bytes_min,
        segment_bytes_max,
        ..Options::new(identity, Token::new(0, 0))
    }
}

pub fn open(directory: &Path, cluster: u64) -> (Box<dyn Io>, Journal) {
    let (mut io, _) = open_io(BackendChoice::Portable, 16).unwrap();
    let (journal, _) = Journal::open(&mut *io, &directory.join("journal"), options(cluster)).unwrap();
    (io, journal)
}

/// Appends entries, waits until they are durable, and returns the end of the log.
pub fn append(io: &mut dyn Io, journal: &mut Journal, count: usize) -> Cut {
    for number in 0..count {
        let records: Vec<u8> = (0..3000).map(|at| (at * 7 + number * 31) as u8).collect();
        journal.append(Term::new(2), journal.next_position(), &records, 3).unwrap();
        settle(io, journal);
    }
    end_of(journal)
}

/// Appends an entry with one record that has this timestamp, epoch ms.
pub fn append_at(io: &mut dyn Io, journal: &mut Journal, time_ms: i64, body_bytes: usize) -> Cut {
    let body: Vec<u8> = (0..body_bytes).map(|at| ((at as u64 * 2_654_435_761) >> 13) as u8).collect();
    append_event(io, journal, time_ms, (ValueType::Job, JobIntent::Created.into()), &body)
}

/// Adds an entry with one event of this value type and intent.
pub fn append_event(
    io: &mut dyn Io,
    journal: &mut Journal,
    time_ms: i64,
    (value_type, intent): (ValueType, Intent),
    body: &[u8],
) -> Cut {
    let position = journal.next_position();
    let header = RecordHeader {
        position: position.get(),
        key: -1,
        source_position: -1,
        timestamp: time_ms,
        operation_reference: -1,
        value_type,
        intent,
        record_type: RecordType::Event,
        rejection_type: RejectionType::NullVal,
        record_version: 1,
        flags: 0,
    };
    let mut record = Vec::new();
    put_record(&mut record, &header, "", |out| out.extend_from_slice(body));
    journal.append(Term::new(2), position, &record, 1).unwrap();
    settle(io, journal);
    end_of(journal)
}

fn settle(io: &mut dyn Io, journal: &mut Journal) {
    while !journal.is_idle() {
        journal.submit(io, 0).unwrap();
        let mut completions = Vec::new();
        io.wait(None, &mut completions).unwrap();
        for completion in completions {
            journal.on_completion(io, completion).unwrap();
        }
    }
}

fn end_of(journal: &Journal) -> Cut {
    let end = journal.log_end();
    Cut { partition: PartitionId::FIRST, index: end.index, term: end.term, chain: end.chain.unwrap() }
}

pub fn describe(id: BackupId, nonce: u64, (cut, began_ms): (Cut, i64)) -> BackupMetadata {
    BackupMetadata {
        format: FORMAT,
        version: "test".to_owned(),
        id,
        nonce,
        began_ms,
        covered_ms: Some(began_ms),
        cluster_id: CLUSTER,
        lineage: None,
        overrides: Default::default(),
        cluster_name: String::new(),
        partition_count: 1,
        replication_factor: 1,
        initial_broker_count: 1,
        brokers: vec![BrokerId(0)],
        changes: Vec::new(),
        topics: Vec::new(),
        cuts: vec![cut],
    }
}

/// Verifies a backup of a cluster without topics.
pub fn verify(store: &Store, id: BackupId) -> Result<Verified, BackupError> {
    tidemill_backup::verify(store, id, |_| Ok(()), &Progress::default())
}

/// Creates a backup, and returns the number of bytes uploaded.
pub fn back_up(
    store: &Arc<Store>,
    id: u64,
    io: &dyn Io,
    journal: &Journal,
    (cut, began_ms): (Cut, i64),
) -> Result<u64, BackupError> {
    back_up_as(None, store, id, (io, journal), (cut, began_ms))
}

/// Like [`back_up`], for a cluster that has a lineage.
pub fn back_up_as(
    lineage: Option<&Lineage>,
    store: &Arc<Store>,
    id: u64,
    (io, journal): (&dyn Io, &Journal),
    (cut, began_ms): (Cut, i64),
) -> Result<u64, BackupError> {
    let (id, cluster) = (BackupId::new(id).unwrap(), lineage.map_or(CLUSTER, |it| it.log_id));
    let creation = Creation::begin(store, id, "broker 0")?;
    let snapshots = std::env::temp_dir().join("tidemill-no-snapshots");
    std::fs::create_dir_all(&snapshots).unwrap();
    let source = Source::open(io.files(), &snapshots, journal.handle(), cluster, cut)?;
    let metadata = describe(id, creation.nonce, (cut, began_ms));
    let metadata = BackupMetadata { cluster_id: cluster, lineage: lineage.cloned(), ..metadata };
    creation.describe(&metadata)?;
    assert!(
        read_metadata(store, id, creation.nonce).is_ok()
            && read_metadata(store, id, creation.nonce ^ 1).is_err()
    );
    let manifest = upload(
        store,
        &source,
        EarlierBackup::find(store, cluster).manifest(store, PartitionId::FIRST).as_ref(),
        &Progress::default(),
    )?;
    write_manifest(store, id, &manifest)?;
    Ok(creation.complete(&metadata, began_ms + 1)?.sent_bytes)
}
