//! Each RPC and each route, with each kind of insufficient credentials.

#[path = "../../../cluster/identity/tests/issuer.rs"]
#[allow(dead_code, reason = "tests of tokens need more of it")]
pub mod issuer;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use serde_json::{Value, json};
use tidemill_cluster::Topic;
use tidemill_core::time::Clock;
use tidemill_gateway::Security;
use tidemill_grpc::operations;
use tidemill_grpc::proto::DESCRIPTORS;
use tidemill_grpc::proto::gateway::*;
use tidemill_identity::access::{Entry, UserChange};
use tidemill_identity::{AccessFile, Identity, IdentitySettings, Requirement};
use tidemill_record::compose_key;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status};

use crate::common::{Setup, World};
use issuer::{Issuer, Signer};

/// The password `secret` as release 0.2 stored it.
const HASH_OF_SECRET: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$MjR4bkgx6u5aYL8doSRk8w$JQlzu5FJpYUDXefg0bTVXzuXqftPfUqtaBLQbFPKg8s";

/// A users file that is deleted after its test.
pub struct Users(pub PathBuf);

impl Users {
    pub fn new(name: &str, all: &[(&str, &str, &str)]) -> Self {
        Self::with_roles(name, "", all)
    }

    /// Users with roles of their own.
    pub fn with_roles(name: &str, roles: &str, all: &[(&str, &str, &str)]) -> Self {
        let path = std::env::temp_dir().join(format!("tidemill-guard-{}-{name}.toml", std::process::id()));
        std::fs::write(&path, roles).expect("a new file");
        let mut file = AccessFile::open(&path).expect("a users file");
        for (name, role, tenant) in all {
            let change = UserChange {
                password: None,
                roles: Some(vec![(*role).to_owned()]),
                tenants: Some(vec![(*tenant).to_owned()]),
            };
            file.add(name, &change).expect("a user");
            file.set(Entry::User(name), "password", Some(HASH_OF_SECRET)).expect("a password");
        }
        file.save().expect("a file");
        Self(path)
    }
}

impl Drop for Users {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

pub fn basic(name: &str, password: &str) -> Option<String> {
    Some(format!("Basic {}", STANDARD.encode(format!("{name}:{password}"))))
}

/// A gateway with authentication; partition 2 is the topic of tenant `acme`.
pub fn start(settings: IdentitySettings) -> World {
    start_with(Identity::start(settings, Clock::system()).expect("settings that fit"))
}

/// Like `start`, with a given `Identity`.
pub fn start_with(identity: Identity) -> World {
    let of_acme = Topic {
        name: "of-acme".to_owned(),
        first_partition: 2,
        partition_count: 1,
        replication_factor: 1,
        tenant: "acme".to_owned(),
        shards: vec![0],
        ..Topic::default()
    };
    let security = Security { identity: Some(Arc::new(identity)), tls: None };
    World::start(Setup { security, topics: vec![of_acme], ..Setup::default() })
}

async fn call(world: &World, path: &str, login: Option<&str>) -> Result<(), Status> {
    let channel = tonic::transport::Endpoint::new(format!("http://{}", world.gateway.address())).unwrap();
    let mut client = tonic::client::Grpc::new(channel.connect().await.unwrap());
    client.ready().await.expect("a connection");
    let mut request = Request::new(());
    if let Some(login) = login {
        request.metadata_mut().insert("authorization", login.parse().unwrap());
    }
    let codec = tonic_prost::ProstCodec::<(), ()>::default();
    client.unary(request, path.parse().unwrap(), codec).await.map(drop)
}

/// Status and body.
pub async fn get(world: &World, method: &str, path: &str, login: Option<&str>) -> (u16, String) {
    send(world, method, path, login, "").await
}

/// Like `get`, with a JSON body.
pub async fn send(world: &World, method: &str, path: &str, login: Option<&str>, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(world.gateway.http_address().unwrap()).await.unwrap();
    let login = login.map_or(String::new(), |login| format!("authorization: {login}\r\n"));
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{login}content-type: application/json\r\n\
         content-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

/// The routes in the permission table, each with its method and a path that matches.
async fn routes(world: &World, login: &str) -> Vec<(String, String, Value)> {
    let table: Value =
        serde_json::from_str(&get(world, "GET", "/operations", Some(login)).await.1).expect("the table");
    let routes = table["routes"].as_array().expect("routes").iter().map(|route| {
        let parts = route["path"]
            .as_str()
            .unwrap()
            .split('/')
            .map(|part| if part.starts_with('{') { "2251799813685250" } else { part });
        (route["method"].as_str().unwrap().to_owned(), parts.collect::<Vec<_>>().join("/"), route.clone())
    });
    let routes: Vec<_> = routes.collect();
    assert!(routes.len() > 150, "{table}");
    routes
}

fn has_changed(world: &World) -> bool {
    let state = world.shards[0].state();
    state.count("COMMAND") > 0 || !state.streams.is_empty()
}

#[test]
fn every_rpc_of_the_protocol_has_its_rule() {
    let files = prost_types::FileDescriptorSet::decode(DESCRIPTORS).expect("descriptors").file;
    let mut paths = BTreeSet::new();
    for file in &files {
        for service in &file.service {
            let names = service.method.iter().map(|method| method.name());
            paths.extend(names.map(|name| format!("/{}.{}/{name}", file.package(), service.name())));
        }
    }
    assert!(paths.len() > 20, "{paths:?}");
    let missing: Vec<_> =
        paths.iter().filter(|path| !operations().into_iter().any(|rpc| rpc.path == **path)).collect();
    assert!(missing.is_empty(), "rpcs.rs lacks {missing:?}");
}

/// Calls each RPC and each route with invalid credentials. `valid` is used to list the routes.
async fn refused(world: &World, valid: &str, case: &str, login: Option<&str>) {
    for rpc in operations().into_iter().filter(|rpc| rpc.requirement != Requirement::Public) {
        let status = call(world, &rpc.path, login).await.unwrap_err();
        assert_eq!(status.code(), Code::Unauthenticated, "{case}: {} {status}", rpc.path);
    }
    for (method, path, _) in
        routes(world, valid).await.iter().filter(|(_, _, route)| route["isPublic"] == false)
    {
        let (status, body) = get(world, method, path, login).await;
        assert_eq!(status, 401, "{case}: {method} {path}");
        assert!(body.len() < 300 && !body.contains("partition"), "{case}: {body}");
    }
    for path in ["/nothing", "/v2/nothing", "/test/echo"] {
        assert_eq!(get(world, "GET", path, login).await.0, 401, "{case}: {path}");
    }
    assert!(!has_changed(world), "{case}: {:?}", world.shards[0].state().seen);
}

#[tokio::test]
async fn invalid_passwords_are_refused() {
    let users = Users::new("passwords", &[("ann", "admin", "*"), ("eye", "reader", "<default>")]);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let valid = basic("eye", "secret").unwrap();
    refused(&world, &valid, "no login", None).await;
    refused(&world, &valid, "a wrong password", basic("ann", "guess").as_deref()).await;
    refused(&world, &valid, "an unknown user", basic("eve", "secret").as_deref()).await;
    refused(&world, &valid, "a token", Some("Bearer abc")).await;
    // Probes need no credentials and get no details.
    let (status, body) = get(&world, "GET", "/health", None).await;
    assert_eq!((status, body.as_str()), (200, r#"{"status":"UP","ready":false}"#));
    assert_eq!(get(&world, "GET", "/v2/status", None).await.0, 204);
    assert!(call(&world, "/grpc.health.v1.Health/Check", None).await.is_ok());
    // Guessing a name does not throttle other users.
    let reader = basic("eye", "secret");
    assert_eq!(get(&world, "GET", "/metrics", reader.as_deref()).await.0, 200);
    let (_, health) = get(&world, "GET", "/health", reader.as_deref()).await;
    assert!(health.contains("DEGRADED"), "{health}");
}

#[tokio::test]
async fn readers_cannot_make_changes() {
    let users = Users::new("reader", &[("eye", "reader", "*"), ("boss", "admin", "<default>")]);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let reader = basic("eye", "secret");
    for rule in operations().into_iter().filter(|rule| !rule.path.contains(".Health/")) {
        let code = call(&world, &rule.path, reader.as_deref())
            .await
            .map_or_else(|status| status.code(), |()| Code::Ok);
        let expected =
            if rule.requirement == Requirement::Authenticated { Code::Ok } else { Code::PermissionDenied };
        assert_eq!(code, expected, "{}", rule.path);
    }
    for (method, path, route) in routes(&world, reader.as_deref().unwrap()).await {
        let (status, body) = get(&world, &method, &path, reader.as_deref()).await;
        let may = route["permission"].as_str().is_none_or(|permission| permission.ends_with(":read"));
        assert_eq!(status != 403, may, "{method} {path}: {status} {body}");
        assert_ne!(status, 401, "{method} {path}");
    }
    assert!(!has_changed(&world), "{:?}", world.shards[0].state().seen);
    let admin = basic("boss", "secret");
    assert_eq!(get(&world, "GET", "/nothing", admin.as_deref()).await.0, 404);
    let status = call(&world, "/gateway_protocol.Gateway/Nothing", admin.as_deref()).await.unwrap_err();
    assert_eq!(status.code(), Code::Unimplemented);
}

#[tokio::test]
async fn foreign_tokens_are_refused() {
    let signer = Signer::new("one");
    let issuer = Issuer::start(vec![signer.public()]);
    let users = Users::new("tokens", &[("ann", "admin", "*")]);
    let provider = issuer.settings();
    let world = start(IdentitySettings::Oidc { provider, users: Some(users.0.clone()) });
    let token = |name: &str, value: Value| {
        let mut claims = issuer.claims();
        claims[name] = value;
        signer.token(&claims)
    };
    let valid = token("sub", json!("ann"));
    refused(&world, &valid, "no token", None).await;
    refused(&world, &valid, "an expired token", Some(&token("exp", json!(1_000)))).await;
    refused(&world, &valid, "another audience", Some(&token("aud", json!("other")))).await;
    refused(&world, &valid, "another issuer", Some(&token("iss", json!("http://127.0.0.1:1")))).await;
    refused(&world, &valid, "a password", basic("ann", "secret").as_deref()).await;
    assert_eq!(get(&world, "GET", "/metrics", Some(&token("sub", json!("ann")))).await.0, 200);
    // Known to the provider, but not to the broker.
    let stranger = token("sub", json!("eve"));
    assert_eq!(get(&world, "GET", "/metrics", Some(&stranger)).await.0, 403);
    let status = call(&world, "/gateway_protocol.Gateway/CreateProcessInstance", Some(&stranger)).await;
    assert_eq!(status.unwrap_err().code(), Code::PermissionDenied);
    assert!(!has_changed(&world));
}

#[tokio::test]
async fn tenants_are_isolated() {
    let users = Users::new("tenants", &[("ann", "operator", "<default>"), ("tess", "operator", "acme")]);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let client = world.client().await;
    let with = |name: &str, topic: Option<&str>| {
        let login: MetadataValue<_> = basic(name, "secret").unwrap().parse().unwrap();
        let topic: Option<MetadataValue<_>> = topic.map(|topic| topic.parse().unwrap());
        move |metadata: &mut tonic::metadata::MetadataMap| {
            metadata.insert("authorization", login.clone());
            topic.clone().map(|topic| metadata.insert("tidemill-topic", topic));
        }
    };
    let create = async |name: &str, topic: Option<&str>, tenant: &str| {
        let request = CreateProcessInstanceRequest {
            bpmn_process_id: "order".to_owned(),
            tenant_id: tenant.to_owned(),
            ..Default::default()
        };
        let mut request = Request::new(request);
        with(name, topic)(request.metadata_mut());
        let made = client.clone().create_process_instance(request).await;
        made.map(|made| made.into_inner().process_instance_key >> 51)
            .map_err(|status| (status.code(), status.message().to_owned()))
    };
    assert_eq!((create("ann", None, "").await, create("tess", None, "acme").await), (Ok(1), Ok(2)));
    assert_eq!(create("tess", Some("of-acme"), "").await, Ok(2));
    // The error does not reveal whether the tenant or topic exists.
    let denied = |tenant: &str| {
        Err((Code::PermissionDenied, format!("the caller is not assigned to the tenant '{tenant}'")))
    };
    assert_eq!(create("ann", None, "acme").await, denied("acme"));
    assert_eq!(create("ann", None, "nobody").await, denied("nobody"));
    assert_eq!(create("tess", None, "").await, denied("<default>"));
    let (foreign, none) = (create("ann", Some("of-acme"), "").await, create("ann", Some("none"), "").await);
    assert_eq!(foreign.as_ref().unwrap_err().0, Code::NotFound);
    assert_eq!(foreign.unwrap_err().1.replace("of-acme", "none"), none.unwrap_err().1);

    let cancel = async |name: &str, key: i64| {
        let request = CancelProcessInstanceRequest { process_instance_key: key, ..Default::default() };
        let mut request = Request::new(request);
        with(name, None)(request.metadata_mut());
        client
            .clone()
            .cancel_process_instance(request)
            .await
            .map_or_else(|status| status.code(), |_| Code::Ok)
    };
    let (of_default, of_acme) = (compose_key(1, 7), compose_key(2, 7));
    assert_eq!((cancel("ann", of_default).await, cancel("tess", of_acme).await), (Code::Ok, Code::Ok));
    assert_eq!(
        (cancel("ann", of_acme).await, cancel("tess", of_default).await),
        (Code::NotFound, Code::NotFound)
    );

    let activate_by = async |filter: TenantFilter, name: &str, tenants: &[&str]| {
        let request = ActivateJobsRequest {
            r#type: "ship".to_owned(),
            timeout: 1000,
            max_jobs_to_activate: 1,
            request_timeout: -1,
            tenant_ids: tenants.iter().map(|tenant| (*tenant).to_owned()).collect(),
            tenant_filter: filter.into(),
            ..Default::default()
        };
        let mut request = Request::new(request);
        with(name, None)(request.metadata_mut());
        let mut jobs =
            client.clone().activate_jobs(request).await.map_err(|status| status.code())?.into_inner();
        let message = jobs.message().await.map_err(|status| status.code())?;
        Ok::<_, Code>(message.map_or(Vec::new(), |message| message.jobs.iter().map(|job| job.key).collect()))
    };
    let activate =
        async |name: &str, tenants: &[&str]| activate_by(TenantFilter::Provided, name, tenants).await;
    world.shards[0].state().add_job("ship", of_acme);
    assert_eq!(activate_by(TenantFilter::Assigned, "ann", &["acme"]).await, Ok(vec![]));
    assert_eq!(activate_by(TenantFilter::Assigned, "tess", &[]).await, Ok(vec![of_acme]));
    world.shards[0].state().add_job("ship", of_acme);
    assert_eq!(activate("tess", &["acme"]).await, Ok(vec![of_acme]));
    assert_eq!(activate("ann", &[]).await, Ok(vec![]));
    let foreign: [(&str, &[&str]); 4] =
        [("ann", &["acme"]), ("tess", &[]), ("tess", &["<default>"]), ("ann", &["<default>", "acme"])];
    for (name, tenants) in foreign {
        assert_eq!(activate(name, tenants).await, Err(Code::PermissionDenied), "{name} {tenants:?}");
    }

    let see = async |name: &str, path: &str| get(&world, "GET", path, basic(name, "secret").as_deref()).await;
    for (name, own, foreign) in [("ann", "\"default\"", "of-acme"), ("tess", "of-acme", "\"default\"")] {
        let (_, topics) = see(name, "/topics").await;
        assert!(topics.contains(own) && !topics.contains(foreign), "{name}: {topics}");
    }
    for (name, partitions) in [("ann", "[1]"), ("tess", "[2]")] {
        let login = basic(name, "secret");
        let (_, searched) = get(&world, "POST", "/v2/process-instances/search", login.as_deref()).await;
        assert!(searched.contains(&format!(r#""partitions":{partitions}"#)), "{name}: {searched}");
        assert_eq!(see(name, "/records/tail").await.1, partitions, "{name} watches the partitions of others");
    }
    assert_eq!(see("ann", "/records?partition=1").await.0, 200);
    assert_eq!(see("tess", "/records?partition=1").await.0, 404);
    assert_eq!(see("ann", "/records?partition=2&topic=of-acme").await.0, 404);
    let instance = |key: i64| format!("/query/instance/{key}");
    assert_ne!(see("tess", &instance(of_default)).await.0, 200);
    assert_ne!(see("ann", &instance(of_acme)).await.0, 200);
}
