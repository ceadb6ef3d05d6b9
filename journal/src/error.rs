//! Errors of the journal, grouped by how callers handle them.

use std::path::PathBuf;

use tidemill_core::exit::ExitCode;
use tidemill_core::io::IoError;

use crate::recovery::DamagedRange;

/// The process must end with this reason and the exit code of [`JournalFatal::exit_code`]. Never retry.
#[derive(Debug, Clone, thiserror::Error)]
pub enum JournalFatal {
    /// A write or flush failed, so the state of the file is unknown.
    #[error("journal: {0}; the state of the file is unknown, so the process exits instead of retrying")]
    Io(IoError),
}

impl JournalFatal {
    /// The exit code for this error.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Io(error) if error.is_disk_full() => ExitCode::DiskFull,
            Self::Io(_) => ExitCode::IoFailure,
        }
    }
}

/// The journal could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A disk operation failed.
    #[error("cannot open the journal: {0}")]
    Io(#[from] IoError),
    /// Acknowledged data is damaged. Nothing was changed.
    #[error("the journal in {} has corrupt entries that were already acknowledged: {}", directory.display(),
        list(damaged))]
    Damaged {
        /// The journal's directory.
        directory: PathBuf,
        /// Each damaged range.
        damaged: Vec<DamagedRange>,
    },
    /// The directory contains a segment of another cluster or partition.
    #[error("{} belongs to cluster {cluster} partition {partition}, not to this journal", path.display())]
    ForeignSegment {
        /// The file.
        path: PathBuf,
        /// The cluster in the segment's header.
        cluster: u64,
        /// The partition in the segment's header.
        partition: u32,
    },
    /// This build does not support the format version of a segment.
    #[error(
        "{} has journal format version {version}, but this build supports only version {}",
        path.display(), crate::layout::FORMAT_VERSION
    )]
    OtherFormat {
        /// The file.
        path: PathBuf,
        /// The version in the segment's header.
        version: u32,
    },
}

impl OpenError {
    /// The exit code for this error.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Io(error) if error.is_disk_full() => ExitCode::DiskFull,
            Self::Io(_) => ExitCode::IoFailure,
            Self::Damaged { .. } => ExitCode::Damage,
            Self::ForeignSegment { .. } | Self::OtherFormat { .. } => ExitCode::DataDirectory,
        }
    }
}

fn list(damaged: &[DamagedRange]) -> String {
    damaged.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// An entry was not appended. The log is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// All write buffers are waiting for the disk. Try again after a completion.
    #[error("the journal's write buffers are full")]
    Full,
    /// The entry exceeds the maximum size of a write.
    #[error("the entry is larger than {bytes_max} bytes")]
    TooLarge {
        /// The limit.
        bytes_max: usize,
    },
    /// An entry from another replica does not follow the last entry of this log.
    #[error("entry {found} from another replica does not follow entry {last}")]
    DoesNotFollow {
        /// Index of the entry.
        found: u64,
        /// Index of the last entry in this log.
        last: u64,
    },
}

/// An entry could not be read.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReadError {
    /// A disk operation failed.
    #[error("cannot read the journal: {0}")]
    Io(#[from] IoError),
    /// The requested entry was compacted.
    #[error(
        "the requested entries have been compacted; the log starts at index {first_index}, position {first_position}"
    )]
    Compacted {
        /// First index in the log.
        first_index: u64,
        /// First position in the log.
        first_position: i64,
    },
    /// Written bytes are damaged.
    #[error("the journal is corrupt: {0}")]
    Damaged(DamagedRange),
}

impl ReadError {
    /// The exit code for a process that needs the entry. A read error does not prove damage: the next start finds the
    /// unreadable entries and has them repaired.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Io(_) => ExitCode::IoFailure,
            Self::Compacted { .. } | Self::Damaged(_) => ExitCode::Damage,
        }
    }
}
