//! XXH3-64 with seed 0, optionally while copying the bytes.
//!
//! Inputs up to 240 bytes, and processors without AVX2, use `twox-hash`. The implementation here keeps both accumulator
//! vectors in registers, which halves the time for a few hundred bytes. It can also store each stripe at its target, so
//! that copied bytes are read once.
//!
//! Algorithm and constants: the specification of xxHash, "XXH3 Algorithm Overview", inputs above 240 bytes.
#![allow(unsafe_code)]

use std::hash::Hasher as _;

use twox_hash::XxHash3_64;
use twox_hash::xxhash3_64::{RawHasher, SecretBuffer};

/// XXH3-64 with seed 0.
pub fn checksum(bytes: &[u8]) -> u64 {
    #[cfg(target_arch = "x86_64")]
    if bytes.len() > SHORT_BYTES_MAX && std::arch::is_x86_feature_detected!("avx2") {
        // SAFETY: the processor has AVX2; the length was checked.
        return unsafe { avx2::checksum(bytes) };
    }
    XxHash3_64::oneshot(bytes)
}

/// Number of words in the head of [`checksum_behind`]. The head is hashed before the bytes but not stored there.
pub const HEAD_WORDS: usize = 6;
const HEAD_BYTES: usize = 8 * HEAD_WORDS;
/// XXH3 uses different algorithms up to this length.
const SHORT_BYTES_MAX: usize = 240;

/// The checksum of `head` (little-endian) followed by `bytes`.
pub fn checksum_behind(head: &[u64; HEAD_WORDS], bytes: &[u8]) -> u64 {
    #[cfg(target_arch = "x86_64")]
    if HEAD_BYTES + bytes.len() > SHORT_BYTES_MAX && std::arch::is_x86_feature_detected!("avx2") {
        // SAFETY: the processor has AVX2; the length was checked.
        return unsafe { avx2::checksum_behind::<false>(std::ptr::null_mut(), head, bytes) };
    }
    checksum_in_parts(head, bytes)
}

/// As [`checksum_behind`], and copies `source` to `target`.
///
/// # Panics
/// When the lengths differ.
pub fn copy_and_checksum(target: &mut [u8], head: &[u64; HEAD_WORDS], source: &[u8]) -> u64 {
    assert!(target.len() == source.len(), "source and target have the same length");
    #[cfg(target_arch = "x86_64")]
    if HEAD_BYTES + source.len() > SHORT_BYTES_MAX && std::arch::is_x86_feature_detected!("avx2") {
        // SAFETY: the processor has AVX2; the lengths were checked.
        return unsafe { avx2::checksum_behind::<true>(target.as_mut_ptr(), head, source) };
    }
    target.copy_from_slice(source);
    checksum_in_parts(head, source)
}

fn checksum_in_parts(head: &[u64; HEAD_WORDS], bytes: &[u8]) -> u64 {
    let length = HEAD_BYTES + bytes.len();
    let mut message = [0; SHORT_BYTES_MAX];
    for (place, word) in message.as_chunks_mut().0.iter_mut().zip(head) {
        *place = word.to_le_bytes();
    }
    if length <= SHORT_BYTES_MAX {
        message[HEAD_BYTES..length].copy_from_slice(bytes);
        return XxHash3_64::oneshot(&message[..length]);
    }
    let mut hasher = RawHasher::new(SecretBuffer::default());
    hasher.write(&message[..HEAD_BYTES]);
    hasher.write(bytes);
    hasher.finish()
}

#[cfg(target_arch = "x86_64")]
mod avx2;

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares with the other implementation around every boundary of stripes and blocks.
    #[test]
    fn agrees_with_the_reference_at_every_length() {
        let bytes: Vec<u8> = (0..5000u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
        for length in (0..2200).chain(4000..4300) {
            for shift in [0, 1, 13] {
                let message = &bytes[shift..shift + length];
                assert_eq!(checksum(message), XxHash3_64::oneshot(message), "{length} bytes from {shift}");
            }
        }
    }

    #[test]
    fn hashes_behind_a_head_and_copies_nothing_else() {
        let bytes: Vec<u8> = (0..5000u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 11) as u8).collect();
        for length in (0..1400).chain(4000..4200) {
            let words: [u64; HEAD_WORDS] =
                std::array::from_fn(|at| (at as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
            let mut message: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
            message.extend_from_slice(&bytes[..length]);
            let mut memory = vec![0xaa; length + 128];
            let sum = copy_and_checksum(&mut memory[64..64 + length], &words, &bytes[..length]);
            assert_eq!(sum, XxHash3_64::oneshot(&message), "{length} bytes");
            assert_eq!(sum, checksum_behind(&words, &bytes[..length]), "{length} bytes");
            assert_eq!(sum, checksum_in_parts(&words, &bytes[..length]), "{length} bytes");
            assert_eq!(memory[64..64 + length], bytes[..length], "{length} bytes");
            let around = memory[..64].iter().chain(&memory[64 + length..]);
            assert!(around.copied().all(|byte| byte == 0xaa), "written beyond {length} bytes");
        }
    }
}
