//! Counts the element, job and incident records that a leader writes, under the metric names that Zeebe dashboards use.
//!
//! An entry is counted when it is appended, while its bytes are in the CPU cache, so the rare entry that is lost
//! with its leader is counted too. Only leaders count, so that sums over all brokers are correct.

use std::collections::HashMap;

use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::{Counter, Labels, Registry, SeriesLimit};
use tidemill_record::value::{ElementKind, JobBatchValue, JobPlace};
use tidemill_record::{
    BpmnElementType, IncidentIntent, JobBatchIntent, JobIntent, ProcessInstanceIntent, RawRecord, ValueType,
};

const JOB_ACTIONS: [&str; 7] =
    ["created", "activated", "completed", "failed", "timed out", "canceled", "error thrown"];
const ELEMENT_ACTIONS: [&str; 3] = ["activated", "completed", "terminated"];
/// An upper bound on the number of BPMN event types.
const EVENT_SLOTS: usize = 16;

/// The counters of one partition. Those for elements and jobs are registered on first use.
#[derive(Clone, Debug)]
pub struct RecordMetrics {
    registry: Registry,
    partition: PartitionId,
    job_types: SeriesLimit,
    written: Counter,
    processed: Counter,
    /// Indexed by element type, event type and action. It grows on demand.
    elements: Vec<Option<Counter>>,
    instances: [Counter; 3],
    incidents: [Counter; 2],
    /// Maps a job type to its index in `job_counters`. Consecutive jobs often have the same type, hence `last_job`.
    jobs: HashMap<Box<str>, usize>,
    job_counters: Vec<JobCounters>,
    last_job: usize,
}

/// The counters of a job type.
#[derive(Clone, Debug)]
struct JobCounters {
    job_type: Box<str>,
    actions: [Counter; JOB_ACTIONS.len()],
}

impl RecordMetrics {
    /// Registers the counters of a partition.
    pub fn register(registry: &Registry, partition: PartitionId, job_types: &SeriesLimit) -> Self {
        let number = partition.to_string();
        let counter = |name: &str, help: &str, labels: Labels<'_>| {
            let mut all = vec![("partition", number.as_str())];
            all.extend(labels);
            registry.counter(name, help, &all)
        };
        let records = |action: &str| {
            counter("zeebe_stream_processor_records_total", "Log records, by action.", &[("action", action)])
        };
        let help = "Root process instances, by action.";
        let instance = |action: &str| {
            let labels = [("organizationId", "null"), ("type", "ROOT_PROCESS_INSTANCE"), ("action", action)];
            counter("zeebe_executed_instances_total", help, &labels)
        };
        let incident = |action: &str| {
            counter("zeebe_incident_events_total", "Incident events, by action.", &[("action", action)])
        };
        Self {
            written: records("written"),
            processed: records("processed"),
            elements: Vec::new(),
            instances: ELEMENT_ACTIONS.map(instance),
            incidents: ["created", "resolved"].map(incident),
            jobs: HashMap::new(),
            job_counters: Vec::new(),
            last_job: 0,
            registry: registry.clone(),
            partition,
            job_types: job_types.clone(),
        }
    }

    /// Counts the records of an entry that this leader has written.
    pub(crate) fn note(&mut self, entry_records: &[u8]) {
        let (mut written, mut processed) = (0, 0);
        let mut rest = entry_records;
        while let Some((record, tail)) = RawRecord::split_first(rest) {
            rest = tail;
            written += 1;
            processed += u64::from(record.is_processed());
            if record.is_event() {
                self.note_event(record);
            }
        }
        assert!(rest.is_empty(), "an entry consists of whole records");
        self.written.add(written);
        self.processed.add(processed);
    }

    fn note_event(&mut self, record: RawRecord<'_>) {
        let intent = record.intent();
        match record.value_type() {
            Some(ValueType::ProcessInstance) => {
                let action = match ProcessInstanceIntent::from_intent(intent) {
                    Some(ProcessInstanceIntent::ElementActivated) => 0,
                    Some(ProcessInstanceIntent::ElementCompleted) => 1,
                    Some(ProcessInstanceIntent::ElementTerminated) => 2,
                    _ => return,
                };
                if let Ok(kind) = ElementKind::take(record.body()) {
                    self.element(kind, action);
                }
            }
            Some(ValueType::Job) => {
                let action = match JobIntent::from_intent(intent) {
                    Some(JobIntent::Created) => 0,
                    Some(JobIntent::Completed) => 2,
                    Some(JobIntent::Failed) => 3,
                    Some(JobIntent::TimedOut) => 4,
                    Some(JobIntent::Canceled) => 5,
                    Some(JobIntent::ErrorThrown) => 6,
                    _ => return,
                };
                if let Ok(job) = JobPlace::take(record.body()) {
                    self.job(job.job_type, action, 1);
                }
            }
            Some(ValueType::JobBatch) if intent == JobBatchIntent::Activated.into() => {
                if let Ok((job_type, count)) = JobBatchValue::take_type_and_count(record.body()) {
                    self.job(job_type, 1, count);
                }
            }
            Some(ValueType::Incident) => match IncidentIntent::from_intent(intent) {
                Some(IncidentIntent::Created) => self.incidents[0].increment(),
                Some(IncidentIntent::Resolved) => self.incidents[1].increment(),
                _ => {}
            },
            _ => {}
        }
    }

    fn element(&mut self, kind: ElementKind, action: usize) {
        if kind.element_type == BpmnElementType::Process && !kind.is_called {
            self.instances[action].increment();
        }
        let event = kind.event_type as usize;
        assert!(event < EVENT_SLOTS, "every event type has a slot");
        let slot = (kind.element_type as usize * EVENT_SLOTS + event) * ELEMENT_ACTIONS.len() + action;
        if let Some(Some(counter)) = self.elements.get(slot) {
            return counter.increment();
        }
        let labels = [
            ("partition", &*self.partition.to_string()),
            ("action", ELEMENT_ACTIONS[action]),
            ("type", kind.element_type.name()),
            ("eventType", kind.event_type.name()),
        ];
        let help = "Element instance events, by action and element type.";
        let counter = self.registry.counter("zeebe_element_instance_events_total", help, &labels);
        counter.increment();
        self.elements.resize(self.elements.len().max(slot + 1), None);
        self.elements[slot] = Some(counter);
    }

    fn job(&mut self, job_type: &str, action: usize, count: u64) {
        if count == 0 {
            return;
        }
        let last = self.job_counters.get(self.last_job).filter(|last| *last.job_type == *job_type);
        if let Some(last) = last {
            return last.actions[action].add(count);
        }
        // Job types beyond the series limit are not stored either, which bounds the map.
        let label = match self.jobs.contains_key(job_type) {
            true => job_type,
            false => self.job_types.label(self.partition, job_type),
        };
        self.last_job = match self.jobs.get(label) {
            Some(known) => *known,
            None => self.register_job_type(label),
        };
        self.job_counters[self.last_job].actions[action].add(count);
    }

    /// Registers the counters of all actions at once, because Prometheus misses an increment that creates a series.
    fn register_job_type(&mut self, label: &str) -> usize {
        let partition = self.partition.to_string();
        let actions = JOB_ACTIONS.map(|action| {
            let labels = [("partition", partition.as_str()), ("action", action), ("type", label)];
            let help = "Job events, by action and job type.";
            self.registry.counter("zeebe_job_events_total", help, &labels)
        });
        self.job_counters.push(JobCounters { job_type: label.into(), actions });
        self.jobs.insert(label.into(), self.job_counters.len() - 1);
        self.job_counters.len() - 1
    }
}

#[cfg(test)]
mod tests {
    use tidemill_record::frame::encoded;
    use tidemill_record::value::{JobValue, ProcessInstanceValue};
    use tidemill_record::{Intent, Out, RecordHeader, RecordType, RejectionType, put_record};

    use super::*;

    fn event(out: &mut Vec<u8>, value_type: ValueType, intent: impl Into<Intent>, value: &[u8]) {
        let header = RecordHeader {
            position: 1,
            key: 1,
            source_position: -1,
            timestamp: 0,
            operation_reference: -1,
            value_type,
            intent: intent.into(),
            record_type: RecordType::Event,
            rejection_type: RejectionType::NullVal,
            record_version: 1,
            flags: 0,
        };
        put_record(out, &header, "", |out| out.put(value));
    }

    fn job(job_type: &str) -> Vec<u8> {
        encoded(&JobValue { job_type, ..JobValue::default() })
    }

    fn rendered(registry: &Registry) -> String {
        let mut text = String::new();
        registry.render(&mut text);
        text
    }

    #[test]
    fn records_are_counted_under_zeebe_metric_names() {
        let registry = Registry::new();
        let mut metrics = RecordMetrics::register(&registry, PartitionId::of(3), &SeriesLimit::default());
        let mut entry = Vec::new();
        let bpmn_element_type = BpmnElementType::Process;
        let process = encoded(&ProcessInstanceValue { bpmn_element_type, ..ProcessInstanceValue::default() });
        event(&mut entry, ValueType::ProcessInstance, ProcessInstanceIntent::ElementActivating, &process);
        event(&mut entry, ValueType::ProcessInstance, ProcessInstanceIntent::ElementActivated, &process);
        event(&mut entry, ValueType::Job, JobIntent::Created, &job("ship \"it\""));
        event(&mut entry, ValueType::Incident, IncidentIntent::Created, &[]);
        metrics.note(&entry);
        metrics.note(&entry);
        let text = rendered(&registry);
        for line in [
            "zeebe_stream_processor_records_total{partition=\"3\",action=\"written\"} 8",
            "zeebe_element_instance_events_total{partition=\"3\",action=\"activated\",type=\"PROCESS\",\
             eventType=\"UNSPECIFIED\"} 2",
            "zeebe_executed_instances_total{partition=\"3\",organizationId=\"null\",type=\"ROOT_PROCESS_INSTANCE\",\
             action=\"activated\"} 2",
            "zeebe_job_events_total{partition=\"3\",action=\"created\",type=\"ship \\\"it\\\"\"} 2",
            "zeebe_incident_events_total{partition=\"3\",action=\"created\"} 2",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
        }
    }

    /// Users choose job types, and some create one per order.
    #[test]
    fn job_types_beyond_the_bound_share_a_series() {
        let registry = Registry::new();
        let types = SeriesLimit::default();
        let mut partitions =
            [1, 2].map(|partition| RecordMetrics::register(&registry, PartitionId::of(partition), &types));
        for number in 0..SeriesLimit::COUNT_MAX {
            let mut entry = Vec::new();
            event(&mut entry, ValueType::Job, JobIntent::Created, &job(&format!("order-{number}")));
            partitions.iter_mut().for_each(|metrics| metrics.note(&entry));
        }
        let text = rendered(&registry);
        let series = text.lines().filter(|line| line.starts_with("zeebe_job_events_total"));
        assert_eq!(series.count(), (SeriesLimit::COUNT_MAX + 2) * JOB_ACTIONS.len());
        let others = text.lines().filter_map(|line| line.strip_prefix("zeebe_job_events_total"));
        let others = others.filter(|line| line.contains("type=\"other\""));
        let counts = others.map(|line| line.rsplit_once(' ').unwrap().1.parse::<usize>().unwrap());
        assert_eq!(counts.sum::<usize>(), SeriesLimit::COUNT_MAX);
        assert_eq!(
            types.label(PartitionId::FIRST, &"x".repeat(SeriesLimit::BYTES_MAX + 1)),
            SeriesLimit::OTHER
        );
    }
}
