//! The HTTP endpoint.

use crate::common::{Setup, World};
use tidemill_record::compose_key;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

async fn ask(world: &World, method: &str, target: &str, body: &str) -> (u16, String) {
    ask_with(world, "accept: */*", method, target, body).await
}

async fn ask_with(world: &World, header: &str, method: &str, target: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(world.gateway.http_address().unwrap()).await.unwrap();
    let length = body.len();
    let request = format!(
        "{method} {target} HTTP/1.1\r\nhost: x\r\n{header}\r\nconnection: close\r\n\
         content-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, body.to_owned())
}

#[tokio::test]
async fn each_route_answers() {
    let world = World::start(Setup { shards: vec![vec![1], vec![2]], ..Default::default() });
    let check = async |method: &str, target: &str, body: &str, status: u16, expected: &str| {
        assert_eq!(ask(&world, method, target, body).await, (status, expected.to_owned()), "{target}");
    };
    check("GET", "/health", "", 200, "{\"status\":\"DEGRADED\"}").await;
    check("GET", "/health/ready", "", 503, "{\"status\":\"DEGRADED\"}").await;
    check("GET", "/records?partition=1&from=7&wait_ms=5", "", 200, "{\"position\":7}\n{\"position\":8}\n")
        .await;
    let elsewhere = "topic 'default' has no partition 3; see `tidemill topic list`\n";
    check("GET", "/records?partition=3", "", 404, elsewhere).await;
    let nowhere = "Expected to find a topic named 'a', but no such topic exists\n";
    check("GET", "/records?partition=1&topic=a", "", 404, nowhere).await;
    let topics = r#"{"topics":[{"name":"default","partitions":[1,2],"replicationFactor":1,"tenant":"","placement":null}]}"#;
    check("GET", "/topics", "", 200, topics).await;
    check("POST", "/topics?partitions=2", "", 400, "'name' is missing\n").await;
    let copies = "the replication factor must be between 1 and the number of brokers (1), but was 3\n";
    check("POST", "/topics?name=a&replication_factor=3", "", 400, copies).await;
    check("GET", "/records?from=x", "", 400, "'from' must be a number, but was 'x'\n").await;
    let incidents = r#"[{"key":1,"keyText":"1","incident":{}},{"key":2,"keyText":"2","incident":{}}]"#;
    check("GET", "/query/incidents", "", 200, incidents).await;
    check("GET", "/query/digest?partition=2", "", 200, "[{\"digest\":2}]").await;
    let (known, unknown) = (compose_key(2, 1), compose_key(2, 2));
    check("GET", &format!("/query/instance/{known}"), "", 200, "[{\"instance\":2}]").await;
    let missing = format!("no process instance has the key {unknown}\n");
    check("GET", &format!("/query/instance/{unknown}"), "", 404, &missing).await;
    assert_eq!(ask(&world, "GET", "/query/instance/5", "").await.0, 503);
    check("POST", "/test/echo", "{}", 200, r#""POST {}""#).await;
    assert_eq!(ask(&world, "GET", "/nothing", "").await.0, 404);
    let broken = "The request failed with an internal error; see the broker's log for details\n";
    // On a helper thread, and on the gateway thread itself.
    check("GET", "/test/broken", "", 500, broken).await;
    check("GET", "/records?partition=2", "", 500, broken).await;
    check("POST", "/test/echo", "{}", 200, r#""POST {}""#).await;
    let (status, text) = ask(&world, "GET", "/metrics", "").await;
    assert!(text.contains("tidemill_gateway_http_failures_total{thread=\"0\"} 2\n"), "{text}");
    assert!(status == 200 && text.contains("tidemill_gateway_requests_total{thread=\"0\"}"), "{text}");
}

#[tokio::test]
async fn the_console_is_a_page_that_alone_may_change_something() {
    let world = World::start(Setup::default());
    let (status, page) = ask(&world, "GET", "/", "").await;
    assert!(status == 200 && page.starts_with("<!doctype html>"), "{status} {page}");
    let program = page.split('"').find(|part| part.ends_with(".js")).expect("the page has a program");
    assert_eq!(ask(&world, "GET", &format!("/{program}"), "").await.0, 200);
    assert_eq!(ask(&world, "GET", "/console/nothing.js", "").await.0, 404);
    let post = async |header: &str, target: &str| ask_with(&world, header, "POST", target, "{}").await;
    assert_eq!(post("origin: http://x", "/test/echo").await.0, 200);
    assert_eq!(post("origin: http://other", "/test/echo").await.0, 403);
    let (status, problem) = post("sec-fetch-site: cross-site", "/v2/process-instances").await;
    assert!(status == 403 && problem.contains("Cross-site"), "{status} {problem}");
    assert_eq!(ask_with(&world, "origin: http://other", "GET", "/health", "").await.0, 200);
}

#[tokio::test]
async fn only_public_routes_have_the_small_body_limit() {
    let world = World::start(Setup::default());
    let body = " ".repeat((64 << 10) + 1);
    let (status, problem) = ask(&world, "GET", "/console/session", &body).await;
    assert!(status == 413 && problem.contains("larger than 65536 bytes"), "{status} {problem}");
    assert_eq!(ask(&world, "POST", "/test/echo", &body).await.0, 200);
}
