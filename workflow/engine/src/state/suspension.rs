//! Queries of suspended and interrupted process instances.

use tidemill_record::value::DeferralValue;

use super::State;

impl State {
    /// Whether a process instance is suspended.
    #[inline]
    pub fn is_suspended(&self, process_instance_key: i64) -> bool {
        !self.suspended.is_empty() && self.suspended.contains(&process_instance_key)
    }

    /// Whether a resumed process instance still processes the events of its suspension in their order.
    #[inline]
    pub fn is_catching_up(&self, process_instance_key: i64) -> bool {
        !self.deferrals.is_empty()
            && self.deferrals.contains(&(process_instance_key, process_instance_key))
            && !self.is_suspended(process_instance_key)
    }

    /// A deferral of a process instance.
    pub fn deferral(&self, process_instance_key: i64, key: i64) -> Option<DeferralValue<'_>> {
        if self.deferrals.is_empty() { None } else { self.deferrals.row(&(process_instance_key, key)) }
    }

    /// The deferral of a process instance that is released next. Deferrals without a time are released in key order.
    pub fn next_deferral(&self, process_instance_key: i64) -> Option<(i64, DeferralValue<'_>)> {
        let row = |key| self.deferral(process_instance_key, key).map(|value| (key, value));
        // The mark of a resumption has the smallest key.
        let other = self.deferrals.keys().first_from(&(process_instance_key, process_instance_key + 1));
        let other =
            other.filter(|(instance, _)| *instance == process_instance_key).and_then(|(_, key)| row(key));
        other.filter(|(_, value)| value.occurred_at < 0).or_else(|| {
            let (instance, _, _, key) =
                self.deferral_order.first_from((process_instance_key, 0, i64::MIN, 0))?;
            row(key).filter(|_| instance == process_instance_key)
        })
    }

    /// The smallest key of the deferrals of a process instance.
    #[inline]
    pub fn first_deferral(&self, process_instance_key: i64) -> Option<i64> {
        if self.deferrals.is_empty() {
            return None;
        }
        let (instance, key) = self.deferrals.keys().first_from(&(process_instance_key, i64::MIN))?;
        (instance == process_instance_key).then_some(key)
    }

    /// Whether a runtime instruction is terminating a process instance.
    #[inline]
    pub fn is_interrupted(&self, process_instance_key: i64) -> bool {
        !self.interrupted_instances.is_empty() && self.interrupted_instances.contains(&process_instance_key)
    }
}
