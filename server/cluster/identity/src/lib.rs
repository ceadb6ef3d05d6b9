//! Identifies callers and determines their permissions.
//!
//! [`Identity`] verifies credentials and returns a [`Caller`], which is then checked against the [`Requirement`] of an
//! operation. `tidemill-dispatch` applies these checks to API requests. This crate does not depend on the gateway: it takes
//! headers, addresses and paths, and it returns a caller or a [`Refusal`].
//!
//! ```text
//!   Authorization header ─┐                     ┌─ cache hit: no hashing, no signature check, no long-held lock
//!   client certificate  ──┴─▶ Identity::look ───┤
//!                                               └─ Identity::verify: Argon2 or a token signature, on separate threads
//!   the operation's Requirement ─▶ Caller::check
//! ```
//!
//! - [`access`]: the file that stores users, groups, roles and claim mapping rules, and the commands that modify it.
//! - [`replication`]: the cluster-wide directory, and how the edits of that file are merged into it.
//! - [`identity`]: authentication by password, token or certificate, with a cache of verified credentials.
//! - [`oidc`]: validation of tokens from an OpenID Connect provider.
//! - [`tls`]: the certificates of the client endpoints, which are reloaded when their files change.
//! - [`audit`]: audit entries, which are logged and passed on for storage.
//!
//! # Fault model
//!
//! Clients are untrusted. Failed login attempts are rate-limited per user name and per address. Password hashing runs
//! on dedicated threads with a bounded queue, and every table that clients can fill has a limit in [`limits`]. Reading
//! a file or contacting the token provider can fail at any time, in which case the last valid data remains in effect.

pub mod access;
pub mod audit;
mod caller;
mod certificate_watch;
mod credentials;
mod effective_permissions;
mod expiring_map;
mod files;
pub mod identity;
pub mod limits;
mod login_cache;
pub mod oidc;
mod password;
mod password_proof;
mod permission;
mod refusal;
pub mod replication;
mod role;
mod tenants;
mod throttle;
pub mod tls;

pub use access::{AccessError, AccessFile};
pub use caller::{Caller, CallerKind};
pub use certificate_watch::{CertificateStatus, CertificateWatch};
pub use credentials::Credentials;
pub use effective_permissions::{EffectivePermissions, IdPatterns};
pub use identity::{Identity, IdentityError, IdentitySettings, LoginMethod};
pub use password::{HashedPassword, PasswordPolicy, generate_password};
pub use password_proof::PasswordProof;
pub use permission::{Permission, Permissions, Requirement};
pub use refusal::{Refusal, RefusalKind};
pub use role::{BuiltInRole, ROLES};
pub use tenants::TenantScope;
pub use tls::{ClientCertificates, EndpointTls, EndpointTlsFiles};
