//! The state of partitions for sinks that have missed a part of the log: from snapshots, so that no shard has to tell it.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use tidemill_cluster::ClusterView;
use tidemill_core::io::Files;
use tidemill_journal::Identity;
use tidemill_partition::ColdFileSettings;
use tidemill_partition::snapshot::{StoredState, next_on_disk};
use tidemill_sinks::{Failure, OpenSink, Place, Present, Sink, TakeRecord};

use crate::partition_path;

/// Rows of instances beyond so many bytes are not kept in memory while a state is told.
const HOT_BYTES_MAX: usize = 32 << 20;

/// Opens a sink, and knows the state of its partitions.
pub struct WithStates {
    sink: Arc<dyn OpenSink>,
    files: Arc<dyn Files>,
    data_dir: PathBuf,
    view: Arc<ClusterView>,
    /// One state at a time is loaded, because the indexes of each take as much memory as the partition's own.
    turn: Arc<Mutex<()>>,
}

impl WithStates {
    /// For the partitions of a cluster that lie in this data directory.
    pub fn new(
        sink: Arc<dyn OpenSink>,
        files: Arc<dyn Files>,
        data_dir: &Path,
        view: Arc<ClusterView>,
    ) -> Self {
        Self { sink, files, data_dir: data_dir.to_owned(), view, turn: Arc::default() }
    }

    fn place_of(&self, partition: u32) -> (PathBuf, Identity) {
        let identity = Identity { cluster: self.view.cluster_id(), partition };
        (partition_path(&self.data_dir, partition).join("snapshots"), identity)
    }
}

/// The state after an entry.
struct AsOf<'a>(StoredState<'a>);

impl Present for AsOf<'_> {
    fn deployed(&self, take: TakeRecord<'_>) {
        self.0.deployed_events(take);
    }

    fn instances(&self) -> &[i64] {
        self.0.instances()
    }

    fn instance(&mut self, key: i64, take: TakeRecord<'_>) -> Result<(), Failure> {
        self.0.instance_events(key, take).map_err(Failure)
    }
}

impl OpenSink for WithStates {
    fn open(&self, partition: u32) -> Result<Box<dyn Sink>, Failure> {
        self.sink.open(partition)
    }

    fn close(&self, partition: u32) {
        self.sink.close(partition);
    }

    fn remove(&self, partition: u32) -> Result<(), Failure> {
        self.sink.remove(partition)
    }

    fn next_state(&self, partition: u32, index: u64) -> Option<u64> {
        let (directory, _) = self.place_of(partition);
        next_on_disk(&*self.files, &directory, index)
    }

    fn with_state(
        &self,
        partition: u32,
        place: Place,
        take: &mut dyn FnMut(&mut dyn Present) -> Result<(), Failure>,
    ) -> Result<bool, Failure> {
        let (directory, identity) = self.place_of(partition);
        let _turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        let cold = ColdFileSettings::for_readers(&directory, HOT_BYTES_MAX);
        let loaded = StoredState::load(&*self.files, (&directory, identity), place.index, &cold);
        let Some(state) = loaded.map_err(Failure::of)? else { return Ok(false) };
        let meta = state.meta();
        let is_same = place.chain.is_none_or(|chain| chain == meta.chain);
        if !is_same || place.next_position != meta.next_position {
            // It was taken of entries that others have replaced since.
            return Ok(false);
        }
        take(&mut AsOf(state)).map(|()| true)
    }
}
