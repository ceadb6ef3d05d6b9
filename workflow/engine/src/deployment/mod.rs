//! Deployments: reading resources, and determining versions and keys.

mod decisions;
mod form;
mod plan;
mod planned_form;
mod read;

pub use decisions::PlannedDecisions;
pub use plan::{checksum, metadata, plan};
pub use read::{ReadResource, read_all};
