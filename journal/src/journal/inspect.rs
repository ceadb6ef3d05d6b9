//! Read-only access to a journal that is not open for writing.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::io::Files;

use super::Journal;
use super::open::segment_view;
use crate::error::OpenError;
use crate::layout::{BlockHeader, Identity};
use crate::options::Options;
use crate::recovery::{Recovered, RecoveryReport, generation_of, scan_segment};
use crate::shared::{JournalHandle, Shared};

/// The location and content of an intact block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlockInfo {
    /// Offset in the segment.
    pub offset: u64,
    /// Length including padding.
    pub bytes: u64,
    /// Index of the first entry.
    pub first_index: u64,
    /// Index of the last entry.
    pub last_index: u64,
    /// The highest index that was known to be durable when the block was written.
    pub watermark: u64,
}

impl Journal {
    /// The intact blocks of a file with this name and content, in order of offsets. Empty when the file is not a
    /// segment.
    pub fn blocks_of(name: &str, content: &[u8], identity: Identity) -> Vec<BlockInfo> {
        let Some(generation) = generation_of(name) else { return Vec::new() };
        let scan = scan_segment(content, generation, identity);
        let place = |block: &BlockHeader| BlockInfo {
            offset: block.offset,
            bytes: u64::from(block.length),
            first_index: block.first_index,
            last_index: block.last_index,
            watermark: block.watermark,
        };
        scan.blocks.iter().map(place).collect()
    }

    /// A handle for readers and the recovery report. Changes nothing on disk.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn inspect(
        files: Arc<dyn Files>,
        directory: &Path,
        options: &Options,
    ) -> Result<(JournalHandle, RecoveryReport), OpenError> {
        let recovered = Self::recover(&*files, directory, options)?;
        let handle = recovered.handle(files, directory, options);
        Ok((handle, recovered.report))
    }
}

impl Recovered {
    /// A handle for readers, available before the journal starts.
    pub fn handle(&self, files: Arc<dyn Files>, directory: &Path, options: &Options) -> JournalHandle {
        let segments =
            self.segments.iter().cloned().map(|segment| segment_view(directory, segment)).collect();
        let shared = Shared::new(options.identity, self.last, segments, 0);
        JournalHandle { shared: Arc::new(shared), files }
    }
}
