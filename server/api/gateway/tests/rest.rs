//! Camunda's REST API, as clients use it: bodies, keys as text, problems that name the field.

use crate::common::{Setup, World};
use serde_json::{Value, json};
use tidemill_grpc::proto::gateway::TopologyRequest;
use tidemill_record::compose_key;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

async fn ask(world: &World, method: &str, path: &str, media_type: &str, body: &str) -> (u16, Value) {
    let mut stream = TcpStream::connect(world.gateway.rest_address().unwrap()).await.unwrap();
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: {media_type}\r\n\
         content-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let status: u16 = head.split(' ').nth(1).unwrap().parse().unwrap();
    let is_problem = head.contains("content-type: application/problem+json");
    assert_eq!(is_problem, status >= 400, "{head}");
    (status, serde_json::from_str(body).unwrap_or(Value::Null))
}

async fn json_ask(world: &World, method: &str, path: &str, body: Value) -> (u16, Value) {
    ask(world, method, path, "application/json", &body.to_string()).await
}

#[tokio::test]
async fn workers_get_jobs_and_complete_them() {
    let world = World::start(Setup { shards: vec![vec![1], vec![5]], ..Default::default() });
    let key = compose_key(1, 7);
    world.shards[0].state().add_job("ship", key);
    let wanted = json!({"type": "ship", "timeout": 1000, "maxJobsToActivate": 5, "worker": "w"});
    let (status, answer) = json_ask(&world, "POST", "/v2/jobs/activation", wanted).await;
    assert_eq!((status, &answer["jobs"][0]["jobKey"]), (200, &json!(key.to_string())));
    assert_eq!((&answer["jobs"][0]["retries"], &answer["jobs"][0]["variables"]), (&json!(3), &json!({})));
    let completion = format!("/v2/jobs/{key}/completion");
    let (status, _) = json_ask(&world, "POST", &completion, json!({"variables": {"done": true}})).await;
    assert_eq!(status, 204);
    assert_eq!(ask(&world, "POST", &completion, "application/json", "").await.0, 204, "a body is optional");
    assert_eq!(world.shards[0].state().count("COMMAND JOB COMPLETE"), 2);
}

#[tokio::test]
async fn instances_start_and_return_results() {
    let world = World::start(Setup::default());
    let request = json!({"processDefinitionId": "order", "variables": {"total": 12}});
    let (status, made) = json_ask(&world, "POST", "/v2/process-instances", request).await;
    assert_eq!(
        (status, &made["processDefinitionId"], &made["variables"]),
        (200, &json!("order"), &json!({}))
    );
    assert!(made["processInstanceKey"].is_string(), "{made}");
    let request =
        json!({"processDefinitionId": "order", "variables": {"total": 12}, "awaitCompletion": true});
    let (status, ended) = json_ask(&world, "POST", "/v2/process-instances", request).await;
    assert_eq!((status, &ended["variables"]), (200, &json!({"total": 12})));
}

#[tokio::test]
async fn files_are_deployed_as_parts_of_a_form() {
    let world = World::start(Setup::default());
    let form = "--b\r\ncontent-disposition: form-data; name=\"resources\"; filename=\"order.bpmn\"\r\n\r\n<x/>\r\n\
        --b\r\ncontent-disposition: form-data; name=\"tenantId\"\r\n\r\n<default>\r\n--b--\r\n";
    let (status, made) =
        ask(&world, "POST", "/v2/deployments", "multipart/form-data; boundary=b", form).await;
    let process = &made["deployments"][0]["processDefinition"];
    assert_eq!((status, &process["resourceName"]), (200, &json!("order.bpmn")), "{made}");
    let (status, problem) = ask(&world, "POST", "/v2/deployments", "application/json", "{}").await;
    assert_eq!((status, &problem["title"]), (415, &json!("Unsupported Media Type")));
}

#[tokio::test]
async fn errors_are_problems_that_name_the_cause() {
    let world = World::start(Setup::default());
    let check = async |method: &str, path: &str, body: &str, status: u16, said: &str| {
        let (code, problem) = ask(&world, method, path, "application/json", body).await;
        let detail = problem["detail"].as_str().unwrap_or_default();
        assert!(code == status && detail.contains(said), "{method} {path} {body}: {code} {problem}");
        assert_eq!((&problem["instance"], &problem["status"]), (&json!(path), &json!(status)));
    };
    let activation = "/v2/jobs/activation";
    check(
        "POST",
        activation,
        "{}",
        400,
        "No type provided. No timeout provided. No maxJobsToActivate provided.",
    )
    .await;
    let body = r#"{"type": "a", "timeout": 0, "maxJobsToActivate": 1}"#;
    check("POST", activation, body, 400, "The value for timeout is '0' but must be greater than 0").await;
    check("POST", activation, r#"{"type": "a", "timeout": "9"}"#, 400, "Request property [timeout]").await;
    check("POST", activation, r#"{"kind": "a"}"#, 400, "Request property [kind]").await;
    check("POST", activation, "{", 400, "Failed to read request").await;
    check("POST", activation, "", 400, "Required request body is missing").await;
    check("POST", "/v2/process-instances", "{}", 400, "At least one of [processDefinitionId").await;
    check(
        "POST",
        "/v2/process-instances",
        r#"{"processDefinitionId": "a", "variables": [1]}"#,
        400,
        "[variables]",
    )
    .await;
    let body = r#"{"moveInstructions": [{"sourceElementInstruction": {}, "targetElementId": "b"}]}"#;
    let modification = "/v2/process-instances/7/modification";
    check("POST", modification, body, 400, "At least one of [sourceElementId, sourceElementInstanceKey]")
        .await;
    check("POST", "/v2/jobs/abc/completion", "", 400, "The provided jobKey 'abc' is not a valid key").await;
    let missing = compose_key(1, 404);
    check("POST", &format!("/v2/incidents/{missing}/resolution"), "", 404, "rejected with code 'NOT_FOUND'")
        .await;
    check("GET", "/v2/jobs/activation", "", 405, "Method 'GET'").await;
    check("POST", "/v2/conditionals/evaluation", "{}", 400, "No variables provided").await;
    check("GET", "/v2/nothing", "", 404, "No endpoint GET /v2/nothing").await;
    check("GET", "/v2/resources/7", "", 404, "Resource with key '7' not found").await;
    check("PUT", "/v2/clock", r#"{"timestamp": 1}"#, 403, "--controlled-clock").await;
}

#[tokio::test]
async fn probes_of_zeebe_find_their_routes() {
    let world = World::start(Setup::default());
    let get = async |path: &'static str| ask(&world, "GET", path, "application/json", "").await;
    assert_eq!(get("/v2/topology").await.1["brokers"][0]["partitions"][0]["role"], json!("leader"));
    assert_eq!(get("/v2/status").await.0, 204);
    assert_eq!(get("/actuator/health").await, (200, json!({"status": "UP"})));
    assert_eq!(get("/actuator/partitions").await.1["1"]["role"], json!("LEADER"));
    assert_eq!(get("/actuator/jobstreams/remote").await, (200, json!([])));
    assert_eq!(get("/v2/openapi.json").await.1["info"]["title"], json!("Tidemill"));
}

#[tokio::test]
async fn scrapers_reach_only_metrics_and_health() {
    let world = World::start(Setup::default());
    let get = async |path: &str| {
        let mut stream = TcpStream::connect(world.gateway.metrics_address().unwrap()).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    };
    assert!(get("/metrics").await.contains("tidemill_gateway_requests_total"));
    assert!(get("/health").await.starts_with("HTTP/1.1 200"));
    assert!(get("/health/ready").await.starts_with("HTTP/1.1 503"));
    for path in ["/topics", "/v2/topology", "/records", "/test/echo"] {
        assert!(get(path).await.starts_with("HTTP/1.1 404"), "{path}");
    }
}

#[tokio::test]
async fn searches_reach_the_history() {
    let world = World::start(Setup::default());
    let (status, answer) =
        json_ask(&world, "POST", "/v2/process-instances/search", json!({"filter": {}})).await;
    assert_eq!((status, &answer["partitions"]), (200, &json!([1])));
    // This path also has mutating routes.
    let (status, answer) = ask(&world, "GET", "/v2/user-tasks/7", "", "").await;
    assert_eq!((status, &answer["key"]), (200, &json!(7)));
    let (status, problem) = ask(&world, "GET", "/v2/incidents/5", "", "").await;
    assert_eq!(
        (status, &problem["title"], &problem["detail"]),
        (404, &json!("NOT_FOUND"), &json!("no incident"))
    );
    assert_eq!(ask(&world, "GET", "/v2/user-tasks/7/form", "", "").await.0, 204);
    assert_eq!(ask(&world, "DELETE", "/v2/incidents/5", "", "").await.0, 405);
    let (_, document) = ask(&world, "GET", "/v2/openapi.json", "", "").await;
    assert!(document["paths"]["/v2/process-instances/search"]["post"]["summary"].is_string());
}

#[tokio::test]
async fn expressions_are_evaluated_with_their_variables() {
    let world = World::start(Setup::default());
    let evaluate = async |body: Value| json_ask(&world, "POST", "/v2/expression/evaluation", body).await;
    let (status, answer) =
        evaluate(json!({"expression": "=order.total * 2", "variables": {"order": {"total": 6.5}}})).await;
    assert_eq!(
        (status, answer["result"].as_f64(), &answer["warnings"]),
        (200, Some(13.0), &json!([])),
        "{answer}"
    );
    assert_eq!(evaluate(json!({"expression": "a text"})).await.1["result"], json!("a text"));
    let (_, odd) = evaluate(json!({"expression": "=missing"})).await;
    assert_eq!(odd["result"], Value::Null);
    assert!(odd["warnings"][0]["message"].as_str().unwrap().contains("missing"), "{odd}");
    let (status, problem) = evaluate(json!({"expression": "=1 +"})).await;
    assert_eq!((status, &problem["title"]), (400, &json!("INVALID_ARGUMENT")));
    assert!(problem["detail"].as_str().unwrap().contains("'=1 +'"), "{problem}");
}

#[tokio::test]
async fn idle_connections_are_evicted_for_new_clients() {
    let world = World::start(Setup { http_connection_count_max: 16, ..Default::default() });
    let mut idle = Vec::new();
    for _ in 0..100 {
        idle.push(TcpStream::connect(world.gateway.rest_address().unwrap()).await.unwrap());
        let (status, _) = ask(&world, "GET", "/v2/status", "", "").await;
        assert_eq!(status, 204, "behind {} idle connections", idle.len());
    }
}

#[tokio::test]
async fn concurrent_uploads_do_not_starve_other_requests() {
    let world = World::start(Setup { client_count_max: 14, ..Default::default() });
    let upload =
        b"POST /v2/deployments HTTP/1.1\r\nhost: x\r\ncontent-type: multipart/form-data; boundary=b\r\n\
                   content-length: 100\r\nexpect: 100-continue\r\n\r\n";
    let (mut crowd, mut refused_count) = (Vec::new(), 0);
    for _ in 0..40 {
        let mut client = TcpStream::connect(world.gateway.rest_address().unwrap()).await.unwrap();
        // One that was closed at once cannot send.
        let _ = client.write_all(upload).await;
        // Until its request is read, it counts as idle and could be evicted.
        let mut status = [0; 12];
        match client.read_exact(&mut status).await {
            Ok(_) => assert_eq!(&status, b"HTTP/1.1 100"),
            Err(_) => refused_count += 1,
        }
        crowd.push(client);
    }
    assert_eq!(refused_count, 40 - 12, "a seventh of the room is not for them");
    assert!(world.client().await.topology(TopologyRequest {}).await.is_ok());
    let mut probe = TcpStream::connect(world.gateway.metrics_address().unwrap()).await.unwrap();
    probe.write_all(b"GET /health HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    probe.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
}

#[tokio::test]
async fn requests_are_counted_by_route_and_status() {
    let world = World::start(Setup::default());
    for key in ["6", "7", "8"] {
        ask(&world, "GET", &format!("/v2/user-tasks/{key}"), "", "").await;
    }
    ask(&world, "GET", "/v2/incidents/5", "", "").await;
    ask(&world, "GET", "/v2/nobodys", "", "").await;
    let mut text = String::new();
    world.registry.render(&mut text);
    let check = |line: &str| assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
    let found = r#"{method="GET",route="/v2/user-tasks/{key}",status="200"} 3"#;
    check(&format!("tidemill_http_requests_total{found}"));
    check(r#"tidemill_http_requests_total{method="GET",route="/v2/incidents/{key}",status="404"} 1"#);
    check(r#"tidemill_http_requests_total{method="",route="other",status="404"} 1"#);
    check(r#"tidemill_http_request_seconds_count{method="GET",route="/v2/user-tasks/{key}"} 3"#);
}

#[tokio::test]
async fn client_labels_of_an_instance_are_returned() {
    let world = World::start(Setup::default());
    let request = json!({"processDefinitionId": "order", "tags": ["vip"], "businessId": "A-17"});
    let (status, made) = json_ask(&world, "POST", "/v2/process-instances", request).await;
    assert_eq!(
        (status, &made["tags"], &made["businessId"]),
        (200, &json!(["vip"]), &json!("A-17")),
        "{made}"
    );
    let request = json!({"processDefinitionId": "order", "tags": ["1"]});
    let (status, problem) = json_ask(&world, "POST", "/v2/process-instances", request).await;
    assert!(status == 400 && problem["detail"].as_str().unwrap().contains("tag '1'"), "{problem}");
}

#[tokio::test]
async fn an_oversized_body_is_reported_while_the_client_still_sends() {
    let world = World::start(Setup::default());
    let large = "x".repeat(6 << 20);
    let (status, problem) = ask(&world, "POST", "/v2/messages/publication", "application/json", &large).await;
    assert_eq!((status, &problem["title"]), (413, &json!("Payload Too Large")));
}

#[tokio::test]
async fn a_deployment_may_have_four_mebibytes() {
    let world = World::start(Setup::default());
    for (bytes, expected) in [(4_000_000, 200), (4_200_000, 413)] {
        let form = format!(
            "--b\r\ncontent-disposition: form-data; name=\"resources\"; filename=\"p.bpmn\"\r\n\r\n{}\r\n--b--\r\n",
            "x".repeat(bytes)
        );
        let (status, body) =
            ask(&world, "POST", "/v2/deployments", "multipart/form-data; boundary=b", &form).await;
        assert_eq!(status, expected, "{body}");
    }
}
