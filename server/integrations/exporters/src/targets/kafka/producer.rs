//! Finds or creates the topics of one partition's records, and sends the records to their leaders.
//!
//! Only one request is in flight at a time, so a retry can repeat records but cannot change their order.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, MetadataRequest, MetadataResponse, ProduceRequest, TopicName,
};
use kafka_protocol::records::{self, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType};
use tidemill_core::address::Address;
use tidemill_core::ids::PartitionId;
use tidemill_record::ValueType;
use tidemill_sinks::Failure;

use super::Settings;
use super::connection::Connection;
use crate::documents::{Document, Writer};
use crate::rejections::{Rejection, WriteError};

/// How long Kafka may wait for its replicas or its controller. It is shorter than the timeout of a request.
const SERVER_TIMEOUT_MS: i32 = 20_000;
/// The pauses before the retries of a write. They hide closed idle connections and short leader elections.
const RETRY_PAUSES_MS: [u64; 7] = [0, 50, 200, 500, 1000, 2000, 3000];
/// A write that has taken this long is not retried, so that its error is reported.
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);
/// Routes and connections are renewed after this time, in order to notice added partitions and new credentials.
const ROUTE_AGE_MAX: Duration = Duration::from_secs(300);
/// The longest pause that a quota can impose.
const THROTTLE_MAX: Duration = Duration::from_secs(300);
/// An upper bound for the size of a record's key and framing.
const RECORD_OVERHEAD_BYTES: usize = 96;

/// Why an attempt failed.
enum Error {
    /// An immediate retry with new metadata may succeed.
    Transient(Failure),
    Unavailable(Failure),
    /// Kafka refused the content of a batch.
    Rejected(String),
}

impl Error {
    /// Classifies an error code. `action` completes the phrase "cannot ...".
    fn check(code: i16, action: impl FnOnce() -> String) -> Result<(), Self> {
        let Some(error) = ResponseError::try_from_code(code) else { return Ok(()) };
        let message = format!("cannot {}: {error}", action());
        Err(match error {
            ResponseError::MessageTooLarge
            | ResponseError::RecordListTooLarge
            | ResponseError::InvalidRecord => Self::Rejected(message),
            _ if error.is_retriable() => Self::Transient(message.into()),
            _ => Self::Unavailable(message.into()),
        })
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Transient(failure) | Error::Unavailable(failure) => failure,
            Error::Rejected(reason) => reason.into(),
        }
    }
}

/// The Kafka partition of a topic that receives this partition's records.
struct Route {
    partition: i32,
    leader: Address,
}

/// The documents of a write that Kafka has not stored yet, by topic.
type Pending<'a> = BTreeMap<String, Vec<Document<'a>>>;

/// Writes the records of one partition.
pub struct Producer {
    settings: Arc<Settings>,
    partition: PartitionId,
    routes: BTreeMap<String, Route>,
    connections: BTreeMap<Address, Connection>,
    /// When the routes and connections were last discarded, on the monotonic clock.
    reset_ns: u64,
    /// The position of the last stored record of each topic. Kafka can store one topic's batch and refuse another in the
    /// same request. The write is then retried or split, and must not repeat the stored records.
    stored: BTreeMap<String, i64>,
}

fn topic_name(name: &str) -> TopicName {
    TopicName(name.to_owned().into())
}

fn metadata(settings: &Settings, topics: &[&str]) -> Result<MetadataResponse, Error> {
    let topics = topics.iter().map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
    let request =
        MetadataRequest::default().with_topics(Some(topics.collect())).with_allow_auto_topic_creation(false);
    let metadata = settings.connector.bootstrap(&request).map_err(|error| {
        // A listener that requires SASL closes the connection at the first request without it.
        let is_closed = error.to_string().ends_with("the server closed the connection");
        let advice = if is_closed && !settings.connector.has_login() { " (it may require SASL)" } else { "" };
        Error::Unavailable(Failure::worded(error, |it| format!("{it}{advice}")))
    })?;
    settings
        .connector
        .learn(metadata.brokers.iter().filter_map(|broker| broker_address(&metadata, broker.node_id)));
    Ok(metadata)
}

fn broker_address(metadata: &MetadataResponse, id: BrokerId) -> Option<Address> {
    let broker = metadata.brokers.iter().find(|broker| broker.node_id == id)?;
    Some(Address { host: broker.host.to_string(), port: broker.port.try_into().ok()? })
}

/// Returns `None` if the topic does not exist and the sink may create it.
fn find_topic<'a>(
    settings: &Settings,
    metadata: &'a MetadataResponse,
    name: &str,
) -> Result<Option<&'a MetadataResponseTopic>, Error> {
    let topic =
        metadata.topics.iter().find(|topic| topic.name.as_ref().is_some_and(|it| it.as_str() == name));
    match topic.filter(|topic| topic.error_code != ResponseError::UnknownTopicOrPartition.code()) {
        Some(topic) => {
            Error::check(topic.error_code, || format!("look up the topic {name}")).map(|()| Some(topic))
        }
        None if settings.new_topics.is_some() => Ok(None),
        None => Err(Error::Unavailable(
            format!("the topic {name} does not exist, and create-topics is false").into(),
        )),
    }
}

fn create_topics(
    settings: &Settings,
    metadata: &MetadataResponse,
    names: &[&str],
    is_dry_run: bool,
) -> Result<(), Error> {
    let new = settings.new_topics.expect("otherwise, a missing topic is an error");
    let topics = names.iter().map(|name| {
        CreatableTopic::default()
            .with_name(topic_name(name))
            .with_num_partitions(new.partitions)
            .with_replication_factor(new.replication_factor)
    });
    let request = CreateTopicsRequest::default()
        .with_topics(topics.collect())
        .with_timeout_ms(SERVER_TIMEOUT_MS)
        .with_validate_only(is_dry_run);
    let controller = broker_address(metadata, metadata.controller_id)
        .ok_or_else(|| Error::Transient("the Kafka cluster has no controller".into()))?;
    let response =
        settings.connector.connect(&controller).and_then(|mut connection| connection.call(&request));
    for topic in response.map_err(Error::Transient)?.topics {
        // The sink of another partition may have created it first.
        if topic.error_code != ResponseError::TopicAlreadyExists.code() {
            Error::check(topic.error_code, || format!("create the topic {}", topic.name.as_str()))?;
        }
    }
    Ok(())
}

/// Connects to each broker at its advertised address, which may differ from the bootstrap servers, and checks that the
/// topics for these types exist or can be created. Nothing is written.
pub(crate) fn test(settings: &Settings, value_types: &[ValueType]) -> Result<String, Failure> {
    let names: BTreeSet<String> =
        value_types.iter().map(|value_type| settings.topics.name(*value_type)).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let (metadata, mut missing) = (metadata(settings, &names)?, Vec::new());
    for name in names {
        missing.extend(find_topic(settings, &metadata, name)?.is_none().then_some(name));
    }
    let mut brokers = Vec::new();
    for address in metadata.brokers.iter().filter_map(|broker| broker_address(&metadata, broker.node_id)) {
        settings.connector.connect(&address).map_err(|error| {
            Failure::worded(error, |it| format!("{it} (this is a broker's advertised address)"))
        })?;
        brokers.push(address.to_string());
    }
    if brokers.is_empty() {
        return Err("the Kafka cluster has no active broker".into());
    }
    if !missing.is_empty() {
        create_topics(settings, &metadata, &missing, true)?;
    }
    Ok(format!("connected to Kafka at {}", brokers.join(", ")))
}

impl Producer {
    /// It connects when it has the first records.
    pub fn new(settings: Arc<Settings>, partition: PartitionId) -> Self {
        let reset_ns = settings.connector.clock.monotonic_ns();
        Self {
            settings,
            partition,
            routes: BTreeMap::new(),
            connections: BTreeMap::new(),
            reset_ns,
            stored: BTreeMap::new(),
        }
    }

    fn now_ns(&self) -> u64 {
        self.settings.connector.clock.monotonic_ns()
    }

    fn elapsed(&self, since_ns: u64) -> Duration {
        Duration::from_nanos(self.now_ns() - since_ns)
    }

    fn reset(&mut self) {
        self.routes.clear();
        self.connections.clear();
        self.reset_ns = self.now_ns();
    }

    fn pending<'a>(&self, documents: &[Document<'a>]) -> Pending<'a> {
        let mut names = BTreeMap::new();
        let mut pending = Pending::new();
        for document in documents {
            let value_type = document.header.value_type;
            let name = names.entry(value_type as u8).or_insert_with(|| self.settings.topics.name(value_type));
            if self.stored.get(name).is_none_or(|position| document.header.position > *position) {
                match pending.get_mut(name) {
                    Some(documents) => documents.push(*document),
                    None => _ = pending.insert(name.clone(), vec![*document]),
                }
            }
        }
        pending
    }

    /// Looks up the topics that have no route yet, and creates those that do not exist.
    fn find_routes(&mut self, pending: &Pending<'_>) -> Result<(), Error> {
        let names: Vec<&str> =
            pending.keys().map(String::as_str).filter(|name| !self.routes.contains_key(*name)).collect();
        if names.is_empty() {
            return Ok(());
        }
        let metadata = metadata(&self.settings, &names)?;
        let mut missing = Vec::new();
        for name in names {
            let Some(topic) = find_topic(&self.settings, &metadata, name)? else {
                missing.push(name);
                continue;
            };
            let index = (self.partition.get() as usize)
                .checked_rem(topic.partitions.len())
                .unwrap_or_default() as i32;
            let partition = topic.partitions.iter().find(|partition| partition.partition_index == index);
            let leader = partition.and_then(|partition| broker_address(&metadata, partition.leader_id));
            let leader = leader.ok_or_else(|| {
                Error::Transient(format!("partition {index} of {name} has no leader").into())
            })?;
            self.routes.insert(name.to_owned(), Route { partition: index, leader });
        }
        if missing.is_empty() {
            return Ok(());
        }
        create_topics(&self.settings, &metadata, &missing, false)?;
        Err(Error::Transient(format!("the new topic {} is not available yet", missing[0]).into()))
    }

    /// Encodes a record batch. As with the community exporter, the timestamp of a message is the time when it is sent.
    fn encode(&self, documents: &[Document<'_>]) -> Result<Bytes, Error> {
        let capacity = documents.iter().map(|document| document.json.len() + RECORD_OVERHEAD_BYTES).sum();
        let (mut text, mut lengths) = (Vec::with_capacity(capacity), Vec::with_capacity(documents.len()));
        for Document { header, json } in documents {
            let start = text.len();
            write!(text, r#"{{"partitionId":{},"position":{}}}"#, self.partition, header.position)
                .expect("a vector has no limit");
            lengths.push((text.len() - start, json.len()));
            text.extend_from_slice(json.as_bytes());
        }
        let (mut text, timestamp) = (Bytes::from(text), self.settings.connector.clock.wall().ms());
        let record = |(index, (key_length, value_length)): (i32, _)| Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: records::NO_PARTITION_LEADER_EPOCH,
            producer_id: records::NO_PRODUCER_ID,
            producer_epoch: records::NO_PRODUCER_EPOCH,
            timestamp_type: TimestampType::Creation,
            offset: index.into(),
            // The encoder starts another batch unless the sequence advances with the offset. Kafka sees only the first value.
            sequence: records::NO_SEQUENCE + index,
            timestamp,
            key: Some(text.split_to(key_length)),
            value: Some(text.split_to(value_length)),
            headers: Default::default(),
        };
        let records: Vec<Record> = (0..).zip(lengths).map(record).collect();
        let options = RecordEncodeOptions { version: 2, compression: self.settings.compression };
        let mut batch = Vec::with_capacity(capacity);
        RecordBatchEncoder::encode(&mut batch, &records, &options)
            .map_err(|error| Error::Unavailable(Failure::of(error)))?;
        Ok(batch.into())
    }

    /// Sends the batches of all topics that a broker leads in one request.
    fn produce(&mut self, leader: &Address, pending: &Pending<'_>) -> Result<(), Error> {
        let topics: Vec<_> =
            pending.iter().filter(|(name, _)| self.routes[*name].leader == *leader).collect();
        // With acks = -1, the leader waits for all in-sync replicas.
        let mut request = ProduceRequest::default().with_acks(-1).with_timeout_ms(SERVER_TIMEOUT_MS);
        for (name, documents) in &topics {
            let data = PartitionProduceData::default()
                .with_index(self.routes[*name].partition)
                .with_records(Some(self.encode(documents)?));
            request.topic_data.push(
                TopicProduceData::default().with_name(topic_name(name)).with_partition_data(vec![data]),
            );
        }
        let connection = match self.connections.entry(leader.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(self.settings.connector.connect(leader).map_err(Error::Transient)?)
            }
        };
        let response = connection.call(&request).map_err(Error::Transient)?;
        let mut result = Ok(());
        for (name, documents) in topics {
            let topic = response.responses.iter().find(|topic| topic.name.as_str() == name);
            let stored = match topic.and_then(|topic| topic.partition_responses.first()) {
                Some(partition) => {
                    Error::check(partition.error_code, || format!("write to the topic {name}"))
                }
                None => {
                    Err(Error::Unavailable(format!("{leader} did not acknowledge the topic {name}").into()))
                }
            };
            if let (Ok(()), Some(last)) = (&stored, documents.last()) {
                self.stored.insert(name.clone(), last.header.position);
            }
            result = result.and(stored);
        }
        // Kafka has processed the request, but a quota makes it ignore the next one for this long.
        std::thread::sleep(Duration::from_millis(response.throttle_time_ms.max(0) as u64).min(THROTTLE_MAX));
        result
    }

    fn attempt(&mut self, documents: &[Document<'_>]) -> Result<(), Error> {
        let pending = self.pending(documents);
        self.find_routes(&pending)?;
        let leaders: BTreeSet<Address> =
            pending.keys().map(|name| self.routes[name].leader.clone()).collect();
        leaders.iter().try_for_each(|leader| self.produce(leader, &pending))
    }
}

impl Writer for Producer {
    fn write(&mut self, documents: &[Document<'_>]) -> Result<Vec<Rejection>, WriteError> {
        if self.elapsed(self.reset_ns) >= ROUTE_AGE_MAX {
            self.reset();
        }
        let (start_ns, mut pauses) = (self.now_ns(), RETRY_PAUSES_MS.into_iter());
        loop {
            match (self.attempt(documents), pauses.next()) {
                (Ok(()), _) => return Ok(Vec::new()),
                (Err(Error::Rejected(reason)), _) => return Err(WriteError::Rejected(reason)),
                (Err(Error::Transient(_)), Some(pause_ms)) if self.elapsed(start_ns) < RETRY_TIME_MAX => {
                    self.reset();
                    std::thread::sleep(Duration::from_millis(pause_ms));
                }
                (Err(error), _) => return Err(Failure::from(error).into()),
            }
        }
    }
}
