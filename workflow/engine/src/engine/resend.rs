//! Resending of unanswered commands to other partitions. The commands are stored in tables, their send time is not. A
//! command may be sent twice, because the receiver ignores duplicates.

use tidemill_record::value::{
    BatchOperationCreationValue, BatchOperationLifecycleValue, BusinessIdValue, ClockValue,
    ClusterVariableValue, CommandDistributionValue, DeploymentValue, GrowthValue, HistoryDeletionValue,
    JobPermitValue, JobPolicyValue, ResourceDeletionValue, SignalValue, Value,
};
use tidemill_record::{
    Intent, MessageSubscriptionIntent, ProcessMessageSubscriptionIntent, ValueType, partition_of_key,
};

use super::Engine;
use crate::applier::Pending;
use crate::behavior::{messages, partitions, subscriptions};
use crate::effects::{Effects, SendFrame};
use crate::inbox;
use crate::limits::{
    DUE_IN_SWEEP_MAX, PERMIT_RESEND_INTERVAL_MS, RESEND_INTERVAL_GROWING_MS, RESEND_INTERVAL_MS,
    RESEND_INTERVAL_MS_MIN,
};
use crate::state::{Counter, MessageSubscriptionRow, ProcessMessageSubscriptionRow};

/// The schedule of a leader's resending. All times are epoch ms.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resending {
    /// When the next round is due; `i64::MAX` if all commands are answered.
    next_ms: i64,
    /// Where the current round continues in the index of pending subscriptions.
    cursor: (i64, i64, u128, u8),
    /// The distribution and the partition at which the next round starts.
    next_distribution: (i64, i64),
    /// The sum of the terms in the topic.
    term_sum: u64,
    term_changed_ms: i64,
    /// When an entry may last have sent a subscription command.
    last_sent_ms: i64,
    /// When messages about permits were last sent again.
    pub permits_ms: i64,
}

impl Resending {
    pub const NEW: Self = Self {
        next_ms: i64::MAX,
        cursor: FIRST,
        next_distribution: (0, 0),
        term_sum: 0,
        term_changed_ms: i64::MIN,
        last_sent_ms: 0,
        permits_ms: 0,
    };
}

impl Engine {
    pub(super) fn has_unanswered(&self) -> bool {
        !self.state.pending_subscriptions.is_empty() || !self.state.pending_distributions.is_empty()
    }

    /// When unanswered commands have to be checked next.
    pub(super) fn next_resend_ms(&self) -> Option<i64> {
        self.has_unanswered().then_some(self.resending.next_ms)
    }

    /// Schedules or cancels resending after an entry.
    pub(super) fn plan_resend(&mut self, timestamp: i64, has_records: bool) {
        if has_records && !self.state.pending_subscriptions.is_empty() {
            self.resending.last_sent_ms = timestamp;
        }
        if !self.has_unanswered() {
            self.resending.next_ms = i64::MAX;
            if !self.backlog.parked.is_empty() {
                self.backlog.parked.clear();
            }
        } else {
            self.resending.next_ms =
                self.resending.next_ms.min(timestamp.saturating_add(self.resend_interval_ms()));
        }
    }

    /// Reports the sum of the terms of the topic's partitions. If it has changed, commands may have been lost.
    pub fn note_terms(&mut self, sum: u64, now_ms: i64) {
        if sum != self.resending.term_sum {
            (self.resending.term_sum, self.resending.term_changed_ms) = (sum, now_ms);
            self.resending.next_ms = if self.has_unanswered() { now_ms } else { i64::MAX };
        }
    }

    fn resend_interval_ms(&self) -> i64 {
        let longest_ms =
            if self.state.is_growing() { RESEND_INTERVAL_GROWING_MS } else { RESEND_INTERVAL_MS };
        (self.wall_clock_ms.saturating_sub(self.resending.term_changed_ms) / 2)
            .clamp(RESEND_INTERVAL_MS_MIN, longest_ms)
    }

    /// Whether an unanswered command will lead to a record. A suspended instance answers no message until it is resumed.
    pub(super) fn expects_answer(&self, now_ms: i64) -> bool {
        let is_deferred = |element, name| {
            let row =
                self.state.process_subscriptions.row::<ProcessMessageSubscriptionRow<'_>>(&(element, name));
            row.and_then(|row| inbox::message_for(&self.state, row.decoded().process_instance_key, row.key))
                .is_some()
        };
        let mut pending = self.state.pending_subscriptions.range_from(FIRST);
        !self.state.pending_distributions.is_empty()
            || pending.any(|(_, element, name, kind)| match kind == Pending::Correlating as u8 {
                true => now_ms < self.resending.last_sent_ms.saturating_add(RESEND_INTERVAL_GROWING_MS),
                false => kind == Pending::Closing as u8 || !is_deferred(element, name),
            })
    }

    /// Sends a limited number of unanswered commands again, the oldest first.
    pub(super) fn resend(&mut self, now_ms: i64, effects: &mut Effects) {
        if !self.has_unanswered() || now_ms < self.resending.next_ms {
            return;
        }
        let before = now_ms.saturating_sub(self.resend_interval_ms());
        let mut at = self.resending.cursor;
        for _ in 0..DUE_IN_SWEEP_MAX {
            // A command with a later time was sent under the controlled clock, or before the clock was set back.
            let pending = &self.state.pending_subscriptions;
            let in_future = || {
                pending.first_from(at.max((now_ms.saturating_add(self.resend_interval_ms()), i64::MIN, 0, 0)))
            };
            let next = pending.first_from(at).filter(|(sent_ms, ..)| *sent_ms <= before).or_else(in_future);
            let Some((sent_ms, instance, name, kind)) = next else {
                self.resend_distributions(now_ms, effects);
                let until_ms = std::mem::replace(&mut self.transit.round_until_ms, i64::MAX);
                self.transit.checked_until_ms = until_ms.min(now_ms.saturating_sub(RESEND_INTERVAL_MS));
                self.backlog.parked.retain(|key| {
                    key.0 >= self.transit.checked_until_ms && self.state.pending_subscriptions.contains(key)
                });
                (self.resending.cursor, self.resending.next_ms) =
                    (FIRST, now_ms.saturating_add(self.resend_interval_ms()));
                return;
            };
            if self.resend_subscription((instance, name), kind, now_ms, effects) {
                self.transit.round_until_ms = self.transit.round_until_ms.min(sent_ms);
            }
            at = (sent_ms, instance, name, kind + 1);
        }
        self.resending.cursor = at;
    }

    /// Returns whether it has sent the creation of a subscription.
    fn resend_subscription(
        &mut self,
        key: (i64, u128),
        kind: u8,
        now_ms: i64,
        effects: &mut Effects,
    ) -> bool {
        let own = i32::from(self.config.partition_id);
        if kind == Pending::Correlating as u8 {
            let Some(row) = self.state.message_subscriptions.row::<MessageSubscriptionRow<'_>>(&key) else {
                return false;
            };
            let subscription = row.decoded();
            let partition = partition_of_key(subscription.process_instance_key) as i32;
            let intent = ProcessMessageSubscriptionIntent::Correlate.into();
            let key = self.counters.map_or_else(|| self.state.counter(Counter::Key), |counters| counters.key);
            let progress = Some((key, self.next_position()));
            let command = messages::correlate_command(&subscription, own, progress);
            send(effects, partition, (-1, ValueType::ProcessMessageSubscription, intent), now_ms, &command);
            return false;
        }
        let row = self.state.process_subscriptions.row::<ProcessMessageSubscriptionRow<'_>>(&key);
        let Some((key, value)) = row.map(|row| (row.key, row.decoded())) else { return false };
        let (intent, command) = if kind == Pending::Opening as u8 {
            if inbox::message_for(&self.state, value.process_instance_key, key).is_some() {
                // The response was a message, which is deferred.
                return false;
            }
            (MessageSubscriptionIntent::Create, subscriptions::create_command(&value))
        } else {
            (MessageSubscriptionIntent::Delete, subscriptions::delete_command(&value, value.message_key))
        };
        let what = (-1, ValueType::MessageSubscription, intent.into());
        let (partition, command) = subscriptions::addressed(&self.state, &self.config, &value, &command);
        send(effects, partition, what, now_ms, &command);
        kind == Pending::Opening as u8
    }

    /// Each round continues after the previous one, so that partitions that do not respond cannot starve the others.
    fn resend_distributions(&mut self, now_ms: i64, effects: &mut Effects) {
        let (all, start) = (&self.state.pending_distributions, self.resending.next_distribution);
        let mut pending =
            all.range_from(start).chain(all.range_from((0, 0)).take_while(|entry| *entry < start));
        for (key, partition) in pending.by_ref().take(DUE_IN_SWEEP_MAX) {
            self.resend_distribution(key, partition, now_ms, effects);
        }
        self.resending.next_distribution = pending.next().unwrap_or_default();
    }

    /// The unacknowledged messages about permits: when each is sent again, its key and its receiver. Jobs wait for them, so they
    /// have a shorter interval than other commands.
    fn unacknowledged_permits(&self) -> impl Iterator<Item = (i64, i64, i64)> {
        let links = self
            .state
            .permit_links
            .keys()
            .iter()
            .map(|partition| (partition, self.state.permit_link(partition)));
        let pending = links.filter(|(partition, link)| {
            self.state.pending_distributions.contains(&(link.sent_key, *partition))
        });
        pending.map(|(partition, link)| {
            (
                link.sent_at.max(self.resending.permits_ms).saturating_add(PERMIT_RESEND_INTERVAL_MS),
                link.sent_key,
                partition,
            )
        })
    }

    /// When a message about permits has to be sent again.
    pub(super) fn next_permit_resend_ms(&self) -> Option<i64> {
        if self.state.pending_distributions.is_empty() {
            return None;
        }
        self.unacknowledged_permits().map(|(at_ms, ..)| at_ms).min()
    }

    /// Sends the overdue messages about permits again, together with those that soon would be.
    pub(super) fn resend_permits(&mut self, now_ms: i64, effects: &mut Effects) {
        if self.next_permit_resend_ms().is_some_and(|at_ms| at_ms <= now_ms) {
            let overdue = self
                .unacknowledged_permits()
                .filter(|(at_ms, ..)| *at_ms <= now_ms + PERMIT_RESEND_INTERVAL_MS / 2);
            overdue.for_each(|(_, key, partition)| self.resend_distribution(key, partition, now_ms, effects));
            self.resending.permits_ms = now_ms;
        }
    }

    fn resend_distribution(&self, key: i64, partition: i64, now_ms: i64, effects: &mut Effects) {
        let row: CommandDistributionValue<'_> =
            self.state.distributions.row(&key).expect("a pending distribution has its command");
        let (to, command) = (partition as i32, row.command_value);
        let intent = u8::try_from(row.intent).map(Intent).expect("rows contain valid values");
        let what = (key, row.value_type, intent);
        match row.value_type {
            ValueType::Deployment => resend_as::<DeploymentValue<'_>>(effects, to, what, now_ms, command),
            ValueType::ResourceDeletion => {
                resend_as::<ResourceDeletionValue<'_>>(effects, to, what, now_ms, command);
            }
            ValueType::ClusterVariable => {
                resend_as::<ClusterVariableValue<'_>>(effects, to, what, now_ms, command)
            }
            ValueType::ProcessInstanceBusinessId => {
                resend_as::<BusinessIdValue<'_>>(effects, to, what, now_ms, command)
            }
            ValueType::GlobalListenerBatch => {
                resend_as::<tidemill_record::value::GlobalListenerBatchValue<'_>>(
                    effects, to, what, now_ms, command,
                );
            }
            ValueType::TopicGrowth => resend_as::<GrowthValue<'_>>(effects, to, what, now_ms, command),
            ValueType::JobPolicy => resend_as::<JobPolicyValue<'_>>(effects, to, what, now_ms, command),
            ValueType::JobPermit => resend_as::<JobPermitValue<'_>>(effects, to, what, now_ms, command),
            ValueType::Signal => resend_as::<SignalValue<'_>>(effects, to, what, now_ms, command),
            ValueType::HistoryDeletion => {
                resend_as::<HistoryDeletionValue<'_>>(effects, to, what, now_ms, command)
            }
            ValueType::Clock => resend_as::<ClockValue<'_>>(effects, to, what, now_ms, command),
            ValueType::BatchOperationCreation => {
                resend_as::<BatchOperationCreationValue<'_>>(effects, to, what, now_ms, command);
            }
            ValueType::BatchOperationLifecycleManagement => {
                resend_as::<BatchOperationLifecycleValue<'_>>(effects, to, what, now_ms, command);
            }
            other => panic!("{other:?} is never distributed"),
        }
    }
}

fn resend_as<'a, V: Value<'a>>(
    effects: &mut Effects,
    partition_id: i32,
    what: (i64, ValueType, Intent),
    now_ms: i64,
    command: &'a [u8],
) {
    if let Ok(value) = V::take(command) {
        send(effects, partition_id, what, now_ms, &value);
    }
}

/// Where a round of resending begins.
const FIRST: (i64, i64, u128, u8) = (i64::MIN, i64::MIN, 0, 0);

fn send<'a>(
    effects: &mut Effects,
    partition_id: i32,
    (key, value_type, intent): (i64, ValueType, Intent),
    now_ms: i64,
    value: &impl Value<'a>,
) {
    let mut record = Vec::new();
    partitions::put_command(&mut record, key, value_type, intent, now_ms, value);
    effects.send(&SendFrame { partition_id, record: &record });
}
