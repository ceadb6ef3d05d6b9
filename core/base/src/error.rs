//! The errors that all layers share.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

/// A value, such as a size, a name or a URL, is invalid. The message describes what is expected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidValue(pub String);

impl fmt::Display for InvalidValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Callers limit the length with a precision, which `write!` would ignore.
        formatter.pad(&self.0)
    }
}

impl Error for InvalidValue {}

/// Any error, or a text.
pub type Cause = Box<dyn Error + Send + Sync>;

/// A message that keeps the error behind it as its `source()`. The message is complete: it includes the text of the cause.
#[derive(Clone, Debug)]
pub struct ContextError {
    message: String,
    cause: Option<Arc<dyn Error + Send + Sync>>,
}

impl ContextError {
    /// Has the message `context: cause`.
    pub fn new(context: impl fmt::Display, cause: impl Into<Cause>) -> Self {
        Self::worded(cause, |cause| format!("{context}: {cause}"))
    }

    /// Has the message of its cause.
    pub fn of(cause: impl Into<Cause>) -> Self {
        Self::worded(cause, Cause::to_string)
    }

    /// Has any message, such as one that ends with advice.
    pub fn worded(cause: impl Into<Cause>, message: impl FnOnce(&Cause) -> String) -> Self {
        let cause = cause.into();
        Self { message: message(&cause), cause: Some(cause.into()) }
    }
}

/// A message without a cause.
impl<T: Into<String>> From<T> for ContextError {
    fn from(message: T) -> Self {
        Self { message: message.into(), cause: None }
    }
}

impl fmt::Display for ContextError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&self.message)
    }
}

impl Error for ContextError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(self.cause.as_deref()?)
    }
}

/// Adds context to the error of a result.
pub trait ErrorContext<T> {
    /// See [`ContextError::new`].
    fn context(self, context: impl fmt::Display) -> Result<T, ContextError>;
}

impl<T, E: Into<Cause>> ErrorContext<T> for Result<T, E> {
    fn context(self, context: impl fmt::Display) -> Result<T, ContextError> {
        self.map_err(|cause| ContextError::new(context, cause))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_is_in_the_message_and_is_the_source() {
        let error = Err::<(), _>(std::io::Error::other("full")).context("cannot write").unwrap_err();
        assert_eq!(error.to_string(), "cannot write: full");
        assert!(error.source().unwrap().is::<std::io::Error>());
        assert!(ContextError::from("no cause").source().is_none());
    }
}
