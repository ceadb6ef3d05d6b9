//! Input and output mappings.
//!
//! The mappings are evaluated in the order of the model. A source expression sees the targets of the previous mappings
//! and the variables that the element sees. A target can be a property inside a variable. The other properties of the
//! variable remain. A value on the path that is not a context is replaced by one.
//!
//! The source of a property also sees the properties that previous mappings have set in the same or an enclosing object,
//! by their bare names, as the entries of a FEEL context do.

use std::collections::BTreeSet;

use tidemill_feel::limits::DOCUMENT_DEPTH_MAX;
use tidemill_feel::{
    Entries, Environment, Evaluator, Expression, Failure as Failed, Scope, Text, Value, budget, with_warnings,
};
use tidemill_model::graph::Mapping;
use tidemill_model::{Element, input_branches, secret_inputs};
use tidemill_record::ErrorType;
use tidemill_record::message_pack::{put_map_header, put_text};

use super::camunda::Sources;
use super::{ScopeVariables, environment};
use crate::context::Context;
use crate::failure::Failure;

/// Input or output mappings of an element.
#[derive(Debug)]
pub struct MappingProgram {
    assignments: Box<[Assignment]>,
    secret_names: Box<[Box<str>]>,
    is_idempotent: bool,
}

#[derive(Debug)]
struct Assignment {
    /// The name of a variable and the path to a property inside it.
    target: Box<[Box<str>]>,
    source: Result<Expression, String>,
    /// The key under which the job records the branches of this mapping, if it does.
    trace_key: Option<u64>,
    /// The properties that the source reads by their bare names, each with the length of its parent's path in `target`.
    siblings: Box<[(Box<str>, usize)]>,
}

impl Assignment {
    fn new(mapping: &Mapping) -> Self {
        let source = match &mapping.source {
            None => "null".to_owned(),
            Some(text) => match text.expression() {
                Some(expression) => expression.to_owned(),
                None => format!("\"{}\"", text.source().replace('\\', "\\\\").replace('"', "\\\"")),
            },
        };
        let source = Expression::parse(&source).map_err(|error| error.to_string());
        Self {
            target: mapping.target.split('.').map(Into::into).collect(),
            source,
            trace_key: None,
            siblings: Box::default(),
        }
    }

    fn references(&self) -> impl Iterator<Item = &str> {
        self.source.iter().flat_map(Expression::references)
    }

    /// Whether the mapping copies a variable to one of the same name.
    fn is_identity(&self) -> bool {
        matches!((&*self.target, &self.source), ([name], Ok(source)) if source.source().trim() == &**name)
    }

    /// The mapping as a FEEL context, as Zeebe shows it in incidents.
    fn as_context(&self, source: &str) -> String {
        let closing = "}".repeat(self.target.len());
        format!("{{{}:{source}{closing}", self.target.join(":{"))
    }

    fn error_message(&self, failed: Failed) -> String {
        let as_context = |expression: String| self.as_context(&expression);
        let failed = match failed {
            Failed::Assertion { expression, cause } => {
                Failed::Assertion { expression: as_context(expression), cause }
            }
            Failed::Evaluation { expression, cause } => {
                Failed::Evaluation { expression: as_context(expression), cause }
            }
        };
        failed.to_string()
    }
}

impl MappingProgram {
    /// The names of the variables that the sources read.
    pub fn references(&self) -> impl Iterator<Item = &str> {
        self.assignments.iter().flat_map(Assignment::references)
    }

    /// Compiles the mappings.
    pub fn new(mappings: &[Mapping]) -> Self {
        let sources = mappings.iter().filter_map(|mapping| mapping.source.as_ref());
        let secret_names: BTreeSet<&str> = sources.flat_map(secret_inputs::names_in).collect();
        let mut assignments: Box<[Assignment]> = mappings.iter().map(Assignment::new).collect();
        find_siblings(mappings, &mut assignments);
        let is_idempotent = is_idempotent(&assignments);
        Self { assignments, secret_names: secret_names.into_iter().map(Into::into).collect(), is_idempotent }
    }

    /// Whether applying the mappings twice to the same scope has the same result as applying them once.
    pub fn is_idempotent(&self) -> bool {
        self.is_idempotent
    }

    /// Records the branches that the job of an element needs. These must be its input mappings.
    pub fn traced_for(mut self, element: &Element) -> Self {
        for (index, key) in input_branches::traced_mappings(element) {
            self.assignments[index].trace_key = Some(key);
        }
        self
    }

    /// The memory use, bytes.
    pub fn memory_bytes(&self) -> usize {
        let sources = self.assignments.iter().filter_map(|it| it.source.as_ref().ok());
        size_of_val(&*self.assignments) + sources.map(Expression::memory_bytes).sum::<usize>()
    }

    /// The errors that prevent a deployment: invalid expressions and a leading `==`.
    pub fn parse_errors(&self) -> impl Iterator<Item = String> {
        self.assignments.iter().filter_map(|it| match &it.source {
            Ok(source) => source.lone_equality().map(|error| error.to_string()),
            Err(error) => Some(error.clone()),
        })
    }
}

/// Sets [`Assignment::siblings`]. The innermost property of a name hides the others.
fn find_siblings(mappings: &[Mapping], assignments: &mut [Assignment]) {
    // The properties that have been set, by the path of their parent.
    let mut known: BTreeSet<(&str, &str)> = BTreeSet::new();
    for (mapping, assignment) in mappings.iter().zip(assignments) {
        let dots = mapping.target.match_indices('.').take(DOCUMENT_DEPTH_MAX as usize);
        let parents: Vec<&str> = dots.map(|(at, _)| &mapping.target[..at]).collect();
        let siblings = assignment.references().filter_map(|name| {
            let at = parents.iter().rposition(|parent| known.contains(&(*parent, name)))?;
            Some((name.into(), at + 1))
        });
        assignment.siblings = siblings.collect();
        known.extend(parents.into_iter().zip(mapping.target.split('.').skip(1)));
    }
}

/// Whether no source reads a variable that its own mapping or a later one changes.
fn is_idempotent(assignments: &[Assignment]) -> bool {
    let mut changed: BTreeSet<&str> = BTreeSet::new();
    assignments.iter().rev().filter(|it| !it.is_identity()).all(|it| {
        changed.insert(&it.target[0]);
        it.references().all(|name| !changed.contains(name))
    })
}

impl Sources for MappingProgram {
    fn for_each_source<'s>(&'s self, visit: &mut dyn FnMut(&'s str)) {
        self.assignments
            .iter()
            .filter_map(|it| it.source.as_ref().ok())
            .for_each(|source| visit(source.source()));
    }

    fn secret_names(&self) -> &[Box<str>] {
        &self.secret_names
    }
}

/// Returns the variables that the mappings set as a document. The caller has to return the buffer. Properties are set
/// in the variables that are visible from `into`. Without `into` new variables are created.
///
/// # Errors
/// A source expression cannot be evaluated.
pub fn evaluate(
    context: &mut Context<'_, '_, '_>,
    program: &MappingProgram,
    scope_key: i64,
    into: Option<i64>,
) -> Result<Vec<u8>, Failure> {
    let mut out = context.buffers.take();
    // All mappings together have the limits of one expression. Each of them gets its own random numbers.
    let (environment, state, mut current) = (environment(context), &*context.state, 0);
    let scopes = (
        ScopeVariables::new(state, scope_key).read_by(program),
        into.map(|key| ScopeVariables::new(state, key)),
    );
    let assigned = context
        .evaluator
        .group(|evaluator| assign(evaluator, &environment, program, &scopes, &mut current, &mut out));
    let assigned = assigned.unwrap_or_else(|limit| {
        Err(program.assignments.get(current).map_or_else(
            || limit.to_string(),
            |it| it.error_message(Failed::exceeded(it.source.as_ref().map_or("", Expression::source), limit)),
        ))
    });
    let branches = assigned.map_err(|message| {
        let message = with_warnings(&message, context.evaluator.warnings());
        Failure::new(ErrorType::IoMappingError, message)
    })?;
    if !branches.is_empty() {
        context.input_branches = Some((scope_key, branches));
    }
    Ok(out)
}

/// Evaluates the mappings in the first scope, and sets properties in the variables of the second. `current` is the index
/// of the mapping that is being evaluated. Returns the value for [`input_branches::HEADER`].
fn assign(
    evaluator: &mut Evaluator,
    environment: &Environment,
    program: &MappingProgram,
    (variables, target_variables): &(ScopeVariables<'_>, Option<ScopeVariables<'_>>),
    current: &mut usize,
    out: &mut Vec<u8>,
) -> Result<String, String> {
    let mut branches = String::new();
    // The variables that the next source sees, and the variables that are returned.
    let (mut visible, mut set) = (Scope::new(), Vec::<(&str, Value<'_>)>::new());
    for (at, assignment) in program.assignments.iter().enumerate() {
        *current = at;
        let source = assignment.source.as_ref().map_err(Clone::clone)?;
        let binding_count = visible.len();
        bind_siblings(assignment, &mut visible);
        let value = match assignment.trace_key {
            None => evaluator.evaluate_in(source, variables, &visible, environment),
            Some(key) => {
                evaluator.evaluate_traced(source, variables, &visible, environment).map(|(value, taken)| {
                    input_branches::append(&mut branches, key, &taken);
                    value
                })
            }
        };
        visible.truncate(binding_count);
        let value = value.map_err(|failed| assignment.error_message(failed))?;
        let (name, path) = assignment.target.split_first().expect("a split gives at least one part");
        if path.len() >= DOCUMENT_DEPTH_MAX as usize {
            return Err(format!("The target of a mapping has more than {DOCUMENT_DEPTH_MAX} parts"));
        }
        budget::charge(set.len() * (4 + name.len() / 16));
        let previous = if path.is_empty() {
            None
        } else {
            visible.find(name).or_else(|| variables.variable(name).map(Value::from_message_pack))
        };
        visible.bind(name, with_value_at(previous, path, value.clone()));
        match set.iter_mut().find(|(other, _)| *other == &**name) {
            Some((_, previous)) => *previous = with_value_at(Some(previous.clone()), path, value),
            None => {
                let previous =
                    target_variables.as_ref().and_then(|target_variables| target_variables.variable(name));
                set.push((name, with_value_at(previous.map(Value::from_message_pack), path, value)));
            }
        }
    }
    let mut entries = Entries::default();
    set.into_iter().for_each(|(name, value)| entries.insert(Text::Borrowed(name), value));
    // Each value is encoded by itself, because the document does not count toward its nesting depth.
    let entries = tidemill_feel::Context::from(entries).entries();
    put_map_header(out, entries.len());
    for (name, value) in entries {
        put_text(out, &name);
        value.write_message_pack(out);
    }
    Ok(branches)
}

fn bind_siblings<'a>(assignment: &'a Assignment, visible: &mut Scope<'a>) {
    if assignment.siblings.is_empty() {
        return;
    }
    let variable = visible.find(&assignment.target[0]);
    for (name, length) in &assignment.siblings {
        let property =
            assignment.target[1..*length].iter().chain([name]).fold(variable.clone(), |value, name| {
                let Some(Value::Context(context)) = value else { return None };
                context.get(name)
            });
        if let Some(value) = property {
            visible.bind(name, value);
        }
    }
}

/// Returns `context` with `value` at `path`.
fn with_value_at<'a>(context: Option<Value<'a>>, path: &'a [Box<str>], value: Value<'a>) -> Value<'a> {
    let Some((name, path)) = path.split_first() else { return value };
    let (mut entries, mut previous) = (Entries::default(), None);
    if let Some(Value::Context(context)) = context {
        previous = context.get(name);
        context.entries().into_iter().for_each(|(name, value)| entries.insert(name, value));
    }
    entries.insert(Text::Borrowed(name), with_value_at(previous, path, value));
    Value::Context(entries.into())
}
