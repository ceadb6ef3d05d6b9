//! Snapshots: the state after an entry is written in slices while later entries change it, and can be loaded again.

use super::Engine;
use crate::awaiting_clients::AwaitingClients;
use crate::state::{Counter, State};
use crate::table::{
    CheckpointLoader, CheckpointState, Registry, SnapshotCheck, SnapshotLoader, SnapshotStep, TableDigest,
};

/// Checks the slices of a snapshot without an engine.
pub type StateCheck = SnapshotCheck<State>;

/// Loads the slices of a snapshot, for [`Engine::adopt`].
pub type StateLoader = SnapshotLoader<State>;

/// Loads a checkpoint, for [`Engine::adopt`].
pub type StateCheckpointLoader = CheckpointLoader<State>;

impl Engine {
    /// Begins a snapshot of the state after entry `entry_index`. Only one snapshot can be open. It must not be used
    /// before the entry is committed. Undoing the entry drops the snapshot.
    pub fn begin_snapshot(&mut self, entry_index: u64) {
        self.state.begin_snapshot(entry_index);
    }

    /// Begins a checkpoint in the same way: its slices have the rows that are not in spill files. Appends the sums of its
    /// tables to `out`.
    pub fn begin_checkpoint(&mut self, entry_index: u64, out: &mut Vec<u8>) {
        self.state.begin_checkpoint(entry_index, out);
    }

    /// Appends the places of the other rows to `out` until it has `max_bytes`, after the last slice.
    pub fn checkpoint_parts(&mut self, max_bytes: usize, out: &mut Vec<u8>) -> SnapshotStep {
        self.state.checkpoint_parts(max_bytes, out)
    }

    /// The size of all rows in a full snapshot, bytes.
    pub fn row_bytes(&self) -> u64 {
        self.state.row_bytes()
    }

    /// An upper bound for the content of a checkpoint, bytes. The list of parts is smaller than its index in memory.
    pub fn checkpoint_bytes_max(&self) -> u64 {
        self.row_bytes().saturating_sub(self.bytes_in_file()) + self.state.undo.memory().used as u64
    }

    /// Appends the next rows to `out` until it has `max_bytes`. The last row and the rows that changed since the
    /// previous slice may exceed the limit.
    pub fn snapshot_slice(&mut self, max_bytes: usize, out: &mut Vec<u8>) -> SnapshotStep {
        self.state.snapshot_slice(max_bytes, out)
    }

    /// Whether the last snapshot is the one of entry `entry_index` and is still valid: it was not dropped and no entry
    /// up to `entry_index` was undone.
    pub fn snapshot_holds(&mut self, entry_index: u64) -> bool {
        self.state.snapshot_holds(entry_index)
    }

    /// The current digest of each table.
    pub fn table_digests(&self) -> Vec<TableDigest> {
        self.state.table_digests().collect()
    }

    /// The engine time of the last entry, epoch ms.
    pub fn time_ms(&self) -> i64 {
        self.state.counter(Counter::Timestamp)
    }

    /// Drops the open snapshot, if there is one.
    pub fn drop_snapshot(&mut self) {
        self.state.drop_snapshot();
    }

    /// Replaces the state with a loaded one, which is the state after entry `entry_index`. Job streams and their credit
    /// remain. Clients that wait for results are removed.
    pub fn adopt(&mut self, mut state: Box<State>, entry_index: u64) {
        state.undo.release(entry_index);
        self.state = state;
        self.counters = None;
        self.backlog.clear();
        self.definitions.clear();
        self.input_collections.clear();
        self.awaiting = AwaitingClients::default();
        self.resending = super::resend::Resending::NEW;
        self.plan_resend(self.time_ms(), false);
    }
}
