//! The partitions of a cluster, which take single steps in random order, and a gateway with outdated routing.

use std::collections::{BTreeMap, VecDeque};

use serde_json::{Value, json};
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;

use crate::common::cold_file::ColdFile;
use crate::common::commands::find;
use crate::common::harness::{Cause, Harness};
use crate::common::random_numbers::Random;

pub struct Network {
    pub partitions: BTreeMap<u32, Harness>,
    pub random: Random,
    /// The percentage of commands that are lost, and also of those that are duplicated.
    pub fault_percent: u64,
    /// The name of the topic that grows.
    pub topic: &'static str,
    /// The configuration of its first partition.
    config: EngineConfig,
    spills: bool,
    /// The partitions of cancelled growths.
    pub deleted: Vec<u32>,
    /// Commands in transit, by sender and receiver. Each connection keeps their order.
    connections: BTreeMap<(u32, u32), VecDeque<Vec<u8>>>,
}

impl Network {
    /// The seed selects the topic, its size, the size of batches, and whether rows are spilled.
    pub fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let (topic, first) = [("default", 1), ("t", 2)][random.below(2) as usize];
        let config = EngineConfig {
            max_commands_in_batch: [1, 3, 100][random.below(3) as usize],
            has_unique_business_ids: true,
            ..EngineConfig::in_topic(
                PartitionId::of(first),
                PartitionId::of(first),
                1 + random.below(2) as u32,
            )
        };
        let (spills, partitions) = (random.below(3) == 0, [(1, Harness::new())].into());
        let mut network = Self {
            partitions,
            random,
            fault_percent: 0,
            topic,
            config,
            spills,
            deleted: Vec::new(),
            connections: BTreeMap::new(),
        };
        network.config.initial_partitions().for_each(|id| network.open(id));
        // The topic `gap` makes the ids of the added partitions non-consecutive.
        for (name, count) in
            [("t", network.config.partition_count), ("gap", 2)].into_iter().skip(2 - first as usize)
        {
            let value = json!({"name": name, "partitionCount": count, "replicationFactor": 1});
            network.at(1).command("TOPIC", "CREATE", -1, &value);
        }
        let gap = json!({"name": "gap", "firstPartition": network.config.initial_partitions().end});
        assert!(find(&network.at(1).command("TOPIC", "DELETE", -1, &gap), "TOPIC", "DELETED").is_some());
        network
    }

    fn open(&mut self, partition_id: u32) {
        let mut harness = Harness::with(EngineConfig {
            partition_id: PartitionId::of(partition_id),
            ..self.config.clone()
        });
        harness.now_ms = self.at(1).now_ms;
        harness.random_draining = Some(Random::new(self.random.next()));
        harness.cold_file = self.spills.then(ColdFile::default);
        self.partitions.insert(partition_id, harness);
    }

    pub fn at(&mut self, partition: u32) -> &mut Harness {
        self.partitions.get_mut(&partition).expect("the partition exists")
    }

    /// The first partition of the topic.
    pub fn first(&mut self) -> &mut Harness {
        self.at(self.config.first_partition.get())
    }

    /// The partitions that gateways may create instances on.
    pub fn serving(&self) -> Vec<u32> {
        let rows = self.partitions[&1].engine.state().live_topics();
        let added = rows.filter(|row| row.extends > 0 && row.stage >= tidemill_record::TopicStage::Moving);
        self.config.initial_partitions().chain(added.flat_map(|row| row.partitions())).collect()
    }

    pub fn is_growing(&self) -> bool {
        self.partitions[&1].engine.state().is_growing()
    }

    /// Starts to add partitions.
    pub fn grow(&mut self, count: usize) {
        let value = json!({"name": self.topic, "partitionCount": self.serving().len() + count, "replicationFactor": 1});
        let records = self.at(1).command("TOPIC", "EXTEND", -1, &value);
        let first =
            find(&records, "TOPIC", "EXTENDED").unwrap()["value"]["firstPartition"].as_u64().unwrap() as u32;
        (first..).take(count).for_each(|id| self.open(id));
    }

    /// The stage of the last range.
    pub fn stage(&self) -> tidemill_record::TopicStage {
        self.partitions[&1].engine.state().all_topics().last().unwrap().stage
    }

    /// Requests the cancellation of the last growth, and returns the records. The deleted partitions stop at once.
    pub fn cancel_growth(&mut self) -> Vec<Value> {
        let row = self.partitions[&1].engine.state().all_topics().last().unwrap();
        let value = json!({"name": row.name, "firstPartition": row.first_partition, "extends": row.extends});
        let range = row.partitions();
        let records = self.at(1).command("TOPIC", "DELETE", -1, &value);
        if find(&records, "TOPIC", "DELETED").is_some() {
            self.deleted.extend(range);
        }
        records
    }

    /// Sends a message to the partition that Zeebe would choose, and follows redirects. Returns the partition that has
    /// processed it and the records, unless the slot is in transit.
    pub fn send_message(
        &mut self,
        value_type: &str,
        intent: &str,
        value: &Value,
    ) -> Option<(u32, Vec<Value>)> {
        let bytes = value["correlationKey"].as_str().unwrap().bytes();
        let hash = bytes.fold(0i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
        let mut partition =
            self.config.first_partition.get() + (hash % self.config.partition_count as i32).unsigned_abs();
        loop {
            let records = self.at(partition).command(value_type, intent, -1, value);
            match self.at(partition).redirects.pop() {
                None => return Some((partition, records)),
                Some(0) => return None,
                Some(next) => assert!(next as u32 > std::mem::replace(&mut partition, next as u32)),
            }
        }
    }

    /// Delivers a command, or processes a leftover command or due work. Returns false if there is nothing to do.
    pub fn step(&mut self) -> bool {
        let mut work = Vec::new();
        for (id, harness) in self.partitions.iter_mut().filter(|(id, _)| !self.deleted.contains(id)) {
            for (to, record) in harness.sent.drain(..) {
                self.connections.entry((*id, to as u32)).or_default().push_back(record);
            }
            work.extend(harness.engine.next_pending(false).map(|_| (*id, Cause::Pending)));
            work.extend(
                harness.engine.next_due_ms().filter(|ms| *ms <= harness.now_ms).map(|_| (*id, Cause::Due)),
            );
        }
        self.connections.retain(|(_, to), queue| !queue.is_empty() && !self.deleted.contains(to));
        if work.len() + self.connections.len() == 0 {
            return false;
        }
        let choice = self.random.below((work.len() + self.connections.len()) as u64) as usize;
        if let Some((id, cause)) = work.get(choice) {
            self.at(*id).run(cause.clone());
            return true;
        }
        let ((_, to), queue) = self.connections.iter_mut().nth(choice - work.len()).unwrap();
        let (to, record) = (*to, queue.pop_front().unwrap());
        if self.random.below(100) < self.fault_percent {
            queue.push_front(record.clone());
        }
        if self.random.below(100) >= self.fault_percent {
            self.at(to).receive(&record);
        }
        true
    }

    pub fn advance(&mut self, ms: i64) {
        self.partitions.values_mut().for_each(|harness| harness.now_ms += ms);
    }

    /// Runs without faults until nothing is left to do or to resend.
    pub fn settle(&mut self) {
        self.fault_percent = 0;
        for _ in 0..50 {
            assert!((0..1_000_000).any(|_| !self.step()), "the partitions never stop");
            let running = self.partitions.iter().filter(|(id, _)| !self.deleted.contains(id));
            let mut states = running.map(|(_, harness)| harness.engine.state());
            if states.all(|state| state.distributions.is_empty() && state.pending_subscriptions.is_empty()) {
                return assert!(!self.is_growing());
            }
            self.advance(10_000);
        }
        panic!("commands stay unacknowledged");
    }

    /// Replaces an engine by one that has only the log, as a new leader does.
    pub fn fail_over(&mut self, partition: u32) {
        let harness = self.at(partition);
        harness.engine = harness.replayed();
        harness.cold_file = harness.cold_file.take().map(|_| ColdFile::default());
        harness.sent.clear();
    }

    pub fn events<'n>(&'n self, value_type: &'n str, intent: &'n str) -> impl Iterator<Item = &'n Value> {
        let records = self.partitions.values().flat_map(|harness| &harness.records);
        records.filter(move |record| record["valueType"] == value_type && record["intent"] == intent)
    }
}
