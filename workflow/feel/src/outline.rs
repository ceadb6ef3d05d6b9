//! A simplified view of an expression that shows where its string literals and variables appear in the result.

use crate::ai_parameters::{operands_of_calls, push_children};
use crate::expression::Expression;
use crate::limits::PARSE_DEPTH_MAX;
use crate::syntax::{ChainOperator, Node, NodeId, Syntax};

/// The structure of an expression.
#[derive(Debug, PartialEq, Eq)]
pub enum Outline<'a> {
    /// A string literal.
    Text(&'a str),
    /// Any other literal.
    Constant,
    /// A variable, followed by the names of a path into it.
    Path(Vec<&'a str>),
    /// The operands of `+`.
    Sum(Vec<Self>),
    /// A context literal.
    Context(Vec<(&'a str, Self)>),
    /// A list literal.
    List(Vec<Self>),
    /// An `if` expression.
    If {
        /// The conditions.
        conditions: Vec<Self>,
        /// The branches that the result can come from.
        branches: Vec<Self>,
    },
    /// A `for` expression.
    For {
        /// The names of the iterators.
        names: Vec<&'a str>,
        /// The lists and ranges of the iterators.
        sources: Vec<Self>,
        /// The expression after `return`.
        body: Box<Self>,
    },
    /// A call of a built-in function that cannot drop the text of certain arguments, except by returning null.
    Preserving {
        /// The arguments whose text is in the result.
        kept: Vec<Self>,
        /// The arguments that the result may contain any number of times.
        others: Vec<Self>,
    },
    /// The operands of any other expression.
    Other(Vec<Self>),
}

impl<'a> Outline<'a> {
    /// Calls `visit` with each path, in any part of the expression.
    pub fn for_each_path(&self, visit: &mut dyn FnMut(&[&'a str])) {
        let mut all = |parts: &[Self]| parts.iter().for_each(|part| part.for_each_path(visit));
        match self {
            Self::Text(_) | Self::Constant => {}
            Self::Path(names) => visit(names),
            Self::Sum(parts) | Self::List(parts) | Self::Other(parts) => all(parts),
            Self::Context(entries) => entries.iter().for_each(|(_, value)| value.for_each_path(visit)),
            Self::If { conditions: first, branches: second }
            | Self::Preserving { kept: first, others: second } => {
                all(first);
                all(second);
            }
            Self::For { sources, body, .. } => {
                all(sources);
                body.for_each_path(visit);
            }
        }
    }

    /// An operation of unknown kind on all literals and paths, unless it is one of those itself.
    fn flattened(self) -> Self {
        if matches!(self, Self::Text(_) | Self::Constant | Self::Path(_)) {
            return self;
        }
        let (mut leaves, mut pending) = (Vec::new(), vec![self]);
        while let Some(part) = pending.pop() {
            match part {
                Self::Text(_) | Self::Constant | Self::Path(_) => leaves.push(part),
                Self::Sum(parts) | Self::List(parts) | Self::Other(parts) => pending.extend(parts),
                Self::Context(entries) => pending.extend(entries.into_iter().map(|(_, value)| value)),
                Self::If { conditions: first, branches: second }
                | Self::Preserving { kept: first, others: second } => {
                    pending.extend(first.into_iter().chain(second))
                }
                Self::For { sources, body, .. } => pending.extend(sources.into_iter().chain([*body])),
            }
        }
        leaves.reverse();
        Self::Other(leaves)
    }
}

impl Expression {
    /// Returns the structure of the expression. Below [`PARSE_DEPTH_MAX`] levels, it has only the literals and paths.
    pub fn outline(&self) -> Outline<'_> {
        self.outline_of(&[])
    }

    /// The structure of one evaluation: it has only the `if` branches that [`crate::Evaluator::evaluate_traced`] has
    /// reported. A list of the wrong length is ignored.
    pub fn outline_of(&self, taken: &[bool]) -> Outline<'_> {
        let syntax = self.parsed().syntax();
        let (branches, mut is_taken) = (branches(syntax), vec![false; syntax.nodes.len()]);
        if branches.len() == taken.len() {
            branches.iter().zip(taken).for_each(|(branch, taken)| is_taken[branch.0 as usize] = *taken);
        }
        outline(syntax, &is_taken, syntax.root())
    }

    /// Whether [`crate::Evaluator::evaluate_traced`] has any branch to report.
    pub fn has_branches(&self) -> bool {
        !branches(self.parsed().syntax()).is_empty()
    }
}

/// Whether the part of an `if` at this index is a branch rather than a condition.
fn is_branch(index: usize, part_count: usize) -> bool {
    index % 2 == 1 || index + 1 == part_count
}

/// The `if` branches in the order of the source text. Jobs store lists in this order, so it must not change. Function
/// bodies are left out, because they can run after the evaluation has ended.
pub(crate) fn branches(syntax: &Syntax) -> Vec<NodeId> {
    let (mut found, mut pending, mut children) = (Vec::new(), vec![(syntax.root(), false)], Vec::new());
    while let Some((id, counts)) = pending.pop() {
        found.extend(counts.then_some(id));
        if !matches!(syntax.node(id), Node::Function { .. }) {
            push_children(syntax, id, &mut children);
        }
        let (is_if, count) = (matches!(syntax.node(id), Node::If(_)), children.len());
        pending.extend(
            children.drain(..).enumerate().rev().map(|(at, child)| (child, is_if && is_branch(at, count))),
        );
    }
    found
}

/// Whether a regular expression matches only a fixed marker in a template, such as `ID` or `\{id\}`.
fn is_marker(pattern: &str) -> bool {
    let is_escaped = |at: usize| pattern[..at].ends_with('\\');
    pattern.char_indices().all(|(at, character)| match character {
        '\\' => true,
        '{' | '}' | '$' => is_escaped(at),
        _ => !is_escaped(at) && (character.is_alphanumeric() || " _-:/%<>".contains(character)),
    })
}

/// The outline of a call of a built-in function with positional arguments.
fn builtin_call<'a>(name: &str, mut arguments: Vec<Outline<'a>>) -> Outline<'a> {
    let kept = match (name, arguments.as_mut_slice()) {
        ("append" | "concatenate" | "flatten", all) => 0..all.len(),
        ("string" | "string join" | "to json" | "trim" | "lower case" | "upper case", [_, ..]) => 0..1,
        ("replace", [_, Outline::Text(pattern), _]) if is_marker(pattern) => 0..1,
        ("context merge" | "put all", [Outline::List(contexts)]) => {
            return builtin_call(name, std::mem::take(contexts));
        }
        // Only the last argument cannot be overwritten. It can be null without making the result null, as in a list.
        ("context merge" | "put all" | "context put" | "put", [_, .., _]) => {
            let last = arguments.split_off(arguments.len() - 1);
            return Outline::Preserving { kept: vec![Outline::List(last)], others: arguments };
        }
        _ => return Outline::Other(arguments),
    };
    Outline::Preserving { kept: arguments.drain(kept).collect(), others: arguments }
}

pub(crate) fn outline<'a>(syntax: &'a Syntax, is_taken: &[bool], id: NodeId) -> Outline<'a> {
    outline_at(syntax, is_taken, id, 0)
}

fn outline_at<'a>(syntax: &'a Syntax, is_taken: &[bool], id: NodeId, depth: u32) -> Outline<'a> {
    // Operators of different precedence add several levels for each one that the parser counts.
    let part = |id| {
        let part = outline_at(syntax, is_taken, id, depth + 1);
        if depth == PARSE_DEPTH_MAX { part.flattened() } else { part }
    };
    let children = || {
        let mut ids = Vec::new();
        push_children(syntax, id, &mut ids);
        ids.into_iter().map(part).collect::<Vec<_>>()
    };
    match syntax.node(id) {
        Node::Text(text) => Outline::Text(syntax.text(text)),
        Node::Null | Node::Boolean(_) | Node::Number(_) | Node::Temporal(_) => Outline::Constant,
        Node::Variable(name) => Outline::Path(vec![syntax.text(name)]),
        Node::Group(inner) => part(inner),
        Node::List(_) => Outline::List(children()),
        Node::Context(entries) => {
            let keys = syntax.entries[entries.range()].iter().map(|entry| syntax.text(entry.key));
            Outline::Context(keys.zip(children()).collect())
        }
        Node::Chain { links, .. } => {
            let (links, mut operands) = (&syntax.links[links.range()], children());
            if links.iter().all(|link| link.operator == ChainOperator::Add) {
                return Outline::Sum(operands);
            }
            if let Some(Outline::Path(names)) = operands.first_mut() {
                let path = links.iter().take_while(|link| link.operator == ChainOperator::Path);
                names.extend(path.map(|link| &*syntax.texts[link.operand as usize]));
                if links.iter().all(|link| link.operator == ChainOperator::Path) {
                    return operands.swap_remove(0);
                }
            }
            Outline::Other(operands)
        }
        Node::If(items) => {
            let (mut conditions, mut branches) = (Vec::new(), Vec::new());
            let parts = syntax.list(items);
            let is_traced = parts.iter().any(|part| is_taken[part.0 as usize]);
            for (index, child) in children().into_iter().enumerate() {
                if !is_branch(index, parts.len()) {
                    conditions.push(child);
                } else if !is_traced || is_taken[parts[index].0 as usize] {
                    branches.push(child);
                }
            }
            Outline::If { conditions, branches }
        }
        Node::Call(call) => {
            let call = syntax.calls[call as usize];
            let (name, mut operands) = (syntax.text(call.name), children());
            match call.builtin {
                Some(_) if !call.named => return builtin_call(name, operands),
                Some(_) => {}
                None => operands.push(Outline::Path(vec![name])),
            }
            Outline::Other(operands)
        }
        Node::For { iterators, .. } => {
            let names = syntax.iterators[iterators.range()].iter().map(|it| syntax.text(it.name)).collect();
            let mut sources = children();
            let body = Box::new(sources.pop().expect("a loop has a body"));
            Outline::For { names, sources, body }
        }
        Node::Invoke { .. } | Node::CallEntry { .. } => {
            let operands = operands_of_calls(syntax, id).into_iter();
            Outline::Other(operands.map(|(operand, _)| part(operand)).collect())
        }
        _ => Outline::Other(children()),
    }
}
