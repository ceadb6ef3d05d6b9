//! Role permissions as Camunda's authorizations: one per role and resource.

use std::collections::BTreeSet;

use aws_lc_rs::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::{Value, json};
use tidemill_identity::access::Directory;
use tidemill_identity::{AccessError, AccessFile, EffectivePermissions, Permission};
use tidemill_record::task_pattern::{Relation, TaskPattern};

use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::error::excerpt;
use tidemill_search::Entity;
use tidemill_search::schema::text;

use super::changes::Users;
use crate::problem::{ApiResult, Problem};
use crate::validation::Checks;

pub(super) const AUTHORIZATIONS: Entity = Entity::with_fields(&[
    text("ownerId", "ownerId"),
    text("ownerType", "ownerType"),
    text("resourceId", "resourceId"),
    text("resourceIds", "resourceId").hidden().any_of(),
    text("resourcePropertyName", "resourcePropertyName"),
    text("resourcePropertyNames", "resourcePropertyName").hidden().any_of(),
    text("resourceType", "resourceType"),
]);

/// The id that stands for every resource of a type.
const ALL: &str = "*";
const PROCESS: &str = "PROCESS_DEFINITION";
const TASK: &str = "USER_TASK";
/// The property that narrows `CREATE_PROCESS_INSTANCE` to `form:start`. Generated clients would reject a new permission type.
const START_FORM: &str = "startForm";

/// What a role may do with one resource.
struct Authorization {
    role: String,
    resource_type: &'static str,
    resource_id: String,
    /// The name of a task's [`Relation`], or [`START_FORM`].
    property: Option<&'static str>,
    permissions: Vec<Permission>,
}

/// An authorization as clients send it.
#[derive(Default, Deserialize, utoipa::ToSchema)]
#[schema(as = Value)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct AuthorizationRequest {
    owner_id: String,
    owner_type: String,
    resource_type: String,
    resource_id: Option<String>,
    resource_property_name: Option<String>,
    permission_types: Vec<String>,
}

/// Camunda's resource type and permission names; `None` if it has no equivalent.
fn camunda_names(permission: Permission) -> Option<(&'static str, &'static [&'static str])> {
    const DECISION: &str = "DECISION_DEFINITION";
    Some(match permission {
        Permission::ProcessRead => {
            (PROCESS, &["READ_PROCESS_DEFINITION", "READ_PROCESS_INSTANCE", "READ_USER_TASK"])
        }
        Permission::ProcessDeploy => ("RESOURCE", &["CREATE", "DELETE_PROCESS", "DELETE_DRD", "DELETE_FORM"]),
        Permission::JobWork => (PROCESS, &["UPDATE_PROCESS_INSTANCE"]),
        Permission::ProcessStart | Permission::FormStart => (PROCESS, &["CREATE_PROCESS_INSTANCE"]),
        Permission::ProcessWork => (PROCESS, &["UPDATE_PROCESS_INSTANCE", "UPDATE_USER_TASK"]),
        Permission::ProcessChange => {
            (PROCESS, &["UPDATE_PROCESS_INSTANCE", "MODIFY_PROCESS_INSTANCE", "CANCEL_PROCESS_INSTANCE"])
        }
        Permission::DecisionRead => (DECISION, &["READ_DECISION_DEFINITION", "READ_DECISION_INSTANCE"]),
        Permission::DecisionEvaluate => (DECISION, &["CREATE_DECISION_INSTANCE"]),
        Permission::DocumentRead => ("DOCUMENT", &["READ"]),
        Permission::DocumentCreate => ("DOCUMENT", &["CREATE"]),
        Permission::DocumentDelete => ("DOCUMENT", &["DELETE"]),
        Permission::SystemRead => ("SYSTEM", &["READ"]),
        Permission::SystemChange => ("SYSTEM", &["UPDATE"]),
        Permission::TaskRead => (PROCESS, &["READ_USER_TASK"]),
        Permission::TaskClaim => (PROCESS, &["CLAIM_USER_TASK"]),
        Permission::TaskComplete => (PROCESS, &["COMPLETE_USER_TASK"]),
        Permission::TaskUpdate => (PROCESS, &["UPDATE_USER_TASK"]),
        Permission::TopicRead | Permission::TopicCreate | Permission::TenantAll => return None,
    })
}

/// All permissions that have Camunda names, with those names.
fn known() -> impl Iterator<Item = (Permission, &'static str, &'static [&'static str])> {
    const OF_TASKS: [(Permission, &str, &[&str]); 4] = [
        (Permission::TaskRead, TASK, &["READ"]),
        (Permission::TaskClaim, TASK, &["CLAIM"]),
        (Permission::TaskComplete, TASK, &["COMPLETE"]),
        (Permission::TaskUpdate, TASK, &["UPDATE"]),
    ];
    let all = Permission::ALL.iter().copied();
    all.filter_map(|permission| {
        camunda_names(permission).map(|(resource, types)| (permission, resource, types))
    })
    .chain(OF_TASKS)
}

impl Authorization {
    /// A stable key that depends only on the role and resource.
    fn key(&self) -> String {
        let parts = [&*self.role, self.resource_type, &*self.resource_id].into_iter().chain(self.property);
        let text = parts.collect::<Vec<_>>().join("\0");
        let hash = digest(&SHA256, text.as_bytes());
        let first: [u8; 8] = hash.as_ref()[..8].try_into().expect("a hash has more");
        (i64::from_le_bytes(first) & i64::MAX).to_string()
    }

    fn json(&self) -> Value {
        let own = known().filter(|(permission, resource, _)| {
            *resource == self.resource_type && self.permissions.contains(permission)
        });
        let types: BTreeSet<&str> = own.flat_map(|(.., types)| types).copied().collect();
        let resource_id = Some(&self.resource_id).filter(|id| self.property.is_none() || *id != ALL);
        json!({
            "authorizationKey": self.key(), "ownerId": self.role, "ownerType": "ROLE",
            "resourceType": self.resource_type, "resourceId": resource_id,
            "resourcePropertyName": self.property, "permissionTypes": types,
        })
    }

    /// Its permissions in the format of the users file.
    fn in_file(&self) -> impl Iterator<Item = String> {
        let id = &self.resource_id;
        self.permissions.iter().map(move |permission| {
            match self.property.filter(|_| permission.is_for_tasks()) {
                Some(property) => format!("{permission}@{id}[{property}]"),
                // `task:read@*` is listed with the processes, and `task:read` with the tasks.
                None if id == ALL && !(permission.is_for_tasks() && self.resource_type == PROCESS) => {
                    permission.to_string()
                }
                None => format!("{permission}@{id}"),
            }
        })
    }
}

fn of_role(role: &str, allowance: &EffectivePermissions) -> Vec<Authorization> {
    let mut all: Vec<Authorization> = Vec::new();
    for (permission, resource_type, _) in known().filter(|(permission, ..)| allowance.contains(*permission)) {
        let limits = allowance.ids(permission);
        let patterns = limits.map_or_else(|| vec![ALL], |ids| ids.iter().map(|id| &**id).collect());
        for TaskPattern { process: id, relation } in patterns.into_iter().map(TaskPattern::parse) {
            let property =
                relation.map(Relation::name).or((permission == Permission::FormStart).then_some(START_FORM));
            if permission.is_for_tasks()
                && (resource_type == TASK) != (limits.is_none() || property.is_some())
            {
                continue;
            }
            match all
                .iter_mut()
                .find(|it| (it.resource_type, &*it.resource_id, it.property) == (resource_type, id, property))
            {
                Some(found) => found.permissions.push(permission),
                None => all.push(Authorization {
                    role: role.to_owned(),
                    resource_type,
                    resource_id: id.to_owned(),
                    property,
                    permissions: vec![permission],
                }),
            }
        }
    }
    all
}

fn all(directory: &Directory, principal: &Principal) -> Vec<Authorization> {
    let built_in =
        directory.built_in_roles().flat_map(|role| of_role(role.name, &role.effective_permissions()));
    let all = built_in.chain(directory.custom_roles().flat_map(|(name, allowance)| of_role(name, allowance)));
    // Other roles name processes that a limited caller may not know of.
    let caller = principal.caller().filter(|caller| !caller.permissions.contains(Permission::SystemChange));
    let Some((caller, ids)) = caller.zip(principal.readable_processes()) else { return all.collect() };
    all.filter(|it| it.resource_id == ALL || ids.contains(&it.resource_id) || caller.roles.contains(&it.role))
        .collect()
}

impl TryFrom<AuthorizationRequest> for Authorization {
    type Error = Problem;

    /// Errors name the invalid field. Never grants more than was requested.
    fn try_from(request: AuthorizationRequest) -> ApiResult<Self> {
        let AuthorizationRequest {
            owner_id,
            owner_type,
            resource_type,
            resource_id,
            resource_property_name,
            permission_types,
        } = request;
        let property_name = resource_property_name.filter(|name| !name.is_empty());
        let resource_id = resource_id
            .filter(|id| !id.is_empty())
            .or(property_name.as_ref().map(|_| ALL.to_owned()))
            .unwrap_or_default();
        let mut checks = Checks::default();
        checks.text("ownerId", Some(owner_id.clone()));
        checks.text("ownerType", Some(owner_type.clone()));
        checks.text("resourceType", Some(resource_type.clone()));
        checks.text("resourceId", Some(resource_id.clone()));
        checks.text("permissionTypes", permission_types.first().cloned());
        checks.finish()?;
        let refused = |detail: String| Err(Problem::new(501, "NOT_IMPLEMENTED", detail));
        if !owner_type.eq_ignore_ascii_case("ROLE") {
            return refused(format!(
                "ownerType: '{}' is not supported, because permissions can only be granted to roles. Grant them to a \
                 role, and assign that role to '{}' with PUT /v2/roles/{{roleId}}/users/{{username}}",
                excerpt(&owner_type),
                excerpt(&owner_id)
            ));
        }
        let of_type = || known().filter(|(_, name, _)| name.eq_ignore_ascii_case(&resource_type));
        let Some((_, resource_type, _)) = of_type().next() else {
            let all: BTreeSet<&str> = known().map(|(_, name, _)| name).collect();
            let all = all.into_iter().collect::<Vec<_>>().join(", ");
            return refused(format!(
                "resourceType: '{}' is not supported; the supported types are {all}",
                excerpt(&resource_type)
            ));
        };
        let property = property_name.as_deref().and_then(|name| match (resource_type, name) {
            (TASK, _) => Relation::from_name(name).map(Relation::name),
            (PROCESS, START_FORM) => Some(START_FORM),
            _ => None,
        });
        let of_type = || {
            of_type().filter(|(permission, ..)| {
                (*permission == Permission::FormStart) == (property == Some(START_FORM))
            })
        };
        if property_name.is_some() && property.is_none() {
            return refused(format!(
                "resourcePropertyName: the only properties are assignee, candidateUsers and candidateGroups of {TASK}, \
                 and {START_FORM} of {PROCESS}"
            ));
        }
        if resource_type == TASK && property.is_none() && resource_id != ALL {
            return refused(format!(
                "resourceId: {TASK} permissions cannot be limited to individual tasks; use '*' or a property"
            ));
        }
        if resource_id.contains('[') {
            return Err(Problem::invalid("resourceId: an ID cannot contain '['"));
        }
        let mut wanted: BTreeSet<String> =
            permission_types.iter().map(|name| name.to_ascii_uppercase()).collect();
        // The set of `process:change` allows suspensions too, but clients before Camunda 8.10 cannot name that type.
        if wanted.contains("CANCEL_PROCESS_INSTANCE") {
            wanted.remove("SUSPEND_PROCESS_INSTANCE");
        }
        let is_whole = |types: &[&str]| types.iter().all(|name| wanted.contains(*name));
        let whole: Vec<_> = of_type().filter(|(.., types)| is_whole(types)).collect();
        let is_left = |name: &&String| !whole.iter().any(|(.., types)| types.contains(&name.as_str()));
        if let Some(left) = wanted.iter().find(is_left) {
            let together = of_type().find(|(.., types)| types.contains(&left.as_str()));
            return refused(match together {
                Some((.., types)) => {
                    format!(
                        "permissionTypes: {left} can only be granted as part of this set: {}",
                        types.join(", ")
                    )
                }
                None => {
                    let all: BTreeSet<&str> = of_type().flat_map(|(.., types)| types).copied().collect();
                    let all = all.into_iter().collect::<Vec<_>>().join(", ");
                    format!(
                        "permissionTypes: '{}' is not supported for {resource_type}; the supported types are {all}",
                        excerpt(left)
                    )
                }
            });
        }
        let is_included = |permission: &Permission| {
            permission.parent().is_some()
                && whole.iter().any(|(other, _, types)| {
                    other.parent().is_none()
                        && camunda_names(*permission).is_some_and(|(_, own)| types.contains(&own[0]))
                })
        };
        let permissions: Vec<Permission> =
            whole.iter().map(|(permission, ..)| *permission).filter(|it| !is_included(it)).collect();
        if resource_id != ALL && !permissions.iter().all(|permission| permission.is_by_id()) {
            return refused(format!(
                "resourceId: {resource_type} permissions cannot be limited to individual resources; use '*'"
            ));
        }
        Ok(Self { role: owner_id, resource_type, resource_id, property, permissions })
    }
}

/// Adds it to its role.
fn add(file: &mut AccessFile, authorization: &Authorization) -> Result<(), AccessError> {
    let mut permissions = file.permissions(&authorization.role)?;
    for permission in authorization.in_file() {
        if permissions.contains(&permission) {
            let text = format!("Role '{}' already has the permission {permission}", authorization.role);
            return Err(AccessError::Exists(text));
        }
        permissions.push(permission);
    }
    file.set_permissions(&authorization.role, &permissions)
}

fn find(directory: &Directory, principal: &Principal, key: &str) -> Result<Authorization, AccessError> {
    let found = all(directory, principal).into_iter().find(|authorization| authorization.key() == key);
    found.ok_or_else(|| {
        AccessError::Unknown(format!("No authorization with key '{}' was found", excerpt(key)))
    })
}

/// A caller who may remove authorizations can see all of them.
fn remove(file: &mut AccessFile, key: &str) -> Result<(), AccessError> {
    let authorization = find(&*file.validate()?, &Principal::unrestricted(), key)?;
    let mut permissions = file.permissions(&authorization.role)?;
    let removed: Vec<String> = authorization.in_file().collect();
    permissions.retain(|permission| !removed.contains(permission));
    file.set_permissions(&authorization.role, &permissions)
}

impl Users {
    /// The authorizations that the caller may see.
    pub(super) fn authorizations(&self) -> ApiResult<Vec<Value>> {
        Ok(all(&*self.directory()?, &self.principal).iter().map(Authorization::json).collect())
    }

    pub(super) fn authorization_json(&self, key: &str) -> ApiResult<Value> {
        Ok(find(&*self.directory()?, &self.principal, key)?.json())
    }

    /// Grants permissions to a role and returns the key.
    pub(super) async fn authorize(&self, request: AuthorizationRequest) -> ApiResult<Value> {
        let new = Authorization::try_from(request)?;
        self.principal.audit(|target| {
            target.name = Some(format!("{}: {} {}", new.role, new.resource_type, new.resource_id))
        });
        let key = new.key();
        self.change(move |file| add(file, &new)).await?;
        Ok(json!({ "authorizationKey": key }))
    }

    /// Replaces an authorization.
    pub(super) async fn reauthorize(&self, key: &str, request: AuthorizationRequest) -> ApiResult<()> {
        let (old, new) = (key.to_owned(), Authorization::try_from(request)?);
        self.change(move |file| remove(file, &old).and_then(|()| add(file, &new))).await
    }

    pub(super) async fn revoke(&self, key: &str) -> ApiResult<()> {
        let old = key.to_owned();
        self.change(move |file| remove(file, &old)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(resource_type: &str, id: &str, types: &[&str]) -> ApiResult<Vec<String>> {
        let request = json!({"ownerId": "clerk", "ownerType": "role", "resourceType": resource_type, "resourceId": id,
                             "permissionTypes": types});
        let request = serde_json::from_value::<AuthorizationRequest>(request).expect("a request");
        Authorization::try_from(request).map(|authorization| authorization.in_file().collect())
    }

    #[test]
    fn grants_never_exceed_the_request() {
        let all =
            ["READ_USER_TASK", "read_process_definition", "READ_PROCESS_INSTANCE", "CREATE_PROCESS_INSTANCE"];
        assert_eq!(
            read("PROCESS_DEFINITION", "order", &all).unwrap(),
            ["process:read@order", "process:start@order"]
        );
        assert_eq!(read("PROCESS_DEFINITION", "*", &all[..1]).unwrap(), ["task:read@*"]);
        assert_eq!(read("USER_TASK", "*", &["READ", "CLAIM"]).unwrap(), ["task:read", "task:claim"]);
        assert_eq!(read("PROCESS_DEFINITION", "a", &["UPDATE_PROCESS_INSTANCE"]).unwrap(), ["job:work@a"]);
        let change = ["UPDATE_PROCESS_INSTANCE", "MODIFY_PROCESS_INSTANCE", "CANCEL_PROCESS_INSTANCE"];
        assert_eq!(read("PROCESS_DEFINITION", "a", &change).unwrap(), ["process:change@a"]);
        assert_eq!(read("system", "*", &["READ"]).unwrap(), ["system:read"]);
        for (resource_type, id, types, expected) in [
            ("PROCESS_DEFINITION", "*", &all[1..2], "READ_PROCESS_DEFINITION can only be granted as part of"),
            ("PROCESS_DEFINITION", "*", &["FLY"], "'FLY' is not supported for PROCESS_DEFINITION"),
            ("MESSAGE", "*", &["CREATE"], "resourceType: 'MESSAGE'"),
            ("USER_TASK", "7", &["READ"], "resourceId: "),
            ("SYSTEM", "x", &["READ"], "resourceId: "),
        ] {
            let problem = read(resource_type, id, types).unwrap_err();
            assert!(problem.status == 501 && problem.detail.contains(expected), "{problem:?}");
        }
    }

    #[test]
    fn listed_authorizations_round_trip() {
        let all = all(&Directory::default(), &Principal::unrestricted());
        for listed in &all {
            let mut item = listed.json();
            item.as_object_mut().unwrap().remove("authorizationKey");
            let parsed =
                Authorization::try_from(serde_json::from_value::<AuthorizationRequest>(item).unwrap())
                    .unwrap();
            assert_eq!(
                (parsed.key(), Vec::from_iter(parsed.in_file())),
                (listed.key(), listed.in_file().collect())
            );
        }
        let keys: BTreeSet<String> = all.iter().map(Authorization::key).collect();
        assert_eq!(keys.len(), all.len());
    }
}
