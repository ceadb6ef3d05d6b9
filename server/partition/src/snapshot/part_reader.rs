//! Prefetches a file sequentially on another thread, so that loading a snapshot overlaps with disk reads. It uses
//! direct I/O to avoid polluting the page cache.
//!
//! ```text
//! reading thread   ── part 1 ──── part 2 ──── part 3 ── ...       at most PART_COUNT parts ahead
//! caller                      └─ rows of 1 ─┴─ rows of 2 ─ ...
//! ```

use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, Files, OpenOptions};

/// Bytes that are read at a time.
const PART_BYTES: usize = 1 << 20;
/// The number of parts that can be in memory at once.
const PART_COUNT: usize = 4;

/// A buffer and the length of its content, or `None` if the read failed.
type Part = Option<(AlignedBuffer, usize)>;

/// The consumer of the prefetched parts.
pub(super) struct PartReader {
    filled: Receiver<Part>,
    recycle: SyncSender<AlignedBuffer>,
    part: Part,
    /// Bytes of the current part that have been consumed.
    taken: usize,
}

/// Calls `read` with a reader for the first `length` bytes of a file, or with `None` if no thread can be spawned.
pub(super) fn with_prefetch<T>(
    files: &dyn Files,
    path: &Path,
    length: u64,
    read: impl FnOnce(Option<PartReader>) -> T,
) -> T {
    let (sender, filled) = sync_channel(PART_COUNT);
    let (recycle, free) = sync_channel(PART_COUNT);
    for _ in 0..PART_COUNT {
        recycle.send(AlignedBuffer::new(PART_BYTES)).expect("the channel has capacity for all buffers");
    }
    thread::scope(|scope| {
        let work = move || read_parts(files, (path, length), &free, &sender);
        let thread = thread::Builder::new().name("tm-read-ahead".to_owned()).spawn_scoped(scope, work);
        // The thread exits when the reader is dropped.
        read(thread.ok().map(|_| PartReader { filled, recycle, part: None, taken: 0 }))
    })
}

/// Reads until the end of the file, until a read fails, or until the reader is dropped.
fn read_parts(
    files: &dyn Files,
    (path, length): (&Path, u64),
    free: &Receiver<AlignedBuffer>,
    sender: &SyncSender<Part>,
) {
    let file = files.open(path, OpenOptions { direct: true, ..OpenOptions::default() }).ok();
    let mut offset = 0;
    while offset < length {
        let Ok(mut buffer) = free.recv() else { return };
        let count = (length - offset).min(PART_BYTES as u64) as usize;
        let blocks = &mut buffer[..count.next_multiple_of(BLOCK_BYTES)];
        let read = file.as_ref().and_then(|file| files.read_at(file, offset, blocks).ok());
        let part = read.filter(|read| *read >= count).map(|_| (buffer, count));
        let has_failed = part.is_none();
        if sender.send(part).is_err() || has_failed {
            return;
        }
        offset += count as u64;
    }
}

impl PartReader {
    /// Fills `out` with the next bytes. Returns false at the end of the file or after an error, which is permanent.
    #[must_use]
    pub(super) fn read(&mut self, mut out: &mut [u8]) -> bool {
        while !out.is_empty() {
            let Some((buffer, length)) = &self.part else {
                (self.part, self.taken) = (self.filled.recv().ok().flatten(), 0);
                if self.part.is_none() {
                    return false;
                }
                continue;
            };
            let count = out.len().min(length - self.taken);
            let (now, rest) = out.split_at_mut(count);
            now.copy_from_slice(&buffer[self.taken..][..count]);
            (out, self.taken) = (rest, self.taken + count);
            if self.taken == *length {
                let (buffer, _) = self.part.take().expect("it was just read");
                // This fails if the thread has read the last part and exited.
                let _ = self.recycle.send(buffer);
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_core::io::RealFiles;

    #[test]
    fn a_file_is_prefetched_in_parts_up_to_its_end() {
        let path = std::env::temp_dir().join(format!("tidemill-part-reader-{}", std::process::id()));
        let content: Vec<u8> = (0..PART_BYTES * 6 + 5_000).map(|at| (at / 7) as u8).collect();
        std::fs::write(&path, &content).unwrap();
        let read = with_prefetch(&RealFiles, &path, content.len() as u64, |reader| {
            let (mut reader, mut all) = (reader.expect("a thread"), Vec::new());
            let mut some = vec![0; 300_001];
            while all.len() < content.len() {
                some.truncate(content.len() - all.len());
                if !reader.read(&mut some) {
                    break;
                }
                all.extend_from_slice(&some);
            }
            assert!(!reader.read(&mut [0]), "read past the end");
            all
        });
        std::fs::remove_file(&path).unwrap();
        // Nothing is read if the filesystem does not support direct I/O. Callers then fall back to their own reads.
        assert!(read.is_empty() || read == content, "{} bytes of {}", read.len(), content.len());
        let is_read = |reader: Option<PartReader>| reader.expect("a thread").read(&mut [0]);
        assert!(!with_prefetch(&RealFiles, &path, 10, is_read), "the file is gone");
    }
}
