//! The names of the objects in a store.

use aws_lc_rs::digest::{SHA256, digest};

use crate::Document;

/// The directories of a store. They are listed one at a time, which bounds the memory of a listing.
pub(crate) const SHARDS: [&str; 16] =
    ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "a", "b", "c", "d", "e", "f"];

/// The length of a description's name: the shard, a slash and 40 digits.
const DESCRIPTION_NAME_BYTES: usize = 42;

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn sha256(bytes: &[u8]) -> String {
    hex(digest(&SHA256, bytes).as_ref())
}

pub(crate) fn description_name(tenant: &str, id: &str) -> String {
    let key = sha256(format!("{}:{tenant}{id}", tenant.len()).as_bytes());
    format!("{}/{}", &key[..1], &key[..DESCRIPTION_NAME_BYTES - 2])
}

impl Document {
    pub(crate) fn description_name(&self) -> String {
        description_name(&self.tenant, &self.id)
    }

    pub(crate) fn content_name(&self) -> String {
        let expiry = self.metadata.expires_ms.map_or_else(|| "never".to_owned(), |ms| ms.to_string());
        format!("{}-{:016x}-{expiry}", self.description_name(), self.nonce)
    }
}

/// The meaning of an object's name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Name<'a> {
    Description,
    Content { description: &'a str, expires_ms: i64 },
}

impl<'a> Name<'a> {
    /// Returns `None` for objects that others have put into the store. Those are never touched.
    pub(crate) fn parse(name: &'a str) -> Option<Self> {
        let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let (description, rest) = name.split_at_checked(DESCRIPTION_NAME_BYTES)?;
        description.split_once('/').filter(|(shard, key)| shard.len() == 1 && is_hex(key))?;
        if rest.is_empty() {
            return Some(Self::Description);
        }
        let (_, expiry) = rest.strip_prefix('-')?.split_once('-').filter(|(nonce, _)| is_hex(nonce))?;
        let expires_ms = if expiry == "never" { i64::MAX } else { expiry.parse().ok()? };
        Some(Self::Content { description, expires_ms })
    }
}
