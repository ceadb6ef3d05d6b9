//! The validated users and roles. Each user's rights are resolved in advance, so a login needs only one lookup.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{AccessError, ClaimRule, Document, UserEntry, read_users_file};
use crate::limits::{ACCESS_ENTRY_COUNT_MAX, IDENTITY_NAME_CHARS_MAX};
use crate::password::PasswordHash;
use crate::role::{BuiltInRole, ROLES, built_in, is_reserved};
use crate::{Caller, CallerKind, EffectivePermissions, Permission, TenantScope};

/// All users, groups, roles, tenants and claim rules, with their resolved permissions.
#[derive(Debug, Default)]
pub struct Directory {
    file: Document,
    users: HashMap<String, User>,
    roles: BTreeMap<String, EffectivePermissions>,
    /// The groups that are defined or have a member.
    group_ids: BTreeSet<String>,
}

#[derive(Debug)]
struct User {
    password: Option<PasswordHash>,
    caller: Arc<Caller>,
}

/// A user as `tidemill user list` shows it.
#[derive(Debug, Deserialize, Serialize, Clone, Default, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserSummary {
    /// The user name.
    pub name: String,
    /// The roles, including those of the groups.
    pub roles: Vec<String>,
    /// The groups.
    pub groups: Vec<String>,
    /// The tenants, including those of the groups; `*` for all.
    pub tenants: Vec<String>,
    /// Whether the user can log in with a password.
    pub has_password: bool,
}

/// The roles and tenants that one entry grants to a caller.
#[derive(Clone, Copy)]
struct Grants<'a> {
    roles: &'a [String],
    tenants: Option<&'a [String]>,
}

impl<'a> Grants<'a> {
    /// Grants nothing, but prevents the fallback to the default tenant.
    const NO_TENANT: Self = Self { roles: &[], tenants: Some(&[]) };

    fn new(roles: &'a [String], tenants: &'a Option<Vec<String>>) -> Self {
        Self { roles, tenants: tenants.as_deref() }
    }
}

/// Checks a name that is chosen here: of a role, a tenant, a rule, or a user with a password. The rule is Camunda's.
pub(super) fn check_plain_name(name: &str) -> Result<(), String> {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_@.+".contains(character);
    if (1..=IDENTITY_NAME_CHARS_MAX).contains(&name.chars().count()) && name.chars().all(is_plain) {
        return Ok(());
    }
    Err(format!("1 to {IDENTITY_NAME_CHARS_MAX} characters, using only letters, digits and -_@.+"))
}

/// Checks a name that an identity provider or a certificate may have chosen, such as `auth0|123` or `Domain Users`.
pub(super) fn check_external_name(name: &str) -> Result<(), String> {
    let is_printable = !name.contains(char::is_control) && name.trim() == name;
    if (1..=IDENTITY_NAME_CHARS_MAX).contains(&name.chars().count()) && is_printable {
        return Ok(());
    }
    Err(format!("1 to {IDENTITY_NAME_CHARS_MAX} printable characters, with no leading or trailing space"))
}

impl Directory {
    /// Reads a users file.
    ///
    /// # Errors
    /// The file is unreadable or invalid. The message names the invalid entry.
    pub fn read(path: &Path) -> Result<Self, AccessError> {
        let document = Document::parse(path, &read_users_file(path)?)?;
        Self::of(document).map_err(|message| AccessError::Content { path: path.into(), message })
    }

    pub(crate) fn of(file: Document) -> Result<Self, String> {
        let counts =
            [file.users.len(), file.groups.len(), file.roles.len(), file.claims.len(), file.tenants.len()];
        if counts.iter().any(|count| *count > ACCESS_ENTRY_COUNT_MAX) {
            return Err(format!(
                "it has more than {ACCESS_ENTRY_COUNT_MAX} users, groups, roles, claims or tenants"
            ));
        }
        let joined = file.users.values().map(|it| &it.groups).chain(file.claims.iter().map(|it| &it.groups));
        let group_ids = joined.flatten().chain(file.groups.keys()).cloned().collect();
        let mut this = Self { file, group_ids, ..Self::default() };
        for (name, role) in &this.file.roles {
            if is_reserved(name) {
                return Err(format!("'{name}' is a built-in role; choose another name"));
            }
            let all = role.permissions.iter().map(|permission| EffectivePermissions::parse(permission));
            let all = all.reduce(|one, other| Ok(one?.union(&other?))).transpose();
            let allowance = all.map_err(|error| format!("role '{name}': {error}"))?;
            this.roles.insert(name.clone(), allowance.unwrap_or_default());
        }
        for (name, group) in &this.file.groups {
            this.check_roles(&group.roles).map_err(|error| format!("group '{name}': {error}"))?;
        }
        for rule in &this.file.claims {
            this.check_roles(&rule.roles).map_err(|error| format!("claim '{}': {error}", rule.claim))?;
        }
        let users = this.file.users.iter().map(|(name, entry)| {
            let user = this.user(name, entry).map_err(|error| format!("user '{name}': {error}"))?;
            Ok((name.clone(), user))
        });
        let users = users.collect::<Result<_, String>>()?;
        Ok(Self { users, ..this })
    }

    fn user(&self, name: &str, entry: &UserEntry) -> Result<User, String> {
        let check_name = if entry.password.is_some() { check_plain_name } else { check_external_name };
        check_name(name).map_err(|rule| format!("the name must have {rule}"))?;
        self.check_roles(&entry.roles)?;
        let password = entry.password.as_deref().map(PasswordHash::parse).transpose()?;
        let own = Grants::new(&entry.roles, &entry.tenants);
        let caller = self.caller(name, CallerKind::User, entry.groups.clone(), vec![own]);
        caller.permissions.check()?;
        Ok(User { password, caller: Arc::new(caller) })
    }

    /// The entries, in the structure of a users file.
    pub fn file(&self) -> &Document {
        &self.file
    }

    fn check_roles(&self, roles: &[String]) -> Result<(), String> {
        let unknown = roles.iter().find(|role| self.role_permissions(role).is_none());
        unknown.map_or(Ok(()), |role| Err(format!("role '{role}' does not exist")))
    }

    /// The permissions of a custom or built-in role.
    pub fn role_permissions(&self, role: &str) -> Option<EffectivePermissions> {
        self.roles.get(role).cloned().or_else(|| built_in(role).map(BuiltInRole::effective_permissions))
    }

    /// The built-in roles that no custom role replaces.
    pub fn built_in_roles(&self) -> impl Iterator<Item = &'static BuiltInRole> {
        ROLES.iter().filter(|role| !self.roles.contains_key(role.name))
    }

    /// The custom roles.
    pub fn custom_roles(&self) -> impl Iterator<Item = (&str, &EffectivePermissions)> {
        self.roles.iter().map(|(name, allowance)| (name.as_str(), allowance))
    }

    /// All declared or assigned tenants, and the default tenant.
    pub fn tenants(&self) -> BTreeSet<&str> {
        self.file.tenant_ids()
    }

    /// All users, sorted by name.
    pub fn summaries(&self) -> Vec<UserSummary> {
        let users = self.file.users.keys().map(|name| &self.users[name]);
        let summary = |User { password, caller }: &User| UserSummary {
            name: caller.name.clone(),
            roles: caller.roles.clone(),
            groups: caller.groups.clone(),
            tenants: match &caller.tenants {
                TenantScope::All => vec!["*".to_owned()],
                TenantScope::Only(ids) => ids.iter().cloned().collect(),
            },
            has_password: password.is_some(),
        };
        users.map(summary).collect()
    }

    /// Looks up a user by name.
    pub fn named(&self, name: &str) -> Option<&Arc<Caller>> {
        self.users.get(name).map(|user| &user.caller)
    }

    pub(crate) fn password_of(&self, name: &str) -> Option<&PasswordHash> {
        self.users.get(name)?.password.as_ref()
    }

    /// Resolves the rights of a token's subject from its name, its groups and the matching claim rules.
    pub(crate) fn with_token(
        &self,
        name: &str,
        kind: CallerKind,
        mut groups: Vec<String>,
        claims: &Value,
    ) -> Caller {
        let applies = |rule: &&ClaimRule| {
            crate::oidc::claim(claims, &rule.claim).is_some_and(|found| claim_matches(found, &rule.value))
        };
        let (entry, rules) = (self.file.users.get(name), self.file.claims.iter().filter(applies));
        let rules: Vec<&ClaimRule> = rules.collect();
        let of_rules = rules.iter().map(|rule| Grants::new(&rule.roles, &rule.tenants));
        let own = entry.map(|user| Grants::new(&user.roles, &user.tenants)).into_iter().chain(of_rules);
        let removed = &self.file.removed;
        let has_claim = |(claim, value): &(String, String)| {
            crate::oidc::claim(claims, claim).is_some_and(|it| claim_matches(it, value))
        };
        let had_tenants = removed.users.contains(name) || removed.claims.iter().any(has_claim);
        let own = own.chain(had_tenants.then_some(Grants::NO_TENANT));
        let mapped = rules.iter().flat_map(|rule| &rule.groups);
        let extra_groups = entry.iter().flat_map(|user| &user.groups).chain(mapped);
        for group in extra_groups {
            if !groups.contains(group) {
                groups.push(group.clone());
            }
        }
        self.caller(name, kind, groups, own.collect())
    }

    fn caller<'a>(
        &'a self,
        name: &str,
        kind: CallerKind,
        groups: Vec<String>,
        mut all: Vec<Grants<'a>>,
    ) -> Caller {
        let of_groups = groups.iter().filter_map(|group| self.file.groups.get(group));
        all.extend(of_groups.map(|group| Grants::new(&group.roles, &group.tenants)));
        all.extend(
            groups.iter().any(|group| self.file.removed.groups.contains(group)).then_some(Grants::NO_TENANT),
        );
        let roles: BTreeSet<&String> = all.iter().flat_map(|grants| grants.roles).collect();
        let allowed = roles.iter().filter_map(|role| self.role_permissions(role));
        let allowance = allowed.reduce(|one, other| one.union(&other)).unwrap_or_default().with_included();
        if self.file.requires_assigned_tenants && !allowance.contains(Permission::TenantAll) {
            all.push(Grants::NO_TENANT);
        }
        let tenants = all.iter().filter_map(|grants| grants.tenants).map(TenantScope::of);
        Caller {
            name: name.to_owned(),
            kind,
            permissions: allowance,
            tenants: tenants.reduce(TenantScope::union).unwrap_or_default(),
            roles: roles.into_iter().cloned().collect(),
            group_names: self.group_names(&groups),
            groups,
        }
    }

    /// A name applies in the tenants of its group, or in all if that lists none. An ID takes precedence over it.
    fn group_names(&self, ids: &[String]) -> BTreeMap<String, TenantScope> {
        let mut names = BTreeMap::new();
        let is_usable =
            |name: &&String| !name.is_empty() && !self.group_ids.contains(*name) && !ids.contains(name);
        for group in ids.iter().filter_map(|id| self.file.groups.get(id)) {
            let Some(name) = group.name.as_ref().filter(is_usable) else { continue };
            let tenants = group.tenants.as_deref().map_or(TenantScope::All, TenantScope::of);
            let tenants = names.remove(name).into_iter().fold(tenants, TenantScope::union);
            names.insert(name.clone(), tenants);
        }
        names
    }
}

/// Whether a claim equals `value`, or is an array that contains it.
fn claim_matches(found: &Value, value: &str) -> bool {
    match found {
        Value::String(text) => text == value,
        Value::Array(items) => items.iter().any(|item| item.as_str() == Some(value)),
        Value::Bool(flag) => value == if *flag { "true" } else { "false" },
        Value::Number(number) => value == number.to_string(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Permissions;

    fn read(text: &str) -> Result<Directory, String> {
        let document = Document::parse(Path::new("users.toml"), text).map_err(|error| error.to_string())?;
        Directory::of(document)
    }

    const FILE: &str = r#"
        [users.ann]
        roles = ["operator"]
        groups = ["clerks", "unknown"]
        [users.bob]
        roles = ["auditor"]
        tenants = ["acme"]
        [groups.clerks]
        roles = ["auditor"]
        tenants = ["acme"]
        [roles.auditor]
        permissions = ["system:read"]
        [[claims]]
        claim = "realm.departments"
        value = "finance"
        roles = ["reader"]
        tenants = ["*"]
    "#;

    #[test]
    fn users_inherit_the_grants_of_their_groups() {
        let directory = read(FILE).unwrap();
        let ann = directory.named("ann").unwrap();
        assert_eq!(ann.roles, ["auditor", "operator"]);
        assert!(ann.permissions.contains(Permission::ProcessDeploy));
        assert!(ann.may_act_for("acme") && !ann.may_act_for("<default>"), "only the group's tenants apply");
        let bob = directory.named("bob").unwrap();
        assert_eq!(bob.permissions.permissions(), Permissions::of(&[Permission::SystemRead]));
        assert!(directory.named("eve").is_none());
    }

    #[test]
    fn tokens_get_the_grants_of_their_claims_and_groups() {
        let directory = read(FILE).unwrap();
        let caller = |name: &str, groups: &[&str], claims: Value| {
            let groups = groups.iter().map(|group| (*group).to_owned()).collect();
            directory.with_token(name, CallerKind::TokenUser, groups, &claims)
        };
        let unmatched = caller("eve", &["others"], json!({"realm": {"departments": "sales"}}));
        assert_eq!(
            (unmatched.permissions.permissions(), unmatched.tenants),
            (Permissions::NONE, TenantScope::default())
        );
        let clerk = caller("eve", &["clerks"], json!({}));
        assert_eq!(clerk.roles, ["auditor"]);
        let both = caller("bob", &[], json!({"realm": {"departments": ["sales", "finance"]}}));
        assert_eq!((both.roles, both.tenants), (vec!["auditor".into(), "reader".into()], TenantScope::All));
    }

    #[test]
    fn errors_name_the_invalid_entry() {
        for (text, expected) in [
            ("[users.ann]\nroles = [\"boss\"]", "user 'ann': role 'boss' does not exist"),
            ("[users.\"a:b\"]\npassword = \"x\"", "user 'a:b': the name must have"),
            ("[users.\" a\"]", "user ' a': the name must have"),
            ("[users.ann]\npassword = \"secret\"", "user 'ann': the password is not an Argon2 hash"),
            ("[roles.admin]", "'admin' is a built-in role"),
            ("[roles.a]\npermissions = [\"fly\"]", "role 'a': unknown permission 'fly'"),
            ("[roles.a]\npermissions = [\"topic:read@x\"]", "role 'a': topic:read cannot be limited"),
            ("[groups.a]\nroles = [\"b\"]", "group 'a': role 'b' does not exist"),
            ("\n[users.ann]\nrole = \"admin\"", "users.toml: line 3: unknown field"),
        ] {
            let error = read(text).expect_err(text);
            assert!(error.starts_with(expected), "{text}: {error}");
        }
    }
}
