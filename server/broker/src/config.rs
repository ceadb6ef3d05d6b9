//! What an operator can set: by flag, by environment (`TIDEMILL_...`), by a TOML file, in that order of precedence.

mod cluster;
mod history;
mod log_filter;
mod may_lose;
pub mod memory;
mod nearest;
mod peer_tls;
mod placement;
mod security;
#[cfg(test)]
mod size_tests;
mod time_zone;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::{Args, Command, ValueEnum};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;
use tidemill_backup::Location;
use tidemill_core::address::{Address, GRPC_PORT, HTTP_PORT, REST_PORT};
use tidemill_core::io::BackendChoice;
use tidemill_core::limits;
use tidemill_gateway::{HandedSockets, PlacementSettings, RestAddress};
use tidemill_model::encoding;
use tidemill_partition::snapshot::CheckpointSettings;

use crate::backup::StoreSettings;
pub use cluster::ClusterConfig;
pub use history::{BYTES_MIN as HISTORY_BYTES_MIN, HistoryChoice, HistoryConfig};
pub use log_filter::{LEVELS, LogFilter};
pub use may_lose::FlushDelay;
pub use nearest::nearest;
pub use peer_tls::PeerTlsFiles;
pub use placement::PlacementChoice;
pub use security::{AuthChoice, ClientAuthChoice, SecurityConfig};
pub use tidemill_size::{ByteCount, KibCount, MibCount, Size};
pub use time_zone::TimeZone;

/// Which way disk and wake-ups go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum IoChoice {
    /// io_uring where it works, else portable with a loud line.
    Auto,
    /// io_uring, or no start at all.
    Uring,
    /// System calls on helper threads; works where io_uring is denied.
    Portable,
}

impl From<IoChoice> for BackendChoice {
    fn from(choice: IoChoice) -> Self {
        match choice {
            IoChoice::Auto => Self::Auto,
            IoChoice::Uring => Self::Uring,
            IoChoice::Portable => Self::Portable,
        }
    }
}

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object a line.
    Json,
}

/// Over the flags of several brokers in `--help`.
const CLUSTER: &str = "A cluster of several brokers";
const BACKUP: &str = "Backups";
const HISTORY: &str = "History and search";
/// Over those of logins and TLS.
const SECURITY: &str = "Who may come in";

/// The flags of `tidemill start`. Each can stand in the TOML file under its long name and in the environment.
#[derive(Args, Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Settings {
    /// TOML file with any of these settings, keys named like the flags
    #[arg(long, env = "TIDEMILL_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Where everything durable lives [default: ./tidemill-data]
    #[arg(long, env = "TIDEMILL_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Where Zeebe clients connect [default: 127.0.0.1:26500]
    #[arg(long, env = "TIDEMILL_GRPC_ADDR", value_name = "ADDR")]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub grpc_addr: Option<Address>,
    /// Health, metrics, the record stream and Camunda 8's REST API over HTTP [default: 127.0.0.1:9600]
    #[arg(long, env = "TIDEMILL_HTTP_ADDR", value_name = "ADDR")]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub http_addr: Option<Address>,
    /// The same as at --http-addr once more, where clients of Camunda 8 look for its REST API. Where something else
    /// listens at the default address, the broker starts without it [default: 127.0.0.1:8080]
    #[arg(long, env = "TIDEMILL_REST_ADDR", value_name = "ADDR")]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub rest_addr: Option<Address>,
    /// Metrics and health alone, for scrapers and probes that should reach nothing else [default: nowhere]
    #[arg(long, env = "TIDEMILL_METRICS_ADDR", value_name = "ADDR")]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub metrics_addr: Option<Address>,
    /// Partitions of the default topic, fixed at the first start [default: one per core]
    #[arg(long, env = "TIDEMILL_PARTITIONS", value_name = "N")]
    pub partitions: Option<u32>,
    /// Shards: pinned threads that own the partitions of all topics; what the broker should lead is spread evenly over
    /// them, and so is all that it holds [default: one per core]
    #[arg(long, env = "TIDEMILL_SHARDS", value_name = "N")]
    pub shards: Option<usize>,
    /// Threads that serve clients [default: one per two cores]
    #[arg(long, env = "TIDEMILL_GATEWAY_THREADS", value_name = "N")]
    pub gateway_threads: Option<usize>,
    /// Where new process instances go, unless their topic says otherwise: partition after partition, where the fewest
    /// requests and unfinished entries wait, or by the hash of a key: the gRPC metadata `tidemill-placement-key`, else
    /// --placement-variable, else in turn. By key, an instance that its partition refuses is not tried on others. A
    /// text places an instance with the messages of that correlation key [default: round-robin]
    #[arg(long, env = "TIDEMILL_PLACEMENT", value_enum)]
    pub placement: Option<PlacementChoice>,
    /// The variable by whose value instances are placed by key, when they have it
    #[arg(long, env = "TIDEMILL_PLACEMENT_VARIABLE", value_name = "NAME")]
    pub placement_variable: Option<String>,
    /// How to reach disk and network [default: auto]
    #[arg(long, env = "TIDEMILL_IO", value_enum)]
    pub io: Option<IoChoice>,
    /// Answer up to this many milliseconds before the disk has the data: a crash of the machine may lose that much
    /// of acknowledged work. For a broker alone: one of several is refused, since the others rely on what it has
    /// acknowledged [default: 0, every batch is durable before it is answered]
    #[arg(long, env = "TIDEMILL_FLUSH_MAY_LOSE_MS", value_name = "MS")]
    pub flush_may_lose_ms: Option<u64>,
    /// With --flush-may-lose-ms: flush a partition's log after so many KiB at the latest, whatever the time; about so
    /// much of acknowledged work may be lost [default: 16384, 16 MiB]
    #[arg(long, env = "TIDEMILL_FLUSH_MAY_LOSE_KIB", value_name = "KIB")]
    pub flush_may_lose_kib: Option<KibCount>,
    /// This broker's number, from 0; fixed at the first start [default: 0]
    #[arg(long, env = "TIDEMILL_NODE_ID", value_name = "N", help_heading = CLUSTER)]
    pub node_id: Option<u32>,
    /// Start a broker that the cluster does not have yet, with the other settings as its founders have them and a
    /// --node-id of its own; it holds nothing before `tidemill cluster add-node` takes it in. Also for a broker that
    /// was removed, or that lost its disk after members have changed
    #[arg(long, env = "TIDEMILL_JOIN", num_args = 0..=1, default_missing_value = "true", help_heading = CLUSTER)]
    pub join: Option<bool>,
    /// Brokers that founded the cluster, the same on all of them, fixed at the first start; what was added or removed
    /// since, brokers know by themselves [default: 1]
    #[arg(long, env = "TIDEMILL_CLUSTER_SIZE", value_name = "N", help_heading = CLUSTER)]
    pub cluster_size: Option<u32>,
    /// Copies of each partition, the same on all brokers, fixed at the first start [default: 1]
    #[arg(long, env = "TIDEMILL_REPLICATION_FACTOR", value_name = "N", help_heading = CLUSTER)]
    pub replication_factor: Option<u32>,
    /// Name of the cluster, the same on all brokers, fixed at the first start: brokers of another name are not
    /// listened to [default: tidemill]
    #[arg(long, env = "TIDEMILL_CLUSTER_NAME", value_name = "NAME", help_heading = CLUSTER)]
    pub cluster_name: Option<String>,
    /// Where other brokers connect; nobody listens there when the cluster has one broker [default: 127.0.0.1:26502]
    #[arg(long, env = "TIDEMILL_PEER_ADDR", value_name = "ADDR", help_heading = CLUSTER)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub peer_addr: Option<Address>,
    /// How other brokers reach --peer-addr, when it is another address for them [default: --peer-addr; where that is
    /// 0.0.0.0 or [::], this machine's address on the way to the --contact-points]
    #[arg(long, env = "TIDEMILL_ADVERTISED_PEER_ADDR", value_name = "HOST:PORT", help_heading = CLUSTER)]
    pub advertised_peer_addr: Option<String>,
    /// How clients reach --grpc-addr, when it is another address for them [default: --grpc-addr; where that is 0.0.0.0
    /// or [::], this machine's address on the way to the world]
    #[arg(long, env = "TIDEMILL_ADVERTISED_GRPC_ADDR", value_name = "HOST:PORT", help_heading = CLUSTER)]
    pub advertised_grpc_addr: Option<String>,
    /// Peer addresses of some brokers, to find the others by; this broker's own may be among them. A broker that
    /// has run before remembers the others
    #[arg(
        long,
        env = "TIDEMILL_CONTACT_POINTS",
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        help_heading = CLUSTER
    )]
    pub contact_points: Option<Vec<String>>,
    /// Speak TLS with other brokers and show them this certificate (PEM, those between it and the authority behind
    /// it). It has to name this broker: broker-0.peers.tidemill for number 0, or *.peers.tidemill. With
    /// --peer-tls-key and --peer-tls-ca, on all brokers [default: no TLS]
    #[arg(long, env = "TIDEMILL_PEER_TLS_CERT", value_name = "FILE", help_heading = CLUSTER)]
    pub peer_tls_cert: Option<PathBuf>,
    /// The certificate's key (PEM)
    #[arg(long, env = "TIDEMILL_PEER_TLS_KEY", value_name = "FILE", help_heading = CLUSTER)]
    pub peer_tls_key: Option<PathBuf>,
    /// Certificates (PEM) of whoever signs those of the cluster's brokers: a broker without one is refused
    #[arg(long, env = "TIDEMILL_PEER_TLS_CA", value_name = "FILE", help_heading = CLUSTER)]
    pub peer_tls_ca: Option<PathBuf>,
    /// A follower starts an election after a random time without a heartbeat, between half of this and all of it, in
    /// milliseconds [default: 1000]
    #[arg(long, env = "TIDEMILL_ELECTION_TIMEOUT_MS", value_name = "MS", help_heading = CLUSTER)]
    pub election_timeout_ms: Option<u64>,
    /// A leader shows itself so often, in milliseconds; at most a quarter of the election timeout [default: 50]
    #[arg(long, env = "TIDEMILL_HEARTBEAT_MS", value_name = "MS", help_heading = CLUSTER)]
    pub heartbeat_ms: Option<u64>,
    /// How clients log in: not at all, by name and password of --users-file, or by tokens of --oidc-issuer
    /// [default: none]
    #[arg(long, env = "TIDEMILL_AUTH", value_enum, help_heading = SECURITY)]
    pub auth: Option<AuthChoice>,
    /// Users with their passwords, roles and tenants; `tidemill user add` makes it, changes count at once. With
    /// --auth oidc, what users, groups and claims of tokens may do
    #[arg(long, env = "TIDEMILL_USERS_FILE", value_name = "FILE", help_heading = SECURITY)]
    pub users_file: Option<PathBuf>,
    /// Speak TLS with clients, over gRPC and HTTP, and show them this certificate (PEM, those between it and the
    /// authority behind it). It is read anew when it changes [default: no TLS]
    #[arg(long, env = "TIDEMILL_TLS_CERT", value_name = "FILE", help_heading = SECURITY)]
    pub tls_cert: Option<PathBuf>,
    /// The certificate's key (PEM)
    #[arg(long, env = "TIDEMILL_TLS_KEY", value_name = "FILE", help_heading = SECURITY)]
    pub tls_key: Option<PathBuf>,
    /// Certificates (PEM) of whoever signs those of clients. A client with a certificate is the user of --users-file
    /// that its common name names
    #[arg(long, env = "TIDEMILL_TLS_CLIENT_CA", value_name = "FILE", help_heading = SECURITY)]
    pub tls_client_ca: Option<PathBuf>,
    /// Whether clients need a certificate [default: optional]
    #[arg(long, env = "TIDEMILL_TLS_CLIENT_AUTH", value_enum, help_heading = SECURITY)]
    pub tls_client_auth: Option<ClientAuthChoice>,
    /// Whose tokens count: the address of an OpenID Connect provider, below which its
    /// .well-known/openid-configuration lies
    #[arg(long, env = "TIDEMILL_OIDC_ISSUER", value_name = "URL", help_heading = SECURITY)]
    pub oidc_issuer: Option<String>,
    /// For whom tokens have to be issued; one of these is enough
    #[arg(
        long,
        env = "TIDEMILL_OIDC_AUDIENCE",
        value_name = "NAME,...",
        value_delimiter = ',',
        help_heading = SECURITY
    )]
    pub oidc_audience: Option<Vec<String>>,
    /// Where the provider's keys are [default: where its configuration says]
    #[arg(long, env = "TIDEMILL_OIDC_JWKS_URL", value_name = "URL", help_heading = SECURITY)]
    pub oidc_jwks_url: Option<String>,
    /// The claim that names a person [default: sub]
    #[arg(long, env = "TIDEMILL_OIDC_USER_CLAIM", value_name = "CLAIM", help_heading = SECURITY)]
    pub oidc_user_claim: Option<String>,
    /// The claim that names an application, such as azp or client_id; it wins where a token has both
    #[arg(long, env = "TIDEMILL_OIDC_CLIENT_CLAIM", value_name = "CLAIM", help_heading = SECURITY)]
    pub oidc_client_claim: Option<String>,
    /// The claim with a list of groups, such as groups or realm_access.roles
    #[arg(long, env = "TIDEMILL_OIDC_GROUPS_CLAIM", value_name = "CLAIM", help_heading = SECURITY)]
    pub oidc_groups_claim: Option<String>,
    /// Accept ID tokens in place of access tokens. Only for providers whose access tokens look like ID tokens
    /// [default: false]
    #[arg(long, env = "TIDEMILL_OIDC_ACCEPT_ID_TOKENS", num_args = 0..=1, default_missing_value = "true")]
    #[arg(help_heading = SECURITY)]
    pub oidc_accept_id_tokens: Option<bool>,
    /// Authorities (PEM) of the provider's certificate beside those of the system
    #[arg(long, env = "TIDEMILL_OIDC_CA", value_name = "FILE", help_heading = SECURITY)]
    pub oidc_ca: Option<PathBuf>,
    /// The id under which the provider knows the console, where people log in with a browser [default: tidemill]
    #[arg(long, env = "TIDEMILL_OIDC_CONSOLE_CLIENT", value_name = "ID", help_heading = SECURITY)]
    pub oidc_console_client: Option<String>,
    /// The secret of that client, where it has one
    #[arg(long, env = "TIDEMILL_OIDC_CONSOLE_SECRET_FILE", value_name = "FILE", help_heading = SECURITY)]
    pub oidc_console_secret_file: Option<PathBuf>,
    /// What these logins are asked to be good for; some providers want it before they give a token for
    /// --oidc-audience, or one that can be renewed [default: openid]
    #[arg(long, env = "TIDEMILL_OIDC_CONSOLE_SCOPE", value_name = "WORDS", help_heading = SECURITY)]
    pub oidc_console_scope: Option<String>,
    /// Names by which browsers reach this broker without TLS and logins, beside addresses, localhost and the machine's own
    /// name: pages of other sites could take any other name for themselves. `*` allows all. Behind a proxy without TLS,
    /// also the name in the console's address
    #[arg(long, env = "TIDEMILL_CONSOLE_HOST", value_name = "NAME,...", value_delimiter = ',', help_heading = SECURITY)]
    pub console_host: Option<Vec<String>>,
    /// Addresses or CIDR ranges of reverse proxies. Their X-Forwarded-For header identifies the client, so that one
    /// client's wrong passwords do not delay the others
    #[arg(long, env = "TIDEMILL_TRUSTED_PROXIES", value_name = "CIDR,...", value_delimiter = ',', help_heading = SECURITY)]
    pub trusted_proxies: Option<Vec<String>>,
    /// Take a snapshot of a partition's state after so many bytes of its log: a start loads the newest snapshot and
    /// replays the log behind it, so this bounds the time of a start. A state that is larger than this is written less
    /// often; where most of it is instances that wait, it starts from checkpoints [default: 67108864, 64 MiB]
    #[arg(long, env = "TIDEMILL_SNAPSHOT_LOG_BYTES", value_name = "BYTES")]
    pub snapshot_log_bytes: Option<ByteCount>,
    /// Where many instances wait, take a checkpoint after so many times its size of log, 1 to 100. Less makes a start after
    /// a crash quicker, and takes more of the processor and the disk until then [default: 20]
    #[arg(long, env = "TIDEMILL_CHECKPOINT_LOG_FACTOR", value_name = "FACTOR")]
    pub checkpoint_log_factor: Option<u64>,
    /// Keep at least so many bytes of each partition's log for readers of records (`tidemill records`), although
    /// snapshots cover it; while the disk is nearly full only what a start needs is kept. Older log is removed as
    /// snapshots are taken: a reader that is further behind is told the first position there is
    /// [default: 1073741824, 1 GiB, on a small disk an eighth of it over all partitions]
    #[arg(long, env = "TIDEMILL_LOG_RETENTION_BYTES", value_name = "BYTES")]
    pub log_retention_bytes: Option<ByteCount>,
    /// Memory that the broker may take, such as 2G. New instances are refused when nine tenths are taken, before there is
    /// none left; what runs goes on [default: half of the machine's, or of what its container or service may use]
    #[arg(long, env = "TIDEMILL_MEMORY", value_name = "BYTES")]
    pub memory: Option<ByteCount>,
    /// History mode; if it is not set, an existing data directory keeps its last mode [default: full]
    #[arg(long, env = "TIDEMILL_HISTORY", value_enum, help_heading = HISTORY)]
    pub history: Option<HistoryChoice>,
    /// Disk space for the history of all partitions; the oldest data is removed first [default: a fifth of the disk]
    #[arg(long, env = "TIDEMILL_HISTORY_BYTES", value_name = "BYTES", help_heading = HISTORY)]
    pub history_bytes: Option<ByteCount>,
    /// Days that the history reaches back at most [default: 30]
    #[arg(long, env = "TIDEMILL_HISTORY_DAYS", value_name = "DAYS", help_heading = HISTORY)]
    pub history_days: Option<u32>,
    /// Variables whose values the history does not keep; NAME* means all that begin so
    #[arg(long, env = "TIDEMILL_HISTORY_MASK", value_name = "NAME,...", value_delimiter = ',', help_heading = HISTORY)]
    pub history_mask: Option<Vec<String>>,
    /// Variables that the history leaves out, names included; NAME* means all that begin so
    #[arg(
        long,
        env = "TIDEMILL_HISTORY_LEAVE_OUT",
        value_name = "NAME,...",
        value_delimiter = ',',
        help_heading = HISTORY
    )]
    pub history_leave_out: Option<Vec<String>>,
    /// Where `tidemill backup` puts backups, the same on all brokers: file:///FOLDER, which all of them share, or
    /// s3://BUCKET/PREFIX, with credentials from the environment, such as AWS_ACCESS_KEY_ID [default: nowhere]
    #[arg(long, env = "TIDEMILL_BACKUP_STORE", value_name = "URL", help_heading = BACKUP)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub backup_store: Option<Location>,
    /// Encrypt backups with the key in this file; `tidemill backup new-key` writes one [default: no encryption]
    #[arg(long, env = "TIDEMILL_BACKUP_KEY_FILE", value_name = "FILE", help_heading = BACKUP)]
    pub backup_key_file: Option<PathBuf>,
    /// Send the log behind the last backup to the store as well, every few seconds: then a restore can go back to any
    /// moment. The same on all brokers [default: false]
    #[arg(long, env = "TIDEMILL_BACKUP_LOG", num_args = 0..=1, default_missing_value = "true", help_heading = BACKUP)]
    pub backup_log: Option<bool>,
    /// Whose clocks now(), today() and timers go by: a region such as Europe/Berlin, or an offset. The same on all
    /// brokers, or times change with whoever leads a partition [default: the machine's, from TZ or /etc/localtime]
    #[arg(long, env = "TIDEMILL_TIME_ZONE", value_name = "ZONE", allow_hyphen_values = true)]
    pub time_zone: Option<String>,
    /// Let clients stop the engine's clock (`PUT /v2/clock`): for tests of processes with timers, never for work that
    /// counts [default: false]
    #[arg(long, env = "TIDEMILL_CONTROLLED_CLOCK", num_args = 0..=1, default_missing_value = "true")]
    pub controlled_clock: Option<bool>,
    /// Allow clients to delete all process data with `POST /actuator/cluster/purge`. Use it only for tests
    /// [default: false]
    #[arg(long, env = "TIDEMILL_ALLOW_PURGE", num_args = 0..=1, default_missing_value = "true")]
    pub allow_purge: Option<bool>,
    /// Directories whose files may be used by sinks that are added with `tidemill sinks add`, separated by commas
    #[arg(long, env = "TIDEMILL_SINK_DIR", value_name = "DIR", value_delimiter = ',')]
    pub sink_dir: Option<Vec<PathBuf>>,
    /// The `[sinks.NAME]` tables. They exist only in the configuration file.
    #[arg(skip)]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sinks: BTreeMap<String, serde_json::Value>,
    /// How log lines look [default: text]
    #[arg(long, env = "TIDEMILL_LOG_FORMAT", value_enum)]
    pub log_format: Option<LogFormat>,
    /// What is logged: off, error, warn, info, debug, trace, or per module like `info,tidemill_journal=debug`
    /// [default: info]
    #[arg(long, env = "TIDEMILL_LOG", value_name = "FILTER")]
    pub log: Option<String>,
}

/// Settings with everything decided.
#[derive(Clone, Debug)]
pub struct Config {
    /// Where everything durable lives.
    pub data_dir: PathBuf,
    /// Where Zeebe clients connect.
    pub grpc_addr: SocketAddr,
    /// Where HTTP is served.
    pub http_addr: SocketAddr,
    /// Where it is served once more, for clients of Camunda's REST API.
    pub rest_addr: RestAddress,
    /// Where metrics and health are served, and nothing else.
    pub metrics_addr: Option<SocketAddr>,
    /// Sockets that a service manager has opened for these addresses.
    pub handed_sockets: HandedSockets,
    /// The wanted partition count; `None` takes what the data directory says, or one per core.
    pub partitions: Option<u32>,
    /// The wanted shard count.
    pub shards: Option<usize>,
    /// Threads that serve clients.
    pub gateway_threads: usize,
    /// Where new instances go.
    pub placement: PlacementSettings,
    /// How to reach the disk.
    pub io: IoChoice,
    /// What a crash of the machine may lose.
    pub may_lose: FlushDelay,
    /// Its part in a cluster.
    pub cluster: ClusterConfig,
    /// Who may come in.
    pub security: SecurityConfig,
    /// Names by which browsers reach the console, beside the machine's own.
    pub console_hosts: Vec<String>,
    /// Log bytes after which a snapshot is taken.
    pub snapshot_log_bytes: u64,
    /// Log between two checkpoints, as a multiple of their size.
    pub checkpoint_log_factor: u64,
    /// Log kept for readers of records; `None` takes the default for the disk.
    pub log_retention_bytes: Option<u64>,
    /// Memory that the broker may take, bytes.
    pub memory_bytes: u64,
    /// What is kept for searches.
    pub history: HistoryConfig,
    /// Where backups go.
    pub backup: Option<StoreSettings>,
    /// Whether log is sent there between backups.
    pub sends_log: bool,
    /// Whose clocks expressions and timers go by.
    pub time_zone: TimeZone,
    /// Clients may stop the engine's clock.
    pub is_clock_controlled: bool,
    /// Whether clients may delete all process data.
    pub allows_purge: bool,
    /// The definitions of exporters, by name.
    pub sinks: BTreeMap<String, serde_json::Value>,
    /// The absolute paths that exporters from the API may use.
    pub sink_directories: Vec<PathBuf>,
    /// How log lines look.
    pub log_format: LogFormat,
    /// What is logged.
    pub log: LogFilter,
}

/// Settings that cannot be used.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {path}: {source}; check --config")]
    Unreadable {
        /// Which file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The file is no usable TOML.
    #[error("the configuration file {path} is not usable: {message}")]
    Malformed {
        /// Which file.
        path: PathBuf,
        /// What and where.
        message: String,
    },
    /// Other replicas rely on what this one has acknowledged.
    #[error(
        "--flush-may-lose-ms is for a broker alone: after a power failure a replica that has lost what it acknowledged \
         could make the whole cluster lose committed work; leave it out where there are several brokers"
    )]
    ForgetfulReplica,
    /// A bound of what is not allowed at all.
    #[error("--flush-may-lose-kib bounds what --flush-may-lose-ms allows to be lost; give both or neither")]
    BytesWithoutTime,
    /// A setting is out of its range.
    #[error("{setting} is {value}, but has to be {range}")]
    OutOfRange {
        /// Which setting.
        setting: &'static str,
        /// What it is.
        value: String,
        /// What it may be.
        range: String,
    },
}

/// Processors of this machine that the process may use.
pub fn core_count() -> usize {
    std::thread::available_parallelism().map_or(1, |count| count.get())
}

fn in_range(setting: &'static str, value: usize, most: usize) -> Result<usize, ConfigError> {
    let range = || format!("between 1 and {most}");
    if (1..=most).contains(&value) {
        Ok(value)
    } else {
        Err(ConfigError::OutOfRange { setting, value: value.to_string(), range: range() })
    }
}

/// Reads a value of the file as the command line does.
fn parsed<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: FromStr<Err: std::fmt::Display>,
{
    let text = String::deserialize(deserializer)?;
    let value = text.parse().map_err(|error| serde::de::Error::custom(format!("'{text}': {error}")));
    value.map(Some)
}

/// Where to listen: as the flag says, else the file, else on this machine alone.
fn listening(
    setting: &'static str,
    said: [&Option<Address>; 2],
    port: u16,
) -> Result<SocketAddr, ConfigError> {
    Ok(chosen(setting, said)?.unwrap_or_else(|| on_this_machine(port)))
}

fn on_this_machine(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// Where to listen: as the flag says, else the file.
fn chosen(setting: &'static str, said: [&Option<Address>; 2]) -> Result<Option<SocketAddr>, ConfigError> {
    let Some(address) = said.into_iter().flatten().next() else { return Ok(None) };
    address.resolve().map(Some).map_err(|error| {
        let range = format!("an address of this machine: {error}");
        ConfigError::OutOfRange { setting, value: address.to_string(), range }
    })
}

/// Where the REST API is served beside the HTTP address, which has it too.
fn rest_address(chosen: Option<SocketAddr>, http_addr: SocketAddr) -> RestAddress {
    match chosen {
        Some(address) if address == http_addr && address.port() != 0 => RestAddress::Nowhere,
        Some(address) => RestAddress::Chosen(address),
        None if http_addr.port() == REST_PORT => RestAddress::Nowhere,
        None => RestAddress::IfFree(on_this_machine(REST_PORT)),
    }
}

/// Writes a value as it is read.
fn shown<S: Serializer>(value: &Option<impl ToString>, serializer: S) -> Result<S::Ok, S::Error> {
    value.as_ref().map(ToString::to_string).serialize(serializer)
}

/// What is said of a key of the file that is none of the settings.
fn unknown_key(name: &str) -> String {
    let flags = Settings::augment_args(Command::new("start"));
    let known = flags.get_arguments().filter_map(|flag| flag.get_long()).filter(|name| *name != "config");
    match nearest(name, known) {
        Some(near) => format!("there is no setting '{name}'; did you mean '{near}'?"),
        None => format!("there is no setting '{name}'; `tidemill start --help` has them all"),
    }
}

/// Adds the value that was most likely meant to a message like "unknown variant `urng`, expected one of `auto`, ...".
fn with_nearest_value(message: &str) -> String {
    let mut quoted = message.split('`').skip(1).step_by(2);
    let is_value = message.starts_with("unknown variant");
    let near = quoted.next().filter(|_| is_value).and_then(|value| nearest(value, quoted));
    near.map_or_else(|| message.to_owned(), |near| format!("{message}; did you mean '{near}'?"))
}

impl Settings {
    /// Reads a configuration file.
    ///
    /// # Errors
    /// It cannot be read, or has something that is none of the settings: [`ConfigError`] names file and line.
    pub fn from_file(path: &Path) -> Result<Self, ConfigError> {
        let bytes = std::fs::read(path)
            .map_err(|source| ConfigError::Unreadable { path: path.to_path_buf(), source })?;
        let malformed = |message: String| ConfigError::Malformed { path: path.to_path_buf(), message };
        let text = encoding::decode(&bytes).map_err(|error| malformed(error.to_string()))?;
        toml::from_str(&text).map_err(|error| {
            let span = error.span().unwrap_or_default();
            let line = 1 + text[..span.start].matches('\n').count();
            let message = error.message().lines().next().unwrap_or_default();
            let message = match text.get(span).filter(|_| message.starts_with("unknown field")) {
                Some(name) => unknown_key(name),
                None => with_nearest_value(message),
            };
            malformed(format!("line {line}: {message}"))
        })
    }

    /// Fills what is not set by flag or environment from the file and the defaults.
    ///
    /// # Errors
    /// [`ConfigError`] naming the file or the setting.
    pub fn resolve(self) -> Result<Config, ConfigError> {
        let file = self.config.as_deref().map(Self::from_file).transpose()?.unwrap_or_default();
        let cores = core_count();
        let partitions = self.partitions.or(file.partitions);
        if let Some(count) = partitions {
            in_range("partitions", count as usize, limits::PARTITION_COUNT_MAX)?;
        }
        let shards = self.shards.or(file.shards);
        if let Some(count) = shards {
            in_range("shards", count, limits::SHARD_COUNT_MAX)?;
        }
        let grpc_addr = listening("grpc-addr", [&self.grpc_addr, &file.grpc_addr], GRPC_PORT)?;
        let http_addr = listening("http-addr", [&self.http_addr, &file.http_addr], HTTP_PORT)?;
        let rest_addr = chosen("rest-addr", [&self.rest_addr, &file.rest_addr])?;
        let metrics_addr = chosen("metrics-addr", [&self.metrics_addr, &file.metrics_addr])?;
        let log = LogFilter::parse(self.log.as_ref().or(file.log.as_ref()).map_or("", String::as_str))?;
        let cluster = ClusterConfig::resolve(&self, &file, grpc_addr)?;
        let may_lose = FlushDelay::resolve(&self, &file)?;
        may_lose.check(cluster.joins || cluster.cluster_size.is_some_and(|count| count > 1))?;
        let snapshot_log_bytes = self.snapshot_log_bytes.or(file.snapshot_log_bytes);
        let snapshot_log_bytes =
            snapshot_log_bytes.map_or(limits::SNAPSHOT_LOG_BYTES_DEFAULT as u64, |size| size.0);
        if snapshot_log_bytes < limits::SNAPSHOT_LOG_BYTES_MIN as u64 {
            let range = format!("at least {}", limits::SNAPSHOT_LOG_BYTES_MIN);
            let value = snapshot_log_bytes.to_string();
            return Err(ConfigError::OutOfRange { setting: "snapshot-log-bytes", value, range });
        }
        let checkpoint_log_factor = self.checkpoint_log_factor.or(file.checkpoint_log_factor);
        let checkpoint_log_factor = checkpoint_log_factor.unwrap_or(CheckpointSettings::USUAL.log_factor);
        if !(1..=100).contains(&checkpoint_log_factor) {
            let (value, range) = (checkpoint_log_factor.to_string(), "1 to 100".to_owned());
            return Err(ConfigError::OutOfRange { setting: "checkpoint-log-factor", value, range });
        }
        let placement = placement::resolve(&self, &file)?;
        let backup_key_file = self.backup_key_file.clone().or(file.backup_key_file.clone());
        let backup_store = self.backup_store.clone().or(file.backup_store.clone());
        let backup = backup_store.map(|location| StoreSettings { location, key_file: backup_key_file });
        let sends_log = self.backup_log.or(file.backup_log).unwrap_or(false);
        if sends_log && backup.is_none() {
            let (value, range) = ("true".to_owned(), "false without a --backup-store".to_owned());
            return Err(ConfigError::OutOfRange { setting: "backup-log", value, range });
        }
        let history = HistoryConfig::resolve(&self, &file)?;
        let security = SecurityConfig::resolve(&self, &file)?;
        tidemill_exporters::validate(&file.sinks).map_err(|message| ConfigError::Malformed {
            path: self.config.clone().unwrap_or_default(),
            message,
        })?;
        let sink_directories =
            self.sink_dir.or(file.sink_dir).into_iter().flatten().filter(|path| path != Path::new(""));
        let gateway_threads = self.gateway_threads.or(file.gateway_threads);
        let gateway_threads = gateway_threads.unwrap_or((cores / 2).clamp(1, limits::GATEWAY_COUNT_MAX));
        Ok(Config {
            data_dir: self.data_dir.or(file.data_dir).unwrap_or_else(|| PathBuf::from("tidemill-data")),
            grpc_addr,
            http_addr,
            rest_addr: rest_address(rest_addr, http_addr),
            metrics_addr,
            handed_sockets: HandedSockets::default(),
            partitions,
            placement,
            cluster,
            security,
            console_hosts: self.console_host.or(file.console_host).unwrap_or_default(),
            shards,
            gateway_threads: in_range("gateway-threads", gateway_threads, limits::GATEWAY_COUNT_MAX)?,
            io: self.io.or(file.io).unwrap_or(IoChoice::Auto),
            may_lose,
            snapshot_log_bytes,
            checkpoint_log_factor,
            log_retention_bytes: self.log_retention_bytes.or(file.log_retention_bytes).map(|size| size.0),
            memory_bytes: memory::resolve(self.memory.or(file.memory))?,
            history,
            backup,
            sends_log,
            time_zone: TimeZone::resolve(self.time_zone.or(file.time_zone).as_deref())?,
            sinks: file.sinks,
            sink_directories: sink_directories
                .map(|path| std::path::absolute(&path).unwrap_or(path))
                .collect(),
            allows_purge: self.allow_purge.or(file.allow_purge).unwrap_or(false),
            is_clock_controlled: self.controlled_clock.or(file.controlled_clock).unwrap_or(false),
            log_format: self.log_format.or(file.log_format).unwrap_or(LogFormat::Text),
            log,
        })
    }
}

#[cfg(test)]
mod tests;
