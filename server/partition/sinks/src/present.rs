//! What exists at a place in the log, for sinks that have missed how it came to be.

use crate::Failure;

/// Takes encoded records, one at a time.
pub type TakeRecord<'t> = &'t mut dyn FnMut(&[u8]);

/// The state of a partition after an entry, told as the events that would make it.
pub trait Present {
    /// What is deployed.
    fn deployed(&self, take: TakeRecord<'_>);
    /// Keys of the process instances that run, those that call before those that they have called.
    fn instances(&self) -> &[i64];
    /// What exists of one of them.
    ///
    /// # Errors
    /// It cannot be read.
    fn instance(&mut self, key: i64, take: TakeRecord<'_>) -> Result<(), Failure>;
}
