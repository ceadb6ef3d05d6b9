//! Merges a users file into the cluster's directory.
//!
//! The file contributes *edits*: the differences between its contents and its *base*, the version that this broker
//! merged last. The same edit usually reaches several brokers, possibly days apart. It is applied only if
//! [`Row::imported`] does not have it yet, so a late broker does not undo what was changed through the API in the
//! meantime. This also makes a merge idempotent, so it can be repeated after a crash.
//!
//! The functions append a note for the log to `ignored` for each part of the file that has no effect.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::rows::{Entries, Fields, ROLES, Row, Rows};
use crate::role::built_in;

/// Merges a broker's first file. It has no base and may be outdated, so it adds only entries the cluster never had.
pub(super) fn adopt(rows: &mut Rows, file: &Entries, ignored: &mut Vec<String>) {
    for (name, fields) in file {
        let is_new = !rows.contains_key(name);
        let row = rows.entry(name.clone()).or_default();
        if is_new {
            row.current = Some(fields.clone());
        }
        let Some(current) = &row.current else {
            ignored.push(format!("{name} was deleted from the cluster"));
            continue;
        };
        if current != fields {
            ignored.push(format!("{name} differs from the cluster's entry"));
        }
        row.imported.get_or_insert_with(|| fields.clone());
    }
}

/// Applies the edits that lead from `base` to `file`.
pub(super) fn apply_edits(rows: &mut Rows, base: &Entries, file: &Entries, ignored: &mut Vec<String>) {
    for name in base.keys().filter(|name| !file.contains_key(*name)) {
        if let Some(row) = rows.get_mut(name)
            && row.imported.take().is_some()
        {
            row.current = None;
        }
    }
    for (name, new) in file.iter().filter(|(name, new)| base.get(*name) != Some(new)) {
        let row = rows.entry(name.clone()).or_default();
        edit_row(row, base.get(name), new);
        if row.current.is_none() {
            ignored.push(format!("{name} was deleted from the cluster"));
        }
    }
}

fn edit_row(row: &mut Row, base: Option<&Fields>, new: &Fields) {
    let Some(old) = base.or(row.imported.as_ref()).cloned() else {
        (row.current, row.imported) = (Some(new.clone()), Some(new.clone()));
        return;
    };
    let seen = row.imported.clone().unwrap_or_else(|| old.clone());
    let is_edited = |field: &str| new.get(field) != old.get(field) && new.get(field) != seen.get(field);
    // Only a new password restores a deleted user. Other edits must not reopen an account by accident.
    if row.current.is_none() && new.contains_key("password") && is_edited("password") {
        (row.current, row.imported) = (Some(new.clone()), Some(new.clone()));
        return;
    }
    let edited: BTreeSet<&String> = old.keys().chain(new.keys()).filter(|field| is_edited(field)).collect();
    for target in [&mut row.current, &mut row.imported].into_iter().flatten().map(Arc::make_mut) {
        for &field in &edited {
            let merged = edit_value(target.remove(field), [&old, &seen, new].map(|fields| fields.get(field)));
            target.extend(merged.map(|value| (field.clone(), value)));
        }
    }
}

/// Lists are merged item by item. Any other value is replaced.
fn edit_value(target: Option<Value>, versions: [Option<&Value>; 3]) -> Option<Value> {
    match (target, versions.map(|value| value.and_then(Value::as_array))) {
        (Some(Value::Array(mut items)), [Some(old), Some(seen), Some(new)])
            if items != *old || seen != old =>
        {
            items.retain(|item| new.contains(item) || !old.contains(item) || !seen.contains(item));
            for item in new {
                if !old.contains(item) && !seen.contains(item) && !items.contains(item) {
                    items.push(item.clone());
                }
            }
            Some(items.into())
        }
        _ => versions[2].cloned(),
    }
}

/// Unassigns the roles that do not exist. One side of a merge can delete a role that the other side has assigned.
pub(super) fn unassign_missing_roles(rows: &mut Rows, ignored: &mut Vec<String>) {
    let existing = rows.iter().filter(|(_, row)| row.current.is_some());
    let defined: BTreeSet<String> =
        existing.filter_map(|(name, _)| name.strip_prefix(ROLES).map(str::to_owned)).collect();
    let exists =
        |role: &Value| role.as_str().is_some_and(|role| built_in(role).is_some() || defined.contains(role));
    for (name, row) in rows {
        for role in row.unassign_roles(|role| !exists(role)) {
            ignored.push(format!("{name} cannot have the role {role}, which was deleted"));
        }
    }
}
