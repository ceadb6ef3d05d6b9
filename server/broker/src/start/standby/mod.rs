//! The life of a broker that was started with `--standby-of`, until its promotion has made its data directory.
//!
//! No partition, sink or connector exists during that time. The files in the data directory determine where a start
//! continues:
//!
//! ```text
//! standby/                                         follow the store
//! standby/promotion.json                           restore from the beginning
//! the same, and a completely restored directory    start as a normal broker
//! ```

mod broker;
mod endpoints;

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use tidemill_backup::Key;
use tidemill_backup::standby::Mirror;
use tidemill_core::background;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::signal::StopSignals;

pub(super) use endpoints::declare_if_promoted;

use super::data_directory::{DataDirectory, RESTORING, make_durable};
use super::restore::require_empty;
use super::supervisor::Supervisor;
use super::{no_thread, open_doors};
use crate::config::Config;
use broker::Standby;

/// The directory of the mirror, within the data directory.
pub(super) const STANDBY: &str = "standby";
/// How often the main thread checks for a promotion.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Resets the service manager's watchdog until it is dropped. The watchdog has been armed since the standby was ready, and
/// would otherwise kill the promoted broker while it loads its partitions.
#[derive(Default)]
pub(super) struct Watchdog {
    _running: Option<Sender<()>>,
}

impl Watchdog {
    fn start() -> Result<Self, Fatal> {
        let ((running, dropped), supervisor) = (channel(), Supervisor::from_environment());
        let thread = background::spawn("standby-watchdog", move || {
            while dropped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                supervisor.keep_alive();
            }
        });
        thread
            .map(|_| Self { _running: Some(running) })
            .map_err(|error| no_thread("standby-watchdog", &error))
    }
}

fn unusable(reason: impl ToString) -> Fatal {
    Fatal::new(ExitCode::DataDirectory, reason.to_string())
}

/// A restore creates its marker before `tidemill.toml` and removes it last.
fn is_restored(data_dir: &Path) -> bool {
    data_dir.join("tidemill.toml").exists() && !data_dir.join(RESTORING).exists()
}

fn is_accepted(data_dir: &Path) -> Result<bool, Fatal> {
    let directory = data_dir.join(STANDBY);
    Ok(directory.exists() && Mirror::promotion_in(&directory).map_err(unusable)?.is_some())
}

/// Whether a data directory is the result of a promotion.
pub(super) fn is_promoted(data_dir: &Path) -> Result<bool, Fatal> {
    Ok(is_accepted(data_dir)? && is_restored(data_dir))
}

/// Runs the standby, if this broker is one. Returns `None` if a signal stopped it before it was promoted.
///
/// # Errors
/// The flags do not match the data directory, or the standby cannot start.
pub(super) fn run_until_promoted(
    config: &Config,
    signals: &StopSignals,
    supervisor: &Supervisor,
) -> Result<Option<Watchdog>, Fatal> {
    let (data_dir, directory) = (&config.data_dir, config.data_dir.join(STANDBY));
    let (is_accepted, is_promoted) = (is_accepted(data_dir)?, is_promoted(data_dir)?);
    let source = match &config.standby_of {
        Some(_) if is_promoted => {
            tracing::warn!("ignoring --standby-of, because this broker was promoted; remove the setting");
            return Ok(Some(Watchdog::default()));
        }
        Some(source) => source,
        None if is_promoted || !directory.exists() => return Ok(Some(Watchdog::default())),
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
        make_durable(path).map_err(|error| unusable(format!("cannot create {}: {error}", path.display())))
    };
    create(data_dir)?;
    if !is_accepted {
        require_empty(data_dir)
            .map_err(|reason| unusable(format!("{reason}; a standby needs an empty one")))?;
    }
    create(&directory)?;
    crate::config::restrict_access(&directory);
    // The log of partition 1 contains password hashes.
    if let Err(error) = std::fs::set_permissions(&directory, PermissionsExt::from_mode(0o750)) {
        tracing::warn!("cannot hide {} from other users: {error}", directory.display());
    }
    let _lock = DataDirectory::lock(&directory).map_err(unusable)?;
    let mirror = Arc::new(Mirror::open(&directory, key.as_ref()).map_err(unusable)?);
    let standby = Arc::new(Standby::new(config.clone(), source.clone(), Arc::clone(&mirror)));
    open_doors::warn(config, false);
    let endpoints = endpoints::open(config, &standby)?;
    // The threads are not joined: either of them may be waiting for the store, and both tolerate a crash.
    let spawn = |name: &str, work: fn(&Standby)| {
        let standby = Arc::clone(&standby);
        let thread = background::spawn(name, move || work(&standby));
        thread.map_err(|error| no_thread(name, &error))
    };
    spawn("standby-follow", Standby::follow)?;
    tracing::info!(store = %source.location, http = %config.http_addr, "running as a standby");
    supervisor.ready(&format!("standby of {}", source.location));

    let wait_until = |is_done: &dyn Fn() -> bool| {
        while !is_done() && signals.wait_for(POLL_INTERVAL).is_none() {
            supervisor.keep_alive();
        }
        signals.received().is_none()
    };
    let is_promoted = wait_until(&|| mirror.promotion().is_some()) && {
        supervisor.status("promoting the standby");
        let restore = spawn("standby-restore", Standby::restore)?;
        wait_until(&|| restore.is_finished())
    };
    mirror.stop_after(0);
    if let Err(error) = endpoints.shutdown() {
        tracing::warn!("the endpoints of the standby did not shut down cleanly: {error}");
    }
    assert!(!is_promoted || is_restored(data_dir), "the restore is retried until it succeeds");
    is_promoted.then(Watchdog::start).transpose()
}
