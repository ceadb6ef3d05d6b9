//! Searches for variables that make two conditions true at once. It tries the values at and next to their literals, so every
//! result is a real overlap, but some overlaps are missed.

mod exclusion;
mod gap;

use std::collections::{BTreeMap, BTreeSet};

use crate::decimal::Decimal;
use crate::syntax::{ChainOperator, Node};
use crate::{Environment, Evaluator, Expression, Text, Value, Variables, message_pack};

pub use gap::{Gap, find_gap};

/// The length of the longest condition that is searched, bytes.
const SOURCE_BYTES_MAX: usize = 256;
/// The number of inputs that are tried for one pair of conditions.
const ATTEMPTS_MAX: usize = 512;
/// The functions that a condition may call. None of them can be expensive for the tried values.
const FUNCTIONS: [&str; 10] = [
    "not",
    "is defined",
    "contains",
    "starts with",
    "ends with",
    "list contains",
    "count",
    "date",
    "lower case",
    "upper case",
];
/// The length of the longest list that is tried for `count`.
const LIST_ITEMS_MAX: u64 = 128;

/// A path into the variables, and its encoded value.
type Assignment<'a> = (&'a [&'a str], &'a [u8]);

/// A path into the variables, and the text and the encoding of each value to try.
type Choice<'a> = (&'a [&'a str], &'a [(String, Vec<u8>)]);

/// The encoded values to try, by their text.
#[derive(Default)]
struct Candidates(BTreeMap<String, Vec<u8>>);

impl Candidates {
    fn add(&mut self, text: String, value: &Value<'_>) {
        self.0.insert(text, value.to_message_pack());
    }

    fn add_flags(&mut self) {
        for flag in [false, true] {
            self.add(flag.to_string(), &Value::Boolean(flag));
        }
    }

    fn add_list_of_length(&mut self, count: u64) {
        self.add_list(format!("a list of length {count}"), &vec![""; count as usize]);
    }

    fn add_number(&mut self, number: Decimal) {
        self.add(number.to_string(), &Value::Number(number));
    }

    fn add_text(&mut self, text: &str) {
        self.add(format!("{text:?}"), &Value::String(Text::Borrowed(text)));
    }

    /// Adds a text that differs from all others.
    fn add_other_text(&mut self) {
        let mut others = (0..).map(|count| format!("other{}", "!".repeat(count)));
        let other = others.find(|text| !self.0.contains_key(&format!("{text:?}")));
        self.add_text(&other.unwrap_or_default());
    }

    fn add_list(&mut self, text: String, items: &[&str]) {
        let mut out = Vec::new();
        message_pack::put_array_header(&mut out, items.len());
        items.iter().for_each(|item| message_pack::write_string(&mut out, item));
        self.0.insert(text, out);
    }
}

struct Input<'a>(BTreeMap<&'a str, Vec<u8>>);

impl Variables for Input<'_> {
    fn get(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }
}

/// Encodes the value of each name at this depth of the sorted paths. An empty value stands for the context of the longer paths.
fn encode<'a>(assignments: &[Assignment<'a>], depth: usize) -> BTreeMap<&'a str, Vec<u8>> {
    let groups = assignments.chunk_by(|one, other| one.0[depth] == other.0[depth]);
    let entries = groups.map(|group| {
        let mut out = Vec::new();
        let is_whole = group[0].0.len() == depth + 1;
        if is_whole && !group[0].1.is_empty() {
            out.extend_from_slice(group[0].1);
        } else {
            let entries = encode(&group[usize::from(is_whole)..], depth + 1);
            message_pack::put_map_header(&mut out, entries.len());
            for (name, value) in entries {
                message_pack::write_string(&mut out, name);
                out.extend(value);
            }
        }
        (group[0].0[depth], out)
    });
    entries.collect()
}

/// A number and its neighbors.
fn around(number: &Decimal) -> impl Iterator<Item = Decimal> {
    let step = if number.scale() > 0 { Decimal::small(1, number.scale() + 1) } else { Decimal::ONE };
    [number.subtract(&step), Ok(number.clone()), number.add(&step)].into_iter().flatten()
}

/// Tries the combination of values with this number. Returns its paths and values if it passes the test.
fn attempt(
    choices: &[Choice<'_>],
    number: usize,
    test: impl FnOnce(&Input<'_>) -> bool,
) -> Option<Vec<(String, String)>> {
    let chosen = choices.iter().scan(number, |rest, (path, values)| {
        let value = &values[*rest % values.len()];
        *rest /= values.len();
        Some((*path, value))
    });
    let assignments: Vec<Assignment<'_>> =
        chosen.clone().map(|(path, (_, value))| (path, &value[..])).collect();
    test(&Input(encode(&assignments, 0)))
        .then(|| chosen.map(|(path, (text, _))| (path.join("."), text.clone())).collect())
}

impl Expression {
    fn is_searchable(&self) -> bool {
        let syntax = self.parsed().syntax();
        let is_loop = |node: &Node| {
            matches!(node, Node::For { .. } | Node::Some { .. } | Node::Every { .. } | Node::Function { .. })
        };
        self.source().len() <= SOURCE_BYTES_MAX
            && !syntax.nodes.iter().any(|node| is_loop(node) || matches!(node, Node::Context(_)))
            && !syntax
                .links
                .iter()
                .any(|link| matches!(link.operator, ChainOperator::Power | ChainOperator::Filter))
            && syntax.calls.iter().all(|call| FUNCTIONS.contains(&syntax.text(call.name)))
            && syntax.numbers.iter().all(|number| number.to_i64().is_some() && number.scale().abs() < 20)
    }

    /// The tests `path = "word"` and `path = 12` in a plain conjunction.
    fn required_values(&self) -> impl Iterator<Item = (&str, &str)> {
        let is_word = |text: &str| text.chars().all(|it| it.is_alphanumeric() || matches!(it, '_' | '.'));
        let mut words = self.source().split(|it: char| !it.is_alphanumeric());
        let is_plain =
            !self.source().contains(['(', '/']) && !words.any(|word| matches!(word, "or" | "if" | "between"));
        let tests =
            self.source().split(" and ").filter(move |_| is_plain).filter_map(|test| test.split_once('='));
        tests.map(|(path, value)| (path.trim(), value.trim())).filter(move |(path, value)| {
            let is_text = value
                .strip_prefix('"')
                .and_then(|it| it.strip_suffix('"'))
                .is_some_and(|it| !it.contains(['"', '\\']));
            is_word(path)
                && (is_text || !value.starts_with('0') && value.bytes().all(|it| it.is_ascii_digit()))
        })
    }

    /// A shortcut for the routes of a large gateway, which usually compare one variable with different values.
    fn requires_other_value(&self, other: &Self) -> bool {
        self.required_values().any(|own| other.required_values().any(|it| it.0 == own.0 && it.1 != own.1))
    }

    fn calls_function(&self, name: &str) -> bool {
        let syntax = self.parsed().syntax();
        syntax.calls.iter().any(|call| syntax.text(call.name) == name)
    }

    fn text_literals(&self) -> impl Iterator<Item = &str> {
        let syntax = self.parsed().syntax();
        syntax
            .nodes
            .iter()
            .filter_map(|node| if let Node::Text(text) = node { Some(syntax.text(*text)) } else { None })
    }

    fn add_candidates(&self, values: &mut Candidates) {
        let syntax = self.parsed().syntax();
        let has_negation = syntax.nodes.iter().any(|node| matches!(node, Node::Negate(_)));
        for number in &syntax.numbers {
            for near in around(number) {
                if let Some(count) =
                    near.to_u64().filter(|count| *count <= LIST_ITEMS_MAX && self.calls_function("count"))
                {
                    values.add_list_of_length(count);
                }
                if has_negation {
                    values.add_number(near.negate());
                }
                values.add_number(near);
            }
        }
        let distant_dates = ["1900-01-01", "2999-12-31"].into_iter().filter(|_| self.calls_function("date"));
        self.text_literals().chain(distant_dates).for_each(|text| values.add_text(text));
    }

    /// Variables for which both conditions are true, as a text such as `amount = 10001`. The search uses up `attempts_left`.
    pub fn overlap_with(&self, other: &Self, attempts_left: &mut usize) -> Option<String> {
        *attempts_left = attempts_left.checked_sub(1)?;
        if !self.is_searchable() || !other.is_searchable() || self.requires_other_value(other) {
            return None;
        }
        let mut paths = BTreeSet::new();
        let mut values = Candidates::default();
        values.add_flags();
        if self.calls_function("list contains") && other.calls_function("list contains") {
            let items: Vec<&str> = self.text_literals().chain(other.text_literals()).collect();
            values.add_list(format!("{items:?}"), &items);
        }
        for condition in [self, other] {
            condition.outline().for_each_path(&mut |path| _ = paths.insert(path.to_vec()));
            condition.add_candidates(&mut values);
        }
        let rejects_text = |it: &Self| {
            it.text_literals().next().is_some()
                && (it.source().contains("!=") || it.source().contains("not("))
        };
        if rejects_text(self) || rejects_text(other) {
            values.add_other_text();
        }
        if values.0.len() == 2 && paths.len() > 1 {
            // Unrelated flags, such as `approved` and `rejected`, usually exclude each other.
            self.references().find(|name| other.references().any(|it| it == *name))?;
            (0..2_i64).for_each(|number| values.add_number(number.into()));
        }
        let (values, mut evaluator) = (Vec::from_iter(values.0), Evaluator::new());
        let choices: Vec<Choice<'_>> = paths.iter().map(|path| (&path[..], &values[..])).collect();
        for number in 0..values.len().saturating_pow(paths.len() as u32).min(ATTEMPTS_MAX) {
            *attempts_left = attempts_left.checked_sub(1)?;
            let found = attempt(&choices, number, |input| {
                [self, other].into_iter().all(|condition| {
                    let value = evaluator.evaluate(condition, input, &Environment::default());
                    matches!(value, Ok(Value::Boolean(true))) && evaluator.warnings().is_empty()
                })
            });
            if let Some(example) = found {
                let values: Vec<String> =
                    example.iter().map(|(path, text)| format!("{path} = {text}")).collect();
                return Some(values.join(", "));
            }
        }
        None
    }
}
