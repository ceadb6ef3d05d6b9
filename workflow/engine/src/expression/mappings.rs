//! Input and output mappings.
//!
//! The mappings are evaluated in the order of the model. A source expression sees the targets of the previous mappings
//! and the variables that the element sees. A target can be a property inside a variable. The other properties of the
//! variable remain. A value on the path that is not a context is replaced by one.

use std::collections::BTreeSet;

use tidemill_core::level::Level;
use tidemill_feel::limits::DOCUMENT_DEPTH_MAX;
use tidemill_feel::{
    Entries, Environment, Evaluator, Expression, Failure as Failed, Scope, Text, Value, budget, with_warnings,
};
use tidemill_model::graph::Mapping;
use tidemill_model::{Element, input_branches, secret_inputs};
use tidemill_record::ErrorType;

use super::camunda::Sources;
use super::{ScopeVariables, environment};
use crate::context::Context;
use crate::failure::Failure;

/// Input or output mappings of an element.
#[derive(Debug)]
pub struct MappingProgram {
    assignments: Box<[Assignment]>,
    secret_names: Box<[Box<str>]>,
}

#[derive(Debug)]
struct Assignment {
    /// The name of a variable and the path to a property inside it.
    target: Box<[Box<str>]>,
    source: Result<Expression, String>,
    /// The key under which the job records the branches of this mapping, if it does.
    trace_key: Option<u64>,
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
        Self { target: mapping.target.split('.').map(Into::into).collect(), source, trace_key: None }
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
    /// Compiles the mappings.
    pub fn new(mappings: &[Mapping]) -> Self {
        let sources = mappings.iter().filter_map(|mapping| mapping.source.as_ref());
        let secret_names: BTreeSet<&str> = sources.flat_map(secret_inputs::names_in).collect();
        Self {
            assignments: mappings.iter().map(Assignment::new).collect(),
            secret_names: secret_names.into_iter().map(Into::into).collect(),
        }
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
    // The gateways of earlier releases would pass the header to workers.
    if !branches.is_empty() && context.level >= Level::RELEASE_0_3 {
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
        let value = match assignment.trace_key {
            None => evaluator.evaluate_in(source, variables, &visible, environment),
            Some(key) => {
                evaluator.evaluate_traced(source, variables, &visible, environment).map(|(value, taken)| {
                    input_branches::append(&mut branches, key, &taken);
                    value
                })
            }
        };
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
    Value::Context(entries.into()).write_message_pack(out);
    Ok(branches)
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
