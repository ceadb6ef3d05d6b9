//! Password hashing with Argon2, in the PHC string format.

use std::sync::LazyLock;

use argon2::Argon2;
use argon2::password_hash::phc;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};

use crate::AccessError;
use crate::limits::{PASSWORD_BYTES_MAX, PASSWORD_CHARS_RECOMMENDED};

/// The requirements for new passwords. Existing passwords are not checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PasswordPolicy {
    /// The minimum number of characters, if the operator has set one.
    pub length_min: Option<usize>,
}

impl PasswordPolicy {
    /// Checks a new password.
    ///
    /// # Errors
    /// It is shorter than the minimum.
    pub fn check(self, password: &str) -> Result<(), AccessError> {
        self.violation(password).map_or(Ok(()), |reason| Err(AccessError::Refused(reason)))
    }

    fn violation(self, password: &str) -> Option<String> {
        let length_min = self.length_min.filter(|length| password.chars().count() < *length)?;
        Some(format!("a password must have at least {length_min} characters"))
    }

    /// The warning for a short password, unless the operator has chosen a minimum.
    pub fn warning(self, password: &str) -> Option<String> {
        (self.length_min.is_none() && (1..PASSWORD_CHARS_RECOMMENDED).contains(&password.chars().count())).then(|| {
            format!("the new password has fewer than {PASSWORD_CHARS_RECOMMENDED} characters, so it is easy to guess")
        })
    }

    /// Checks and hashes a new password, which takes tens of milliseconds.
    pub fn hash(self, password: &str) -> HashedPassword {
        HashedPassword(self.violation(password).map_or_else(|| hash(password), Err))
    }
}

/// The hash of a new password, or the reason why the password is invalid. That reason is reported when the password is
/// set, so that creating an existing user fails with "already exists" whatever its password is.
#[derive(Clone)]
pub struct HashedPassword(pub(crate) Result<String, String>);

impl HashedPassword {
    /// Hashes a password, which takes tens of milliseconds.
    pub fn new(password: &str) -> Self {
        Self(hash(password))
    }
}

/// The shortest password that a SHA-256 hash matches, because only a long, random one is safe with a fast hash.
const RANDOM_PASSWORD_BYTES_MIN: usize = 32;

/// A parsed hash.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum PasswordHash {
    Argon2(Box<phc::PasswordHash>),
    /// The hexadecimal digits after `$sha256$`. It is for tools such as Helm, which cannot compute Argon2.
    Sha256(String),
}

impl std::fmt::Debug for PasswordHash {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("PasswordHash")
    }
}

/// Verified in place of a missing hash, so that the response time does not reveal whether a user exists.
static DUMMY_HASH: LazyLock<PasswordHash> = LazyLock::new(|| {
    let text = hash("no such user").expect("its length is valid");
    PasswordHash::parse(&text).expect("a generated hash is valid")
});

impl PasswordHash {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let is_digest = |it: &&str| it.len() == 64 && it.bytes().all(|digit| digit.is_ascii_hexdigit());
        if let Some(digits) = text.strip_prefix("$sha256$").filter(is_digest) {
            return Ok(Self::Sha256(digits.to_ascii_lowercase()));
        }
        let is_argon2 = text.starts_with("$argon2");
        let read = phc::PasswordHash::new(text).ok().filter(|hash| is_argon2 && hash.hash.is_some());
        read.map(Box::new).map(Self::Argon2).ok_or_else(|| {
            "the password is not an Argon2 hash; set it with `tidemill user set-password`".to_owned()
        })
    }
}

/// Without a hash, this returns false but takes just as long.
pub(crate) fn verify_password(password: &[u8], hash: Option<&PasswordHash>) -> bool {
    match hash.unwrap_or(&DUMMY_HASH) {
        PasswordHash::Argon2(expected) => {
            Argon2::default().verify_password(password, &**expected).is_ok() && hash.is_some()
        }
        PasswordHash::Sha256(expected) => {
            std::hint::black_box(verify_password(password, None));
            let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, password);
            let digits = String::from_iter(digest.as_ref().iter().map(|byte| format!("{byte:02x}")));
            password.len() >= RANDOM_PASSWORD_BYTES_MIN && digits == *expected
        }
    }
}

/// Hashes a password with a random salt.
fn hash(password: &str) -> Result<String, String> {
    if password.is_empty() || password.len() > PASSWORD_BYTES_MAX {
        return Err(format!("a password must have between 1 and {PASSWORD_BYTES_MAX} bytes"));
    }
    let hash: Result<phc::PasswordHash, _> = Argon2::default().hash_password(password.as_bytes());
    hash.map(|hash| hash.to_string()).map_err(|error| format!("cannot hash the password: {error}"))
}

/// A password of 128 random bits.
pub fn generate_password() -> String {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).expect("the operating system has random numbers");
    format!("{:032x}", u128::from_le_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_correct_password_matches() {
        let text = hash("a secret").unwrap();
        assert!(text.starts_with("$argon2id$") && !text.contains("a secret"));
        assert_ne!(text, hash("a secret").unwrap(), "each hash has its own salt");
        let parsed = PasswordHash::parse(&text).unwrap();
        assert!(verify_password(b"a secret", Some(&parsed)));
        assert!(!verify_password(b"A secret", Some(&parsed)));
        assert!(!verify_password(b"no such user", None), "the dummy hash never matches");
    }

    #[test]
    fn a_sha256_hash_matches_only_a_long_password() {
        let parse = |digits| PasswordHash::parse(&format!("$sha256${digits}"));
        let long = parse("3ba3f5f43b92602683c19aee62a20342b084dd5971ddd33808d81a328879a547").unwrap();
        let short = parse("61c60b487d1a921e0bcc9bf853dda0fb159b30bf57b2e2d2c753b00be15b5a09").unwrap();
        assert!(verify_password(&[b'a'; 32], Some(&long)) && !verify_password(&[b'b'; 32], Some(&long)));
        assert!(!verify_password(&[b'a'; 31], Some(&short)) && parse("3ba3").is_err());
    }

    #[test]
    fn short_passwords_get_a_warning_unless_there_is_a_minimum() {
        let (default, strict) = (PasswordPolicy::default(), PasswordPolicy { length_min: Some(8) });
        for password in ["x", "1234567", "ääää"] {
            assert!(default.hash(password).0.is_ok() && default.warning(password).is_some(), "{password}");
            assert!(strict.hash(password).0.unwrap_err().contains("at least 8 characters"), "{password}");
        }
        assert!(strict.check("12345678").is_ok() && default.warning("12345678").is_none());
        assert!(default.hash("").0.is_err());
    }
}
