//! Removes random parts of random directories, and compares the rights of all callers with a naive model.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;
use tidemill_core::random::Random;

use super::super::rows::{Entries, document_of, entries_of};
use super::super::{edited_rows, merge};
use super::*;
use crate::access::{Directory, Document, Entry, List};
use crate::tenants::DEFAULT_TENANT;
use crate::{AccessError, AccessFile, Caller, CallerKind};

const NAMES: [&str; 3] = ["a", "b", "c"];
const TENANTS: [&str; 3] = ["a", "b", DEFAULT_TENANT];
const PERMISSIONS: [&str; 3] = ["process:read", "process:start", "system:read"];

fn pick<'a>(random: &mut Random, all: &[&'a str]) -> &'a str {
    all[random.below(all.len() as u64) as usize]
}

fn random_document(random: &mut Random) -> Document {
    let mut text = String::new();
    for (name, permission) in NAMES.into_iter().zip(PERMISSIONS) {
        text += &format!("[roles.{name}]\npermissions = [{permission:?}]\n");
        let rule = format!("[[claims]]\nid = {name:?}\nclaim = \"team\"\nvalue = {name:?}");
        for (header, has_groups) in
            [(format!("[users.{name}]"), true), (format!("[groups.{name}]"), false), (rule, true)]
        {
            text += &format!("{header}\nroles = [{:?}]\n", pick(random, &NAMES));
            if has_groups && random.below(2) == 0 {
                text += &format!("groups = [{:?}]\n", pick(random, &NAMES));
            }
            if random.below(3) == 0 {
                text += &format!("tenants = [{:?}]\n", pick(random, &TENANTS));
            }
        }
    }
    Document::parse(Path::new("users.toml"), &text).unwrap()
}

/// The name, the group and the claim value of each token. No entry is named `d`.
fn tokens() -> impl Iterator<Item = [&'static str; 3]> {
    (0..64).map(|number: usize| [0, 2, 4].map(|shift| ["a", "b", "c", "d"][number >> shift & 3]))
}

/// The lists of tenants that apply to a token, and the permissions of its roles.
fn model(all: &Document, [name, group, team]: [&str; 3]) -> (Vec<Vec<String>>, BTreeSet<String>) {
    let users = all.users.get(name).map(|it| (&it.roles, &it.tenants, &it.groups));
    let rules =
        all.claims.iter().filter(|it| it.value == team).map(|it| (&it.roles, &it.tenants, &it.groups));
    let own: Vec<_> = users.into_iter().chain(rules).collect();
    let groups =
        own.iter().flat_map(|it| it.2).map(String::as_str).chain([group]).filter_map(|it| all.groups.get(it));
    let entries: Vec<_> =
        own.iter().map(|it| (it.0, it.1)).chain(groups.map(|it| (&it.roles, &it.tenants))).collect();
    let roles = entries.iter().flat_map(|it| it.0).filter_map(|role| all.roles.get(role));
    (
        entries.iter().filter_map(|it| it.1.clone()).collect(),
        roles.flat_map(|role| role.permissions.clone()).collect(),
    )
}

fn rights(caller: &Caller) -> (BTreeSet<String>, BTreeSet<String>) {
    let permissions = caller.permissions.permissions().iter().filter(|it| it.parent().is_none());
    (caller.tenant_ids().unwrap().into_iter().collect(), permissions.map(|it| it.to_string()).collect())
}

fn random_removal(random: &mut Random) -> impl Fn(&mut AccessFile) -> Result<(), AccessError> + use<> {
    let (name, id, kind, list) =
        (pick(random, &NAMES), pick(random, &NAMES), random.below(8) as usize, random.below(3) as usize);
    let entries =
        [Entry::User(name), Entry::Group(name), Entry::Rule(name), Entry::Role(name), Entry::Tenant(name)];
    move |file| match entries.get(kind) {
        Some(entry) => file.delete(*entry),
        None => match file.unassign(
            entries[kind - entries.len()],
            [List::Groups, List::Roles, List::Tenants][list],
            id,
        )? {
            true => Ok(()),
            false => Err(AccessError::Unknown("it was not assigned".to_owned())),
        },
    }
}

fn merged(rows: &Rows, base: &Entries, file: &Entries) -> Rows {
    let mut after = rows.clone();
    merge::apply_edits(&mut after, base, file, &mut Vec::new());
    prevent_default_tenant(rows, &mut after);
    after
}

#[test]
fn removals_never_add_a_right() {
    for seed in 0..150 {
        let mut random = Random::new(seed);
        let first = random_document(&mut random);
        let (mut plain, mut rows) = (first.clone(), Rows::new());
        merge::adopt(&mut rows, &entries_of(&first), &mut Vec::new());
        for _ in 0..10 {
            let (removal, mut editor) = (random_removal(&mut random), AccessFile::in_memory(&plain));
            let Ok(edited) = removal(&mut editor).and_then(|()| editor.validate()) else { continue };
            // The change comes through the API, or from an edit of the users file.
            rows = match seed % 2 {
                0 => edited_rows(rows, &removal).unwrap(),
                _ => merged(&rows, &entries_of(&plain), &entries_of(edited.file())),
            };
            // A file remembers no deletions, but its remaining users and rules keep a list.
            editor.prevent_default_tenant().unwrap();
            let saved = editor.validate().unwrap();
            let (users, rules) = (saved.file().users.keys(), saved.file().claims.iter());
            for token in users.map(|name| [name, "d", "d"]).chain(rules.map(|rule| ["d", "d", &rule.value])) {
                assert_eq!(
                    model(saved.file(), token).0.is_empty(),
                    model(&plain, token).0.is_empty(),
                    "seed {seed}, {token:?}"
                );
            }
            plain = edited.file().clone();
            let directory = Directory::of(document_of(&rows).unwrap()).unwrap();
            for token @ [name, group, team] in tokens() {
                let (lists, permissions) = model(&plain, token);
                let default = model(&first, token).0.is_empty().then(|| DEFAULT_TENANT.to_owned());
                let expected = (lists.into_iter().flatten().chain(default).collect(), permissions);
                let caller = directory.with_token(
                    name,
                    CallerKind::TokenUser,
                    vec![group.to_owned()],
                    &json!({"team": team}),
                );
                assert_eq!(rights(&caller), expected, "seed {seed}, token {token:?}");
            }
        }
    }
}
