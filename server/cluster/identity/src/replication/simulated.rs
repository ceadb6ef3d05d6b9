//! A broker's replication without threads, a runtime or a users file, driven by the simulator.

use std::path::PathBuf;
use std::sync::Arc;

use tidemill_core::io::Files;
use tidemill_core::time::Clock;

use super::{Executor, LocalCopy, Replicator, Sources, Store};
use crate::access::Directory;
use crate::{AccessError, AccessFile};

/// The replication of one simulated broker. Its futures never wake their task, so the caller must poll them regularly.
pub struct SimulatedReplication(Arc<Replicator>);

impl SimulatedReplication {
    /// Reads the local copy at `path`, if there is one.
    pub fn new(store: Arc<dyn Store>, files: Arc<dyn Files>, path: PathBuf, clock: Clock) -> Self {
        let sources = Sources::open(None, Some(LocalCopy { files, path }), clock.clone());
        let sources = Arc::new(sources.expect("only a users file can fail the start"));
        Self(Arc::new(Replicator::new(store, sources, Executor::Simulated(clock))))
    }

    /// Follows the store. The future never completes.
    pub fn run(&self) -> impl Future<Output = ()> + use<> {
        let replicator = Arc::clone(&self.0);
        async move { replicator.run(std::future::pending()).await }
    }

    /// Like [`crate::Identity::change`] in a cluster.
    pub fn change<E>(&self, edit: E) -> impl Future<Output = Result<(), AccessError>> + use<E>
    where
        E: Fn(&mut AccessFile) -> Result<(), AccessError> + Send + Sync + 'static,
    {
        Arc::clone(&self.0).change(Arc::new(edit), false)
    }

    /// The directory in effect, if the last poll of the store has succeeded.
    pub fn current_directory(&self) -> Option<Arc<Directory>> {
        (self.0.is_available() && !self.0.is_starting()).then(|| self.0.sources.logins.directory())
    }
}
