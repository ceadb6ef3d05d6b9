//! Who changed what: kept over a restart, found by every field, merged over brokers, thinned out never by accident.

use std::path::PathBuf;

use crate::streams::json_of;
use serde_json::{Value, json};
use std::sync::Arc;
use tidemill_cluster::{ClusterView, Distribution, PartitionMap};
use tidemill_core::ids::BrokerId;
use tidemill_core::time::Clock;
use tidemill_history::audit::{AuditLog, AuditReplication, AuditSearch};
use tidemill_identity::audit::{
    ActorType, AuditWriter, Category, EntityType, Entry, Location, OperationType, Outcome,
};
use tidemill_search::scatter::PeerClient;
use tidemill_search::{Coverage, Part, Request, Response, Scope, Search, SearchError, Searcher};

/// A folder that is gone with its test.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("tidemill-audit-{}-{name}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).expect("a folder");
        Self(path)
    }

    fn log(&self, broker: u32) -> Arc<AuditLog> {
        Arc::new(
            AuditLog::start(&self.0.join(broker.to_string()), BrokerId(broker), Clock::system())
                .expect("a thread"),
        )
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn entry(time_ms: i64, actor: &str, instance: i64) -> Entry {
    Entry {
        time_ms,
        actor: actor.to_owned(),
        actor_type: ActorType::User,
        entity: EntityType::ProcessInstance,
        entity_key: instance.to_string(),
        operation: OperationType::Cancel,
        category: Category::DeployedResources,
        batch: None,
        related: None,
        location: Location { process_instance_key: instance, ..Location::default() },
        tenant: "<default>".to_owned(),
        outcome: Outcome::Success,
        request: format!("POST /v2/process-instances/{instance}/cancellation"),
        reason: "204".to_owned(),
    }
}

/// Serves a request as the standalone broker does.
fn serve(log: &Arc<AuditLog>, request: &Request, tenants: Option<&[String]>) -> Result<Value, SearchError> {
    let map = PartitionMap::new(Distribution::new(1, 1, 1).unwrap(), BrokerId(0), 1);
    let peers = PeerClient::new(Arc::new(ClusterView::new(String::new(), map)), Clock::system(), None);
    let scope = Scope { tenants: tenants.map(<[String]>::to_vec), ..Scope::default() };
    AuditSearch(AuditReplication::start(log.clone(), Arc::new(peers)).unwrap())
        .search(request, &scope)
        .map(json_of)
}

fn search(logs: &[&Arc<AuditLog>], body: &Value, tenants: Option<&[String]>) -> Value {
    let request = Request::parse("POST", "audit-logs/search", "", body.to_string().as_bytes()).unwrap();
    if let [log] = logs {
        return serve(log, &request, tenants).unwrap();
    }
    let Search::All(query, _) = &request.search else { panic!("{request:?} is a lookup") };
    let parts = logs.iter().map(|log| Part::Found(log.find(query).unwrap())).collect();
    json_of(Response::merge(query, None, parts, Coverage::default()).unwrap())
}

fn names(answer: &Value) -> Vec<&str> {
    let items = answer["items"].as_array().expect("items");
    items.iter().map(|item| item["actorId"].as_str().expect("a name")).collect()
}

#[test]
fn entries_of_all_brokers_are_in_the_order_of_their_times_page_after_page() {
    let folder = Folder::new("merged");
    let logs = [folder.log(0), folder.log(1), folder.log(2)];
    for time_ms in 1..=30 {
        logs[time_ms as usize % 3].append(entry(time_ms, &format!("p{time_ms:02}"), 7));
    }
    let all: Vec<_> = logs.iter().collect();
    for (order, first) in [("ASC", "p01"), ("DESC", "p30")] {
        let (mut found, mut page) = (Vec::new(), json!({"limit": 7}));
        loop {
            let body = json!({"sort": [{"field": "timestamp", "order": order}], "page": page});
            let answer = search(&all, &body, None);
            assert_eq!(answer["page"]["totalItems"], 30);
            found.extend(names(&answer).into_iter().map(str::to_owned));
            if answer["items"].as_array().is_none_or(Vec::is_empty) {
                break;
            }
            page = json!({"limit": 7, "after": answer["page"]["endCursor"]});
        }
        let mut sorted = found.clone();
        sorted.sort_unstable();
        sorted.dedup();
        assert_eq!((found.len(), sorted.len(), found[0].as_str()), (30, 30, first));
    }
    let unsorted = search(&all, &json!({"page": {"limit": 3}}), None);
    assert_eq!(names(&unsorted), ["p01", "p02", "p03"], "keys begin with the time");
    let key = |index: usize| unsorted["items"][index]["auditLogKey"].as_str().expect("a key");
    assert_eq!(
        (tidemill_history::audit::broker_of(key(1).parse().unwrap()), &unsorted["items"][1]["brokerId"]),
        (BrokerId(2), &json!(2))
    );
    let request = Request::parse("GET", &format!("audit-logs/{}", key(2)), "", b"").unwrap();
    assert_eq!(serve(&logs[0], &request, None).unwrap(), unsorted["items"][2]);
    let gone = serve(&logs[1], &request, None);
    assert!(matches!(gone, Err(SearchError::NotFound(_))), "{gone:?}");
}

#[test]
fn filters_find_by_time_actor_operation_entity_and_result() {
    let folder = Folder::new("filters");
    let log = folder.log(0);
    log.append(entry(1_000, "ann", 7));
    let refused = Entry { outcome: Outcome::Fail, reason: "404".to_owned(), ..entry(2_000, "b'ob\"", 8) };
    log.append(refused);
    let (entity, operation) = (EntityType::Role, OperationType::Assign);
    let related = Some((EntityType::User, "<b>eve</b>".to_owned()));
    let category = Category::Admin;
    let (tenant, location) = (String::new(), Location::default());
    log.append(Entry { entity, operation, related, category, tenant, location, ..entry(3_000, "cleo", 9) });
    log.append(Entry { tenant: "acme".to_owned(), ..entry(4_000, "dan", 10) });
    let check = |filter: Value, expected: &[&str]| {
        assert_eq!(names(&search(&[&log], &json!({ "filter": filter }), None)), expected, "{filter}");
    };
    check(json!({"timestamp": {"$gte": "1970-01-01T00:00:02Z", "$lt": "1970-01-01T00:00:03Z"}}), &["b'ob\""]);
    check(json!({"actorId": "b'ob\""}), &["b'ob\""]);
    check(json!({"actorId": {"$like": "*n*"}}), &["ann", "dan"]);
    check(json!({"operationType": "ASSIGN"}), &["cleo"]);
    check(json!({"entityType": {"$in": ["ROLE", "USER"]}, "category": "ADMIN"}), &["cleo"]);
    check(json!({"result": "FAIL"}), &["b'ob\""]);
    check(json!({"processInstanceKey": "7"}), &["ann"]);
    check(json!({"entityKey": {"$in": ["7", "8"]}}), &["ann", "b'ob\""]);
    check(json!({"relatedEntityType": {"$exists": true}}), &["cleo"]);
    check(json!({"userTaskKey": {"$exists": true}}), &[]);
    let of_acme = search(&[&log], &json!({}), Some(&["acme".to_owned()]));
    assert_eq!(names(&of_acme), ["dan"], "entries of other tenants and of none are hidden");
    assert!(names(&search(&[&log], &json!({}), Some(&[]))).is_empty(), "a caller without a tenant");
    let cleo = &search(&[&log], &json!({"filter": {"actorId": "cleo"}}), None)["items"][0];
    assert_eq!((&cleo["relatedEntityKey"], &cleo["tenantId"]), (&json!("<b>eve</b>"), &Value::Null));
    assert_eq!((&cleo["batchOperationType"], &cleo["relatedEntityType"]), (&Value::Null, &json!("USER")));

    let wrong = br#"{"filter": {"meow": 1}}"#;
    let refused = Request::parse("POST", "audit-logs/search", "", wrong).expect_err("no such field");
    assert!(refused.to_string().contains("filter.meow"), "{refused}");
}

#[test]
fn entries_survive_a_start_and_a_damaged_file_is_put_aside() {
    let folder = Folder::new("restart");
    let log = folder.log(4);
    log.append(entry(9_000, "ann", 7));
    assert!(log.flush());
    drop(log);
    let log = folder.log(4);
    // The clock was set back meanwhile.
    log.append(entry(1_000, "bob", 7));
    assert_eq!(names(&search(&[&log], &json!({}), None)), ["ann", "bob"]);
    drop(log);

    let path = folder.0.join("4/changes.db");
    std::fs::remove_file(path.with_extension("db-wal")).unwrap_or_default();
    std::fs::write(&path, "this is no database, and it is long enough to be taken for one").expect("a file");
    let log = folder.log(4);
    log.append(entry(2_000, "cleo", 7));
    assert_eq!(names(&search(&[&log], &json!({}), None)), ["cleo"]);
    assert!(path.with_extension("db.damaged").exists(), "what was there is kept");
}

/// What the first released form has written is read for ever.
#[test]
fn a_file_of_the_first_form_is_read() {
    let folder = Folder::new("form");
    std::fs::create_dir_all(folder.0.join("0")).expect("a folder");
    let file = rusqlite::Connection::open(folder.0.join("0/changes.db")).expect("a file");
    file.execute_batch(include_str!("audit_form_1.sql")).expect("the form of then");
    drop(file);
    let log = folder.log(0);
    log.append(entry(1_798_000_000_000, "bob", 7));
    let answer = search(&[&log], &json!({}), None);
    assert_eq!(names(&answer), ["ann", "bob"]);
    let of_then = &answer["items"][0];
    assert_eq!((&of_then["operationType"], &of_then["entityType"]), (&json!("RESOLVE"), &json!("INCIDENT")));
    assert_eq!((&of_then["result"], &of_then["reason"]), (&json!("FAIL"), &json!("404")));
}
