//! Assembles the other crates into a running broker.
//!
//! [`config::Settings`] holds the flags of `tidemill start` and resolves them into a [`config::Config`]. [`start::run`]
//! opens the data directory, starts the gateway threads and the shards, and shuts them down again. Each shard runs a
//! [`shard::BrokerShard`], which routes frames between the gateway, its partitions and other brokers.
//!
//! This crate also coordinates backups, monitors memory and disk space, and implements the broker's own HTTP routes,
//! such as `/cluster`. The logic of a single replica is in `tidemill-partition`.

pub mod backup;
pub mod config;
pub mod disk_space;
mod documents;
mod history;
mod http;
pub mod memory;
pub mod reconciler;
pub mod shard;
pub mod start;
