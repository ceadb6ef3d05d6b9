//! A cache of decoded header blocks. Peers repeat their headers, so most blocks need not be decoded again.

/// The maximum number of cached blocks, and the maximum size of each.
const COUNT_MAX: usize = 4;
const BLOCK_BYTES_MAX: usize = 256;

#[derive(Debug)]
struct CachedBlock<T> {
    /// The version of the dynamic table that the block was decoded with.
    version: u64,
    bytes: Vec<u8>,
    value: T,
}

/// Recent blocks and their decoded values, evicted in FIFO order.
#[derive(Debug)]
pub(crate) struct BlockCache<T>(Vec<CachedBlock<T>>);

impl<T> Default for BlockCache<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> BlockCache<T> {
    pub(crate) fn get(&self, version: u64, block: &[u8]) -> Option<&T> {
        let cached = self.0.iter().find(|cached| cached.version == version && cached.bytes == block);
        cached.map(|cached| &cached.value)
    }

    /// Caches a block. It must not have modified the dynamic table, because a cache hit skips decoding.
    pub(crate) fn insert(&mut self, version: u64, block: &[u8], value: T) {
        if block.len() > BLOCK_BYTES_MAX {
            return;
        }
        self.0.retain(|cached| cached.version == version);
        if self.0.len() == COUNT_MAX {
            self.0.remove(0);
        }
        self.0.push(CachedBlock { version, bytes: block.to_vec(), value });
    }
}
