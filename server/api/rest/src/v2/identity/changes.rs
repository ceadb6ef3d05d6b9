//! Changes users and roles over REST, with the same code as `tidemill user`.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use http::request::Parts;
use serde_json::{Map, Value};
use tidemill_dispatch::Reason;
use tidemill_dispatch::auth::Principal;
use tidemill_identity::access::{Directory, Entry, List};
use tidemill_identity::replication::StoreError;
use tidemill_identity::{AccessError, AccessFile, HashedPassword, Identity, LoginMethod};

use super::kinds::{Kind, Members, Text, named, singular};
use crate::blocking::Work;
use crate::extract::Caller;
use crate::openapi::Describe;
use crate::problem::{ApiResult, Problem};
use crate::state::RestState;
use crate::validation::Checks;

/// The cluster's users and roles, as one caller may see and change them.
pub(super) struct Users {
    state: Arc<RestState>,
    pub(super) principal: Principal,
}

impl FromRequestParts<Arc<RestState>> for Users {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<RestState>) -> Result<Self, Infallible> {
        // Clients read their own writes through any broker.
        if let Some(identity) = &state.config.identity {
            identity.refresh().await;
        }
        Caller::from_request_parts(parts, state)
            .await
            .map(|Caller(principal)| Self { state: state.clone(), principal })
    }
}

impl Describe for Users {}

fn unreadable(path: &str) -> Problem {
    Problem::bad_request(format!("Request property [{path:.100}] cannot be parsed"))
}

impl From<AccessError> for Problem {
    fn from(error: AccessError) -> Self {
        let (status, title) = match &error {
            AccessError::Unknown(_) => (404, "NOT_FOUND"),
            AccessError::Exists(_) => (409, "ALREADY_EXISTS"),
            AccessError::Refused(_) | AccessError::Store(StoreError::Rejected(_)) => {
                (400, "INVALID_ARGUMENT")
            }
            AccessError::Content { .. } | AccessError::Invalid(_) => (409, "INVALID_STATE"),
            AccessError::NotReplicated => (501, "NOT_IMPLEMENTED"),
            AccessError::Store(StoreError::OutcomeUnknown(_)) => (504, "DEADLINE_EXCEEDED"),
            AccessError::Store(_) | AccessError::Busy(_) => (503, "UNAVAILABLE"),
            AccessError::File { .. } => (500, "INTERNAL"),
        };
        let text = error.to_string();
        let detail = match error {
            AccessError::File { .. } => format!("The users file cannot be changed: {text}"),
            _ => text,
        };
        Self::new(status, title, detail)
    }
}

impl Users {
    pub(super) fn identity(&self) -> ApiResult<&Arc<Identity>> {
        self.state.config.identity.as_ref().ok_or_else(|| {
            let detail =
                "This broker has no users because authentication is disabled; start it with --auth and --users-file";
            Problem::disabled(Reason::AuthenticationDisabled, detail)
        })
    }

    /// The users and roles that the caller may see.
    pub(super) fn directory(&self) -> ApiResult<Arc<Directory>> {
        let directory = self.identity()?.directory();
        let visible = self.principal.caller().and_then(|caller| directory.visible_to(caller));
        Ok(visible.map_or(directory, Arc::new))
    }

    /// Changes users and roles. `edit` is repeated if it conflicts with a change through another broker.
    pub(super) async fn change(
        &self,
        edit: impl Fn(&mut AccessFile) -> Result<(), AccessError> + Send + Sync + 'static,
    ) -> ApiResult<()> {
        let catalog = tidemill_dispatch::topics::require_catalog();
        let is_standalone = self.state.config.topology.topology().cluster_size <= 1;
        if is_standalone {
            // The first broker of a cluster that has grown from it also looks standalone after a disk loss.
            catalog?;
        }
        // A copy may have been started with the users file of its original.
        let owns_file = is_standalone && !tidemill_dispatch::topics::is_copy();
        Ok(self.identity()?.change(owns_file, edit).await?)
    }

    /// Hashes a new password on a helper thread.
    pub(super) async fn hash(&self, password: String) -> ApiResult<HashedPassword> {
        let policy = self.identity()?.password_policy;
        if let Some(warning) = policy.warning(&password) {
            tracing::warn!("{warning}; set --password-min-length to refuse such passwords");
        }
        Ok(self.state.helpers.run(Work::Password, move || policy.hash(&password)).await?)
    }

    pub(super) async fn hash_optional(&self, password: Option<String>) -> ApiResult<Option<HashedPassword>> {
        let Some(password) = password else { return Ok(None) };
        self.hash(password).await.map(Some)
    }

    /// The entities that the caller may see. Without authentication, only tenants exist: those of the topics.
    pub(super) fn items(&self, kind: &Kind) -> ApiResult<Vec<Value>> {
        if kind.name == "tenants" && self.state.config.identity.is_none() {
            tidemill_dispatch::topics::require_catalog()?;
            let topics = tidemill_dispatch::topics::all();
            let tenants: BTreeSet<&str> =
                topics.iter().map(|topic| tidemill_dispatch::tenant::public_id(&topic.tenant)).collect();
            return Ok(tenants.iter().map(|id| named(kind.id, id, [&None, &None])).collect());
        }
        Ok(kind.items(&*self.directory()?))
    }

    /// Finds an entity by id.
    pub(super) fn find(&self, kind: &Kind, id: &str) -> ApiResult<Value> {
        Ok(self
            .items(kind)?
            .into_iter()
            .find(|item| item[kind.id] == id)
            .ok_or_else(|| not_found(kind, id))?)
    }

    /// Creates an entity.
    pub(super) async fn create(
        &self,
        kind: &'static Kind,
        mut given: Map<String, Value>,
    ) -> ApiResult<Value> {
        let mut checks = Checks::default();
        let id = checks.text(kind.id, take_text(&mut given, kind.id)?);
        let has_password = kind.name == "users";
        let password = if has_password { take_text(&mut given, "password")? } else { None };
        if has_password {
            checks.text("password", password.clone());
        }
        let texts = texts(kind, given, &mut checks)?;
        checks.finish()?;
        self.principal.audit(|target| target.name = Some(id.clone()));
        if has_password && self.identity()?.method() == LoginMethod::Oidc {
            let detail = "Users are managed by the identity provider. To assign a role to one of them, use their \
                          name at the provider: PUT /v2/roles/{roleId}/users/{username}";
            return Err(Problem::new(409, "INVALID_STATE", detail));
        }
        let (new, password) = (id.clone(), self.hash_optional(password).await?);
        self.change(move |file| {
            file.create(kind.entry(&new))?;
            write(file, kind.entry(&new), &texts, password.as_ref())
        })
        .await?;
        self.find(kind, &id)
    }

    /// Replaces all properties of an entity. An omitted password is unchanged.
    pub(super) async fn replace(
        &self,
        kind: &'static Kind,
        id: String,
        mut given: Map<String, Value>,
    ) -> ApiResult<Value> {
        let password = if kind.name == "users" { take_text(&mut given, "password")? } else { None };
        let mut checks = Checks::default();
        let texts = texts(kind, given, &mut checks)?;
        checks.finish()?;
        let (changed, password) = (id.clone(), self.hash_optional(password).await?);
        self.change(move |file| {
            let entry = kind.entry(&changed);
            require(file, kind, &changed)?;
            // A tenant exists as soon as it has a member.
            if matches!(entry, Entry::Tenant(_)) && !file.has(entry)? {
                file.create(entry)?;
            }
            write(file, entry, &texts, password.as_ref())
        })
        .await?;
        self.find(kind, &id)
    }

    pub(super) async fn delete(&self, kind: &'static Kind, id: String) -> ApiResult<()> {
        self.change(move |file| require(file, kind, &id).and_then(|()| file.delete(kind.entry(&id)))).await
    }

    /// Assigns or unassigns a group, role or tenant.
    pub(super) async fn assign(
        &self,
        members: &'static Members,
        (owner, member): (String, String),
        is_given: bool,
    ) -> ApiResult<()> {
        // A provider has users that the file does not know.
        let may_be_new = is_given
            && self.identity()?.method() == LoginMethod::Oidc
            && matches!(members.kind.entry(&member), Entry::User(_));
        let list = members.list;
        // A tenant that was created with its topic enters the directory with its first member.
        let has_topic = list == List::Tenants
            && tidemill_dispatch::topics::all().iter().any(|topic| topic.tenant == owner);
        self.change(move |file| {
            if !has_topic {
                require(file, members.owners, &owner)?;
            }
            let entry = members.kind.entry(&member);
            if may_be_new && !file.has(entry)? {
                file.create(entry)?;
            }
            // In Camunda, only tenant assignments may be repeated.
            let is_changed = match is_given {
                true => file.assign(entry, list, &owner)? || list == List::Tenants,
                false => file.unassign(entry, list, &owner)?,
            };
            if is_changed {
                return Ok(());
            }
            let (one, other) = (singular(members.name), singular(members.owners.name));
            Err(match is_given {
                true => AccessError::Exists(format!(
                    "The {one} '{member}' is already assigned to the {other} '{owner}'"
                )),
                false => AccessError::Unknown(format!(
                    "The {one} '{member}' is not assigned to the {other} '{owner}'"
                )),
            })
        })
        .await
    }
}

fn not_found(kind: &Kind, id: &str) -> AccessError {
    AccessError::Unknown(format!("No {} named '{id:.100}' was found", singular(kind.name)))
}

/// Checks that an entity exists in the version that is being changed. This broker's own directory may be older.
fn require(file: &mut AccessFile, kind: &Kind, id: &str) -> Result<(), AccessError> {
    if file.exists(kind.entry(id))? { Ok(()) } else { Err(not_found(kind, id)) }
}

/// Removes a string from a request. An empty one counts as missing.
fn take_text(given: &mut Map<String, Value>, name: &str) -> ApiResult<Option<String>> {
    match given.remove(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text).filter(|text| !text.is_empty())),
        Some(_) => Err(unreadable(name)),
    }
}

/// The properties that a request sets.
fn texts(
    kind: &'static Kind,
    mut given: Map<String, Value>,
    checks: &mut Checks,
) -> ApiResult<Vec<(&'static Text, Option<String>)>> {
    let mut texts = Vec::new();
    for text in kind.texts {
        let found = take_text(&mut given, text.name)?;
        if text.is_required {
            checks.text(text.name, found.clone());
        }
        texts.push((text, found));
    }
    match given.keys().next() {
        Some(unknown) => Err(unreadable(unknown)),
        None => Ok(texts),
    }
}

fn write(
    file: &mut AccessFile,
    entry: Entry<'_>,
    texts: &[(&'static Text, Option<String>)],
    password: Option<&HashedPassword>,
) -> Result<(), AccessError> {
    if let Some(password) = password {
        file.set_password(entry.name(), password)?;
    }
    texts.iter().try_for_each(|(text, value)| file.set(entry, text.in_file, value.as_deref()))
}
