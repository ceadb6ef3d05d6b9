//! Starts a broker's threads from its settings, and shuts them down in order.
//!
//! ```text
//! data directory ─ lock, identity ─▶ machine: I/O backend, calibration ─▶ rings ─▶ shards replay ─▶ endpoints open
//! SIGTERM ─▶ endpoints refuse new work and finish pending requests ─▶ shards flush ─▶ exit 0
//! ```

mod advertised_address;
mod bench_client;
mod bootstrap;
mod clustering;
mod connectors;
mod documents;
mod earlier_release;
mod endpoints;
mod errors;
mod history_policy;
mod joining;
mod listeners;
mod loading;
mod loggers;
mod logging;
mod lost_files;
mod machine;
mod metric_names;
mod plan;
mod privacy;
mod running;
mod shards;
mod sinks;
mod standby;
mod steady_time;
mod stop_guard;
mod supervisor;
mod topics;

pub use bench_client::BenchClient;
pub use endpoints::Endpoints;
pub use logging::install as install_log;

use std::sync::Arc;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::level::Level;
use tidemill_core::signal::StopSignals;
use tidemill_core::{descriptors, fatal_steps};
use tidemill_directory::{DataDirectory, FATAL_STEPS};
use tidemill_gateway::HandedSockets;

pub use privacy::keep_files_private;

use crate::config::{Config, Settings};
use supervisor::Supervisor;

/// Runs a broker until a signal stops it. It logs `warnings` first, and calls `on_ready` when it serves clients.
///
/// # Errors
/// The broker could not start or has failed.
pub fn run(settings: Settings, warnings: &[String], on_ready: impl FnOnce(Endpoints)) -> Result<(), Fatal> {
    let mut config = settings.resolve().map_err(|error| Fatal::new(ExitCode::Configuration, error))?;
    logging::install(&config.log, config.settings.log_format())
        .map_err(|error| Fatal::new(ExitCode::Configuration, error))?;
    config.handed_sockets = HandedSockets::new(descriptors::handed_over()).map_err(|error| {
        let reason = format!("cannot use the sockets passed by the service manager (LISTEN_FDS): {error}");
        Fatal::new(ExitCode::Port, reason)
    })?;
    keep_files_private();
    listeners::choose_free_ports(&mut config)?;
    warnings.iter().for_each(|text| tracing::warn!("{text}"));
    start_and_wait(&config, on_ready)
}

/// Warns about an unfinished upgrade, which keeps new features from clients.
fn warn_of_old_formats(directory: &DataDirectory) {
    let level = directory.placement().level();
    if (Level::OLDEST..Level::LATEST).contains(&level)
        && !directory.is_new()
        && !directory.identity().is_candidate()
    {
        tracing::warn!(
            "the data is still in the formats of release {level}, so a downgrade remains possible; run `tidemill cluster \
             upgrade` to check whether the upgrade can be finished"
        );
    }
}

/// Without this warning, timers that are off by hours would be hard to explain.
fn warn_of_unknown_zone(config: &Config) {
    let found = &config.time_zone;
    if found.is_unknown {
        tracing::warn!(source = %found.source, "cannot determine the system time zone, so UTC is used; set --time-zone");
    }
}

fn start_and_wait(config: &Config, on_ready: impl FnOnce(Endpoints)) -> Result<(), Fatal> {
    let supervisor = Supervisor::from_environment();
    let signals = StopSignals::install().map_err(|error| Fatal::new(ExitCode::Machine, error))?;
    check_descriptors()?;
    // Before anything is written: a port in use must not fix the partition count of a new directory.
    listeners::check_addresses(config)?;
    config.security.check()?;
    let Some((watchdog, joined)) = standby::run_until_promoted(config, &signals, &supervisor)? else {
        return Ok(());
    };
    let joined =
        joined.map_or_else(|| joining::join_if_new(config, &signals, &supervisor), |it| Ok(Some(it)))?;
    if joined.is_none() {
        bootstrap::check_capacity(config)?;
        bootstrap::check_new_standalone(config, &signals, &supervisor)?;
    }
    // A promotion has restored data, or its volume has been mounted.
    let config =
        &config.with_stored_security().map_err(|error| Fatal::new(ExitCode::Configuration, error))?;
    let wanted = joined.unwrap_or_else(|| config.cluster.requested.clone());
    let fallback = config.host.partitions() as u32;
    let mut directory = DataDirectory::open(&config.data_dir, &wanted, fallback, bootstrap::random())
        .map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
    // Before anything else can fail: the next start would not know that the directory is new.
    sinks::history_mode(config, &directory)?;
    // Check again, because only the data directory may show that the broker has peers.
    let is_clustered = directory.has_peers();
    let checked = config.may_lose.check(is_clustered).and_then(|()| config.check_exposure(is_clustered));
    checked.map_err(|error| Fatal::new(ExitCode::Configuration, error))?;
    let config = &advertised_address::resolve(config, &directory)?;
    earlier_release::leave_behind(config, &mut directory)?;
    let directory = Arc::new(directory);
    config.warn_of_exposure(is_clustered);
    privacy::close(directory.path());
    if directory.identity().isolated {
        tracing::warn!(
            "this data directory is an isolated copy: peers, sinks, connectors and the stores for backups, documents and \
             secrets are turned off"
        );
    }
    warn_of_old_formats(&directory);
    warn_of_unknown_zone(config);
    // The checksum is added here if an earlier release or an operator has written the file. A full disk only delays that.
    let _ = directory.update(|_| {});
    fatal_steps::watch(&directory.path().join(FATAL_STEPS))
        .map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
    supervisor.status("replaying the log");
    let machine =
        Arc::new(machine::examine(config, directory.path(), shards::expected_count(config, &directory))?);
    let running = running::Running::start(config, &directory, &machine)?;
    tracing::info!(
        grpc = %config.grpc_addr,
        http = %config.http_addr,
        rest = running.rest_address().map(tracing::field::display),
        data_dir = %std::path::absolute(directory.path()).unwrap_or_default().display(),
        partitions = directory.identity().partitions,
        broker = directory.identity().node_id.get(),
        brokers = directory.placement().brokers().len(),
        io = machine.backend_name(),
        zone = %running.view().settings().current().time_zone,
        "ready"
    );
    drop(watchdog);
    supervisor.ready(&format!("serving clients at {}", config.grpc_addr));
    let endpoints = Endpoints::new(config, running.rest_address(), running.webhook_url());
    tracing::info!("the console is at {}/", endpoints.url(endpoints.http));
    on_ready(endpoints);
    let signal = supervisor.wait(&signals, || running.turn_counts());
    stop_guard::wait(
        running.view(),
        running.topology(),
        config.settings.stop_patience_seconds(),
        &supervisor,
    );
    supervisor.stopping();
    tracing::info!(?signal, "shutting down; refusing new requests and finishing pending ones");
    running.stop()?;
    tracing::info!("stopped");
    Ok(())
}

/// The minimum limit of open files. It covers the rings, journals, snapshots and endpoints, and a few clients.
const DESCRIPTOR_COUNT_MIN: u64 = 256;

fn check_descriptors() -> Result<(), Fatal> {
    let count = descriptors::raise_limit();
    if count >= DESCRIPTOR_COUNT_MIN {
        return Ok(());
    }
    let reason = format!(
        "the open file limit is {count}, but at least {DESCRIPTOR_COUNT_MIN} is required; raise `ulimit -n`, or \
         LimitNOFILE in the systemd unit"
    );
    Err(Fatal::new(ExitCode::Machine, reason))
}
