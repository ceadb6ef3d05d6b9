//! The limits of the analyses.

/// The number of token states that the search for deadlocks visits in one scope.
pub const TOKEN_STATES_MAX: usize = 100_000;
/// The number of tokens in all states that this search produces, including repeated ones.
pub const TOKEN_WORK_MAX: usize = 20_000_000;
/// The number of entry tests and 64-bit set operations in the analysis of one decision table.
pub const TABLE_WORK_MAX: usize = 20_000_000;
/// The number of overlaps that are reported for one decision table.
pub const OVERLAPS_MAX: usize = 10;
/// The number of records that one command can cause. A model that writes more counts as an endless loop.
pub const RECORDS_PER_COMMAND_MAX: usize = 500_000;
/// The number of actions that mocks and conditional behaviors perform in one test case.
pub const AUTOMATIC_ACTIONS_MAX: usize = 20_000;
/// The number of new or changed timers that fire in the replay of one instance.
pub const REPLAYED_TIMERS_MAX: usize = 10_000;
/// The memory for the recording of one instance with its called instances, bytes.
pub const RECORDING_BYTES_MAX: usize = 256 << 20;
/// The number of combinations of definitions that a replay keeps deployed.
pub const DEPLOYMENTS_CACHED_MAX: usize = 32;
/// The number of groups in the report of a replay. Further differences are counted in one group for each outcome.
pub const GROUPS_MAX: usize = 1_000;
