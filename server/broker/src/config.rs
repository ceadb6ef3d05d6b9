//! What an operator can set: by flag, by environment (`TIDEMILL_...`), by a TOML file, in that order of precedence.

mod cluster;
mod documents;
mod global_listeners;
mod history;
mod log_filter;
mod may_lose;
pub mod memory;
mod nearest;
mod peer_tls;
mod placement;
mod report;
mod security;
mod time_zone;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU32;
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
use tidemill_recovery::StoreSettings;
use tidemill_secrets::{SecretSettings, Secrets};

pub use cluster::ClusterConfig;
pub use documents::DocumentConfig;
pub use global_listeners::ListenerSettings;
pub use history::{BYTES_MIN as HISTORY_BYTES_MIN, HistoryConfig};
pub use log_filter::{LEVELS, LogFilter};
pub use may_lose::FlushDelay;
pub use nearest::nearest;
pub use peer_tls::PeerTlsFiles;
pub use placement::PlacementChoice;
pub(crate) use security::restrict_access;
pub use security::{AuthChoice, ClientAuthChoice, SecurityConfig};
pub use tidemill_connectors::Kind as ConnectorKind;
pub use tidemill_core::size::{ByteCount, KibCount, MibCount, Size};
pub use tidemill_directory::HistoryChoice;
pub use tidemill_documents::limits::DOCUMENT_BYTES_MAX;
pub use time_zone::TimeZone;

/// Which way disk and wake-ups go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum IoChoice {
    /// Use io_uring if it is available; otherwise fall back to portable I/O and log a warning.
    Auto,
    /// Use io_uring, and fail to start if it is not available.
    Uring,
    /// Use blocking system calls on helper threads. This works where io_uring is disabled.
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
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

// Headings in `--help`, in the file that `tidemill init` writes, and in the configuration reference.
const NETWORK: &str = "Listen addresses";
const RESOURCES: &str = "Partitions, threads and memory";
const STORAGE: &str = "Storage";
const CLUSTER: &str = "Cluster";
const SECURITY: &str = "Authentication and TLS";
const HISTORY: &str = "History and search";
const DOCUMENTS: &str = "Documents";
const CONNECTORS: &str = "Connectors";
const BACKUP: &str = "Backups";
const TESTING: &str = "Testing";

/// The flags of `tidemill start`. Each can stand in the TOML file under its long name and in the environment.
#[derive(Args, Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Settings {
    /// TOML configuration file. Its keys are the names of these options, without the leading dashes
    #[arg(long, env = "TIDEMILL_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Directory in which the broker stores its data [default: ./tidemill-data]
    #[arg(long, env = "TIDEMILL_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Listen address of the gRPC API [default: 127.0.0.1:26500]
    #[arg(long, env = "TIDEMILL_GRPC_ADDR", value_name = "ADDR", help_heading = NETWORK)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub grpc_addr: Option<Address>,
    /// Listen address of the web console, the REST API, health checks and metrics [default: 127.0.0.1:9600]
    #[arg(long, env = "TIDEMILL_HTTP_ADDR", value_name = "ADDR", help_heading = NETWORK)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub http_addr: Option<Address>,
    /// Second listen address for the HTTP endpoints, on the port that Camunda 8 REST clients expect. If the default address
    /// is in use, the broker starts without it [default: 127.0.0.1:8080]
    #[arg(long, env = "TIDEMILL_REST_ADDR", value_name = "ADDR", help_heading = NETWORK)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub rest_addr: Option<Address>,
    /// Separate listen address that serves only metrics and health checks [default: disabled]
    #[arg(long, env = "TIDEMILL_METRICS_ADDR", value_name = "ADDR", help_heading = NETWORK)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub metrics_addr: Option<Address>,
    /// Serve the Model Context Protocol (MCP) for AI agents at `/mcp/cluster` on the HTTP addresses [default: false]
    #[arg(long, env = "TIDEMILL_MCP", num_args = 0..=1, default_missing_value = "true", help_heading = NETWORK)]
    pub mcp: Option<bool>,
    /// Initial number of partitions in the default topic. To add more later, use `tidemill cluster change`
    /// [default: one per core]
    #[arg(long, env = "TIDEMILL_PARTITIONS", value_name = "N", help_heading = RESOURCES)]
    pub partitions: Option<u32>,
    /// Number of shard threads. Each is pinned to a core, and the leaders and replicas of all topics are spread evenly
    /// across them [default: one per core]
    #[arg(long, env = "TIDEMILL_SHARDS", value_name = "N", help_heading = RESOURCES)]
    pub shards: Option<usize>,
    /// Number of threads that handle client connections [default: one per two cores]
    #[arg(long, env = "TIDEMILL_GATEWAY_THREADS", value_name = "N", help_heading = RESOURCES)]
    pub gateway_threads: Option<usize>,
    /// How new process instances are assigned to partitions, unless the topic overrides it [default: round-robin]
    ///
    /// With `by-key`, the key comes from the `tidemill-placement-key` header or from --placement-variable, and instances
    /// without a key are assigned round-robin. A string key selects the same partition as messages with that correlation
    /// key. If that partition refuses the instance, no other partition is tried.
    #[arg(long, env = "TIDEMILL_PLACEMENT", value_enum, help_heading = RESOURCES)]
    pub placement: Option<PlacementChoice>,
    /// Process variable whose value is the key for `--placement by-key`
    #[arg(long, env = "TIDEMILL_PLACEMENT_VARIABLE", value_name = "NAME", help_heading = RESOURCES)]
    pub placement_variable: Option<String>,
    /// Reject a process instance whose business ID an active instance of the same process has. Use the same value on all
    /// brokers [default: false]
    #[arg(long, env = "TIDEMILL_UNIQUE_BUSINESS_IDS", num_args = 0..=1, default_missing_value = "true", help_heading = RESOURCES)]
    pub unique_business_ids: Option<bool>,
    /// How long a repeated request with the same idempotency key returns the first process instance. Use the same value on all
    /// brokers [default: 86400]
    #[arg(long, env = "TIDEMILL_IDEMPOTENCY_SECONDS", value_name = "SECONDS", help_heading = RESOURCES)]
    pub idempotency_seconds: Option<std::num::NonZeroU32>,
    /// I/O backend for the disk and the network [default: auto]
    #[arg(long, env = "TIDEMILL_IO", value_enum, help_heading = STORAGE)]
    pub io: Option<IoChoice>,
    /// Acknowledge commands up to this many milliseconds before they are flushed to disk. With 0, every command is durable
    /// before it is acknowledged [default: 0]
    ///
    /// If the machine crashes, commands acknowledged during this period may be lost. The setting is allowed only for a
    /// single broker, because replication relies on acknowledged data being durable.
    #[arg(long, env = "TIDEMILL_FLUSH_MAY_LOSE_MS", value_name = "MS", help_heading = STORAGE)]
    pub flush_may_lose_ms: Option<u64>,
    /// With --flush-may-lose-ms, also flush a partition's log whenever this much data is unflushed. This limits how much a
    /// crash can lose [default: 16MiB]
    #[arg(long, env = "TIDEMILL_FLUSH_MAY_LOSE_KIB", value_name = "KIB", help_heading = STORAGE)]
    pub flush_may_lose_kib: Option<KibCount>,
    /// ID of this broker in the cluster, starting at 0. It cannot be changed after the first start [default: assigned by
    /// the cluster that the broker joins, else 0]
    #[arg(long, env = "TIDEMILL_NODE_ID", value_name = "N", help_heading = CLUSTER)]
    pub node_id: Option<u32>,
    /// Join the cluster at the contact points, and never create a new one [default: false]
    ///
    /// The broker gets the cluster's initial settings from there. It hosts no partitions until you run
    /// `tidemill cluster change --add`.
    #[arg(long, env = "TIDEMILL_JOIN", num_args = 0..=1, default_missing_value = "true", help_heading = CLUSTER)]
    pub join: Option<bool>,
    /// Open the peer port of a single broker, so that other brokers can join it. After the first one was added, the port is
    /// always open [default: false]
    #[arg(long, env = "TIDEMILL_ACCEPT_PEERS", num_args = 0..=1, default_missing_value = "true", help_heading = CLUSTER)]
    pub accept_peers: Option<bool>,
    /// Availability zone or data center of this broker. If all brokers have one, the replicas of each partition are spread
    /// across the zones
    #[arg(long, env = "TIDEMILL_ZONE", value_name = "NAME", help_heading = CLUSTER)]
    pub zone: Option<String>,
    /// Number of initial members of the cluster. It must be the same on all brokers, and does not change when you add or
    /// remove brokers later [default: 1]
    #[arg(long, env = "TIDEMILL_CLUSTER_SIZE", value_name = "N", help_heading = CLUSTER)]
    pub cluster_size: Option<u32>,
    /// Initial number of replicas of each partition. It must be the same on all brokers, and stays the same when you run
    /// `tidemill cluster change` [default: 1]
    #[arg(long, env = "TIDEMILL_REPLICATION_FACTOR", value_name = "N", help_heading = CLUSTER)]
    pub replication_factor: Option<u32>,
    /// Name of the cluster. Brokers with a different name are ignored. It cannot be changed after the first start
    /// [default: tidemill]
    #[arg(long, env = "TIDEMILL_CLUSTER_NAME", value_name = "NAME", help_heading = CLUSTER)]
    pub cluster_name: Option<String>,
    /// Listen address for connections from other brokers. A single broker opens it only with --accept-peers
    /// [default: 127.0.0.1:26502]
    #[arg(long, env = "TIDEMILL_PEER_ADDR", value_name = "ADDR", help_heading = CLUSTER)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub peer_addr: Option<Address>,
    /// Address at which other brokers reach this broker [default: the value of --peer-addr]
    ///
    /// If --peer-addr is a wildcard address, the default is the local address on the route to --contact-points.
    #[arg(long, env = "TIDEMILL_ADVERTISED_PEER_ADDR", value_name = "HOST:PORT", help_heading = CLUSTER)]
    pub advertised_peer_addr: Option<String>,
    /// Address at which clients reach this broker's gRPC API [default: the value of --grpc-addr]
    ///
    /// If --grpc-addr is a wildcard address, the default is the local address on the default route.
    #[arg(long, env = "TIDEMILL_ADVERTISED_GRPC_ADDR", value_name = "HOST:PORT", help_heading = CLUSTER)]
    pub advertised_grpc_addr: Option<String>,
    /// Peer addresses through which this broker discovers the cluster. The list can include this broker. After the first
    /// start, a broker remembers the other members
    #[arg(
        long,
        env = "TIDEMILL_CONTACT_POINTS",
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        help_heading = CLUSTER
    )]
    pub contact_points: Option<Vec<String>>,
    /// PEM certificate chain, leaf first, for mutual TLS between brokers [default: disabled]
    ///
    /// The certificate must be valid for `broker-N.peers.tidemill`, where N is the node ID, or for `*.peers.tidemill`. Set
    /// this option together with --peer-tls-key and --peer-tls-ca on all brokers.
    #[arg(long, env = "TIDEMILL_PEER_TLS_CERT", value_name = "FILE", help_heading = CLUSTER)]
    pub peer_tls_cert: Option<PathBuf>,
    /// PEM private key for --peer-tls-cert
    #[arg(long, env = "TIDEMILL_PEER_TLS_KEY", value_name = "FILE", help_heading = CLUSTER)]
    pub peer_tls_key: Option<PathBuf>,
    /// PEM CA certificates for verifying other brokers. A broker without a valid certificate is refused
    #[arg(long, env = "TIDEMILL_PEER_TLS_CA", value_name = "FILE", help_heading = CLUSTER)]
    pub peer_tls_ca: Option<PathBuf>,
    /// Election timeout in milliseconds. Each timeout is randomized between 50% and 100% of this value [default: 1000]
    #[arg(long, env = "TIDEMILL_ELECTION_TIMEOUT_MS", value_name = "MS", help_heading = CLUSTER)]
    pub election_timeout_ms: Option<u64>,
    /// Heartbeat interval in milliseconds. It can be at most a quarter of the election timeout [default: 50]
    #[arg(long, env = "TIDEMILL_HEARTBEAT_MS", value_name = "MS", help_heading = CLUSTER)]
    pub heartbeat_ms: Option<u64>,
    /// Authentication method for clients [default: none]
    #[arg(long, env = "TIDEMILL_AUTH", value_enum, help_heading = SECURITY)]
    pub auth: Option<AuthChoice>,
    /// File that defines users, groups, roles and tenants. Create it with `tidemill user add`. Changes take effect
    /// immediately
    ///
    /// With `--auth oidc`, the file assigns roles to the users, groups and claims in tokens.
    #[arg(long, env = "TIDEMILL_USERS_FILE", value_name = "FILE", help_heading = SECURITY)]
    pub users_file: Option<PathBuf>,
    /// Refuse new passwords that have fewer characters. Without a minimum, fewer than 8 cause a warning [default: none]
    #[arg(long, env = "TIDEMILL_PASSWORD_MIN_LENGTH", value_name = "N", help_heading = SECURITY)]
    pub password_min_length: Option<usize>,
    /// PEM certificate chain, leaf first, that enables TLS for gRPC and HTTP clients. The file is reloaded when it changes
    /// [default: disabled]
    #[arg(long, env = "TIDEMILL_TLS_CERT", value_name = "FILE", help_heading = SECURITY)]
    pub tls_cert: Option<PathBuf>,
    /// PEM private key for --tls-cert
    #[arg(long, env = "TIDEMILL_TLS_KEY", value_name = "FILE", help_heading = SECURITY)]
    pub tls_key: Option<PathBuf>,
    /// PEM CA certificates for verifying client certificates. A certificate's common name identifies a user in --users-file
    #[arg(long, env = "TIDEMILL_TLS_CLIENT_CA", value_name = "FILE", help_heading = SECURITY)]
    pub tls_client_ca: Option<PathBuf>,
    /// Whether clients must present a certificate [default: optional]
    #[arg(long, env = "TIDEMILL_TLS_CLIENT_AUTH", value_enum, help_heading = SECURITY)]
    pub tls_client_auth: Option<ClientAuthChoice>,
    /// Issuer URL of the OpenID Connect provider. The broker appends `/.well-known/openid-configuration` to discover its
    /// endpoints
    #[arg(long, env = "TIDEMILL_OIDC_ISSUER", value_name = "URL", help_heading = SECURITY)]
    pub oidc_issuer: Option<String>,
    /// Accepted token audiences. A token must contain at least one of them
    #[arg(
        long,
        env = "TIDEMILL_OIDC_AUDIENCE",
        value_name = "NAME,...",
        value_delimiter = ',',
        help_heading = SECURITY
    )]
    pub oidc_audience: Option<Vec<String>>,
    /// URL of the provider's signing keys [default: taken from the discovery document]
    #[arg(long, env = "TIDEMILL_OIDC_JWKS_URL", value_name = "URL", help_heading = SECURITY)]
    pub oidc_jwks_url: Option<String>,
    /// Claim that contains the user name [default: sub]
    #[arg(long, env = "TIDEMILL_OIDC_USER_CLAIM", value_name = "CLAIM", help_heading = SECURITY)]
    pub oidc_user_claim: Option<String>,
    /// Claim that identifies an application, such as `azp` or `client_id`. If a token has this claim, it takes precedence
    /// over the user claim
    #[arg(long, env = "TIDEMILL_OIDC_CLIENT_CLAIM", value_name = "CLAIM", help_heading = SECURITY)]
    pub oidc_client_claim: Option<String>,
    /// Claim that contains the list of groups, such as `groups` or `realm_access.roles`
    #[arg(long, env = "TIDEMILL_OIDC_GROUPS_CLAIM", value_name = "CLAIM", help_heading = SECURITY)]
    pub oidc_groups_claim: Option<String>,
    /// Accept ID tokens as access tokens. Enable this only if the provider's access tokens look like ID tokens
    /// [default: false]
    #[arg(long, env = "TIDEMILL_OIDC_ACCEPT_ID_TOKENS", num_args = 0..=1, default_missing_value = "true")]
    #[arg(help_heading = SECURITY)]
    pub oidc_accept_id_tokens: Option<bool>,
    /// PEM CA certificates for verifying the provider, in addition to the system's CA certificates
    #[arg(long, env = "TIDEMILL_OIDC_CA", value_name = "FILE", help_heading = SECURITY)]
    pub oidc_ca: Option<PathBuf>,
    /// OAuth client ID of the web console [default: tidemill]
    #[arg(long, env = "TIDEMILL_OIDC_CONSOLE_CLIENT", value_name = "ID", help_heading = SECURITY)]
    pub oidc_console_client: Option<String>,
    /// File that contains the client secret of the web console, if it is a confidential client
    #[arg(long, env = "TIDEMILL_OIDC_CONSOLE_SECRET_FILE", value_name = "FILE", help_heading = SECURITY)]
    pub oidc_console_secret_file: Option<PathBuf>,
    /// Space-separated scopes that the web console requests. Some providers need an additional scope to issue a refresh
    /// token, or a token for --oidc-audience [default: openid]
    #[arg(long, env = "TIDEMILL_OIDC_CONSOLE_SCOPE", value_name = "WORDS", help_heading = SECURITY)]
    pub oidc_console_scope: Option<String>,
    /// Additional host names at which browsers may open the web console, or `*` for any name
    ///
    /// Without TLS and authentication, the broker accepts only IP addresses, `localhost` and the machine's own name, to
    /// prevent DNS rebinding. If the console is behind a proxy without TLS, add the name that appears in the browser.
    #[arg(long, env = "TIDEMILL_CONSOLE_HOST", value_name = "NAME,...", value_delimiter = ',', help_heading = SECURITY)]
    pub console_host: Option<Vec<String>>,
    /// IP addresses or CIDR ranges of reverse proxies whose `X-Forwarded-For` header is trusted. This keeps one client's
    /// failed logins from delaying other clients
    #[arg(long, env = "TIDEMILL_TRUSTED_PROXIES", value_name = "CIDR,...", value_delimiter = ',', help_heading = SECURITY)]
    pub trusted_proxies: Option<Vec<String>>,
    /// Take a snapshot of a partition after this much log data has been written [default: 64MiB]
    ///
    /// At startup, the broker loads the latest snapshot and replays the log after it, so this setting limits the startup
    /// time. If the state is larger than this value, snapshots are less frequent. If it consists mostly of waiting instances, the
    /// broker starts from checkpoints instead.
    #[arg(long, env = "TIDEMILL_SNAPSHOT_LOG_BYTES", value_name = "BYTES", help_heading = STORAGE)]
    pub snapshot_log_bytes: Option<ByteCount>,
    /// When many instances are waiting, take a checkpoint each time the log has grown by this multiple of the checkpoint
    /// size (1 to 100). A lower value speeds up crash recovery, but uses more CPU and disk bandwidth [default: 20]
    #[arg(long, env = "TIDEMILL_CHECKPOINT_LOG_FACTOR", value_name = "FACTOR", help_heading = STORAGE)]
    pub checkpoint_log_factor: Option<u64>,
    /// Minimum amount of log data to retain per partition for `tidemill records` and other readers
    /// [default: 1GiB; at most an eighth of the disk for all partitions together]
    ///
    /// Older entries are deleted after a snapshot. A reader that falls further behind gets an error with the oldest available
    /// position. While the disk is nearly full, the broker retains only the entries needed for recovery.
    #[arg(long, env = "TIDEMILL_LOG_RETENTION_BYTES", value_name = "BYTES", help_heading = STORAGE)]
    pub log_retention_bytes: Option<ByteCount>,
    /// Memory budget of the broker, such as 2G. At 90% of the budget, new instances are refused while running instances
    /// continue [default: half of the memory of the machine, container or service]
    #[arg(long, env = "TIDEMILL_MEMORY", value_name = "BYTES", help_heading = RESOURCES)]
    pub memory: Option<ByteCount>,
    /// What the history stores. If this is not set, an existing data directory keeps its previous mode [default: full]
    #[arg(long, env = "TIDEMILL_HISTORY", value_enum, help_heading = HISTORY)]
    pub history: Option<HistoryChoice>,
    /// Disk space for the history of all partitions. The oldest data is deleted first [default: a fifth of the disk]
    #[arg(long, env = "TIDEMILL_HISTORY_BYTES", value_name = "BYTES", help_heading = HISTORY)]
    pub history_bytes: Option<ByteCount>,
    /// Number of days for which the history is retained [default: 30]
    #[arg(long, env = "TIDEMILL_HISTORY_DAYS", value_name = "DAYS", help_heading = HISTORY)]
    pub history_days: Option<u32>,
    /// Variables whose values are hidden from the history, sinks and people. `*` matches any text
    #[arg(long, env = "TIDEMILL_HISTORY_MASK", value_name = "NAME,...", value_delimiter = ',', help_heading = HISTORY)]
    pub history_mask: Option<Vec<String>>,
    /// Variables that are omitted from the history entirely, including their names. `*` matches any text
    #[arg(
        long,
        env = "TIDEMILL_HISTORY_LEAVE_OUT",
        value_name = "NAME,...",
        value_delimiter = ',',
        help_heading = HISTORY
    )]
    pub history_leave_out: Option<Vec<String>>,
    /// Location of documents: `file:///DIRECTORY` or `s3://BUCKET/PREFIX` (also `gs://` and `az://`). A cluster needs the
    /// same shared location on all brokers. S3 credentials are read as for --backup-store [default: in the data directory of
    /// a single broker]
    #[arg(long, env = "TIDEMILL_DOCUMENT_STORE", value_name = "URL", help_heading = DOCUMENTS)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub document_store: Option<Location>,
    /// Size limit of one document, at most 48MiB [default: 10MiB]
    #[arg(long, env = "TIDEMILL_DOCUMENT_BYTES", value_name = "BYTES", help_heading = DOCUMENTS)]
    pub document_bytes: Option<ByteCount>,
    /// Size limit of all documents together. Further uploads are refused [default: a tenth of the disk, or 100GiB in S3]
    #[arg(long, env = "TIDEMILL_DOCUMENT_STORE_BYTES", value_name = "BYTES", help_heading = DOCUMENTS)]
    pub document_store_bytes: Option<ByteCount>,
    /// Number of days after which a new document is deleted, unless it specifies its own expiry [default: no limit]
    #[arg(long, env = "TIDEMILL_DOCUMENT_DAYS", value_name = "DAYS", help_heading = DOCUMENTS)]
    pub document_days: Option<u32>,
    /// The options of the secret store.
    #[command(flatten)]
    #[serde(flatten)]
    pub secrets: SecretSettings,
    /// The options of the built-in connectors.
    #[command(flatten)]
    #[serde(flatten)]
    pub connectors: tidemill_connectors::Settings,
    /// Reject deployments with invalid or clashing webhooks. Set it if `tidemill connectors` receives the webhooks
    /// [default: true if this broker runs the webhook connector]
    #[arg(long, env = "TIDEMILL_CHECK_WEBHOOKS", num_args = 0..=1, default_missing_value = "true", help_heading = CONNECTORS)]
    pub check_webhooks: Option<bool>,
    /// Location of backups: `file:///DIRECTORY` on shared storage, or `s3://BUCKET/PREFIX` (also `gs://` and `az://`). It
    /// must be the same on all brokers. S3 credentials are read from environment variables such as `AWS_ACCESS_KEY_ID`
    /// [default: disabled]
    #[arg(long, env = "TIDEMILL_BACKUP_STORE", value_name = "URL", help_heading = BACKUP)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub backup_store: Option<Location>,
    /// Encrypt backups with the key in this file. Create it with `tidemill backup new-key` [default: no encryption]
    #[arg(long, env = "TIDEMILL_BACKUP_KEY_FILE", value_name = "FILE", help_heading = BACKUP)]
    pub backup_key_file: Option<PathBuf>,
    /// Archive the log to the backup store every few seconds, which enables point-in-time recovery. It must be the same on
    /// all brokers [default: false]
    #[arg(long, env = "TIDEMILL_BACKUP_LOG", num_args = 0..=1, default_missing_value = "true", help_heading = BACKUP)]
    pub backup_log: Option<bool>,
    /// Create a backup whenever the newest one is this old. It must be the same on all brokers [default: never]
    #[arg(long, env = "TIDEMILL_BACKUP_INTERVAL_SECONDS", value_name = "N", help_heading = BACKUP)]
    pub backup_interval_seconds: Option<NonZeroU32>,
    /// Delete the backups and the archived log that no restore to this many seconds ago or later needs. It must be the same
    /// on all brokers [default: never]
    #[arg(long, env = "TIDEMILL_BACKUP_RETENTION_SECONDS", value_name = "N", help_heading = BACKUP)]
    pub backup_retention_seconds: Option<NonZeroU32>,
    /// Run as a standby of the cluster that archives its log to this backup store. The broker serves no clients until
    /// `tidemill standby promote`. It reads an encrypted store with --backup-key-file [default: not a standby]
    #[arg(long, env = "TIDEMILL_STANDBY_OF", value_name = "URL", help_heading = BACKUP)]
    #[serde(deserialize_with = "parsed", serialize_with = "shown")]
    pub standby_of: Option<Location>,
    /// Time zone for `now()`, `today()` and timers: a region such as `Europe/Berlin`, or a UTC offset. Use the same value
    /// on all brokers, or times will depend on which broker is the leader
    /// [default: the system time zone, from TZ or /etc/localtime]
    #[arg(long, env = "TIDEMILL_TIME_ZONE", value_name = "ZONE", allow_hyphen_values = true)]
    pub time_zone: Option<String>,
    /// Allow clients to control the engine's clock with `PUT /v2/clock`. Use it only for tests [default: false]
    #[arg(long, env = "TIDEMILL_CONTROLLED_CLOCK", num_args = 0..=1, default_missing_value = "true", help_heading = TESTING)]
    pub controlled_clock: Option<bool>,
    /// Allow clients to delete all process data with `POST /actuator/cluster/purge`. Use it only for tests [default: false]
    #[arg(long, env = "TIDEMILL_ALLOW_PURGE", num_args = 0..=1, default_missing_value = "true", help_heading = TESTING)]
    pub allow_purge: Option<bool>,
    /// Comma-separated directories that sinks added with `tidemill sinks add` can access
    #[arg(long, env = "TIDEMILL_SINK_DIR", value_name = "DIR", value_delimiter = ',')]
    pub sink_dir: Option<Vec<PathBuf>>,
    /// The `[sinks.NAME]` tables. They exist only in the configuration file.
    #[arg(skip)]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sinks: BTreeMap<String, serde_json::Value>,
    /// The `[global-task-listeners.ID]` tables. They exist only in the configuration file.
    #[arg(skip)]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub global_task_listeners: BTreeMap<String, ListenerSettings>,
    /// Set by `tidemill dev`.
    #[arg(skip)]
    #[serde(skip)]
    pub is_development: bool,
    /// Set by `tidemill dev` if it deletes the data directory when it exits.
    #[arg(skip)]
    #[serde(skip)]
    pub is_temporary: bool,
    /// Format of log messages [default: text]
    #[arg(long, env = "TIDEMILL_LOG_FORMAT", value_enum)]
    pub log_format: Option<LogFormat>,
    /// Log level: off, error, warn, info, debug or trace. You can add levels for modules, as in
    /// `info,tidemill_journal=debug` [default: info]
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
    /// Whether this is `tidemill dev`, which listens on both loopback addresses and does not pin its threads.
    pub is_development: bool,
    /// Whether the data is deleted on exit, so that the disk is not worth measuring.
    pub is_temporary: bool,
    /// The wanted partition count; `None` takes what the data directory says, or one per core.
    pub partitions: Option<u32>,
    /// The wanted shard count.
    pub shards: Option<usize>,
    /// Threads that serve clients.
    pub gateway_threads: usize,
    /// Where new instances go.
    pub placement: PlacementSettings,
    /// How long idempotency keys are stored, ms.
    pub idempotency_ms: i64,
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
    /// Whether the MCP server is enabled.
    pub has_mcp: bool,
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
    /// The document store and its limits.
    pub documents: DocumentConfig,
    /// The store of the secrets that models refer to.
    pub secrets: Secrets,
    /// The built-in connectors.
    pub connectors: tidemill_connectors::Config,
    /// Whether deployments with invalid or clashing webhooks are rejected.
    pub checks_webhooks: bool,
    /// Where backups go.
    pub backup: Option<StoreSettings>,
    /// Whether log is sent there between backups.
    pub sends_log: bool,
    /// The time between automatic backups.
    pub backup_interval_seconds: Option<NonZeroU32>,
    /// The period for which backups are retained.
    pub backup_retention_seconds: Option<NonZeroU32>,
    /// The settings that the operator has given, as text.
    pub given: BTreeMap<String, String>,
    /// The store that this broker follows until it is promoted.
    pub standby_of: Option<StoreSettings>,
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
    /// The global task listeners of the file, encoded for the engine.
    pub global_listeners: Vec<u8>,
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
    /// The secret store cannot be used.
    #[error("{0}")]
    Secrets(String),
    /// The settings of the connectors are invalid.
    #[error("{0}")]
    Connectors(String),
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

/// The position of the top-level key that causes an error. Serde loses it for flattened and unknown settings.
fn invalid_key(text: &str, message: &str) -> Option<std::ops::Range<usize>> {
    let entries: std::collections::BTreeMap<toml::Spanned<String>, toml::Value> =
        toml::from_str(text).ok()?;
    entries.into_iter().find_map(|(key, value)| {
        let error = toml::Table::from_iter([(key.get_ref().clone(), value)]).try_into::<Settings>().err()?;
        (error.message() == message).then(|| key.span())
    })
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
            let span = error.span().filter(|span| span.start > 0);
            let span = span.or_else(|| invalid_key(&text, error.message())).unwrap_or_default();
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
        let (cores, given) = (core_count(), report::given(&self, &file));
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
        may_lose.check(cluster.has_peers())?;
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
        let with_key = |location| StoreSettings { location, key_file: backup_key_file.clone() };
        let backup = backup_store.map(with_key);
        let standby_of = self.standby_of.clone().or(file.standby_of.clone()).map(with_key);
        let backup_interval_seconds = self.backup_interval_seconds.or(file.backup_interval_seconds);
        let backup_retention_seconds = self.backup_retention_seconds.or(file.backup_retention_seconds);
        for (setting, seconds) in [
            ("backup-interval-seconds", backup_interval_seconds),
            ("backup-retention-seconds", backup_retention_seconds),
        ] {
            if let Some(seconds) = seconds.filter(|_| backup.is_none()) {
                let (value, range) = (seconds.to_string(), "unset without a --backup-store".to_owned());
                return Err(ConfigError::OutOfRange { setting, value, range });
            }
        }
        let sends_log = self.backup_log.or(file.backup_log).unwrap_or(false);
        if sends_log && backup.is_none() {
            let (value, range) = ("true".to_owned(), "false without a --backup-store".to_owned());
            return Err(ConfigError::OutOfRange { setting: "backup-log", value, range });
        }
        let history = HistoryConfig::resolve(&self, &file)?;
        let documents = DocumentConfig::resolve(&self, &file)?;
        let security = SecurityConfig::resolve(&self, &file)?;
        let connectors = self.connectors.or(file.connectors).resolve().map_err(ConfigError::Connectors)?;
        let secrets = self.secrets.or(file.secrets);
        tidemill_exporters::validate(&file.sinks).map_err(|message| ConfigError::Malformed {
            path: self.config.clone().unwrap_or_default(),
            message,
        })?;
        let global_listeners = global_listeners::encode(&file.global_task_listeners).map_err(|message| {
            ConfigError::Malformed { path: self.config.clone().unwrap_or_default(), message }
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
            is_development: self.is_development,
            is_temporary: self.is_temporary,
            partitions,
            placement,
            idempotency_ms: (self.idempotency_seconds.or(file.idempotency_seconds))
                .map_or(tidemill_engine::limits::IDEMPOTENCY_MS, |seconds| i64::from(seconds.get()) * 1_000),
            cluster,
            security,
            console_hosts: self.console_host.or(file.console_host).unwrap_or_default(),
            has_mcp: self.mcp.or(file.mcp).unwrap_or(false),
            shards,
            gateway_threads: in_range("gateway-threads", gateway_threads, limits::GATEWAY_COUNT_MAX)?,
            io: self.io.or(file.io).unwrap_or(IoChoice::Auto),
            may_lose,
            snapshot_log_bytes,
            checkpoint_log_factor,
            log_retention_bytes: self.log_retention_bytes.or(file.log_retention_bytes).map(|size| size.0),
            memory_bytes: memory::resolve(self.memory.or(file.memory))?,
            history,
            documents,
            secrets: secrets.open().map_err(ConfigError::Secrets)?,
            checks_webhooks: self
                .check_webhooks
                .or(file.check_webhooks)
                .unwrap_or(connectors.has(ConnectorKind::Webhook)),
            connectors,
            backup,
            sends_log,
            backup_interval_seconds,
            backup_retention_seconds,
            given,
            standby_of,
            time_zone: TimeZone::resolve(self.time_zone.or(file.time_zone).as_deref())?,
            sinks: file.sinks,
            global_listeners,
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
