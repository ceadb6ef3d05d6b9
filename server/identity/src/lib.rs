//! Who calls, and what they may do.
//!
//! ```text
//!   Authorization header ─┐                     ┌─ known already: no hash, no signature, no lock held for long
//!   client certificate  ──┴─▶ Identity::look ───┤
//!                                               └─ Identity::verify: argon2 or a token's signature, on threads of its own
//!   the operation's Requirement ─▶ Caller::check
//! ```
//!
//! - [`access`]: the file with users, groups, roles and rules for claims, and how verbs change it.
//! - [`identity`]: logins by password, token and certificate; what was verified is remembered for a while.
//! - [`oidc`]: tokens of an OpenID Connect provider.
//! - [`tls`]: certificates of the endpoints for clients, read anew when their files change.
//! - [`audit`]: who changed what: a line in the log, and an entry for what keeps them.
//!
//! This crate knows no gateway: it gets headers, addresses and paths, and gives callers and refusals.
//!
//! Fault model: clients are anybody. Guesses are slowed down for each name and each address, hashing has threads of its
//! own and a bounded queue, and every table that clients can fill has its bound in [`limits`]. Files and the provider of
//! tokens may fail at any time; what was read last stays in force then.

pub mod access;
mod allowance;
pub mod audit;
mod caller;
mod credentials;
mod files;
mod guesses;
pub mod identity;
pub mod limits;
pub mod oidc;
mod password;
mod permission;
mod recent;
mod refusal;
mod role;
mod tenants;
pub mod tls;

pub use access::{AccessError, AccessFile};
pub use allowance::{Allowance, IdPatterns};
pub use caller::{Caller, CallerKind};
pub use credentials::Credentials;
pub use identity::{Identity, IdentityError, IdentitySettings, LoginMethod};
pub use permission::{Permission, Permissions, Requirement};
pub use refusal::{Refusal, RefusalKind};
pub use role::{BuiltInRole, ROLES};
pub use tenants::TenantScope;
pub use tls::{ClientCertificates, EndpointTls, EndpointTlsFiles};
