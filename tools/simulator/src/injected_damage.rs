//! Decides what may be damaged, and records it. Durable log blocks and snapshots are damaged, but never what a quorum
//! needs:
//!
//! - an entry is damaged on a minority of its replicas at a time, and only when all of them have it. All replicas may
//!   be damaged at different entries;
//! - after a damaged block there is an intact one that was written when the damaged one was known to be durable.
//!   Otherwise damage could not be distinguished from a torn tail, so the last write of a disk is not protected;
//! - a broker keeps one intact snapshot, or its whole log.
//!
//! Damage ends when its bytes have changed: the segment was rebuilt or removed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tidemill_core::ids::PartitionId;
use tidemill_core::io::sim::SimDisk;
use tidemill_journal::{BlockInfo, Identity, Journal};

use super::rng::Rng;

/// Maximum number of damaged regions of one replica.
const OPEN_COUNT_MAX: usize = 6;
/// The same for runs with heavy damage. A log with slightly more damage counts as lost and is quarantined.
const OPEN_COUNT_MAX_HEAVY: usize = tidemill_raft::limits::CORRUPT_RANGE_COUNT_MAX - 4;

/// A damaged part of a disk.
#[derive(Debug)]
pub struct DamagedRegion {
    /// The machine.
    pub host: usize,
    /// The partition.
    pub partition: PartitionId,
    /// First unreadable entry.
    pub first: u64,
    pub last: u64,
    /// Whether it is in the log, not in a snapshot.
    pub is_of_log: bool,
    path: PathBuf,
    offset: usize,
    bytes: Vec<u8>,
}

/// All damage that still exists.
#[derive(Debug)]
pub struct InjectedDamage {
    open: Vec<DamagedRegion>,
    /// Maximum number of regions of one replica.
    open_count_max: usize,
    /// Machines and partitions whose logs may permanently lack entries, because a segment was rebuilt without those
    /// that a snapshot covers.
    once_damaged: BTreeSet<(usize, PartitionId)>,
    /// Damaged regions of logs that no longer exist.
    pub closed_count: u64,
}

/// A block of a replica's log.
#[derive(Debug)]
pub struct LogBlock {
    /// Path of the segment.
    pub path: PathBuf,
    /// Location and content.
    pub place: BlockInfo,
}

impl InjectedDamage {
    /// Starts without damage. `is_heavy` allows many regions.
    pub fn new(is_heavy: bool) -> Self {
        let open_count_max = if is_heavy { OPEN_COUNT_MAX_HEAVY } else { OPEN_COUNT_MAX };
        Self { open: Vec::new(), open_count_max, once_damaged: BTreeSet::new(), closed_count: 0 }
    }

    /// Removes regions whose bytes have changed.
    pub fn close_healed(&mut self, disk_of: impl Fn(usize) -> SimDisk) {
        let healed = self.open.extract_if(.., |region| {
            let content = disk_of(region.host).content(&region.path).unwrap_or_default();
            !content.get(region.offset..).is_some_and(|bytes| bytes.starts_with(&region.bytes))
        });
        for region in healed.filter(|region| region.is_of_log) {
            self.closed_count += 1;
            self.once_damaged.insert((region.host, region.partition));
        }
    }

    /// Removes all regions of a machine whose disk was replaced.
    pub fn forget(&mut self, host: usize) {
        self.open.retain(|region| region.host != host);
        self.once_damaged.retain(|(machine, _)| *machine != host);
    }

    /// Whether there is no damage.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether the log or a snapshot of a replica is damaged.
    pub fn has(&self, host: usize, partition: PartitionId) -> bool {
        self.open.iter().any(|region| (region.host, region.partition) == (host, partition))
    }

    /// Whether the log of a replica is damaged, or was and may have gaps.
    pub fn had(&self, host: usize, partition: PartitionId) -> bool {
        self.once_damaged.contains(&(host, partition)) || self.has(host, partition)
    }

    /// Whether anything on a machine is damaged.
    pub fn is_on(&self, host: usize) -> bool {
        self.open.iter().any(|region| region.host == host)
    }

    /// Whether these entries of a machine may be damaged, considering other damage.
    pub fn allow(&self, host: usize, partition: PartitionId, entries: (u64, u64)) -> bool {
        let of = |region: &&DamagedRegion| region.partition == partition;
        let elsewhere = |region: &DamagedRegion| {
            region.host != host && region.first <= entries.1 && entries.0 <= region.last
        };
        let own = self.open.iter().filter(of).filter(|region| region.host == host).count();
        own < self.open_count_max && !self.open.iter().filter(of).any(elsewhere)
    }

    /// Overwrites a region and records it.
    pub fn inject(
        &mut self,
        disk: &SimDisk,
        (host, partition): (usize, PartitionId),
        (first, last): (u64, u64),
        (path, offset, bytes): (&Path, usize, Vec<u8>),
    ) {
        disk.overwrite(path, offset, &bytes);
        let is_of_log = path.extension().is_some_and(|suffix| suffix == "segment");
        self.open.push(DamagedRegion {
            host,
            partition,
            first,
            last,
            is_of_log,
            path: path.to_owned(),
            offset,
            bytes,
        });
    }
}

/// The durable blocks of a replica, in the order of writing.
pub fn log_blocks(disk: &SimDisk, directory: &Path, identity: Identity) -> Vec<LogBlock> {
    let mut blocks = Vec::new();
    for path in disk.paths() {
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        if path.parent() != Some(directory) || !name.ends_with(".segment") {
            continue;
        }
        let content = disk.durable_content(&path).unwrap_or_default();
        let places = Journal::blocks_of(&name, &content, identity);
        blocks.extend(places.into_iter().map(|place| LogBlock { path: path.clone(), place }));
    }
    blocks
}

/// Whether damage of block `at` can be distinguished from a torn tail: the watermark of a later block covers it.
pub fn has_witness(blocks: &[LogBlock], at: usize) -> bool {
    let last = blocks[at].place.last_index;
    blocks[at + 1..].iter().any(|block| block.place.watermark >= last)
}

/// The damaged content of a block: a flipped bit, zeros (a lost write), or another block (a misdirected write).
pub fn damaged_block(disk: &SimDisk, blocks: &[LogBlock], at: usize, rng: &mut Rng) -> Vec<u8> {
    let read = |block: &LogBlock| {
        let content = disk.content(&block.path).unwrap_or_default();
        content[block.place.offset as usize..][..block.place.bytes as usize].to_vec()
    };
    let mut bytes = read(&blocks[at]);
    let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let other = rng.below(blocks.len());
    match rng.below(3) {
        0 => bytes.fill(0),
        1 if other != at => {
            let found = read(&blocks[other]);
            let length = found.len().min(bytes.len());
            bytes[..length].copy_from_slice(&found[..length]);
        }
        _ => bytes[rng.below(used.max(1))] ^= 1 << rng.below(8),
    }
    bytes
}

/// Complete snapshots of a replica, oldest first.
pub fn snapshots(disk: &SimDisk, directory: &Path) -> Vec<PathBuf> {
    let is_one = |path: &PathBuf| {
        let suffix = path.extension().map(|suffix| suffix.to_string_lossy().into_owned());
        path.parent() == Some(directory) && matches!(suffix.as_deref(), Some("snapshot" | "installed"))
    };
    disk.paths().into_iter().filter(is_one).collect()
}
