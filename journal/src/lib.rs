//! The append-only log of one partition: segments, flush, recovery, readers.
//!
//! # Fault model
//!
//! A crash keeps any subset of the 512-byte sectors of writes in flight, and may lose any unflushed write or rename.
//! The disk may return changed bits, write to the wrong location, or acknowledge a write without storing it. After a
//! failed write or flush the state of the file's pages is unknown, so the process ends ([`JournalFatal`]).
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
//! All numbers are little-endian. The checksum is XXH3-64. An entry has the same checksum in both forms: fields that
//! the packed header omits are hashed as well.
//!
//! An entry's *chain value* is its checksum. It covers the previous chain value, and so the whole log up to the entry.
//! Each byte of content is hashed once: the block's checksum covers only its header, which contains the chain value of
//! the last entry.
//!
//! # Invariants
//!
//! 1. A written block is never overwritten: it is padded, and the next block follows it. After a start or a truncation
//!    the journal continues in a new segment, whose header contains the index and the chain value that it follows.
//! 2. The **watermark** of a block is the last index that was known to be durable when the write was started. A missing
//!    or broken entry at or below a later watermark is damage, which is reported and never dropped. Above all watermarks
//!    it is the torn tail of a crash.
//! 3. A segment is zero-filled, renamed and its directory synced before the first write. No block in the file has its
//!    generation. A mapped segment is never recycled. Segments are removed one by one, the oldest first.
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
mod options;
mod reader;
mod recovery;
mod shared;

pub use error::{AppendError, JournalFatal, OpenError, ReadError};
pub use holds::LogHold;
pub use journal::{BlockInfo, EntryWriter, Journal, JournalStatus};
pub use layout::{
    BLOCK_HEADER_BYTES, ENTRY_HEADER_BYTES, EntryHeader, FORMAT_VERSION, Identity, PACKED_HEADER_BYTES,
    SEGMENT_HEADER_BYTES, chain_start, checksum,
};
pub use options::{FlushPolicy, Options};
pub use reader::{Entry, Reader};
pub use recovery::{
    DamageCause, DamagedRange, LogPosition, LostEnd, Rebuild, Rebuilt, Recovered, RecoveryReport,
    scan_for_fuzzing,
};
pub use shared::JournalHandle;
