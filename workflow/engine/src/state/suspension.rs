//! Queries of suspended and interrupted process instances.

use tidemill_record::value::DeferralValue;

use super::{NumberRow, State};

impl State {
    /// The key of the deferral that ends the catch-up of a call hierarchy. It is stored with the root process instance.
    pub const SHARED_MARK: i64 = 0;

    /// Whether a process instance is suspended.
    #[inline]
    pub fn is_suspended(&self, process_instance_key: i64) -> bool {
        !self.suspended.is_empty() && self.suspended.contains(&process_instance_key)
    }

    /// Whether a process instance processes past events in their order.
    #[inline]
    pub fn is_catching_up(&self, key: i64) -> bool {
        !self.deferrals.is_empty()
            && (self.deferrals.contains(&(key, key)) || self.shared_mark(key).is_some())
            && !self.is_suspended(key)
    }

    /// The mark of the call hierarchy that contains a process instance, if it catches up.
    pub fn shared_mark(&self, process_instance_key: i64) -> Option<DeferralValue<'_>> {
        if self.deferral_heads.is_empty() {
            return None;
        }
        self.deferral(self.outermost_instance(process_instance_key), Self::SHARED_MARK)
    }

    /// The outermost active caller of a process instance, or the instance itself.
    pub fn outermost_instance(&self, key: i64) -> i64 {
        self.callers(key).take_while(|caller| self.has_element(*caller)).last().unwrap_or(key)
    }

    /// The next deferral for a RELEASE command with this key, which names a call hierarchy or a separately ordered instance.
    pub fn next_to_release(&self, key: i64) -> Option<(i64, DeferralValue<'_>)> {
        let own = self.next_deferral(key).filter(|(_, value)| value.root_key < 0 && !self.is_suspended(key));
        own.or_else(|| {
            let head =
                self.deferral_heads.keys().first_from(&(key, 0, i64::MIN, 0)).filter(|head| head.0 == key)?;
            let NumberRow { number: instance } = self.deferral_heads.row(&head)?;
            let next = self.deferral(instance, head.3).expect("an indexed deferral exists");
            self.overtaken_deferral(&next).or(Some((head.3, next)))
        })
    }

    /// The earliest deferral of a caller whose time a called instance has passed during that caller's suspension. It precedes
    /// the events that the called instance has reached since, however old they are.
    fn overtaken_deferral(&self, next: &DeferralValue<'_>) -> Option<(i64, DeferralValue<'_>)> {
        let reached_at = self.deferral(next.root_key, Self::SHARED_MARK)?.reached_at;
        if next.rank < 0 || reached_at <= next.occurred_at || next.was_suspended {
            return None;
        }
        let callers = self.callers(next.process_instance_key).filter(|caller| !self.is_suspended(*caller));
        let deferrals = callers.filter_map(|caller| self.next_deferral(caller));
        deferrals
            .filter(|(_, it)| it.was_suspended && it.occurred_at < reached_at)
            .min_by_key(|(_, it)| it.occurred_at)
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
