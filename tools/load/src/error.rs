//! Errors that prevent a measurement.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// Why a load run failed.
#[derive(Debug, Error)]
pub enum LoadError {
    /// A file cannot be read or written, or is invalid.
    #[error("cannot use {path}: {message}")]
    File {
        /// Which file.
        path: PathBuf,
        /// The error.
        message: String,
    },
    /// An option has an invalid value.
    #[error("{0}")]
    Option(String),
    /// The gateway is unreachable or has refused a request.
    #[error("{doing} at {address}: {message}")]
    Gateway {
        /// The request.
        doing: &'static str,
        /// Address of the gateway.
        address: String,
        /// The error.
        message: String,
    },
}

impl LoadError {
    /// An error of a file.
    pub(super) fn file(path: &Path, why: &dyn Display) -> Self {
        Self::File { path: path.to_path_buf(), message: why.to_string() }
    }
}
