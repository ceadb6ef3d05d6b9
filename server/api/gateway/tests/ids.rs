//! Roles limited to some processes: commands, jobs and queries for other processes are refused, also by key.

use serde_json::{Value as Json, json};
use tidemill_grpc::proto::gateway::*;
use tidemill_identity::IdentitySettings;
use tidemill_record::compose_key;
use tidemill_record::value::{JobBatchValue, Value};
use tonic::{Code, Request};

use crate::common::{World, eventually};
use crate::guard::{Users, basic, get, send, start};

const ROLES: &str = r#"
[roles.orders]
permissions = ["process:start@order-*", "process:work@order-*", "process:change@order-*", "process:read@order-*"]
"#;

fn with_login<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    let login = basic("ann", "secret").unwrap();
    request.metadata_mut().insert("authorization", login.parse().unwrap());
    request
}

/// The fake partition maps keys ending in 1 to `order-new`, and those ending in 2 to `secret`.
const OF_ORDERS: i64 = (1 << 51) + 1;
const OF_OTHERS: i64 = (1 << 51) + 2;

fn begin(name: &str) -> (World, Users) {
    let users = Users::with_roles(name, ROLES, &[("ann", "orders", "<default>")]);
    (start(IdentitySettings::Basic { users: Some(users.0.clone()) }), users)
}

#[tokio::test]
async fn commands_are_for_the_processes_of_a_role() {
    let (world, _users) = begin("commands");
    let client = world.client().await;
    let create = async |id: &str, definition: i64| {
        let request = CreateProcessInstanceRequest {
            bpmn_process_id: id.to_owned(),
            process_definition_key: definition,
            ..Default::default()
        };
        let made = client.clone().create_process_instance(with_login(request)).await;
        made.map_or_else(|status| status.code(), |_| Code::Ok)
    };
    assert_eq!((create("order-new", 0).await, create("", OF_ORDERS).await), (Code::Ok, Code::Ok));
    for (id, definition) in [("secret", 0), ("order", 0), ("", OF_OTHERS), ("order-new", OF_OTHERS)] {
        assert_eq!(create(id, definition).await, Code::PermissionDenied, "{id} {definition}");
    }
    let cancel = async |key: i64| {
        let request = CancelProcessInstanceRequest { process_instance_key: key, ..Default::default() };
        let done = client.clone().cancel_process_instance(with_login(request)).await;
        done.map_or_else(|status| status.code(), |_| Code::Ok)
    };
    assert_eq!(cancel(OF_ORDERS).await, Code::Ok);
    assert_eq!(cancel(OF_OTHERS).await, Code::PermissionDenied);
    assert_eq!(cancel(compose_key(1, 3)).await, Code::NotFound);
    let state = world.shards[0].state();
    assert_eq!(
        (state.count("COMMAND"), state.count("COMMAND PROCESS_INSTANCE CANCEL")),
        (3, 1),
        "{:?}",
        state.seen
    );
}

#[tokio::test]
async fn jobs_are_requested_by_process() {
    let (world, _users) = begin("jobs");
    let request = ActivateJobsRequest {
        r#type: "ship".into(),
        timeout: 1000,
        max_jobs_to_activate: 1,
        request_timeout: -1,
        ..Default::default()
    };
    let mut jobs = world.client().await.activate_jobs(with_login(request)).await.unwrap().into_inner();
    assert!(jobs.message().await.unwrap().is_none());
    {
        let state = world.shards[0].state();
        let asked = JobBatchValue::take(&state.last_value).unwrap();
        assert_eq!(asked.process_ids.iter().collect::<Vec<_>>(), ["order-*"]);
    }
    let request = StreamActivatedJobsRequest { r#type: "ship".into(), timeout: 1000, ..Default::default() };
    let _stream = world.client().await.stream_activated_jobs(with_login(request)).await.unwrap();
    let is_open = || world.shards[0].state().seen.iter().any(|seen| seen == "OPEN ship  1000 order-*");
    eventually("the stream is open, for these processes", is_open).await;
}

#[tokio::test]
async fn queries_are_limited_to_the_processes_of_a_role() {
    let (world, _users) = begin("questions");
    let login = basic("ann", "secret");
    let create = async |id: &str| {
        let body = json!({ "processDefinitionId": id }).to_string();
        send(&world, "POST", "/v2/process-instances", login.as_deref(), &body).await.0
    };
    assert_eq!((create("order-new").await, create("secret").await), (200, 403));
    let (_, searched) = get(&world, "POST", "/v2/process-instances/search", login.as_deref()).await;
    assert!(searched.contains(r#""partitions":[1],"patterns":["order-*"]"#), "{searched}");
    // Responses that cannot be filtered are denied.
    for path in ["/records?partition=1", "/v2/resources/1", "/v2/audit-logs/1"] {
        assert_eq!(get(&world, "GET", path, login.as_deref()).await.0, 403, "{path}");
    }
}

#[tokio::test]
async fn the_users_file_is_listed_in_camundas_format() {
    let (world, _users) = begin("shown");
    let login = basic("ann", "secret");
    assert_eq!(get(&world, "GET", "/v2/users/ann", login.as_deref()).await.0, 403, "not to everybody");
    let users = Users::new("listed", &[("boss", "admin", "*"), ("tess", "reader", "acme")]);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let login = basic("boss", "secret");
    let ask = async |method: &str, path: &str, body: &str| {
        let (status, text) = send(&world, method, &format!("/v2/{path}"), login.as_deref(), body).await;
        (status, serde_json::from_str::<Json>(&text).unwrap_or_default())
    };
    let (status, found) = ask("POST", "users/search", r#"{"filter": {"username": {"$like": "t*"}}}"#).await;
    assert_eq!((status, &found["items"]), (200, &json!([{"username": "tess", "name": null, "email": null}])));
    let (_, tenants) = ask("POST", "tenants/search", "").await;
    assert_eq!(tenants["page"]["totalItems"], 2, "{tenants}");
    assert_eq!(ask("GET", "roles/reader", "").await.1["roleId"], "reader");
    assert_eq!(ask("GET", "roles/none", "").await.0, 404);
    let filter = r#"{"filter": {"ownerId": "reader", "resourceType": "DECISION_DEFINITION"}}"#;
    let (_, allowed) = ask("POST", "authorizations/search", filter).await;
    assert_eq!(allowed["items"][0]["resourceId"], "*", "{allowed}");
}
