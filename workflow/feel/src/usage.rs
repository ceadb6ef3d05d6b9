//! Lists the functions that an expression calls and the variables that it reads, for checks that do not evaluate it.

use std::collections::HashMap;

use crate::ai_parameters::{operands_of_calls, push_children};
use crate::syntax::{Call, ChainOperator, Node, NodeId, Syntax, TextId};
use crate::{Text, Value};

/// The calls and variables of an expression.
#[derive(Debug, Default)]
pub struct Usage<'a> {
    /// The calls by name.
    pub calls: Vec<FunctionCall<'a>>,
    /// The free variables, with duplicates. Names in a filter are left out, because they can be entries of its items.
    pub variables: Vec<&'a str>,
}

/// A call of a function by its name.
#[derive(Debug)]
pub struct FunctionCall<'a> {
    /// The name of the function.
    pub name: &'a str,
    /// For each argument its name, if it has one.
    pub arguments: Vec<Option<&'a str>>,
    /// The parameters of the functions with this name that are built in, or defined in the expression.
    pub signatures: Vec<Vec<&'a str>>,
    /// Whether one of them accepts the arguments, or the expression binds the name to a value that may be a function.
    pub is_resolved: bool,
    /// The first argument, if it is a string literal.
    pub first_text: Option<&'a str>,
    /// The call as an expression of its own, if the function is built in and all arguments are strings or numbers.
    pub constant: Option<String>,
}

impl FunctionCall<'_> {
    /// Whether a function with these parameters accepts the arguments.
    pub fn fits(&self, parameters: &[&str]) -> bool {
        match self.arguments.first() {
            Some(Some(_)) => self.arguments.iter().flatten().all(|name| parameters.contains(name)),
            _ => parameters.len() == self.arguments.len(),
        }
    }
}

/// The number of bindings of one name, and of parameters of one function, up to which a call is compared with them.
const COMPARED_MAX: usize = 32;

struct Walk<'a> {
    syntax: &'a Syntax,
    /// The bindings of each name, the innermost last. Those of context entries have their value.
    bound: HashMap<&'a str, Vec<Option<NodeId>>>,
    usage: Usage<'a>,
}

pub(crate) fn usage(syntax: &Syntax) -> Usage<'_> {
    let mut walk = Walk { syntax, bound: HashMap::new(), usage: Usage::default() };
    walk.visit(syntax.root(), false);
    walk.usage
}

impl<'a> Walk<'a> {
    fn parameters(&self, id: NodeId) -> Option<Vec<&'a str>> {
        let syntax = self.syntax;
        let Node::Function { parameters, .. } = syntax.node(id) else { return None };
        Some(syntax.list(parameters).iter().map(|name| syntax.text(TextId(name.0))).collect())
    }

    /// The parser's depth limit bounds the recursion.
    fn visit(&mut self, id: NodeId, is_in_filter: bool) {
        let (syntax, mut names, mut children) = (self.syntax, Vec::new(), Vec::new());
        let mut bind = |walk: &mut Self, name: &'a str, value| {
            walk.bound.entry(name).or_default().push(value);
            names.push(name);
        };
        push_children(syntax, id, &mut children);
        match syntax.node(id) {
            Node::Variable(name) => {
                let name = syntax.text(name);
                if !is_in_filter && self.bound.get(name).is_none_or(Vec::is_empty) {
                    self.usage.variables.push(name);
                }
            }
            Node::Call(call) => self.call(syntax.calls[call as usize]),
            Node::Invoke { .. } | Node::CallEntry { .. } => {
                children.clear();
                for (operand, is_filter) in operands_of_calls(syntax, id) {
                    self.visit(operand, is_in_filter || is_filter);
                }
            }
            Node::Context(entries) => {
                children.clear();
                for entry in &syntax.entries[entries.range()] {
                    // Function bodies are visited last, with all entries bound.
                    if matches!(syntax.node(entry.value), Node::Function { .. }) {
                        children.push(entry.value);
                    } else {
                        self.visit(entry.value, is_in_filter);
                    }
                    bind(self, syntax.text(entry.key), Some(entry.value));
                }
            }
            Node::Function { .. } => {
                self.parameters(id).into_iter().flatten().for_each(|name| bind(self, name, None));
            }
            Node::For { iterators, body, .. }
            | Node::Some { iterators, body }
            | Node::Every { iterators, body } => {
                for iterator in &syntax.iterators[iterators.range()] {
                    [iterator.list]
                        .into_iter()
                        .chain(iterator.end)
                        .for_each(|it| self.visit(it, is_in_filter));
                    bind(self, syntax.text(iterator.name), None);
                }
                bind(self, "partial", None);
                children = vec![body];
            }
            Node::Chain { links, .. }
                if syntax.links[links.range()].iter().any(|link| link.operator == ChainOperator::Filter) =>
            {
                children.drain(1..).for_each(|filter| self.visit(filter, true));
            }
            _ => {}
        }
        children.into_iter().for_each(|child| self.visit(child, is_in_filter));
        for name in names {
            self.bound.get_mut(name).and_then(Vec::pop);
        }
    }

    fn call(&mut self, call: Call) {
        let syntax = self.syntax;
        let (name, arguments) = (syntax.text(call.name), &syntax.arguments[call.arguments.range()]);
        let text = |id| if let Node::Text(text) = syntax.node(id) { Some(syntax.text(text)) } else { None };
        let mut found = FunctionCall {
            name,
            arguments: arguments.iter().map(|it| it.name.map(|name| syntax.text(name))).collect(),
            signatures: Vec::new(),
            is_resolved: false,
            first_text: arguments.first().and_then(|it| text(it.value)),
            constant: None,
        };
        let bindings = self.bound.get(name).map_or(&[][..], Vec::as_slice);
        found.is_resolved = bindings.len() > COMPARED_MAX;
        for value in bindings.iter().take(COMPARED_MAX) {
            match value.map(|id| (id, syntax.node(id))) {
                Some((id, Node::Function { parameters, .. })) if parameters.range().len() <= COMPARED_MAX => {
                    found.signatures.extend(self.parameters(id));
                }
                _ => found.is_resolved = true,
            }
        }
        for signature in call.builtin.iter().flat_map(|builtin| builtin.0.signatures) {
            found.is_resolved |=
                signature.variadic && !call.named && signature.parameters.len() < arguments.len();
            found.signatures.push(signature.parameters.to_vec());
        }
        found.is_resolved |= found.signatures.iter().any(|parameters| found.fits(parameters));
        if found.is_resolved && bindings.is_empty() && !call.named && !arguments.is_empty() {
            let literals = arguments.iter().map(|argument| match syntax.node(argument.value) {
                Node::Number(index) => Some(syntax.numbers[index as usize].to_string()),
                _ => text(argument.value)
                    .filter(|text| !text.contains('\\'))
                    .map(|text| Value::String(Text::Borrowed(text)).to_json()),
            });
            found.constant = literals
                .collect::<Option<Vec<_>>>()
                .map(|literals| format!("{name}({})", literals.join(", ")));
        }
        self.usage.calls.push(found);
    }
}
