//! Runs a broker that was started with `--standby-of`, until its promotion has created its data directory.
//!
//! No partition, sink or connector exists during that time. The files in the data directory determine where a start
//! continues:
//!
//! ```text
//! standby/                                         follow the store
//! standby/promotion.json                           restore from the beginning
//! standby/promotion.json after a finished restore  start as a normal broker
//! ```
//!
//! A promoted broker that has lost its disk starts as a standby again, until it finds its cluster at a contact point.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use tidemill_backup::Key;
use tidemill_backup::standby::Mirror;
use tidemill_cluster::admission::Admission;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::BrokerId;
use tidemill_core::metrics::Registry;
use tidemill_core::signal::StopSignals;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_core::wake::waker;
use tidemill_directory::{
    DataDirectory, DirectorySettings, RESTORING, STANDBY, create_dir_durably, has_identity, stored_identity,
};
use tidemill_gateway::{Gateway, GatewayHandle, GatewayThread, HttpParts};
use tidemill_recovery::{Standby, StandbySettings, StoreSettings, require_empty};

use super::errors::{no_thread, unusable};
use super::joining;
use super::supervisor::Supervisor;
use super::{listeners, loggers};
use crate::config::{Config, PeerTlsFiles};

/// How often a standby checks whether the brokers at its contact points have been promoted.
const INQUIRY_INTERVAL: Duration = Duration::from_secs(2);
/// How often the main thread checks for a promotion.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Resets the service manager's watchdog until it is dropped. The watchdog has been armed since the standby was ready,
/// and would otherwise kill the promoted broker while it loads its partitions.
pub(super) type Watchdog = Option<Task>;

fn start_watchdog() -> Result<Watchdog, Fatal> {
    let supervisor = Supervisor::from_environment();
    let task = Task::start("standby-watchdog", move || {
        supervisor.keep_alive();
        Next::After(POLL_INTERVAL)
    });
    task.map(Some).map_err(|error| no_thread("standby-watchdog", &error))
}

/// A restore creates its marker before `tidemill.toml` and removes it last.
fn is_restored(data_dir: &Path) -> bool {
    has_identity(data_dir) && !data_dir.join(RESTORING).exists()
}

fn is_accepted(data_dir: &Path) -> Result<bool, Fatal> {
    let directory = data_dir.join(STANDBY);
    Ok(directory.exists() && Mirror::promotion_in(&directory).map_err(unusable)?.is_some())
}

/// Whether a data directory is the result of a promotion, or has replaced one.
fn is_promoted(data_dir: &Path) -> Result<bool, Fatal> {
    Ok(is_accepted(data_dir)? && is_restored(data_dir)
        || stored_identity(data_dir).is_some_and(|it| it.promoted))
}

/// Runs the standby, if this broker is one. Returns `None` if a signal stopped it before it was promoted. If it has
/// found its promoted cluster instead, the result has the settings of its new data directory.
///
/// # Errors
/// The flags do not match the data directory, or the standby cannot start.
pub(super) fn run_until_promoted(
    config: &Config,
    signals: &StopSignals,
    supervisor: &Supervisor,
) -> Result<Option<(Watchdog, Option<DirectorySettings>)>, Fatal> {
    let (data_dir, directory) = (&config.data_dir, config.data_dir.join(STANDBY));
    let (is_accepted, is_promoted) = (is_accepted(data_dir)?, is_promoted(data_dir)?);
    let source = match &config.standby_of {
        Some(_) if is_promoted => {
            tracing::info!("ignoring --standby-of, because this broker was promoted");
            return Ok(Some((None, None)));
        }
        Some(source) => source,
        None if is_promoted || !directory.exists() => return Ok(Some((None, None))),
        None => {
            return Err(unusable(format!(
                "{} belongs to a standby; start it with --standby-of, and use `tidemill standby promote` to make it \
                 serve clients",
                data_dir.display()
            )));
        }
    };
    let key = source.key_file.as_deref().map(Key::read).transpose();
    let key = key.map_err(|error| Fatal::new(ExitCode::Configuration, error))?;
    let create = |path: &Path| {
        create_dir_durably(path)
            .map_err(|error| unusable(format!("cannot create {}: {error}", path.display())))
    };
    create(data_dir)?;
    if !is_accepted {
        require_empty(data_dir)
            .map_err(|reason| unusable(format!("{reason}; a standby needs an empty one")))?;
    }
    create(&directory)?;
    super::privacy::close(data_dir);
    let _lock = DataDirectory::lock(&directory).map_err(unusable)?;
    let mirror = Arc::new(Mirror::open(&directory, key.as_ref()).map_err(unusable)?);
    let standby = Arc::new(Standby::new(settings(config, source), Arc::clone(&mirror), Clock::system()));
    config.warn_of_exposure(false);
    let endpoints = open_endpoints(config, &standby)?;
    // These tasks are not awaited after a signal: they may be waiting for the store, and they tolerate a crash.
    let following =
        Arc::clone(&standby).start_following().map_err(|error| no_thread("standby-follow", &error))?;
    standby.watch_own_store().map_err(|error| no_thread("standby-store", &error))?;
    let (inquiries, admissions) = watch_contact_points(config, source)?;
    tracing::info!(store = %source.location, http = %config.http_addr, "running as a standby");
    supervisor.ready(&format!("standby of {}", source.location));

    let wait_until = |is_done: &dyn Fn() -> bool| {
        while !is_done() && signals.wait_for(POLL_INTERVAL).is_none() {
            supervisor.keep_alive();
        }
        signals.received().is_none()
    };
    let is_running =
        wait_until(&|| mirror.promotion().is_some() || inquiries.is_done() && admissions.is_some());
    let admission =
        admissions.and_then(|it| it.try_recv().ok()).filter(|_| is_running && mirror.promotion().is_none());
    drop(inquiries);
    let is_promoted = is_running && admission.is_none() && {
        supervisor.status("promoting the standby");
        let restore =
            Arc::clone(&standby).start_restore().map_err(|error| no_thread("standby-restore", &error))?;
        wait_until(&|| restore.is_done())
    };
    mirror.stop_after(0);
    if let Err(error) = endpoints.shutdown() {
        tracing::warn!("the endpoints of the standby did not shut down cleanly: {error}");
    }
    let Some(admission) = admission else {
        assert!(!is_promoted || is_restored(data_dir), "the restore is retried until it succeeds");
        return is_promoted.then(|| Ok((start_watchdog()?, None))).transpose();
    };
    tracing::info!("the other brokers have been promoted, so this broker joins them");
    let (watchdog, wanted) = (start_watchdog()?, joining::accept(config, admission)?);
    drop(following);
    if let Err(error) = std::fs::remove_dir_all(&directory) {
        tracing::warn!("cannot remove the mirror in {}: {error}", directory.display());
    }
    Ok(Some((watchdog, Some(DirectorySettings { promoted: true, ..wanted }))))
}

fn settings(config: &Config, source: &StoreSettings) -> StandbySettings {
    let requested = &config.cluster.requested;
    StandbySettings {
        source: source.clone(),
        own_store: config.backup.clone(),
        cluster_refusal: config.may_lose.check(true).err().map(|error| error.to_string()),
        data_dir: config.data_dir.clone(),
        node_id: requested.node_id.unwrap_or(BrokerId::FIRST),
        cluster_size: requested.cluster_size,
        partitions: requested.partitions,
        replication_factor: requested.replication_factor,
        cluster_name: requested.cluster_name.clone(),
        document_store: config.settings.document_store.clone(),
    }
}

/// Starts a task that ends when a contact point belongs to a running cluster that was promoted from the same store. The
/// receiver then has its response. There is none without contact points.
fn watch_contact_points(
    config: &Config,
    source: &StoreSettings,
) -> Result<(Task, Option<Receiver<Admission>>), Fatal> {
    let (cluster, store) = (config.cluster.clone(), source.location.to_string());
    let (tls, (sender, receiver)) =
        (cluster.peer_tls.as_ref().map(PeerTlsFiles::read).transpose()?, sync_channel(1));
    let has_contacts = cluster.other_contact_points().next().is_some();
    let task = Task::start("standby-peers", move || {
        let request = |needs_node_id| {
            let admission = joining::request_admission(&cluster, tls.as_ref(), needs_node_id).ok();
            admission.filter(|it| it.has_started && it.lineage.standby_of.as_ref() == Some(&store))
        };
        // Any other cluster must not assign a node ID to this broker.
        match request(false)
            .and_then(|it| if cluster.requested.node_id.is_some() { Some(it) } else { request(true) })
        {
            Some(admission) => {
                let _ = sender.send(admission);
                Next::Done
            }
            None if has_contacts => Next::After(INQUIRY_INTERVAL),
            None => Next::Done,
        }
    });
    Ok((task.map_err(|error| no_thread("standby-peers", &error))?, has_contacts.then_some(receiver)))
}

/// Opens the HTTP addresses, with the broker's usual authentication and TLS.
fn open_endpoints(config: &Config, standby: &Arc<Standby>) -> Result<GatewayHandle, Fatal> {
    let (clock, registry) = (Clock::system(), Registry::new());
    let mut setup = listeners::gateway_config(config, 1, &clock);
    setup.security = config.security.open(&clock)?;
    let (topology, backends, mut routes) = tidemill_admin::standby::endpoints(standby, &registry);
    loggers::declare(&mut routes);
    let (sleeper, _) = waker().map_err(|error| Fatal::new(ExitCode::Machine, error))?;
    let threads = vec![GatewayThread { sleeper, links: Vec::new() }];
    let parts = HttpParts { backends, routes };
    Gateway::start(setup, threads, topology, Some(parts), &registry)
        .map_err(|error| Fatal::new(ExitCode::Port, format!("cannot open the HTTP endpoints: {error}")))
}
