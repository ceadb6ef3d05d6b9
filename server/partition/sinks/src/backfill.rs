//! Backfill: a sink that has missed records reads the partition's state instead.

use crate::Failure;

/// A callback that receives one encoded record per call.
pub type TakeRecord<'t> = &'t mut dyn FnMut(&[u8]);

/// The state of a partition after an entry, expressed as the events that would recreate it.
pub trait BackfillSource {
    /// Emits the events for the controlled clock and for all deployed resources.
    fn deployed(&self, take: TakeRecord<'_>);
    /// The keys of the running process instances, parents before their children.
    fn instances(&self) -> &[i64];
    /// Emits the events for one process instance.
    ///
    /// # Errors
    /// The instance cannot be read.
    fn instance(&mut self, key: i64, take: TakeRecord<'_>) -> Result<(), Failure>;
}
