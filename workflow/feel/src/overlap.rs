//! Searches for variables that make two conditions true at once. It tries the values at and next to their literals, so every
//! result is a real overlap, but some overlaps are missed.

use std::collections::{BTreeMap, BTreeSet};

use crate::decimal::Decimal;
use crate::syntax::{ChainOperator, Node};
use crate::{Environment, Evaluator, Expression, Text, Value, Variables, message_pack};

/// The length of the longest condition that is searched, bytes.
const SOURCE_BYTES_MAX: usize = 256;
/// The number of inputs that are tried for one pair of conditions.
const ATTEMPTS_MAX: usize = 512;
/// The functions that a condition may call. None of them can be expensive for the tried values.
const FUNCTIONS: [&str; 6] = ["not", "is defined", "contains", "starts with", "ends with", "list contains"];

/// A path into the variables, and its value.
type Assignment<'a> = (&'a [&'a str], &'a Value<'a>);

struct Input<'a>(BTreeMap<&'a str, Vec<u8>>);

impl Variables for Input<'_> {
    fn get(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }
}

/// Encodes the value of each name at this depth of the sorted paths.
fn encode<'a>(assignments: &[Assignment<'a>], depth: usize) -> BTreeMap<&'a str, Vec<u8>> {
    let groups = assignments.chunk_by(|one, other| one.0[depth] == other.0[depth]);
    let entries = groups.map(|group| {
        let mut out = Vec::new();
        if group[0].0.len() == depth + 1 {
            group[0].1.write_message_pack(&mut out);
        } else {
            let entries = encode(group, depth + 1);
            message_pack::write_map_header(&mut out, entries.len());
            for (name, value) in entries {
                message_pack::write_string(&mut out, name);
                out.extend(value);
            }
        }
        (group[0].0[depth], out)
    });
    entries.collect()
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

    /// Adds the values to try, by their text.
    fn add_candidates<'a>(&'a self, values: &mut BTreeMap<String, Value<'a>>) {
        let syntax = self.parsed().syntax();
        let has_negation = syntax.nodes.iter().any(|node| matches!(node, Node::Negate(_)));
        for number in &syntax.numbers {
            let near = [number.subtract(&Decimal::ONE), Ok(number.clone()), number.add(&Decimal::ONE)]
                .into_iter()
                .flatten();
            let near =
                near.flat_map(|number| [has_negation.then(|| number.negate()), Some(number)]).flatten();
            values.extend(near.map(|number| (number.to_string(), Value::Number(number))));
        }
        for node in &syntax.nodes {
            if let Node::Text(text) = node {
                let text = syntax.text(*text);
                values.insert(format!("{text:?}"), Value::String(Text::Borrowed(text)));
            }
        }
    }

    /// Variables for which both conditions are true, as a text such as `amount = 10001`. The search uses up `attempts_left`.
    pub fn overlap_with(&self, other: &Self, attempts_left: &mut usize) -> Option<String> {
        *attempts_left = attempts_left.checked_sub(1)?;
        if !self.is_searchable() || !other.is_searchable() {
            return None;
        }
        let mut paths = BTreeSet::new();
        let mut values = BTreeMap::from([false, true].map(|flag| (flag.to_string(), Value::Boolean(flag))));
        for condition in [self, other] {
            condition.outline().for_each_path(&mut |path| _ = paths.insert(path.to_vec()));
            condition.add_candidates(&mut values);
        }
        if values.len() == 2 && paths.len() > 1 {
            // Unrelated flags, such as `approved` and `rejected`, usually exclude each other.
            self.references().find(|name| other.references().any(|it| it == *name))?;
            values.extend([0_i64, 1].map(|number| (number.to_string(), Value::Number(number.into()))));
        }
        let (values, mut evaluator) = (Vec::from_iter(values), Evaluator::new());
        for attempt in 0..values.len().saturating_pow(paths.len() as u32).min(ATTEMPTS_MAX) {
            *attempts_left = attempts_left.checked_sub(1)?;
            let digits = std::iter::successors(Some(attempt), |rest| Some(rest / values.len()));
            let chosen = paths.iter().zip(digits.map(|rest| &values[rest % values.len()]));
            let assignments: Vec<Assignment<'_>> =
                chosen.clone().map(|(path, (_, value))| (&path[..], value)).collect();
            let input = Input(encode(&assignments, 0));
            let mut holds = |condition| {
                matches!(
                    evaluator.evaluate(condition, &input, &Environment::default()),
                    Ok(Value::Boolean(true))
                ) && evaluator.warnings().is_empty()
            };
            if holds(self) && holds(other) {
                return Some(
                    chosen
                        .map(|(path, (text, _))| format!("{} = {text}", path.join(".")))
                        .collect::<Vec<_>>()
                        .join(", "),
                );
            }
        }
        None
    }
}
