//! The settings of a broker. Each entry declares a scope, a flag, an environment variable, a key in the file, a default and a
//! help text.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tidemill_backup::Location;
use tidemill_cluster::ClusterFlags;
use tidemill_core::address::Address;
use tidemill_core::io::BackendChoice;
use tidemill_model::timer::units::{Days, Hours, Milliseconds, Seconds};
use tidemill_secrets::SecretSettings;

use super::{ByteCount, KibCount, ListenerSettings, PlacementChoice};

/// The I/O backend.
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

/// The format of log messages.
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

/// Development mode, in which the broker listens on both loopback addresses and does not pin its threads.
#[derive(Clone, Copy, Debug)]
pub struct Development {
    /// Whether the data directory is deleted on exit, so that the disk is not worth measuring.
    pub is_temporary: bool,
}

tidemill_core::settings! {
    /// The flags of `tidemill start`. Each can also be set in the environment and in the TOML file.
    #[serde(default, deny_unknown_fields)]
    pub struct Settings {
        /// TOML configuration file. Its keys are the names of these options, without the leading dashes
        #[arg(value_name = "FILE")]
        #[serde(skip)]
        machine kept config: PathBuf,
        /// The key `base-dir` of the file: the directory to which its relative paths refer, itself relative to the file.
        #[arg(skip)]
        machine kept base_dir as Option<PathBuf>,
        /// Directory in which the broker stores its data
        #[arg(value_name = "DIR")]
        machine kept data_dir: PathBuf = "tidemill-data",
        /// Listen address of the gRPC API
        #[arg(value_name = "ADDR", help_heading = NETWORK)]
        machine kept grpc_addr: Address = "127.0.0.1:26500",
        /// Listen address of the web console, the REST API, health checks and metrics
        #[arg(value_name = "ADDR", help_heading = NETWORK)]
        machine kept http_addr: Address = "127.0.0.1:9600",
        /// Second listen address for the HTTP endpoints, on the port that Camunda 8 REST clients expect. If the default address
        /// is in use, the broker starts without it
        #[arg(value_name = "ADDR", help_heading = NETWORK)]
        machine kept rest_addr: Address = "127.0.0.1:8080",
        /// Separate listen address that serves only metrics and health checks [default: disabled]
        #[arg(value_name = "ADDR", help_heading = NETWORK)]
        machine kept metrics_addr: Address,
        /// Serve the Model Context Protocol (MCP) for AI agents at `/mcp/cluster` on the HTTP addresses
        #[arg(help_heading = NETWORK)]
        machine kept mcp: bool = false,
        /// Number of cores for which the default numbers of partitions and threads are chosen [default: the cores within the CPU
        /// set and the CPU quota]
        #[arg(value_name = "N", help_heading = RESOURCES)]
        machine kept cores: usize,
        /// Initial number of partitions in the default topic. To add more later, use `tidemill cluster change`
        /// [default: one per three or four cores, and two on 2 to 6 cores]
        #[arg(value_name = "N", help_heading = RESOURCES)]
        cluster kept partitions: u32,
        /// Maximum number of shard threads. The leaders and replicas of all topics are spread evenly across them, and each one
        /// starts with its first partition [default: one per core]
        #[arg(value_name = "N", help_heading = RESOURCES)]
        machine kept shards: usize,
        /// Number of threads that handle client connections [default: one per three cores, up to 16]
        #[arg(value_name = "N", help_heading = RESOURCES)]
        machine kept gateway_threads: usize,
        /// How new process instances are assigned to partitions, unless the topic overrides it
        ///
        /// With `by-key`, the key comes from the `tidemill-placement-key` header or from --placement-variable, and instances
        /// without a key are assigned round-robin. A string key selects the same partition as messages with that correlation
        /// key. If that partition refuses the instance, no other partition is tried.
        #[arg(help_heading = RESOURCES)]
        machine kept placement: PlacementChoice = "round-robin",
        /// Process variable whose value is the key for `--placement by-key`
        #[arg(value_name = "NAME", help_heading = RESOURCES)]
        machine kept placement_variable: String,
        /// I/O backend for the disk and the network
        #[arg(help_heading = STORAGE)]
        machine kept io: IoChoice = "auto",
        /// Acknowledge commands up to this many milliseconds before they are flushed to disk. With 0, every command is durable
        /// before it is acknowledged
        ///
        /// If the machine crashes, commands acknowledged during this period may be lost. The setting is allowed only for a
        /// single broker, because replication relies on acknowledged data being durable.
        #[arg(value_name = "MS", help_heading = STORAGE, value_parser = Milliseconds::parse::<u64>)]
        #[serde(default, deserialize_with = "Milliseconds::deserialize")]
        machine kept flush_may_lose_ms: u64 = 0,
        /// With --flush-may-lose-ms, also flush a partition's log whenever this much data is unflushed. This limits how much a
        /// crash can lose
        #[arg(value_name = "KIB", help_heading = STORAGE)]
        machine kept flush_may_lose_kib: KibCount = "16MiB",
        /// ID of this broker in the cluster, starting at 0. It cannot be changed after the first start [default: assigned by
        /// the cluster that the broker joins, else 0]
        #[arg(value_name = "N", help_heading = CLUSTER)]
        machine kept node_id: u32,
        /// Join the cluster at the contact points, and never create a new one
        ///
        /// The broker gets the cluster's initial settings from there. It hosts no partitions until you run
        /// `tidemill cluster change --add`.
        #[arg(help_heading = CLUSTER)]
        machine off join: bool = false,
        /// With an empty data directory, create a new cluster only after `tidemill cluster bootstrap`
        ///
        /// Without this option, the initial members create a cluster as soon as all of them are running and empty.
        #[arg(help_heading = CLUSTER)]
        machine off await_bootstrap: bool = false,
        /// Open the peer port of a single broker, so that other brokers can join it. After the first one was added, the port is
        /// always open
        #[arg(help_heading = CLUSTER)]
        machine off accept_peers: bool = false,
        /// After SIGTERM, keep running for up to this many seconds while a partition needs this broker for its quorum
        ///
        /// This protects a rolling restart that does not wait for the replicas to catch up. The supervisor must allow that much
        /// more time for the stop. The wait ends early if the broker's host name is deleted from the DNS.
        #[arg(value_name = "SECONDS", help_heading = CLUSTER, value_parser = Seconds::parse::<u32>)]
        #[serde(default, deserialize_with = "Seconds::deserialize")]
        machine kept stop_patience_seconds: u32 = 0,
        /// Availability zone or data center of this broker. If all brokers have one, the replicas of each partition are spread
        /// across the zones
        #[arg(value_name = "NAME", help_heading = CLUSTER)]
        machine kept zone: String,
        /// Number of initial members of the cluster. It must be the same on all brokers, and does not change when you add or
        /// remove brokers later [default: 1]
        #[arg(value_name = "N", help_heading = CLUSTER)]
        cluster kept cluster_size: u32,
        /// Initial number of replicas of each partition. It must be the same on all brokers, and stays the same when you run
        /// `tidemill cluster change` [default: that of the cluster, else 3 or the cluster size if that is less]
        #[arg(value_name = "N", help_heading = CLUSTER)]
        cluster kept replication_factor: u32,
        /// Name of the cluster. Brokers with a different name are ignored. It cannot be changed after the first start
        /// [default: tidemill]
        #[arg(value_name = "NAME", help_heading = CLUSTER)]
        cluster kept cluster_name: String,
        /// Listen address for connections from other brokers. A single broker opens it only with --accept-peers
        #[arg(value_name = "ADDR", help_heading = CLUSTER)]
        machine kept peer_addr: Address = "127.0.0.1:26502",
        /// Address at which other brokers reach this broker [default: the value of --peer-addr]
        ///
        /// If --peer-addr is a wildcard address, the default is the local address on the route to --contact-points.
        #[arg(value_name = "HOST:PORT", help_heading = CLUSTER)]
        machine kept advertised_peer_addr: String,
        /// Address at which clients reach this broker's gRPC API [default: the value of --grpc-addr]
        ///
        /// If --grpc-addr is a wildcard address, the default is the local address on the default route.
        #[arg(value_name = "HOST:PORT", help_heading = CLUSTER)]
        machine kept advertised_grpc_addr: String,
        /// Peer addresses through which this broker discovers the cluster. The list can include this broker. After the first
        /// start, a broker remembers the other members
        #[arg(value_name = "HOST:PORT,...", help_heading = CLUSTER)]
        machine off contact_points: Vec<String>,
        /// Set it to false to open the peer port to the network without TLS. Anyone who reaches the port can then read and
        /// change all data [default: required beyond loopback]
        #[arg(help_heading = CLUSTER)]
        machine off peer_tls: bool,
        /// PEM certificate chain, leaf first, for mutual TLS between brokers [default: disabled]
        ///
        /// The certificate must be valid for `broker-N.peers.tidemill`, where N is the node ID, or for `*.peers.tidemill`. Set
        /// this option together with --peer-tls-key and --peer-tls-ca on all brokers.
        #[arg(value_name = "FILE", help_heading = CLUSTER)]
        machine off peer_tls_cert: PathBuf,
        /// PEM private key for --peer-tls-cert
        #[arg(value_name = "FILE", help_heading = CLUSTER)]
        machine off peer_tls_key: PathBuf,
        /// PEM CA certificates for verifying other brokers. A broker without a valid certificate is refused
        #[arg(value_name = "FILE", help_heading = CLUSTER)]
        machine off peer_tls_ca: PathBuf,
        // Half of the default must exceed the time of the most expensive command, about 250 ms, during which no heartbeat
        // is sent.
        /// Election timeout in milliseconds. Each timeout is randomized between 50% and 100% of this value
        #[arg(value_name = "MS", help_heading = CLUSTER, value_parser = Milliseconds::parse::<u64>)]
        #[serde(default, deserialize_with = "Milliseconds::deserialize")]
        machine kept election_timeout_ms: u64 = 1000,
        /// Heartbeat interval in milliseconds. It can be at most a quarter of the election timeout
        #[arg(value_name = "MS", help_heading = CLUSTER, value_parser = Milliseconds::parse::<u64>)]
        #[serde(default, deserialize_with = "Milliseconds::deserialize")]
        machine kept heartbeat_ms: u64 = 50,
        /// The settings that apply to the whole cluster.
        #[command(flatten)]
        #[serde(flatten)]
        nested kept shared as ClusterFlags,
        /// File that defines users, groups, roles and tenants. Create it with `tidemill user add`. Changes take effect
        /// immediately
        ///
        /// With `--auth oidc`, the file assigns roles to the users, groups and claims in tokens.
        #[arg(value_name = "FILE", help_heading = SECURITY)]
        machine kept users_file: PathBuf,
        /// Refuse new passwords that have fewer characters. Without a minimum, fewer than 8 cause a warning
        #[arg(value_name = "N", help_heading = SECURITY)]
        machine kept password_min_length: usize,
        /// Set it to false to accept passwords and tokens from the network without TLS, for example behind a proxy that
        /// terminates it [default: required beyond loopback, except with `--auth none`]
        #[arg(help_heading = SECURITY)]
        machine kept tls: bool,
        /// PEM certificate chain, leaf first, that enables TLS for gRPC and HTTP clients. The file is reloaded when it changes
        /// [default: disabled]
        #[arg(value_name = "FILE", help_heading = SECURITY)]
        machine kept tls_cert: PathBuf,
        /// PEM private key for --tls-cert
        #[arg(value_name = "FILE", help_heading = SECURITY)]
        machine kept tls_key: PathBuf,
        /// PEM CA certificates for verifying client certificates. A certificate's common name identifies a user in --users-file
        #[arg(value_name = "FILE", help_heading = SECURITY)]
        machine kept tls_client_ca: PathBuf,
        /// Issuer URL of the OpenID Connect provider. The broker appends `/.well-known/openid-configuration` to discover its
        /// endpoints
        #[arg(value_name = "URL", help_heading = SECURITY)]
        machine kept oidc_issuer: String,
        /// Accepted token audiences. A token must contain at least one of them
        #[arg(value_name = "NAME,...", help_heading = SECURITY)]
        machine kept oidc_audience: Vec<String>,
        /// URL of the provider's signing keys [default: taken from the discovery document]
        #[arg(value_name = "URL", help_heading = SECURITY)]
        machine kept oidc_jwks_url: String,
        /// Claim that contains the user name
        #[arg(value_name = "CLAIM", help_heading = SECURITY)]
        machine kept oidc_user_claim: String = "sub",
        /// Claim that identifies an application, such as `client_id`. A person who signs in through an application is
        /// still identified by the user claim
        #[arg(value_name = "CLAIM", help_heading = SECURITY)]
        machine kept oidc_client_claim: String,
        /// Claim that contains the list of groups, such as `groups` or `realm_access.roles`
        #[arg(value_name = "CLAIM", help_heading = SECURITY)]
        machine kept oidc_groups_claim: String,
        /// Accept ID tokens as access tokens. Enable this only if the provider's access tokens look like ID tokens
        #[arg(help_heading = SECURITY)]
        machine kept oidc_accept_id_tokens: bool = false,
        /// PEM CA certificates for verifying the provider, in addition to the system's CA certificates
        #[arg(value_name = "FILE", help_heading = SECURITY)]
        machine kept oidc_ca: PathBuf,
        /// OAuth client ID of the web console
        #[arg(value_name = "ID", help_heading = SECURITY)]
        machine kept oidc_console_client: String = "tidemill",
        /// File that contains the client secret of the web console, if it is a confidential client
        #[arg(value_name = "FILE", help_heading = SECURITY)]
        machine kept oidc_console_secret_file: PathBuf,
        /// Space-separated scopes that the web console requests. Some providers need an additional scope to issue a refresh
        /// token, or a token for --oidc-audience
        #[arg(value_name = "WORDS", help_heading = SECURITY)]
        machine kept oidc_console_scope: String = "openid",
        /// Additional host names at which browsers may open the web console, or `*` for any name
        ///
        /// Without TLS and authentication, the broker accepts only IP addresses, `localhost` and the machine's own name, to
        /// prevent DNS rebinding. If the console is behind a proxy without TLS, add the name that appears in the browser.
        #[arg(value_name = "NAME,...", help_heading = SECURITY)]
        machine kept console_host: Vec<String>,
        /// IP addresses or CIDR ranges of reverse proxies whose `X-Forwarded-For` header is trusted. This keeps one client's
        /// failed logins from delaying other clients
        #[arg(value_name = "CIDR,...", help_heading = SECURITY)]
        machine kept trusted_proxies: Vec<String>,
        /// Take a snapshot of a partition after this much log data has been written
        ///
        /// At startup, the broker loads the latest snapshot and replays the log after it, so this setting limits the startup
        /// time. If the state is larger than this value, snapshots are less frequent. If it consists mostly of waiting
        /// instances, the broker starts from checkpoints instead.
        #[arg(value_name = "BYTES", help_heading = STORAGE)]
        machine kept snapshot_log_bytes: ByteCount = "64MiB",
        /// When many instances are waiting, take a checkpoint each time the log has grown by this multiple of the checkpoint
        /// size (1 to 100). A lower value speeds up crash recovery, but uses more CPU and disk bandwidth
        #[arg(value_name = "FACTOR", help_heading = STORAGE)]
        machine kept checkpoint_log_factor: u64 = 20,
        /// Minimum amount of log data to retain per partition for `tidemill records` and other readers
        /// [default: 1GiB; at most an eighth of the disk for all partitions together]
        ///
        /// Older entries are deleted after a snapshot. A reader that falls further behind gets an error with the oldest available
        /// position. While the disk is nearly full, the broker retains only the entries needed for recovery.
        #[arg(value_name = "BYTES", help_heading = STORAGE)]
        machine kept log_retention_bytes: ByteCount,
        /// Number of hours for which the files of a deleted topic are kept. They are removed earlier if the disk is nearly full
        #[arg(value_name = "HOURS", help_heading = STORAGE, value_parser = Hours::parse::<u32>)]
        #[serde(default, deserialize_with = "Hours::deserialize")]
        machine kept deleted_topic_hours: u32 = 24,
        /// Memory budget of the broker, such as 2G. At 90% of the budget, new instances are refused while running instances
        /// continue [default: half of the memory of the machine, container or service]
        #[arg(value_name = "BYTES", help_heading = RESOURCES)]
        machine kept memory: ByteCount,
        /// Disk space for the history of all partitions. The oldest data is deleted first [default: a fifth of the disk]
        #[arg(value_name = "BYTES", help_heading = HISTORY)]
        machine kept history_bytes: ByteCount,
        /// Location of documents: `file:///DIRECTORY` or `s3://BUCKET/PREFIX` (also `gs://` and `az://`). A cluster needs the
        /// same shared location on all brokers. S3 credentials are read as for --backup-store [default: in the data directory of
        /// a single broker]
        #[arg(value_name = "URL", help_heading = DOCUMENTS)]
        cluster off document_store: Location,
        /// Size limit of one document, at most 48MiB
        #[arg(value_name = "BYTES", help_heading = DOCUMENTS)]
        machine kept document_bytes: ByteCount = "10MiB",
        /// Size limit of all documents together. Further uploads are refused [default: a tenth of the disk, or 100GiB in S3]
        #[arg(value_name = "BYTES", help_heading = DOCUMENTS)]
        machine kept document_store_bytes: ByteCount,
        /// Number of days after which a new document is deleted, unless it specifies its own expiry [default: no limit]
        #[arg(value_name = "DAYS", help_heading = DOCUMENTS, value_parser = Days::parse::<u32>)]
        #[serde(default, deserialize_with = "Days::deserialize")]
        machine kept document_days: u32,
        /// The options of the secret store.
        #[command(flatten)]
        #[serde(flatten)]
        nested kept secrets as SecretSettings,
        /// The options of the built-in connectors.
        #[command(flatten)]
        #[serde(flatten)]
        nested kept connectors as tidemill_connectors::Settings,
        /// Reject deployments with invalid or clashing webhooks. Set it if `tidemill connectors` receives the webhooks
        /// [default: true if this broker runs the webhook connector]
        #[arg(help_heading = CONNECTORS)]
        machine kept check_webhooks: bool,
        /// Location of backups: `file:///DIRECTORY` on shared storage, or `s3://BUCKET/PREFIX` (also `gs://` and `az://`). It
        /// must be the same on all brokers, and a directory must exist. With it, the cluster makes backups and archives its log.
        /// S3 credentials are read from environment variables such as `AWS_ACCESS_KEY_ID` [default: disabled]
        #[arg(value_name = "URL", help_heading = BACKUP)]
        cluster off backup_store: Location,
        /// Encrypt backups with the key in this file. Create it with `tidemill backup new-key` [default: no encryption]
        #[arg(value_name = "FILE", help_heading = BACKUP)]
        machine off backup_key_file: PathBuf,
        /// Run as a standby of the cluster that archives its log to this backup store. The broker serves no clients until
        /// `tidemill standby promote`. It reads an encrypted store with --backup-key-file [default: not a standby]
        #[arg(value_name = "URL", help_heading = BACKUP)]
        machine off standby_of: Location,
        /// Allow clients to control the engine's clock with `PUT /v2/clock`. Use it only for tests
        #[arg(help_heading = TESTING)]
        machine kept controlled_clock: bool = false,
        /// Allow clients to delete all process data with `POST /actuator/cluster/purge`. Use it only for tests
        #[arg(help_heading = TESTING)]
        machine kept allow_purge: bool = false,
        /// Comma-separated directories that sinks added with `tidemill sinks add` can access
        #[arg(value_name = "DIR")]
        machine off sink_dir: Vec<PathBuf>,
        /// The `[sinks.NAME]` tables. They exist only in the configuration file.
        #[arg(skip)]
        cluster off sinks as Option<BTreeMap<String, serde_json::Value>>,
        /// The `[global-task-listeners.ID]` tables. They exist only in the configuration file.
        #[arg(skip)]
        cluster kept global_task_listeners as Option<BTreeMap<String, ListenerSettings>>,
        /// Set by `tidemill dev`.
        #[arg(skip)]
        #[serde(skip)]
        machine kept development as Option<Development>,
        /// Format of log messages
        machine kept log_format: LogFormat = "text",
        /// Log level: off, error, warn, info, debug or trace. You can add levels for modules, as in
        /// `info,tidemill_journal=debug` [default: info]
        #[arg(value_name = "FILTER")]
        machine kept log: String,
    }
}
