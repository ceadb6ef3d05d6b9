//! Errors of JSON texts and their positions.

use super::{DEPTH_MAX, ENTRY_NAME_BYTES_MAX};

/// Why a JSON text cannot be converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// A syntax error. Line and column count from 1, columns in bytes.
    #[error("not JSON at line {line} column {column}")]
    Malformed {
        /// The line.
        line: usize,
        /// The column, bytes.
        column: usize,
    },
    /// An integer of more than 64 bits.
    #[error("an integer does not fit in 64 bits")]
    IntegerTooLarge,
    /// Arrays and objects are nested too deeply.
    #[error("more than {DEPTH_MAX} levels of nesting")]
    TooDeep,
    /// The name of an entry is too long.
    #[error("a name of more than {ENTRY_NAME_BYTES_MAX} bytes")]
    NameTooLong,
}

/// The error of the parser, with an offset instead of line and column.
pub(super) enum ParseError {
    /// The offset of the unexpected byte.
    Malformed(usize),
    IntegerTooLarge,
    TooDeep,
    NameTooLong,
}

impl ParseError {
    #[cold]
    pub fn locate(self, text: &[u8]) -> JsonError {
        match self {
            Self::Malformed(at) => {
                let before = &text[..at.min(text.len())];
                let line_start = before.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
                let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
                JsonError::Malformed { line, column: before.len() - line_start + 1 }
            }
            Self::IntegerTooLarge => JsonError::IntegerTooLarge,
            Self::NameTooLong => JsonError::NameTooLong,
            Self::TooDeep => JsonError::TooDeep,
        }
    }
}

pub(super) type ParseResult<T = ()> = Result<T, ParseError>;
