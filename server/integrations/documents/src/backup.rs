//! Converts documents to the records of a backup, and back.
//!
//! ```text
//! record:  length of the description u32, little-endian │ description │ content
//! ```
//!
//! Documents are grouped by shard and by the day of their upload. Old groups rarely change, so a backup need not read them.

use std::collections::{BTreeMap, HashMap, HashSet};

use bytes::Bytes;

use crate::changes::key_of;
use crate::layout::{Name, SHARDS, sha256};
use crate::{Document, DocumentError, DocumentStore};

const DAY_MS: i64 = 86_400_000;

/// Documents that are backed up together.
#[derive(Debug)]
pub struct Group {
    /// The same in every backup.
    pub name: String,
    /// Changes when a document is added or removed.
    pub fingerprint: u64,
    /// The names of the descriptions.
    members: Vec<String>,
}

impl DocumentStore {
    /// The unexpired documents, as the groups of one shard at a time.
    pub fn groups(&self, now_ms: i64) -> impl Iterator<Item = Result<Vec<Group>, DocumentError>> {
        SHARDS.into_iter().map(move |shard| self.groups_of(shard, now_ms))
    }

    fn groups_of(&self, shard: &str, now_ms: i64) -> Result<Vec<Group>, DocumentError> {
        let mut objects = self.objects.list(shard)?;
        objects.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        let written: HashMap<&str, i64> =
            objects.iter().map(|object| (object.name.as_str(), object.changed_ms)).collect();
        // For each day, the members and the text that identifies their versions.
        let mut days: BTreeMap<i64, (Vec<String>, String)> = BTreeMap::new();
        for (at, object) in objects.iter().enumerate() {
            let description = match Name::parse(&object.name) {
                Some(Name::Content { description, expires_ms }) if expires_ms > now_ms => description,
                // Reading it shows whether its content is lost.
                Some(Name::Description)
                    if objects.get(at + 1).is_none_or(|it| !it.name.starts_with(&object.name)) =>
                {
                    &object.name
                }
                _ => continue,
            };
            if let Some(written_ms) = written.get(description) {
                let (members, versions) = days.entry(written_ms / DAY_MS).or_default();
                members.push(description.to_owned());
                versions.push_str(&format!("{} {written_ms}\n", object.name));
            }
        }
        let groups = days.into_iter().map(|(day, (mut members, versions))| {
            members.dedup();
            let fingerprint =
                u64::from_str_radix(&sha256(versions.as_bytes())[..16], 16).expect("it is hexadecimal");
            Group { name: format!("{shard}-{day}"), fingerprint, members }
        });
        Ok(groups.collect())
    }

    /// Reads the records of a group on demand. It skips documents that were deleted since the listing.
    pub fn records(&self, group: &Group) -> impl Iterator<Item = Result<Vec<u8>, DocumentError>> {
        group.members.iter().filter_map(move |name| self.record(name).transpose())
    }

    pub(crate) fn record(&self, name: &str) -> Result<Option<Vec<u8>>, DocumentError> {
        let Some(document) = self.describe(name)? else { return Ok(None) };
        let Some(content) = self.content(&document)? else { return Ok(None) };
        let description = document.encode();
        Ok(Some([&(description.len() as u32).to_le_bytes()[..], &description[..], &content[..]].concat()))
    }
}

/// Writes the records of a backup to a store. A document that already exists there is left as it is.
pub struct Import {
    store: DocumentStore,
    /// False for a store that is only compared with the backup.
    may_write: bool,
    missing: Option<(u64, String)>,
    /// The start of an incomplete record.
    buffer: Vec<u8>,
    count: u64,
    /// The keys of the documents whose records are outdated.
    changed: HashSet<String>,
}

impl Import {
    /// Starts an import.
    pub fn new(store: DocumentStore, may_write: bool) -> Self {
        Self { store, may_write, missing: None, buffer: Vec::new(), count: 0, changed: HashSet::new() }
    }

    /// Imports a change, which replaces any record of that document in [`Self::push`]. The record of a deletion is empty.
    ///
    /// # Errors
    /// As for [`Self::push`].
    pub fn push_change(&mut self, key: &str, record: &[u8]) -> Result<(), DocumentError> {
        self.push(record)?;
        self.changed.insert(key.to_owned());
        Ok(())
    }

    /// Continues with the next bytes.
    ///
    /// # Errors
    /// A record is invalid, or the store fails.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), DocumentError> {
        self.buffer.extend_from_slice(bytes);
        let mut unread = &self.buffer[..];
        while let Some((length, rest)) = unread.split_first_chunk::<4>()
            && let Some((description, rest)) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)
        {
            let document: Document = serde_json::from_slice(description).map_err(|error| {
                DocumentError::Invalid(format!("a document in the backup is invalid: {error}"))
            })?;
            let Some((content, rest)) = rest.split_at_checked(document.bytes as usize) else { break };
            if !self.changed.contains(key_of(&document.description_name())) {
                let is_inserted =
                    self.may_write && self.store.insert(&document, Bytes::copy_from_slice(content))?;
                let found =
                    if is_inserted { None } else { self.store.describe(&document.description_name())? };
                if is_inserted || found.is_some_and(|it| it.content_hash == document.content_hash) {
                    self.count += 1;
                } else {
                    self.missing.get_or_insert((0, document.id)).0 += 1;
                }
            }
            unread = rest;
        }
        let consumed = self.buffer.len() - unread.len();
        self.buffer.drain(..consumed);
        Ok(())
    }

    /// Returns the number of documents that the store has, and the number and the first ID of any others.
    ///
    /// # Errors
    /// The last record is incomplete.
    pub fn finish(self) -> Result<(u64, Option<(u64, String)>), DocumentError> {
        if self.buffer.is_empty() {
            return Ok((self.count, self.missing));
        }
        Err(DocumentError::Invalid("the last document in the backup is truncated".to_owned()))
    }
}
