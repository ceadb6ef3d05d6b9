//! The merged parts of several brokers equal the response of one broker that has all partitions.

use serde_json::{Value as Json, json};
use tidemill_core::ids::PartitionId;
use tidemill_history::History;
use tidemill_search::{Coverage, Part, Request, Response, Search};
use tidemill_sinks::OpenSink;

use crate::streams::{Folder, Log, history, json_of};

const STREAMS: [&str; 7] = [
    "call",
    "job_fail_incident",
    "user_task_people",
    "business_rule_task",
    "message_catch",
    "message_start",
    "error_uncaught",
];

/// Three partitions in which the same happened, and more in the last one.
fn three_partitions(folder: &Folder) -> History {
    let history = history(&folder.0);
    for partition in 1..=3 {
        let mut log = Log::new(PartitionId::of(partition));
        STREAMS.iter().for_each(|name| log.append(name));
        if partition == 3 {
            STREAMS.repeat(3).iter().for_each(|name| log.append(name));
        }
        log.feed(&mut history.open(PartitionId::of(partition)).expect("an empty folder"));
    }
    history
}

/// Merges the parts of brokers that have these partitions.
fn merged(history: &History, request: &Request, brokers: &[&[u32]]) -> Json {
    let Search::All(query, statistic) = &request.search else { panic!("{request:?} is a lookup") };
    let parts = brokers.iter().map(|partitions| {
        let partitions: Vec<_> = partitions.iter().copied().map(PartitionId::of).collect();
        let part = history.only(&partitions).part(query, statistic.as_ref()).expect("a part");
        serde_json::from_slice::<Part>(&serde_json::to_vec(&part).unwrap()).expect("parts are sent as JSON")
    });
    json_of(Response::merge(query, statistic.as_ref(), parts.collect(), Coverage::default()).unwrap())
}

/// The response of one broker with all partitions, which must equal that of two.
fn ask(history: &History, (method, path, query): (&str, &str, &str), body: &Json) -> Json {
    let request = Request::parse(method, path, query, body.to_string().as_bytes()).unwrap();
    let whole = merged(history, &request, &[&[1, 2, 3]]);
    assert_eq!(whole, merged(history, &request, &[&[2], &[1, 3]]), "{path} {body}");
    whole
}

#[test]
fn two_brokers_answer_as_one() {
    let folder = Folder::new("two-brokers");
    let history = three_partitions(&folder);
    let searches = [
        ("process-instances", json!([{"field": "startDate"}, {"field": "state", "order": "DESC"}])),
        ("element-instances", json!([{"field": "elementId"}, {"field": "state", "order": "DESC"}])),
        ("variables", json!([{"field": "name", "order": "DESC"}, {"field": "value"}])),
        ("incidents", json!([{"field": "state"}])),
        ("jobs", json!([])),
        ("user-tasks", json!([{"field": "priority", "order": "DESC"}])),
        ("message-subscriptions", json!([{"field": "messageName"}])),
    ];
    for (entity, sort) in searches {
        let path = format!("{entity}/search");
        let search = |page: Json| ask(&history, ("POST", &path, ""), &json!({"sort": sort, "page": page}));
        let whole = search(json!({"limit": 10_000}))["items"].as_array().unwrap().clone();
        assert!(whole.len() >= 3, "{entity}: {}", whole.len());
        let limit = whole.len() / 4 + 1;
        let (mut found, mut cursor) = (Vec::new(), Json::Null);
        loop {
            let answer = search(json!({"limit": limit, "after": cursor}));
            let items = answer["items"].as_array().unwrap().clone();
            if items.is_empty() {
                break;
            }
            assert_eq!(search(json!({"limit": limit, "from": found.len()}))["items"], answer["items"]);
            found.extend(items);
            cursor = answer["page"]["endCursor"].clone();
            let before = search(json!({"limit": 2, "before": cursor}));
            let end = found.len() - 1;
            assert_eq!(before["items"].as_array().unwrap()[..], found[end.saturating_sub(2)..end]);
        }
        assert_eq!(found, whole, "{entity}");
    }
}

#[test]
fn what_every_broker_knows_is_found_once() {
    let folder = Folder::new("two-deployed");
    let history = three_partitions(&folder).only(&[PartitionId::FIRST]);
    let body = json!({"sort": [{"field": "name"}], "page": {"limit": 3}}).to_string();
    for path in ["process-definitions/search", "decision-definitions/search"] {
        let request = Request::parse("POST", path, "", body.as_bytes()).unwrap();
        assert_eq!(merged(&history, &request, &[&[1], &[1]]), merged(&history, &request, &[&[1]]));
    }
}

#[test]
fn numbers_of_all_partitions_are_added_up() {
    let folder = Folder::new("two-sums");
    let history = three_partitions(&folder);
    let numbers = |path: &str, body: Json| ask(&history, ("POST", path, ""), &body)["items"].clone();
    let by_process = numbers("process-definitions/statistics/process-instances", json!({}));
    let stopped = json!({"processDefinitionId": "job_fail_incident", "tenantId": "<default>",
                         "latestProcessDefinitionName": null, "hasMultipleVersions": true,
                         "activeInstancesWithoutIncidentCount": 0, "activeInstancesWithIncidentCount": 6});
    assert_eq!(by_process, json!([stopped]), "one on each partition, and three more on the last");
    let by_error = numbers("incidents/statistics/process-instances-by-error", json!({}));
    assert_eq!(by_error[0]["activeInstancesWithErrorCount"], 6);
    let types = numbers(
        "jobs/statistics/by-types",
        json!({"filter": {"from": "2000-01-01T00:00:00Z", "to": "2100-01-01T00:00:00Z", "jobType": "call_in"}}),
    );
    assert_eq!((types.as_array().unwrap().len(), &types[0]["completed"]["count"]), (1, &json!(6)));
    let span = json!({"from": "2000-01-01T00:00:00Z", "to": "2100-01-01T00:00:00Z", "jobType": "call_in"});
    let workers = numbers("jobs/statistics/by-workers", json!({ "filter": span }));
    assert_eq!((&workers[0]["worker"], &workers[0]["created"]["count"]), (&json!("driver"), &json!(6)));
    let all = ask(&history, ("GET", "jobs/statistics/global", "from=2000-01-01T00%3A00%3A00Z"), &json!({}));
    assert!(all["completed"]["count"].as_i64().unwrap() >= 6, "{all}");
    let waiting = numbers("process-definitions/statistics/message-subscriptions", json!({}));
    assert!(waiting[0]["activeSubscriptions"].as_i64().unwrap() >= 1, "{waiting}");
}

#[test]
fn one_partition_knows_what_has_a_key() {
    let key =
        |method: &str, path: &str| Request::parse(method, path, "", b"").map(|request| request.key).ok();
    assert_eq!(key("GET", "process-instances/7"), Some(Some(7)));
    assert_eq!(key("GET", "decision-instances/7-1"), Some(Some(7)));
    for malformed in ["abc", "7", "7-", "-1", "7-1-1"] {
        assert_eq!(key("GET", &format!("decision-instances/{malformed}")), None);
    }
    assert_eq!(key("POST", "user-tasks/7/variables/search"), Some(Some(7)));
    assert_eq!(key("GET", "process-instances/abc"), None);
    assert_eq!(key("POST", "process-instances/search"), Some(None));
}
