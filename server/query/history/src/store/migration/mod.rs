//! Converts the files of earlier releases when a store is opened. Each step can be repeated after a crash or a full disk.

mod day_files;
mod segments;

/// The lowest version of the files that has segments, and the current tables of running instances.
pub const SEGMENTS_VERSION: i64 = 5;
