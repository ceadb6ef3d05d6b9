//! Three-valued logic and `if`.

use super::interpreter::{EvalError, EvalResult, Interpreter, shown};
use super::warning::WarningKind;
use crate::budget;
use crate::syntax::{NodeId, Slice};
use crate::value::Value;

impl<'a> Interpreter<'a, '_> {
    pub(super) fn and(&mut self, items: Slice) -> EvalResult<'a> {
        self.fold(items, false)
    }

    pub(super) fn or(&mut self, items: Slice) -> EvalResult<'a> {
        self.fold(items, true)
    }

    /// Evaluates operands from left to right. `decisive` is the value that determines the result.
    fn fold(&mut self, items: Slice, decisive: bool) -> EvalResult<'a> {
        let syntax = self.syntax;
        let items = syntax.list(items);
        assert!(!items.is_empty(), "a conjunction has operands");
        let mut result = self.eval(items[0]);
        for item in &items[1..] {
            let before = self.boolean_or_null(result)?;
            if before == Some(decisive) {
                budget::charge(8);
                result = Ok(Value::Boolean(decisive));
                continue;
            }
            let next = self.eval(*item);
            result = self.combine(before, next, decisive);
        }
        result
    }

    /// Combines the result so far with the next operand. A result of null only changes to the decisive value.
    pub(super) fn combine(
        &mut self,
        before: Option<bool>,
        next: EvalResult<'a>,
        decisive: bool,
    ) -> EvalResult<'a> {
        match before {
            Some(_) => self.boolean_or_null(next).map(from_optional),
            None => match next {
                Ok(Value::Boolean(answer)) if answer == decisive => Ok(Value::Boolean(decisive)),
                Err(error) if !error.is_recoverable() => Err(error),
                _ => Ok(Value::Null),
            },
        }
    }

    /// Converts values other than booleans to null, with a warning.
    pub(super) fn boolean_or_null(
        &mut self,
        outcome: EvalResult<'a>,
    ) -> Result<Option<bool>, Box<EvalError>> {
        match outcome {
            Ok(Value::Boolean(answer)) => Ok(Some(answer)),
            Ok(other) => {
                let message = || format!("Expected boolean but found '{}'", shown(&other));
                self.warn_with(WarningKind::InvalidType, message);
                Ok(None)
            }
            Err(error) if !error.is_recoverable() => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// `parts` alternates conditions and branches. The last part is the `else` branch.
    pub(super) fn branch(&mut self, parts: Slice) -> EvalResult<'a> {
        let syntax = self.syntax;
        let parts = syntax.list(parts);
        assert!(parts.len() % 2 == 1, "each condition has a branch");
        for &[condition, branch] in parts.as_chunks().0 {
            let condition = self.eval(condition);
            if self.boolean_or_null(condition)? == Some(true) {
                return self.take_branch(branch);
            }
        }
        self.take_branch(parts[parts.len() - 1])
    }

    fn take_branch(&mut self, branch: NodeId) -> EvalResult<'a> {
        if let Some((traced, taken)) = &mut self.trace
            && std::ptr::eq(*traced, self.syntax)
        {
            taken[branch.0 as usize] = true;
        }
        self.eval(branch)
    }

    pub(super) fn not(&mut self, test: NodeId) -> EvalResult<'a> {
        let answer = self.eval(test);
        let answer = self.boolean_or_null(answer)?;
        Ok(from_optional(answer.map(|answer| !answer)))
    }
}

pub(super) fn from_optional<'a>(answer: Option<bool>) -> Value<'a> {
    answer.map_or(Value::Null, Value::Boolean)
}
