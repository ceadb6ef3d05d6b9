//! Frames: the unit in which segments are compressed, checked and read.
//!
//! A frame is its payload, a byte that is 1 if that is compressed with Zstandard, and the low 32 bits of the XXH3 of both.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use rusqlite::Result;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;
use zstd::bulk::{Compressor, Decompressor};

use crate::database::{corruption, io_error};

/// Shorter payloads are not compressed.
const COMPRESSED_BYTES_MIN: usize = 96;
/// A read takes about as long as decoding this many bytes.
const READ_COST_BYTES: usize = 1024;

thread_local! {
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::new(Compressor::new(1).expect("the level is valid"));
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// The location of a frame.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Extent {
    pub offset: u64,
    pub length: u64,
}

impl Extent {
    /// Converts a location that is relative to `base`.
    pub fn after(self, base: u64) -> Self {
        Self { offset: base + self.offset, ..self }
    }
}

/// Appends the compressed bytes, and returns their number.
fn compress(plain: &[u8], out: &mut Vec<u8>) -> usize {
    out.reserve(zstd::zstd_safe::compress_bound(plain.len()));
    let mut end = io::Cursor::new(out);
    end.set_position(end.get_ref().len() as u64);
    COMPRESSOR
        .with_borrow_mut(|it| it.compress_to_buffer(plain, &mut end))
        .expect("the buffer has the maximal size")
}

/// Appends a frame.
pub fn put(plain: &[u8], out: &mut Vec<u8>) -> Extent {
    let start = out.len();
    let is_compressed = plain.len() >= COMPRESSED_BYTES_MIN && compress(plain, out) < plain.len();
    if !is_compressed {
        out.truncate(start);
        out.extend_from_slice(plain);
    }
    out.push(is_compressed.into());
    out.extend((XxHash3_64::oneshot(&out[start..]) as u32).to_le_bytes());
    Extent { offset: start as u64, length: (out.len() - start) as u64 }
}

/// Appends a frame with a value in the Postcard format.
pub fn put_value(value: &impl Serialize, out: &mut Vec<u8>) -> Extent {
    put(&postcard::to_vec(value).expect("metadata is plain data"), out)
}

/// The content of a frame.
pub fn decode(frame: &[u8]) -> Result<Vec<u8>> {
    let checked = frame
        .split_last_chunk()
        .filter(|(rest, sum)| (XxHash3_64::oneshot(rest) as u32).to_le_bytes() == **sum);
    match checked.and_then(|(rest, _)| rest.split_last()) {
        Some((0, plain)) => Ok(plain.to_vec()),
        Some((1, compressed)) => {
            let size = zstd::zstd_safe::get_frame_content_size(compressed).map_err(corruption)?;
            let size = u32::try_from(size.unwrap_or(0)).map_err(corruption)?;
            DECOMPRESSOR.with_borrow_mut(|it| it.decompress(compressed, size as usize)).map_err(corruption)
        }
        _ => Err(corruption("a part of the archive has a wrong checksum")),
    }
}

/// Reverses [`put_value`].
pub fn decode_value<T: DeserializeOwned>(frame: &[u8]) -> Result<T> {
    postcard::from_bytes(&decode(frame)?).map_err(corruption)
}

/// A missing or short file is corrupt.
pub fn file_error(error: io::Error) -> rusqlite::Error {
    match error.kind() {
        ErrorKind::NotFound | ErrorKind::UnexpectedEof => {
            corruption("a file of the archive is missing or truncated")
        }
        _ => io_error(error),
    }
}

/// Reads the frames of a file.
pub struct Frames {
    pub file: Arc<File>,
    pub length: u64,
    /// The work so far, in decoded bytes.
    pub cost: Cell<usize>,
}

impl Frames {
    pub fn open(path: &Path) -> Result<Self> {
        let file = File::options().read(true).write(true).open(path).map_err(file_error)?;
        Ok(Self {
            length: file.metadata().map_err(io_error)?.len(),
            file: Arc::new(file),
            cost: Cell::new(0),
        })
    }

    /// Reads bytes without decoding them.
    pub fn bytes(&self, Extent { offset, length }: Extent) -> Result<Vec<u8>> {
        if offset.saturating_add(length) > self.length {
            return Err(file_error(ErrorKind::UnexpectedEof.into()));
        }
        let mut bytes = vec![0; length as usize];
        self.file.read_exact_at(&mut bytes, offset).map(|()| bytes).map_err(file_error)
    }

    /// Reads two little-endian numbers.
    pub fn pair(&self, offset: u64) -> Result<[u64; 2]> {
        let bytes = self.bytes(Extent { offset, length: 16 })?;
        Ok([0, 1].map(|at| u64::from_le_bytes(bytes.as_chunks().0[at])))
    }

    pub fn read(&self, extent: Extent) -> Result<Vec<u8>> {
        decode(&self.bytes(extent)?)
            .inspect(|plain| self.cost.update(|cost| cost + READ_COST_BYTES + plain.len()))
    }

    pub fn value<T: DeserializeOwned>(&self, extent: Extent) -> Result<T> {
        postcard::from_bytes(&self.read(extent)?).map_err(corruption)
    }
}
