//! The users file: TOML that people may write by hand, and that `tidemill user` changes without touching the rest.
//!
//! ```toml
//! [users.ann]
//! name = "Ann Smith"                  # for people; so is email
//! password = "$argon2id$..."          # none: known by certificate or token alone
//! roles = ["operator"]
//! groups = ["clerks"]
//! tenants = ["<default>", "acme"]     # "*" for all; left out: the default tenant
//!
//! [groups.clerks]                     # of users above, and of tokens
//! roles = ["reader"]
//!
//! [roles.auditor]                     # beside the built-in ones
//! permissions = ["process:read"]
//!
//! [[claims]]                          # of tokens
//! claim = "department"
//! value = "finance"
//! roles = ["auditor"]
//!
//! [tenants.acme]                      # those that others name are there as well
//! name = "Acme Ltd."
//! ```

mod directory;
mod edit;
mod entry;
mod visible;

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
    /// It cannot be read or written.
    #[error("{path}: {source}")]
    File {
        /// Which file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// It says something that cannot be.
    #[error("{path}: {message}")]
    Content {
        /// Which file.
        path: PathBuf,
        /// What and where.
        message: String,
    },
    /// There is no such entry.
    #[error("{0}")]
    Unknown(String),
    /// There is one already.
    #[error("{0}")]
    Exists(String),
    /// What is asked of it cannot be done.
    #[error("{0}")]
    Refused(String),
    /// The change would make the cluster's directory invalid.
    #[error("{0}")]
    Invalid(String),
    /// The change had to wait for too long.
    #[error("{0}; try again later")]
    Busy(&'static str),
    /// Each broker of the cluster still has its own users.
    #[error(
        "Each broker reads its own users file until the upgrade is finished. Run `tidemill cluster upgrade --finish`, \
         or change the file and copy it to every broker"
    )]
    NotReplicated,
    /// The cluster's store failed.
    #[error(transparent)]
    Store(#[from] crate::replication::StoreError),
}

/// What the file says.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Document {
    /// People and applications.
    pub users: BTreeMap<String, UserEntry>,
    /// Groups of them.
    pub groups: BTreeMap<String, GroupEntry>,
    /// Roles beside the built-in ones.
    pub roles: BTreeMap<String, RoleEntry>,
    /// What tokens with some claim may do.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<ClaimRule>,
    /// Tenants that are called something.
    pub tenants: BTreeMap<String, TenantEntry>,
    /// Stored in the cluster's directory, but not in users files.
    #[serde(skip)]
    pub(crate) removed: Removed,
}

/// Deleted entries that had a list of tenants. Tokens can still match them, and must not fall back to the default tenant.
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
    /// What people call it.
    pub name: Option<String>,
    /// Where it gets mail.
    pub email: Option<String>,
    pub(crate) password: Option<String>,
    /// Its groups.
    pub groups: Vec<String>,
    /// Its roles.
    pub roles: Vec<String>,
    /// Its tenants; `None`: those of its groups, else the default one.
    pub tenants: Option<Vec<String>>,
}

/// A group, and what its members have.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct GroupEntry {
    /// What people call it.
    pub name: Option<String>,
    /// What it is for.
    pub description: Option<String>,
    /// Its roles.
    pub roles: Vec<String>,
    /// Its tenants.
    pub tenants: Option<Vec<String>>,
}

/// A role that the file defines.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RoleEntry {
    /// What people call it.
    pub name: Option<String>,
    /// What it is for.
    pub description: Option<String>,
    /// Its permissions, such as `process:read@order-*`.
    pub permissions: Vec<String>,
}

/// What callers have whose token says this.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ClaimRule {
    id: Option<String>,
    /// What people call it.
    pub name: Option<String>,
    /// The claim; one inside another with a dot between.
    pub claim: String,
    /// Its value.
    pub value: String,
    /// Groups that they belong to.
    #[serde(default)]
    pub groups: Vec<String>,
    /// Their roles.
    #[serde(default)]
    pub roles: Vec<String>,
    /// Their tenants.
    pub tenants: Option<Vec<String>>,
}

/// What is known of a tenant.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct TenantEntry {
    /// What people call it.
    pub name: Option<String>,
    /// What it is for.
    pub description: Option<String>,
}

impl ClaimRule {
    /// What it is known by.
    pub fn id(&self) -> Cow<'_, str> {
        id_of_rule(self.id.as_deref(), &self.claim, &self.value)
    }
}

/// The id of a rule: its own, else what it says.
fn id_of_rule<'a>(id: Option<&'a str>, claim: &str, value: &str) -> Cow<'a, str> {
    id.map_or_else(|| format!("{claim}={value}").into(), Cow::Borrowed)
}

/// The text of a file that is not too large for one of its kind.
pub(crate) fn text_of(path: &Path) -> Result<String, AccessError> {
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
            // A line of the file may hold a hash: only what is wrong with it is told.
            let message = error.message().lines().next().unwrap_or_default();
            let message = format!("line {}: {message}", 1 + before.matches('\n').count());
            edit::content(path, &message)
        })
    }
}
