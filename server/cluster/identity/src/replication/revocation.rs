//! Keeps removals from granting rights.
//!
//! A caller has the default tenant if no list of tenants applies to it. Every change of the rows therefore passes
//! through [`prevent_default_tenant`], which leaves an empty list in place of the last one that was removed.

use std::sync::Arc;

use serde_json::Value;

use super::rows::{Fields, ROLES, Row, Rows, document_of, entries_of};
use crate::access::Document;
use crate::role::CLERK;

/// The number of earlier versions that are remembered for one rule.
const FORMER_COUNT_MAX: usize = 100;

fn groups_of<'a>(rows: &'a Rows, entry: &'a Fields) -> impl Iterator<Item = &'a Row> {
    let names = entry.get("groups").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    names.filter_map(|name| rows.get(&format!("groups/{name}")))
}

/// Whether an entry has a list of tenants, itself or through a group.
fn has_tenant_list(rows: &Rows, entry: &Fields) -> bool {
    groups_of(rows, entry)
        .filter_map(|group| group.current.as_ref())
        .chain([entry])
        .any(|it| it.contains_key("tenants"))
}

/// The fields that decide to which tokens an entry applies, besides its name.
fn selector(entry: &Fields) -> Fields {
    let fields = ["claim", "value"].into_iter();
    Arc::new(fields.filter_map(|field| Some((field.to_owned(), entry.get(field)?.clone()))).collect())
}

/// Completes a change from `before` to `after`.
pub(super) fn prevent_default_tenant(before: &Rows, after: &mut Rows) {
    // Groups come first, because their members need no list of their own if the group keeps one.
    let (groups, others): (Vec<_>, Vec<_>) = before.iter().partition(|(name, _)| name.starts_with("groups/"));
    for (name, row) in groups.into_iter().chain(others) {
        let had_list = |old: &&Fields| {
            has_tenant_list(before, old) || groups_of(before, old).any(|it| !it.former.is_empty())
        };
        let Some(old) = row.current.as_ref().filter(had_list) else { continue };
        let new = after.get(name).and_then(|row| row.current.as_ref());
        let is_replaced = new.is_none_or(|new| selector(new) != selector(old));
        let needs_list = new.is_some_and(|new| !has_tenant_list(after, new));
        let row = after.entry(name.clone()).or_default();
        if is_replaced {
            row.former.insert(0, selector(old));
            row.former.truncate(FORMER_COUNT_MAX);
        }
        if let Some(new) = row.current.as_mut().filter(|_| needs_list) {
            Arc::make_mut(new).insert("tenants".to_owned(), Value::Array(Vec::new()));
        }
    }
    // A re-created entry replaces the record of its deletion.
    for row in after.values_mut() {
        row.former.retain(|former| row.current.as_ref().is_none_or(|entry| selector(entry) != *former));
    }
}

/// Returns the rows that have exactly the entries of `edited` in effect, completed by [`prevent_default_tenant`].
pub(super) fn with_entries(before: &Rows, edited: &Document) -> Rows {
    let mut rows = before.clone();
    rows.values_mut().for_each(|row| row.current = None);
    for (name, fields) in entries_of(edited) {
        rows.entry(name).or_default().current = Some(fields);
    }
    prevent_default_tenant(before, &mut rows);
    rows
}

/// Completes the change of a users file. Rules that have the same ID keep their order.
pub(crate) fn completed(before: &Document, edited: &Document) -> Document {
    document_of(&with_entries(&with_entries(&Rows::new(), before), edited))
        .expect("the rows come from documents")
}

/// Unassigns a deleted custom role `clerk`, whose members would otherwise get the built-in one.
pub(super) fn prevent_built_in_clerk(before: &Rows, after: &mut Rows) {
    let is_defined =
        |rows: &Rows| rows.get(&format!("{ROLES}{CLERK}")).is_some_and(|row| row.current.is_some());
    if is_defined(before) && !is_defined(after) {
        after.values_mut().for_each(|row| drop(row.unassign_roles(|role| role == CLERK)));
    }
}

#[cfg(test)]
mod tests;
