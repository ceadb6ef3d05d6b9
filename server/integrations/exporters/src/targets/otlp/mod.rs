//! Sends a span for each ended element instance to an OpenTelemetry receiver, using OTLP over HTTP.
//!
//! ```text
//! events ─▶ Tracker ─▶ ended elements ─▶ Spans ─▶ Sender ─▶ receiver
//!              └─ the history supplies what the tracker has evicted or never seen
//! ```

mod sender;
mod spans;
mod tracker;
mod writer;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use serde::Deserialize;
use serde_json::Value;
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::size::{ByteCount, Size};
use tidemill_sinks::{Batch, Failure, SinkPosition};

use self::sender::{Compression, Receiver};
use self::spans::Spans;
use self::tracker::{Ended, Tracker};
use self::writer::{Request, SpanWriter};
use super::Environment;
use crate::access::SecretSource;
use crate::definition::options;
use crate::documents::BatchSize;
use crate::exporter::{Context, Exporter, Replay, Target};
use crate::filter::Filter;
use crate::http::Endpoint;
use crate::pipeline::Pipeline;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Options {
    url: Value,
    ca_file: Option<PathBuf>,
    #[serde(default)]
    headers: BTreeMap<String, SecretSource>,
    #[serde(default)]
    compression: Compression,
    service_name: Option<String>,
    #[serde(default)]
    resource_attributes: BTreeMap<String, String>,
    sample_ratio: Option<f64>,
    cache_bytes: Option<ByteCount>,
    batch_records: Option<usize>,
    batch_bytes: Option<ByteCount>,
}

/// The trackers of exporters that have failed, by partition, each with the stream ID and the term in which it is valid.
/// Without them, every outage of the receiver would lose the start times of all running elements.
type SavedTrackers = BTreeMap<PartitionId, ((i64, u64), Tracker)>;

#[derive(Clone)]
struct Otlp {
    receiver: Receiver,
    resource_attributes: BTreeMap<String, String>,
    sample_ratio: f64,
    cache_bytes: usize,
    size: BatchSize,
    saved_trackers: Arc<Mutex<SavedTrackers>>,
}

pub(crate) fn build(settings: Value, environment: &Environment) -> Result<Arc<dyn Target>, String> {
    let options: Options = options(settings)?;
    let sample_ratio = options.sample_ratio.unwrap_or(1.0);
    if !(0.0..=1.0).contains(&sample_ratio) {
        return Err("sample-ratio must be between 0 and 1".to_owned());
    }
    let mut resource_attributes = options.resource_attributes;
    resource_attributes.extend(options.service_name.map(|name| ("service.name".to_owned(), name)));
    resource_attributes.entry("service.name".to_owned()).or_insert_with(|| "tidemill".to_owned());
    let endpoint = Endpoint::new(&options.url, options.ca_file.as_deref(), &environment.access)?;
    Ok(Arc::new(Otlp {
        receiver: Receiver::new(endpoint, &options.headers, options.compression, environment)?,
        resource_attributes,
        sample_ratio,
        cache_bytes: usize::try_from(options.cache_bytes.map_or(16 << 20, |size| size.0))
            .unwrap_or(usize::MAX),
        size: BatchSize::new(
            options.batch_records.unwrap_or(2000),
            options.batch_bytes.unwrap_or(Size(2 << 20)),
        )?,
        saved_trackers: Arc::default(),
    }))
}

impl Target for Otlp {
    fn exports_activations(&self, _filter: &Filter) -> bool {
        false
    }

    fn test(&self, _filter: &Filter) -> Result<String, Failure> {
        self.receiver.connect()?.test()
    }

    fn replay(&self, replay: Replay<'_>) -> Result<(), Failure> {
        writer::replay(&self.receiver.connect()?, replay)
    }

    fn open(&self, context: Context) -> Result<Box<dyn Exporter>, Failure> {
        let spans = Arc::new(Spans::new(&context, &self.resource_attributes, self.sample_ratio));
        let writer = SpanWriter {
            sender: self.receiver.connect()?,
            spans: Arc::clone(&spans),
            partition: context.partition,
            bytes_max: self.size.bytes,
            dead_letters: context.dead_letters.clone(),
        };
        let pipeline = Pipeline::start(move |request| writer.write(request))?;
        let saved = locked(&self.saved_trackers).remove(&context.partition);
        let saved = saved.filter(|(valid_in, _)| *valid_in == (context.stream_id, context.term));
        Ok(Box::new(TraceExporter {
            tracker: saved.map(|(_, tracker)| tracker).unwrap_or_default(),
            spans,
            target: self.clone(),
            context,
            pipeline,
            buffered: Vec::new(),
            buffered_bytes: 0,
        }))
    }
}

struct TraceExporter {
    target: Otlp,
    context: Context,
    pipeline: Pipeline<Request>,
    tracker: Tracker,
    spans: Arc<Spans>,
    buffered: Vec<Ended>,
    /// The estimated size of the buffered elements' spans.
    buffered_bytes: usize,
}

impl TraceExporter {
    fn add(&mut self, batch: &Batch) -> Result<(), Failure> {
        for record in batch.records_where(Tracker::wants) {
            let record = record.map_err(Failure::of)?;
            let Some(ended) = self.tracker.take(&record).map_err(Failure::of)? else { continue };
            if !self.context.filter.matches(&record) || self.spans.is_sampled(&ended) == Some(false) {
                continue;
            }
            let (bytes, size) = (spans::estimated_bytes(&ended), self.target.size);
            if self.buffered.len() == size.records || self.buffered_bytes + bytes > size.bytes {
                self.send_buffered()?;
            }
            self.buffered.push(ended);
            self.buffered_bytes += bytes;
        }
        Ok(())
    }

    fn send_buffered(&mut self) -> Result<(), Failure> {
        tracker::complete(&mut self.buffered, &self.context)?;
        self.buffered.retain(|ended| self.spans.is_sampled(ended) == Some(true));
        self.buffered_bytes = 0;
        if !self.buffered.is_empty() {
            let elements = std::mem::take(&mut self.buffered);
            self.pipeline.submit(Request { encoded: self.spans.request(&elements), elements })?;
        }
        Ok(())
    }

    /// Leaves the tracker to the exporter that will continue from the last checkpoint.
    fn save_tracker(&mut self) {
        let mut tracker = std::mem::take(&mut self.tracker);
        tracker.roll_back();
        tracker.evict(self.target.cache_bytes);
        let Context { partition, stream_id, term, .. } = self.context;
        locked(&self.target.saved_trackers).insert(partition, ((stream_id, term), tracker));
    }
}

impl Exporter for TraceExporter {
    fn export(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.add(batch).inspect_err(|_| self.save_tracker())?;
        self.tracker.evict(self.target.cache_bytes);
        Ok(())
    }

    fn flush(&mut self, _place: SinkPosition) -> Result<Value, Failure> {
        self.send_buffered().and_then(|()| self.pipeline.wait()).inspect_err(|_| self.save_tracker())?;
        self.tracker.commit();
        Ok(Value::Null)
    }
}
