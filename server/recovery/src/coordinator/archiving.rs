//! Runs the log archiver while the setting `backup-log` is on.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tidemill_cluster::ClusterView;
use tidemill_core::task::{Next, Task};
use tidemill_sinks::{Setup, Sinks};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Adds the archiver to the sinks and removes it again.
pub struct Archiving {
    view: Arc<ClusterView>,
    sinks: Sinks,
    create: Box<dyn Fn() -> Setup + Send>,
    /// The name of the running archiver.
    running: Option<Arc<str>>,
}

impl Archiving {
    /// Applies the setting now, and afterwards whenever it changes.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(
        view: Arc<ClusterView>,
        sinks: Sinks,
        create: impl Fn() -> Setup + Send + 'static,
    ) -> io::Result<Task> {
        let mut archiving = Self { view, sinks, create: Box::new(create), running: None };
        archiving.apply()?;
        Task::start("backup-log", move || {
            if let Err(error) = archiving.apply() {
                tracing::error!("cannot archive the log of all partitions: {error}");
            }
            Next::After(POLL_INTERVAL)
        })
    }

    fn apply(&mut self) -> io::Result<()> {
        let is_on = self.view.settings().current().backup_log;
        if let Some(name) = self.running.take_if(|_| !is_on) {
            self.sinks.detach(&name);
            tracing::info!("stopped archiving the log");
        } else if is_on && self.running.is_none() {
            let setup = (self.create)();
            self.running = Some(Arc::clone(&setup.name));
            self.sinks.add(setup)?;
        }
        Ok(())
    }
}
