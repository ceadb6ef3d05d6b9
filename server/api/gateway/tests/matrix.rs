//! Runs each valid gRPC and REST command with each kind of caller. It reaches its partition only for authorized callers.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use serde_json::{Value, json};
use tidemill_grpc::proto::gateway::modify_process_instance_request::TerminateInstruction;
use tidemill_grpc::proto::gateway::*;
use tidemill_identity::{IdentitySettings, Permission, Requirement};
use tidemill_record::compose_key;
use tonic::{Code, Request};

use crate::common::World;
use crate::guard::{Users, basic, send, start};

async fn call<M: Message + Default + 'static>(world: &World, name: &str, login: &str, message: M) -> Code {
    let channel = tonic::transport::Endpoint::new(format!("http://{}", world.gateway.address())).unwrap();
    let mut client = tonic::client::Grpc::new(channel.connect().await.unwrap());
    client.ready().await.expect("a connection");
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", login.parse().unwrap());
    let path = format!("/gateway_protocol.Gateway/{name}").parse().unwrap();
    let codec = tonic_prost::ProstCodec::<M, ()>::default();
    client.unary(request, path, codec).await.map_or_else(|status| status.code(), |_| Code::Ok)
}

macro_rules! rpcs {
    ($world:ident, $login:ident: $($name:literal $message:expr;)+) => {
        BTreeMap::from([$(($name, call($world, $name, $login, $message).await)),+])
    };
}

/// Calls the mutating RPCs with a key of the partition.
async fn all_rpcs(world: &World, login: &str, key: i64) -> BTreeMap<&'static str, Code> {
    let (process, variables) = (|| "order".to_owned(), || "{}".to_owned());
    let creation = || CreateProcessInstanceRequest { bpmn_process_id: process(), ..Default::default() };
    let plan = migrate_process_instance_request::MigrationPlan {
        target_process_definition_key: key,
        ..Default::default()
    };
    let terminate = TerminateInstruction { element_instance_key: key, ..Default::default() };
    let file = Resource { name: "order.bpmn".into(), content: b"<x/>".to_vec() };
    let old_file = ProcessRequestObject { name: "order.bpmn".into(), definition: b"<x/>".to_vec() };
    rpcs! { world, login:
        "AssignProcessInstanceBusinessId"
            AssignProcessInstanceBusinessIdRequest { process_instance_key: key, business_id: process() };
        "BroadcastSignal" BroadcastSignalRequest { signal_name: process(), ..Default::default() };
        "CancelProcessInstance" CancelProcessInstanceRequest { process_instance_key: key, ..Default::default() };
        "CompleteJob" CompleteJobRequest { job_key: key, variables: variables(), ..Default::default() };
        "CreateProcessInstance" creation();
        "CreateProcessInstanceWithResult"
            CreateProcessInstanceWithResultRequest { request: Some(creation()), ..Default::default() };
        "DeleteResource" DeleteResourceRequest { resource_key: key, ..Default::default() };
        "DeployProcess" DeployProcessRequest { processes: vec![old_file] };
        "DeployResource" DeployResourceRequest { resources: vec![file], ..Default::default() };
        "EvaluateConditional" EvaluateConditionalRequest { process_definition_key: Some(key), ..Default::default() };
        "EvaluateDecision" EvaluateDecisionRequest { decision_id: process(), ..Default::default() };
        "FailJob" FailJobRequest { job_key: key, ..Default::default() };
        "MigrateProcessInstance" MigrateProcessInstanceRequest {
            process_instance_key: key, migration_plan: Some(plan), ..Default::default()
        };
        "ModifyProcessInstance" ModifyProcessInstanceRequest {
            process_instance_key: key, terminate_instructions: vec![terminate], ..Default::default()
        };
        "PublishMessage" PublishMessageRequest { name: process(), ..Default::default() };
        "ResolveIncident" ResolveIncidentRequest { incident_key: key, ..Default::default() };
        "SetVariables" SetVariablesRequest {
            element_instance_key: key, variables: variables(), ..Default::default()
        };
        "ThrowError" ThrowErrorRequest { job_key: key, error_code: process(), ..Default::default() };
        "UpdateJobPriority" UpdateJobPriorityRequest { job_key: key, priority: Some(1), ..Default::default() };
        "UpdateJobRetries" UpdateJobRetriesRequest { job_key: key, retries: 1, ..Default::default() };
        "UpdateJobTimeout" UpdateJobTimeoutRequest { job_key: key, timeout: 1, ..Default::default() };
    }
}

/// Calls the mutating HTTP routes.
async fn all_routes(world: &World, login: &str, key: i64) -> BTreeMap<String, u16> {
    let activate = json!([{"elementId": "a"}]);
    let mapping = json!([{"sourceElementId": "a", "targetElementId": "a"}]);
    let requests: Vec<(&str, String, Value)> = vec![
        ("POST", "process-instances".into(), json!({"processDefinitionId": "order"})),
        ("POST", format!("process-instances/{key}/cancellation"), json!({})),
        (
            "POST",
            format!("process-instances/{key}/modification"),
            json!({ "activateInstructions": activate }),
        ),
        (
            "POST",
            format!("process-instances/{key}/migration"),
            json!({"targetProcessDefinitionKey": key.to_string(), "mappingInstructions": mapping}),
        ),
        ("PUT", format!("element-instances/{key}/variables"), json!({"variables": {"a": 1}})),
        ("POST", format!("jobs/{key}/completion"), json!({})),
        ("POST", format!("jobs/{key}/failure"), json!({})),
        ("POST", format!("jobs/{key}/error"), json!({"errorCode": "a"})),
        ("PATCH", format!("jobs/{key}"), json!({"changeset": {"retries": 1}})),
        ("POST", format!("incidents/{key}/resolution"), json!({})),
        ("POST", format!("user-tasks/{key}/completion"), json!({})),
        ("POST", format!("user-tasks/{key}/assignment"), json!({"assignee": "ann"})),
        ("DELETE", format!("user-tasks/{key}/assignee"), json!({})),
        ("PATCH", format!("user-tasks/{key}"), json!({"changeset": {"priority": 1}})),
        ("POST", "messages/publication".into(), json!({"name": "order", "correlationKey": "a"})),
        ("POST", "messages/correlation".into(), json!({"name": "order", "correlationKey": "a"})),
        ("POST", "signals/broadcast".into(), json!({"signalName": "a"})),
        ("POST", "conditionals/evaluation".into(), json!({"processDefinitionKey": key, "variables": {}})),
        ("POST", "decision-definitions/evaluation".into(), json!({"decisionDefinitionId": "order"})),
        ("POST", format!("resources/{key}/deletion"), json!({})),
    ];
    let mut answers = BTreeMap::new();
    for (method, path, body) in requests {
        let (status, _) = send(world, method, &format!("/v2/{path}"), Some(login), &body.to_string()).await;
        answers.insert(format!("{method} {path}"), status);
    }
    answers
}

/// The number of commands received since the last call.
fn taken(world: &World) -> usize {
    let mut state = world.shards[0].state();
    std::mem::take(&mut state.seen)
        .iter()
        .filter(|seen| seen.starts_with("COMMAND") && seen.ends_with(" 1"))
        .count()
}

#[tokio::test]
async fn only_authorized_commands_reach_a_partition() {
    let users = [
        ("ann", "admin", "<default>"),
        ("tess", "operator", "acme"),
        ("eye", "reader", "<default>"),
        ("bot", "worker", "<default>"),
    ];
    let users = Users::new("matrix", &users);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let login = |name: &str| basic(name, "secret").unwrap();
    let key = compose_key(1, 7);

    let rpcs = all_rpcs(&world, &login("ann"), key).await;
    let reads = ["Topology", "ActivateJobs", "StreamActivatedJobs"];
    let operations = tidemill_grpc::operations();
    let names = operations
        .iter()
        .filter(|rule| rule.requirement != Requirement::Public)
        .filter_map(|rule| rule.path.split('/').nth(2));
    let names: BTreeSet<&str> = names.filter(|name| !reads.contains(name)).collect();
    assert_eq!(rpcs.keys().copied().collect::<BTreeSet<_>>(), names, "an RPC without a request here");
    assert!(rpcs.values().all(|code| *code == Code::Ok), "{rpcs:?}");
    assert_eq!(taken(&world), rpcs.len(), "each does something");
    let routes = all_routes(&world, &login("ann"), key).await;
    assert!(routes.values().all(|status| *status < 300), "{routes:?}");
    assert_eq!(taken(&world), routes.len(), "each does something");

    // Another tenant gets a not-found or foreign-tenant error.
    let foreign = all_rpcs(&world, &login("tess"), key).await;
    assert!(
        foreign.values().all(|code| [Code::NotFound, Code::PermissionDenied].contains(code)),
        "{foreign:?}"
    );
    let foreign = all_routes(&world, &login("tess"), key).await;
    assert!(foreign.values().all(|status| [403, 404].contains(status)), "{foreign:?}");
    let reader = all_rpcs(&world, &login("eye"), key).await;
    assert!(reader.values().all(|code| *code == Code::PermissionDenied), "{reader:?}");
    let reader = all_routes(&world, &login("eye"), key).await;
    assert!(reader.values().all(|status| *status == 403), "{reader:?}");
    for wrong in [basic("ann", "guess").unwrap(), "Bearer abc".to_owned()] {
        let refused = all_rpcs(&world, &wrong, key).await;
        assert!(refused.values().all(|code| *code == Code::Unauthenticated), "{refused:?}");
        let refused = all_routes(&world, &wrong, key).await;
        assert!(refused.values().all(|status| *status == 401), "{refused:?}");
    }
    assert_eq!(taken(&world), 0, "nothing of all that got through");

    // A worker may only process jobs.
    let worker = all_rpcs(&world, &login("bot"), key).await;
    let done = worker.values().filter(|code| **code == Code::Ok).count();
    assert_eq!((worker["CompleteJob"], worker["CancelProcessInstance"]), (Code::Ok, Code::PermissionDenied));
    assert_eq!(taken(&world), done);
}

/// A role with all permissions that can be limited, for some processes and decisions.
fn limited_role(name: &str, ids: &str) -> String {
    let permissions = Permission::ALL.iter().filter(|permission| permission.is_by_id());
    let permissions: Vec<String> = permissions.map(|permission| format!("{permission}@{ids}")).collect();
    format!("[roles.{name}]\npermissions = {permissions:?}\n")
}

#[tokio::test]
async fn only_commands_for_allowed_processes_reach_a_partition() {
    let roles = limited_role("orders", "order*") + &limited_role("bills", "bill*");
    let users = [("ann", "orders", "<default>"), ("bob", "bills", "<default>")];
    let users = Users::with_roles("limited", &roles, &users);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let login = |name: &str| basic(name, "secret").unwrap();
    // The partition maps this key to the process `order-new`.
    let key = compose_key(1, 1);

    let (rpcs, routes) =
        (all_rpcs(&world, &login("bob"), key).await, all_routes(&world, &login("bob"), key).await);
    assert!(rpcs.values().all(|code| *code == Code::PermissionDenied), "{rpcs:?}");
    assert!(routes.values().all(|status| *status == 403), "{routes:?}");
    assert_eq!(taken(&world), 0, "nothing of all that got through");

    let rpcs = all_rpcs(&world, &login("ann"), key).await;
    let refused: Vec<&str> =
        rpcs.iter().filter(|(_, code)| **code != Code::Ok).map(|(name, _)| *name).collect();
    assert_eq!(refused, ["DeleteResource", "DeployProcess", "DeployResource"], "{rpcs:?}");
    let routes = all_routes(&world, &login("ann"), key).await;
    let refused: Vec<&String> =
        routes.iter().filter(|(_, status)| **status >= 300).map(|(name, _)| name).collect();
    assert_eq!(refused, [&format!("POST resources/{key}/deletion")], "{routes:?}");
    assert_eq!(taken(&world), rpcs.len() - 3 + routes.len() - 1);
}
