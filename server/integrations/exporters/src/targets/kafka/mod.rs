//! Writes records to Kafka, with the topics, keys and partitioning of the community's `zeebe-kafka-exporter`.
//!
//! The `kafka-protocol` crate encodes the messages, and the submodules send them from the sink's own thread. The complete
//! clients do not fit: `rdkafka` needs OpenSSL for TLS and SCRAM, and `rskafka` 0.6 sends a batch again whenever the
//! response asks it to throttle, although Kafka has stored the batch. Under a quota, that produces duplicates.

mod connection;
mod messages;
mod oauth;
mod producer;
mod sasl;

use std::collections::BTreeMap;
use std::num::{NonZeroU8, NonZeroU16};
use std::path::PathBuf;
use std::sync::Arc;

use kafka_protocol::records::Compression;
use serde::Deserialize;
use serde_json::Value;
use tidemill_core::size::{ByteCount, Size};
use tidemill_core::time::Clock;
use tidemill_record::ValueType;
use tidemill_sinks::Failure;

use self::connection::{Connector, Tls, Transport, parse_servers};
use self::oauth::{Bearer, TokenSource};
use self::producer::Producer;
use self::sasl::{Login, Mechanism};
use super::Environment;
use crate::access::{Access, SecretSource};
use crate::definition::options;
use crate::documents::{self, BatchSize, DocumentExporter};
use crate::exporter::{Context, Exporter, Replay, Target};
use crate::filter::Filter;
use crate::http::parse_url;

/// With the keys and the framing, a batch of this size stays below Kafka's default limit of 1 MiB.
const BATCH_BYTES_DEFAULT: u64 = 768 << 10;
/// Kafka allows 249 characters. The rest is left for the suffix of a value type.
const TOPIC_LENGTH_MAX: usize = 200;

const OAUTH_SETTINGS: &str = "OAuth requires sasl-mechanism = \"oauthbearer\", no username or password, and either token, or \
                              token-url with client-id and client-secret";

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Options {
    url: String,
    topic_prefix: Option<String>,
    single_topic: Option<String>,
    create_topics: Option<bool>,
    topic_partitions: Option<NonZeroU16>,
    replication_factor: Option<NonZeroU8>,
    #[serde(default)]
    compression: Codec,
    batch_bytes: Option<ByteCount>,
    tls: Option<bool>,
    ca_file: Option<PathBuf>,
    cert_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    sasl_mechanism: Option<String>,
    username: Option<String>,
    password: Option<SecretSource>,
    token: Option<SecretSource>,
    token_url: Option<String>,
    client_id: Option<String>,
    client_secret: Option<SecretSource>,
    scope: Option<String>,
    #[serde(default)]
    sasl_extensions: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Codec {
    #[default]
    None,
    Gzip,
    Snappy,
}

/// Assigns records to topics.
enum Topics {
    /// A topic per value type, with this prefix.
    ByType(String),
    Single(String),
}

impl Topics {
    /// These are the names in the community exporter's reference configuration. The other types share a default topic.
    fn name(&self, value_type: ValueType) -> String {
        let prefix = match self {
            Self::ByType(prefix) => prefix,
            Self::Single(name) => return name.clone(),
        };
        let suffix = match value_type {
            ValueType::Deployment => "-deployment",
            ValueType::DeploymentDistribution => "-deployment-distribution",
            ValueType::Error => "-error",
            ValueType::Incident => "-incident",
            ValueType::Job => "-job",
            ValueType::JobBatch => "-job-batch",
            ValueType::Message => "-message",
            ValueType::MessageStartEventSubscription => "-message-subscription-start-event",
            ValueType::MessageSubscription => "-message-subscription",
            ValueType::Process => "-process",
            ValueType::ProcessEvent => "-process-event",
            ValueType::ProcessInstance => "-process-instance",
            ValueType::ProcessInstanceResult => "-process-instance-result",
            ValueType::ProcessMessageSubscription => "-process-message-subscription",
            ValueType::Timer => "-timer",
            ValueType::Variable => "-variable",
            _ => "",
        };
        format!("{prefix}{suffix}")
    }
}

/// The settings of the topics that the sink creates. Kafka replaces -1 with its default.
#[derive(Clone, Copy)]
struct NewTopics {
    partitions: i32,
    replication_factor: i16,
}

/// The validated settings.
struct Settings {
    connector: Connector,
    topics: Topics,
    /// `None` if the topics must exist.
    new_topics: Option<NewTopics>,
    compression: Compression,
    size: BatchSize,
}

fn topic_name(setting: &str, name: &str) -> Result<String, String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if !(1..=TOPIC_LENGTH_MAX).contains(&name.len())
        || !name.bytes().all(is_allowed)
        || [".", ".."].contains(&name)
    {
        return Err(format!(
            "{setting} must be a topic name of 1 to {TOPIC_LENGTH_MAX} letters, digits, '.', '_' or '-'"
        ));
    }
    Ok(name.to_owned())
}

impl Options {
    fn topics(&self) -> Result<Topics, String> {
        match (&self.single_topic, self.topic_prefix.as_deref()) {
            (Some(_), Some(_)) => Err("single-topic and topic-prefix cannot be combined".to_owned()),
            (Some(name), None) => topic_name("single-topic", name).map(Topics::Single),
            (None, prefix) => topic_name("topic-prefix", prefix.unwrap_or("zeebe")).map(Topics::ByType),
        }
    }

    fn new_topics(&self) -> Result<Option<NewTopics>, String> {
        match (self.create_topics, self.topic_partitions, self.replication_factor) {
            (Some(false), None, None) => Ok(None),
            (Some(false), ..) => {
                Err("topic-partitions and replication-factor require create-topics = true".to_owned())
            }
            (_, partitions, replicas) => Ok(Some(NewTopics {
                partitions: partitions.map_or(-1, |count| count.get().into()),
                replication_factor: replicas.map_or(-1, |count| count.get().into()),
            })),
        }
    }

    fn tls(&self, access: &Access) -> Result<Transport, String> {
        let read = |path: &PathBuf| access.secret(&SecretSource::File(path.clone()));
        let identity = match (&self.cert_file, &self.key_file) {
            (Some(certificate), Some(key)) => Some((read(certificate)?, read(key)?)),
            (None, None) => None,
            _ => return Err("cert-file and key-file must be set together".to_owned()),
        };
        let ca_file = self.ca_file.as_deref().map(|path| access.path(path)).transpose()?;
        match (self.tls, ca_file.is_some() || identity.is_some()) {
            (Some(false), true) => Err("ca-file, cert-file and key-file require tls = true".to_owned()),
            (Some(false), false) => Ok(Transport::Clear),
            (None, false) => Ok(Transport::Unspecified),
            _ => Ok(Transport::Tls(Tls { ca_file, identity })),
        }
    }

    fn token_source(&self, access: &Access) -> Result<Option<TokenSource>, String> {
        Ok(match (&self.token, &self.token_url, &self.client_id, &self.client_secret) {
            (None, None, None, None) if self.scope.is_none() && self.sasl_extensions.is_empty() => None,
            (Some(token), None, None, None) if self.scope.is_none() => {
                Some(TokenSource::Secret(access.secret(token)?))
            }
            (None, Some(url), Some(id), Some(secret)) => Some(TokenSource::Provider {
                url: parse_url(url).map_err(|error| format!("token-{error}"))?.into(),
                client_id: id.clone(),
                client_secret: access.secret(secret)?,
                scope: self.scope.clone(),
                ca_file: self.ca_file.as_deref().map(|path| access.path(path)).transpose()?,
            }),
            _ => return Err(OAUTH_SETTINGS.to_owned()),
        })
    }

    fn login(&self, access: &Access, clock: &Clock) -> Result<Option<Login>, String> {
        let is_oauth =
            self.sasl_mechanism.as_ref().is_some_and(|name| name.eq_ignore_ascii_case("oauthbearer"));
        match self.token_source(access)? {
            Some(source) if is_oauth && self.username.is_none() && self.password.is_none() => {
                return Ok(Some(Login::Bearer(Bearer::new(source, &self.sasl_extensions, clock.clone())?)));
            }
            None if !is_oauth => {}
            _ => return Err(OAUTH_SETTINGS.to_owned()),
        }
        match (&self.sasl_mechanism, &self.username, &self.password) {
            (Some(mechanism), Some(username), Some(password)) => Ok(Some(Login::Password {
                mechanism: Mechanism::parse(mechanism)?,
                username: username.clone(),
                password: access.secret(password)?,
            })),
            (None, None, None) => Ok(None),
            _ => Err("sasl-mechanism, username and password must be set together".to_owned()),
        }
    }
}

struct Kafka(Arc<Settings>);

pub(crate) fn build(
    settings: Value,
    Environment { access, clock, .. }: &Environment,
) -> Result<Arc<dyn Target>, String> {
    let options: Options = options(settings)?;
    let servers = parse_servers(&options.url)?;
    Ok(Arc::new(Kafka(Arc::new(Settings {
        connector: Connector::new(
            servers,
            options.tls(access)?,
            options.login(access, clock)?,
            clock.clone(),
        ),
        topics: options.topics()?,
        new_topics: options.new_topics()?,
        compression: match options.compression {
            Codec::None => Compression::None,
            Codec::Gzip => Compression::Gzip,
            Codec::Snappy => Compression::Snappy,
        },
        size: BatchSize::new(usize::MAX, options.batch_bytes.unwrap_or(Size(BATCH_BYTES_DEFAULT)))?,
    }))))
}

impl Target for Kafka {
    fn test(&self, filter: &Filter) -> Result<String, Failure> {
        producer::test(&self.0, filter.clone().value_types_or([ValueType::ProcessInstance].into_iter()))
    }

    fn replay(&self, replay: Replay<'_>) -> Result<(), Failure> {
        documents::replay(Producer::new(Arc::clone(&self.0), replay.partition), replay)
    }

    fn open(&self, context: Context) -> Result<Box<dyn Exporter>, Failure> {
        let producer = Producer::new(Arc::clone(&self.0), context.partition);
        DocumentExporter::open(context, producer, self.0.size)
    }
}
