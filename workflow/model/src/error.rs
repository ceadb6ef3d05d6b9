//! The error type of constant properties and timers.

/// Why the text of a property has no usable value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PropertyError {
    /// The text is not a valid expression or timer.
    #[error("{0}")]
    Invalid(String),
    /// The expression cannot be evaluated without variables.
    #[error("{0}")]
    Evaluation(String),
    /// The result has this type instead of the expected one.
    #[error("{0}")]
    WrongType(String),
}
