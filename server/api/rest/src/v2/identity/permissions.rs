//! The permissions of roles, in the syntax of the users file. Camunda's authorizations cannot express all of them.

use axum::Json;
use axum::extract::Path;
use tidemill_api::users::{PermissionChange, PermissionSummary, RoleList, RolePermissions};
use tidemill_dispatch::auth::declare::*;
use tidemill_identity::{AccessError, EffectivePermissions, Permission};

use super::changes::Users;
use crate::Routes;
use crate::json_body::Body;
use crate::problem::{ApiResult, Problem};
use crate::v2::Done;

/// The maximum number of permissions that one request adds and removes.
const CHANGE_COUNT_MAX: usize = 1_000;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    // Patterns name processes, which a caller with only `system:read` may not be allowed to know.
    routes.add("GET /roles", Full(SystemChange), list, "List roles with their permissions").dry_run();
    routes.add("PATCH /roles/{roleId}/permissions", Full(SystemChange), change, "Add and remove permissions")
        .audit(AuditKind::new(EntityType::Role, Update));
}

async fn list(users: Users) -> ApiResult<Json<RoleList>> {
    let directory = users.directory()?;
    let role = |name: &str, is_built_in, permissions| RolePermissions {
        name: name.to_owned(),
        is_built_in,
        permissions,
    };
    let built_in = directory.built_in_roles().map(|it| role(it.name, true, it.permission_texts()));
    let custom = directory.file().roles.iter().map(|(name, it)| role(name, false, it.permissions.clone()));
    let permissions = Permission::ALL.iter().map(|it| PermissionSummary {
        name: it.name().to_owned(),
        description: it.meaning().to_owned(),
        is_by_id: it.is_by_id(),
        is_for_tasks: it.is_for_tasks(),
    });
    Ok(Json(RoleList { roles: built_in.chain(custom).collect(), permissions: permissions.collect() }))
}

async fn change(
    users: Users,
    Path(role): Path<String>,
    Body(PermissionChange { add, remove }): Body<PermissionChange>,
) -> ApiResult<Done> {
    if add.len() + remove.len() > CHANGE_COUNT_MAX {
        return Err(Problem::invalid(format!("A request can change at most {CHANGE_COUNT_MAX} permissions")));
    }
    // A misspelled removal must not look as if it had revoked something.
    for permission in add.iter().chain(&remove) {
        EffectivePermissions::parse(permission)
            .map_err(|error| Problem::invalid(format!("{error:.1000}")))?;
    }
    let changed = users.change(move |file| {
        let mut permissions = file.permissions(&role)?;
        if let Some(missing) = remove.iter().find(|it| !permissions.contains(it)) {
            let text = format!("Role '{role}' does not have the permission {missing}");
            return Err(AccessError::Unknown(text));
        }
        permissions.retain(|it| !remove.contains(it));
        for permission in &add {
            if !permissions.contains(permission) {
                permissions.push(permission.clone());
            }
        }
        file.set_permissions(&role, &permissions)
    });
    changed.await.map(|()| Done)
}
