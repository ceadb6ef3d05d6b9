//! Queries of dead ends, and of the rows that can wake an element instance.

use tidemill_model::Element;
use tidemill_record::value::{DeadEndValue, Value};

use super::{
    ElementRow, ElementState, NumberRow, ProcessMessageSubscriptionRow, Relation, State, SubscriptionState,
};

impl State {
    /// The mark of an element instance that nothing can wake.
    #[inline]
    pub fn dead_end(&self, key: i64) -> Option<DeadEndValue<'_>> {
        if self.dead_ends.is_empty() { None } else { self.dead_ends.row(&key) }
    }

    /// The number of dead ends among the children of an element instance.
    #[inline]
    pub fn dead_end_count(&self, key: i64) -> i64 {
        if self.dead_end_counts.is_empty() {
            return 0;
        }
        self.dead_end_counts.row(&key).map_or(0, |row: NumberRow| row.number)
    }

    /// The number of stuck process instances that an operator can repair or cancel. This excludes banned ones.
    pub fn repairable_stuck_count(&self) -> usize {
        let banned = self.banned.range_from(i64::MIN).filter(|key| self.stuck_instances.contains(key));
        self.stuck_instances.len() - banned.count()
    }

    /// Whether an element instance has a subscription, a timer, a user task or an incident.
    pub fn has_wait_state(&self, key: i64) -> bool {
        let is_open = |bytes| {
            ProcessMessageSubscriptionRow::take(bytes)
                .is_ok_and(|row| row.state != SubscriptionState::Deleting as i32)
        };
        let messages = self.process_subscriptions.range_from((key, 0));
        messages.take_while(|((owner, _), _)| *owner == key).any(|(_, bytes)| is_open(bytes))
            || self.timer_of_from(key, i64::MIN).is_some()
            || self.user_task_of.contains(&key)
            || self.element_incidents.contains(&key)
            || self.signal_owners.first_from((key, i64::MIN)).is_some_and(|(owner, _)| owner == key)
            || self.conditions_of(key).next().is_some()
    }

    /// Whether an element instance is an ad-hoc sub-process in which a client can activate elements.
    pub fn accepts_activations(&self, key: i64, row: &ElementRow, element: &Element) -> bool {
        element.ad_hoc.is_some()
            && row.element_state() == ElementState::Activated
            && row.interrupted_by < 0
            && !self.fulfilled_scopes.contains(&key)
    }

    /// The keys of the handlers that a compensation throw event waits for. They may not be active yet.
    pub fn awaited_handlers(&self, key: i64, row: &ElementRow) -> impl Iterator<Item = i64> {
        let triggered = self.related_compensations(row.process_instance_key, (Relation::Thrower, key), 0);
        triggered.map(|(_, value)| value.compensation_handler_instance_key).filter(|handler| *handler >= 0)
    }

    /// Counts an element instance as changed, because it has lost a wait state that its row does not show.
    pub fn note_lost_wait_state(&mut self, key: i64) {
        let _ = self.element_mut(key);
    }

    /// The element instances that the current entry has changed. Rows that are at hand are included with their keys.
    pub fn changed_element_rows(&self) -> impl Iterator<Item = (i64, Option<&ElementRow>)> {
        self.changed_elements.changed()
    }
}
