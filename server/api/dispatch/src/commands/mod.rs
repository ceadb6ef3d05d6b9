//! The commands that clients can send, and their encoding as record values. Nothing here waits or knows a transport.
//!
//! Variables are JSON text; an empty string means none. A key of 0 and an empty id mean that none is given.
#![allow(missing_docs, reason = "fields have the names that Camunda's API documents")]

mod ad_hoc;
mod admin;
mod batch_operations;
mod cluster_variables;
mod conditionals;
mod job_policies;
mod job_result;
mod jobs;
mod messages;
mod modification;
mod process_instances;
mod resources;
mod user_tasks;

pub use ad_hoc::*;
pub use admin::*;
pub use batch_operations::*;
pub use cluster_variables::*;
pub use conditionals::*;
pub use job_policies::*;
pub use job_result::*;
pub use jobs::*;
pub use messages::*;
pub use modification::*;
pub use process_instances::*;
pub use resources::*;
pub use user_tasks::*;

use crate::auth::AuditTarget;
use tidemill_core::ids::PartitionId;
use tidemill_core::limits::NAME_BYTES_MAX;
use tidemill_record::limits::BUSINESS_ID_CHARS_MAX;
use tidemill_record::value::{IdempotentRequest, Value};
use tidemill_record::{Intent, ListBuffer, TraceContext, ValueType};

use crate::context::IdempotencyKey;
use crate::error::{ApiError, invalid};
use crate::route::{Route, correlation_hash};
use crate::tenant::Tenants;

/// A request that becomes one command in a partition's log.
pub trait Command: std::fmt::Debug + Send + Sync + 'static {
    /// Validates the request and encodes its record value into `scratch.value`. The scratch buffers start empty.
    ///
    /// # Errors
    /// INVALID_ARGUMENT.
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError>;

    /// The tenants that the request names.
    fn tenants(&self) -> Tenants<'_> {
        Tenants::None
    }

    /// A key that selects the topic if the request names none; 0 for none.
    fn topic_key(&self) -> i64 {
        0
    }

    /// The entities to authorize for a caller who is limited to some ids; `None` if it may affect any process.
    fn subject(&self) -> Option<Subject<'_>> {
        None
    }

    /// Adds details to the request's audit entry.
    fn describe(&self, _target: &mut AuditTarget) {}

    /// Whether the response comes only when a process instance completes.
    fn awaits_result(&self) -> bool {
        false
    }

    /// How long the client waits for the response; `None` for the gateway's default.
    fn timeout_ms(&self) -> Option<u64> {
        None
    }
}

/// The entities that a command affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject<'a> {
    /// A process or decision id, and keys of definitions or running entities.
    Entities { id: &'a str, keys: [i64; 2] },
    /// All processes that receive a message with this name.
    Message(&'a str),
    /// All processes that receive a signal with this name.
    Signal(&'a str),
}

impl<'a> Subject<'a> {
    fn definition(id: &'a str, key: i64) -> Option<Self> {
        (!id.is_empty() || key != 0).then_some(Self::Entities { id, keys: [key, 0] })
    }

    fn key(key: i64) -> Option<Self> {
        Self::definition("", key)
    }
}

/// Buffers for encoding commands, reused between requests.
#[derive(Default, Debug)]
pub struct Scratch {
    /// The encoded record value.
    pub value: Vec<u8>,
    /// Variables as MessagePack.
    document: Vec<u8>,
    pub(crate) list: ListBuffer,
    other_list: ListBuffer,
    /// Patterns of the processes whose jobs may be activated; empty for all.
    pub(crate) process_ids: ListBuffer,
    /// The first job that an activation considers.
    pub(crate) from_key: i64,
    /// The priority of that job.
    pub(crate) from_priority: i32,
    /// The size limit of one of several concurrent activations; 0 for a single one.
    pub(crate) share_bytes: i32,
    /// The tenant of the command's topic; empty if it has none.
    pub(crate) tenant: String,
    /// The trace context for a new instance.
    pub(crate) trace: Option<TraceContext>,
    /// The name of the authenticated caller, for a new instance.
    pub(crate) caller: String,
    /// The idempotency key, for a new instance.
    pub(crate) idempotency_key: IdempotencyKey,
    /// The idempotency key, for a message, a signal or a conditional evaluation; empty for none.
    pub(crate) event_key: String,
    /// The text that replaces the content when repetitions are compared; empty for none.
    pub(crate) digest: String,
    /// The partition to which another one has redirected the command.
    pub(crate) redirected_to: Option<PartitionId>,
}

impl Scratch {
    const RETAINED_BYTES_MAX: usize = 256 * 1024;

    /// The variables of the last command, as MessagePack.
    pub(crate) fn document(&self) -> &[u8] {
        &self.document
    }

    /// The route of a request that has an idempotency key, and that visits the owners of the slot of `slot_key`.
    fn idempotent_route(&self, slot_key: &str) -> Option<Route> {
        let first = || Route::IdempotencyKey(correlation_hash(slot_key));
        (!self.event_key.is_empty()).then(|| self.redirected_to.map_or_else(first, Route::Partition))
    }

    pub(crate) fn clear(&mut self) {
        for buffer in [&mut self.value, &mut self.document] {
            buffer.clear();
            buffer.shrink_to(Self::RETAINED_BYTES_MAX);
        }
        self.tenant.clear();
        self.trace = None;
        self.caller.clear();
        self.event_key.clear();
        self.digest.clear();
        (self.idempotency_key, self.redirected_to) = (IdempotencyKey::default(), None);
        self.process_ids.clear();
        (self.from_key, self.from_priority, self.share_bytes) = (i64::MIN, 0, 0);
        for list in [&mut self.list, &mut self.other_list] {
            if list.byte_count() > Self::RETAINED_BYTES_MAX {
                *list = ListBuffer::default()
            } else {
                list.clear()
            }
        }
    }
}

pub(crate) fn put_value<'a>(value: &impl Value<'a>, out: &mut Vec<u8>) {
    assert!(out.is_empty(), "a command has one value");
    value.put(out);
}

/// The sender and the digest count only with a key.
fn idempotent<'a>(key: &'a str, sender: &'a str, digest: &'a str) -> IdempotentRequest<'a> {
    if key.is_empty() { IdempotentRequest::default() } else { IdempotentRequest { key, sender, digest } }
}

fn push_all(list: &mut ListBuffer, texts: &[String]) {
    texts.iter().for_each(|text| list.push(&text.as_str()));
}

/// A command without its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    pub value_type: ValueType,
    pub intent: Intent,
    /// -1 for none.
    pub key: i64,
    /// The client's own reference; -1 for none.
    pub operation_reference: i64,
    pub route: Route,
    pub lane: Lane,
}

impl Header {
    fn for_key(value_type: ValueType, intent: impl Into<Intent>, key: i64, lane: Lane) -> Self {
        Self { key, lane, ..Self::without_key(value_type, intent, Route::Key(key)) }
    }

    pub(crate) fn without_key(value_type: ValueType, intent: impl Into<Intent>, route: Route) -> Self {
        Self {
            value_type,
            intent: intent.into(),
            key: -1,
            operation_reference: -1,
            route,
            lane: Lane::Normal,
        }
    }

    fn with_reference(self, operation_reference: Option<u64>) -> Self {
        Self { operation_reference: operation_reference.map_or(-1, |reference| reference as i64), ..self }
    }
}

/// The priority of a command under backpressure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Refused under overload.
    Normal,
    /// Finishes work instead of adding some, and has reserved capacity.
    Reserved,
}

/// Checks the length of a business id.
fn check_business_id(business_id: &str) -> Result<(), ApiError> {
    let length = business_id.chars().count();
    if length <= BUSINESS_ID_CHARS_MAX {
        return Ok(());
    }
    Err(invalid(format!(
        "The value for businessId has {length} characters but must have at most {BUSINESS_ID_CHARS_MAX}."
    )))
}

/// Bounds a name or id that a client chose.
fn check_name(field: &str, name: &str) -> Result<(), ApiError> {
    if name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    Err(invalid(format!("'{field}' has {} bytes; at most {NAME_BYTES_MAX} are allowed", name.len())))
}
