//! A workload of messages that never expire, so that each one must be correlated exactly once. They share a few
//! correlation keys, so that messages, subscriptions and start-event locks are always waiting for each other.

use super::{Call, Client, Common, creation};
use crate::history::ClientRequest;
use crate::messages::{Address, FOREVER_MS};
use crate::models::Model;
use crate::oracle::Oracle;
use crate::rng::Rng;

/// Correlation keys per topic.
const KEY_COUNT: usize = 6;

/// A message that a client has tried to publish.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    address: Address,
    id: i64,
}

impl Client {
    /// Publishes a message, repeats the id of an earlier one, or creates an instance that receives messages.
    pub(super) fn use_buffered_messages(
        &mut self,
        common: &mut Common,
        oracle: &Oracle,
        rng: &mut Rng,
    ) -> Option<Call> {
        let mut address =
            Address { topic: self.topic, key: rng.below(KEY_COUNT), model: rng.pick(&Model::RECEIVERS) };
        match rng.weighted(&[5, 2, 3]) {
            0 => {
                // A message does not start a process that is deployed later. Partitions that are added to the topic must
                // get the process before they get messages.
                let has_started = |it: &Sent| it.address.topic == address.topic;
                let topic = oracle.catalog.topics.iter().find(|it| it.first() == address.topic)?;
                let is_deployed = topic.partitions().all(|it| oracle.ledger.correlations.has_start_event(it));
                (is_deployed || common.buffered_messages.iter().any(has_started))
                    .then(|| self.publish_new(common, address))
            }
            1 => {
                let earlier: Vec<Sent> = common
                    .buffered_messages
                    .iter()
                    .filter(|it| it.address.topic == self.topic)
                    .copied()
                    .collect();
                (!earlier.is_empty()).then(|| self.publish_buffered(common, rng.pick(&earlier)))
            }
            _ => {
                address.model = rng.pick(&[Model::Parcel, Model::Notes]);
                Some(self.create_receiver(common, address))
            }
        }
    }

    /// Creates an instance for a message that has none, or the reverse. If a message was lost, its instance waits forever.
    pub(super) fn finish_buffered_messages(
        &mut self,
        common: &mut Common,
        oracle: &Oracle,
        rng: &mut Rng,
    ) -> Option<Call> {
        let correlations = &oracle.ledger.correlations;
        let messages: Vec<Address> = correlations.undelivered().map(|(_, address)| address).collect();
        let receivers: Vec<Address> = correlations.receivers().collect();
        let without_receiver =
            messages.iter().filter(|it| it.model != Model::Ticket && !receivers.contains(it));
        let without_message =
            receivers.iter().filter(|it| it.model == Model::Parcel && !messages.contains(it));
        let unmatched: Vec<Address> = without_receiver.chain(without_message).copied().collect();
        let address = (!unmatched.is_empty()).then(|| rng.pick(&unmatched))?;
        Some(match messages.contains(&address) {
            true => self.create_receiver(common, address),
            false => self.publish_new(common, address),
        })
    }

    fn publish_new(&mut self, common: &mut Common, address: Address) -> Call {
        let sent = Sent { address, id: common.next_operation };
        common.buffered_messages.push(sent);
        self.publish_buffered(common, sent)
    }

    fn publish_buffered(&mut self, common: &mut Common, Sent { address, id }: Sent) -> Call {
        self.topic = address.topic;
        common.publish(address.model.message(), address.correlation_key(), FOREVER_MS, id)
    }

    fn create_receiver(&mut self, common: &mut Common, address: Address) -> Call {
        let operation = common.next_operation;
        common.next_operation += 1;
        self.topic = address.topic;
        let variables = format!("{{\"op\":{operation},\"order\":\"{}\"}}", address.correlation_key());
        (creation(address.model, variables).into(), ClientRequest::Create { operation })
    }
}
