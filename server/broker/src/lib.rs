//! Assembles the other crates into a running broker.
//!
//! [`config::Settings`] holds the flags of `tidemill start` and resolves them into a [`config::Config`]. [`start::run`]
//! opens the data directory, starts the gateway threads and the shards, and shuts them down again. Each shard runs a
//! [`tidemill_shard::BrokerShard`], which routes frames between the gateway, its partitions and other brokers.
//!
//! Backups and standbys are implemented in `tidemill-recovery`, and the routes for operators in `tidemill-admin`.

pub mod config;
pub mod start;
