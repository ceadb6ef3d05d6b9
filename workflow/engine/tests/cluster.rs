//! The catalog of brokers, moved partitions and metadata entries.

use crate::common::harness::{Cause, Harness, TestCommand};
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;
use tidemill_record::frame::encoded;
use tidemill_record::limits::METADATA_ENTRY_BYTES_MAX;
use tidemill_record::value::{ClusterValue, MetadataValue, TopicValue, Value};
use tidemill_record::{ClusterIntent, MetadataIntent, RejectionType, TopicIntent, ValueType};

struct Catalog {
    harness: Harness,
    request_id: i64,
}

/// Number of the change, partition, brokers, former brokers, first partition.
type Row = (i64, i32, String, String, i32);

impl Catalog {
    fn new(config: EngineConfig) -> Self {
        Self { harness: Harness::with(config), request_id: 0 }
    }

    fn run(&mut self, value_type: ValueType, intent: tidemill_record::Intent, value: Vec<u8>) {
        self.request_id += 1;
        let request_id = self.request_id;
        self.harness.run(Cause::Command(TestCommand { value_type, intent, key: -1, request_id, value }));
        self.harness.drain();
    }

    fn send(
        &mut self,
        intent: ClusterIntent,
        value: ClusterValue<'_>,
    ) -> Result<Row, (RejectionType, String)> {
        self.run(ValueType::Cluster, intent.into(), encoded(&value));
        let answer = self.harness.answers.last().expect("an answer");
        assert_eq!(answer.request_id, self.request_id);
        if answer.rejection_type != RejectionType::NullVal {
            return Err((answer.rejection_type, answer.reason.clone()));
        }
        let row = ClusterValue::take(&answer.value).expect("a change");
        Ok((row.change, row.partition, row.brokers.to_owned(), row.former.to_owned(), row.first_partition))
    }

    fn change(&mut self, change: i64, brokers: &str) -> Result<Row, (RejectionType, String)> {
        self.send(ClusterIntent::Change, ClusterValue { change, brokers, ..ClusterValue::default() })
    }

    fn move_partition(
        &mut self,
        (change, partition): (i64, i32),
        brokers: &str,
        former: &str,
    ) -> Result<Row, (RejectionType, String)> {
        self.send(
            ClusterIntent::Move,
            ClusterValue { change, partition, brokers, former, ..ClusterValue::default() },
        )
    }

    /// Returns the entry's revision and content afterward.
    fn put(&mut self, name: &str, revision: i64, content: &str) -> Option<(i64, String)> {
        self.run(
            ValueType::Metadata,
            MetadataIntent::Put.into(),
            encoded(&MetadataValue { name, revision, content }),
        );
        self.harness.engine.state().metadata_entry(name).map(|it| (it.revision, it.content.to_owned()))
    }

    fn arrive(&mut self, change: i64, partition: i32) -> Result<Row, (RejectionType, String)> {
        self.send(ClusterIntent::Arrive, ClusterValue { change, partition, ..ClusterValue::default() })
    }
}

fn row(
    change: i64,
    partition: i32,
    brokers: &str,
    former: &str,
    first: i32,
) -> Result<Row, (RejectionType, String)> {
    Ok((change, partition, brokers.to_owned(), former.to_owned(), first))
}

#[test]
fn changes_of_brokers_and_placements_are_numbered() {
    let mut catalog = Catalog::new(EngineConfig::new(PartitionId::FIRST, 3));
    assert_eq!(catalog.change(0, "0,1,2,3"), row(1, 0, "0,1,2,3", "", 4));
    assert_eq!(catalog.move_partition((1, 2), "1,2,3", "1,2,0"), row(2, 2, "1,2,3", "0", 0));
    // The partition is moved again before it has arrived. All brokers that may have it are former ones.
    assert_eq!(catalog.move_partition((2, 2), "2,4,0", "1,2,3"), row(3, 2, "2,4,0", "1,3", 0));
    assert_eq!(catalog.arrive(3, 2), row(4, 2, "2,4,0", "", 0));
    let topic = TopicValue { name: "a", partition_count: 4, replication_factor: 1, ..TopicValue::default() };
    catalog.run(ValueType::Topic, TopicIntent::Create.into(), encoded(&topic));
    assert_eq!(catalog.change(4, "0,2,4"), row(5, 0, "0,2,4", "", 8), "topics of before were founded before");
    catalog.harness.check_replay();
}

#[test]
fn invalid_and_outdated_changes_are_rejected() {
    let mut catalog = Catalog::new(EngineConfig::new(PartitionId::FIRST, 3));
    let check_rejected = |answer: Result<Row, (RejectionType, String)>, expected: &str| {
        let (_, reason) = answer.expect_err("refused");
        assert!(reason.contains(expected), "{reason}");
    };
    for list in ["", "1,0", "0,0", "a", "0,,1", "0,1024", "-1"] {
        check_rejected(catalog.change(0, list), "Expected a cluster to have brokers");
    }
    check_rejected(catalog.change(1, "0,1"), "from change 1 of the cluster, but the last one is 0");
    assert_eq!(catalog.change(0, "0,1"), row(1, 0, "0,1", "", 4));
    check_rejected(catalog.change(1, "0,1"), "already");
    for (partition, brokers) in
        [(0, "1"), (4096, "1"), (1, ""), (1, "0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16")]
    {
        check_rejected(catalog.move_partition((1, partition), brokers, ""), "to live on 1 to 16 brokers");
    }
    check_rejected(catalog.move_partition((1, 1), "x", ""), "Expected lists of brokers");
    check_rejected(catalog.move_partition((0, 1), "0", ""), "from change 0");
    check_rejected(catalog.arrive(1, 1), "but it does not");
    assert_eq!(catalog.move_partition((1, 1), "1", "0"), row(2, 1, "1", "0", 0));
    check_rejected(catalog.arrive(1, 1), "but it does not");
    assert_eq!(catalog.arrive(2, 1), row(3, 1, "1", "", 0));
    check_rejected(catalog.arrive(3, 1), "but it does not");
    let mut other = Catalog::new(EngineConfig::new(PartitionId::of(2), 3));
    check_rejected(other.change(0, "0,1"), "on partition 1, which keeps the catalog");
    catalog.harness.check_replay();
}

#[test]
fn a_move_that_only_adds_replicas_is_incomplete_until_they_have_arrived() {
    let mut catalog = Catalog::new(EngineConfig::new(PartitionId::FIRST, 3));
    let layout = |change, zones, factors| ClusterValue {
        change,
        brokers: "0,1,2",
        zones,
        factors,
        ..ClusterValue::default()
    };
    for (zones, factors) in [("a,b", ""), ("a,b,c d", ""), ("", "1-3:4"), ("", "1-3:0"), ("", "3")] {
        let (_, reason) = catalog.send(ClusterIntent::Change, layout(0, zones, factors)).unwrap_err();
        assert!(reason.contains("Expected a zone for each broker"), "{reason}");
    }
    assert_eq!(catalog.change(0, "0,1,2"), row(1, 0, "0,1,2", "", 4));
    assert_eq!(catalog.send(ClusterIntent::Change, layout(1, "a,b,c", "1-3:3")), row(2, 0, "0,1,2", "", 4));
    assert_eq!(catalog.move_partition((2, 1), "0,1,2", "0"), row(3, 1, "0,1,2", "0", 0));
    assert_eq!(catalog.move_partition((3, 1), "2,1,0", "0,1,2"), row(4, 1, "2,1,0", "0,1,2", 0));
    assert_eq!(catalog.arrive(4, 1), row(5, 1, "2,1,0", "", 0));
    assert_eq!(catalog.move_partition((5, 1), "0,1,2", "2,1,0"), row(6, 1, "0,1,2", "", 0));
    assert_eq!(catalog.move_partition((6, 1), "0", "0,1,2"), row(7, 1, "0", "1,2", 0));
    catalog.harness.check_replay();
}

/// Keys from lost entries are not generated again, even if the same state was recovered before.
#[test]
fn recovery_leaves_a_gap_in_the_keys() {
    let counters_at = |now_ms| {
        let mut catalog = Catalog::new(EngineConfig::new(PartitionId::of(2), 3));
        catalog.harness.now_ms = now_ms;
        catalog.run(ValueType::Cluster, ClusterIntent::Recover.into(), encoded(&ClusterValue::default()));
        catalog.run(ValueType::Cluster, ClusterIntent::Recover.into(), encoded(&ClusterValue::default()));
        catalog.harness.check_replay();
        let counters = catalog.harness.answers.iter().map(|answer| answer.key & ((1 << 51) - 1));
        counters.collect::<Vec<_>>()
    };
    let (first, second) = (counters_at(1_800_000_000_000), counters_at(1_800_000_001_000));
    assert!(first[0] > 1 << 32 && first[1] > first[0] + (1 << 32), "{first:?}");
    assert!(second[0] > first[0] + 1_000_000, "{first:?} {second:?}");
}

#[test]
fn a_new_partition_of_a_restored_cluster_skips_the_first_keys() {
    let mut catalog =
        Catalog::new(EngineConfig { is_restored: true, ..EngineConfig::new(PartitionId::FIRST, 3) });
    catalog.harness.now_ms = 1_800_000_000_000;
    // An entry without a new key leaves the counter alone, as its replay does.
    assert!(catalog.arrive(3, 1).is_err());
    catalog.harness.check_replay();
    catalog.change(0, "0,1").expect("a first change");
    let key = catalog.harness.answers.last().expect("an answer").key;
    assert!(key & ((1 << 51) - 1) > 1 << 32, "{key}");
    catalog.harness.check_replay();
}

#[test]
fn a_metadata_entry_changes_only_at_the_expected_revision() {
    let mut catalog = Catalog::new(EngineConfig::new(PartitionId::FIRST, 3));
    let entry = |revision: i64, content: &str| Some((revision, content.to_owned()));
    assert_eq!(catalog.put("a", 1, "early"), None);
    assert_eq!(catalog.put("a", 0, "first"), entry(1, "first"));
    assert_eq!(catalog.put("b", 0, "other"), entry(2, "other"));
    assert_eq!(catalog.put("a", 0, "concurrent"), entry(1, "first"));
    assert_eq!(catalog.put("a", 1, "second"), entry(3, "second"));
    assert_eq!(catalog.put("a", 1, ""), entry(3, "second"));
    assert_eq!(catalog.put("a", 3, ""), None);
    assert_eq!(catalog.put("a", 0, "again"), entry(5, "again"), "a deletion has a revision too");
    catalog.harness.check_replay();
}

#[test]
fn the_metadata_store_is_bounded_and_only_in_partition_1() {
    assert_eq!(Catalog::new(EngineConfig::new(PartitionId::of(2), 3)).put("a", 0, "x"), None);
    let mut catalog = Catalog::new(EngineConfig::new(PartitionId::FIRST, 3));
    assert_eq!(catalog.put("", 0, "x"), None);
    assert_eq!(catalog.put("a", 0, &"x".repeat(METADATA_ENTRY_BYTES_MAX)), None);
    let large = "x".repeat(METADATA_ENTRY_BYTES_MAX - 1_000);
    let stored = ["a", "b", "c", "d"].map(|name| catalog.put(name, 0, &large).is_some());
    assert_eq!(stored, [true, true, true, false]);
    assert_eq!(catalog.put("a", 1, ""), None);
    assert!(catalog.put("d", 0, &large).is_some());
    catalog.harness.check_replay();
}

#[test]
fn a_recovery_skips_the_revisions_that_may_be_lost() {
    let mut catalog = Catalog::new(EngineConfig::new(PartitionId::FIRST, 3));
    catalog.harness.now_ms = 1_800_000_000_000;
    catalog.run(ValueType::Cluster, ClusterIntent::Recover.into(), encoded(&ClusterValue::default()));
    assert!(catalog.put("a", 0, "x").is_some_and(|(revision, _)| revision > 1 << 32));
    catalog.harness.check_replay();
}

#[test]
fn only_a_recovery_skips_positions() {
    let mut catalog = Catalog::new(EngineConfig::new(PartitionId::FIRST, 3));
    catalog.harness.now_ms = 1_800_000_000_000;
    catalog.put("a", 0, "x");
    catalog.run(ValueType::Cluster, ClusterIntent::Recover.into(), encoded(&ClusterValue::default()));
    catalog.put("b", 0, "x");
    let positions = Vec::from_iter(catalog.harness.records.iter().map(|it| it["position"].as_i64().unwrap()));
    let is_jump = Vec::from_iter(positions.windows(2).map(|pair| pair[1] - pair[0] > 1));
    assert_eq!(is_jump, [false, true, false, false, false, false]);
    catalog.harness.check_replay();
}
