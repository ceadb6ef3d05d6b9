//! Fast validation of short strings.
#![allow(unsafe_code)]

/// Returns the bytes as a string if all of them are ASCII. For identifiers, this is faster than validating UTF-8, which
/// reads short inputs byte by byte.
#[inline]
pub fn from_ascii(bytes: &[u8]) -> Option<&str> {
    let bits = match (bytes.as_chunks::<8>().0, bytes.last_chunk::<8>()) {
        // The last word overlaps the previous one.
        (words, Some(last)) => {
            words.iter().fold(u64::from_ne_bytes(*last), |bits, word| bits | u64::from_ne_bytes(*word))
        }
        _ => bytes.iter().fold(0, |bits, byte| bits | u64::from(*byte)),
    };
    // SAFETY: no byte has its highest bit set, so each is an ASCII character, which is valid UTF-8.
    (bits & 0x8080_8080_8080_8080 == 0).then(|| unsafe { std::str::from_utf8_unchecked(bytes) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_checked() {
        for length in 0..100 {
            let text = "\x7f".repeat(length);
            assert_eq!(from_ascii(text.as_bytes()), Some(&*text));
            for index in 0..length {
                let mut bytes = text.clone().into_bytes();
                bytes[index] = 0x80;
                assert_eq!(from_ascii(&bytes), None, "byte {index} of {length}");
            }
        }
    }
}
