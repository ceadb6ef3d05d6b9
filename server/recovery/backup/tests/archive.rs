//! Incremental log archiving and point-in-time restore.

use std::path::PathBuf;
use std::sync::Arc;

use tidemill_backup::{
    BackupError, BackupId, Cut, Location, LogStream, Mark, Progress, RestorePoint, RestoreTarget, Store,
    StoreContents, delete, join_copy, list, save_marks,
};
use tidemill_cluster::Lineage;
use tidemill_core::ids::{BrokerId, Index, PartitionId};
use tidemill_core::io::Io;
use tidemill_journal::Journal;
use tidemill_record::value::{TopicValue, Value};
use tidemill_record::{TopicIntent, ValueType};

use crate::log::{CLUSTER, TempDir, append_at, append_event, back_up_as, open, verify};

/// A log whose entries are a second apart, and a store for it.
pub struct Site {
    pub directory: TempDir,
    pub store: Arc<Store>,
    pub io: Box<dyn Io>,
    pub journal: Journal,
    pub now_ms: i64,
    /// The timestamp of new entries while it is ahead of the clock.
    pub frozen_ms: i64,
    pub lineage: Option<Lineage>,
}

impl Site {
    pub fn new(name: &str) -> Self {
        Self::with_lineage(name, None)
    }

    pub fn with_lineage(name: &str, lineage: Option<Lineage>) -> Self {
        let directory = TempDir::new(name);
        let store = Store::open(&Location::Folder(directory.0.join("store")), None).unwrap();
        let (io, journal) = open(&directory.0.join("old"), lineage.as_ref().map_or(CLUSTER, |it| it.log_id));
        Self { directory, store: Arc::new(store), io, journal, now_ms: 0, frozen_ms: 0, lineage }
    }

    pub fn cluster(&self) -> u64 {
        self.lineage.as_ref().map_or(CLUSTER, |it| it.log_id)
    }

    pub fn write(&mut self, count: usize) -> Cut {
        let mut cut = Cut { partition: PartitionId::FIRST, index: 0, term: 0, chain: 0 };
        for _ in 0..count {
            self.now_ms += 1000;
            cut = append_at(&mut *self.io, &mut self.journal, self.now_ms.max(self.frozen_ms), 2000);
        }
        cut
    }

    pub fn back_up(&mut self, id: u64) -> BackupId {
        let cut = self.write(1);
        back_up_as(self.lineage.as_ref(), &self.store, id, (&*self.io, &self.journal), (cut, self.now_ms))
            .unwrap();
        BackupId::new(id).unwrap()
    }

    pub fn stream(&self) -> Option<LogStream> {
        self.resume(false)
    }

    pub fn resume(&self, is_corrupt: bool) -> Option<LogStream> {
        let stored = StoreContents::read(&self.store, self.cluster()).unwrap();
        LogStream::resume(&self.journal.handle(), PartitionId::FIRST, &stored, is_corrupt)
    }

    pub fn send(&self, stream: &mut LogStream) {
        let end = self.journal.last_index().get();
        stream.send(&self.store, end, &Progress::default()).unwrap();
        stream.compare_clock(&self.store, self.now_ms).unwrap();
        let mark = Mark {
            partition: PartitionId::FIRST,
            term: 2,
            index: end,
            covered_ms: self.now_ms + 500,
            documents: Default::default(),
        };
        save_marks(&self.store, self.cluster(), BrokerId(0), &[mark]).unwrap();
    }

    /// Restores the partition, and returns the index of its last entry.
    pub fn restored(&self, name: &str, wanted: RestoreTarget) -> Result<u64, BackupError> {
        let restore_point = RestorePoint::find(&self.store, wanted)?;
        let directory = self.directory.0.join(name);
        restore_point.restore_partition(
            &self.store,
            PartitionId::FIRST,
            &directory,
            CLUSTER + 1,
            &Progress::default(),
        )?;
        Ok(open(&directory, CLUSTER + 1).1.last_index().get())
    }

    pub fn pieces(&self) -> Vec<PathBuf> {
        let directory = self.directory.0.join(format!("store/log/{CLUSTER:016x}/1"));
        let mut found: Vec<_> = std::fs::read_dir(directory)
            .map_or(Vec::new(), |files| files.map(|it| it.unwrap().path()).collect());
        found.sort();
        found
    }
}

#[test]
fn any_second_of_an_incrementally_archived_log_can_be_restored() {
    let mut site = Site::new("moments");
    site.write(10);
    assert!(site.stream().is_none(), "nothing needs log before the first backup");
    let id = site.back_up(1);
    let mut stream = site.stream().unwrap();
    for _ in 0..40 {
        site.write(1);
        site.send(&mut stream);
    }
    let count = site.pieces().len();
    assert!((1..=7).contains(&count), "{count} pieces after 40 rounds");
    // Simulates a crash: a new stream resumes at the end of the archive.
    let mut stream = site.stream().unwrap();
    assert_eq!(stream.sent_index(), 51);
    site.write(9);
    site.send(&mut stream);

    assert_eq!(site.restored("all", RestoreTarget::Latest).unwrap(), 60);
    assert_eq!(site.restored("backup", RestoreTarget::Backup(id)).unwrap(), 11);
    assert_eq!(site.restored("first", RestoreTarget::Time(11_999, None)).unwrap(), 11);
    for second in [12, 30, 51, 52, 60] {
        let last = site.restored(&format!("to-{second}"), RestoreTarget::Time(second * 1000, None)).unwrap();
        assert_eq!(last, second as u64, "one entry per second");
    }
    let beyond = site.restored("beyond", RestoreTarget::Time(61_000, None)).unwrap_err().to_string();
    assert!(beyond.contains("ends at 1970-01-01T00:01:00.5 UTC"), "{beyond}");
    assert_eq!(list(&site.store).unwrap()[0].log_to_ms, Some(60_500));
    assert_eq!(verify(&site.store, id).unwrap().log_to_ms, Some(60_500));
}

#[test]
fn the_reported_time_can_be_restored_without_archived_log() {
    let mut site = Site::new("no-log");
    site.write(10);
    site.back_up(1);
    let time_ms = StoreContents::read(&site.store, CLUSTER).unwrap().restorable_ms().unwrap();
    assert_eq!(site.restored("reported", RestoreTarget::Time(time_ms, None)).unwrap(), 11);
    assert!(site.restored("later", RestoreTarget::Time(time_ms + 1, None)).is_err());
}

/// The broker was killed after it had sent the catalog's log, and before it had sent that of the new partitions.
#[test]
fn the_restorable_time_ends_before_a_topic_whose_log_is_not_archived() {
    let mut site = Site::new("new-topic");
    site.back_up(1);
    let mut stream = site.stream().unwrap();
    site.write(2);
    let mut topic = Vec::new();
    TopicValue { name: "new", first_partition: 2, partition_count: 2, ..TopicValue::default() }
        .put(&mut topic);
    append_event(
        &mut *site.io,
        &mut site.journal,
        3400,
        (ValueType::Topic, TopicIntent::Created.into()),
        &topic,
    );
    site.write(3);
    site.send(&mut stream);
    let restorable_ms = || list(&site.store).unwrap()[0].log_to_ms;
    assert_eq!(restorable_ms(), Some(3399));
    assert_eq!(site.restored("before", RestoreTarget::Latest).unwrap(), 3);

    let idle = |partition| Mark {
        partition: PartitionId::of(partition),
        term: 1,
        index: 0,
        covered_ms: 5000,
        documents: Default::default(),
    };
    save_marks(&site.store, CLUSTER, BrokerId(1), &[idle(2)]).unwrap();
    assert_eq!(restorable_ms(), Some(3399), "partition 3 is still missing");
    save_marks(&site.store, CLUSTER, BrokerId(1), &[idle(2), idle(3)]).unwrap();
    assert_eq!(restorable_ms(), Some(5000));
}

/// Brokers crashed repeatedly before they archived any log, while several backups were made.
#[test]
fn log_between_backups_is_sent_although_later_ones_were_made_before_it() {
    let mut site = Site::new("between");
    site.back_up(1);
    site.write(5);
    site.back_up(2);
    site.write(3);
    let mut stream = site.stream().unwrap();
    assert_eq!(stream.sent_index(), 1);
    site.send(&mut stream);
    assert_eq!(site.restored("between", RestoreTarget::Time(4000, None)).unwrap(), 4);
    assert_eq!(site.restored("behind", RestoreTarget::Time(9000, None)).unwrap(), 9);
}

#[test]
fn pieces_that_overlap_or_belong_to_another_log_do_no_harm() {
    let mut site = Site::new("overlap");
    site.back_up(1);
    let (mut first, mut second) = (site.stream().unwrap(), site.stream().unwrap());
    for _ in 0..5 {
        site.write(3);
        site.send(&mut first);
        site.write(2);
        site.send(&mut second);
    }
    site.send(&mut first);
    // The cluster is recreated with an empty disk, so its log reuses the same indexes.
    let mut other = Site::new("overlap-anew");
    other.store = Arc::clone(&site.store);
    other.now_ms = 500_000;
    other.back_up(2);
    let mut stream = other.stream().unwrap();
    assert_eq!(stream.sent_index(), 1, "the first cluster's pieces do not continue this log");
    other.write(60);
    other.send(&mut stream);
    assert_eq!(site.restored("past", RestoreTarget::Time(20_000, None)).unwrap(), 20);
    assert_eq!(site.restored("present", RestoreTarget::Time(531_000, None)).unwrap(), 31);
}

#[test]
fn a_gap_ends_the_restorable_range_until_the_next_backup() {
    let mut site = Site::new("gap");
    site.back_up(1);
    let mut stream = site.stream().unwrap();
    site.write(10);
    site.send(&mut stream);
    drop(stream);
    // The log is compacted while no archiver is running.
    site.write(200);
    let end = site.journal.last_index();
    assert!(site.journal.compact_keeping(Index::new(end.get()), 0) > 0, "some log is compacted");
    assert!(site.stream().is_none());
    assert_eq!(site.restored("before", RestoreTarget::Time(9_000, None)).unwrap(), 9);
    let lost = site.restored("lost", RestoreTarget::Time(20_000, None)).unwrap_err().to_string();
    assert!(lost.contains("backup 1 ends at"), "{lost}");
}

#[test]
fn a_corrupt_piece_is_detected_and_never_restored() {
    let mut site = Site::new("corrupt-piece");
    let id = site.back_up(1);
    let mut stream = site.stream().unwrap();
    site.write(10);
    site.send(&mut stream);
    let piece = site.pieces().pop().unwrap();
    let whole = std::fs::read(&piece).unwrap();
    let mut bytes = whole.clone();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    std::fs::write(&piece, &bytes).unwrap();
    let found = verify(&site.store, id).unwrap_err();
    assert!(matches!(found, BackupError::Corrupt { .. }), "{found}");
    assert!(matches!(site.restored("x", RestoreTarget::Time(5000, None)), Err(BackupError::Corrupt { .. })));
    std::fs::write(&piece, &whole).unwrap();
    assert_eq!(site.restored("y", RestoreTarget::Time(5000, None)).unwrap(), 5);
}

#[test]
fn archived_log_is_deleted_with_the_last_backup_that_needs_it() {
    let mut site = Site::new("pruned");
    let first = site.back_up(1);
    let mut stream = site.stream().unwrap();
    site.write(10);
    site.send(&mut stream);
    let second = site.back_up(2);
    let mut stream = site.stream().unwrap();
    site.send(&mut stream);
    site.write(10);
    site.send(&mut stream);
    let before = site.pieces().len();
    assert!(delete(&site.store, first, "somebody").unwrap());
    let after = site.pieces().len();
    assert!(0 < after && after < before, "{after} of {before} pieces are left");
    assert_eq!(site.restored("late", RestoreTarget::Time(20_000, None)).unwrap(), 20);
    assert!(
        site.restored("early", RestoreTarget::Time(5000, None))
            .unwrap_err()
            .to_string()
            .contains("first backup")
    );
    assert!(delete(&site.store, second, "somebody").unwrap());
    assert!(site.pieces().is_empty() && site.stream().is_none());
}

#[test]
fn each_restored_cluster_gets_its_own_copy_number() {
    let mut site = Site::new("copies");
    let id = site.back_up(1);
    let join = |cluster, node, token| join_copy(&site.store, id, cluster, BrokerId(node), token).unwrap();
    assert_eq!([join(7, 0, 10), join(7, 1, 11), join(7, 2, 12)], [1, 1, 1]);
    assert_eq!(join(7, 1, 11), 1, "an interrupted restore keeps its copy number");
    assert_eq!([join(7, 2, 22), join(7, 0, 20), join(7, 1, 21)], [2, 2, 2]);
    assert_eq!(join(8, 0, 30), 1, "another name");
    delete(&site.store, id, "somebody").unwrap();
    assert!(list(&site.store).unwrap().is_empty());
}

/// The first backup of a restored cluster has the time as its id. Users may continue with smaller ids.
#[test]
fn the_log_after_the_oldest_backup_is_kept_whatever_its_id() {
    let mut site = Site::new("unordered-ids");
    site.back_up(20_260_131_235_959);
    let mut stream = site.stream().unwrap();
    site.write(10);
    site.send(&mut stream);
    site.back_up(2);
    let last = site.back_up(3);
    assert!(delete(&site.store, last, "somebody").unwrap());
    assert_eq!(site.restored("early", RestoreTarget::Time(5000, None)).unwrap(), 5);
}
