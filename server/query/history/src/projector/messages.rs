//! Message subscriptions and their correlations.

use tidemill_record::value::{MessageStartEventSubscriptionValue, ProcessMessageSubscriptionValue, Value};
use tidemill_record::{
    MessageStartEventSubscriptionIntent as StartIntent, ProcessMessageSubscriptionIntent as Intent,
    RecordView,
};

use super::{Projected, Projector};
use crate::draft::Stored;
use crate::row::Row;
use crate::tables::{Correlation, Subscription, subscription_kind, subscription_state};

impl Projector {
    pub(super) fn message_subscription(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let state = match Intent::from_intent(header.intent) {
            Some(Intent::Creating | Intent::Created) => subscription_state::CREATED,
            Some(Intent::Correlated) => subscription_state::CORRELATED,
            Some(Intent::Deleting | Intent::Deleted) => subscription_state::DELETED,
            Some(Intent::Migrated) => subscription_state::MIGRATED,
            _ => return Ok(()),
        };
        let value = ProcessMessageSubscriptionValue::take(record.body)?;
        let instance = value.process_instance_key;
        let Some(owner) = self.draft.running(instance, stored)? else { return Ok(()) };
        if matches!(Intent::from_intent(header.intent), Some(Intent::Creating | Intent::Correlated)) {
            owner.bytes +=
                (Subscription::own_bytes() + value.message_name.len() + value.correlation_key.len()) as i64;
        }
        let definition = owner.definition;
        if state == subscription_state::CORRELATED {
            let key = self.key_of(header, 0);
            self.draft.correlations.put(Correlation {
                key,
                instance,
                definition,
                element: value.element_instance_key,
                element_id: value.element_id.into(),
                subscription: header.key,
                message: value.message_key,
                message_name: value.message_name.into(),
                correlation_key: value.correlation_key.into(),
                correlated: header.timestamp,
            });
        }
        let is_repeating = state == subscription_state::CORRELATED && !value.interrupting;
        let kind = if is_repeating { subscription_kind::REPEATING } else { subscription_kind::IN_INSTANCE };
        if let Some(subscription) = self.draft.subscriptions.get(header.key, instance, stored)? {
            subscription.kind = kind;
            // A subscription that has received a message keeps that state when it is closed.
            if subscription.state != subscription_state::CORRELATED || state != subscription_state::DELETED {
                subscription.state = state;
            }
            (subscription.updated, subscription.definition) = (header.timestamp, definition);
            subscription.element_id = value.element_id.into();
            return Ok(());
        }
        self.draft.subscriptions.put(Subscription {
            key: header.key,
            instance,
            definition,
            element: value.element_instance_key,
            element_id: value.element_id.into(),
            state,
            kind,
            updated: header.timestamp,
            message_name: value.message_name.into(),
            correlation_key: value.correlation_key.into(),
        });
        Ok(())
    }

    /// The start of instances by a message; it lives as long as its definition is the latest one.
    pub(super) fn start_subscription(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let value = MessageStartEventSubscriptionValue::take(record.body)?;
        let row = |state| Subscription {
            key: header.key,
            instance: 0,
            definition: value.process_definition_key,
            element: 0,
            element_id: value.start_event_id.into(),
            state,
            kind: subscription_kind::START_EVENT,
            updated: header.timestamp,
            message_name: value.message_name.into(),
            correlation_key: value.correlation_key.into(),
        };
        match StartIntent::from_intent(header.intent) {
            Some(StartIntent::Correlated) => {
                let (instance, definition) = (value.process_instance_key, value.process_definition_key);
                self.ensure_instance(instance, definition, stored)?;
                self.draft.correlations.put(Correlation {
                    key: self.key_of(header, 0),
                    instance,
                    definition,
                    element: 0,
                    element_id: value.start_event_id.into(),
                    subscription: header.key,
                    message: value.message_key,
                    message_name: value.message_name.into(),
                    correlation_key: value.correlation_key.into(),
                    correlated: header.timestamp,
                });
            }
            // Every partition has the subscription. Only the one that received the deployment lists it.
            _ if !self.is_own(value.process_definition_key) => {}
            Some(StartIntent::Created) => self.draft.subscriptions.put(row(subscription_state::CREATED)),
            Some(StartIntent::Deleted) => self.draft.subscriptions.put(row(subscription_state::DELETED)),
            None => {}
        }
        Ok(())
    }
}
