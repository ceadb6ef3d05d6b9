//! Converts the state that releases before 0.5 have left. Each leader looks for such rows in its sweeps, and changes them with
//! ordinary commands, so all replicas stay equal and the next leader continues after a crash.

mod dead_ends;
mod subscriptions;

use tidemill_record::frame::encoded;
use tidemill_record::value::JobPolicyValue;
use tidemill_record::{JobPolicyIntent, ValueType};

use super::Engine;
use super::rewind::RepairCursor;
use crate::command::Command;
use crate::effects::Effects;
use crate::job_limits::migration::has_earlier_limits;
use crate::log::Log;
use dead_ends::DeadEndScan;

/// The remaining work of this leadership. It is not stored.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Migration {
    dead_ends: Option<DeadEndScan>,
    /// The next deferral that may be a closed subscription.
    subscriptions: Option<(i64, i64)>,
    limits: bool,
}

impl Engine {
    /// Starts the migration and the scan of `rewind.rs` again. They run in the sweeps of the current or the next leadership.
    pub fn start_upgrade_scans(&mut self) {
        self.migration =
            Migration { dead_ends: Some(DeadEndScan::START), subscriptions: Some((0, 0)), limits: true };
        self.repair_cursor = RepairCursor::START;
    }

    fn are_limits_due(&self) -> bool {
        self.migration.limits && has_earlier_limits(&self.state, &self.config)
    }

    pub(super) fn is_migration_due(&self) -> bool {
        self.due_dead_end_scan().is_some() || self.due_reopening().is_some() || self.are_limits_due()
    }

    /// The element instances that the next slice reads.
    pub(super) fn migration_candidates(&self) -> Vec<i64> {
        let mut candidates = Vec::new();
        if let Some(scan) = self.due_dead_end_scan() {
            scan.next_slice(&self.state, |key| candidates.push(key));
        }
        candidates
    }

    /// Does a slice of the work. Returns the progress, which the caller stores once the entry cannot be abandoned any more.
    pub(super) fn continue_migration(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects) -> Migration {
        if self.are_limits_due() {
            let value = encoded(&JobPolicyValue {
                first_partition: self.config.first_partition.into(),
                ..JobPolicyValue::default()
            });
            self.run_client_command(
                &Command::internal(ValueType::JobPolicy, JobPolicyIntent::Renew, &value),
                log,
                effects,
            );
        }
        let subscriptions = self.continue_reopening(log, effects);
        Migration { subscriptions, dead_ends: self.continue_dead_end_scan(log, effects), limits: false }
    }
}
