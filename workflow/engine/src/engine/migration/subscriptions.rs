//! Before release 0.5, a message for a suspended instance closed its subscription until the resumption. A leader opens these
//! subscriptions again, so that their messages are kept.

use tidemill_record::frame::encoded;
use tidemill_record::{DeferralIntent, ValueType};

use crate::command::Command;
use crate::effects::Effects;
use crate::engine::Engine;
use crate::inbox::{self, Item, Release};
use crate::log::Log;

impl Engine {
    /// The deferral at which the scan continues, if it can run.
    pub(super) fn due_reopening(&self) -> Option<(i64, i64)> {
        self.migration.subscriptions.filter(|_| !self.state.deferrals.is_empty())
    }

    /// Visits a limited number of deferrals, and returns the next one.
    pub(super) fn continue_reopening(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Option<(i64, i64)> {
        let Some(mut from) = self.due_reopening() else { return self.migration.subscriptions };
        for _ in 0..self.config.work.due_per_sweep {
            if log.record_count as usize > self.config.work.batch_records
                || log.record_count > 0 && log.end() >= self.config.work.batch_bytes
            {
                break;
            }
            let (process_instance_key, key) = self.state.deferrals.keys().first_from(&from)?;
            from = (process_instance_key, key + 1);
            let entry = inbox::entry(&self.state, process_instance_key, key)?;
            if matches!(entry.item, Item::Closed { .. })
                && entry.root.is_none()
                && self.state.is_suspended(process_instance_key)
            {
                let value = encoded(&Release::Subscription(key).value(process_instance_key));
                let command = Command::internal(ValueType::Deferral, DeferralIntent::Release, &value);
                self.run_client_command(&Command { key: process_instance_key, ..command }, log, effects);
            }
        }
        Some(from)
    }
}
