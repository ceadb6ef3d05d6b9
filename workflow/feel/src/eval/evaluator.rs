//! The evaluator, whose buffers and caches are reused between evaluations.

use super::interpreter::{EvalResult, INPUT_NAME, Interpreter, or_null};
use super::memo::Memo;
use super::variables::Variables;
use super::warning::{Warning, Warnings};
use super::{Binding, Environment, EvaluationContext, Failure, Function, Host, Scope};
use crate::budget::{self, Exceeded};
use crate::builtins::RegexCache;
use crate::expression::{Expression, Parsed, UnaryTests};
use crate::limits::EVALUATION_DEPTH_MAX;
use crate::syntax::Syntax;
use crate::value::{Text, Value};
use tidemill_base::random::Random;

/// Spreads the seeds of consecutive evaluations (a multiplier by Steele and Vigna 2021).
const DRAW_SPREAD: u64 = 0xd134_2543_de82_ef95;

/// Evaluates expressions. Keeps buffers and compiled regular expressions for the next evaluation.
#[derive(Debug, Default)]
pub struct Evaluator {
    warnings: Warnings,
    regexes: RegexCache,
    shared: Option<Group>,
}

/// The state that a group of evaluations shares.
#[derive(Debug)]
pub(crate) struct Group {
    pub depth: u32,
    /// Selects the random numbers of the next evaluation, so that each one gets others.
    pub random_stream: u64,
}

/// An expression and everything that its evaluation can use.
struct Task<'a, 's> {
    source: &'a str,
    syntax: &'a Syntax,
    variables: &'a dyn Variables,
    scope: &'s [Binding<'a>],
    environment: &'s Environment,
    host: Option<&'s dyn Host<'a>>,
}

impl<'a, 's> Task<'a, 's> {
    fn of(parsed: &'a Parsed, context: EvaluationContext<'a, 's>) -> Task<'a, 's> {
        let EvaluationContext { variables, scope, environment, host } = context;
        let (source, syntax) = (parsed.source(), parsed.syntax());
        Task { source, syntax, variables, scope: &scope.bindings, environment, host }
    }
}

impl Evaluator {
    /// A new evaluator.
    pub fn new() -> Evaluator {
        Evaluator::default()
    }

    /// Evaluates an expression.
    ///
    /// Fails for an unsatisfied `assert`, for `?` outside of unary tests, for a call of a context entry that is no
    /// function, and when a limit in [`crate::limits`] is exceeded. All other errors yield null and warnings.
    pub fn evaluate<'a>(
        &mut self,
        expression: &'a Expression,
        variables: &'a dyn Variables,
        environment: &Environment,
    ) -> Result<Value<'a>, Failure> {
        let (source, syntax) = (expression.source(), expression.parsed().syntax());
        self.run(Task { source, syntax, variables, scope: &[], environment, host: None }, None)
    }

    /// Evaluates an expression that can also use the values and functions of a scope.
    pub fn evaluate_in<'a>(
        &mut self,
        expression: &'a Expression,
        variables: &'a dyn Variables,
        scope: &Scope<'a>,
        environment: &Environment,
    ) -> Result<Value<'a>, Failure> {
        self.evaluate_within(expression, EvaluationContext { variables, scope, environment, host: None })
    }

    /// Like [`Self::evaluate_in`], and also returns which `if` branches were taken, for [`Expression::outline_of`].
    pub fn evaluate_traced<'a>(
        &mut self,
        expression: &'a Expression,
        variables: &'a dyn Variables,
        scope: &Scope<'a>,
        environment: &Environment,
    ) -> Result<(Value<'a>, Vec<bool>), Failure> {
        let task =
            Task::of(expression.parsed(), EvaluationContext { variables, scope, environment, host: None });
        let (syntax, mut taken) = (task.syntax, Vec::new());
        let body = |interpreter: &mut Interpreter<'a, '_>| {
            budget::spend(syntax.nodes.len());
            interpreter.uses_fast_path = false;
            interpreter.trace = Some((syntax, vec![false; syntax.nodes.len()]));
            let outcome = interpreter.eval(syntax.root());
            let (_, nodes) = interpreter.trace.take().expect("it was set above");
            taken.extend(crate::outline::branches(syntax).iter().map(|branch| nodes[branch.0 as usize]));
            outcome
        };
        let outcome = budget::limited(|| self.run_with(task, None, body));
        Ok((outcome.map_err(|limit| Failure::exceeded(expression.source(), limit))??, taken))
    }

    /// Evaluates unary tests for an input, which they can also use as `cellInput` and `?`.
    pub fn evaluate_tests<'a>(
        &mut self,
        tests: &'a UnaryTests,
        input: Value<'a>,
        variables: &'a dyn Variables,
        scope: &Scope<'a>,
        environment: &Environment,
    ) -> Result<Value<'a>, Failure> {
        self.tests_within(tests, input, EvaluationContext { variables, scope, environment, host: None })
    }

    /// The warnings of the last evaluation.
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings.list
    }

    /// Runs a group of evaluations, which share one [`budget`], a depth and a list of warnings.
    pub fn group<T>(&mut self, work: impl FnOnce(&mut Evaluator) -> T) -> Result<T, Exceeded> {
        /// Ends the group, also when its work is abandoned.
        struct Guard<'e>(&'e mut Evaluator);
        impl Drop for Guard<'_> {
            fn drop(&mut self) {
                self.0.shared = None;
            }
        }
        self.warnings.list.clear();
        self.shared = Some(Group { depth: 0, random_stream: 0 });
        let guard = Guard(self);
        budget::limited(|| work(guard.0))
    }

    /// Enters `levels` levels of depth. Returns `false` and changes nothing if that is too deep. [`Self::ascend`] leaves
    /// the levels.
    pub fn descend(&mut self, levels: u32) -> bool {
        budget::spend(levels as usize);
        let Some(group) = &mut self.shared else { return true };
        let fits = group.depth + levels <= EVALUATION_DEPTH_MAX;
        if fits {
            group.depth += levels;
        }
        fits
    }

    /// Leaves levels that [`Self::descend`] entered.
    pub fn ascend(&mut self, levels: u32) {
        if let Some(group) = &mut self.shared {
            assert!(group.depth >= levels, "every ascent has its descent");
            group.depth -= levels;
        }
    }

    pub(crate) fn nested(warnings: Warnings, regexes: RegexCache, group: Group) -> Evaluator {
        Evaluator { warnings, regexes, shared: Some(group) }
    }

    pub(crate) fn end_nested(self) -> (Warnings, RegexCache, Group) {
        let Some(group) = self.shared else { unreachable!("a nested evaluation belongs to a group") };
        (self.warnings, self.regexes, group)
    }

    /// Evaluates an expression that can call functions of the host. Fails like [`Self::evaluate`].
    pub fn evaluate_within<'a>(
        &mut self,
        expression: &'a Expression,
        context: EvaluationContext<'a, '_>,
    ) -> Result<Value<'a>, Failure> {
        self.run(Task::of(expression.parsed(), context), None)
    }

    /// Evaluates unary tests that can call functions of the host.
    pub fn tests_within<'a>(
        &mut self,
        tests: &'a UnaryTests,
        input: Value<'a>,
        context: EvaluationContext<'a, '_>,
    ) -> Result<Value<'a>, Failure> {
        self.run(Task::of(tests.parsed(), context), Some(input))
    }

    /// Calls a function with one argument for each parameter. Invalid arguments yield null.
    pub fn call_within<'a>(
        &mut self,
        function: &Function<'a>,
        arguments: Vec<Value<'a>>,
        context: EvaluationContext<'a, '_>,
    ) -> Result<Value<'a>, Failure> {
        static NONE: std::sync::LazyLock<Parsed> = std::sync::LazyLock::new(Parsed::default);
        let call = |interpreter: &mut Interpreter<'a, '_>| or_null(interpreter.apply(function, arguments));
        budget::limited(|| self.run_with(Task::of(&NONE, context), None, call))
            .unwrap_or_else(|limit| Err(Failure::exceeded("", limit)))
    }

    #[inline]
    fn run<'a>(&mut self, task: Task<'a, '_>, input: Option<Value<'a>>) -> Result<Value<'a>, Failure> {
        let source = task.source;
        let outcome = budget::limited(|| {
            if input.is_none()
                && let Some(value) = self.run_fast_path(&task)
            {
                return Ok(value);
            }
            self.run_with(task, input, |interpreter| interpreter.eval(interpreter.syntax.root()))
        });
        outcome.unwrap_or_else(|limit| Err(Failure::exceeded(source, limit)))
    }

    /// Runs the program of an expression that is entirely supported by the fast path.
    #[inline]
    fn run_fast_path<'a>(&mut self, task: &Task<'a, '_>) -> Option<Value<'a>> {
        let program = task.syntax.program(task.syntax.root())?;
        if self.shared.is_none() {
            self.warnings.list.clear();
        }
        program.run(task.syntax, task.variables, task.scope)
    }

    #[inline(never)]
    fn run_with<'a>(
        &mut self,
        task: Task<'a, '_>,
        input: Option<Value<'a>>,
        body: impl FnOnce(&mut Interpreter<'a, '_>) -> EvalResult<'a>,
    ) -> Result<Value<'a>, Failure> {
        let (depth, random_stream) = match &mut self.shared {
            Some(group) => {
                group.random_stream = group.random_stream.wrapping_add(1);
                (group.depth, group.random_stream)
            }
            None => {
                self.warnings.list.clear();
                (0, 0)
            }
        };
        budget::charge(2 * budget::STEP + 12 * task.scope.len());
        let seed = task.environment.seed ^ random_stream.wrapping_mul(DRAW_SPREAD);
        let mut interpreter = Interpreter {
            syntax: task.syntax,
            variables: task.variables,
            environment: task.environment,
            bindings: task.scope.to_vec(),
            scope: task.scope,
            warnings: &mut self.warnings,
            regexes: &mut self.regexes,
            random: Random::new(seed),
            host: task.host,
            assertion: None,
            depth,
            memo: Memo::default(),
            uses_fast_path: true,
            trace: None,
        };
        if let Some(input) = input {
            interpreter.bindings.push(Binding::Name(Text::Borrowed(INPUT_NAME), input));
        }
        let outcome = body(&mut interpreter);
        assert!(interpreter.depth == depth, "every level that was entered was left");
        if let Some(cause) = interpreter.assertion.take() {
            budget::charge(task.source.len());
            return Err(Failure::Assertion { expression: task.source.to_string(), cause });
        }
        outcome.map_err(|error| Failure::from_error(task.source, *error))
    }
}
