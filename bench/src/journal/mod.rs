//! The journal compared with a bare io_uring ring and with other libraries for the same work.
//!
//! The load is a closed loop: N records are in flight, and each acknowledged record is followed by the next at once.
//! Subjects take turns in short rounds, in a random order, so that other load on the machine affects all of them alike.
//! Reported ratios are medians of the ratios within rounds.
//!
//! For a fair comparison:
//! - All subjects write the same records, read the clock once per batch, and use the same kind of histogram.
//! - `raw` writes as many bytes as one journal block with all records in flight, from memory like the journal's (with
//!   huge pages if available), without touching them. `raw-copied` first copies each record into the buffer, the
//!   minimum for any log. `raw-framed` adds headers and checksums. `raw-blocking` uses pwrite and fdatasync on the
//!   calling thread. `raw-2-writes` and `raw-4-writes` divide the records in flight among concurrent writes. The best
//!   of these is the disk's limit for this load. `raw-equal` repeats the writes that `tidemill` made: the same size and
//!   concurrency.
//! - `fio` does the same as `raw`, if it is installed.
//! - Other libraries commit all waiting records together. Those that only write files (glommio, compio) write the
//!   format of `raw-framed` to zero-filled files.
//! - `tidemill` is the journal with the broker's settings, including the calibration at startup. It may submit some of
//!   the records in flight before the rest. `tidemill-one-write` submits all of them in one write, for a comparison at
//!   equal size.
//!
//! With a total size there is one long round of `raw` and `tidemill` alone, and the log keeps all of it, in segments that
//! are filled with zeros meanwhile.

mod encoding;
mod fio;
mod load;
mod raw;
mod recovery;
mod report;
mod tidemill;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidemill_core::InvalidValue;
use tidemill_core::io::{BackendChoice, DurableMethod, open_io};
use tidemill_core::random::Random;
use tidemill_journal::PACKED_HEADER_BYTES;
use tidemill_journal::calibrate::{Calibration, calibrate};

use raw::Filling;

pub use encoding::{append_records, measure_encoding};
pub(crate) use load::random_bytes;
pub use load::{Meter, Payloads, Round, fill_frames, frames_bytes, text_noise};
pub(crate) use raw::block_bytes;
pub use raw::{FILE_BYTES, create_zero_filled};
pub use recovery::measure_recovery;
pub use report::{Comparison, Comparisons, Point};

/// Maximum total size of the entries in flight. Several such writes fit into each subject's file.
const IN_FLIGHT_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum duration of the round before the measured ones.
const WARM_UP_MAX: Duration = Duration::from_millis(250);

/// Settings of a run.
#[derive(Debug, Clone)]
pub struct Settings {
    /// A directory on the measured disk.
    pub directory: PathBuf,
    /// Record sizes.
    pub record_bytes: Vec<usize>,
    /// Numbers of records in flight.
    pub in_flight: Vec<usize>,
    /// Number of rounds per subject and point.
    pub rounds: usize,
    /// Duration of a round.
    pub round_time: Duration,
    /// Only subjects whose names contain one of these strings; all if empty.
    pub only: Vec<String>,
    /// Durable method of the journal and of the bare ring. `None` uses the calibration.
    pub method: Option<DurableMethod>,
    /// Maximum number of concurrent writes of the journal. `None` uses the calibration.
    pub depth: Option<usize>,
    /// Minimum size of a write that the journal submits while another is in flight. `None` uses the calibration.
    pub overlap_bytes: Option<usize>,
    /// Ends a round when so many bytes of records are stored, and keeps them all.
    pub total_bytes: Option<u64>,
}

impl Settings {
    /// The settings of the project's published comparison.
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            record_bytes: vec![256, 4096],
            in_flight: vec![1, 64, 1024],
            rounds: 11,
            round_time: Duration::from_millis(250),
            only: Vec::new(),
            method: None,
            depth: None,
            overlap_bytes: None,
            total_bytes: None,
        }
    }

    /// Checks that the settings measure something, fit into the files, and can be divided among concurrent writes.
    ///
    /// # Errors
    /// The text says what is wrong.
    pub fn check(&self) -> Result<(), InvalidValue> {
        let Self { rounds, round_time, record_bytes, in_flight, .. } = self;
        let is_divisible = |count: usize| count == 1 || (count > 0 && count.is_multiple_of(4));
        let most = |list: &[usize]| list.iter().copied().max().unwrap_or(0);
        let entry_bytes = most(record_bytes).saturating_add(PACKED_HEADER_BYTES);
        let message = if *rounds == 0 || round_time.is_zero() {
            "at least one round is required, and a round must last at least one millisecond".to_owned()
        } else if record_bytes.is_empty() || record_bytes.contains(&0) || in_flight.is_empty() {
            "the record size and the number of records in flight must be at least 1".to_owned()
        } else if let Some(count) = in_flight.iter().find(|count| !is_divisible(**count)) {
            format!("the number of records in flight must be 1 or a multiple of 4, not {count}")
        } else if entry_bytes.saturating_mul(most(in_flight)) > IN_FLIGHT_BYTES_MAX {
            let most = IN_FLIGHT_BYTES_MAX / 1024 / 1024;
            format!("the records in flight must not exceed {most} MiB in total, including their headers")
        } else {
            return Ok(());
        };
        Err(InvalidValue(message))
    }
}

/// An implementation under measurement. Its files stay open during all rounds of a point.
pub trait Subject {
    /// The name in the report.
    fn name(&self) -> String;

    /// Keeps `in_flight` records in flight for `time`.
    ///
    /// # Errors
    /// The disk or the library failed.
    fn round(&mut self, time: Duration) -> io::Result<Round>;
}

/// The workload of a subject.
#[derive(Debug, Clone)]
pub struct Work {
    /// Directory of its files.
    pub directory: PathBuf,
    /// Size of a record.
    pub record_bytes: usize,
    /// Number of records in flight.
    pub in_flight: usize,
    /// The method that makes writes durable.
    pub method: DurableMethod,
    /// Whether files use direct I/O.
    pub direct: bool,
    /// The round ends when so many bytes of records are stored, which the log keeps.
    pub total_bytes: Option<u64>,
}

impl Work {
    /// Starts a round of duration `time`.
    fn meter(&self, time: Duration) -> Meter {
        let meter = Meter::start(time);
        match self.total_bytes {
            Some(bytes) => meter.up_to((bytes / self.record_bytes as u64).max(1)),
            None => meter,
        }
    }
}

/// Creates the subjects that use other libraries.
pub type Peers = fn(&Work) -> io::Result<Vec<Box<dyn Subject>>>;

/// No other libraries.
///
/// # Errors
/// Never.
pub fn no_peers(_: &Work) -> io::Result<Vec<Box<dyn Subject>>> {
    Ok(Vec::new())
}

/// Runs the whole comparison.
///
/// # Errors
/// The directory is not writable, or a subject failed; the text names it.
pub fn run(settings: &Settings, peers: Peers) -> io::Result<Comparisons> {
    settings.check().map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    let calibration = {
        let (mut io, _) = open_io(BackendChoice::Auto, 32).map_err(io::Error::other)?;
        calibrate(&mut *io, &settings.directory)?
    };
    let calibration = Calibration {
        depth: settings.depth.unwrap_or(calibration.depth),
        overlap_bytes: settings.overlap_bytes.unwrap_or(calibration.overlap_bytes),
        ..calibration
    };
    let method = settings.method.unwrap_or(calibration.method);
    let mut points = Vec::new();
    for &record_bytes in &settings.record_bytes {
        for &in_flight in &settings.in_flight {
            let directory = settings.directory.join(format!("journal-bench-{}", std::process::id()));
            let (direct, total_bytes) = (calibration.direct, settings.total_bytes);
            let work = Work { directory, record_bytes, in_flight, method, direct, total_bytes };
            let point = run_point(settings, &work, &calibration, peers);
            let _ = std::fs::remove_dir_all(&work.directory);
            points.push(point?);
        }
    }
    let Calibration { direct, depth, overlap_bytes, .. } = calibration;
    Ok(Comparisons { method, direct, depth, overlap_bytes, rounds: settings.rounds, points })
}

fn run_point(settings: &Settings, work: &Work, calibration: &Calibration, peers: Peers) -> io::Result<Point> {
    let mut subjects = subjects_of(work, calibration)?;
    subjects.extend(peers(work)?);
    let only = &settings.only;
    subjects
        .retain(|subject| only.is_empty() || only.iter().any(|only| subject.name().contains(only.as_str())));
    let mut rounds: Vec<(String, Vec<Round>)> =
        subjects.iter().map(|subject| (subject.name(), Vec::new())).collect();
    // A short unmeasured round warms files, caches and buffers.
    let mut equal = None;
    for subject in &mut subjects {
        let warm = subject.round((settings.round_time / 4).min(WARM_UP_MAX));
        let warm = warm.map_err(|error| io::Error::other(format!("{}: {error}", subject.name())))?;
        if subject.name() == "tidemill" && work.in_flight > 1 && work.total_bytes.is_none() {
            equal = Some(raw_equal(work, &warm)?);
        }
    }
    if let Some(equal) = equal {
        rounds.push((equal.name(), Vec::new()));
        subjects.push(Box::new(equal));
    }
    let mut random = Random::new(1);
    let mut order: Vec<usize> = (0..subjects.len()).collect();
    for _ in 0..settings.rounds {
        // A random order, because a disk with a burst budget slows down the subject after a heavy one.
        for last in (1..order.len()).rev() {
            order.swap(last, random.below(last as u64 + 1) as usize);
        }
        for &at in &order {
            let (name, rounds) = &mut rounds[at];
            let round = subjects[at].round(settings.round_time);
            rounds.push(round.map_err(|error| io::Error::other(format!("{name}: {error}")))?);
        }
    }
    Ok(Point::new(work.record_bytes, work.in_flight, rounds))
}

/// The bare ring with writes of the same size and concurrency as the journal's.
fn raw_equal(work: &Work, round: &Round) -> io::Result<raw::Raw> {
    let (writes, concurrency) = round.writes.expect("the journal counts its writes");
    let is_one_step = matches!(work.method, DurableMethod::RwfDsync | DurableMethod::OpenDsync);
    let depth = if is_one_step { (concurrency.round() as usize).clamp(1, 8) } else { 1 };
    let count = (round.record_count as f64 / writes.max(1) as f64).round() as usize;
    let count = Some(count.clamp(1, work.in_flight));
    let filling = Filling::Prepared;
    raw::Raw::new(work, raw::Setup { name: "raw-equal", filling, method: work.method, depth, count })
}

fn subjects_of(work: &Work, calibration: &Calibration) -> io::Result<Vec<Box<dyn Subject>>> {
    let raw = |name, filling, method, depth| {
        raw::Raw::new(work, raw::Setup { name, filling, method, depth, count: None })
            .map(|raw| Box::new(raw) as Box<dyn Subject>)
    };
    let journal = |name, backend, depth, is_one_write| {
        let overlap_bytes = calibration.overlap_bytes;
        let setup = tidemill::Setup { name, backend, depth, overlap_bytes, is_one_write };
        tidemill::TidemillJournal::new(work, setup).map(|journal| Box::new(journal) as Box<dyn Subject>)
    };
    if work.total_bytes.is_some() {
        return Ok(vec![
            raw("raw", Filling::Prepared, work.method, 1)?,
            journal("tidemill", BackendChoice::Auto, calibration.depth, false)?,
        ]);
    }
    let mut subjects = vec![
        raw("raw", Filling::Prepared, work.method, 1)?,
        raw("raw-copied", Filling::Copied, work.method, 1)?,
        raw("raw-framed", Filling::Framed, work.method, 1)?,
        raw("raw-blocking", Filling::Prepared, DurableMethod::BlockingThread, 1)?,
    ];
    let is_one_step = matches!(work.method, DurableMethod::RwfDsync | DurableMethod::OpenDsync);
    if work.in_flight > 1 && is_one_step {
        subjects.push(raw("raw-2-writes", Filling::Prepared, work.method, 2)?);
        subjects.push(raw("raw-4-writes", Filling::Prepared, work.method, 4)?);
    }
    if let Some(fio) = fio::Fio::new(work)? {
        subjects.push(Box::new(fio));
    }
    subjects.push(journal("tidemill", BackendChoice::Auto, calibration.depth, false)?);
    if work.in_flight > 1 {
        subjects.push(journal("tidemill-one-write", BackendChoice::Auto, 1, true)?);
    }
    subjects.push(journal("tidemill-portable", BackendChoice::Portable, 1, false)?);
    Ok(subjects)
}
