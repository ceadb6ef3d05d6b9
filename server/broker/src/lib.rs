//! Assembles the other crates into a running broker.
//!
//! [`config::Settings`] holds the flags of `tidemill start` and resolves them into a [`config::Config`]. [`start::run`]
//! opens the data directory, starts the gateway threads and the shards, and shuts them down again. Each shard runs a
//! [`tidemill_shard::BrokerShard`], which routes frames between the gateway, its partitions and other brokers.
//!
//! This crate has no features of its own.

pub mod config;
pub mod start;
