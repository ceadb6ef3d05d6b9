//! Finds the `fromAi` calls of an expression. Each call declares a parameter that an AI agent has to supply.

use crate::budget;
use crate::expression::Expression;
use crate::syntax::{Call, ChainOperator, Node, NodeId, Syntax};
use crate::value::{Entries, Text, Value};

const FUNCTION: &str = "fromAi";
/// The parameters of `fromAi`, in the order of positional arguments.
const PARAMETERS: [&str; 5] = ["value", "description", "type", "schema", "options"];

/// A call of `fromAi` has invalid arguments.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AiParameterError(String);

impl Expression {
    /// Returns a context for each `fromAi` call, in source order. It has the entry `name`, which is the path of the first
    /// argument, and an entry for each other argument that is not null.
    ///
    /// # Errors
    /// The first argument is not a variable or a path, or another one is not a literal of the expected type.
    pub fn ai_parameters(&self) -> Result<Vec<Value<'_>>, AiParameterError> {
        let syntax = self.parsed().syntax();
        let (mut parameters, mut stack) = (Vec::new(), vec![syntax.root()]);
        while let Some(id) = stack.pop() {
            budget::spend(1);
            if let Node::Call(call) = syntax.node(id)
                && syntax.text(syntax.calls[call as usize].name) == FUNCTION
            {
                parameters.push(parameter(syntax, &syntax.calls[call as usize]).map_err(AiParameterError)?);
                continue;
            }
            let start = stack.len();
            push_children(syntax, id, &mut stack);
            stack[start..].reverse();
        }
        Ok(parameters)
    }
}

fn parameter<'a>(syntax: &'a Syntax, call: &Call) -> Result<Value<'a>, String> {
    let mut arguments = [None; PARAMETERS.len()];
    for (position, argument) in syntax.arguments[call.arguments.range()].iter().enumerate() {
        let position = match argument.name.map(|name| syntax.text(name)) {
            Some(name) => PARAMETERS
                .iter()
                .position(|known| *known == name)
                .ok_or_else(|| format!("{FUNCTION}() has no parameter '{name}'"))?,
            None => position,
        };
        let too_many = || format!("{FUNCTION}() takes at most {} arguments", PARAMETERS.len());
        *arguments.get_mut(position).ok_or_else(too_many)? = Some(argument.value);
    }
    let name = arguments[0].and_then(|id| path(syntax, id)).ok_or_else(|| {
        format!("the argument 'value' of {FUNCTION}() must be a variable or a path, such as toolCall.city")
    })?;
    let mut entries = Entries::default();
    entries.insert(Text::Borrowed("name"), Value::String(Text::Shared(name.into())));
    for (name, argument) in PARAMETERS.into_iter().zip(arguments).skip(1) {
        let Some(id) = argument else { continue };
        let expected = if matches!(name, "description" | "type") { "string" } else { "context" };
        match (literal(syntax, id), expected) {
            (Some(Value::Null), _) => {}
            (Some(value @ Value::String(_)), "string") | (Some(value @ Value::Context(_)), "context") => {
                entries.insert(Text::Borrowed(name), value);
            }
            _ => return Err(format!("the argument '{name}' of {FUNCTION}() must be a {expected} literal")),
        }
    }
    Ok(Value::Context(entries.into()))
}

/// The text of a variable or of a path into one.
fn path(syntax: &Syntax, id: NodeId) -> Option<String> {
    match syntax.node(id) {
        Node::Variable(name) => Some(syntax.text(name).to_owned()),
        Node::Group(inner) => path(syntax, inner),
        Node::Chain { base, links } => {
            syntax.links[links.range()].iter().try_fold(path(syntax, base)?, |mut path, link| {
                let name =
                    (link.operator == ChainOperator::Path).then(|| &syntax.texts[link.operand as usize])?;
                path.push('.');
                path.push_str(name);
                Some(path)
            })
        }
        _ => None,
    }
}

/// The value of a literal that JSON can represent. The parser's depth limit bounds the recursion.
fn literal(syntax: &Syntax, id: NodeId) -> Option<Value<'_>> {
    budget::spend(1);
    Some(match syntax.node(id) {
        Node::Null => Value::Null,
        Node::Boolean(value) => Value::Boolean(value),
        Node::Number(index) => Value::Number(syntax.numbers[index as usize].clone()),
        Node::Text(text) => Value::String(Text::Borrowed(syntax.text(text))),
        Node::Negate(operand) => Value::Number(literal(syntax, operand)?.as_decimal()?.negate()),
        Node::List(items) => {
            let items: Option<Vec<_>> =
                syntax.list(items).iter().map(|item| literal(syntax, *item)).collect();
            Value::List(items?.into())
        }
        Node::Context(slice) => {
            let mut entries = Entries::default();
            for entry in &syntax.entries[slice.range()] {
                entries.insert(Text::Borrowed(syntax.text(entry.key)), literal(syntax, entry.value)?);
            }
            Value::Context(entries.into())
        }
        _ => return None,
    })
}

/// The operands of a chain of calls, paths and filters, such as `f(a)(b)[c].g(d)`, in source order, each with whether it
/// is a filter. Each call of a chain is a level of the tree, and the parser's depth limit does not count these.
pub(crate) fn operands_of_calls(syntax: &Syntax, mut id: NodeId) -> Vec<(NodeId, bool)> {
    let is_call = |id| matches!(syntax.node(id), Node::Invoke { .. } | Node::CallEntry { .. });
    let selects_from_call = |id| {
        let Node::Chain { base, links } = syntax.node(id) else { return false };
        let operator = syntax.links[links.range()][0].operator;
        is_call(base) && matches!(operator, ChainOperator::Path | ChainOperator::Filter)
    };
    let (mut operands, mut children) = (Vec::new(), Vec::new());
    while is_call(id) || selects_from_call(id) {
        push_children(syntax, id, &mut children);
        operands.extend(children.drain(1..).rev().map(|child| (child, !is_call(id))));
        id = children.pop().expect("the base is the first child");
    }
    operands.push((id, false));
    operands.reverse();
    operands
}

/// Appends the children of a node in source order. The side tables cannot be scanned instead, because they also contain
/// what the parser has discarded when it backtracked.
pub(crate) fn push_children(syntax: &Syntax, id: NodeId, out: &mut Vec<NodeId>) {
    let arguments =
        |call: u32| syntax.arguments[syntax.calls[call as usize].arguments.range()].iter().map(|it| it.value);
    match syntax.node(id) {
        Node::Null
        | Node::Boolean(_)
        | Node::Number(_)
        | Node::Text(_)
        | Node::Temporal(_)
        | Node::Input
        | Node::Variable(_)
        | Node::InputIs(_) => {}
        Node::Group(child)
        | Node::Negate(child)
        | Node::Test(child)
        | Node::Not(child)
        | Node::InstanceOf { value: child, .. }
        | Node::Function { body: child, .. }
        | Node::InputCompare { operand: child, .. } => out.push(child),
        Node::List(items) | Node::And(items) | Node::Or(items) | Node::If(items) | Node::AnyOf(items) => {
            out.extend(syntax.list(items));
        }
        Node::Context(entries) => out.extend(syntax.entries[entries.range()].iter().map(|entry| entry.value)),
        Node::Range(index) | Node::InputInRange(index) => {
            let range = &syntax.ranges[index as usize];
            out.extend([range.start, range.end]);
        }
        Node::Chain { base, links } => {
            let links =
                syntax.links[links.range()].iter().filter(|link| link.operator != ChainOperator::Path);
            out.push(base);
            out.extend(links.map(|link| NodeId(link.operand)));
        }
        Node::Compare { left, right, .. } | Node::In { value: left, test: right } => {
            out.extend([left, right])
        }
        Node::Between { value, low, high } => out.extend([value, low, high]),
        Node::For { iterators, body, .. }
        | Node::Some { iterators, body }
        | Node::Every { iterators, body } => {
            for iterator in &syntax.iterators[iterators.range()] {
                out.push(iterator.list);
                out.extend(iterator.end);
            }
            out.push(body);
        }
        Node::Call(call) => out.extend(arguments(call)),
        Node::Invoke { callee: base, call } | Node::CallEntry { base, call } => {
            out.push(base);
            out.extend(arguments(call));
        }
    }
}
