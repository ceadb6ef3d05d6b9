//! Validates the [`Settings`] of a broker. A flag overrides an environment variable, which overrides the configuration file.

mod cluster;
mod exposure;
mod file;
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
mod settings;
mod threads;
mod time_zone;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use thiserror::Error;
use tidemill_cluster::{DAYS_MAX, Setting};
use tidemill_core::address::Address;
use tidemill_core::limits;
use tidemill_gateway::{HandedSockets, PlacementSettings, RestAddress};
use tidemill_recovery::StoreSettings;
use tidemill_secrets::Secrets;

pub use cluster::ClusterConfig;
pub use global_listeners::ListenerSettings;
pub use history::BYTES_MIN as HISTORY_BYTES_MIN;
pub use log_filter::{LEVELS, LogFilter};
pub use may_lose::FlushDelay;
pub use nearest::nearest;
pub use peer_tls::PeerTlsFiles;
pub use placement::PlacementChoice;
pub(crate) use report::given;
pub use security::SecurityConfig;
pub use settings::{Development, IoChoice, LogFormat, Settings};
pub use tidemill_cluster::{AuthChoice, ClientAuthChoice, ClusterFlags, HistoryChoice};
pub use tidemill_connectors::Kind as ConnectorKind;
pub use tidemill_core::size::{ByteCount, KibCount, MibCount, Size};
pub use tidemill_documents::limits::DOCUMENT_BYTES_MAX;
pub use time_zone::TimeZone;

/// The validated settings, and the values that are derived from them.
#[derive(Clone, Debug)]
pub struct Config {
    /// The merged settings. Those that need no conversion are read from here.
    pub settings: Settings,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The listen address of the gRPC API.
    pub grpc_addr: SocketAddr,
    /// The listen address of the HTTP endpoints.
    pub http_addr: SocketAddr,
    /// Their second address, for clients of Camunda's REST API.
    pub rest_addr: RestAddress,
    /// The address that serves only metrics and health checks.
    pub metrics_addr: Option<SocketAddr>,
    /// Sockets that a service manager has opened for these addresses.
    pub handed_sockets: HandedSockets,
    /// The number of gateway threads.
    pub gateway_threads: usize,
    /// The basis of the default numbers of partitions and threads.
    pub host: threads::Host,
    /// How new instances are assigned to partitions.
    pub placement: PlacementSettings,
    /// How much acknowledged work a crash of the machine may lose.
    pub may_lose: FlushDelay,
    /// The broker's membership in a cluster.
    pub cluster: ClusterConfig,
    /// Authentication and TLS for clients.
    pub security: SecurityConfig,
    /// The memory budget.
    pub memory_bytes: u64,
    /// The store of the secrets that models refer to.
    pub secrets: Secrets,
    /// The built-in connectors.
    pub connectors: tidemill_connectors::Config,
    /// Whether deployments with invalid or clashing webhooks are rejected.
    pub checks_webhooks: bool,
    /// The backup store.
    pub backup: Option<StoreSettings>,
    /// The store that this broker follows until it is promoted.
    pub standby_of: Option<StoreSettings>,
    /// The time zone of the flag or the machine. The cluster may have stored another.
    pub time_zone: TimeZone,
    /// The absolute paths that exporters from the API may use.
    pub sink_directories: Vec<PathBuf>,
    /// The global task listeners of the file, encoded for the engine.
    pub global_listeners: Vec<u8>,
    /// The log levels.
    pub log: LogFilter,
}

/// An invalid configuration.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {path}: {source}; check --config")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The file has a syntax error or an invalid setting.
    #[error("the configuration file {path} is not usable: {message}")]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The error and its line.
        message: String,
    },
    /// A delayed flush is configured in a cluster.
    #[error(
        "--flush-may-lose-ms is for a broker alone: after a power failure a replica that has lost what it acknowledged \
         could make the whole cluster lose committed work; leave it out where there are several brokers"
    )]
    ForgetfulReplica,
    /// A size limit is given for a delayed flush that is disabled.
    #[error("--flush-may-lose-kib bounds what --flush-may-lose-ms allows to be lost; give both or neither")]
    BytesWithoutTime,
    /// The secret store cannot be used.
    #[error(transparent)]
    Secrets(#[from] tidemill_secrets::SecretStoreError),
    /// The settings of the connectors are invalid.
    #[error(transparent)]
    Connectors(#[from] tidemill_connectors::ConnectorError),
    /// The settings cannot be used together, or with the data directory. The message names the remedy.
    #[error("{0}")]
    Invalid(String),
    /// The log cannot be set up with the given filter.
    #[error("{0}")]
    Log(String),
    /// A setting is out of its range.
    #[error("{setting} is {value}, but has to be {range}")]
    OutOfRange {
        /// The name of the setting.
        setting: &'static str,
        /// Its value.
        value: String,
        /// The valid values.
        range: String,
    },
}

/// The size of the kernel's default CPU set.
const CORE_COUNT_MAX: usize = 1024;

/// The number of cores that the process may use.
pub fn core_count() -> usize {
    std::thread::available_parallelism().map_or(1, |count| count.get())
}

fn out_of_range(setting: &'static str, value: impl ToString, range: impl ToString) -> ConfigError {
    ConfigError::OutOfRange { setting, value: value.to_string(), range: range.to_string() }
}

fn in_range(setting: &'static str, value: usize, max: usize) -> Result<usize, ConfigError> {
    (1..=max)
        .contains(&value)
        .then_some(value)
        .ok_or_else(|| out_of_range(setting, value, format!("between 1 and {max}")))
}

fn listen_address(setting: &'static str, address: &Address) -> Result<SocketAddr, ConfigError> {
    address
        .resolve()
        .map_err(|error| out_of_range(setting, address, format!("an address of this machine: {error}")))
}

impl Config {
    /// Derives the authentication again, for a data directory that has been filled since the start.
    pub(crate) fn with_stored_security(&self) -> Result<Self, ConfigError> {
        let mut config = self.clone();
        config.security = SecurityConfig::resolve(&mut config.settings)?;
        config.check_exposure(config.cluster.has_peers()).map(|()| config)
    }
}

impl Settings {
    /// Merges the configuration file, and validates the result.
    ///
    /// # Errors
    /// [`ConfigError`] naming the file or the setting.
    pub fn resolve(self) -> Result<Config, ConfigError> {
        let mut settings = self.with_file()?;
        let is_isolated =
            tidemill_directory::stored_identity(&settings.data_dir()).is_some_and(|it| it.isolated);
        if is_isolated {
            settings = settings.isolated();
        }
        let security = SecurityConfig::resolve(&mut settings)?;
        settings.check_ranges()?;
        history::check(&settings)?;
        let grpc_addr = listen_address("grpc-addr", &settings.grpc_addr())?;
        let http_addr = listen_address("http-addr", &settings.http_addr())?;
        let cluster = ClusterConfig::resolve(&settings, grpc_addr)?;
        let may_lose = FlushDelay::resolve(&settings)?;
        may_lose.check(cluster.has_peers())?;
        let connectors = settings.connectors.resolve()?;
        let malformed =
            |message| ConfigError::Malformed { path: settings.config.clone().unwrap_or_default(), message };
        let sinks = settings.sinks.iter().try_for_each(tidemill_exporters::validate);
        sinks.map_err(|error| malformed(error.to_string()))?;
        let listeners = settings.global_task_listeners.clone().unwrap_or_default();
        let sink_directories = settings.sink_dir.iter().flatten().filter(|path| *path != Path::new(""));
        let with_key = |location| StoreSettings { location, key_file: settings.backup_key_file.clone() };
        let memory_bytes = memory::resolve(settings.memory)?;
        let host = threads::Host::new(settings.cores.unwrap_or_else(core_count), memory_bytes);
        let gateway_threads = settings.gateway_threads.unwrap_or(host.gateway_threads());
        let config = Config {
            data_dir: settings.data_dir(),
            grpc_addr,
            http_addr,
            rest_addr: settings.rest_address(http_addr)?,
            metrics_addr: settings
                .metrics_addr
                .as_ref()
                .map(|it| listen_address("metrics-addr", it))
                .transpose()?,
            handed_sockets: HandedSockets::default(),
            gateway_threads: in_range("gateway-threads", gateway_threads, limits::GATEWAY_COUNT_MAX)?,
            placement: placement::resolve(&settings)?,
            may_lose,
            cluster,
            security,
            memory_bytes,
            host,
            secrets: if is_isolated { Secrets::default() } else { settings.secrets.open()? },
            checks_webhooks: settings.check_webhooks.unwrap_or(connectors.has(ConnectorKind::Webhook)),
            connectors,
            backup: settings.backup_store.clone().map(with_key),
            standby_of: settings.standby_of.clone().map(with_key),
            time_zone: TimeZone::resolve(settings.shared.time_zone.as_deref())?,
            sink_directories: sink_directories
                .map(|path| std::path::absolute(path).unwrap_or(path.clone()))
                .collect(),
            global_listeners: global_listeners::encode(&listeners).map_err(malformed)?,
            log: LogFilter::parse(settings.log.as_deref().unwrap_or_default())?,
            settings,
        };
        config.check_exposure(config.cluster.has_peers())?;
        Ok(config)
    }

    /// Validates the settings that [`Config`] does not convert.
    fn check_ranges(&self) -> Result<(), ConfigError> {
        for (setting, value, max) in [
            ("partitions", self.partitions.map(|count| count as usize), limits::PARTITION_COUNT_MAX),
            ("cores", self.cores, CORE_COUNT_MAX),
            ("shards", self.shards, limits::SHARD_COUNT_MAX),
            ("document-bytes", Some(self.document_bytes().0 as usize), DOCUMENT_BYTES_MAX as usize),
            ("document-days", self.document_days.map(|days| days as usize), DAYS_MAX),
        ] {
            value.map(|value| in_range(setting, value, max)).transpose()?;
        }
        for (name, text) in given(self) {
            let valid = Setting::named(&name).and_then(|it| it.canonical(&text).err());
            valid.map_or(Ok(()), |valid| {
                Err(ConfigError::Invalid(format!("{name} is {text:.200}, but has to be {valid}")))
            })?;
        }
        let (bytes, min) = (self.snapshot_log_bytes().0, limits::SNAPSHOT_LOG_BYTES_MIN as u64);
        if bytes < min {
            return Err(out_of_range("snapshot-log-bytes", bytes, format!("at least {min}")));
        }
        if !(1..=100).contains(&self.checkpoint_log_factor()) {
            return Err(out_of_range("checkpoint-log-factor", self.checkpoint_log_factor(), "1 to 100"));
        }
        let without_store = |setting, value: &dyn ToString, range: &str| match self.backup_store {
            Some(_) => Ok(()),
            None => {
                Err(out_of_range(setting, value.to_string(), format!("{range} without a --backup-store")))
            }
        };
        self.shared
            .backup_interval_seconds
            .filter(|seconds| *seconds > 0)
            .map_or(Ok(()), |it| without_store("backup-interval-seconds", &it, "unset"))?;
        self.shared
            .backup_retention_seconds
            .map_or(Ok(()), |it| without_store("backup-retention-seconds", &it, "unset"))?;
        if self.shared.backup_log == Some(true) {
            without_store("backup-log", &true, "false")
        } else {
            Ok(())
        }
    }

    /// The second address of the HTTP endpoints, unless it would be the same as the first.
    fn rest_address(&self, http_addr: SocketAddr) -> Result<RestAddress, ConfigError> {
        let address = listen_address("rest-addr", &self.rest_addr())?;
        Ok(match self.rest_addr {
            Some(_) if address == http_addr && address.port() != 0 => RestAddress::Nowhere,
            Some(_) => RestAddress::Chosen(address),
            None if http_addr.port() == address.port() => RestAddress::Nowhere,
            None => RestAddress::IfFree(address),
        })
    }
}

#[cfg(test)]
mod tests;
