//! Several partitions that communicate over a network with lost and duplicated commands.

use super::harness::Harness;
use super::random_numbers::Random;
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;

pub struct Cluster {
    /// All partitions of a topic.
    pub partitions: Vec<Harness>,
    first_partition: u32,
    pub random: Random,
    /// The percentages of commands that are lost and duplicated.
    pub lost_percent: u64,
    pub doubled_percent: u64,
    /// Whether commands arrive in order, as over a single connection.
    pub in_order: bool,
    /// All commands that were sent, if they are recorded.
    pub recorded: Option<Vec<(i32, Vec<u8>)>>,
}

impl Cluster {
    /// Creates the partitions of a topic. With seed 1 it is the first topic. The partition ids increase with the seed.
    pub fn new(partition_count: u32, seed: u64) -> Self {
        Self::configured(partition_count, seed, |config| config)
    }

    /// Like [`Cluster::new`], with a change to the configuration of each partition.
    pub fn configured(
        partition_count: u32,
        seed: u64,
        change: impl Fn(EngineConfig) -> EngineConfig,
    ) -> Self {
        let first_partition = 1 + 3 * (seed as u32 - 1);
        let partitions = (0..partition_count).map(|index| {
            let config = EngineConfig::in_topic(
                PartitionId::of(first_partition + index),
                PartitionId::of(first_partition),
                partition_count,
            );
            Harness::with(change(config))
        });
        Self {
            partitions: partitions.collect(),
            first_partition,
            random: Random::new(seed),
            lost_percent: 0,
            doubled_percent: 0,
            in_order: false,
            recorded: None,
        }
    }

    /// The partition of a correlation key, as gateways determine it.
    pub fn of_correlation_key(&mut self, correlation_key: &str) -> &mut Harness {
        let hash = correlation_key
            .bytes()
            .fold(0i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte as i8 as i32));
        let index = (hash % self.partitions.len() as i32).unsigned_abs() as usize;
        &mut self.partitions[index]
    }

    /// Delivers all commands in random order until no more are sent.
    pub fn deliver(&mut self) {
        for _ in 0..100_000 {
            let mut commands: Vec<(i32, Vec<u8>)> = self
                .partitions
                .iter_mut()
                .flat_map(|partition| std::mem::take(&mut partition.sent))
                .collect();
            if commands.is_empty() {
                return;
            }
            if let Some(recorded) = &mut self.recorded {
                recorded.extend_from_slice(&commands);
            }
            while !commands.is_empty() {
                let at = if self.in_order { 0 } else { self.random.below(commands.len() as u64) as usize };
                let next = commands.remove(at);
                let chance = self.random.below(100);
                let times = match chance {
                    chance if chance < self.lost_percent => 0,
                    chance if chance < self.lost_percent + self.doubled_percent => 2,
                    _ => 1,
                };
                (0..times).for_each(|_| self.deliver_one(&next));
            }
        }
        panic!("partitions never stop talking");
    }

    /// Delivers the oldest command of the first partition that has sent any, without processing its leftover commands.
    /// Returns false if there is none.
    pub fn deliver_next(&mut self) -> bool {
        let Some(sender) = self.partitions.iter_mut().find(|partition| !partition.sent.is_empty()) else {
            return false;
        };
        let (partition_id, record) = sender.sent.remove(0);
        self.partitions[(partition_id as u32 - self.first_partition) as usize].receive(&record);
        true
    }

    /// Delivers half of the recorded commands again in random order.
    pub fn repeat(&mut self) {
        let mut recorded = self.recorded.take().unwrap_or_default();
        while !recorded.is_empty() {
            let late = recorded.swap_remove(self.random.below(recorded.len() as u64) as usize);
            if self.random.below(2) == 0 {
                self.deliver_one(&late);
            }
        }
        self.deliver();
    }

    fn deliver_one(&mut self, (partition_id, record): &(i32, Vec<u8>)) {
        let partition = &mut self.partitions[(*partition_id as u32 - self.first_partition) as usize];
        partition.receive(record);
        partition.drain();
    }

    /// Advances the time of all partitions, one second at a time.
    pub fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.partitions.iter_mut().for_each(|partition| drop(partition.wait(1_000)));
            self.deliver();
        }
    }

    pub fn check_replay(&self) {
        self.partitions.iter().for_each(Harness::check_replay);
    }
}
