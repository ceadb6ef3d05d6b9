//! Authenticates, authorizes and audits API requests, for all transports.
//!
//! ```text
//!   Operation ───────────┐
//!   headers and Client ──┴─▶ Guard::admit ─▶ Admission ─┬─▶ Principal: passed to the handler
//!                                                       └─▶ serve: runs the handler, then writes the audit entry
//! ```
//!
//! Without `--auth` there is no guard, and handlers get [`Principal::unrestricted`].

mod client;
mod guard;
mod operation;
mod principal;
mod recheck;

pub use client::Client;
pub use guard::{Admission, Guard};
pub use operation::Operation;
pub use principal::{AllowedIds, AuditTarget, Principal};
pub use recheck::AuthRecheck;

/// The names that declarations of operations use.
pub mod declare {
    pub use tidemill_identity::Permission::*;
    pub use tidemill_identity::Requirement::*;
    pub use tidemill_identity::audit::OperationType::*;
    pub use tidemill_identity::audit::{AuditKind, BatchType, EntityType};
}
