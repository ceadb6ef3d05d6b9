//! The fields that a person submits with a form, and the stored values that the form has shown.
//!
//! `docs/reference/submissions.md` describes the JSON. Records contain the same structure as MessagePack.

mod merge;

use std::collections::BTreeSet;

use tidemill_base::InvalidValue;

use crate::masks::{MASKED_VALUE, Masks, Shown};
use crate::message_pack::{Reader, Token, items};
use crate::value::UserTaskValue;
use crate::{Document, escape_json, packed_to_json, task_headers};

pub use merge::{MergeError, is_same_value};

/// The number of steps in a path.
pub const PATH_LENGTH_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step<'a> {
    Member(&'a str),
    Row(usize),
}

#[derive(Debug)]
enum Content<'a> {
    Value(&'a [u8]),
    /// For each row of a list, its previous index; `None` for a new one.
    Rows(Vec<Option<usize>>),
}

#[derive(Debug)]
struct Entry<'a> {
    variable: &'a str,
    /// It starts with the variable.
    path: Vec<Step<'a>>,
    content: Content<'a>,
    encoded: &'a [u8],
}

fn index(value: &[u8]) -> Option<usize> {
    match Reader::new(value).token()? {
        Token::Signed(number) => number.try_into().ok(),
        Token::Unsigned(number) => number.try_into().ok(),
        _ => None,
    }
}

impl<'a> Entry<'a> {
    fn parse(encoded: &'a [u8]) -> Option<Self> {
        let object = (Reader::new(encoded).map_length() == Some(2)).then_some(Document(encoded))?;
        let steps = items(object.get("path")?).filter(|steps| steps.len() <= PATH_LENGTH_MAX)?;
        let step = |it| Reader::new(it).text().map(Step::Member).or_else(|| index(it).map(Step::Row));
        let path: Vec<_> = steps.map(step).collect::<Option<_>>()?;
        let Step::Member(variable) = *path.first()? else { return None };
        let origin = |it| if it == crate::message_pack::NIL { Some(None) } else { index(it).map(Some) };
        let content = match object.get("value") {
            Some(value) => Content::Value(value),
            None => Content::Rows(items(object.get("rows")?)?.map(origin).collect::<Option<_>>()?),
        };
        Some(Self { variable, path, content, encoded })
    }

    /// The path of the outermost list whose rows it addresses.
    fn list_path(&self) -> Option<&[Step<'a>]> {
        let keeps_rows = matches!(&self.content, Content::Rows(rows) if rows.iter().any(Option::is_some));
        let length = self.path.iter().position(|step| matches!(step, Step::Row(_)));
        Some(&self.path[..length.or(keeps_rows.then_some(self.path.len()))?])
    }

    fn path_text(&self) -> String {
        let step = |step: &Step<'_>| match step {
            Step::Member(name) => format!("{name:.100}"),
            Step::Row(index) => index.to_string(),
        };
        Vec::from_iter(self.path.iter().map(step)).join(".")
    }
}

/// A valid submission.
#[derive(Debug)]
pub struct Submission<'a> {
    fields: Vec<Entry<'a>>,
    shown: Vec<Entry<'a>>,
}

impl<'a> Submission<'a> {
    /// Parses a submission.
    ///
    /// # Errors
    /// It has another structure, or addresses rows of a list that may have changed unnoticed.
    pub fn parse(document: Document<'a>) -> Result<Self, InvalidValue> {
        let list = |name: &str| {
            let entries = document
                .get(name)
                .and_then(items)
                .ok_or_else(|| InvalidValue(format!("'{name}' must be a list")))?;
            let invalid = |at| {
                InvalidValue(format!(
                    "{name}[{at}] must have a 'path' of at most {PATH_LENGTH_MAX} names and indexes that starts with a variable, \
                 and either a 'value' or 'rows'"
                ))
            };
            entries
                .enumerate()
                .map(|(at, it)| Entry::parse(it).ok_or_else(|| invalid(at)))
                .collect::<Result<Vec<_>, _>>()
        };
        let (fields, shown) = (list("fields")?, list("shown")?);
        if let Some(at) =
            shown.iter().position(|it| it.list_path().is_some() || matches!(it.content, Content::Rows(_)))
        {
            return Err(InvalidValue(format!(
                "shown[{at}] must have a 'value' and a 'path' without indexes"
            )));
        }
        // An index identifies a row only in a list that is verified, or that the submission itself has replaced.
        let mut known = BTreeSet::from_iter(shown.iter().map(|it| &*it.path));
        for field in &fields {
            match field.list_path() {
                None => _ = known.insert(&field.path),
                Some(list) if (1..=list.len()).any(|length| known.contains(&list[..length])) => {}
                Some(_) => {
                    return Err(InvalidValue(format!(
                        "'shown' must contain the list of '{}'",
                        field.path_text()
                    )));
                }
            }
        }
        Ok(Self { fields, shown })
    }

    /// The names of the variables that it shows or changes.
    pub fn variable_names(&self) -> BTreeSet<&'a str> {
        self.fields.iter().chain(&self.shown).map(|it| it.variable).collect()
    }
}

/// The JSON that the history keeps of a completion. Without a submission, each of the variables is a field.
pub fn masked_json(task: &UserTaskValue<'_>, masks: &Masks) -> String {
    let UserTaskValue { submission, variables, custom_headers, .. } = *task;
    let whole = |name: &str, value: &str| {
        let mut quoted = String::new();
        escape_json(name, &mut quoted);
        format!(r#"{{"path":[{quoted}],"value":{value}}}"#)
    };
    let list = |entries: Vec<(&str, String)>| {
        // The paths within a masked variable would reveal its structure.
        let mut masked = BTreeSet::new();
        let visible = entries.into_iter().filter_map(|(name, entry)| match masks.of(name) {
            Shown::Whole => Some(entry),
            Shown::Masked => masked.insert(name).then(|| whole(name, MASKED_VALUE)),
            Shown::LeftOut => None,
        });
        Vec::from_iter(visible).join(",")
    };
    let [fields, shown] = match Submission::parse(submission) {
        Ok(Submission { mut fields, shown }) => {
            // The engine has replaced this variable.
            let replaced = task_headers::text(custom_headers, task_headers::COMPLETED_BY_VARIABLE);
            fields.retain(|it| Some(it.variable) != replaced);
            [fields, shown].map(|entries| {
                list(entries.iter().map(|it| (it.variable, packed_to_json(it.encoded))).collect())
            })
        }
        Err(_) => [
            list(
                variables
                    .entries()
                    .map(|(name, value)| (name, whole(name, &packed_to_json(value))))
                    .collect(),
            ),
            String::new(),
        ],
    };
    format!(r#"{{"fields":[{fields}],"shown":[{shown}]}}"#)
}
