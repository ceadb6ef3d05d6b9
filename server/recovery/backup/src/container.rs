//! The envelope of every stored object: compressed if that saves space, and either checksummed or encrypted.
//!
//! ```text
//! 0 magic "TMBK"   4 version u8 (1)   5 flags u8: 1 compressed, 2 encrypted   6 zero u16   8 plain length u64
//! 16 without a key: SHA-256 of what follows, 32 bytes       then the content, by Deflate (RFC 1951) if compressed
//!    with a key:    nonce, 12 bytes, content, tag, 16 bytes (AES-256-GCM)               all little-endian
//! ```

use std::io::{Read, Write};

use aws_lc_rs::digest;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;

use crate::limits::OBJECT_BYTES_MAX;
use crate::{BackupError, Key};

const MAGIC: &[u8; 4] = b"TMBK";
const VERSION: u8 = 1;
const COMPRESSED: u8 = 1;
const ENCRYPTED: u8 = 2;
const HEADER_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = digest::SHA256_OUTPUT_LEN;

fn compressed(plain: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = DeflateEncoder::new(Vec::with_capacity(plain.len() / 2), Compression::fast());
    encoder.write_all(plain).ok()?;
    encoder.finish().ok().filter(|packed| packed.len() < plain.len())
}

/// Compresses an object, and adds a checksum or encrypts it.
pub(crate) fn pack(name: &str, plain: &[u8], key: Option<&Key>) -> Result<Vec<u8>, BackupError> {
    assert!(plain.len() <= OBJECT_BYTES_MAX, "the object is too large to be read back");
    let packed = compressed(plain);
    let content = packed.as_deref().unwrap_or(plain);
    let flags = if packed.is_some() { COMPRESSED } else { 0 } | if key.is_some() { ENCRYPTED } else { 0 };
    let mut out = Vec::with_capacity(HEADER_BYTES + CHECKSUM_BYTES + content.len());
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&[VERSION, flags, 0, 0]);
    out.extend_from_slice(&(plain.len() as u64).to_le_bytes());
    match key {
        Some(key) => key.seal(name, content, &mut out)?,
        None => {
            out.extend_from_slice(digest::digest(&digest::SHA256, content).as_ref());
            out.extend_from_slice(content);
        }
    }
    Ok(out)
}

/// Verifies, decrypts and decompresses an object.
pub(crate) fn unpack(name: &str, bytes: &[u8], key: Option<&Key>) -> Result<Vec<u8>, BackupError> {
    let corrupt = |what: &str| BackupError::corrupt(name, what);
    let (header, content) =
        bytes.split_first_chunk::<HEADER_BYTES>().ok_or_else(|| corrupt("it is truncated"))?;
    if header[..4] != *MAGIC {
        return Err(corrupt("it is not a Tidemill backup object"));
    }
    if header[4] != VERSION || header[5] & !(COMPRESSED | ENCRYPTED) != 0 || header[6..8] != [0, 0] {
        return Err(BackupError::Unusable(format!("{name} was written by a later version of Tidemill")));
    }
    let length = u64::from_le_bytes(header[8..].try_into().expect("eight bytes"));
    let length = usize::try_from(length).ok().filter(|length| *length <= OBJECT_BYTES_MAX);
    let length = length.ok_or_else(|| corrupt("its length is invalid"))?;
    let content = match (header[5] & ENCRYPTED != 0, key) {
        (true, None) => {
            return Err(BackupError::Setting(format!("{name} is encrypted, but no key was given")));
        }
        (true, Some(key)) => key
            .open(name, content)
            .ok_or_else(|| corrupt("it was modified, or encrypted with a different key"))?,
        (false, Some(_)) => return Err(corrupt("it is not encrypted, although the store is")),
        (false, None) => {
            let (sum, content) =
                content.split_at_checked(CHECKSUM_BYTES).ok_or_else(|| corrupt("it is cut off"))?;
            if digest::digest(&digest::SHA256, content).as_ref() != sum {
                return Err(corrupt("its checksum does not match"));
            }
            content.to_vec()
        }
    };
    let plain = if header[5] & COMPRESSED == 0 {
        content
    } else {
        let mut plain = Vec::with_capacity(length);
        // Read one extra byte to detect content that is too long.
        let read = DeflateDecoder::new(&content[..]).take(length as u64 + 1).read_to_end(&mut plain);
        read.map_err(|error| corrupt(&error.to_string()))?;
        plain
    };
    if plain.len() == length { Ok(plain) } else { Err(corrupt("its length does not match")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_round_trip_and_corruption_is_detected() {
        let key = Key::parse(&"5".repeat(64)).unwrap();
        let noise: Vec<u8> = (0..999_u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 11) as u8).collect();
        for plain in [&b""[..], b"x", &[7; 5000], &noise] {
            for key in [None, Some(&key)] {
                let packed = pack("a", plain, key).unwrap();
                assert_eq!(unpack("a", &packed, key).unwrap(), plain);
                let half = unpack("a", &packed[..packed.len() / 2], key);
                assert!(half.is_err(), "truncation is detected");
                for at in (0..packed.len()).step_by(3) {
                    let mut changed = packed.clone();
                    changed[at] ^= 0x10;
                    assert!(unpack("a", &changed, key).is_err(), "byte {at} of {}", packed.len());
                }
            }
        }
        assert!(pack("a", &[7; 5000], None).unwrap().len() < 200, "it is compressed");
        let open = pack("a", b"x", None).unwrap();
        assert!(unpack("a", &open, Some(&key)).is_err(), "an encrypted store rejects plaintext objects");
        let sealed = pack("a", b"x", Some(&key)).unwrap();
        assert!(matches!(unpack("a", &sealed, None), Err(BackupError::Setting(_))));
    }
}
