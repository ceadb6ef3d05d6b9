//! Queries of compensation subscriptions.

use tidemill_record::value::CompensationSubscriptionValue;

use super::State;

/// The role that an element instance has in a compensation subscription. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The flow scope of the completed activity.
    Scope = 0,
    /// The completed activity.
    Activity = 1,
    /// The throw event that has triggered the subscription.
    Thrower = 2,
    /// The running handler.
    Handler = 3,
}

impl Relation {
    /// All relations.
    pub const ALL: [Self; 4] = [Self::Scope, Self::Activity, Self::Thrower, Self::Handler];

    /// The key of the element instance with this role; -1 for none.
    pub fn key_in(self, subscription: &CompensationSubscriptionValue<'_>) -> i64 {
        match self {
            Self::Scope => subscription.compensable_activity_scope_key,
            Self::Activity => subscription.compensable_activity_instance_key,
            Self::Thrower => subscription.throw_event_instance_key,
            Self::Handler => subscription.compensation_handler_instance_key,
        }
    }
}

impl State {
    /// The subscriptions from the key `from` on in which an element instance has a role, the oldest first.
    pub fn related_compensations(
        &self,
        process_instance_key: i64,
        (relation, key): (Relation, i64),
        from: i64,
    ) -> impl Iterator<Item = (i64, CompensationSubscriptionValue<'_>)> {
        // A subscription is newer than its scope and its activity.
        let from =
            if matches!(relation, Relation::Scope | Relation::Activity) { from.max(key) } else { from };
        let older = self.compensations_from(process_instance_key, from).take_while(|(_, it)| !it.is_indexed);
        let entries = self.compensation_relations.range_from((key, relation as i64, from));
        let indexed = entries
            .take_while(move |entry| (entry.0, entry.1) == (key, relation as i64))
            .map(|(.., key)| (key, self.compensation(key).expect("an indexed subscription exists")));
        older.filter(move |(_, it)| relation.key_in(it) == key).chain(indexed)
    }

    /// The oldest subscription in which an element instance has a role.
    #[inline]
    pub fn related_compensation(
        &self,
        process_instance_key: i64,
        role: (Relation, i64),
    ) -> Option<(i64, CompensationSubscriptionValue<'_>)> {
        if self.compensations.is_empty() {
            None
        } else {
            self.related_compensations(process_instance_key, role, 0).next()
        }
    }

    /// A compensation subscription.
    pub fn compensation(&self, key: i64) -> Option<CompensationSubscriptionValue<'_>> {
        self.compensations.row(&key)
    }

    /// The compensation subscriptions of a process instance, the oldest first.
    pub fn compensations_of(
        &self,
        process_instance_key: i64,
    ) -> impl Iterator<Item = (i64, CompensationSubscriptionValue<'_>)> {
        self.compensations_from(process_instance_key, i64::MIN)
    }

    /// The compensation subscriptions of a process instance from the key `from` on.
    pub fn compensations_from(
        &self,
        process_instance_key: i64,
        from: i64,
    ) -> impl Iterator<Item = (i64, CompensationSubscriptionValue<'_>)> {
        let entries = self.compensations_of.range_from((process_instance_key, from));
        let keys = entries.take_while(move |(of, _)| *of == process_instance_key).map(|(_, key)| key);
        keys.map(|key| (key, self.compensation(key).expect("an indexed subscription exists")))
    }
}
