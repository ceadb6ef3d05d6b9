//! Passwords as argon2 hashes in the usual text form.

use std::sync::LazyLock;

use argon2::Argon2;
use argon2::password_hash::phc;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};

use crate::limits::{PASSWORD_BYTES_MAX, PASSWORD_CHARS_MIN};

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

/// A hash that was read from its text.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PasswordHash(phc::PasswordHash);

impl std::fmt::Debug for PasswordHash {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("PasswordHash")
    }
}

/// What is compared with where there is no user: a name that is unknown must take as long as one that is known.
static NOBODY: LazyLock<PasswordHash> = LazyLock::new(|| {
    let text = hash("no such user").expect("its length is valid");
    PasswordHash::parse(&text).expect("it was made here")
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

/// Whether a password is the one of a hash; always false without a hash, and as slow.
pub(crate) fn is_right(password: &[u8], hash: Option<&PasswordHash>) -> bool {
    let fits = Argon2::default().verify_password(password, &hash.unwrap_or(&NOBODY).0).is_ok();
    fits && hash.is_some()
}

/// The hash of a password, with a salt of its own.
fn hash(password: &str) -> Result<String, String> {
    if password.chars().count() < PASSWORD_CHARS_MIN || password.len() > PASSWORD_BYTES_MAX {
        return Err(format!(
            "a password must have at least {PASSWORD_CHARS_MIN} characters and at most {PASSWORD_BYTES_MAX} bytes"
        ));
    }
    let hash: Result<phc::PasswordHash, _> = Argon2::default().hash_password(password.as_bytes());
    hash.map(|hash| hash.to_string()).map_err(|error| format!("cannot hash the password: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_password_fits_its_hash() {
        let text = hash("a secret").unwrap();
        assert!(text.starts_with("$argon2id$") && !text.contains("a secret"));
        assert_ne!(text, hash("a secret").unwrap(), "each has its salt");
        let parsed = PasswordHash::parse(&text).unwrap();
        assert!(is_right(b"a secret", Some(&parsed)));
        assert!(!is_right(b"A secret", Some(&parsed)));
        assert!(!is_right(b"no such user", None), "nobody has no password");
    }

    #[test]
    fn short_passwords_are_refused() {
        for password in ["", "x", "1234567", "ääää"] {
            assert!(hash(password).unwrap_err().contains("at least 8 characters"), "{password}");
        }
    }
}
