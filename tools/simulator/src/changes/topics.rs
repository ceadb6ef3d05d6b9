//! Operations that create, extend and delete topics.

use std::ops::Range;

use tidemill_cluster::{ChangeRequest, Topic};
use tidemill_dispatch::commands::{CreateTopic, DeleteTopic, ExtendTopic};
use tidemill_record::TopicStage;

use super::expected::ExpectedTopic;
use super::operator::Operator;
use crate::messages::FOREVER_MS;
use crate::swarm::{MS_NS, SECOND_NS};

/// Enough messages that a handover needs several chunks.
const BACKLOG_COUNT: i64 = 800;

/// Creates a random topic.
pub fn create(operator: &mut Operator<'_>) -> Result<(), String> {
    let partition_count = operator.world.rng.pick(&[1, 2]);
    let factor = operator.world.rng.pick(&[1, 2, 3, 3, 3, 3]).min(operator.expected.brokers.len() as u32);
    create_with(operator, partition_count, factor)
}

/// Creates a topic, with the name of a deleted one if there is any.
pub fn create_with(operator: &mut Operator<'_>, partition_count: u32, factor: u32) -> Result<(), String> {
    let mut names = (1..u32::MAX).map(|number| format!("topic-{number}"));
    let name = names.find(|name| !operator.expected.topics.contains_key(name)).expect("there are few topics");
    let topic = Topic { name: name.clone(), ..Topic::default_one(partition_count, factor) };
    operator.send_until(
        |_| Ok(CreateTopic(topic.clone()).into()),
        |world| world.oracle.catalog.topic(&name).is_some(),
    )?;
    operator.expected.topics.insert(name, ExpectedTopic { partition_count, factor });
    Ok(())
}

/// Adds partitions to a topic that usually has messages to hand over.
pub fn add_partitions(operator: &mut Operator<'_>) -> Result<(), String> {
    let topic = choose(operator, 0);
    if operator.world.rng.permille(850) {
        let is_in_use = |it: &mut Operator<'_>| {
            let receivers = it.world.oracle.ledger.correlations.receivers();
            receivers.filter(|address| address.topic == topic.first()).count() >= 3
        };
        let end_ns = operator.world.now_ns + 5 * SECOND_NS;
        operator.wait_until("subscriptions", |it| is_in_use(it) || it.world.now_ns >= end_ns)?;
    }
    if operator.world.rng.permille(920) {
        return extend(operator, &topic.name);
    }
    // A message that is lost in the handover would be accepted a second time.
    let first = operator.world.common.next_operation;
    operator.world.common.next_operation += BACKLOG_COUNT;
    publish_backlog(operator, &topic.name, first..first + BACKLOG_COUNT)?;
    extend(operator, &topic.name)?;
    operator.wait_for_completion()?;
    publish_backlog(operator, &topic.name, first..first + BACKLOG_COUNT)
}

/// Deletes a topic, sometimes while it grows or its replicas move.
pub fn delete(operator: &mut Operator<'_>) -> Result<(), String> {
    // A delayed repetition of the request that created the topic would create it again.
    operator.wait_for_completion()?;
    let topic = choose(operator, 1);
    match operator.world.rng.below(3) {
        0 => extend(operator, &topic.name)?,
        1 => {
            let replication_factor =
                Some(1 + operator.world.rng.below(operator.expected.brokers.len()) as u32);
            let topic = Some(topic.name.clone());
            operator.change(&ChangeRequest { replication_factor, topic, ..ChangeRequest::default() })?;
        }
        _ => {}
    }
    let pause_ns = operator.world.rng.around(SECOND_NS / 2);
    operator.run_for(pause_ns)?;
    operator.send_until(
        |_| Ok(DeleteTopic(topic.clone()).into()),
        |world| world.oracle.catalog.topic(&topic.name).is_none(),
    )?;
    operator.expected.topics.remove(&topic.name);
    // Until then, a gateway may take the name of the next topic for this one.
    operator.wait_for_completion()
}

/// A random topic other than the first `skipped` ones.
pub fn choose(operator: &mut Operator<'_>, skipped: usize) -> Topic {
    let topics = &operator.world.oracle.catalog.topics[skipped..];
    topics[operator.world.rng.below(topics.len())].clone()
}

/// Does what `tidemill cluster change --partitions` does.
fn extend(operator: &mut Operator<'_>, name: &str) -> Result<(), String> {
    let count = operator.world.rng.pick(&[1, 1, 2]);
    extend_by(operator, name, count)
}

/// Adds this many partitions.
pub fn extend_by(operator: &mut Operator<'_>, name: &str, count: u32) -> Result<(), String> {
    let expected = operator.expected.topics.get_mut(name).expect("the topic was requested");
    expected.partition_count += count;
    let partition_count = expected.partition_count;
    let request = ChangeRequest {
        topic: Some(name.to_owned()),
        partitions: Some(partition_count),
        ..ChangeRequest::default()
    };
    operator.send_until(
        |view| {
            let added = view
                .plan_growth(&view.catalog().placement(), &request)
                .map_err(|error| error.to_string())?
                .ok_or("nothing is planned")?;
            let default_factor = view.map().distribution().replication_factor();
            Ok(ExtendTopic { name: added.name, tenant: added.tenant, partition_count, default_factor }.into())
        },
        |world| {
            let topic = world.oracle.catalog.topic(name);
            topic.is_some_and(|it| {
                it.ranges(TopicStage::Creating).flatten().count() == partition_count as usize
            })
        },
    )
}

/// Publishes messages that no process receives. Their outcomes are checked in the committed logs.
fn publish_backlog(operator: &mut Operator<'_>, topic: &str, ids: Range<i64>) -> Result<(), String> {
    for id in ids {
        let world = &mut *operator.world;
        let (call, _) = world.common.publish("backlog", id.to_string(), FOREVER_MS, id);
        if let Some(process) = &mut world.hosts[world.rng.pick(&operator.expected.brokers).index()].process {
            process.gateway_ns = world.now_ns;
            let _ = process.gateway.start_call_in(Some(topic.to_owned()), call, process.monotonic_ns());
        }
        if id % 50 == 0 {
            operator.run_for(20 * MS_NS)?;
        }
    }
    Ok(())
}
