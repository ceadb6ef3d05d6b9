//! Remembers what a span needs from earlier events: the element's start, its root instance and its incidents.
//!
//! The cache is bounded and starts empty with each new leader. The history has the same data, and serves the misses.

use std::collections::BTreeMap;
use std::time::Duration;

use tidemill_core::ErrorContext;
use tidemill_history::{ElementIncident, ElementSummary};
use tidemill_record::value::{
    BusinessIdValue, IncidentValue, ProcessInstanceCreationValue, ProcessInstanceValue, Value,
};
use tidemill_record::{
    BusinessIdIntent, IncidentIntent, Malformed, ProcessInstanceIntent as Intent, RawRecord, RecordHeader,
    RecordView, TraceContext, ValueType,
};
use tidemill_sinks::Failure;

use crate::exporter::{Context, HISTORY};

/// The memory of a cache entry, including the unused part of its B-tree node.
const ENTRY_BYTES: usize = 128;
/// The maximum number of elements in one query, which must stay well within the time limit of a search.
const LOOKUP_COUNT_MAX: usize = 256;
/// How long a lookup waits for the history to catch up before the sink reports a failure.
const HISTORY_WAIT: Duration = Duration::from_secs(5);

/// An element instance that has completed or was terminated.
pub struct Ended {
    /// The header of the event that ended it.
    pub header: RecordHeader,
    body: Box<[u8]>,
    /// The trace context of the client that created the root instance.
    pub caller: Option<TraceContext>,
    pub summary: ElementSummary,
    /// Whether its start time and its root instance are known.
    pub is_complete: bool,
}

impl Ended {
    pub fn record(&self) -> RecordView<'_> {
        RecordView { header: self.header, rejection_reason: "", body: &self.body }
    }

    pub fn value(&self) -> ProcessInstanceValue<'_> {
        Value::take(&self.body).expect("the tracker has decoded it before")
    }
}

struct Entry {
    summary: ElementSummary,
    /// The number of checkpoints before the entry was created.
    generation: u64,
}

impl Entry {
    fn bytes(&self) -> usize {
        let incident = self.summary.last_incident.as_ref();
        let texts = incident.map_or(0, |it| size_of::<ElementIncident>() + it.message.len());
        ENTRY_BYTES + texts + self.summary.business_id.len()
    }
}

/// The running element instances of a partition. Taking an event twice has the same effect as taking it once.
#[derive(Default)]
pub struct Tracker {
    running: BTreeMap<i64, Entry>,
    bytes: usize,
    generation: u64,
    /// The elements that were running at the last checkpoint and have ended since.
    ended: Vec<(i64, Entry)>,
}

impl Tracker {
    /// Whether a record affects any span.
    pub fn wants(record: RawRecord<'_>) -> bool {
        record.is_event()
            && match record.value_type() {
                Some(ValueType::ProcessInstance) => matches!(
                    Intent::from_intent(record.intent()),
                    Some(Intent::ElementActivating | Intent::ElementCompleted | Intent::ElementTerminated)
                ),
                Some(ValueType::Incident) => record.intent() == IncidentIntent::Created.into(),
                Some(ValueType::ProcessInstanceBusinessId) => {
                    record.intent() == BusinessIdIntent::Assigned.into()
                }
                other => other == Some(ValueType::ProcessInstanceCreation),
            }
    }

    /// Takes a [wanted](Self::wants) record. Returns the element that it ends, if any.
    pub fn take(&mut self, record: &RecordView<'_>) -> Result<Option<Ended>, Malformed> {
        let header = &record.header;
        match header.value_type {
            ValueType::ProcessInstanceCreation => {
                let value = ProcessInstanceCreationValue::take(record.body)?;
                if !value.business_id.is_empty() {
                    self.update(value.process_instance_key, |it| it.business_id = value.business_id.into());
                }
            }
            ValueType::ProcessInstanceBusinessId => {
                let value = BusinessIdValue::take(record.body)?;
                self.update(value.process_instance_key, |it| it.business_id = value.business_id.into());
            }
            ValueType::Incident => {
                let value = IncidentValue::take(record.body)?;
                let incident =
                    ElementIncident::new(header.key, header.timestamp, value.error_type, value.error_message);
                self.update(value.element_instance_key, |it| {
                    if it.last_incident.as_ref().is_none_or(|last| last.key < incident.key) {
                        it.add_incident(incident);
                    }
                });
            }
            _ => {
                let value = ProcessInstanceValue::take(record.body)?;
                let root = self.root_of(header.key, &value);
                if header.intent != Intent::ElementActivating.into() {
                    let summary = ElementSummary { root, ..self.remove(header.key) };
                    let is_complete = summary.started != 0 && root != 0;
                    let caller = TraceContext::parse(value.traceparent.as_bytes());
                    return Ok(Some(Ended {
                        header: *header,
                        body: record.body.into(),
                        caller,
                        summary,
                        is_complete,
                    }));
                }
                self.update(header.key, |it| (it.started, it.root) = (header.timestamp, root));
            }
        }
        Ok(None)
    }

    /// The root instance of an element, or 0 if it is unknown.
    fn root_of(&self, key: i64, value: &ProcessInstanceValue<'_>) -> i64 {
        if value.parent_process_instance_key < 0 {
            return value.process_instance_key;
        }
        let relatives = [key, value.process_instance_key, value.parent_element_instance_key];
        let mut roots =
            relatives.iter().filter_map(|key| self.running.get(key)).map(|entry| entry.summary.root);
        roots.find(|root| *root != 0).unwrap_or(0)
    }

    fn update(&mut self, key: i64, change: impl FnOnce(&mut ElementSummary)) {
        let entry = self.running.entry(key).or_insert_with(|| {
            self.bytes += ENTRY_BYTES;
            Entry { summary: ElementSummary::default(), generation: self.generation }
        });
        self.bytes -= entry.bytes();
        change(&mut entry.summary);
        self.bytes += entry.bytes();
    }

    fn remove(&mut self, key: i64) -> ElementSummary {
        let Some(entry) = self.running.remove(&key) else { return ElementSummary::default() };
        self.bytes -= entry.bytes();
        if entry.generation == self.generation {
            return entry.summary;
        }
        let summary = entry.summary.clone();
        self.ended.push((key, entry));
        summary
    }

    /// Forgets the oldest elements, so that those that wait for a long time cannot displace the short-lived ones.
    pub fn evict(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some((_, entry)) = self.running.pop_first()
        {
            self.bytes -= entry.bytes();
        }
    }

    /// Marks a checkpoint: the events so far will not be delivered again.
    pub fn commit(&mut self) {
        self.generation += 1;
        self.ended = Vec::new();
    }

    /// Prepares for the events since the last checkpoint to be delivered again.
    pub fn roll_back(&mut self) {
        for (key, entry) in std::mem::take(&mut self.ended) {
            self.bytes += entry.bytes();
            self.running.insert(key, entry);
        }
    }
}

/// Looks up the incomplete elements in the history. Afterwards, every element has a root instance.
pub fn complete(elements: &mut [Ended], context: &Context) -> Result<(), Failure> {
    let mut incomplete: Vec<&mut Ended> = elements.iter_mut().filter(|ended| !ended.is_complete).collect();
    if let Some(history) = context.history.as_ref().filter(|_| !incomplete.is_empty()) {
        let partitions = [context.partition];
        let history = history.only(&partitions);
        let is_behind = !context.sinks.catch_up(HISTORY, &partitions, HISTORY_WAIT).is_empty()
            || !history.copying().is_empty();
        for chunk in incomplete.chunks_mut(LOOKUP_COUNT_MAX) {
            let keys: Vec<_> =
                chunk.iter().map(|it| (it.value().process_instance_key, it.header.key)).collect();
            let found = history.ended_elements(&keys);
            let mut found = found.context("cannot read the history")?;
            for ended in chunk {
                match found.remove(&ended.header.key) {
                    Some(summary) if summary.started != 0 => {
                        (ended.summary, ended.is_complete) = (summary, true)
                    }
                    None if is_behind => {
                        return Err(Failure::from("waiting for the history to catch up"));
                    }
                    _ => {}
                }
            }
        }
    }
    // The calling instance is the root unless calls are nested.
    for ended in incomplete.into_iter().filter(|ended| ended.summary.root == 0) {
        ended.summary.root = ended.value().parent_process_instance_key;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_stays_within_its_limit_and_keeps_the_newest_elements() {
        let mut tracker = Tracker::default();
        for key in 1..=10_000 {
            tracker.update(key, |it| (it.started, it.business_id) = (key, "b".repeat(ENTRY_BYTES).into()));
            tracker.evict(200 * ENTRY_BYTES);
        }
        assert!(tracker.running.keys().copied().eq(9_901..=10_000));
        (1..=10_000).for_each(|key| drop(tracker.remove(key)));
        assert_eq!((tracker.bytes, tracker.ended.len()), (0, 0));
    }

    #[test]
    fn a_rollback_restores_the_elements_that_were_running_at_the_checkpoint() {
        let mut tracker = Tracker::default();
        (1..=2).for_each(|key| tracker.update(key, |it| it.started = key));
        tracker.commit();
        tracker.remove(1);
        tracker.commit();
        assert_eq!(tracker.remove(2).started, 2);
        tracker.roll_back();
        assert_eq!((tracker.remove(1).started, tracker.remove(2).started, tracker.bytes), (0, 2, 0));
    }
}
