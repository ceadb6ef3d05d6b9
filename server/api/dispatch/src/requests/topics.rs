//! A gateway thread's view of the topics and their partitions, and topic selection for requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::auth::Principal;
use tidemill_cluster::{Policy, Topic, TopicDirectory};
use tidemill_core::ids::PartitionId;
use tidemill_core::limits::MESSAGE_BYTES_MAX;
use tidemill_record::{DEFAULT_TENANT, TopicStage, partition_of_key};

use super::{Failure, PendingRequests};
use crate::RequestContext;
use crate::commands::{ActivateJobs, Command};
use crate::error::{ApiError, foreign_tenant, invalid, unknown_catalog, unknown_partition, unknown_topic};
use crate::placement::{Placement, hash_of_variable};
use crate::route::correlation_hash;
use crate::tenant::{Tenants, check_tenant, check_tenants, is_default, public_id};

/// A topic and this thread's state for it.
#[derive(Debug)]
pub(crate) struct KnownTopic {
    pub(crate) topic: Topic,
    /// Its reachable partitions, in order.
    pub(crate) partitions: Vec<PartitionId>,
    /// The number of partitions at the end of the list that do not have the deployed resources yet.
    unready_count: usize,
    pub(crate) placement: Placement,
}

impl KnownTopic {
    /// The partitions that take new instances.
    pub(crate) fn placeable(&self) -> &[PartitionId] {
        &self.partitions[..self.partitions.len() - self.unready_count]
    }

    /// The index in [`Self::placeable`] of the partition that gets the messages with this hash.
    fn index_of_hash(&self, hash: i32) -> usize {
        self.placeable().binary_search(&self.topic.message_partition(hash)).unwrap_or(0)
    }
}

/// Placement of new instances in topics without their own policy.
#[derive(Debug, Clone, Default)]
pub struct PlacementSettings {
    /// The policy.
    pub policy: Policy,
    /// For placement by key: the variable to use if the client sends no key.
    pub variable: Option<String>,
}

#[derive(Debug)]
pub(crate) struct KnownTopics {
    topic_directory: Arc<TopicDirectory>,
    version: u64,
    thread: usize,
    /// Deleted topics stay in the list, because open requests refer to topics by index.
    pub(crate) list: Vec<KnownTopic>,
    /// The index in `list` of each partition's topic.
    of_partition: Vec<u16>,
}

impl KnownTopics {
    /// Starts with the default topic and the linked partitions.
    pub(crate) fn new(
        topic_directory: Arc<TopicDirectory>,
        reachable: Vec<PartitionId>,
        thread: usize,
    ) -> Self {
        let topic = Topic { added: Vec::new(), ..topic_directory.topics()[0].clone() };
        let placement = Placement::starting_at(thread);
        let default = KnownTopic { topic, partitions: reachable, unready_count: 0, placement };
        Self { topic_directory, version: 0, thread, list: vec![default], of_partition: Vec::new() }
    }

    fn of_partition(&self, partition: PartitionId) -> usize {
        self.of_partition.get(partition.get() as usize).map_or(0, |topic| usize::from(*topic))
    }

    /// The tenant of a partition's topic; empty if it has none.
    pub(super) fn tenant_of(&self, partition: PartitionId) -> &str {
        &self.list[self.of_partition(partition)].topic.tenant
    }

    fn position(&self, is_it: impl Fn(&Topic) -> bool) -> Option<usize> {
        self.list.iter().position(|known| !known.topic.is_deleted() && is_it(&known.topic))
    }
}

impl PendingRequests {
    /// Fails with UNAVAILABLE until the broker knows the catalog.
    pub(crate) fn require_catalog(&self) -> Result<(), ApiError> {
        if self.topics.topic_directory.is_complete() { Ok(()) } else { Err(unknown_catalog()) }
    }

    pub(crate) fn is_copy(&self) -> bool {
        self.config.topics.is_copy()
    }

    pub(crate) fn settings(&self) -> &tidemill_cluster::SharedSettings {
        self.config.topics.settings()
    }

    /// Applies changes of the topic directory.
    #[inline]
    pub(crate) fn refresh_topics(&mut self) {
        let version = self.topics.topic_directory.version();
        if version != self.topics.version {
            self.topics.version = version;
            self.reload_topics();
        }
    }

    #[cold]
    fn reload_topics(&mut self) {
        let all = self.topics.topic_directory.topics();
        while let Some(index) = self.topics.position(|known| all.iter().all(|it| it.first() != known.first()))
        {
            self.remove_topic(index);
        }
        for topic in all.iter() {
            let index = self.topics.position(|known| known.first() == topic.first()).unwrap_or_else(|| {
                let (partitions, placement) =
                    (topic.ids().collect(), Placement::starting_at(self.topics.thread));
                self.topics.list.push(KnownTopic {
                    topic: topic.clone(),
                    partitions,
                    unready_count: 0,
                    placement,
                });
                self.link_range(topic, self.topics.list.len() - 1);
                self.topics.list.len() - 1
            });
            topic.added.iter().for_each(|range| self.link_range(range, index));
            let known = &mut self.topics.list[index];
            let before = std::mem::replace(&mut known.topic, topic.clone());
            if !topic.added.is_empty() || !before.added.is_empty() {
                known.partitions = topic.partitions().collect();
                known.unready_count =
                    known.partitions.len() - topic.ranges(TopicStage::Moving).flatten().count();
                self.update_streams(index);
            }
            for range in before.added.iter().filter(|range| !topic.contains(range.first())) {
                self.unlink(range, || unknown_partition(range.first_partition.into()));
            }
        }
    }

    /// Stops routing to deleted partitions, and fails their open requests.
    fn unlink(&mut self, deleted: &Topic, error: impl Fn() -> ApiError) {
        deleted.ranges(TopicStage::Creating).flatten().for_each(|id| self.link_of[id as usize] = None);
        for open in
            self.open.slab.iter_mut().filter(|it| it.outcome.is_none() && deleted.contains(it.partition_id))
        {
            open.finish(Err(Failure::Failed(error())), self.now_ns / 1_000_000);
        }
    }

    fn link_range(&mut self, range: &Topic, topic: usize) {
        self.link_of.resize(self.link_of.len().max(range.end() as usize), None);
        self.topics.of_partition.resize(self.link_of.len(), 0);
        assert_eq!(range.shards.len(), range.partition_count as usize, "each partition has its shard");
        for (partition, shard) in range.range().zip(&range.shards) {
            self.links[usize::from(*shard)].is_used = true;
            self.link_of[partition as usize] = Some(usize::from(*shard));
            self.topics.of_partition[partition as usize] = topic as u16;
        }
    }

    /// Fails the open requests of a deleted topic, and ends its job streams and polls.
    fn remove_topic(&mut self, index: usize) {
        let known = &mut self.topics.list[index];
        (known.topic.stage, known.partitions, known.unready_count) = (TopicStage::Deleted, Vec::new(), 0);
        let topic = known.topic.clone();
        self.unlink(&topic, || unknown_topic(&topic.name));
        self.update_streams(index);
        self.config.availability.invalidate(self.now_ns / 1_000_000);
    }

    pub(crate) fn topic(&self, index: usize) -> &KnownTopic {
        &self.topics.list[index]
    }

    /// All topics, after a refresh.
    pub(crate) fn topics(&mut self) -> impl Iterator<Item = &Topic> {
        self.refresh_topics();
        self.topics.list.iter().map(|known| &known.topic).filter(|topic| !topic.is_deleted())
    }

    /// See [`crate::topics::default_replication_factor`].
    pub(crate) fn default_replication_factor(&mut self, name: &str) -> u32 {
        let existing = self.topics().find(|topic| topic.name == name).map(|topic| topic.replication_factor);
        existing.unwrap_or(self.topic(0).topic.replication_factor.clamp(1, self.topic_limits().0.max(1)))
    }

    /// The number of brokers and their partition capacity.
    pub(crate) fn topic_limits(&self) -> (u32, u32) {
        self.topics.topic_directory.limits()
    }

    /// See [`TopicDirectory::capacity`].
    pub(crate) fn capacity(&self) -> Option<&tidemill_cluster::Capacity> {
        self.topics.topic_directory.capacity()
    }

    /// Whether a key belongs to a deleted topic.
    pub(crate) fn is_key_deleted(&self, key: i64) -> bool {
        self.topics.topic_directory.is_key_deleted(key)
    }

    /// The topic of a partition.
    pub(crate) fn topic_of(&self, partition: PartitionId) -> usize {
        self.topics.of_partition(partition)
    }

    /// The topic of a partition that a key or a frame names; the default topic if there is no such partition.
    pub(crate) fn topic_of_number(&self, number: i64) -> usize {
        u32::try_from(number).ok().and_then(PartitionId::new).map_or(0, |partition| self.topic_of(partition))
    }

    /// The topic of this name.
    ///
    /// # Errors
    /// NOT_FOUND, or UNAVAILABLE while the broker does not know all topics.
    pub(crate) fn topic_named(&mut self, principal: &Principal, name: &str) -> Result<usize, ApiError> {
        let is_complete = self.topics.topic_directory.is_complete();
        self.refresh_topics();
        // Other tenants' topics count as missing.
        let is_it = |topic: &Topic| topic.name == name && principal.may_act_for(&topic.tenant);
        self.topics
            .position(is_it)
            .ok_or_else(|| if is_complete { unknown_topic(name) } else { unknown_catalog() })
    }

    /// The topic of a request: the one in its options, else the tenant's, else that of its key (0 for none), else the
    /// default.
    ///
    /// # Errors
    /// NOT_FOUND for an unknown name, INVALID_ARGUMENT if the request names several topics.
    pub(crate) fn choose(
        &mut self,
        context: &RequestContext,
        tenants: Tenants<'_>,
        key: i64,
    ) -> Result<usize, ApiError> {
        let is_complete = self.topics.topic_directory.is_complete();
        self.refresh_topics();
        let named = context
            .options
            .topic
            .as_deref()
            .map(|name| self.topic_named(&context.principal, name))
            .transpose()?;
        let mut chosen = named;
        for tenant in tenants.iter() {
            if !context.principal.may_act_for(tenant) && (!is_default(tenant) || tenants.len() > 1) {
                return Err(foreign_tenant(tenant));
            }
            let bound = match is_default(tenant) {
                // A request that names a topic need not name its tenant.
                true if named.is_some() || tenants.len() == 1 => continue,
                true => 0,
                // Tenants without a topic are refused with Zeebe's message.
                false => match self.topics.position(|topic| topic.tenant == tenant) {
                    Some(index) => index,
                    None if is_complete => continue,
                    None => return Err(unknown_catalog()),
                },
            };
            if chosen.is_some_and(|other| other != bound) {
                let text =
                    "Expected to handle the request in one topic, but its topic and tenants refer to several";
                return Err(invalid(text));
            }
            chosen = Some(bound);
        }
        if let Some(index) = chosen {
            return Ok(index);
        }
        Ok(Some(self.topic_of_number(partition_of_key(key)))
            .filter(|index| key > 0 && !self.topic(*index).topic.is_deleted())
            .unwrap_or(0))
    }

    /// Like [`Self::choose`], and checks that the caller may use the topic.
    pub(crate) fn choose_own(
        &mut self,
        context: &RequestContext,
        tenants: Tenants<'_>,
        key: i64,
    ) -> Result<usize, ApiError> {
        let index = self.choose(context, tenants, key)?;
        let tenant = &self.topic(index).topic.tenant;
        if context.principal.may_act_for(tenant) { Ok(index) } else { Err(foreign_tenant(tenant)) }
    }

    /// Splits a request for jobs into one request per topic. It has several topics if it names several tenants, or all of
    /// the caller's, and no topic.
    ///
    /// # Errors
    /// As for [`Self::choose_own`], or INVALID_ARGUMENT for a tenant without a topic.
    pub(crate) fn split_by_topic(
        &mut self,
        rpc: &str,
        mut request: ActivateJobs,
        context: &RequestContext,
    ) -> Result<Vec<(usize, ActivateJobs)>, ApiError> {
        if request.uses_assigned_tenants {
            request.tenant_ids.clear();
        }
        if context.options.topic.is_some() || (!request.uses_assigned_tenants && request.tenant_ids.len() < 2)
        {
            let topic = self.choose_own(context, request.tenants(), 0)?;
            check_tenants(rpc, &request.tenant_ids, &self.topic(topic).topic.tenant)?;
            return Ok(vec![(topic, request)]);
        }
        let mut topics = BTreeSet::new();
        for tenant in std::mem::take(&mut request.tenant_ids) {
            let topic = self.choose_own(context, Tenants::One(&tenant), 0)?;
            check_tenant(rpc, &tenant, &self.topic(topic).topic.tenant)?;
            topics.insert(topic);
        }
        if request.uses_assigned_tenants {
            // The default tenant's topic is the first one. Other topics without a tenant are reached only by name.
            self.refresh_topics();
            let all = self.topics.list.iter().map(|known| &known.topic).enumerate();
            let of_tenants =
                all.filter(|(index, topic)| *index == 0 || !(topic.tenant.is_empty() || topic.is_deleted()));
            topics.extend(
                of_tenants.filter(|(_, topic)| context.principal.may_act_for(&topic.tenant)).map(|it| it.0),
            );
        }
        if topics.is_empty() {
            return Err(foreign_tenant(DEFAULT_TENANT));
        }
        // Each topic gets a copy of the request. Together, the copies may be as large as one request.
        let names = request.fetch_variables.iter().chain([&request.job_type, &request.worker]);
        if names.map(|name| size_of::<String>() + name.len()).sum::<usize>() * topics.len()
            > MESSAGE_BYTES_MAX
        {
            return Err(invalid(
                "The request is too large for this many tenants; fetch fewer variables or use fewer tenants",
            ));
        }
        let part = |topic: usize| {
            let tenant_ids = vec![public_id(&self.topic(topic).topic.tenant).to_owned()];
            (topic, ActivateJobs { tenant_ids, uses_assigned_tenants: false, ..request.clone() })
        };
        Ok(topics.into_iter().map(part).collect())
    }

    /// Whether a partition's topic has reached its share of open requests: half, if there are several topics.
    pub(crate) fn is_topic_full(&self, partition: PartitionId) -> bool {
        if self.topics.list[1..].iter().rev().all(|known| known.topic.is_deleted()) {
            return false;
        }
        let partitions = &self.topics.list[self.topic_of(partition)].partitions;
        let open: usize = partitions.iter().map(|partition| self.open.count_at(*partition) as usize).sum();
        open >= self.config.open_request_count_max / 2
    }

    /// The index of the first partition to try for a new instance, and whether it is the only one allowed.
    pub(crate) fn start_index(
        &mut self,
        topic: usize,
        is_creation: bool,
        (key, business_id_hash): (Option<&str>, Option<i32>),
    ) -> (usize, bool) {
        let known = &mut self.topics.list[topic];
        let count = known.placeable().len();
        let policy = known.topic.placement.unwrap_or(self.config.placement.policy);
        match policy {
            _ if !is_creation => {}
            Policy::RoundRobin => {}
            Policy::LeastLoaded => {
                let (topic_directory, open) = (&self.topics.topic_directory, &self.open);
                let load = |partition: PartitionId| {
                    u64::from(topic_directory.load(partition)) + u64::from(open.count_at(partition))
                };
                return (known.placement.least_loaded(&known.partitions[..count], load), false);
            }
            Policy::ByKey => {
                let variable = self.config.placement.variable.as_deref();
                let hash = key.map(correlation_hash);
                let hash = hash
                    .or_else(|| variable.and_then(|name| hash_of_variable(self.scratch.document(), name)));
                if let Some(hash) = hash {
                    return (known.index_of_hash(hash), true);
                }
            }
        }
        // If uniqueness is turned on later, the partition of the id already knows the instance, unless the topic grew.
        let of_id = business_id_hash.map(|hash| known.index_of_hash(hash));
        let open_count = |partition| u64::from(self.open.count_at(partition));
        (
            of_id.unwrap_or_else(|| known.placement.next_responsive(&known.partitions[..count], open_count)),
            false,
        )
    }
}
