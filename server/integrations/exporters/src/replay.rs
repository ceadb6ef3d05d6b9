//! Lists and replays the dead letters that this broker has.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidemill_core::ids::PartitionId;
use tidemill_sinks::Failure;

use crate::dead_letters::{DeadLetter, DeadLetterFile, DeadLetterStore, unusable};
use crate::exporter::Replay;
use crate::leader::LeaderOnly;
use crate::limits::LISTED_DEAD_LETTER_COUNT_MAX;

/// A step of a replay starts no batch after this time.
const STEP_TIME: Duration = Duration::from_secs(5);
/// The length of a reason in a listing, in characters.
const REASON_LENGTH_MAX: usize = 500;

/// A dead letter without the value of its record. Fields that the entry does not have are null.
#[derive(Debug, Serialize, Deserialize, Clone, Default, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "they are the fields of a record")]
pub struct ListedLetter {
    pub partition: PartitionId,
    pub position: Option<i64>,
    pub timestamp: Option<i64>,
    pub value_type: Option<String>,
    pub intent: Option<String>,
    /// The target's reason.
    pub reason: String,
}

/// The dead letters of a sink on one broker.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LetterListing {
    /// The number of all of them.
    pub total: u64,
    /// The first ones.
    pub items: Vec<ListedLetter>,
}

/// The result of a step of a replay on one broker.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplayStep {
    /// The entries that the target has accepted.
    pub delivered: u64,
    /// The entries that are dead letters again.
    pub kept: u64,
    /// Whether another step is needed.
    pub has_more: bool,
    /// Why the step has stopped. The remaining entries are kept.
    pub error: Option<String>,
}

impl ReplayStep {
    pub(crate) fn failed(error: String) -> Self {
        Self { error: Some(error), ..Self::default() }
    }
}

fn summary(partition: PartitionId, line: &[u8]) -> ListedLetter {
    let entry: Value = serde_json::from_slice(line).unwrap_or_default();
    let (record, reason) = (&entry["record"], entry["reason"].as_str().unwrap_or("the line is incomplete"));
    let text = |name: &str| record[name].as_str().map(str::to_owned);
    ListedLetter {
        partition,
        position: record["position"].as_i64().or(record["firstPosition"].as_i64()),
        timestamp: record["timestamp"].as_i64(),
        value_type: text("valueType"),
        intent: text("intent"),
        reason: reason.chars().take(REASON_LENGTH_MAX).collect(),
    }
}

/// Counts the dead letters of a sink, which may have been removed.
pub fn list(store: &DeadLetterStore, sink: &str) -> Result<LetterListing, Failure> {
    let mut listing = LetterListing::default();
    for file in store.files(sink).map_err(unusable)? {
        for line in file.lines().map_err(unusable)? {
            let line = line.map_err(unusable)?;
            listing.total += u64::from(!line.is_empty());
            if !line.is_empty() && listing.items.len() < LISTED_DEAD_LETTER_COUNT_MAX {
                listing.items.push(summary(file.partition, &line));
            }
        }
    }
    Ok(listing)
}

/// Sends dead letters to the sink's target for a few seconds. The first step decides which ones belong to the replay.
pub fn step(sink: &LeaderOnly, is_first: bool) -> ReplayStep {
    let mut step = ReplayStep::default();
    let error = replay_files(sink, is_first, &mut step).err().map(|failure| failure.to_string());
    ReplayStep { error, ..step }
}

fn replay_files(sink: &LeaderOnly, is_first: bool, step: &mut ReplayStep) -> Result<(), Failure> {
    let (broker, store) = (&*sink.broker, &sink.broker.dead_letters);
    let end_ns = broker.clock.monotonic_ns() + STEP_TIME.as_nanos() as u64;
    if is_first {
        // A broker with a new disk gets its letters back first. The replay reports the brokers that do not respond.
        let _ = store.copies.step(broker);
        let _exclusive = store.cleaner.exclude();
        store.start_replay(&sink.name).map_err(unusable)?;
    }
    // The sink may have been changed, and must not disclose the records of a tenant that it no longer exports.
    let next_file = || {
        let mut files = store.files(&sink.name).map_err(unusable)?.into_iter();
        Ok::<_, Failure>(files.find_map(|file| {
            let topic = broker.topic(file.partition).filter(|topic| sink.definition.filter.covers(topic))?;
            file.offset.is_some().then_some((file, topic))
        }))
    };
    while let Some((_, topic)) = next_file()? {
        let _exclusive = store.cleaner.exclude();
        if broker.clock.monotonic_ns() >= end_ns || !store.cleaner.catch_up(broker, &topic, end_ns)? {
            step.has_more = true;
            break;
        }
        // The cleaner may have removed the file.
        if let Some((file, _)) = next_file()?.filter(|(file, _)| topic.contains(file.partition)) {
            replay_batch(sink, file, step)?;
        }
    }
    Ok(())
}

fn replay_batch(sink: &LeaderOnly, mut file: DeadLetterFile, step: &mut ReplayStep) -> Result<(), Failure> {
    let (batch, bytes) = file.next_batch().map_err(unusable)?;
    if bytes == 0 {
        return file.remove().map_err(unusable);
    }
    let (mut letters, mut malformed) = (Vec::<DeadLetter<'_>>::new(), Vec::new());
    for line in &batch {
        serde_json::from_slice(line).map_or_else(|_| malformed.push(line), |letter| letters.push(letter));
    }
    let dead_letters = sink.broker.dead_letters.writer(&sink.name, file.partition, None);
    let filter = sink.definition.filter.clone();
    let replay = Replay {
        lineage: sink.broker.lineage(),
        partition: file.partition,
        letters: &letters,
        filter,
        dead_letters: &dead_letters,
    };
    sink.definition.target.replay(replay)?;
    malformed.into_iter().try_for_each(|line| dead_letters.add_line(line))?;
    file.advance(bytes).map_err(unusable)?;
    let kept = dead_letters.take_count();
    step.delivered += (batch.len() as u64).saturating_sub(kept);
    step.kept += kept;
    Ok(())
}
