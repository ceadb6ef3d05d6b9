//! Commands for topics, the engine's clock and purges.

use tidemill_cluster::{Policy, Topic};
use tidemill_core::ids::PartitionId;
use tidemill_record::value::{ClockValue, PurgeValue, TopicValue};
use tidemill_record::{ClockIntent, PurgeIntent, TopicIntent, ValueType};

use super::{Command, Header, Scratch, check_name, put_value};
use crate::ApiError;
use crate::route::Route;
use crate::tenant::public_id;

/// The catalog assigns the topic's partitions.
#[derive(Debug)]
pub struct CreateTopic(pub Topic);

impl Command for CreateTopic {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let Self(topic) = self;
        check_name("name", &topic.name)?;
        check_name("tenant", &topic.tenant)?;
        let value = TopicValue {
            name: &topic.name,
            partition_count: i32::try_from(topic.partition_count).unwrap_or(i32::MAX),
            replication_factor: i32::try_from(topic.replication_factor).unwrap_or(i32::MAX),
            tenant_id: &topic.tenant,
            placement: topic.placement.map_or("", Policy::name),
            ..TopicValue::default()
        };
        put_value(&value, &mut scratch.value);
        Ok(Header::without_key(ValueType::Topic, TopicIntent::Create, Route::Catalog))
    }
}

/// Adds partitions to a topic.
#[derive(Debug)]
pub struct ExtendTopic {
    pub name: String,
    /// The topic's tenant. Readers of the log see the name only if they have access to it.
    pub tenant: String,
    /// The new total.
    pub partition_count: u32,
    /// The replication factor that the default topic was created with.
    pub default_factor: u32,
}

impl Command for ExtendTopic {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let value = TopicValue {
            name: &self.name,
            tenant_id: &self.tenant,
            partition_count: i32::try_from(self.partition_count).unwrap_or(i32::MAX),
            replication_factor: self.default_factor as i32,
            ..TopicValue::default()
        };
        put_value(&value, &mut scratch.value);
        Ok(Header::without_key(ValueType::Topic, TopicIntent::Extend, Route::Catalog))
    }
}

/// Deletes a topic and all its data.
#[derive(Debug)]
pub struct DeleteTopic(pub Topic);

impl Command for DeleteTopic {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        put_value(&self.0.to_record(), &mut scratch.value);
        Ok(Header::without_key(ValueType::Topic, TopicIntent::Delete, Route::Catalog))
    }
}

/// Changes the clock of all partitions of a topic. Times are in milliseconds.
#[derive(Debug)]
pub enum SetClock {
    /// Stops the clock at this time.
    Pin(i64),
    /// Advances the clock. It keeps running unless it is pinned.
    Add(i64),
    /// Returns to the system time.
    Reset,
}

impl Command for SetClock {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let (intent, time, added) = match self {
            Self::Pin(time) => (ClockIntent::Pin, *time, 0),
            Self::Add(added) => (ClockIntent::Pin, 0, *added),
            Self::Reset => (ClockIntent::Reset, 0, 0),
        };
        put_value(&ClockValue { time, added, ..ClockValue::default() }, &mut scratch.value);
        Ok(Header::without_key(ValueType::Clock, intent, Route::Deployment))
    }
}

/// Deletes all process data of one partition.
#[derive(Debug)]
pub struct Purge {
    pub partition_id: PartitionId,
    /// The tenant of the partition's topic; empty if it has none.
    pub tenant: String,
}

impl Command for Purge {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        put_value(&PurgeValue { tenant_id: public_id(&self.tenant) }, &mut scratch.value);
        Ok(Header::without_key(ValueType::Purge, PurgeIntent::Purge, Route::Partition(self.partition_id)))
    }
}
