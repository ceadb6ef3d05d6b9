//! The error that the parsers of single values share.

use std::fmt;

/// A value, such as a size, a name or a URL, is invalid. The message describes what is expected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidValue(pub String);

impl fmt::Display for InvalidValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Callers limit the length with a precision, which `write!` would ignore.
        formatter.pad(&self.0)
    }
}

impl std::error::Error for InvalidValue {}
