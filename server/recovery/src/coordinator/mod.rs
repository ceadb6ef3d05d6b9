//! Backups while the broker runs.
//!
//! ```text
//! coordinator ── Hold, Mark, Release ──▶ all brokers: make one consistent cut (tidemill_backup::cut)
//!             ── Take ────────────────▶ partition leaders: upload the files that the store is missing (participant.rs)
//!             ── Look ────────────────▶ partition leaders: poll until the backup is complete (creation.rs)
//! ```
//!
//! With `--backup-log` each leader also archives the log since the last backup (archiving.rs). A cluster starts backups
//! by itself after a restore or a gap, and with `--backup-interval-seconds` (automatic.rs), and deletes the expired
//! ones (retention.rs). Each broker checks and reports what the store can restore (monitor.rs).
//!
//! `docs/internals/backup.md` explains why the cut is consistent.

mod archiving;
mod automatic;
mod creation;
mod dead_letters;
mod history;
mod lost_store;
mod messages;
mod monitor;
mod other_writers;
mod participant;
mod retention;

pub use archiving::Archiving;
pub use creation::{Coordinator, Refused};
pub use history::HistoryBackup;
pub(crate) use history::restore_history;
pub use monitor::Recoverability;
pub use participant::{Journals, Participant};
