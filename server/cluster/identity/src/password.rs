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

/// A parsed PHC string.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PasswordHash(phc::PasswordHash);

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
        let is_argon2 = text.starts_with("$argon2");
        let read = phc::PasswordHash::new(text).ok().filter(|hash| is_argon2 && hash.hash.is_some());
        read.map(Self).ok_or_else(|| {
            "the password is not an Argon2 hash; set it with `tidemill user set-password`".to_owned()
        })
    }
}

/// Without a hash, this returns false but takes just as long.
pub(crate) fn verify_password(password: &[u8], hash: Option<&PasswordHash>) -> bool {
    let is_match = Argon2::default().verify_password(password, &hash.unwrap_or(&DUMMY_HASH).0).is_ok();
    is_match && hash.is_some()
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
