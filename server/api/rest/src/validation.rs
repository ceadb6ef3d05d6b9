//! Request validation. Errors are reported together, with Camunda's messages.

use std::fmt::Display;

use crate::problem::{ApiResult, Problem};

/// Returns what `build` makes of a request, or all errors that it has reported as one problem.
pub(crate) fn validate<T>(build: impl FnOnce(&mut Checks) -> T) -> ApiResult<T> {
    let mut checks = Checks::default();
    let value = build(&mut checks);
    checks.finish().map(|()| value)
}

/// The validation errors so far.
#[derive(Default)]
pub(crate) struct Checks(Vec<String>);

impl Checks {
    /// Requires a string.
    pub(crate) fn text(&mut self, name: &str, value: Option<String>) -> String {
        let value = value.unwrap_or_default();
        if value.is_empty() {
            self.0.push(format!("No {name} provided"));
        }
        value
    }

    /// Requires a positive number.
    pub(crate) fn above_zero<N: Default + PartialOrd + Display + Copy>(
        &mut self,
        name: &str,
        value: Option<N>,
    ) -> N {
        match value {
            None => self.0.push(format!("No {name} provided")),
            Some(value) if value <= N::default() => {
                self.0.push(format!("The value for {name} is '{value}' but must be greater than 0"));
            }
            Some(value) => return value,
        }
        N::default()
    }

    /// Requires a non-negative number.
    pub(crate) fn not_negative(&mut self, name: &str, value: Option<i64>) -> i64 {
        if let Some(value) = value.filter(|value| *value < 0) {
            self.0.push(format!("The value for {name} is '{value}' but must not be negative"));
        }
        self.required(name, value)
    }

    /// Requires a value.
    pub(crate) fn required<T: Default>(&mut self, name: &str, value: Option<T>) -> T {
        if value.is_none() {
            self.0.push(format!("No {name} provided"));
        }
        value.unwrap_or_default()
    }

    /// Requires exactly one of two fields.
    pub(crate) fn one_of(&mut self, names: [&str; 2], given: [bool; 2]) {
        let names = names.join(", ");
        match given {
            [true, true] => self.0.push(format!("Only one of [{names}] is allowed")),
            [false, false] => self.0.push(format!("At least one of [{names}] is required")),
            _ => {}
        }
    }

    /// Adds any other error.
    pub(crate) fn fail(&mut self, text: String) {
        self.0.push(text);
    }

    /// Returns all errors as one problem, if any.
    pub(crate) fn finish(self) -> ApiResult<()> {
        if self.0.is_empty() { Ok(()) } else { Err(Problem::invalid(format!("{}.", self.0.join(". ")))) }
    }
}
