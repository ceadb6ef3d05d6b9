//! The number of replicas that a broker's open files and memory allow. Each broker registers these resources with its settings,
//! so any broker can check a change for all of them. Brokers of release 0.5 register none, and are not checked.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidemill_core::InvalidValue;
use tidemill_core::ids::BrokerId;

use crate::{Catalog, ReplicaPlacement, Topic};

/// The key of the resources among a broker's registered settings. Unlike those, they may differ between brokers.
pub(crate) const RESOURCES_KEY: &str = "resources";
/// A replica keeps up to 15 files open, and a quarter of the limit remains for clients.
const REPLICA_FILES: u64 = 20;
/// The memory budget for the buffers of a replica's log and history under a light load.
const REPLICA_MEMORY_MIB: u64 = 5;

/// The limits of a broker's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resources {
    /// The limit for open files.
    pub files: u64,
    /// The memory budget.
    pub memory_mib: u64,
}

impl Resources {
    /// The key and the value to register.
    pub fn entry(self) -> (String, String) {
        (RESOURCES_KEY.to_owned(), format!("{},{}", self.files, self.memory_mib))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split(',').map(|it| it.parse().ok());
        Some(Self { files: numbers.next()??, memory_mib: numbers.next()?? })
    }

    /// Checks that a broker can hold this many replicas.
    ///
    /// # Errors
    /// The exceeded limit and the remedy.
    pub fn check(self, broker: BrokerId, replica_count: u64) -> Result<(), InvalidValue> {
        let Self { files, memory_mib } = self;
        let (files_needed, mib_needed) = (replica_count * REPLICA_FILES, replica_count * REPLICA_MEMORY_MIB);
        let (limit, count_max, remedy) = if files < files_needed {
            let remedy = format!("`ulimit -n` or LimitNOFILE to at least {files_needed}");
            (format!("limit of {files} open files"), files / REPLICA_FILES, remedy)
        } else if memory_mib < mib_needed {
            let remedy = format!("--memory to at least {mib_needed}M");
            (format!("memory budget of {memory_mib} MiB"), memory_mib / REPLICA_MEMORY_MIB, remedy)
        } else {
            return Ok(());
        };
        Err(InvalidValue(format!(
            "broker {broker} would hold {replica_count} partitions, but its {limit} allows {count_max}; use fewer \
             partitions, or raise its {remedy}"
        )))
    }
}

/// The committed catalog, with what is needed to count the replicas of each broker.
#[derive(Debug)]
pub struct Capacity {
    pub(crate) catalog: Arc<Catalog>,
    /// This broker.
    pub(crate) broker: BrokerId,
    /// The range that the default topic was created with.
    pub(crate) default: Topic,
}

impl Capacity {
    /// The committed topic with this name, even if this broker could not start it.
    pub fn committed_topic(&self, name: &str) -> Option<Topic> {
        self.catalog
            .topics()
            .into_iter()
            .find(|it| it.name == name && it.extends.is_none() && !it.is_deleted())
    }

    /// Checks a topic that has no partition numbers yet.
    ///
    /// # Errors
    /// As for [`Self::check_change`].
    pub fn check_topic(&self, topic: &Topic) -> Result<(), InvalidValue> {
        let placement = self.catalog.placement();
        let added = Topic { first_partition: self.catalog.next_partition(), ..topic.clone() };
        self.check_change(&placement, &placement, Some(&added))
    }

    /// Checks the brokers that would gain replicas. A broker that is above its limit does not prevent other changes.
    ///
    /// # Errors
    /// The exceeded limit and the remedy.
    pub fn check_change(
        &self,
        before: &ReplicaPlacement,
        after: &ReplicaPlacement,
        added: Option<&Topic>,
    ) -> Result<(), InvalidValue> {
        let topics = self.catalog.topics();
        let replica_counts = |placement: &ReplicaPlacement, added: Option<&Topic>| {
            let mut counts = BTreeMap::<BrokerId, u64>::new();
            for range in topics.iter().filter(|it| !it.is_deleted()).chain([&self.default]).chain(added) {
                for broker in range.ids().flat_map(|id| placement.wanted(id, range.replication_factor)) {
                    *counts.entry(broker).or_default() += 1;
                }
            }
            counts
        };
        let current = replica_counts(before, None);
        for (broker, count) in replica_counts(after, added) {
            if current.get(&broker).is_none_or(|current| count > *current)
                && let Some(resources) = self.resources_of(broker)
            {
                resources.check(broker, count)?;
            }
        }
        Ok(())
    }

    fn resources_of(&self, broker: BrokerId) -> Option<Resources> {
        let settings = if broker == self.broker {
            self.catalog.settings().own()
        } else {
            self.catalog.registered_settings(broker)?
        };
        Resources::parse(settings.get(RESOURCES_KEY)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClusterView, Distribution, PartitionMap};

    fn view(distribution: Distribution, resources: Resources) -> ClusterView {
        let view = ClusterView::new("h0:26500".into(), PartitionMap::new(distribution, BrokerId(0), 1));
        view.settings().set_own([resources.entry()].into());
        view
    }

    fn check(view: &ClusterView, partition_count: u32, replication_factor: u32) -> Result<(), String> {
        let topic = Topic { partition_count, replication_factor, ..Topic::default() };
        view.topic_directory().capacity().unwrap().check_topic(&topic).map_err(|error| error.0)
    }

    #[test]
    fn only_the_replicas_of_a_broker_count_toward_its_limits() {
        let view = view(Distribution::new(3, 3, 3).unwrap(), Resources { files: 256, memory_mib: 1024 });
        assert_eq!((check(&view, 9, 3), check(&view, 27, 1)), (Ok(()), Ok(())));
        let refusal = check(&view, 10, 3).unwrap_err();
        assert!(
            refusal.contains("13 partitions") && refusal.contains("LimitNOFILE to at least 260"),
            "{refusal}"
        );
        assert!(!view.settings().effective().contains_key(RESOURCES_KEY));
    }

    #[test]
    fn a_broker_above_its_limit_prevents_only_changes_that_add_to_it() {
        let view = view(Distribution::new(1, 30, 1).unwrap(), Resources { files: 1 << 20, memory_mib: 128 });
        let placement = view.catalog().placement();
        assert_eq!(
            view.topic_directory()
                .capacity()
                .unwrap()
                .check_change(&placement, &placement, None)
                .map_err(|error| error.0),
            Ok(())
        );
        assert!(check(&view, 1, 1).unwrap_err().contains("--memory to at least 155M"));
    }
}
