//! Turns ended element instances into spans, and decides which traces are sampled.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, SpanKind};
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, SpanFlags, Status};
use prost::Message;
use tidemill_record::{BpmnEventType, DEFAULT_TENANT, ProcessInstanceIntent, span_id};

use super::tracker::Ended;
use crate::exporter::Context;

/// The trace flags of an instance without a trace context: only "sampled" is set.
const OWN_TRACE_FLAGS: u8 = 1;
/// The number of values of the last seven bytes of a trace ID, which decide whether the trace is sampled.
const RANDOM_VALUE_COUNT: u64 = 1 << 56;

/// Builds the spans of one partition.
pub struct Spans {
    resource: Resource,
    stream_id: i64,
    /// Traces whose random value is below this are dropped.
    threshold: u64,
}

impl Spans {
    pub fn new(context: &Context, resource_attributes: &BTreeMap<String, String>, sample_ratio: f64) -> Self {
        let topic = &context.topic;
        let mut attributes = vec![
            text("tidemill.topic", &topic.name),
            text("tidemill.tenant.id", if topic.tenant.is_empty() { DEFAULT_TENANT } else { &topic.tenant }),
            attribute("tidemill.partition.id", Value::IntValue(context.partition.into())),
        ];
        attributes.retain(|it| !resource_attributes.contains_key(&it.key));
        attributes.extend(resource_attributes.iter().map(|(name, value)| text(name, value)));
        Self {
            resource: Resource { attributes, ..Resource::default() },
            stream_id: context.stream_id,
            threshold: RANDOM_VALUE_COUNT - (sample_ratio * RANDOM_VALUE_COUNT as f64) as u64,
        }
    }

    /// All clusters use the same keys, and a restored cluster reuses them. The stream ID keeps their traces apart.
    fn own_trace_id(&self, root: i64) -> [u8; 16] {
        let hash = digest(&SHA256, [self.stream_id.to_be_bytes(), root.to_be_bytes()].as_flattened());
        *hash.as_ref().first_chunk().expect("the hash has 32 bytes")
    }

    /// Whether an element's trace is exported. Returns `None` if that depends on a root instance that is not known yet.
    pub fn is_sampled(&self, ended: &Ended) -> Option<bool> {
        let random_value = |root| u128::from_be_bytes(self.own_trace_id(root)) as u64 % RANDOM_VALUE_COUNT;
        match (ended.caller, ended.summary.root) {
            (Some(caller), _) => Some(caller.is_sampled()),
            (None, _) if self.threshold == 0 => Some(true),
            (None, 0) => None,
            (None, root) => Some(random_value(root) >= self.threshold),
        }
    }

    /// Encodes the request that exports these elements.
    pub fn request(&self, elements: &[Ended]) -> Vec<u8> {
        let scope_spans = vec![ScopeSpans {
            scope: Some(InstrumentationScope {
                name: "tidemill".to_owned(),
                ..InstrumentationScope::default()
            }),
            spans: elements.iter().map(|ended| self.span(ended)).collect(),
            ..ScopeSpans::default()
        }];
        let spans =
            ResourceSpans { resource: Some(self.resource.clone()), scope_spans, ..ResourceSpans::default() };
        ExportTraceServiceRequest { resource_spans: vec![spans] }.encode_to_vec()
    }

    fn span(&self, ended: &Ended) -> Span {
        let Ended { header, caller, summary, .. } = ended;
        let (value, caller) = (ended.value(), caller.as_ref());
        let mut flags = u32::from(caller.map_or(OWN_TRACE_FLAGS, |it| it.flags))
            | SpanFlags::ContextHasIsRemoteMask as u32;
        let parent_key =
            [value.flow_scope_key, value.parent_element_instance_key].into_iter().find(|key| *key >= 0);
        let parent_span_id = match (parent_key, caller) {
            (Some(key), _) => span_id(caller, key).to_vec(),
            (None, Some(caller)) => {
                flags |= SpanFlags::ContextIsRemoteMask as u32;
                caller.parent_id.to_vec()
            }
            (None, None) => Vec::new(),
        };
        let is_terminated = header.intent == ProcessInstanceIntent::ElementTerminated.into();
        let mut attributes = Vec::with_capacity(12);
        attributes.extend([
            text("tidemill.process.id", value.bpmn_process_id),
            attribute("tidemill.process.version", Value::IntValue(value.version.into())),
            key("tidemill.process_definition.key", value.process_definition_key),
            key("tidemill.process_instance.key", value.process_instance_key),
            key("tidemill.root_process_instance.key", summary.root),
            key("tidemill.element_instance.key", header.key),
            text("tidemill.element.type", value.bpmn_element_type.name()),
            text("tidemill.element.state", if is_terminated { "TERMINATED" } else { "COMPLETED" }),
        ]);
        if value.bpmn_event_type != BpmnEventType::Unspecified {
            attributes.push(text("tidemill.element.event_type", value.bpmn_event_type.name()));
        }
        if !summary.business_id.is_empty() {
            attributes.push(text("tidemill.business_id", &summary.business_id));
        }
        if !ended.is_complete {
            attributes.push(attribute("tidemill.incomplete", Value::BoolValue(true)));
        }
        let mut error = is_terminated.then_some(("TERMINATED", "The element instance was terminated"));
        let mut events = Vec::new();
        if let Some(incident) = &summary.last_incident {
            error = Some((incident.error_type.name(), &incident.message));
            attributes
                .push(attribute("tidemill.incident.count", Value::IntValue(summary.incident_count.into())));
            events.push(Event {
                time_unix_nano: nanoseconds(incident.created),
                name: "incident".to_owned(),
                attributes: vec![key("tidemill.incident.key", incident.key)],
                ..Event::default()
            });
        }
        attributes.extend(error.map(|(kind, _)| text("error.type", kind)));
        // The broker's clock may have been set back while the element ran.
        let started =
            if summary.started == 0 { header.timestamp } else { summary.started.min(header.timestamp) };
        Span {
            trace_id: caller.map_or_else(|| self.own_trace_id(summary.root), |it| it.trace_id).to_vec(),
            span_id: span_id(caller, header.key).to_vec(),
            parent_span_id,
            flags,
            name: value.element_id.to_owned(),
            kind: SpanKind::Internal.into(),
            start_time_unix_nano: nanoseconds(started),
            end_time_unix_nano: nanoseconds(header.timestamp),
            attributes,
            events,
            dropped_events_count: summary.incident_count.saturating_sub(1),
            status: error
                .map(|(_, message)| Status { message: message.to_owned(), code: StatusCode::Error.into() }),
            ..Span::default()
        }
    }
}

/// The approximate size of an element's encoded span.
pub fn estimated_bytes(ended: &Ended) -> usize {
    let incident = ended.summary.last_incident.as_ref().map_or(0, |it| 150 + it.message.len());
    550 + ended.record().body.len() + ended.summary.business_id.len() + incident
}

fn nanoseconds(time_ms: i64) -> u64 {
    u64::try_from(time_ms).unwrap_or(0).saturating_mul(1_000_000)
}

fn attribute(name: &str, value: Value) -> KeyValue {
    KeyValue { key: name.to_owned(), value: Some(AnyValue { value: Some(value) }), ..KeyValue::default() }
}

fn text(name: &str, text: &str) -> KeyValue {
    attribute(name, Value::StringValue(text.to_owned()))
}

/// Keys are strings, because user interfaces that are written in JavaScript round large integers.
fn key(name: &str, key: i64) -> KeyValue {
    attribute(name, Value::StringValue(key.to_string()))
}
