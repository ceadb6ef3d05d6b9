//! Evidence that a user has entered their password. Console sessions store it instead of the password.

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::access::Directory;
use crate::expiring_map::MacSigner;

/// The scheme of the `Authorization` header that represents a proof inside a broker.
const SCHEME: &str = "Session ";

/// Valid until the user's password is set again or the user is deleted.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordProof {
    pub(crate) name: String,
    /// A digest of the password hash. It does not reveal the salt, so it cannot be used to guess the password.
    fingerprint: String,
}

impl PasswordProof {
    pub(crate) fn new(name: &str, password_hash: &str) -> Self {
        Self {
            name: name.to_owned(),
            fingerprint: STANDARD.encode(digest(&SHA256, password_hash.as_bytes())),
        }
    }

    /// The proof that is valid for a user now.
    pub(crate) fn current(directory: &Directory, name: &str) -> Option<Self> {
        Some(Self::new(name, directory.file().users.get(name)?.password.as_deref()?))
    }

    /// The header is signed with a key that never leaves the process, so clients cannot produce one.
    pub(crate) fn header(&self, signer: &MacSigner) -> String {
        let signature = signer.sign(&[b"session", self.name.as_bytes(), self.fingerprint.as_bytes()]);
        format!("{SCHEME}{} {}", STANDARD.encode(signature.0), self.name)
    }

    /// The unverified user name, if the header has this scheme.
    pub(crate) fn name_in(header: &[u8]) -> Option<&str> {
        Some(std::str::from_utf8(header.strip_prefix(SCHEME.as_bytes())?).ok()?.split_once(' ')?.1)
    }
}
