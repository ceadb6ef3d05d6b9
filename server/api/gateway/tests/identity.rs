//! Users, groups, roles, tenants and rules over REST: changes apply immediately, and invalid ones are reported.

use serde_json::{Value as Json, json};
use tidemill_identity::{AccessFile, IdentitySettings};

use crate::common::World;
use crate::guard::issuer::{Issuer, Signer};
use crate::guard::{Users, basic, send, start};

/// Sends an administrator's request: `METHOD path`, and the body.
async fn ask(world: &World, login: &str, request: &str, body: Json) -> (u16, Json) {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (status, text) = send(world, method, &format!("/v2/{path}"), Some(login), &body).await;
    (status, serde_json::from_str(&text).unwrap_or_default())
}

fn begin(name: &str) -> (World, Users, String) {
    let users = Users::new(name, &[("boss", "admin", "*")]);
    (
        start(IdentitySettings::Basic { users: Some(users.0.clone()) }),
        users,
        basic("boss", "secret").expect("a login"),
    )
}

#[tokio::test]
async fn a_user_is_created_authorized_and_deleted() {
    let (world, users, boss) = begin("written");
    let boss = async |request: &str, body: Json| ask(&world, &boss, request, body).await;
    let ann = basic("ann", "a password").expect("a login");
    let ann = async |request: &str, body: Json| ask(&world, &ann, request, body).await.0;

    let new =
        json!({"username": "ann", "password": "a password", "name": "Ann Smith", "email": "ann@example.com"});
    let shown = json!({"username": "ann", "name": "Ann Smith", "email": "ann@example.com"});
    assert_eq!(boss("POST users", new.clone()).await, (201, shown));
    assert_eq!(boss("POST users", new).await.0, 409);
    let search = "POST process-instances/search";
    assert_eq!(ann(search, Json::Null).await, 403, "she has no role yet");

    let role = json!({"roleId": "clerk", "name": "Clerk", "description": null});
    assert_eq!(boss("POST roles", role.clone()).await, (201, role));
    let reads = json!({"ownerId": "clerk", "ownerType": "ROLE", "resourceType": "PROCESS_DEFINITION", "resourceId": "order-*",
        "permissionTypes": ["READ_PROCESS_DEFINITION", "READ_PROCESS_INSTANCE", "READ_USER_TASK"]});
    let (status, made) = boss("POST authorizations", reads.clone()).await;
    assert_eq!(status, 201, "{made}");
    assert_eq!(boss("POST authorizations", reads.clone()).await.0, 409);
    assert_eq!(boss("POST groups", json!({"groupId": "office", "name": "Office"})).await.0, 201);
    assert_eq!(boss("PUT roles/clerk/groups/office", Json::Null).await.0, 204);
    assert_eq!(ann(search, Json::Null).await, 403, "she is not in the group yet");
    assert_eq!(boss("PUT groups/office/users/ann", Json::Null).await.0, 204);
    assert_eq!(boss("PUT groups/office/users/ann", Json::Null).await.0, 409);
    assert_eq!(ann(search, Json::Null).await, 200);
    for (request, expected) in [
        ("POST groups/office/users/search", json!([{"username": "ann"}])),
        ("POST roles/clerk/groups/search", json!([{"groupId": "office"}])),
        (
            "POST groups/office/roles/search",
            json!([{"roleId": "clerk", "name": "Clerk", "description": null}]),
        ),
        ("POST roles/clerk/users/search", json!([])),
    ] {
        assert_eq!(boss(request, Json::Null).await.1["items"], expected, "{request}");
    }

    let key = made["authorizationKey"].as_str().expect("a key").to_owned();
    let (_, found) = boss(&format!("GET authorizations/{key}"), Json::Null).await;
    assert_eq!((&found["ownerId"], &found["resourceId"]), (&json!("clerk"), &json!("order-*")));
    let mut others = reads;
    others["resourceId"] = json!("*");
    assert_eq!(boss(&format!("PUT authorizations/{key}"), others).await.0, 204);
    assert_eq!(
        boss(&format!("DELETE authorizations/{key}"), Json::Null).await.0,
        404,
        "it has become another one"
    );
    let text = std::fs::read_to_string(&users.0).expect("the users file");
    assert!(text.contains("permissions = [\"process:read\"]") && !text.contains("a password"), "{text}");

    // A new password replaces the old one immediately.
    assert_eq!(boss("PUT users/ann", json!({"password": "another one", "name": "Ann"})).await.0, 200);
    assert_eq!(ann(search, Json::Null).await, 401);
    assert_eq!(boss("DELETE roles/clerk", Json::Null).await.0, 204);
    assert_eq!(boss("POST groups/office/roles/search", Json::Null).await.1["items"], json!([]));
    assert_eq!(boss("DELETE users/ann", Json::Null).await.0, 204);
    assert_eq!(boss("GET users/ann", Json::Null).await.0, 404);
}

#[tokio::test]
async fn tenant_assignments_are_additive() {
    let users = Users::new("tenants-written", &[("boss", "admin", "*")]);
    let mut file = AccessFile::open(&users.0).unwrap();
    file.add("ann", &Default::default()).unwrap();
    file.save().unwrap();
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let boss = basic("boss", "secret").expect("a login");
    let boss = async |request: &str, body: Json| ask(&world, &boss, request, body).await;
    // Without an assignment, the second tenant would take the default one away.
    assert_eq!(boss("PUT tenants/%3Cdefault%3E/users/ann", Json::Null).await.0, 204);
    assert_eq!(boss("PUT roles/reader/users/ann", Json::Null).await.0, 204);
    assert_eq!(boss("PUT tenants/unknown/users/ann", Json::Null).await.0, 404, "there is no such tenant");
    assert_eq!(boss("POST tenants", json!({"tenantId": "acme", "name": "Acme Ltd."})).await.0, 201);
    for _ in 0..2 {
        assert_eq!(boss("PUT tenants/acme/users/ann", Json::Null).await.0, 204);
    }
    for tenant in ["acme", "%3Cdefault%3E"] {
        let (_, found) = boss(&format!("POST tenants/{tenant}/users/search"), Json::Null).await;
        assert_eq!(found["items"], json!([{"username": "ann"}, {"username": "boss"}]), "{tenant}");
    }
    let (status, problem) = boss("DELETE tenants/acme/users/boss", Json::Null).await;
    assert!(status == 400 && problem["detail"].as_str().unwrap().contains("all tenants"), "{problem}");
    assert_eq!(boss("DELETE tenants/acme", Json::Null).await.0, 204);
    let (_, left) = boss("POST tenants/search", Json::Null).await;
    assert_eq!(left["page"]["totalItems"], 1, "{left}");
}

#[tokio::test]
async fn invalid_changes_name_their_field() {
    let (world, users, boss) = begin("refused");
    let before = std::fs::read(&users.0).expect("the users file");
    for (request, body, status, told) in [
        ("POST users", json!({"username": "ann"}), 400, "No password provided."),
        ("POST users", json!({"username": "a b", "password": "x"}), 400, "a user with a password must have"),
        ("POST users", json!({"username": "ann", "password": "x", "role": "admin"}), 400, "[role]"),
        ("POST users", json!({"username": "ann", "password": "x", "name": 7}), 400, "[name]"),
        ("POST users", json!({"username": "ann", "password": "x".repeat(1_025)}), 400, "1 and 1024 bytes"),
        ("PUT users/boss", json!({"password": "x".repeat(1_025)}), 400, "1 and 1024 bytes"),
        ("PUT users/eve", json!({}), 404, "'eve'"),
        ("POST roles", json!({"roleId": "admin", "name": "x"}), 409, "role 'admin' already exists"),
        ("PUT roles/admin", json!({"name": "x"}), 400, "built-in"),
        ("DELETE roles/admin", Json::Null, 400, "built-in"),
        ("POST groups", json!({"groupId": "a", "name": "x".repeat(2_000)}), 400, "1000 characters"),
        (
            "POST mapping-rules",
            json!({"mappingRuleId": "a", "name": "a"}),
            400,
            "No claimName provided. No claimValue",
        ),
        ("PUT roles/reader/users/eve", Json::Null, 404, "user 'eve' does not exist"),
        (
            "DELETE roles/reader/users/boss",
            Json::Null,
            404,
            "The user 'boss' is not assigned to the role 'reader'",
        ),
        ("PUT tenants/%3Cdefault%3E/roles/reader", Json::Null, 501, "Roles cannot be assigned to a tenant"),
        (
            "POST authorizations",
            json!({"ownerId": "boss", "ownerType": "USER", "resourceId": "*", "resourceType": "SYSTEM",
                   "permissionTypes": ["READ"]}),
            501,
            "ownerType: 'USER' is not supported",
        ),
    ] {
        let (found, problem) = ask(&world, &boss, request, body).await;
        let detail = problem["detail"].as_str().unwrap_or_default();
        assert!(found == status && detail.contains(told), "{request}: {found} {problem}");
    }
    assert_eq!(std::fs::read(&users.0).expect("the users file"), before, "nothing has changed");
}

#[tokio::test]
async fn provider_users_are_assigned_roles_by_name() {
    let signer = Signer::new("one");
    let issuer = Issuer::start(vec![signer.public()]);
    let users = Users::new("provided", &[("boss", "admin", "*")]);
    let world = start(IdentitySettings::Oidc { provider: issuer.settings(), users: Some(users.0.clone()) });
    let token = |name: &str, department: &str| {
        let mut claims = issuer.claims();
        (claims["sub"], claims["department"]) = (json!(name), json!(department));
        signer.token(&claims)
    };
    let boss = token("boss", "none");
    let boss = async |request: &str, body: Json| ask(&world, &boss, request, body).await;
    let new = json!({"username": "ann", "password": "x"});
    assert_eq!(boss("POST users", new).await.0, 409, "the provider has the users");
    let reads =
        async |login: String| ask(&world, &login, "POST process-instances/search", Json::Null).await.0;
    assert_eq!(reads(token("ann", "sales")).await, 403);
    assert_eq!(boss("PUT roles/reader/clients/ann", Json::Null).await.0, 204);
    assert_eq!(reads(token("ann", "sales")).await, 200);
    // Names of Auth0, of guests in Entra ID, of Kubernetes, and from directories.
    for name in ["auth0|5f7c", "bob_x.com#EXT#@t.example", "system:serviceaccount:a:b", "CN=Zoë Ng/\"x\""] {
        let encoded: String = name.bytes().map(|byte| format!("%{byte:02X}")).collect();
        assert_eq!(reads(token(name, "it")).await, 403, "{name}");
        assert_eq!(boss(&format!("PUT roles/reader/users/{encoded}"), Json::Null).await.0, 204, "{name}");
        assert_eq!(reads(token(name, "it")).await, 200, "{name}");
    }
    assert_eq!(boss("PUT roles/reader/users/a%0Ab", Json::Null).await.0, 400);
    assert_eq!(boss("POST groups", json!({"groupId": "/Domain Users", "name": "All"})).await.0, 201);

    let rule =
        json!({"mappingRuleId": "sales", "claimName": "department", "claimValue": "sales", "name": "Sales"});
    assert_eq!(boss("POST mapping-rules", rule.clone()).await, (201, rule));
    assert_eq!(boss("POST groups", json!({"groupId": "sellers", "name": "Sellers"})).await.0, 201);
    assert_eq!(boss("PUT groups/sellers/mapping-rules/sales", Json::Null).await.0, 204);
    assert_eq!(reads(token("eve", "sales")).await, 403);
    assert_eq!(boss("PUT roles/reader/groups/sellers", Json::Null).await.0, 204);
    assert_eq!((reads(token("eve", "sales")).await, reads(token("eve", "it")).await), (200, 403));
}
