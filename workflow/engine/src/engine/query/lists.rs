//! Queries of the incidents and timers of all instances.

use tidemill_record::KeyForm;
use tidemill_record::query::response::{Incident, Timer, printed};
use tidemill_record::value::{IncidentValue, Value};

use super::entries::page;
use crate::engine::Engine;
use crate::state::NumberRow;

impl Engine {
    pub(super) fn query_incidents(&self, from: i64) -> (Vec<Incident>, Option<i64>) {
        page(self.state.incidents.range_from(from).map(|(key, _)| (key, self.listed_incident(key))))
    }

    /// Includes the timers of start events.
    pub(super) fn query_timers(&self) -> Vec<Timer> {
        let timers = self.state.due_timers.range_from((i64::MIN, i64::MIN)).map(|(_, key)| {
            let timer = self.state.timer(key).expect("an indexed timer exists");
            (key, Timer { key, timer: printed(|out| timer.print_keys(KeyForm::NumbersAndTexts, out)) })
        });
        page(timers).0
    }

    /// The keys of the incidents of an element instance and of its job.
    pub(super) fn incidents_of(&self, key: i64, job_key: i64) -> impl Iterator<Item = i64> + use<> {
        let own: Option<NumberRow> = self.state.element_incidents.row(&key);
        let of_job: Option<NumberRow> = self.state.job_incidents.row(&job_key);
        own.into_iter().chain(of_job).map(|row| row.number)
    }

    pub(super) fn incident(&self, key: i64) -> IncidentValue<'_> {
        self.state.incidents.row(&key).expect("an indexed incident exists")
    }

    pub(super) fn listed_incident(&self, key: i64) -> Incident {
        Incident {
            key,
            incident: printed(|out| self.incident(key).print_keys(KeyForm::NumbersAndTexts, out)),
        }
    }
}
