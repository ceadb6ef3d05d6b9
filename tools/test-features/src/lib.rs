//! Enables the features that tests add to the broker's dependencies. It has no code.
//!
//! With this crate in the workspace, `cargo build` and `cargo test` resolve the same features, and so share their
//! libraries. Releases are built with `-p tidemill`, which leaves it out.
