//! The record types of the log, with their binary and JSON encodings.
//!
//! A record is a command, an event or a rejection. It consists of a fixed-size [`RecordHeader`] and a value whose type
//! is given by its [`ValueType`]. The [`value`] module defines the values, and [`frame`] defines the messages between
//! the gateway and the shards.
//!
//! The gateway, the shards, the log, the replicas and the sinks all use the same encoding. Decoding is zero-copy: a
//! decoded value borrows from its encoded bytes. The log stores the records of an entry in a [`compact`] form.
//!
//! # Invariants
//!
//! - The meaning of an encoded field never changes. New fields are added at the end of a value, and fields that an
//!   older value lacks are decoded as their defaults.
//! - Decoding never panics. It returns either a value or [`Malformed`].
//! - This crate does not use disks, sockets, threads or clocks.

mod codec;
pub mod compact;
mod enums;
pub mod frame;
mod header;
pub mod host_key;
mod intent;
mod json;
mod json_cache;
mod json_length;
pub mod json_reader;
mod json_scan;
mod json_text;
mod key;
mod key_text;
pub mod limits;
mod list;
pub mod masks;
pub mod message_pack;
pub mod pattern;
pub mod print;
pub mod query;
pub mod slots;
pub mod submission;
pub mod task_headers;
pub mod task_pattern;
mod trace_context;
pub mod value;
mod value_type;

pub use codec::{Field, Input, Malformed, Out, Shape, SliceOut};
pub use enums::{
    AutoMapping, AwaitedOutcome, BatchOperationItemState, BatchOperationType, BpmnElementType, BpmnEventType,
    ChangeCause, ClusterVariableScope, ErrorType, GrowthStep, HistoryDeletionType, JobKind,
    JobListenerEventType, JobResultType, LimitPhase, PermitMode, PermitTable, PlanWarningType, RecordType,
    RejectionCause, RejectionType, StuckReason, TopicStage, VariableDocumentUpdateSemantic,
};
pub use header::{FLAG_PROCESSED, HEADER_BYTES, RawRecord, RecordHeader, RecordView, put_record, records};
pub use intent::*;
pub use json::{document_to_json, escape_json, message_pack_to_json, packed_to_json};
pub use json_cache::JsonCache;
pub use json_length::{JSON_BYTES_PER_BYTE_MAX, json_length};
pub use json_text::{JsonError, first_json_to_message_pack, json_to_message_pack};
pub use key::{KEY_PARTITION_SHIFT, compose_key, partition_of_key};
pub use key_text::{KEY_TEXT_SUFFIX, KeyForm, is_key_name, json_size, json_with_key_texts};
pub use list::{List, ListBuffer, put_nested};
pub use message_pack::{Document, PackedValue};
pub use serde::Serialize;
pub use tidemill_base::InvalidValue;
pub use trace_context::{TRACEPARENT, TraceContext, span_id};
pub use value_type::ValueType;

#[doc(hidden)]
pub use serde_json;

/// The version of Camunda whose features this broker serves. Clients and the Modeler read it from the topology.
pub const COMPATIBLE_VERSION: &str = "8.10.0";

/// The version of Zeebe whose JSON format exported records have. It is their `brokerVersion`, by which consumers choose a
/// parser, and a part of index names.
pub const RECORD_FORMAT_VERSION: &str = "8.6.0";

/// The tenant that owns all entities while multi-tenancy is off.
pub const DEFAULT_TENANT: &str = "<default>";
