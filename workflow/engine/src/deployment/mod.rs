//! Deployments: reading resources, and determining versions and keys.

mod decisions;
mod form;
mod plan;
mod planned_form;
mod read;
mod resource;
pub mod webhooks;

pub use decisions::PlannedDecisions;
pub use plan::{is_deployed, metadata, plan};
pub use read::{DeploymentError, ParsedDeployment, ReadResource, checksum, read_all, read_distributed};
