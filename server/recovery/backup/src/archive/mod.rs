//! The log behind backups: brokers send it while they run, so that a restore can go back to any moment.
//!
//! ```text
//! log/CLUSTER/PARTITION/FIRST-LAST-BEFORE-AFTER-FROM-TO    entries FIRST to LAST with the chain values before and after
//!                                                          them, and the times of their first and last record
//! log/CLUSTER/reached-BROKER                               up to when the store has all that the broker has led
//! log/CLUSTER/topic-PARTITION-COUNT-TIME                   empty: these partitions were created at this time
//! log/CLUSTER/deleted-PARTITION-COUNT-TIME                 empty: these partitions were deleted at this time
//! ```
//!
//! Invariants
//! 1. A piece is never written again. One that goes when others are joined to a longer one is a part of that.
//! 2. A piece continues the log only where its chain values say so, whoever wrote it: two brokers that both take
//!    themselves for the leader may write pieces that overlap.
//! 3. What is needed is log behind a backup. Without a complete backup nothing is sent.
//! 4. A topic's object is written before the piece that creates or deletes its partitions, so a listing shows every
//!    partition that a restore needs.

mod archiver;
mod follow;
mod piece;
mod prune;
mod reach;
mod records;
mod ship;
mod topic_change;

pub use archiver::{ARCHIVE_INTERVAL, ArchiveGaps, log_archiver};
pub(crate) use follow::{Until, decode, follow};
pub(crate) use piece::Piece;
pub(crate) use prune::{prune, unneeded_log};
pub(crate) use reach::{Archive, list_pieces, list_pieces_after};
pub use reach::{Mark, keep_marks, marks_of};
pub use records::read_archived_records;
pub use ship::{LogStream, Stored};
pub(crate) use topic_change::{Coverage, TopicChange, latest_covered_ms};
