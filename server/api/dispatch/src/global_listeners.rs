//! Global task listeners. Partition 1 decides on changes and distributes them to all topics.

use crate::auth::Principal;
use serde::{Deserialize, Serialize};
use tidemill_cluster::Topic;
use tidemill_core::InvalidValue;
use tidemill_core::ids::PartitionId;
use tidemill_record::query::ListGlobalListeners;
use tidemill_record::value::{GlobalListenerBatchValue, GlobalListenerValue};
use tidemill_record::{GlobalListenerBatchIntent, GlobalListenerIntent, ListBuffer, ValueType};

use crate::commands::{Command, Header, Scratch, put_value};
use crate::error::invalid;
use crate::route::Route;
use crate::{ApiError, RequestContext, call, query};

/// The definition of a global listener.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "fields have the names that Camunda's API documents")]
pub struct GlobalListener {
    pub id: String,
    #[serde(rename = "type")]
    pub job_type: String,
    pub retries: i32,
    pub event_types: Vec<String>,
    pub after_non_global: bool,
    pub priority: i32,
}

impl GlobalListener {
    /// A listener with the default retries, position and priority.
    pub fn new(id: String, job_type: String, event_types: Vec<String>) -> Self {
        let GlobalListenerValue { retries, after_non_global, priority, .. } = GlobalListenerValue::default();
        Self { id, job_type, retries, event_types, after_non_global, priority }
    }

    /// Validates the definition.
    ///
    /// # Errors
    /// A description of the first invalid field.
    pub fn validate(&self) -> Result<(), InvalidValue> {
        self.with_value(|value| value.validate())
    }

    fn with_value<T>(&self, act: impl FnOnce(&GlobalListenerValue<'_>) -> T) -> T {
        let mut event_types = ListBuffer::default();
        self.event_types.iter().for_each(|name| event_types.push(&name.as_str()));
        act(&GlobalListenerValue {
            id: &self.id,
            job_type: &self.job_type,
            retries: self.retries,
            event_types: event_types.as_list(),
            after_non_global: self.after_non_global,
            priority: self.priority,
        })
    }
}

/// A list of listeners, and the key of the change that produced it.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct ListenerBatch {
    /// 0 if the listeners were never changed.
    #[serde(rename = "globalListenerBatchKey")]
    pub change_key: i64,
    /// The listeners.
    pub listeners: Vec<GlobalListener>,
}

impl ListenerBatch {
    /// Appends the encoded `GlobalListenerBatchValue` to an empty buffer.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut listeners = ListBuffer::default();
        self.listeners.iter().for_each(|listener| listener.with_value(|value| listeners.push(value)));
        put_value(
            &GlobalListenerBatchValue {
                change_key: self.change_key,
                listeners: listeners.as_list(),
                ..Default::default()
            },
            out,
        );
    }
}

/// The listeners of a topic. A configured listener replaces a stored one with the same id.
#[derive(Debug, Default, Deserialize)]
pub struct Listeners {
    /// From the configuration file.
    pub configured: Vec<GlobalListener>,
    /// From the API.
    pub stored: ListenerBatch,
}

/// Reads the listeners from the first partition of a topic.
///
/// # Errors
/// As for [`query`].
pub async fn read(principal: &Principal, topic: &Topic) -> Result<Listeners, ApiError> {
    Ok(query(principal, topic.first(), &ListGlobalListeners {}).await?.parse_as()?.unwrap_or_default())
}

#[derive(Debug)]
struct Change(GlobalListenerIntent, GlobalListener);

impl Command for Change {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let Self(intent, listener) = self;
        if *intent != GlobalListenerIntent::Delete {
            listener.validate().map_err(|problem| invalid(format!("{problem}.")))?;
        }
        listener.with_value(|value| put_value(value, &mut scratch.value));
        Ok(Header::without_key(ValueType::GlobalListener, *intent, Route::Catalog))
    }
}

#[derive(Debug)]
struct CopyToTopic(PartitionId);

impl Command for CopyToTopic {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let value = GlobalListenerBatchValue { first_partition: self.0.into(), ..Default::default() };
        put_value(&value, &mut scratch.value);
        Ok(Header::without_key(
            ValueType::GlobalListenerBatch,
            GlobalListenerBatchIntent::Copy,
            Route::Catalog,
        ))
    }
}

/// Creates, updates or deletes a listener in all topics. The caller must have checked the access to them.
///
/// # Errors
/// The change is rejected, or a topic is unavailable. That topic gets the change when it is available again.
pub async fn change(
    intent: GlobalListenerIntent,
    listener: GlobalListener,
    context: &RequestContext,
) -> Result<(), ApiError> {
    call(Change(intent, listener), context).await.map(drop)
}

/// Waits until a new topic has the listeners.
///
/// # Errors
/// The topic is unavailable.
pub async fn await_copy(topic: &Topic) -> Result<(), ApiError> {
    call(CopyToTopic(topic.first()), &RequestContext::unrestricted()).await.map(drop)
}
