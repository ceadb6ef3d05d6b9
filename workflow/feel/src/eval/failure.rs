//! Failed evaluations.

use super::EvalError;
use crate::budget::{self, Exceeded};

/// The error of a failed evaluation. `Display` returns the incident message without warnings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// An unsatisfied `assert`.
    #[error("Assertion failure on evaluate the expression '{expression}': {cause}")]
    Assertion {
        /// The text of the expression.
        expression: String,
        /// The cause that `assert` specifies, or the default.
        cause: String,
    },
    /// Any other error.
    #[error("failed to evaluate expression '{expression}': {cause}")]
    Evaluation {
        /// The text of the expression.
        expression: String,
        /// The cause.
        cause: String,
    },
}

impl Failure {
    pub(crate) fn from_error(expression: &str, error: EvalError) -> Failure {
        budget::charge(expression.len());
        let cause = error.cause();
        Failure::Evaluation { expression: expression.to_string(), cause }
    }

    /// The failure of an expression that has exceeded the budget.
    pub fn exceeded(expression: &str, limit: Exceeded) -> Failure {
        Failure::Evaluation { expression: expression.to_string(), cause: limit.to_string() }
    }

    /// The cause without the expression.
    pub fn cause(&self) -> &str {
        match self {
            Failure::Assertion { cause, .. } | Failure::Evaluation { cause, .. } => cause,
        }
    }
}
