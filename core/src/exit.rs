//! Exit codes. A process that cannot go on prints a reason to stderr and ends with a code for the kind of reason, so
//! that supervisors need not parse text.

use std::fmt;
use std::io::Write;

/// What ended the process. The numbers are a public interface: never change one, only add new ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum ExitCode {
    /// The process was asked to stop and has stopped in order.
    Success = 0,
    /// The command line is wrong.
    Usage = 2,
    /// The configuration is wrong.
    Configuration = 10,
    /// The data directory is missing, belongs to another program, is locked, or has an unknown version.
    DataDirectory = 11,
    /// An address to listen on is taken or not allowed.
    Port = 12,
    /// The machine lacks something: a usable `Io` backend, file descriptors or memory.
    Machine = 13,
    /// A write or flush failed. The state of the file is unknown, so nothing is retried.
    IoFailure = 20,
    /// Acknowledged data is damaged and no other copy can repair it.
    Damage = 21,
    /// The disk is full, and compaction cannot free space either.
    DiskFull = 22,
    /// This replica's state differs from the majority's.
    Divergence = 23,
    /// An event of the log cannot be applied.
    Replay = 24,
    /// A thread panicked outside the one place that catches panics: an invariant is broken.
    Panic = 70,
    /// The process was asked twice to stop, or stopping took too long. Operations under way were abandoned.
    Forced = 130,
}

impl ExitCode {
    /// Every code, for documentation and tests.
    pub const ALL: [Self; 13] = [
        Self::Success,
        Self::Usage,
        Self::Configuration,
        Self::DataDirectory,
        Self::Port,
        Self::Machine,
        Self::IoFailure,
        Self::Damage,
        Self::DiskFull,
        Self::Divergence,
        Self::Replay,
        Self::Panic,
        Self::Forced,
    ];

    /// The number that the parent process sees.
    pub const fn code(self) -> u8 {
        self as u8
    }

    /// The name in logs and documentation.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Success => "success",
            Self::Usage => "usage",
            Self::Configuration => "configuration",
            Self::DataDirectory => "data directory",
            Self::Port => "port",
            Self::Machine => "machine",
            Self::IoFailure => "io failure",
            Self::Damage => "damage",
            Self::DiskFull => "disk full",
            Self::Divergence => "divergence",
            Self::Replay => "replay",
            Self::Panic => "panic",
            Self::Forced => "forced",
        }
    }
}

impl fmt::Display for ExitCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} (exit code {})", self.name(), self.code())
    }
}

/// A reason to end the process. Components return it instead of exiting, so that the simulator can run them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {reason}")]
pub struct Fatal {
    /// The kind of reason.
    pub code: ExitCode,
    /// What happened and where, for operators.
    pub reason: String,
}

impl Fatal {
    /// A reason with this exit code.
    pub fn new(code: ExitCode, reason: impl fmt::Display) -> Self {
        Self { code, reason: reason.to_string() }
    }

    /// Ends the process at once with this reason.
    pub fn exit(&self) -> ! {
        exit(self.code, &self.reason)
    }
}

/// Prints the reason and ends the process without destructors or exit handlers. Other threads run until the end, and
/// the state that destructors would use may be the broken one.
#[allow(unsafe_code)]
pub fn exit(code: ExitCode, reason: &str) -> ! {
    // `eprintln!` would panic when stderr is closed.
    let _ = writeln!(std::io::stderr(), "tidemill: fatal: {code}: {reason}");
    // SAFETY: ends the process; nothing runs afterwards.
    unsafe { libc::_exit(i32::from(code.code())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_distinct() {
        let mut codes: Vec<u8> = ExitCode::ALL.iter().map(|code| code.code()).collect();
        codes.sort_unstable();
        codes.dedup();
        assert_eq!(codes.len(), ExitCode::ALL.len());
        // Shells use 128 and above for signals. Only the code for an interrupt is shared with them.
        assert!(codes.iter().all(|code| *code < 128 || *code == ExitCode::Forced.code()));
    }

    #[test]
    fn a_fatal_names_kind_and_place() {
        let fatal = Fatal::new(ExitCode::IoFailure, "fdatasync of 3/journal/7: EIO");
        assert_eq!(fatal.to_string(), "io failure (exit code 20): fdatasync of 3/journal/7: EIO");
    }
}
