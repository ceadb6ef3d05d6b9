//! XML errors, with the messages of Zeebe's XML parser.

use quick_xml::errors::{Error, IllFormedError, SyntaxError};

/// A syntax error or a violation of the schema.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}Error: URI=null Line={line}: {message}", if *.is_fatal { "Fatal " } else { "" })]
pub struct XmlError {
    /// The line of the error, from 1.
    pub line: u32,
    /// The message.
    pub message: String,
    /// Whether this is a syntax error, and no violation of the schema.
    pub is_fatal: bool,
}

/// The text ends within an element or a tag.
pub(super) const UNFINISHED: &str = "XML document structures must start and end within the same entity.";
/// There is content behind the root element.
pub(super) const SECOND_ROOT: &str =
    "The markup in the document following the root element must be well-formed.";
/// An ampersand that starts no valid reference.
pub(super) const LONE_AMPERSAND: &str =
    "The entity name must immediately follow the '&' in the entity reference.";

/// The message for an error of the tokenizer.
pub(super) fn wording(error: &Error) -> String {
    match error {
        Error::IllFormed(IllFormedError::MismatchedEndTag { expected, .. }) => {
            format!(
                "The element type \"{expected}\" must be terminated by the matching end-tag \"</{expected}>\"."
            )
        }
        Error::IllFormed(IllFormedError::UnmatchedEndTag(_)) => SECOND_ROOT.to_owned(),
        Error::IllFormed(IllFormedError::UnclosedReference) => LONE_AMPERSAND.to_owned(),
        Error::IllFormed(IllFormedError::MissingEndTag(_)) => UNFINISHED.to_owned(),
        Error::Syntax(SyntaxError::InvalidBangMarkup) | Error::Io(_) => error.to_string(),
        Error::Syntax(_) => UNFINISHED.to_owned(),
        _ => error.to_string(),
    }
}
