//! Limits that the engine and the brokers share.

/// The maximal number of brokers in a cluster. Broker ids are lower. Request ids contain them.
pub const BROKER_COUNT_MAX: u32 = 1024;
