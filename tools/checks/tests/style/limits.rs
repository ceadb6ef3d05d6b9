//! Checks that each bound in a `limits.rs` is enforced somewhere and has a unique name.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use super::root;

/// Rust files of the workspace by path, each without its unit tests.
fn sources() -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut folders = vec![root()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("the folder can be read") {
            let path = entry.expect("the entry can be read").path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            if path.is_dir() {
                let is_ours = !name.starts_with('.') && !["target", "node_modules", "tests"].contains(&name);
                folders.extend(is_ours.then(|| path.clone()));
            } else if path.extension().is_some_and(|extension| extension == "rs") && name != "tests.rs" {
                let text = fs::read_to_string(&path).expect("sources are UTF-8");
                let code = text.split("#[cfg(test)]").next().unwrap_or_default().to_owned();
                found.push((path, code));
            }
        }
    }
    assert!(found.len() > 100, "the sources were not found");
    found
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_alphanumeric() && character != '_')
}

/// The names of the constants in a `limits.rs`.
fn bounds(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|line| line.strip_prefix("pub const ")?.split(':').next())
}

#[test]
fn every_bound_is_enforced_under_a_name_of_its_own() {
    let sources = sources();
    let (limits, code): (Vec<_>, Vec<_>) = sources.iter().partition(|(path, _)| path.ends_with("limits.rs"));
    assert!(limits.len() >= 5, "the files of bounds were not found");
    let mut read = BTreeMap::new();
    for (path, text) in &limits {
        for name in bounds(text) {
            let twin = read.insert(name.to_owned(), 0_usize);
            assert!(twin.is_none(), "{name} of {} is the name of another bound as well", path.display());
        }
    }
    for (path, text) in &code {
        for name in bounds(text) {
            assert!(!read.contains_key(name), "{name} of {} is the name of a bound as well", path.display());
        }
    }
    let mut count_words = |text: &str| {
        for word in words(text) {
            read.entry(word.to_owned()).and_modify(|count| *count += 1);
        }
    };
    for (_, text) in &code {
        text.lines().filter(|line| !line.trim_start().starts_with("//")).for_each(&mut count_words);
    }
    // A bound may also be used in another one.
    for (_, text) in &limits {
        let values = text.lines().filter(|line| line.starts_with("pub const "));
        values.filter_map(|line| line.split_once('=')).for_each(|(_, value)| count_words(value));
    }
    let unread: Vec<_> =
        read.iter().filter(|(_, count)| **count == 0).map(|(name, _)| name.as_str()).collect();
    assert!(unread.is_empty(), "no code enforces {}", unread.join(", "));
}
