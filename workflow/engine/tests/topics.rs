//! The catalog of topics: partitions are assigned in order. Repeated commands change nothing.

use crate::common::harness::{Cause, Harness, TestCommand};
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;
use tidemill_record::frame::encoded;
use tidemill_record::value::TopicValue;
use tidemill_record::{RejectionType, TopicIntent, ValueType};

struct Catalog {
    harness: Harness,
    request_id: i64,
}

impl Catalog {
    fn new(config: EngineConfig) -> Self {
        Self { harness: Harness::with(config), request_id: 0 }
    }

    /// Creates a topic. Returns its first partition, or the type and reason of the rejection.
    fn create(&mut self, value: &TopicValue<'_>) -> Result<i32, (RejectionType, String)> {
        self.request_id += 1;
        self.harness.run(Cause::Command(TestCommand {
            value_type: ValueType::Topic,
            intent: TopicIntent::Create.into(),
            key: -1,
            request_id: self.request_id,
            value: encoded(value),
        }));
        self.harness.drain();
        let answer = self.harness.answers.last().expect("an answer");
        assert_eq!(answer.request_id, self.request_id);
        if answer.rejection_type != RejectionType::NullVal {
            return Err((answer.rejection_type, answer.reason.clone()));
        }
        let value = answer.value.clone();
        Ok(<TopicValue<'_> as tidemill_record::value::Value>::take(&value).unwrap().first_partition)
    }
}

fn topic(name: &str, partition_count: i32) -> TopicValue<'_> {
    TopicValue { name, partition_count, replication_factor: 1, ..TopicValue::default() }
}

#[test]
fn partitions_are_assigned_in_order() {
    let mut catalog = Catalog::new(EngineConfig::new(PartitionId::FIRST, 2));
    assert_eq!(catalog.create(&topic("a", 3)), Ok(3));
    assert_eq!(catalog.create(&topic("b", 1)), Ok(6));
    assert_eq!(catalog.create(&topic("a", 3)), Ok(3), "the same again changes nothing");
    assert_eq!(catalog.harness.keys_of("TOPIC", "CREATED").len(), 2);
    let (kind, reason) = catalog.create(&topic("a", 2)).unwrap_err();
    assert_eq!(kind, RejectionType::AlreadyExists);
    assert_eq!(
        reason,
        "Expected to create topic 'a', but it is there with 3 partition(s) and replication factor 1"
    );
    let (_, reason) = catalog.create(&topic("c", 4090)).unwrap_err();
    assert!(reason.ends_with("with 4090 partitions, but only 4089 of 4095 are left"), "{reason}");
    assert_eq!(catalog.create(&topic("c", 4089)), Ok(7));
    assert!(catalog.create(&topic("d", 1)).unwrap_err().1.contains("only 0 of 4095"));
    catalog.harness.check_replay();
}

#[test]
fn invalid_topics_are_rejected() {
    let mut catalog = Catalog::new(EngineConfig::single());
    let long = "x".repeat(65);
    let mut check = |value: TopicValue<'_>, expected: &str| {
        let (_, reason) = catalog.create(&value).unwrap_err();
        assert!(reason.contains(expected), "{}: {reason}", value.name);
    };
    for name in ["", "-a", "a b", "a/b", "\u{e4}", &long] {
        check(topic(name, 1), "Expected a topic's name to be at most 64 letters");
    }
    check(topic("default", 1), "'default' is always there");
    check(topic("a", 0), "1 to 4095 partitions, not 0");
    check(topic("a", -5), "not -5");
    check(TopicValue { replication_factor: 0, ..topic("a", 1) }, "at least one copy");
    check(TopicValue { tenant_id: "<default>", ..topic("a", 1) }, "Expected a tenant's id");
    assert!(catalog.harness.keys_of("TOPIC", "CREATED").is_empty());
    let bound = TopicValue { tenant_id: "acme", ..topic("a", 1) };
    assert_eq!((catalog.create(&bound), catalog.create(&bound)), (Ok(2), Ok(2)));
    let (_, reason) = catalog.create(&TopicValue { name: "b", ..bound }).unwrap_err();
    assert_eq!(reason, "Expected to bind tenant 'acme', but its topic is 'a'");
    let mut other = Catalog::new(EngineConfig::new(PartitionId::of(2), 2));
    assert!(other.create(&topic("a", 1)).unwrap_err().1.contains("on partition 1"));
}
