//! Style rules for all files of the project, as tests.

mod documents;
mod limits;
mod tidy;

use std::path::{Path, PathBuf};

/// The project's root directory.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("the crate is in the workspace")
        .to_path_buf()
}
