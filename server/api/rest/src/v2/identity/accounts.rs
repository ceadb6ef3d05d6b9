//! The routes for user accounts that Camunda's API does not have: password changes, and those of `tidemill user`.

use axum::extract::Path;
use axum::{Extension, Json};
use tidemill_api::users::{
    NewUser, PasswordChangeRequest, PasswordReset, UserAccount, UserCreation, UserList,
};
use tidemill_dispatch::auth::Client;
use tidemill_dispatch::auth::declare::*;
use tidemill_identity::LoginMethod;
use tidemill_identity::access::{Entry, List, UserChange};

use super::changes::Users;
use crate::console::refused;
use crate::json_body::Body;
use crate::openapi::Describe;
use crate::problem::{ApiResult, Problem};
use crate::v2::Done;
use crate::{QueryParams, Routes};

/// The maximum number of roles, groups and tenants in a request for a new user.
const ASSIGNMENT_COUNT_MAX: usize = 1_000;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    let audit = |operation| AuditKind::new(EntityType::User, operation);
    routes.add("PUT /v2/authentication/me/password", Authenticated, change_password, "Change the current user's password")
        .audit(audit(Update));
    routes.add("GET /users", Full(SystemRead), list, "List users with their roles, groups and tenants").query(&["name"]);
    routes.add("POST /users", Full(SystemChange), add, "Create a user with roles, groups and tenants")
        .audit(audit(Create));
    routes.add("PUT /users/{username}/password", Full(SystemChange), set_password, "Reset a user's password")
        .audit(audit(Update));
}

impl Describe for Extension<Client> {}

/// The current password is required, so that an unattended console is not enough to take over an account.
async fn change_password(
    users: Users,
    Extension(client): Extension<Client>,
    Body(request): Body<PasswordChangeRequest>,
) -> ApiResult<Done> {
    let identity = users.identity()?;
    let name = &users.principal.caller().expect("the route requires authentication").name;
    users.principal.audit(|target| target.name = Some(name.clone()));
    if identity.method() == LoginMethod::Oidc {
        return Err(Problem::new(409, "INVALID_STATE", "Passwords are managed by the identity provider"));
    }
    let proof = identity.prove_password(name, &request.current_password, client.address).await;
    let proof = proof.map_err(|refusal| match refusal.is_transient() {
        true => refused(&refusal),
        // 401 would mean that the request's own credentials are invalid.
        false => Problem::new(403, "FORBIDDEN", "The current password is incorrect"),
    })?;
    let password = users.hash(request.new_password).await?;
    users.change(move |file| file.replace_password(&proof, &password)).await.map(|()| Done)
}

async fn set_password(
    users: Users,
    Path(name): Path<String>,
    Body(request): Body<PasswordReset>,
) -> ApiResult<Done> {
    let password = users.hash(request.password).await?;
    users.change(move |file| file.set_password(&name, &password)).await.map(|()| Done)
}

async fn list(users: Users, query: QueryParams) -> ApiResult<Json<UserList>> {
    let (directory, name) = (users.directory()?, query.text("name"));
    let selected = directory.summaries().into_iter().filter(|it| name.is_none_or(|name| name == it.name));
    let items = selected.map(|summary| {
        let entry = &directory.file().users[&summary.name];
        UserAccount { summary, own_roles: entry.roles.clone(), own_tenants: entry.tenants.clone() }
    });
    Ok(Json(UserList { users: items.collect() }))
}

async fn add(users: Users, Body(request): Body<NewUser>) -> ApiResult<Json<UserCreation>> {
    let NewUser { name, password, roles, groups, tenants } = request;
    users.principal.audit(|target| target.name = Some(name.clone()));
    if roles.len() + groups.len() + tenants.as_ref().map_or(0, Vec::len) > ASSIGNMENT_COUNT_MAX {
        let detail = format!("A new user can have at most {ASSIGNMENT_COUNT_MAX} roles, groups and tenants");
        return Err(Problem::bad_request(detail));
    }
    let (password, directory) = (users.hash_optional(password).await?, users.directory()?);
    let undefined = groups.iter().filter(|group| !directory.file().groups.contains_key(*group));
    let response = UserCreation { undefined_groups: undefined.cloned().collect() };
    let user = UserChange { password: None, roles: Some(roles), tenants };
    let added = users.change(move |file| {
        file.add(&name, &user)?;
        password.iter().try_for_each(|password| file.set_password(&name, password))?;
        groups.iter().try_for_each(|group| file.assign(Entry::User(&name), List::Groups, group).map(drop))
    });
    added.await.map(|()| Json(response))
}
