//! Assembles the other crates into a running broker.
//!
//! [`config::Settings`] holds the flags of `tidemill start` and resolves them into a [`config::Config`]. [`start::run`]
//! opens the data directory, starts the gateway threads and the shards, and shuts them down again. Each shard runs a
//! [`tidemill_shard::BrokerShard`], which routes frames between the gateway, its partitions and other brokers.
//!
//! This crate also coordinates backups and implements the broker's own HTTP routes,
//! such as `/cluster`. The logic of a single replica is in `tidemill-partition`.

pub mod backup;
mod cluster_settings;
pub mod config;
mod documents;
mod history;
mod http;
pub mod start;
