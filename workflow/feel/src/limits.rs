//! All limits of this crate.
//!
//! An expression comes from a user's model, so every resource that it can use is limited. An expression that exceeds a
//! limit fails with an error that names the limit.

/// The maximal length of an expression, bytes.
pub const SOURCE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The maximal nesting depth in the parser.
pub const PARSE_DEPTH_MAX: u32 = 200;
/// The maximal number of parser steps per byte of text. This bounds backtracking.
pub const PARSE_STEPS_PER_BYTE: usize = 64;
/// The maximal number of bytes that the parser reads again to word a syntax error.
pub const ACCEPTED_SEARCH_BYTES_MAX: usize = 1024 * 1024;
/// The maximal depth of an evaluation, including function calls.
pub const EVALUATION_DEPTH_MAX: u32 = 500;
/// The maximal number of steps of one evaluation, and of all evaluations of a command, see [`crate::budget`]. Fuzz tests
/// use a lower limit to run more inputs.
pub const EVALUATION_STEPS_MAX: u64 = if cfg!(fuzzing) { 50_000 } else { 4_000_000 };
/// The maximal memory for the values of one evaluation, bytes.
pub const EVALUATION_BYTES_MAX: usize = 64 << 20;
/// The maximal nesting depth of lists, contexts and functions that an evaluation creates. Freeing them is recursive.
pub const VALUE_DEPTH_MAX: u32 = 900;
/// The maximal length of a name in a variable, bytes. Camunda's Java client parses no longer ones.
pub const ENTRY_NAME_BYTES_MAX: usize = 50_000;
/// The maximal number of items in a list.
pub const LIST_ITEMS_MAX: usize = 1_500_000;
/// The maximal size of a value, see [`crate::Value::size`].
pub const VALUE_SIZE_MAX: u32 = 2_000_000;
/// The number of bytes of a string that count as one unit of a value's size.
pub const STRING_BYTES_PER_PART: usize = 16;
/// The maximal length of a string, bytes.
pub const STRING_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximal number of digits of a number.
pub const DECIMAL_DIGITS_MAX: u64 = 10_000;
/// The maximal absolute scale of a number.
pub const DECIMAL_SCALE_MAX: i64 = 1_000_000_000;
/// The maximal number of warnings of one evaluation. Further ones are dropped.
pub const WARNINGS_MAX: usize = 1_000;
/// The maximal length of a value in a warning, bytes.
pub const WARNING_VALUE_BYTES_MAX: usize = 2_000;
/// The maximal length of a warning, bytes.
pub const WARNING_BYTES_MAX: usize = 10_000;
/// The maximal size of a compiled regular expression, bytes.
pub const REGEX_SIZE_BYTES_MAX: usize = 1024 * 1024;
/// The number of compiled regular expressions that an evaluator caches.
pub const REGEX_CACHE_MAX: usize = 32;
/// The maximal nesting depth of JSON documents, and of the parts of values that are compared or shown.
pub const DOCUMENT_DEPTH_MAX: u32 = 200;

const _: () = assert!(PARSE_DEPTH_MAX < EVALUATION_DEPTH_MAX);
const _: () = assert!(LIST_ITEMS_MAX < VALUE_SIZE_MAX as usize);
const _: () = assert!(STRING_BYTES_MAX / STRING_BYTES_PER_PART < VALUE_SIZE_MAX as usize);
const _: () = assert!(DECIMAL_DIGITS_MAX as i64 <= DECIMAL_SCALE_MAX);
