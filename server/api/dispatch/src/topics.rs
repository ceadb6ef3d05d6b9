//! The topics and partitions that a caller may use.

use crate::auth::Principal;
use tidemill_cluster::Topic;
use tidemill_core::ids::{Key, PartitionId};

use crate::error::invalid;
use crate::requests::thread_local;
use crate::tenant::Tenants;
use crate::{ApiError, RequestContext};

/// All topics of the cluster, in the order of their partitions. The default topic comes first.
pub fn all() -> Vec<Topic> {
    thread_local::with(|requests| requests.topics().cloned().collect())
}

/// Whether a named job limit may have hosts, as far as this broker knows without asking partition 1.
pub fn may_have_host_limits() -> bool {
    thread_local::with(|requests| requests.may_have_host_limits())
}

/// Checks that the broker knows the cluster's topics and brokers.
///
/// # Errors
/// UNAVAILABLE until then.
pub fn require_catalog() -> Result<(), ApiError> {
    thread_local::with(|requests| requests.require_catalog())
}

/// Whether any topic has a job policy, as far as this broker knows.
pub fn has_job_policies() -> bool {
    thread_local::with(|requests| requests.settings().has_job_policies())
}

/// See [`tidemill_cluster::TopicDirectory::is_copy`].
pub fn is_copy() -> bool {
    thread_local::with(|requests| requests.is_copy())
}

/// The topics of the caller's tenants.
pub fn visible(principal: &Principal) -> Vec<Topic> {
    all().into_iter().filter(|topic| principal.may_act_for(&topic.tenant)).collect()
}

/// The topic with this name. Topics of other tenants count as missing.
///
/// # Errors
/// NOT_FOUND.
pub fn named(principal: &Principal, name: &str) -> Result<Topic, ApiError> {
    thread_local::with(|requests| {
        requests.topic_named(principal, name).map(|index| requests.topic(index).topic.clone())
    })
}

/// Like [`named`], and also finds a topic of the catalog that this broker has not started.
///
/// # Errors
/// NOT_FOUND.
pub fn committed(principal: &Principal, name: &str) -> Result<Topic, ApiError> {
    named(principal, name)
        .or_else(|error| of_catalog(name).filter(|topic| principal.may_act_for(&topic.tenant)).ok_or(error))
}

fn of_catalog(name: &str) -> Option<Topic> {
    thread_local::with(|requests| requests.capacity()?.committed_topic(name))
}

/// The topic of a key, if the caller may use it.
pub fn of_key(principal: &Principal, key: i64) -> Option<Topic> {
    let partition = Key::from_raw(key).partition()?;
    let is_match = |topic: &&Topic| topic.contains(partition) && principal.may_act_for(&topic.tenant);
    thread_local::with(|requests| requests.topics().find(is_match).cloned())
}

/// The topic of a request: the one in its options, else that of its tenants, else that of `key` (0 for none), else the
/// default topic. The caller may lack access to the last two; see [`choose_own`].
///
/// # Errors
/// NOT_FOUND for an unknown name, INVALID_ARGUMENT if the request names several topics.
pub fn choose(context: &RequestContext, tenants: Tenants<'_>, key: i64) -> Result<Topic, ApiError> {
    thread_local::with(|requests| {
        requests.choose(context, tenants, key).map(|index| requests.topic(index).topic.clone())
    })
}

/// Like [`choose`], and checks that the caller may use the topic.
///
/// # Errors
/// As for [`choose`], or PERMISSION_DENIED.
pub fn choose_own(context: &RequestContext, tenants: Tenants<'_>, key: i64) -> Result<Topic, ApiError> {
    thread_local::with(|requests| {
        requests.choose_own(context, tenants, key).map(|index| requests.topic(index).topic.clone())
    })
}

/// The partitions of the named topic, or of all of the caller's topics.
///
/// # Errors
/// NOT_FOUND.
pub fn partitions(principal: &Principal, topic: Option<&str>) -> Result<Vec<PartitionId>, ApiError> {
    match topic {
        Some(name) => Ok(named(principal, name)?.partitions().collect()),
        None => Ok(visible(principal).iter().flat_map(Topic::partitions).collect()),
    }
}

/// The replication factor for a topic whose creator specifies none: its current one if it exists, else that of the default
/// topic, but at most the number of brokers.
pub fn default_replication_factor(name: &str) -> u32 {
    thread_local::with(|requests| requests.default_replication_factor(name))
}

/// Checks a new topic against the limits that the catalog does not know: the number of brokers, and their shards, open files
/// and memory.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn check_new(topic: &Topic) -> Result<(), ApiError> {
    let existing = all();
    if existing.iter().any(|known| known.name == topic.name) || of_catalog(&topic.name).is_some() {
        return Ok(());
    }
    let (brokers, partitions_max) = thread_local::with(|requests| requests.topic_limits());
    let (factor, taken) =
        (topic.replication_factor, existing.iter().flat_map(Topic::partitions).count() as u32);
    if !(1..=brokers).contains(&factor) {
        return Err(invalid(format!(
            "the replication factor must be between 1 and the number of brokers ({brokers}), but was {factor}"
        )));
    }
    if u64::from(taken) + u64::from(topic.partition_count) > u64::from(partitions_max) {
        return Err(invalid(format!(
            "this broker's shards can hold at most {partitions_max} partitions, and {taken} already exist; \
             start it with more --shards"
        )));
    }
    thread_local::with(|requests| requests.capacity().map_or(Ok(()), |it| it.check_topic(topic)))
        .map_err(|error| invalid(error.0))
}
