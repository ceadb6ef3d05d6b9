//! The broker's own HTTP routes, and the backends of the standard ones.

pub(crate) mod backups;
mod cluster;
pub(crate) mod config;
mod failover;
pub(crate) mod health;
pub(crate) mod loggers;
mod members;
mod records;
mod scaling_api;
pub(crate) mod sinks;
pub(crate) mod stages;
mod tail;
pub(crate) mod trail;
mod upgrade;

pub(crate) use cluster::{ClusterRoutes, ShardControl};
pub(crate) use health::health;
pub(crate) use records::Records;
