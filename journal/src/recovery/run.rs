//! Recovers the log from the files of a directory. The calls block, so they run at the start or on a helper thread.

use std::path::{Path, PathBuf};

use tidemill_core::io::{BLOCK_BYTES, Files, IoError, OpenOptions};

use super::analyze::{LogPosition, ScannedSegment, analyze};
use super::covered::CoveredSegments;
use super::pieces::{Content, Pieces};
use super::repairable::repairable;
use super::report::{DamageCause, RecoveryReport, SegmentMark};
use super::scan::{Gap, SegmentScan, scan_content, scan_segment};
use super::{generation_of, segment_name};
use crate::error::OpenError;
use crate::layout::{FORMAT_VERSION, SEGMENT_HEADER_BYTES, SegmentHeader, chain_start, format_version};
use crate::options::Options;
use crate::shared::SparseIndex;

/// A segment with live entries.
#[derive(Debug, Clone)]
pub struct RecoveredSegment {
    /// Generation of the segment.
    pub generation: u64,
    /// Length of the file.
    pub bytes: u64,
    /// Index of the entry before the segment.
    pub base_index: u64,
    /// Position of the first record.
    pub base_position: i64,
    /// Last live index.
    pub last_index: u64,
    /// Offset after the last block.
    pub end_offset: u64,
    /// Some block offsets, for seeks.
    pub sparse: SparseIndex,
}

/// A prepared segment that was never written.
#[derive(Debug, Clone)]
pub struct Spare {
    /// Generation of the segment.
    pub generation: u64,
    /// Length of the file.
    pub bytes: u64,
}

/// The recovered log, from which a journal starts.
#[derive(Debug)]
pub struct Recovered {
    /// Position of the last entry. Its chain value is known.
    pub last: LogPosition,
    /// Segments with live entries, in order.
    pub segments: Vec<RecoveredSegment>,
    /// Files without live entries: unfinished segments, dropped tails and truncated entries.
    pub removable: Vec<PathBuf>,
    /// Prepared segments that are ready for writing.
    pub spares: Vec<Spare>,
    /// The lowest unused generation.
    pub next_generation: u64,
    /// The report for operators.
    pub report: RecoveryReport,
}

/// A segment file and its scan.
struct Scanned {
    generation: u64,
    path: PathBuf,
    bytes: u64,
    scan: SegmentScan,
}

impl Scanned {
    /// Whether the file is shorter than it was created, and no unused page shows that its blocks are complete.
    fn is_cut_short(&self) -> bool {
        let Self { bytes, scan, .. } = self;
        let end =
            scan.blocks.last().map_or(SEGMENT_HEADER_BYTES as u64, |it| it.offset + u64::from(it.length));
        let has_unused_page =
            end + BLOCK_BYTES as u64 <= *bytes && scan.gaps.iter().all(|gap| (gap.offset as u64) < end);
        scan.header.is_some_and(|header| *bytes < header.segment_bytes) && !has_unused_page
    }
}

impl Recovered {
    /// Discards the recovered log, and starts a new one after `log_position`, which a durable snapshot must cover.
    pub fn restart_at(&mut self, directory: &Path, log_position: LogPosition) {
        assert!(log_position.chain.is_some(), "the new log needs a chain value to follow");
        // The newest segment is deleted first, so that a crash in between leaves no gap.
        let mut removable: Vec<PathBuf> = Vec::new();
        for segment in self.segments.drain(..).rev() {
            removable.push(directory.join(segment_name(segment.generation)));
        }
        removable.append(&mut self.removable);
        (self.removable, self.last) = (removable, log_position);
        (self.report.first_index, self.report.last_index) = (log_position.index + 1, log_position.index);
        (self.report.segment_count, self.report.newest, self.report.is_cut_short) = Default::default();
    }
}

/// Scans and analyzes the log in `directory`. With `covered`, segments before that entry are not scanned. Changes
/// nothing on disk; see [`clean_up`].
pub fn recover(
    files: &dyn Files,
    directory: &Path,
    options: &Options,
    covered: Option<LogPosition>,
) -> Result<Recovered, OpenError> {
    let (mut scanned, mut leftovers) = (Vec::new(), Vec::new());
    let mut next_generation = 1;
    let mut scanned_bytes = 0;
    let entries = match files.list(directory) {
        Err(error) if error.is_not_found() => Vec::new(),
        entries => entries?,
    };
    let covered_segments = match covered {
        None => CoveredSegments::default(),
        Some(covered) => CoveredSegments::find(files, directory, &entries, options, covered.index)?,
    };
    for entry in entries {
        let path = directory.join(&entry.name);
        if entry.name.ends_with(".tmp") {
            leftovers.push(path);
            continue;
        }
        let Some(generation) = generation_of(&entry.name) else { continue };
        next_generation = next_generation.max(generation + 1);
        if generation < covered_segments.generation {
            continue;
        }
        scanned_bytes += entry.length;
        let scan = scan_file(files, &path, entry.length, (generation, options))?;
        scanned.push(Scanned { generation, path, bytes: entry.length, scan });
    }
    scanned.sort_by_key(|segment| segment.generation);
    let is_spare = |segment: &Scanned| {
        let scan = &segment.scan;
        scan.header.is_none() && scan.blocks.is_empty() && scan.gaps.is_empty()
    };
    let (unused, used): (Vec<_>, Vec<_>) = scanned.into_iter().partition(is_spare);
    let mut recovered = analyze_all(&used, directory, options, covered)?;
    let newest = used.last().map_or(0, |segment| segment.generation);
    for segment in unused {
        // An unused segment before a used one was never completely prepared, so it is deleted.
        if segment.generation > newest && segment.bytes >= options.segment_bytes_min {
            recovered.spares.push(Spare { generation: segment.generation, bytes: segment.bytes });
        } else {
            leftovers.push(segment.path);
        }
    }
    leftovers.append(&mut recovered.removable);
    covered_segments.add_to(&mut recovered, directory, &mut leftovers);
    recovered.removable = leftovers;
    recovered.next_generation = next_generation;
    recovered.report.scanned_bytes = scanned_bytes;
    Ok(recovered)
}

/// Applies the recovery to the directory: flushes the recovered entries and deletes files without live entries.
pub(crate) fn clean_up(files: &dyn Files, directory: &Path, recovered: &Recovered) -> Result<(), IoError> {
    files.create_directories(directory)?;
    // Recovered entries may exist only in the page cache, after a killed process, or in the disk's cache. Entries up to
    // the watermark were flushed before. Later ones may be in several segments, because several writes were in flight.
    let newest = recovered.segments.last().map(|segment| segment.generation);
    let is_flushed = |segment: &RecoveredSegment| segment.last_index <= recovered.report.watermark;
    for segment in &recovered.segments {
        if is_flushed(segment) && newest != Some(segment.generation) {
            continue;
        }
        let path = directory.join(segment_name(segment.generation));
        let file = files.open(&path, OpenOptions { write: true, ..OpenOptions::default() })?;
        files.sync_data(&file)?;
    }
    for path in &recovered.removable {
        files.unlink(path)?;
    }
    files.sync_directory(directory)
}

fn scan_file(
    files: &dyn Files,
    path: &Path,
    bytes: u64,
    (generation, options): (u64, &Options),
) -> Result<SegmentScan, OpenError> {
    if let Some(mut pieces) = options.direct.then(|| Pieces::open(files, path, bytes)).flatten()
        && let Some(start) = pieces.get(0..SEGMENT_HEADER_BYTES)
    {
        check_header(start, path, generation, options)?;
        if let Some(scan) = scan_content(&mut pieces, generation, options.identity) {
            return Ok(scan);
        }
    }
    // A mapping shows which pages are unreadable.
    if bytes < SEGMENT_HEADER_BYTES as u64 {
        return Ok(SegmentScan::default());
    }
    let length = usize::try_from(bytes).map_err(|_| IoError::new("map", path, libc_overflow()))?;
    let file = files.open(path, OpenOptions::default())?;
    let mapping = files.map(&file, length)?;
    check_header(&mapping, path, generation, options)?;
    let mut scan = scan_segment(&mapping, generation, options.identity);
    if let Some(unreadable) = mapping.damaged() {
        mark_unreadable(&mut scan, unreadable);
    }
    Ok(scan)
}

fn check_header(content: &[u8], path: &Path, generation: u64, options: &Options) -> Result<(), OpenError> {
    if let Some(version) = format_version(content).filter(|version| *version != FORMAT_VERSION) {
        return Err(OpenError::OtherFormat { path: path.to_owned(), version });
    }
    if let Some(header) = SegmentHeader::decode(content) {
        let found = header.identity;
        if header.generation == generation && found != options.identity {
            let path = path.to_owned();
            return Err(OpenError::ForeignSegment {
                path,
                cluster: found.cluster,
                partition: found.partition,
            });
        }
    }
    Ok(())
}

/// `EOVERFLOW`: the file is too long to be mapped on this machine.
fn libc_overflow() -> i32 {
    75
}

fn mark_unreadable(scan: &mut SegmentScan, range: std::ops::Range<usize>) {
    let mut covered = false;
    for gap in &mut scan.gaps {
        if gap.offset < range.end && range.start < gap.offset + gap.bytes {
            gap.cause = DamageCause::Unreadable;
            covered = true;
        }
    }
    if !covered {
        let cause = DamageCause::Unreadable;
        scan.gaps.push(Gap::without_header(range.start, range.len(), cause));
    }
}

fn analyze_all(
    used: &[Scanned],
    directory: &Path,
    options: &Options,
    covered: Option<LogPosition>,
) -> Result<Recovered, OpenError> {
    let inputs: Vec<ScannedSegment<'_>> = used
        .iter()
        .map(|segment| ScannedSegment { path: segment.path.clone(), scan: &segment.scan })
        .collect();
    let first = used.iter().find_map(|segment| segment.scan.header);
    let start = first.as_ref().map(LogPosition::before_segment);
    // Without any segment header no block was ever completed. The log then starts after the snapshot, if there is one.
    let origin =
        LogPosition { index: 0, chain: Some(chain_start(options.identity)), term: 0, next_position: 1 };
    let start = start.or(covered.filter(|_| !used.is_empty())).unwrap_or(origin);
    let analysis = analyze(&inputs, start);
    let analysis = match analysis.damaged.is_empty() {
        true => analysis,
        false => repairable(analysis, &inputs, start, options)
            .map_err(|damaged| OpenError::Damaged { directory: directory.to_owned(), damaged })?,
    };
    assert!(analysis.last.chain.is_some(), "an undamaged log has a chain value");
    let (mut segments, mut dead) = (Vec::new(), Vec::new());
    for (segment, last_index) in used.iter().zip(&analysis.last_live) {
        let base = match segment.scan.header {
            Some(header) => Some((header.base_index, header.base_position)),
            // The header is damaged. The first block shows where the segment begins.
            None => segment.scan.blocks.first().map(|block| {
                let before = segments.last().map_or(u64::MAX, |before: &RecoveredSegment| before.last_index);
                (before.min(block.first_index - 1), block.first_position)
            }),
        };
        let has_header = segment.scan.header.is_some();
        let lives = |base: &(u64, i64)| base.0 < *last_index || has_header && base.0 == *last_index;
        let Some((base_index, base_position)) = base.filter(lives) else {
            dead.push(segment.path.clone());
            continue;
        };
        let live = segment.scan.blocks.iter().filter(|block| block.first_index <= *last_index);
        let mut sparse = SparseIndex::default();
        let mut end_offset = SEGMENT_HEADER_BYTES as u64;
        for block in live {
            if block.offset == end_offset {
                sparse.add(block.offset, block.first_index, block.first_position);
            } else {
                sparse.add_after_gap(block.offset, block.first_index, block.first_position);
            }
            end_offset = block.offset + u64::from(block.length);
        }
        segments.push(RecoveredSegment {
            generation: segment.generation,
            bytes: segment.bytes,
            base_index,
            base_position,
            last_index: *last_index,
            end_offset,
            sparse,
        });
    }
    let newest =
        segments.last().map(|it| SegmentMark { generation: it.generation, base_index: it.base_index });
    let newest = newest.unwrap_or_default();
    let report = RecoveryReport {
        newest,
        is_cut_short: used.iter().any(|it| it.generation == newest.generation && it.is_cut_short()),
        first_index: segments.first().map_or(start.index, |first| first.base_index) + 1,
        last_index: analysis.last.index,
        watermark: analysis.watermark,
        segment_count: segments.len(),
        scanned_bytes: 0,
        torn_bytes: analysis.torn_bytes,
        maybe_acknowledged: analysis.maybe_acknowledged,
        damaged: analysis.damaged,
        buffered: false,
    };
    Ok(Recovered {
        last: analysis.last,
        segments,
        removable: dead,
        spares: Vec::new(),
        next_generation: 1,
        report,
    })
}
