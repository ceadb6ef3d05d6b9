//! Code behind the fuzz targets. It gives arbitrary bytes valid checksums, so that they pass the first checks.

use std::path::{Path, PathBuf};

use tidemill_core::ids::Term;
use tidemill_core::io::sim::SimDisk;
use tidemill_core::io::{Io, Token};

use crate::layout::{BLOCK_HEADER_BYTES, BlockHeader, Identity, SEGMENT_HEADER_BYTES, Unpacker, checksum};
use crate::{EntryHeader, Journal, JournalHandle, Options};

const IDENTITY: Identity = Identity { cluster: 1, partition: 1 };
const DIRECTORY: &str = "/log";

/// Number of entries in the log under test, each in its own block.
const ENTRY_COUNT: u64 = 8;

/// Bytes of input at the start of each page. The rest of the page is zeros.
const HEAD_BYTES: usize = 256;

/// Distributes the input over pages, gives each page valid magic numbers and checksums of a block with one entry, and
/// scans them.
pub fn scan_repaired(input: &[u8]) {
    let mut bytes = vec![0; SEGMENT_HEADER_BYTES];
    for head in input.chunks(HEAD_BYTES).take(64) {
        let start = bytes.len();
        bytes.extend_from_slice(head);
        bytes.resize(start + SEGMENT_HEADER_BYTES, 0);
    }
    let length = bytes.len();
    for (number, page) in bytes.chunks_mut(SEGMENT_HEADER_BYTES).enumerate().skip(1) {
        page[..8].copy_from_slice(b"TMBK\x02\0\0\0");
        page[16..24].copy_from_slice(&1u64.to_le_bytes());
        page[24..32].copy_from_slice(&((number * SEGMENT_HEADER_BYTES) as u64).to_le_bytes());
        let sum = checksum(&page[16..BLOCK_HEADER_BYTES]);
        page[8..16].copy_from_slice(&sum.to_le_bytes());
        if let Some(header) = BlockHeader::decode(page) {
            let content = &mut page[BLOCK_HEADER_BYTES..];
            if let Some(sum) = Unpacker::new(&header, IDENTITY).checksum(content) {
                content[8..16].copy_from_slice(&sum.to_le_bytes());
            }
        }
    }
    assert_eq!(bytes.len(), length, "repair changes no length");
    crate::scan_for_fuzzing(&bytes, 1, IDENTITY);
}

/// Writes a small log, overwrites parts of it, and starts it again. Entries before the first changed block must be
/// unchanged. `bytes` is a sequence of parts: segment, page, offset, length, content.
pub fn recover_overwritten(bytes: &[u8]) {
    let disk = SimDisk::new(1);
    let mut io = disk.io(16);
    let mut options = Options::new(IDENTITY, Token::new(1, 0));
    options.segment_bytes_min = 16 * 1024;
    options.segment_bytes_max = 16 * 1024;
    options.batch_bytes = 4096;
    let directory = Path::new(DIRECTORY);
    let (mut journal, _) = Journal::open(&mut io, directory, options.clone()).expect("an empty disk");
    append(&mut io, &mut journal, ENTRY_COUNT);
    let mut written = entries_of(&journal.handle());
    assert_eq!(written.len() as u64, ENTRY_COUNT, "all are acknowledged");
    drop(journal);
    let paths = disk.paths();
    let content = |path: &PathBuf| disk.content(path).expect("listed").to_vec();
    let before: Vec<Vec<u8>> = paths.iter().map(content).collect();
    let mut rest = bytes;
    while let [segment, page, offset, length, content @ ..] = rest {
        let content_bytes = usize::from(*length).min(content.len());
        let path = &paths[usize::from(*segment) % paths.len()];
        let at = usize::from(*page) % 4 * 4096 + usize::from(*offset);
        disk.overwrite(path, at, &content[..content_bytes]);
        rest = &content[content_bytes..];
    }
    let changed =
        paths.iter().zip(&before).filter_map(|(path, old)| first_changed(path, old, &content(path)));
    let first_changed = changed.min().unwrap_or(u64::MAX);
    written.retain(|(header, _)| header.index < first_changed);
    let mut io = disk.io(16);
    if let Ok((mut journal, report)) = Journal::open(&mut io, directory, options.clone()) {
        let found = entries_of(&journal.handle());
        let last = found.last().map_or(report.first_index - 1, |(header, _)| header.index);
        assert_eq!(last, report.last_index, "what recovery accepts can be read");
        assert!(
            found.starts_with(&written),
            "entries in front of {first_changed} survive, {last} is the last"
        );
        append(&mut io, &mut journal, 2);
    } else {
        options.repairable = true;
        if let Ok((handle, _)) = Journal::inspect(disk.io(16).files(), directory, &options) {
            let found = entries_of(&handle);
            assert!(
                found.starts_with(&written),
                "entries in front of {first_changed} can be read for others"
            );
        }
    }
}

/// First index in the first changed block of a segment; the segment's first index when its header has changed.
fn first_changed(path: &Path, old: &[u8], new: &[u8]) -> Option<u64> {
    assert!(old.len() <= new.len(), "nothing is cut off");
    let name = path.file_name()?.to_str()?;
    let blocks = Journal::blocks_of(name, old, IDENTITY);
    let first = blocks.first()?;
    let is_changed = |offset: usize, bytes: usize| old[offset..][..bytes] != new[offset..][..bytes];
    if is_changed(0, SEGMENT_HEADER_BYTES) {
        return Some(first.first_index);
    }
    let changed = blocks.iter().find(|block| is_changed(block.offset as usize, block.bytes as usize));
    changed.map(|block| block.first_index)
}

/// All readable entries from the start of the log.
fn entries_of(handle: &JournalHandle) -> Vec<(EntryHeader, Vec<u8>)> {
    let mut reader = handle.reader();
    let mut entries = Vec::new();
    while let Ok(Some(entry)) = reader.next() {
        entries.push((entry.header, entry.payload().to_vec()));
    }
    entries
}

fn append(io: &mut dyn Io, journal: &mut Journal, count: u64) {
    let mut completions = Vec::new();
    let term = Term::new(journal.last_term().get().max(1));
    for _ in 0..count {
        let Ok(mut writer) = journal.begin_entry(term, journal.next_position()) else { return };
        let content = writer.index().get() as u8;
        writer.put(&[content; 700]);
        writer.finish(1).expect("a small entry");
        while !journal.is_idle() {
            journal.submit(io, 0).expect("submits");
            if io.in_flight() > 0 {
                io.wait(None, &mut completions).expect("no crash here");
            }
            for completion in completions.drain(..) {
                journal.on_completion(io, completion).expect("no fault here");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_core::random::Random;

    /// A short random test of the fuzz targets, for builds without a fuzzer.
    #[test]
    fn random_bytes_never_panic() {
        let mut random = Random::new(9);
        for round in 0..300 {
            let mut bytes = vec![0; 200 + random.below(4) as usize * 4096];
            bytes.iter_mut().for_each(|byte| *byte = random.next_u64() as u8);
            if round % 2 == 0 {
                bytes.truncate(random.below(64) as usize);
            }
            scan_repaired(&bytes);
            crate::scan_for_fuzzing(&bytes, 1, IDENTITY);
            recover_overwritten(&bytes);
        }
    }
}
