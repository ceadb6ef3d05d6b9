//! Peers repeat their headers. What was made of a block is kept, so that it is not decoded again.

/// Blocks that are kept, and the longest one.
const COUNT_MAX: usize = 4;
const BLOCK_BYTES_MAX: usize = 256;

#[derive(Debug)]
struct KnownBlock<T> {
    /// The version of the table that the block refers to.
    version: u64,
    bytes: Vec<u8>,
    meaning: T,
}

/// Some of the last blocks with their meanings.
#[derive(Debug)]
pub(crate) struct KnownBlocks<T>(Vec<KnownBlock<T>>);

impl<T> Default for KnownBlocks<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> KnownBlocks<T> {
    pub(crate) fn find(&self, version: u64, block: &[u8]) -> Option<&T> {
        let known = self.0.iter().find(|known| known.version == version && known.bytes == block);
        known.map(|known| &known.meaning)
    }

    /// Keeps a block that has not changed the table. Others mean something else the next time.
    pub(crate) fn keep(&mut self, version: u64, block: &[u8], meaning: T) {
        if block.len() > BLOCK_BYTES_MAX {
            return;
        }
        self.0.retain(|known| known.version == version);
        if self.0.len() == COUNT_MAX {
            self.0.remove(0);
        }
        self.0.push(KnownBlock { version, bytes: block.to_vec(), meaning });
    }
}
