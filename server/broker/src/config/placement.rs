//! The settings that assign new instances to partitions.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tidemill_cluster::Policy;
use tidemill_core::limits::NAME_BYTES_MAX;
use tidemill_gateway::PlacementSettings;

use super::{ConfigError, Settings, out_of_range};

/// The policies, as flags and files name them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlacementChoice {
    /// Use each partition in turn.
    RoundRobin,
    /// Use the partition with the fewest pending requests and log entries.
    LeastLoaded,
    /// Select the partition by the hash of a key.
    ByKey,
}

impl From<PlacementChoice> for Policy {
    fn from(choice: PlacementChoice) -> Self {
        match choice {
            PlacementChoice::RoundRobin => Self::RoundRobin,
            PlacementChoice::LeastLoaded => Self::LeastLoaded,
            PlacementChoice::ByKey => Self::ByKey,
        }
    }
}

pub(super) fn resolve(settings: &Settings) -> Result<PlacementSettings, ConfigError> {
    let policy = settings.placement().into();
    let variable = settings.placement_variable.clone();
    if let Some(name) = variable.as_ref().filter(|name| name.is_empty() || name.len() > NAME_BYTES_MAX) {
        return Err(out_of_range(
            "placement-variable",
            format!("{name:?}"),
            format!("a name of 1 to {NAME_BYTES_MAX} bytes"),
        ));
    }
    Ok(PlacementSettings { policy, variable })
}
