//! The results of recovery.

use std::fmt;
use std::path::PathBuf;

/// Why bytes are damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DamageCause {
    /// A header or content does not match its checksum: bit rot or a torn write.
    Checksum,
    /// No block of this generation was stored there: a lost write.
    Missing,
    /// A block of another location was stored there: a misdirected write.
    Misdirected,
    /// The disk cannot read the bytes.
    Unreadable,
    /// The segment's header is missing or broken.
    SegmentHeader,
    /// An intact block does not follow the previous one.
    Chain,
}

impl fmt::Display for DamageCause {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Checksum => "checksum does not match (bit rot or torn write)",
            Self::Missing => "the block is empty (lost write)",
            Self::Misdirected => "the block belongs to another location (misdirected write)",
            Self::Unreadable => "the disk reported a read error",
            Self::SegmentHeader => "the segment header is corrupt",
            Self::Chain => "the block does not follow the previous one",
        })
    }
}

/// A damaged range of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedRange {
    /// The file.
    pub segment: PathBuf,
    /// Offset of the first damaged block.
    pub offset: u64,
    /// Length of the damage.
    pub bytes: u64,
    /// First entry that cannot be read.
    pub first_index: u64,
    /// Last entry that cannot be read.
    pub last_index: u64,
    /// The kind of damage.
    pub cause: DamageCause,
}

impl fmt::Display for DamagedRange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "entries {}..={} in {} at bytes {}..{}: {}",
            self.first_index,
            self.last_index,
            self.segment.display(),
            self.offset,
            self.offset + self.bytes,
            self.cause
        )
    }
}

/// Entries that were lost at the end of a log, as far as headers show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LostEnd {
    /// Index of the first missing or broken entry.
    pub first_index: u64,
    /// Index of the last one.
    pub last_index: u64,
    /// Term of the last one, if a header contains it.
    pub last_term: Option<u64>,
}

/// Identifies a segment. A log whose newest segment is older than one that it had has lost files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SegmentMark {
    /// The generation; 0 for no segment.
    pub generation: u64,
    /// Index of the entry before the segment.
    pub base_index: u64,
}

impl SegmentMark {
    /// The name of the segment's file.
    pub fn file_name(self) -> String {
        super::segment_name(self.generation)
    }
}

/// The results of recovery.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// First entry of the log; one more than `last_index` when it is empty.
    pub first_index: u64,
    /// Last intact entry.
    pub last_index: u64,
    /// Highest watermark. Entries up to it were durable before the last start.
    pub watermark: u64,
    /// Segments with live entries.
    pub segment_count: usize,
    /// The newest of them.
    pub newest: SegmentMark,
    /// Whether the file of that segment has lost its end, which may have had entries.
    pub is_cut_short: bool,
    /// Number of scanned bytes.
    pub scanned_bytes: u64,
    /// Length of the dropped torn tail: blocks that are incomplete or do not follow the log.
    pub torn_bytes: u64,
    /// Entries in the torn tail. They may have been acknowledged, if the tail is not torn but damaged. Until they are
    /// repaired, a replica must not vote for candidates with a shorter log.
    pub maybe_acknowledged: Option<LostEnd>,
    /// Damage at or below the watermark, ascending, each range followed by an intact entry. Only
    /// [`crate::Options::repairable`] allows it; otherwise opening fails with [`crate::OpenError::Damaged`].
    pub damaged: Vec<DamagedRange>,
    /// The filesystem does not support O_DIRECT. Buffered writes with fdatasync are used instead.
    pub buffered: bool,
}

impl fmt::Display for RecoveryReport {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "entries {}..={} in {} segments, {} bytes scanned",
            self.first_index, self.last_index, self.segment_count, self.scanned_bytes
        )?;
        if self.torn_bytes > 0 {
            write!(formatter, ", torn tail of {} bytes dropped", self.torn_bytes)?;
        }
        if let Some(LostEnd { first_index, last_index, .. }) = self.maybe_acknowledged {
            write!(formatter, ", entries {first_index}..={last_index} in it may have been acknowledged")?;
        }
        if self.buffered {
            formatter.write_str(", O_DIRECT refused: buffered writes")?;
        }
        self.damaged.iter().try_for_each(|range| write!(formatter, "; corrupt: {range}"))
    }
}
