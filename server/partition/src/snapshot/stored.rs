//! The state in a snapshot, for readers that have missed how it came to be. Blocking.
//!
//! It takes a bounded part of the memory: other rows go to a file without a name, and come back when they are told.

use std::path::Path;

use tidemill_core::io::Files;
use tidemill_engine::table::SnapshotRows;
use tidemill_engine::{Engine, EngineConfig, InstanceEvents, instance_of_row};
use tidemill_journal::Identity;

use super::LoadAhead;
use super::meta::SnapshotMeta;
use super::read::{Blocks, LoadedState, Reading, SnapshotError, load_rows};
use super::store::list;
use crate::spill::{BlockingSpill, ColdFileSettings};

/// The state after an entry.
pub struct StoredState<'a> {
    meta: SnapshotMeta,
    engine: Box<Engine>,
    instances: Vec<i64>,
    events: InstanceEvents,
    spill: BlockingSpill<'a>,
}

impl<'a> StoredState<'a> {
    /// Loads the snapshot of entry `index` in a directory; `None` when there is none any more.
    ///
    /// # Errors
    /// It cannot be read or is damaged.
    pub fn load(
        files: &'a dyn Files,
        (directory, identity): (&Path, Identity),
        index: u64,
        cold: &'a ColdFileSettings,
    ) -> Result<Option<Self>, SnapshotError> {
        let found = list(files, directory)?.into_iter().find(|found| found.index == index);
        let Some(found) = found else { return Ok(None) };
        let reading = Reading::begin(files, Blocks::open(files, &found.path, identity, index, false)?)?;
        let mut instances = Vec::new();
        let mut watch = |slice: &[u8]| {
            instances.extend(SnapshotRows::new(slice).flatten().filter_map(|row| instance_of_row(&row)));
        };
        let (meta, LoadedState { state, spill_files }) =
            load_rows(files, reading, (&LoadAhead::default(), cold), &mut watch)?;
        instances.sort_unstable();
        // It only tells what it has, so that it need not know of later partitions.
        let mut engine = Box::new(Engine::new(EngineConfig::new(identity.partition, identity.partition)));
        engine.adopt(state, index);
        let spill = BlockingSpill::new(files, cold, spill_files);
        Ok(Some(Self { meta, engine, instances, events: InstanceEvents::default(), spill }))
    }

    /// What it is of.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Tells what is deployed.
    pub fn deployed_events(&self, take: &mut dyn FnMut(&[u8])) {
        self.engine.deployed_events(take);
    }

    /// The process instances that run, those that call before those that they have called.
    pub fn instances(&self) -> &[i64] {
        &self.instances
    }

    /// The memory of the rows that may leave it, bytes.
    pub fn spillable_bytes(&self) -> usize {
        self.engine.spillable_bytes()
    }

    /// Tells what exists of an instance.
    ///
    /// # Errors
    /// Its rows cannot be read.
    pub fn instance_events(&mut self, key: i64, take: &mut dyn FnMut(&[u8])) -> Result<(), String> {
        self.events.begin(key);
        while let Err(rows) = self.events.tell(&self.engine, take) {
            assert!(!rows.is_empty(), "what is missing is on the disk");
            self.spill.thaw(&mut self.engine.spilling(), &rows)?;
        }
        self.spill.shrink(self.engine.spilling());
        Ok(())
    }
}
