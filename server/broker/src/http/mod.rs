//! The broker's own HTTP routes, and the backends of the standard ones.

pub(crate) mod backups;
mod cluster;
mod health;
mod history;
pub(crate) mod loggers;
mod members;
mod records;
pub(crate) mod sinks;
pub(crate) mod stages;
mod tail;
mod trail;
mod upgrade;

pub(crate) use cluster::{ClusterRoutes, ShardControl};
pub(crate) use health::health;
pub(crate) use history::BrokerHistory;
pub(crate) use records::Records;
