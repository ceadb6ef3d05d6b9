//! The speed of recovery, compared with a sequential read of the same files.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use tidemill_core::io::{AlignedBuffer, BackendChoice, Files, OpenOptions, RealFiles, Token, open_io};
use tidemill_journal::{Identity, Journal, Options};

use super::tidemill::try_append;
use crate::report::{Figure, Group, Report, Row};

/// Results for one log.
#[derive(Debug, Clone, Copy)]
struct Measured {
    /// Total size of the segments.
    bytes: u64,
    entry_count: u64,
    /// Time to read the files with O_DIRECT in steps of 1 MiB.
    read_time: Duration,
    /// Time of the recovery, including all checksums.
    recovery_time: Duration,
}

/// Writes a log of about `bytes` bytes with entries of each size, reads its files, and recovers it.
///
/// # Errors
/// An operation failed; the error is its text.
pub fn measure_recovery(directory: &Path, bytes: u64, entry_sizes: &[usize]) -> io::Result<Report> {
    let group = |entry_bytes: &usize| {
        let directory = directory.join(format!("recovery-bench-{}", std::process::id()));
        let measured = measure(&directory, bytes, *entry_bytes);
        let _ = std::fs::remove_dir_all(&directory);
        let Measured { bytes, entry_count, read_time, recovery_time } = measured?;
        let row = |name: &str, time: Duration| Row {
            bytes: Some(bytes as f64 / entry_count as f64),
            ..Row::new(name, entry_count as f64 / time.as_secs_f64())
        };
        let limit = Row { is_limit: true, ..row("raw: its files are read", read_time) };
        let rows = vec![row("a log is recovered", recovery_time), limit];
        Ok(Group::new(format!("entries of {entry_bytes} B"), None, Figure::Rate, rows))
    };
    Ok(Report {
        subject: "journal",
        about: format!("Recovery of a {} MB log, by entry size.", bytes / 1_000_000),
        groups: entry_sizes.iter().map(group).collect::<io::Result<_>>()?,
        ..Report::default()
    })
}

fn measure(directory: &Path, bytes: u64, entry_bytes: usize) -> io::Result<Measured> {
    let options = Options::new(Identity { cluster: 1, partition: 1 }, Token::new(1, 0));
    let entry_count = write(directory, &options, bytes, entry_bytes)?;
    let start = Instant::now();
    let mut read_bytes = 0;
    let mut buffer = AlignedBuffer::new(1024 * 1024);
    for entry in RealFiles.list(directory)? {
        let direct = OpenOptions { direct: true, ..OpenOptions::default() };
        let file = RealFiles.open(&directory.join(&entry.name), direct)?;
        let mut offset = 0;
        while offset < entry.length {
            offset += RealFiles.read_at(&file, offset, &mut buffer)? as u64;
        }
        read_bytes += offset;
    }
    let read_time = start.elapsed();
    let start = Instant::now();
    let recovered = Journal::recover(&RealFiles, directory, &options).map_err(io::Error::other)?;
    let recovery_time = start.elapsed();
    assert_eq!(recovered.report.last_index, entry_count, "all entries are recovered");
    Ok(Measured { bytes: read_bytes, entry_count, read_time, recovery_time })
}

fn write(directory: &Path, options: &Options, bytes: u64, entry_bytes: usize) -> io::Result<u64> {
    let (mut io, _) = open_io(BackendChoice::Auto, 32).map_err(io::Error::other)?;
    let opened = Journal::open(&mut *io, directory, options.clone());
    let (mut journal, _) = opened.map_err(io::Error::other)?;
    let payload = super::load::random_bytes(entry_bytes);
    let mut completions = Vec::new();
    while journal.status().written_bytes < bytes || !journal.is_idle() {
        while journal.status().written_bytes < bytes && try_append(&mut journal, &payload)? {}
        journal.submit(&mut *io, 0).map_err(io::Error::other)?;
        io.wait(None, &mut completions).map_err(io::Error::other)?;
        for completion in completions.drain(..) {
            journal.on_completion(&mut *io, completion).map_err(io::Error::other)?;
        }
    }
    Ok(journal.durable_index().get())
}
