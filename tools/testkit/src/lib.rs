//! Test helpers shared by several crates.
//!
//! [`skip`] reports a skipped test to the test runner, and [`shared`] locates the optional test data outside the
//! repository.

use std::fmt::Display;
use std::io::Write;
use std::path::{Path, PathBuf};

/// Reports that the current test, or a part of it, cannot run on this machine. `./test` counts these lines.
///
/// # Panics
/// With `CI=true`, where a skip is a failure.
pub fn skip(reason: impl Display) {
    assert!(std::env::var("CI").as_deref() != Ok("true"), "skipped in CI: {reason}");
    report_skip(reason);
}

fn report_skip(reason: impl Display) {
    let line = format!("\nSKIP {}: {reason}\n", std::thread::current().name().unwrap_or("a test"));
    // The test harness hides the output of `eprintln!` for a test that passes, but not direct writes.
    std::io::stderr().write_all(line.as_bytes()).expect("standard error is writable");
}

/// The path of a file or directory in `../shared`, the optional test data next to the repository.
///
/// Reports a skip and returns `None` if there is no `../shared`. CI accepts this skip.
///
/// # Panics
/// If `../shared` exists without this path.
pub fn shared(relative: impl AsRef<Path>) -> Option<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared");
    if !root.is_dir() {
        report_skip(format_args!("needs ../shared/{}", relative.as_ref().display()));
        return None;
    }
    let path = root.join(relative);
    assert!(path.exists(), "{} is missing", path.display());
    Some(path)
}
