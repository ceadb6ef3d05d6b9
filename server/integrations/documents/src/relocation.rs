//! Keeps a broker from leaving documents behind when its store changes.
//!
//! A file in the data directory has the location of the store that the broker has last used. Without it, that is the store in the
//! data directory.

use std::collections::HashSet;
use std::io::ErrorKind;
use std::path::Path;

use tidemill_core::ErrorContext;
use tidemill_core::io::{RealFiles, replace_file};
use tidemill_objects::Location;

use crate::layout::{Name, SHARDS};
use crate::{DocumentError, DocumentStore};

const FILE: &str = "document-store";

/// Records that the broker of a data directory uses an external store.
///
/// # Errors
/// The disk fails.
pub fn record_location(data_dir: &Path, location: &Location) -> Result<(), DocumentError> {
    let (path, text) = (data_dir.join(FILE), location.to_string());
    if std::fs::read_to_string(&path).is_ok_and(|recorded| recorded == text) {
        return Ok(());
    }
    Ok(replace_file(&RealFiles, &path, text.as_bytes()).context(path.display())?)
}

/// Fails if the broker has used a store, and that now lacks even the record of its cluster.
pub(crate) fn check_not_lost(
    data_dir: &Path,
    location: &Location,
    store: &DocumentStore,
) -> Result<(), DocumentError> {
    let path = data_dir.join(FILE);
    if std::fs::read_to_string(&path).is_ok_and(|recorded| recorded == location.to_string())
        && store.users()?.is_empty()
    {
        return Err(DocumentError::Corrupt(format!(
            "{location} has lost its contents; mount or restore it, or give its documents up by deleting {}",
            path.display()
        )));
    }
    Ok(())
}

/// Checks that the store to use, if there is one, has all documents of the previous one. `local` is that of the data directory.
///
/// # Errors
/// It has not, or that cannot be checked. The message has the remedy.
pub fn check_relocation(
    data_dir: &Path,
    local: &Location,
    new: Option<&Location>,
    now_ms: i64,
) -> Result<(), DocumentError> {
    let path = data_dir.join(FILE);
    let unusable = |error: &dyn std::fmt::Display| {
        DocumentError::NoStore(format!("cannot use {}: {error}", path.display()))
    };
    let recorded = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        text => {
            Some(text.map_err(|it| unusable(&it))?.trim().parse::<Location>().map_err(|it| unusable(&it))?)
        }
    };
    let old = recorded.as_ref().unwrap_or(local);
    if Some(old) == new {
        return Ok(());
    }
    let is_claimed = |location| {
        DocumentStore::open(location).and_then(|it| it.users()).is_ok_and(|users| !users.is_empty())
    };
    let target = new.map_or_else(|| "a shared --document-store".to_owned(), Location::to_string);
    let reason = match recorded.as_ref().is_none_or(is_claimed).then(|| count_missing(old, new, now_ms)) {
        Some(Ok(0)) => None,
        Some(Ok(count)) => {
            Some(format!("{old} contains {count} document(s) that this broker would no longer find"))
        }
        Some(Err(error)) => {
            Some(format!("cannot check that the documents in {old} have been copied: {error}"))
        }
        // The whole store has been moved.
        None if new.is_some_and(is_claimed) => None,
        None => Some(format!("the documents were in {old}, which cannot be read")),
    };
    match (reason, &recorded) {
        (Some(reason), None) => {
            Err(DocumentError::NoStore(format!("{reason}; move all its files to {target}")))
        }
        (Some(reason), Some(_)) => Err(DocumentError::NoStore(format!(
            "{reason}; set --document-store to it, or copy all its files to {target}; to give them up, delete {}",
            path.display()
        ))),
        (None, Some(_)) if new.is_none_or(|it| it == local) => {
            std::fs::remove_file(&path).map_err(|it| unusable(&it))
        }
        (None, _) => Ok(()),
    }
}

/// The number of unexpired documents that only the first store has.
fn count_missing(old: &Location, new: Option<&Location>, now_ms: i64) -> Result<usize, DocumentError> {
    let (old, new, mut count) = (DocumentStore::open(old)?, new.map(DocumentStore::open).transpose()?, 0);
    let list = |store: &DocumentStore, shard| {
        Ok::<HashSet<_>, DocumentError>(
            store.objects.list(shard)?.into_iter().map(|it| (it.name, it.bytes)).collect(),
        )
    };
    for shard in SHARDS {
        let before = list(&old, shard)?;
        let after = new
            .as_ref()
            .filter(|_| !before.is_empty())
            .map(|it| list(it, shard))
            .transpose()?
            .unwrap_or_default();
        let [described, copied] =
            [&before, &after].map(|all| HashSet::<&str>::from_iter(all.iter().map(|(name, _)| &**name)));
        let is_missing = |object: &&(String, u64)| match Name::parse(&object.0) {
            Some(Name::Content { description, expires_ms })
                if expires_ms > now_ms && described.contains(description) =>
            {
                !after.contains(object) || !copied.contains(description)
            }
            _ => false,
        };
        count += before.iter().filter(is_missing).count();
    }
    Ok(count)
}
