//! The users file. It is TOML that can be edited by hand; `tidemill user` preserves its comments and formatting.
//!
//! ```toml
//! [users.ann]
//! name = "Ann Smith"                  # for display only, like email
//! password = "$argon2id$..."          # omitted: certificates and tokens only
//! roles = ["operator"]
//! groups = ["clerks"]
//! tenants = ["<default>", "acme"]     # "*" for all; omitted: the default tenant
//!
//! [groups.clerks]                     # applies to the users above and to groups in tokens
//! roles = ["reader"]
//!
//! [roles.auditor]                     # a custom role
//! permissions = ["process:read"]
//!
//! [[claims]]                          # matched against tokens
//! claim = "department"
//! value = "finance"
//! roles = ["auditor"]
//!
//! [tenants.acme]                      # optional: a tenant also exists once it is assigned
//! name = "Acme Ltd."
//! ```

mod administrators;
mod directory;
mod edit;
mod entry;
mod visible;

pub(crate) use administrators::LoginMethods;
pub use directory::{Directory, UserSummary};
pub use edit::{AccessFile, UserChange};
pub use entry::{Entry, List};

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::limits::ACCESS_FILE_BYTES_MAX;

/// Why users and roles cannot be read or changed.
#[derive(Debug, Error)]
pub enum AccessError {
    /// The file cannot be read or written.
    #[error("{path}: {source}")]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The file's contents are invalid.
    #[error("{path}: {message}")]
    Content {
        /// The path of the file.
        path: PathBuf,
        /// The problem and its location.
        message: String,
    },
    /// There is no such entry.
    #[error("{0}")]
    Unknown(String),
    /// The entry already exists.
    #[error("{0}")]
    Exists(String),
    /// The requested change is not allowed.
    #[error("{0}")]
    Refused(String),
    /// The change would make the cluster's directory invalid.
    #[error("{0}")]
    Invalid(String),
    /// The change had to wait for too long.
    #[error("{0}; try again later")]
    Busy(&'static str),
    /// The broker has peers, but no connection to their store.
    #[error("This broker cannot change the users of its cluster")]
    NotReplicated,
    /// The cluster's store failed.
    #[error(transparent)]
    Store(#[from] crate::replication::StoreError),
}

/// The contents of a users file.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Document {
    /// People and applications.
    pub users: BTreeMap<String, UserEntry>,
    /// Groups of users.
    pub groups: BTreeMap<String, GroupEntry>,
    /// Custom roles.
    pub roles: BTreeMap<String, RoleEntry>,
    /// Rules that grant rights based on token claims.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<ClaimRule>,
    /// Explicitly declared tenants.
    pub tenants: BTreeMap<String, TenantEntry>,
    /// Stored in the cluster's directory, but not in users files.
    #[serde(skip)]
    pub(crate) removed: Removed,
    /// Whether the fallback to the default tenant is off. It is not stored with the entries.
    #[serde(skip)]
    pub(crate) requires_assigned_tenants: bool,
}

impl Document {
    /// The default tenant, and those that are declared or assigned.
    pub(crate) fn tenant_ids(&self) -> std::collections::BTreeSet<&str> {
        let of_users = self.users.values().filter_map(|user| user.tenants.as_ref());
        let of_groups = self.groups.values().filter_map(|group| group.tenants.as_ref());
        let of_claims = self.claims.iter().filter_map(|rule| rule.tenants.as_ref());
        let assigned = of_users.chain(of_groups).chain(of_claims).flatten().filter(|id| *id != "*");
        assigned
            .chain(self.tenants.keys())
            .map(String::as_str)
            .chain([crate::tenants::DEFAULT_TENANT])
            .collect()
    }
}

/// Deleted entries that had a tenant list. Tokens can still match them, and must not fall back to the default tenant.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removed {
    pub(crate) users: BTreeSet<String>,
    pub(crate) groups: BTreeSet<String>,
    /// Claims and their values.
    pub(crate) claims: Vec<(String, String)>,
}

/// A person or an application.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct UserEntry {
    /// The display name.
    pub name: Option<String>,
    /// The email address.
    pub email: Option<String>,
    pub(crate) password: Option<String>,
    /// The groups that the user belongs to.
    pub groups: Vec<String>,
    /// The assigned roles.
    pub roles: Vec<String>,
    /// The assigned tenants. If neither the user nor its groups have a list, the default tenant applies.
    pub tenants: Option<Vec<String>>,
}

/// A group, whose roles and tenants apply to all its members.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct GroupEntry {
    /// The display name.
    pub name: Option<String>,
    /// A free-form description.
    pub description: Option<String>,
    /// The assigned roles.
    pub roles: Vec<String>,
    /// The assigned tenants.
    pub tenants: Option<Vec<String>>,
}

/// A custom role.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RoleEntry {
    /// The display name.
    pub name: Option<String>,
    /// A free-form description.
    pub description: Option<String>,
    /// The granted permissions, such as `process:read@order-*`.
    pub permissions: Vec<String>,
}

/// Grants groups, roles and tenants to callers whose token has a certain claim value.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ClaimRule {
    id: Option<String>,
    /// The display name.
    pub name: Option<String>,
    /// The name of the claim, or a dotted path to a nested claim.
    pub claim: String,
    /// The value that the claim must equal or, if it is an array, contain.
    pub value: String,
    /// The assigned groups.
    #[serde(default)]
    pub groups: Vec<String>,
    /// The assigned roles.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The assigned tenants.
    pub tenants: Option<Vec<String>>,
}

/// A declared tenant.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct TenantEntry {
    /// The display name.
    pub name: Option<String>,
    /// A free-form description.
    pub description: Option<String>,
}

impl ClaimRule {
    /// The explicit id, or `claim=value` if there is none.
    pub fn id(&self) -> Cow<'_, str> {
        id_of_rule(self.id.as_deref(), &self.claim, &self.value)
    }
}

fn id_of_rule<'a>(id: Option<&'a str>, claim: &str, value: &str) -> Cow<'a, str> {
    id.map_or_else(|| format!("{claim}={value}").into(), Cow::Borrowed)
}

/// Reads a users file, and enforces its size limit.
pub(crate) fn read_users_file(path: &Path) -> Result<String, AccessError> {
    let failed = |source| AccessError::File { path: path.into(), source };
    let file = std::fs::File::open(path).map_err(failed)?;
    let mut text = String::new();
    file.take(ACCESS_FILE_BYTES_MAX + 1).read_to_string(&mut text).map_err(failed)?;
    if text.len() as u64 > ACCESS_FILE_BYTES_MAX {
        let message = format!("it is larger than {ACCESS_FILE_BYTES_MAX} bytes");
        return Err(AccessError::Content { path: path.into(), message });
    }
    Ok(text)
}

impl Document {
    pub(crate) fn parse(path: &Path, text: &str) -> Result<Self, AccessError> {
        toml::from_str(text).map_err(|error| {
            let before = &text[..error.span().map_or(0, |span| span.start)];
            // Report only the problem and the line number, because the line itself may contain a password hash.
            let message = error.message().lines().next().unwrap_or_default();
            let message = format!("line {}: {message}", 1 + before.matches('\n').count());
            edit::content_error(path, &message)
        })
    }
}
