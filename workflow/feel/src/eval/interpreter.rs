//! The interpreter: the state of one evaluation and the dispatch over nodes.

use super::Host;
use super::bindings::{Binding, lookup};
use super::environment::Environment;
use super::memo::{Memo, WORTH_KEEPING};
use super::variables::Variables;
use super::warning::{WarningKind, Warnings};
use crate::budget;
use crate::builtins::RegexCache;
use crate::limits::{EVALUATION_DEPTH_MAX, LIST_ITEMS_MAX, VALUE_SIZE_MAX, WARNING_VALUE_BYTES_MAX};
use crate::syntax::{Node, NodeId, Syntax};
use crate::value::{Inner, Text, Value};
use tidemill_base::random::Random;

/// The error of a part of an expression.
#[derive(Debug)]
pub(crate) enum EvalError {
    /// The enclosing operation may replace the error by null.
    Error(String),
    /// The error ends the evaluation.
    Fatal(String),
    /// There is no input for `?`. Ends the evaluation, or the first evaluation of a unary test.
    NoInput,
}

impl EvalError {
    /// Whether the enclosing operation may replace the error by null.
    pub fn is_recoverable(&self) -> bool {
        matches!(self, EvalError::Error(_))
    }

    /// The error message.
    pub fn cause(self) -> String {
        match self {
            EvalError::Error(cause) | EvalError::Fatal(cause) => cause,
            EvalError::NoInput => {
                "No input value available. '?' can only be used inside an unary-test expression.".into()
            }
        }
    }
}

pub(crate) type EvalResult<'a> = Result<Value<'a>, Box<EvalError>>;

/// The name of the input of unary tests.
pub(crate) const INPUT_NAME: &str = "cellInput";
/// The name to which `?` refers.
pub(crate) const INPUT_SYMBOL: &str = "?";

pub(crate) struct Interpreter<'a, 'e> {
    pub syntax: &'a Syntax,
    pub variables: &'a dyn Variables,
    pub environment: &'e Environment,
    pub bindings: Vec<Binding<'a>>,
    /// The initial scope of the evaluation.
    pub scope: &'e [Binding<'a>],
    pub warnings: &'e mut Warnings,
    pub regexes: &'e mut RegexCache,
    pub random: Random,
    /// The host, which implements functions of a decision model.
    pub host: Option<&'e dyn Host<'a>>,
    /// The cause of the first unsatisfied `assert`.
    pub assertion: Option<String>,
    pub depth: u32,
    pub memo: Memo<'a>,
    /// Whether the fast path is used. It has no memo, so it is given up when reading its variables is expensive.
    pub uses_fast_path: bool,
    /// The expression whose `if` branches are recorded, and for each of its nodes whether it is a branch that was taken.
    pub trace: Option<(&'a Syntax, Vec<bool>)>,
}

impl<'a> Interpreter<'a, '_> {
    pub fn eval(&mut self, id: NodeId) -> EvalResult<'a> {
        budget::spend(1);
        let syntax = self.syntax;
        match syntax.node(id) {
            Node::Null => Ok(Value::Null),
            Node::Boolean(value) => Ok(Value::Boolean(value)),
            Node::Number(index) => Ok(Value::Number(syntax.numbers[index as usize].clone())),
            Node::Text(text) => Ok(Value::String(Text::Borrowed(syntax.text(text)))),
            Node::Temporal(index) => Ok(Value::Temporal(syntax.temporals[index as usize])),
            Node::Variable(name) => Ok(self.variable(syntax.text(name))),
            nested => {
                self.check_depth()?;
                if let Some(program) = syntax.program(id).filter(|_| self.uses_fast_path) {
                    let (value, cost) =
                        budget::measured(|| program.run(syntax, self.variables, &self.bindings));
                    self.uses_fast_path = cost < program.steps() * budget::STEP + WORTH_KEEPING;
                    if let Some(value) = value {
                        return Ok(value);
                    }
                }
                self.depth += 1;
                let held = budget::held();
                let outcome = self.eval_nested(nested);
                self.release_since(held, &outcome);
                self.depth -= 1;
                match outcome {
                    Ok(value) if value.size() > VALUE_SIZE_MAX => {
                        let message = format!("A value has more than {VALUE_SIZE_MAX} parts");
                        Err(Box::new(EvalError::Fatal(message)))
                    }
                    outcome => outcome,
                }
            }
        }
    }

    fn eval_nested(&mut self, node: Node) -> EvalResult<'a> {
        match node {
            Node::Chain { base, links } => self.chain(base, links),
            Node::Compare { operator, left, right } => self.compare(operator, left, right),
            Node::And(items) => self.and(items),
            Node::Or(items) => self.or(items),
            Node::If(parts) => self.branch(parts),
            Node::Call(call) => self.call(call),
            Node::Group(inner) => self.eval(inner),
            Node::Negate(value) => self.negate(value),
            Node::List(items) => self.list(items),
            Node::Context(entries) => self.context(entries),
            Node::Range(range) => self.range(range),
            Node::Between { value, low, high } => self.between(value, low, high),
            Node::InstanceOf { value, type_name } => self.instance_of(value, type_name),
            Node::In { value, test } => self.is_in(value, test),
            Node::For { iterators, body, uses_partial } => self.for_loop(iterators, body, uses_partial),
            Node::Some { iterators, body } => self.quantified(iterators, body, true),
            Node::Every { iterators, body } => self.quantified(iterators, body, false),
            Node::Invoke { callee, call } => self.invoke_value(callee, call),
            Node::CallEntry { base, call } => self.call_entry(base, call),
            Node::Function { parameters, body } => Ok(self.function(parameters, body)),
            Node::Input => self.input_symbol(),
            Node::InputIs(expected) => self.input_is(expected),
            Node::InputCompare { operator, operand } => self.input_compare(operator, operand),
            Node::InputInRange(range) => self.input_in_range(range),
            Node::Test(expression) => self.test(expression),
            Node::AnyOf(tests) => self.or(tests),
            Node::Not(test) => self.not(test),
            Node::Null
            | Node::Boolean(_)
            | Node::Number(_)
            | Node::Text(_)
            | Node::Temporal(_)
            | Node::Variable(_) => {
                unreachable!("scalars are evaluated without depth")
            }
        }
    }

    /// Fails if no further level may be entered.
    pub(super) fn check_depth(&self) -> Result<(), Box<EvalError>> {
        if self.depth >= EVALUATION_DEPTH_MAX {
            let message = format!("The evaluation is nested deeper than {EVALUATION_DEPTH_MAX} levels");
            return Err(Box::new(EvalError::Fatal(message)));
        }
        Ok(())
    }

    /// Releases the memory that was allocated since `held` was read, except for what the outcome can refer to.
    #[inline]
    pub(super) fn release_since(&self, held: usize, outcome: &EvalResult<'a>) {
        if budget::held() > held {
            let retained = outcome.as_ref().map_or(0, Value::retained_bytes);
            budget::release(held + retained);
        }
    }

    fn variable(&mut self, name: &'a str) -> Value<'a> {
        match self.find_variable(name) {
            Some(value) => value,
            None => {
                self.warn_with(WarningKind::NoVariableFound, || {
                    format!("No variable found with name '{name}'")
                });
                Value::Null
            }
        }
    }

    pub fn find_variable(&mut self, name: &'a str) -> Option<Value<'a>> {
        if !self.bindings.is_empty()
            && let Some(value) = lookup(&self.bindings, name)
        {
            return Some(value);
        }
        let variables = self.variables;
        self.memo.variable(name, || variables.get(name).map(Value::from_message_pack))
    }

    pub fn warn(&mut self, kind: WarningKind, message: String) {
        self.warnings.add(kind, message);
    }

    /// Like [`Self::warn`], but does not format a warning that would be dropped.
    pub fn warn_with(&mut self, kind: WarningKind, message: impl FnOnce() -> String) {
        if !self.warnings.is_full() {
            self.warnings.add(kind, message());
        }
    }

    /// Calls `body` with an additional binding.
    pub fn with_binding<T>(
        &mut self,
        name: &'a str,
        value: Value<'a>,
        body: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let count = self.bindings.len();
        self.bindings.push(Binding::Name(Text::Borrowed(name), value));
        let result = body(self);
        self.bindings.truncate(count);
        result
    }
}

/// Fails if a list would be too long.
pub(crate) fn check_length(items: usize) -> Result<(), Box<EvalError>> {
    if items > LIST_ITEMS_MAX {
        let message = format!("A list of {items} items is longer than {LIST_ITEMS_MAX}");
        return Err(Box::new(EvalError::Fatal(message)));
    }
    Ok(())
}

/// Replaces a recoverable error by null.
pub(super) fn or_null<'a>(outcome: EvalResult<'a>) -> EvalResult<'a> {
    match outcome {
        Err(error) if error.is_recoverable() => Ok(Value::Null),
        other => other,
    }
}

/// Formats a value for warnings and shortens it if it is long.
pub(crate) fn shown(value: &Value<'_>) -> String {
    let mut text = LimitedText(String::new());
    // The writer fails at the limit, which ends formatting early.
    let _ = std::fmt::write(&mut text, format_args!("{}", Inner(value, 0)));
    budget::charge(budget::STEP + text.0.len());
    text.0
}

struct LimitedText(String);

impl std::fmt::Write for LimitedText {
    fn write_str(&mut self, part: &str) -> std::fmt::Result {
        let left = WARNING_VALUE_BYTES_MAX.saturating_sub(self.0.len());
        if part.len() <= left {
            self.0.push_str(part);
            return Ok(());
        }
        let end = (0..=left).rev().find(|end| part.is_char_boundary(*end)).unwrap_or(0);
        self.0.push_str(&part[..end]);
        self.0.push('…');
        Err(std::fmt::Error)
    }
}
