//! Log archiving: brokers continuously upload the log after a backup, which allows point-in-time restore.
//!
//! ```text
//! log/CLUSTER/PARTITION/FIRST-LAST-BEFORE-AFTER-FROM-TO    entries FIRST to LAST with the chain values before and after
//!                                                          them, and the times of their first and last record
//! log/CLUSTER/reached-BROKER                               progress marks of the partitions that the broker has led
//! log/CLUSTER/topic-PARTITION-COUNT-TIME                   empty: these partitions were created at this time
//! log/CLUSTER/deleted-PARTITION-COUNT-TIME                 empty: these partitions were deleted at this time
//! log/CLUSTER/ahead-PARTITION-INDEX-SEEN-STAMPED           empty: the timestamps were ahead of the clock (clock_error.rs)
//! log/CLUSTER/reset-PARTITION-INDEX-SEEN-STAMPED           empty: the timestamps go back after this entry
//! ```
//!
//! Invariants
//! 1. Pieces are immutable. A merge deletes only pieces that the merged piece contains.
//! 2. A piece continues the log only if its chain values match, whoever wrote it. Two brokers that both believe
//!    that they are the leader may write overlapping pieces.
//! 3. Only the log after a backup is useful, so nothing is uploaded until a backup is complete.
//! 4. A topic's object is written before the piece that creates or deletes its partitions, so a listing shows every
//!    partition that a restore needs.

mod archiver;
mod branches;
mod clock_error;
mod divergence;
mod documents;
mod follow;
mod piece;
mod prune;
mod reach;
mod records;
mod ship;
mod topic_change;

pub use archiver::{ARCHIVE_INTERVAL, ArchiveGaps, log_archiver};
pub(crate) use clock_error::ClockError;
pub use divergence::DivergenceCheck;
pub(crate) use documents::{ArchivedDocument, find_missing, list_documents};
pub use documents::{DocumentChange, DocumentSource, Tally};
pub(crate) use follow::{Until, decode, follow};
pub(crate) use piece::Piece;
pub(crate) use prune::{prune, unneeded_log};
pub(crate) use reach::{Archive, list_pieces, list_pieces_after};
pub use reach::{Mark, load_marks, save_marks};
pub use records::{Archived, read_archived_records};
pub use ship::{LogStream, StoreContents};
pub(crate) use topic_change::{Coverage, TopicChange, latest_covered_ms};
