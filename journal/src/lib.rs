//! The append-only, on-disk log of one partition.
//!
//! A [`Journal`] is the writer. It runs on the partition's shard, collects entries into blocks, and makes each block
//! durable with one write. Other threads use a [`JournalHandle`] to access the log, a [`Reader`] to read its entries,
//! and a [`LogHold`] to protect entries from compaction. `tidemill-partition` stores the Raft log in a journal.
//! `docs/internals/journal.md` explains the design.
//!
//! # Fault model
//!
//! A crash may persist any subset of the 512-byte sectors of the writes in flight, and it may lose any write or rename
//! that has not been flushed. The disk may return corrupt data, write to the wrong location, or acknowledge a write
//! without storing it. After a failed write or flush, the state of the file's pages is unknown, so the process exits
//! ([`JournalFatal`]).
//!
//! # Layout
//!
//! ```text
//! directory/   0000000000000001.segment   0000000000000002.segment   (and *.tmp: in preparation or recycled)
//!              (the name is the generation, a new one at each use of a file)
//!
//! segment      ┌──────────────┬─────────────────────────┬────────────────────┬ ─ ─ ─
//! 4..64 MiB    │ header 4 KiB │ block, n * 4 KiB        │ block              │ zeros, or old content
//!              └──────────────┴─────────────────────────┴────────────────────┴ ─ ─ ─
//! header       magic, version, cluster, partition, generation, segment bytes,
//!              base: index, chain, term, position before the segment; watermark; checksum
//!
//! block        ┌─────────────────────┬───────┬───────┬───────┬─────────┐
//! one write    │ block header 112 B  │ entry │ entry │ entry │ padding │   local to this replica
//!              └─────────────────────┴───────┴───────┴───────┴─────────┘
//!   0 magic u32      8 checksum u64 (of 16..112)  16 generation u64   24 offset u64   32 length u32
//!   4 version u32   36 content bytes u32          40 first index u64  48 last index u64
//!                   56 watermark u64              64 chain after u64  72 last term u64
//!                   80 first position i64         88 next position i64
//!                   96 chain before u64          104 first term u64
//!
//! entry        ┌─────────────────────┬──────────────────────────────┬───────────┐
//! in a block   │ header 16 or 24 B   │ records: opaque bytes        │ pad to 8  │
//!              └─────────────────────┴──────────────────────────────┴───────────┘
//!   0 record bytes u32 (highest bit: a term follows)   4 record count u32   8 checksum u64   [16 term u64]
//!
//! entry        ┌─────────────────────┬──────────────────────────────┬───────────┐
//! replicated   │ entry header 64 B   │ records: opaque bytes        │ pad to 8  │   equal everywhere
//!              └─────────────────────┴──────────────────────────────┴───────────┘
//!   0 magic u32      8 checksum u64 (of 16..length)  16 chain before u64   24 cluster u64    32 partition u32
//!   4 length u32    36 record count u32              40 term u64           48 index u64      56 first position i64
//! ```
//!
//! All numbers are little-endian, and all checksums are XXH3-64. An entry has the same checksum in both forms, because
//! the checksum also covers the fields that the packed header omits.
//!
//! An entry's checksum is also called its *chain value*. It covers the previous chain value and therefore the entire
//! log up to that entry. Each byte of content is hashed only once: a block's checksum covers just the block header,
//! which contains the chain value of the block's last entry.
//!
//! # Invariants
//!
//! 1. A block is never overwritten. It is padded, and the next block follows it. After a restart or a truncation, the
//!    journal continues in a new segment whose header contains the preceding index and chain value.
//! 2. The *watermark* of a block is the last index that was known to be durable when the block's write started. A
//!    missing or invalid entry at or below a later block's watermark is corruption, which is reported and never
//!    silently dropped. An invalid entry above all watermarks is the torn tail of a crash.
//! 3. Before the first write to a segment, the file is filled with zeros or recycled, it is renamed, and its directory
//!    is synced. No block that is already in the file has the segment's generation. A segment is never recycled while
//!    it is memory-mapped. Segments are removed one at a time, oldest first.
//! 4. The journal does not interpret records.

mod backlog;
pub mod calibrate;
pub mod doctor;
mod error;
#[doc(hidden)]
pub mod fuzzing;
mod holds;
mod journal;
mod layout;
mod lost_segments;
mod options;
mod reader;
mod recovery;
mod shared;

pub use error::{AppendError, JournalFatal, OpenError, ReadError};
pub use holds::LogHold;
pub use journal::{BlockInfo, EntryWriter, Journal, JournalStatus};
pub use layout::{
    BLOCK_HEADER_BYTES, ENTRY_HEADER_BYTES, EntryHeader, FORMAT_VERSION, Identity, PACKED_HEADER_BYTES,
    SEGMENT_HEADER_BYTES, chain_start, checksum, count_with_jump,
};
pub use options::{FlushPolicy, Options};
pub use reader::{Entry, Reader};
pub use recovery::{
    DamageCause, DamagedRange, LogPosition, LostEnd, Rebuild, Rebuilt, Recovered, RecoveryReport,
    SegmentMark, scan_for_fuzzing,
};
pub use shared::JournalHandle;
