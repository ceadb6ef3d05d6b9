//! Puts a broker together: configuration, threads, one [`shard::BrokerShard`] a core, start and stop, and the HTTP
//! routes that are the broker's own. What a partition does is in `tidemill_partition`.

pub mod backup;
pub mod config;
pub mod disk_space;
mod history;
mod http;
pub mod memory;
pub mod shard;
pub mod start;
