//! Support for the `validate` functions, which check all invariants of a component's state.
//!
//! The simulator and the random tests call them after every step, so a bug is reported by the step that causes it.

use std::fmt;

/// An invariant that does not hold, with the values that violate it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation(pub String);

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "invariant violated: {}", self.0)
    }
}

impl std::error::Error for Violation {}

/// Returns a [`Violation`] from the calling function unless the condition holds. The values after it are added to the message.
#[macro_export]
macro_rules! ensure {
    ($condition:expr $(, $value:expr)* $(,)?) => {
        let holds: bool = $condition;
        if !holds {
            let values: &[String] = &[$(format!(", {} = {:?}", stringify!($value), $value)),*];
            let message = format!("{} ({}:{}){}", stringify!($condition), file!(), line!(), values.concat());
            return Err($crate::invariant::Violation(message));
        }
    };
}

pub use crate::ensure;
