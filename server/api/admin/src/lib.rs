//! The routes for operators, such as `/cluster`, and the backends of health checks, metrics and record searches.

pub mod backups;
mod certificates;
mod cluster;
pub mod config;
mod confirmation;
mod deletion_preview;
mod failover;
pub mod health;
mod history_losses;
pub mod losses;
mod members;
mod records;
mod routes;
mod scaling_api;
mod search;
mod settings;
pub mod sinks;
pub mod stages;
pub mod standby;
pub mod succession;
mod tail;
#[cfg(test)]
mod tests;
mod trail;
mod upgrade;

pub use certificates::Certificates;
pub use cluster::{ClusterRoutes, ShardControl};
pub use confirmation::ConfirmedTopology;
pub use deletion_preview::DeletionPreview;
pub use history_losses::HistoryLosses;
pub use records::Records;
pub use search::BrokerHistory;
pub use settings::SettingsService;
