//! Reads the state in a snapshot as events, for sinks that have missed the corresponding log entries. Blocking.
//!
//! Memory use is bounded: excess rows are spilled to an unlinked temporary file and reloaded on demand.

use std::io;
use std::path::Path;

use tidemill_core::ids::PartitionId;
use tidemill_core::io::Files;
use tidemill_engine::table::SnapshotRows;
use tidemill_engine::{Engine, EngineConfig, InstanceEvents, instance_of_row};
use tidemill_journal::Identity;

use super::LoadAhead;
use super::meta::SnapshotMeta;
use super::read::{Blocks, LoadedState, Reader, SnapshotError, load_rows};
use super::store::list;
use crate::spill::{BlockingSpill, SpillSettings};

/// A read-only state that was loaded from a snapshot.
pub struct StoredState<'a> {
    meta: SnapshotMeta,
    engine: Box<Engine>,
    instances: Vec<i64>,
    events: InstanceEvents,
    spill: BlockingSpill<'a>,
}

impl<'a> StoredState<'a> {
    /// Loads the snapshot of entry `index` from a directory. Returns `None` if it no longer exists.
    ///
    /// # Errors
    /// The snapshot is unreadable or corrupt.
    pub fn load(
        files: &'a dyn Files,
        (directory, identity): (&Path, Identity),
        index: u64,
        cold: &'a SpillSettings,
    ) -> Result<Option<Self>, SnapshotError> {
        let found = list(files, directory)?.into_iter().find(|found| found.index == index);
        let Some(found) = found else { return Ok(None) };
        let reading = Reader::begin(files, Blocks::open(files, &found.path, identity, index, false)?)?;
        let mut instances = Vec::new();
        let mut watch = |slice: &[u8]| {
            instances.extend(SnapshotRows::new(slice).flatten().filter_map(|row| instance_of_row(&row)));
        };
        let (meta, LoadedState { state, spill_files }) =
            load_rows(files, reading, (&LoadAhead::default(), cold), &mut watch)?;
        // The engine only reads its own state, so the actual partition count does not matter.
        let mut engine =
            Box::new(Engine::new(EngineConfig::new(PartitionId::of(identity.partition), identity.partition)));
        engine.adopt(state, index);
        let events = InstanceEvents::new(&engine);
        instances.extend(events.starting());
        instances.sort_unstable();
        instances.dedup();
        let spill = BlockingSpill::new(files, cold, spill_files);
        Ok(Some(Self { meta, engine, instances, events, spill }))
    }

    /// The snapshot's metadata.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Emits events that describe the controlled clock and the deployed resources.
    pub fn deployed_events(&self, take: &mut dyn FnMut(&[u8])) {
        self.engine.deployed_events(take);
    }

    /// The keys of the running process instances in ascending order, so callers precede the instances that they called.
    pub fn instances(&self) -> &[i64] {
        &self.instances
    }

    /// The size of the rows in memory that can be evicted, in bytes.
    pub fn spillable_bytes(&self) -> usize {
        self.engine.spillable_bytes()
    }

    /// Emits events that describe the current state of an instance.
    ///
    /// # Errors
    /// Its rows cannot be read.
    pub fn instance_events(&mut self, key: i64, take: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        self.events.begin(key);
        while let Err(rows) = self.events.tell(&self.engine, take) {
            assert!(!rows.is_empty(), "missing rows must be in a spill file");
            self.spill.thaw(&mut self.engine.spilling(), &rows)?;
        }
        self.spill.shrink(self.engine.spilling());
        Ok(())
    }
}
