//! Passes the cluster's settings to the history.

use std::sync::Arc;

use tidemill_cluster::{ClusterSettings, ClusterView};
use tidemill_history::{Mode, Policy, PolicySource};
use tidemill_sinks::Failure;

use crate::config::HistoryChoice;

/// The effective settings of a broker's history.
pub(super) struct ClusterPolicy(pub(super) Arc<ClusterView>);

fn policy_of(settings: &ClusterSettings) -> Policy {
    let mode = match settings.history {
        HistoryChoice::Off => None,
        HistoryChoice::Counts => Some(Mode::Counts),
        HistoryChoice::Sampled => Some(Mode::Sampled),
        HistoryChoice::Full => Some(Mode::Full),
    };
    Policy {
        mode,
        days: settings.history_days,
        masks: settings.masks.clone(),
        removed_masks: settings.removed_masks.clone(),
        is_pending: settings.is_pending,
    }
}

impl PolicySource for ClusterPolicy {
    fn current(&self) -> Policy {
        policy_of(&self.0.settings().current())
    }

    fn wait(&self) -> Result<Policy, Failure> {
        let settings = self.0.wait_for_settings();
        settings.map(|it| policy_of(&it)).ok_or_else(|| Failure::from(ClusterSettings::PENDING))
    }
}
