//! Finds the special bytes of JSON strings, a chunk at a time. Bit `n` of a mask stands for byte `n` of the chunk.

use wide::u8x32;

pub(crate) const CHUNK_BYTES: usize = 32;
pub(crate) type Chunk = [u8; CHUNK_BYTES];

/// The quotes, backslashes and control characters.
#[inline(always)]
pub(crate) fn delimiters(chunk: &Chunk, quote: u8) -> u32 {
    let bytes = u8x32::from_array(*chunk);
    let is_control = bytes.min(u8x32::splat(0x1f)).simd_eq(bytes);
    (is_control | bytes.simd_eq(u8x32::splat(quote)) | bytes.simd_eq(u8x32::splat(b'\\'))).to_bitmask()
}

/// The bytes that are escaped in output: delimiters, and the first bytes of characters that become surrogate pairs.
#[inline(always)]
pub(crate) fn escaped(chunk: &Chunk) -> u32 {
    let bytes = u8x32::from_array(*chunk);
    // The addition moves 0xf0..=0xff to just below the control characters.
    let shifted = bytes + u8x32::splat(0x10);
    let is_extreme = shifted.min(u8x32::splat(0x2f)).simd_eq(shifted);
    (is_extreme | bytes.simd_eq(u8x32::splat(b'"')) | bytes.simd_eq(u8x32::splat(b'\\'))).to_bitmask()
}

/// The bytes that are not ASCII.
#[inline(always)]
pub(crate) fn non_ascii(chunk: &Chunk) -> u32 {
    let bytes = u8x32::from_array(*chunk);
    bytes.max(u8x32::splat(0x80)).simd_eq(bytes).to_bitmask()
}

/// The offset of the first byte that `mask` selects, or the length of `bytes`. `mask` must select zero bytes.
#[inline(always)]
pub(crate) fn find(bytes: &[u8], mask: impl Fn(&Chunk) -> u32) -> usize {
    let (chunks, rest) = bytes.as_chunks();
    for (index, chunk) in chunks.iter().enumerate() {
        let found = mask(chunk);
        if found != 0 {
            return index * CHUNK_BYTES + found.trailing_zeros() as usize;
        }
    }
    let mut padded = [0; CHUNK_BYTES];
    padded[..rest.len()].copy_from_slice(rest);
    bytes.len() - rest.len() + mask(&padded).trailing_zeros() as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_is_classified_at_each_offset() {
        for (byte, offset) in (0..=255).flat_map(|byte| (0..70).map(move |offset| (byte, offset))) {
            let mut text = [b'a'; 70];
            text[offset] = byte;
            let expected = |is_special| if is_special { offset } else { text.len() };
            let is_delimiter = |quote| byte < b' ' || byte == b'\\' || byte == quote;
            assert_eq!(find(&text, |chunk| delimiters(chunk, b'\'')), expected(is_delimiter(b'\'')));
            assert_eq!(find(&text, escaped), expected(is_delimiter(b'"') || byte >= 0xf0));
            let is_seen = offset < CHUNK_BYTES && !byte.is_ascii();
            assert_eq!(non_ascii(text.first_chunk().unwrap()), if is_seen { 1 << offset } else { 0 });
        }
    }
}
