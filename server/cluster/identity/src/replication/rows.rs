//! The stored form of the directory: one JSON row per user, group, role, tenant or claim rule.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::value::MapDeserializer;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::store::Write;
use crate::access::Document;

/// No further row is added to a write of this size. A larger change takes several writes.
const WRITE_BYTES: usize = 1 << 20;
/// The number of deleted entries that are remembered. Above it, the oldest tenth is dropped.
const TOMBSTONE_COUNT_MAX: usize = 10_000;

/// The prefix of the row names of roles.
pub(super) const ROLES: &str = "roles/";

/// The fields of an entry, named as in the users file. Unset fields are omitted. Versions of the directory share them.
pub(super) type Fields = Arc<BTreeMap<String, Value>>;
/// Entries by row name, such as `users/ann`.
pub(super) type Entries = BTreeMap<String, Fields>;
pub(super) type Rows = BTreeMap<String, Row>;

/// A row with neither version of its entry is a tombstone, which stops an outdated users file from restoring the entry.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Row {
    /// The entry that is in effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) current: Option<Fields>,
    /// The entry with only the edits that came from users files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) imported: Option<Fields>,
    /// The revision after which it became a tombstone.
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted_at: Option<i64>,
    /// Deleted versions that had a list of tenants. Only the claim and value of a rule are stored, and no other fields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) former: Vec<Fields>,
}

impl Row {
    /// Removes the matching roles from the entry that is in effect, and returns them.
    pub(super) fn unassign_roles(&mut self, is_removed: impl Fn(&Value) -> bool) -> Vec<Value> {
        let has_some = |it: &&mut Fields| {
            it.get("roles").and_then(Value::as_array).is_some_and(|it| it.iter().any(&is_removed))
        };
        let roles = self
            .current
            .as_mut()
            .filter(has_some)
            .and_then(|it| Arc::make_mut(it).get_mut("roles")?.as_array_mut());
        roles.map(|roles| roles.extract_if(.., |role| is_removed(role)).collect()).unwrap_or_default()
    }
}

pub(super) fn entries_of(document: &Document) -> Entries {
    fn fields(entry: &impl Serialize) -> Fields {
        let Ok(Value::Object(all)) = serde_json::to_value(entry) else { unreachable!("entries are structs") };
        Arc::new(all.into_iter().filter(|(_, value)| !value.is_null()).collect())
    }
    let Document { users, groups, roles, claims, tenants, removed: _, requires_assigned_tenants: _ } =
        document;
    let mut entries = Entries::new();
    entries.extend(users.iter().map(|(name, user)| (format!("users/{name}"), fields(user))));
    entries.extend(groups.iter().map(|(name, group)| (format!("groups/{name}"), fields(group))));
    entries.extend(roles.iter().map(|(name, role)| (format!("{ROLES}{name}"), fields(role))));
    entries.extend(tenants.iter().map(|(name, tenant)| (format!("tenants/{name}"), fields(tenant))));
    // Several rules can have the same id.
    let mut counts = BTreeMap::new();
    for rule in claims {
        let count = counts.entry(rule.id()).and_modify(|count| *count += 1).or_insert(1);
        entries.insert(format!("claims/{}/{count:05}", rule.id()), fields(rule));
    }
    entries
}

/// The entries that are in effect.
pub(super) fn document_of(rows: &Rows) -> Result<Document, String> {
    let mut all = Document::default();
    for (row_name, row) in rows {
        for former in &row.former {
            let (section, name) = row_name.split_once('/').ok_or_else(|| malformed(row_name))?;
            let text = |field: &str| former.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
            match section {
                "users" => drop(all.removed.users.insert(name.to_owned())),
                "groups" => drop(all.removed.groups.insert(name.to_owned())),
                _ => all.removed.claims.push((text("claim"), text("value"))),
            }
        }
        let Some(fields) = &row.current else { continue };
        let fields = MapDeserializer::new(fields.iter().map(|(name, value)| (name.as_str(), value)));
        let added = match row_name.split_once('/').map(|(section, name)| (section, name.to_owned())) {
            Some(("users", name)) => {
                Deserialize::deserialize(fields).map(|it| drop(all.users.insert(name, it)))
            }
            Some(("groups", name)) => {
                Deserialize::deserialize(fields).map(|it| drop(all.groups.insert(name, it)))
            }
            Some(("roles", name)) => {
                Deserialize::deserialize(fields).map(|it| drop(all.roles.insert(name, it)))
            }
            Some(("tenants", name)) => {
                Deserialize::deserialize(fields).map(|it| drop(all.tenants.insert(name, it)))
            }
            Some(("claims", _)) => Deserialize::deserialize(fields).map(|it| all.claims.push(it)),
            _ => return Err(malformed(row_name)),
        };
        added.map_err(|_| malformed(row_name))?;
    }
    Ok(all)
}

/// The parser's message is omitted, because it could quote a password hash.
fn malformed(row_name: &str) -> String {
    format!("the stored entry '{row_name}' is malformed")
}

/// The stored directory at one revision.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Snapshot {
    pub(super) revision: i64,
    pub(super) digest: String,
    rows: BTreeMap<String, String>,
    #[serde(skip)]
    parsed: OnceLock<Result<Rows, String>>,
}

impl Snapshot {
    /// A later revision, in which these rows are new or replaced.
    pub(super) fn with_rows(&self, revision: i64, digest: String, newer: Vec<(String, String)>) -> Self {
        let mut rows = self.rows.clone();
        rows.extend(newer);
        Self { revision, digest, rows, parsed: OnceLock::new() }
    }

    /// Whether the rows match the digest.
    pub(super) fn is_intact(&self) -> bool {
        self.digest == self.compute_digest()
    }

    fn compute_digest(&self) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        let mut context = Context::new(&SHA256);
        for text in self.rows.iter().flat_map(|(name, content)| [name, content]) {
            context.update(&(text.len() as u64).to_le_bytes());
            context.update(text.as_bytes());
        }
        STANDARD.encode(context.finish())
    }

    fn parsed(&self) -> &Result<Rows, String> {
        let parse = |(name, content): (&String, &String)| {
            Ok((name.clone(), serde_json::from_str(content).map_err(|_| malformed(name))?))
        };
        self.parsed.get_or_init(|| self.rows.iter().map(parse).collect())
    }

    pub(super) fn parse(&self) -> Result<Rows, String> {
        self.parsed().clone()
    }

    /// Returns the writes that turn this snapshot into `target`, and the resulting snapshot.
    pub(super) fn plan(&self, mut target: Rows) -> (Vec<Write>, Self) {
        let mut changes = Vec::new();
        for name in update_tombstones(&mut target, self.revision) {
            changes.push((2, name, String::new()));
        }
        let before = self.parsed().as_ref().ok();
        for (name, row) in
            target.iter().filter(|(name, row)| before.and_then(|it| it.get(*name)) != Some(row))
        {
            // Roles first and deletions last, so that no write leaves a reference to a missing role.
            let phase = if row.current.is_none() { 2 } else { u8::from(!name.starts_with(ROLES)) };
            changes.push((phase, name.clone(), serde_json::to_string(row).expect("rows are JSON")));
        }
        changes.sort_unstable();
        let (mut writes, mut changes) = (Vec::new(), changes.into_iter().peekable());
        let mut next = self.with_rows(self.revision, self.digest.clone(), Vec::new());
        while changes.peek().is_some() {
            let (expected_revision, expected_digest) = (next.revision, next.digest.clone());
            let (mut rows, mut bytes) = (Vec::new(), 0);
            while let Some((_, name, content)) = changes.next_if(|_| bytes < WRITE_BYTES) {
                bytes += name.len() + content.len();
                match content.is_empty() {
                    true => next.rows.remove(&name),
                    false => next.rows.insert(name.clone(), content.clone()),
                };
                rows.push((name, content));
            }
            (next.revision, next.digest) = (next.revision + rows.len() as i64, next.compute_digest());
            writes.push(Write { expected_revision, expected_digest, digest: next.digest.clone(), rows });
        }
        (writes, Self { parsed: Ok(target).into(), ..next })
    }
}

/// Stamps new tombstones with the revision. If there are too many, removes the oldest ones and returns their names.
fn update_tombstones(rows: &mut Rows, revision: i64) -> Vec<String> {
    let mut tombstones = Vec::new();
    for (name, row) in rows.iter_mut() {
        let is_tombstone = row.current.is_none() && row.imported.is_none();
        row.deleted_at = is_tombstone.then(|| row.deleted_at.unwrap_or(revision));
        tombstones.extend(row.deleted_at.map(|revision| (revision, name.clone())));
    }
    if tombstones.len() <= TOMBSTONE_COUNT_MAX {
        return Vec::new();
    }
    tombstones.sort_unstable();
    tombstones.truncate(tombstones.len() - TOMBSTONE_COUNT_MAX / 10 * 9);
    tombstones.into_iter().filter_map(|(_, name)| rows.remove(&name).map(|_| name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_tombstones_are_dropped() {
        let (_, first) = Snapshot::default().plan(Rows::from([("users/old".to_owned(), Row::default())]));
        let mut rows = first.parse().unwrap();
        rows.extend((0..TOMBSTONE_COUNT_MAX).map(|number| (format!("users/{number}"), Row::default())));
        let (_, second) = first.plan(rows);
        assert_eq!(second.rows.len(), TOMBSTONE_COUNT_MAX / 10 * 9);
        assert!(second.is_intact() && !second.rows.contains_key("users/old"));
    }
}
