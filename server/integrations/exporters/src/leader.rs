//! Runs an exporter on the leader of each partition, and stores its checkpoints.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use serde_json::Value;
use tidemill_cluster::{ClusterSettings, ClusterView, Lineage, Topic};
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_history::History;
use tidemill_sinks::{Batch, Duty, Failure, Gap, OpenSink, Sink, SinkPosition, Sinks, oldest_position};

use crate::dead_letters::{DeadLetterStore, DeadLetters};
use crate::definition::{Definition, Start};
use crate::exporter::{Context, Exporter};
use crate::peers::Peers;
use crate::rejections::Streak;
use crate::state::{Checkpoint, Item, SharedState};

/// The parts of the broker that all exporters use.
pub struct Broker {
    pub view: Arc<ClusterView>,
    pub sinks: Sinks,
    pub state: Arc<SharedState>,
    pub peers: Peers,
    pub clock: Clock,
    pub history: Option<History>,
    pub dead_letters: DeadLetterStore,
}

impl Broker {
    pub fn lineage(&self) -> Lineage {
        self.view.lineage().unwrap_or_default()
    }

    pub fn topic(&self, partition: PartitionId) -> Option<Topic> {
        self.view.topic_directory().topics().iter().find(|topic| topic.contains(partition)).cloned()
    }
}

/// One exporter, for all partitions.
#[derive(Clone)]
pub struct LeaderOnly {
    pub name: String,
    pub definition: Arc<Definition>,
    /// The generation of its entry.
    pub generation: i64,
    /// The time that `from = "now"` refers to, in epoch milliseconds.
    pub added_ms: i64,
    pub broker: Arc<Broker>,
    /// By partition.
    pub streaks: Arc<Mutex<HashMap<PartitionId, Streak>>>,
}

impl LeaderOnly {
    fn first_checkpoint(&self, place: SinkPosition, term: u64) -> Checkpoint {
        let configured = self.broker.state.entry(&self.name).and_then(|entry| entry.configured);
        let added_ms = configured.map_or(self.added_ms, |it| it.since_ms.min(self.added_ms));
        Checkpoint {
            generation: self.generation,
            stream_id: self.broker.clock.wall().ms(),
            place,
            term,
            since_ms: (self.definition.from == Start::Now).then_some(added_ms),
            state: Value::Null,
        }
    }

    fn store(&self, partition: PartitionId, checkpoint: &Checkpoint) {
        self.broker
            .state
            .merge([Item::Checkpoint(self.name.clone(), partition.get(), checkpoint.clone())], true);
    }

    /// The newest checkpoint in the cluster. The first one is stored before the target is contacted, so that records are
    /// accounted for even if the target is down from the start.
    fn checkpoint(&self, partition: PartitionId, term: u64) -> Result<Checkpoint, Failure> {
        let Broker { state, peers, sinks, .. } = &*self.broker;
        let is_own =
            state.checkpoint(&self.name, partition).is_some_and(|checkpoint| checkpoint.term == term);
        let is_complete = is_own || peers.pull(&self.name, partition);
        match state.checkpoint(&self.name, partition) {
            Some(checkpoint) if checkpoint.generation == self.generation => Ok(checkpoint),
            Some(_) => Err(Failure::from("the sink has been replaced")),
            None if !is_complete => {
                Err(Failure::from("a broker that may know the sink's position does not respond"))
            }
            None => {
                let journal =
                    sinks.journal(partition).ok_or_else(|| Failure::from("the partition has moved"))?;
                let checkpoint = self.first_checkpoint(oldest_position(&journal), term);
                self.store(partition, &checkpoint);
                state.save().map_err(Failure::of)?;
                peers.push();
                Ok(checkpoint)
            }
        }
    }

    fn connect(
        &self,
        (partition, term): (PartitionId, u64),
        checkpoint: &Checkpoint,
        dead_letters: &DeadLetters,
    ) -> Result<Box<dyn Exporter>, Failure> {
        self.definition.target.open(Context {
            lineage: self.broker.lineage(),
            partition,
            term,
            topic: self.broker.topic(partition).ok_or_else(leader_changed)?,
            history: self.broker.history.clone(),
            sinks: self.broker.sinks.clone(),
            stream_id: checkpoint.stream_id,
            name: self.name.clone(),
            from: self.definition.from,
            place: checkpoint.place,
            state: checkpoint.state.clone(),
            filter: self.definition.filter.clone(),
            settings: Arc::clone(self.broker.view.catalog().settings()),
            dead_letters: dead_letters.clone(),
        })
    }
}

impl OpenSink for LeaderOnly {
    fn duty(&self, partition: PartitionId) -> Duty {
        let Broker { view, state, .. } = &*self.broker;
        match (self.broker.topic(partition), view.own_term(partition)) {
            (Some(topic), _) if !self.definition.filter.covers(&topic) => Duty::Excluded,
            (Some(_), Some(term)) if state.may_export(&self.name, self.generation) => Duty::Run { term },
            _ => Duty::Standby(state.persisted(&self.name, partition)),
        }
    }

    fn fetch(&self, partition: PartitionId, place: SinkPosition) -> Result<Option<Batch>, Failure> {
        self.broker.peers.read(partition, place)
    }

    fn open(&self, partition: PartitionId) -> Result<Box<dyn Sink>, Failure> {
        let term = self.broker.view.own_term(partition).ok_or_else(leader_changed)?;
        let checkpoint = self.checkpoint(partition, term)?;
        let mut streaks = locked(&self.streaks);
        let streak =
            streaks.entry(partition).or_insert_with(|| Streak::new(self.definition.checks_target)).clone();
        let (place, dead_letters) =
            (checkpoint.place, self.broker.dead_letters.writer(&self.name, partition, Some(streak)));
        Ok(Box::new(LeaderSink {
            of: self.clone(),
            partition,
            term,
            checkpoint,
            place,
            exporter: None,
            dead_letters,
        }))
    }

    /// Exported data belongs to the target's owner.
    fn remove(&self, _partition: PartitionId) -> Result<(), Failure> {
        Ok(())
    }
}

fn leader_changed() -> Failure {
    Failure::from("this broker no longer leads the partition")
}

/// An exporter on one partition, during one term.
struct LeaderSink {
    of: LeaderOnly,
    partition: PartitionId,
    term: u64,
    checkpoint: Checkpoint,
    /// The end of the last delivered batch.
    place: SinkPosition,
    /// It connects with the first records, so that a gap is recorded even while the target is down.
    exporter: Option<Box<dyn Exporter>>,
    dead_letters: DeadLetters,
}

impl LeaderSink {
    fn store(&mut self, place: SinkPosition) {
        (self.place, self.checkpoint.place, self.checkpoint.term) = (place, place, self.term);
        self.of.store(self.partition, &self.checkpoint);
    }
}

impl Sink for LeaderSink {
    fn acknowledged(&self) -> SinkPosition {
        self.checkpoint.place
    }

    fn persisted(&self) -> SinkPosition {
        self.of.broker.state.persisted(&self.of.name, self.partition).unwrap_or(SinkPosition::START)
    }

    fn take_dead_letter_count(&mut self) -> u64 {
        self.dead_letters.take_count()
    }

    fn deliver(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.of.broker.view.wait_for_settings().ok_or_else(|| Failure::from(ClusterSettings::PENDING))?;
        self.place = batch.position();
        let rest;
        let batch = match self.checkpoint.since_ms {
            None => batch,
            Some(since_ms) => {
                let Some(records) = batch.since(since_ms) else { return Ok(()) };
                (rest, self.checkpoint.since_ms) = (records, None);
                &rest
            }
        };
        let exporter = match &mut self.exporter {
            Some(exporter) => exporter,
            none => none.insert(self.of.connect(
                (self.partition, self.term),
                &self.checkpoint,
                &self.dead_letters,
            )?),
        };
        exporter.export(batch)
    }

    fn flush(&mut self) -> Result<(), Failure> {
        if let Some(exporter) = &mut self.exporter {
            self.checkpoint.state = exporter.flush(self.place)?;
        }
        if self.dead_letters.has_new() {
            let broker = &*self.of.broker;
            broker.dead_letters.copies.replicate(broker, &self.of.name, self.partition)?;
        }
        self.store(self.place);
        Ok(())
    }

    fn skip(&mut self, _gap: Gap, next: SinkPosition) -> Result<(), Failure> {
        self.store(next);
        Ok(())
    }

    fn restart(&mut self) -> Result<(), Failure> {
        // A stale leader may see a checkpoint beyond the end of its own log.
        if self.checkpoint.term > self.term {
            return Err(leader_changed());
        }
        let first = self.of.first_checkpoint(SinkPosition::START, self.term);
        self.checkpoint =
            Checkpoint { stream_id: first.stream_id.max(self.checkpoint.stream_id + 1), ..first };
        self.exporter = None;
        self.store(SinkPosition::START);
        self.of.broker.state.save().map_err(Failure::of)
    }
}
