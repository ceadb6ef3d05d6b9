//! Finds the placeholders `{{secrets.NAME}}` and `secrets.NAME` in the text of a model.

use crate::shape::{Part, Reference};

const MARKER: &str = "secrets.";

/// Splits a literal text into placeholders and the text between them.
pub fn split(text: &str) -> Vec<Part> {
    let (mut parts, mut done) = (Vec::new(), 0);
    for (at, _) in text.match_indices(MARKER) {
        if at < done {
            continue;
        }
        let (before, after) = (&text[done..at], &text[at + MARKER.len()..]);
        let (start, name, rest) = match before.trim_end().strip_suffix("{{") {
            Some(outside) => {
                // An unfinished placeholder has no name, so it fails instead of being sent as text.
                let (name, rest) = after.split_once("}}").unwrap_or(("", after));
                (done + outside.len(), name.trim_end(), rest)
            }
            None => {
                let name = bare_name(after);
                if name.is_empty() || before.ends_with(|it: char| it.is_alphanumeric() || "_.".contains(it)) {
                    continue;
                }
                (at, name, &after[name.len()..])
            }
        };
        let end = text.len() - rest.len();
        parts.push(Part::Literal(text[done..start].to_owned()));
        parts.push(Part::Secret(Reference {
            placeholder: text[start..end].to_owned(),
            name: name.to_owned(),
        }));
        done = end;
    }
    parts.push(Part::Literal(text[done..].to_owned()));
    parts
}

/// The name at the start of a text. It starts and ends with a letter or digit.
fn bare_name(text: &str) -> &str {
    let end = text.find(|it: char| !it.is_ascii_alphanumeric() && !"_.-".contains(it)).unwrap_or(text.len());
    let name = text[..end].trim_end_matches(['_', '.', '-']);
    if name.starts_with(['_', '.', '-']) { "" } else { name }
}
