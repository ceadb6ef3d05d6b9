//! Authentication, authorization and auditing of gRPC and HTTP requests.
//!
//! Each route and RPC is declared as an [`Operation`]. The [`Guard`] checks a request against that declaration, using
//! `tidemill-identity` to verify the credentials, and returns an [`Admission`]. The handler receives the caller as a
//! [`Principal`]. [`AuthRecheck`] repeats the check for long-lived calls.
//!
//! ```text
//!   Operation ───────────┐
//!   headers and Client ──┴─▶ Guard::admit ─▶ Admission ─┬─▶ Principal: passed to the handler
//!                                                       └─▶ serve: runs the handler, then writes the audit entry
//! ```
//!
//! Without `--auth`, the guard is not installed, and handlers receive [`Principal::unrestricted`].

mod access;
mod client;
mod guard;
mod operation;
mod principal;
mod recheck;
mod trusted_proxies;

pub use access::{access, is_proxied, try_access};
pub use client::{BuiltinCaller, Client};
pub use guard::{Admission, Guard};
pub use operation::Operation;
pub use principal::{AllowedIds, AuditTarget, Principal};
pub use recheck::AuthRecheck;
pub use trusted_proxies::{InvalidProxy, TrustedProxies};

/// The names that declarations of operations use.
pub mod declare {
    pub use tidemill_identity::Permission::*;
    pub use tidemill_identity::Requirement::*;
    pub use tidemill_identity::audit::OperationType::*;
    pub use tidemill_identity::audit::{AuditKind, BatchType, EntityType, OperationType};
}
