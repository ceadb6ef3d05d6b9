//! The key of an encrypted store, from a file with 64 hexadecimal digits.
//!
//! Each object is encrypted with AES-256-GCM under its own key, which is derived from the store's key and the object's
//! name with HKDF-SHA-256. This prevents nonce reuse and the substitution of one object for another. Chunk names are
//! keyed hashes (HMAC), so they reveal nothing about the content.

use std::path::Path;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use aws_lc_rs::{digest, hmac};

use crate::BackupError;
use crate::content::of_hex;

const KEY_BYTES: usize = 32;

/// A secret key. It is never printed.
#[derive(Clone)]
pub struct Key([u8; KEY_BYTES]);

impl std::fmt::Debug for Key {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Key(...)")
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn random_bytes<const N: usize>() -> Result<[u8; N], BackupError> {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| BackupError::local("the system random number generator failed".to_owned()))?;
    Ok(bytes)
}

impl Key {
    /// Generates a random key, and returns the contents of its key file.
    ///
    /// # Errors
    /// The system random number generator fails.
    pub fn generate() -> Result<String, BackupError> {
        Ok(format!("{}\n", hex(&random_bytes::<KEY_BYTES>()?)))
    }

    /// Parses the contents of a key file, ignoring whitespace and a byte-order mark.
    ///
    /// # Errors
    /// The text is not a valid key.
    pub fn parse(text: &str) -> Result<Self, BackupError> {
        let digits: String = text.trim_start_matches('\u{feff}').split_whitespace().collect();
        let wrong = || {
            BackupError::Setting(
                "a backup key must consist of 64 hexadecimal digits; create one with `tidemill backup new-key FILE`".to_owned(),
            )
        };
        let bytes = of_hex(&digits).filter(|_| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        bytes.and_then(|bytes| bytes.try_into().ok()).map(Self).ok_or_else(wrong)
    }

    /// Reads a key file.
    ///
    /// # Errors
    /// The file cannot be read, or does not contain a valid key.
    pub fn read(path: &Path) -> Result<Self, BackupError> {
        let invalid =
            |error: &dyn std::fmt::Display| BackupError::Setting(format!("{}: {error}", path.display()));
        let bytes = std::fs::read(path).map_err(|error| invalid(&error))?;
        // Some editors save text as UTF-16. Dropping the zero bytes leaves the same digits.
        let bytes = bytes.into_iter().filter(|byte| byte.is_ascii() && *byte != 0).collect();
        let text = String::from_utf8(bytes).expect("only ASCII is left");
        Self::parse(&text).map_err(|error| invalid(&error))
    }

    /// Identifies the key in the store without revealing it.
    pub(crate) fn fingerprint(&self) -> String {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), b"tidemill backup store");
        hex(&tag.as_ref()[..16])
    }

    fn of_object(&self, name: &str) -> LessSafeKey {
        let secret = Salt::new(HKDF_SHA256, name.as_bytes()).extract(&self.0);
        let derived = secret.expand(&[b"tidemill backup object"], &AES_256_GCM).expect("a valid length");
        LessSafeKey::new(UnboundKey::from(derived))
    }

    /// Encrypts `plain`, and appends the nonce, the ciphertext and the authentication tag to `out`.
    pub(crate) fn seal(&self, name: &str, plain: &[u8], out: &mut Vec<u8>) -> Result<(), BackupError> {
        let nonce = random_bytes::<NONCE_LEN>()?;
        out.extend_from_slice(&nonce);
        let start = out.len();
        out.extend_from_slice(plain);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self.of_object(name).seal_in_place_separate_tag(nonce, Aad::from(name), &mut out[start..]);
        out.extend_from_slice(tag.expect("an object is short enough").as_ref());
        Ok(())
    }

    /// Decrypts the output of [`Key::seal`]; `None` if authentication fails.
    pub(crate) fn open(&self, name: &str, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_LEN>()?;
        let mut bytes = sealed.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let length = self.of_object(name).open_in_place(nonce, Aad::from(name), &mut bytes).ok()?.len();
        bytes.truncate(length);
        Some(bytes)
    }
}

/// The content address of `bytes`: their SHA-256 hash, or an HMAC if the store is encrypted.
pub(crate) fn content_hash(key: Option<&Key>, bytes: &[u8]) -> String {
    match key {
        None => hex(digest::digest(&digest::SHA256, bytes).as_ref()),
        Some(Key(key)) => {
            let names = Salt::new(HKDF_SHA256, b"names").extract(key);
            let derived =
                names.expand(&[b"tidemill backup chunk"], hmac::HMAC_SHA256).expect("a valid length");
            hex(hmac::sign(&hmac::Key::from(derived), bytes).as_ref())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_files_may_differ_in_case_whitespace_and_encoding() {
        let text = Key::generate().unwrap();
        assert_eq!(text.trim().len(), 64);
        let print = Key::parse(&text).unwrap().fingerprint();
        let upper = format!("\u{feff}{}\r\n", text.trim().to_uppercase());
        assert_eq!(Key::parse(&upper).unwrap().fingerprint(), print);
        let path = std::env::temp_dir().join(format!("tidemill-key-{}", std::process::id()));
        let wide: Vec<u8> = upper.encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&path, wide).unwrap();
        assert_eq!(Key::read(&path).unwrap().fingerprint(), print);
        std::fs::remove_file(&path).unwrap();
        for wrong in ["", "abc", &text[1..], &text.replace(|it: char| it.is_ascii_digit(), "x")] {
            let error = Key::parse(wrong).unwrap_err().to_string();
            assert!(error.contains("64 hexadecimal digits"), "{error}");
        }
    }

    #[test]
    fn only_the_same_object_with_the_same_key_is_opened() {
        let key = |digit: &str| Key::parse(&digit.repeat(64)).unwrap();
        let mut sealed = Vec::new();
        key("1").seal("a", b"content", &mut sealed).unwrap();
        assert!(!sealed.windows(7).any(|part| part == b"content"));
        assert_eq!(key("1").open("a", &sealed).as_deref(), Some(&b"content"[..]));
        assert_eq!(key("1").open("b", &sealed), None);
        assert_eq!(key("2").open("a", &sealed), None);
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(key("1").open("a", &changed), None, "byte {at}");
        }
        assert_eq!(key("1").open("a", b"short"), None);
        let names = [
            content_hash(None, b"x"),
            content_hash(Some(&key("1")), b"x"),
            content_hash(Some(&key("2")), b"x"),
        ];
        assert!(names[0] != names[1] && names[1] != names[2] && names[0] != names[2]);
    }
}
