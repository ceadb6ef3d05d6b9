//! Passes the cluster's settings to the history.

use std::sync::Arc;

use clap::ValueEnum;
use tidemill_cluster::{ClusterView, HistorySettings};
use tidemill_history::{Policy, PolicySource};
use tidemill_sinks::Failure;

use crate::config::HistoryChoice;

/// The effective settings of a broker's history.
pub(super) struct ClusterPolicy(pub(super) Arc<ClusterView>);

fn policy_of(settings: &HistorySettings) -> Policy {
    let mode = HistoryChoice::from_str(&settings.mode, false).unwrap_or(HistoryChoice::Full).mode();
    Policy {
        mode,
        days: settings.days,
        masks: settings.masks.clone(),
        removed_masks: settings.removed_masks.clone(),
        is_pending: settings.is_pending,
    }
}

impl PolicySource for ClusterPolicy {
    fn current(&self) -> Policy {
        policy_of(&self.0.settings().history())
    }

    fn wait(&self) -> Result<Policy, Failure> {
        let settings = self.0.wait_for_history_settings();
        settings.map(|it| policy_of(&it)).ok_or_else(|| Failure::from(HistorySettings::PENDING))
    }
}
