//! The settings of the history that can change while it runs.

use tidemill_sinks::Failure;

use crate::{Masks, Mode, RemovedMasks};

/// What the history stores, and for how long.
#[derive(Clone, Debug)]
pub struct Policy {
    /// `None` if the history is off.
    pub mode: Option<Mode>,
    /// The retention in days.
    pub days: u32,
    /// The variables to hide.
    pub masks: Masks,
    /// The variables to hide in older records.
    pub removed_masks: RemovedMasks,
    /// Whether these values are preliminary, so that nothing may be stored or removed because of them.
    pub is_pending: bool,
}

/// The source of a [`Policy`], which replaces the corresponding [`Settings`](crate::Settings).
pub trait PolicySource: Send + Sync {
    /// The current policy.
    fn current(&self) -> Policy;

    /// Waits for a policy that is not pending.
    ///
    /// # Errors
    /// It has not arrived in time.
    fn wait(&self) -> Result<Policy, Failure>;
}
