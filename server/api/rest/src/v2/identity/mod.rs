//! Users, groups, roles, tenants, mapping rules and authorizations.

mod accounts;
mod authorizations;
mod changes;
mod kinds;
mod permissions;

use axum::Json;
use axum::extract::Path;
use serde_json::{Map, Value, json};
use tidemill_dispatch::auth::declare::*;
use tidemill_search::{Entity, Query, memory};
use utoipa::openapi::{ArrayBuilder, ObjectBuilder, Required, Type};

use super::search::Found;
use super::{Created, Done};
use crate::json_body::{Body, SearchBody};
use crate::openapi::{JSON, plain};
use crate::problem::{ApiResult, Problem};
use crate::{Route, Routes};
use authorizations::AUTHORIZATIONS;
use changes::Users;
use kinds::{ALL_MEMBERS, ALL_ROLES, KINDS, Kind, Members, roles_of_group, singular};

pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Identity";
    KINDS.into_iter().for_each(|kind| kind_routes(routes, kind));
    ALL_MEMBERS.iter().for_each(|members| member_routes(routes, members));
    authorization_routes(routes);
    accounts::routes(routes);
    permissions::routes(routes);
    let roles = async |users: Users, Path(id): Path<String>, body| {
        search(ALL_ROLES.entity, body, users.directory().map(|directory| roles_of_group(&directory, &id)))
    };
    let route = routes.add(
        "POST /v2/groups/{groupId}/roles/search",
        Full(SystemRead),
        roles,
        "Search the roles of a group",
    );
    route.metric_label("/v2/groups/{id}/{members}/search");
    for (method, operation) in [("PUT", Assign), ("DELETE", Unassign)] {
        let detail = "Roles cannot be assigned to a tenant; assign users, groups or mapping rules instead";
        let handler = async move || Problem::new(501, "NOT_IMPLEMENTED", detail);
        let route = format!("{method} /v2/tenants/{{tenantId}}/roles/{{roleId}}");
        let route = routes.add_undocumented(&route, Full(SystemChange), handler, "Not implemented");
        route.audit(AuditKind::new(EntityType::Tenant, operation).with_member(EntityType::Role));
        route.metric_label("/v2/tenants/{id}/{members}/{member}");
    }
}

fn search(
    entity: &'static Entity,
    SearchBody(body): SearchBody,
    items: ApiResult<Vec<Value>>,
) -> ApiResult<Found> {
    Ok(memory::search(&Query::parse(entity, &body)?, items?).into())
}

/// A request body whose properties depend on the [`Kind`].
#[derive(serde::Deserialize, utoipa::ToSchema)]
#[schema(as = Value, value_type = Object)]
struct Properties(Map<String, Value>);

/// Documents a request body with these properties.
fn document_body<'a>(route: &mut Route, names: impl Iterator<Item = &'a str>) {
    let object = names.fold(ObjectBuilder::new(), |object, name| match name {
        "permissionTypes" => object.property(name, ArrayBuilder::new().items(plain(Type::String))),
        _ => object.property(name, plain(Type::String)),
    });
    route.description().request(JSON, object.into(), Required::True);
}

#[rustfmt::skip]
fn kind_routes(routes: &mut Routes, kind: &'static Kind) {
    let list = move |users: Users, body| async move {
        search(kind.entity, body, users.items(kind))
    };
    let create = move |users: Users, Body(Properties(given))| async move { users.create(kind, given).await.map(Created) };
    let get = move |users: Users, Path(id): Path<String>| async move { users.find(kind, &id).map(Json) };
    let replace = move |users: Users, Path(id): Path<String>, Body(Properties(given))| async move {
        users.replace(kind, id, given).await.map(Json)
    };
    let delete = move |users: Users, Path(id): Path<String>| async move { users.delete(kind, id).await.map(|()| Done) };

    let (name, audit) = (kind.name, |operation| AuditKind::new(kind.audited_as, operation));
    let (one, label) = (format!("/v2/{name}/{{{}}}", kind.id), format!("/v2/{name}/{{id}}"));
    let noun = singular(name);
    let properties = || kind.texts.iter().map(|text| text.name).chain((name == "users").then_some("password"));
    routes.add(&format!("POST /v2/{name}/search"), Full(SystemRead), list, &format!("Search {noun}s"))
        .returns_items(kind.entity);
    let route = routes.add(&format!("POST /v2/{name}"), Full(SystemChange), create, &format!("Create a {noun}"));
    document_body(route.audit(audit(Create)), properties().chain([kind.id]));
    routes.add(&format!("GET {one}"), Full(SystemRead), get, &format!("Get a {noun}")).metric_label(&label)
        .returns_item(kind.entity);
    let route = routes.add(&format!("PUT {one}"), Full(SystemChange), replace, &format!("Update a {noun}"));
    document_body(route.audit(audit(Update)).metric_label(&label), properties());
    routes.add(&format!("DELETE {one}"), Full(SystemChange), delete, &format!("Delete a {noun}"))
        .audit(audit(Delete)).metric_label(&label);
}

#[rustfmt::skip]
fn member_routes(routes: &mut Routes, members: &'static Members) {
    let Members { owners, name, id, .. } = members;
    let (owner, member) = (singular(owners.name), singular(name));
    let path = format!("/v2/{}/{{{}}}/{name}", owners.name, owners.id);
    let label = format!("/v2/{}/{{id}}/{{members}}", owners.name);
    let list = move |users: Users, Path(owner): Path<String>, body| async move {
        let directory = users.find(members.owners, &owner).and_then(|_| users.directory());
        search(members.entity(), body, directory.map(|directory| members.items(&directory, &owner)))
    };
    routes.add(&format!("POST {path}/search"), Full(SystemRead), list, &format!("Search the {member}s of a {owner}"))
        .metric_label(format!("{label}/search"));
    for (method, operation, preposition) in [("PUT", Assign, "to"), ("DELETE", Unassign, "from")] {
        let summary = format!("{operation:?} a {member} {preposition} a {owner}");
        let change = move |users: Users, Path(names): Path<(String, String)>| async move {
            users.assign(members, names, operation == Assign).await.map(|()| Done)
        };
        routes.add(&format!("{method} {path}/{{{id}}}"), Full(SystemChange), change, &summary)
            .audit(AuditKind::new(owners.audited_as, operation).with_member(members.audited_as()))
            .metric_label(format!("{label}/{{member}}"));
    }
}

#[rustfmt::skip]
fn authorization_routes(routes: &mut Routes) {
    let list = async |users: Users, body| search(&AUTHORIZATIONS, body, users.authorizations());
    let create = async |users: Users, Body(request)| users.authorize(request).await.map(Created);
    let get = async |users: Users, Path(key): Path<String>| users.authorization_json(&key).map(Json);
    let replace =
        async |users: Users, Path(key): Path<String>, Body(request)| users.reauthorize(&key, request).await.map(|()| Done);
    let delete = async |users: Users, Path(key): Path<String>| users.revoke(&key).await.map(|()| Done);

    let (one, label) = ("/v2/authorizations/{authorizationKey}", "/v2/authorizations/{id}");
    let audit = |operation| AuditKind::new(EntityType::Authorization, operation);
    let properties = || ["ownerId", "ownerType", "resourceId", "resourceType", "permissionTypes"].into_iter();
    routes.add("POST /v2/authentication/me/authorizations/search", Authenticated, own_authorizations,
        "Search the current user's authorizations");
    routes.add("POST /v2/authorizations/search", Full(SystemRead), list, "Search authorizations");
    let route = routes.add("POST /v2/authorizations", Full(SystemChange), create, "Grant permissions to a role");
    document_body(route.audit(audit(Create)), properties());
    routes.add(&format!("GET {one}"), Full(SystemRead), get, "Get an authorization").metric_label(label);
    let route = routes.add(&format!("PUT {one}"), Full(SystemChange), replace, "Replace an authorization");
    document_body(route.audit(audit(Update)).metric_label(label), properties());
    routes.add(&format!("DELETE {one}"), Full(SystemChange), delete, "Revoke an authorization")
        .audit(audit(Delete)).metric_label(label);
}

async fn own_authorizations(users: Users, SearchBody(body): SearchBody) -> ApiResult<Found> {
    let caller = users.principal.caller();
    let mut items = if caller.is_some() { users.authorizations()? } else { Vec::new() };
    items.retain(|item| {
        caller.is_some_and(|caller| caller.roles.iter().any(|role| item["ownerId"] == role.as_str()))
    });
    let mut page = json!(memory::search(&Query::parse(&AUTHORIZATIONS, &body)?, items));
    page["authorizationsEnabled"] = caller.is_some().into();
    Ok(Found::json(&page))
}
