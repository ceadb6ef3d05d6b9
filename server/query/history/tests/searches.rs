//! Search results, their visibility, and errors for invalid requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value as Json, json};
use tidemill_history::History;
use tidemill_search::{Request, Response, Search, SearchError, Visibility};

use crate::streams::{Folder, history_of, json_of, respond, search};

/// Values of a field of all items.
fn all(answer: &Json, field: &str) -> Vec<Json> {
    answer["items"].as_array().expect("items").iter().map(|item| item[field].clone()).collect()
}

#[test]
fn instances_are_found_by_what_they_are_and_by_what_happened() {
    let folder = Folder::new("instances");
    let (history, _) =
        history_of(&folder, &["call", "job_fail_incident", "user_task_people", "error_uncaught"]);
    let ask = |filter: Json| search(&history, "process-instances", json!({ "filter": filter }));
    let ids = |filter: Json| all(&ask(filter), "processDefinitionId");
    assert_eq!(
        ids(json!({})),
        ["call", "call_child", "job_fail_incident", "user_task_people", "error_uncaught"]
    );
    assert_eq!(ids(json!({"processDefinitionId": {"$like": "call*"}})), ["call", "call_child"]);
    assert_eq!(ids(json!({"state": "ACTIVE"})), ["job_fail_incident"]);
    let as_java_asks = json!({"processDefinitionId": {"$eq": "call", "$in": [], "$notIn": []}});
    assert_eq!(ids(as_java_asks), ["call"]);
    assert_eq!(ids(json!({"hasIncident": true})), ["job_fail_incident"]);
    assert_eq!(ids(json!({"errorMessage": "again"})), ["job_fail_incident"]);
    assert_eq!(ids(json!({"elementId": "w", "state": "COMPLETED"})), ["call_child"]);
    assert_eq!(ids(json!({"variables": [{"name": "c", "value": "4"}]})), ["call", "call_child"]);
    assert!(ids(json!({"variables": [{"name": "c", "value": "5"}]})).is_empty());
    let either = json!({"$or": [{"processDefinitionId": "call"}, {"hasIncident": true}]});
    assert_eq!(ids(either), ["call", "job_fail_incident"]);
    let child = &ask(json!({"processDefinitionId": "call_child"}))["items"][0];
    let parent = &ask(json!({"processDefinitionId": "call"}))["items"][0];
    assert_eq!(child["parentProcessInstanceKey"], parent["processInstanceKey"]);
    assert_eq!(child["rootProcessInstanceKey"], parent["processInstanceKey"]);
    assert_eq!((&parent["parentProcessInstanceKey"], &parent["tags"]), (&Json::Null, &json!([])));
    assert!(parent["startDate"].as_str().unwrap().ends_with('Z') && parent["endDate"].is_string());
}

#[test]
fn everything_of_an_instance_is_found() {
    let folder = Folder::new("parts");
    let names = [
        "call",
        "job_fail_incident",
        "user_task_people",
        "business_rule_task",
        "message_catch",
        "message_start",
    ];
    let (history, _) = history_of(&folder, &names);
    let ask = |entity: &str, body: Json| search(&history, entity, body);
    let elements = ask("element-instances", json!({"filter": {"processDefinitionId": "call"}}));
    assert_eq!(all(&elements, "elementId"), ["start", "c", "end"]);
    assert_eq!(all(&elements, "type"), ["START_EVENT", "CALL_ACTIVITY", "END_EVENT"]);
    let variables = ask("variables", json!({"filter": {"name": "b"}, "sort": [{"field": "value"}]}));
    assert_eq!(all(&variables, "value"), ["2", "3", "3", "3"]);
    let incidents = ask("incidents", json!({"sort": [{"field": "creationTime", "order": "DESC"}]}));
    assert_eq!(all(&incidents, "state"), ["ACTIVE", "RESOLVED"]);
    assert_eq!(all(&incidents, "errorMessage"), ["again", "no more"]);
    let jobs = ask("jobs", json!({"filter": {"type": "call_in"}}));
    assert_eq!(
        (all(&jobs, "state"), all(&jobs, "worker")),
        (vec!["COMPLETED".into()], vec!["driver".into()])
    );
    let tasks = ask("user-tasks", json!({"filter": {"candidateGroup": "h", "priority": {"$gt": 50}}}));
    assert_eq!(all(&tasks, "candidateGroups"), [json!(["g", "h"])]);
    assert_eq!(all(&tasks, "dueDate"), ["2031-01-01T00:00:00.000Z"]);
    let decisions = ask("decision-instances", json!({}));
    assert!(decisions["page"]["totalItems"].as_u64().unwrap() >= 3, "{decisions}");
    assert_eq!(decisions["items"][0]["result"], "20");
    let definitions = ask("decision-definitions", json!({"filter": {"name": "price"}}));
    assert_eq!(all(&definitions, "decisionRequirementsName"), ["Prices"]);
    let waiting = ask("message-subscriptions", json!({"filter": {"messageName": "message_catch"}}));
    assert_eq!(all(&waiting, "messageSubscriptionState"), ["CORRELATED"]);
    let starts = ask("message-subscriptions", json!({"filter": {"messageSubscriptionType": "START_EVENT"}}));
    assert_eq!(all(&starts, "elementId"), ["start"]);
    let correlated = ask("correlated-message-subscriptions", json!({}));
    assert_eq!(all(&correlated, "correlationKey"), [json!("o-1"), json!(null), json!("k")]);
}

#[test]
fn three_hundred_of_everything_are_found_over_all_pages() {
    let folder = Folder::new("pages");
    let streams = ["call", "job_fail_incident", "user_task_people", "business_rule_task", "message_catch"];
    let (history, _) = history_of(&folder, &streams.repeat(300));
    let entities = [
        ("process-definitions", 1_800, json!([{"field": "processDefinitionId", "order": "DESC"}])),
        ("process-instances", 1_800, json!([{"field": "startDate"}, {"field": "state", "order": "DESC"}])),
        ("element-instances", 0, json!([{"field": "elementId"}, {"field": "state", "order": "DESC"}])),
        ("variables", 0, json!([{"field": "name", "order": "DESC"}, {"field": "value"}])),
        ("incidents", 600, json!([{"field": "state"}])),
        ("jobs", 600, json!([{"field": "type"}, {"field": "creationTime", "order": "DESC"}])),
        ("user-tasks", 900, json!([{"field": "priority", "order": "DESC"}])),
        ("decision-definitions", 600, json!([{"field": "name"}])),
        ("decision-requirements", 300, json!([])),
        ("decision-instances", 0, json!([{"field": "decisionDefinitionName"}])),
        ("message-subscriptions", 300, json!([{"field": "messageName"}])),
        ("correlated-message-subscriptions", 300, json!([{"field": "correlationTime"}])),
    ];
    for (entity, expected, sort) in entities {
        let whole = search(&history, entity, json!({"sort": sort, "page": {"limit": 10_000}}));
        let whole = whole["items"].as_array().unwrap();
        assert!(
            whole.len() >= 300 && (expected == 0 || whole.len() == expected),
            "{entity}: {}",
            whole.len()
        );
        let limit = whole.len() / 6 + 1;
        let (mut pages, mut cursor) = (Vec::new(), Json::Null);
        let mut last_start = Json::Null;
        loop {
            let page = json!({"limit": limit, "after": cursor});
            let answer = search(&history, entity, json!({"sort": sort, "page": page}));
            let items = answer["items"].as_array().unwrap().clone();
            let total = answer["page"]["totalItems"].as_u64().unwrap() as usize;
            assert!(total == whole.len() || (total == 10_000 && answer["page"]["hasMoreTotalItems"] == true));
            if items.is_empty() {
                assert_eq!(answer["page"]["endCursor"], Json::Null);
                break;
            }
            if !pages.is_empty() {
                let before = json!({"limit": limit, "before": answer["page"]["startCursor"]});
                let before = search(&history, entity, json!({"sort": sort, "page": before}));
                assert_eq!(
                    before["page"]["startCursor"], last_start,
                    "{entity}: the page before is the page before"
                );
            }
            last_start = answer["page"]["startCursor"].clone();
            cursor = answer["page"]["endCursor"].clone();
            pages.extend(items);
        }
        assert!(pages.starts_with(whole), "{entity}: pages give each item once and in order");
        let from = search(&history, entity, json!({"sort": sort, "page": {"from": 150, "limit": 20}}));
        assert_eq!(from["items"].as_array().unwrap(), &whole[150..170]);
    }
}

#[test]
fn errors_name_the_field() {
    let folder = Folder::new("faults");
    let (history, _) = history_of(&folder, &["call"]);
    let refusal =
        |body: &str| respond(&history, "POST", "process-instances/search", body).expect_err(body).to_string();
    for (body, expected) in [
        (r#"{"filter": {"meow": 1}}"#, "[filter.meow]"),
        (r#"{"filter": {"state": "GONE"}}"#, "'GONE' for enum field 'state'"),
        (r#"{"filter": {"processInstanceKey": true}}"#, "[filter.processInstanceKey]"),
        (r#"{"filter": {"processInstanceKey": "order"}}"#, "The provided processInstanceKey 'order'"),
        (r#"{"filter": {"startDate": {"$gt": "yesterday"}}}"#, "The provided startDate 'yesterday'"),
        (r#"{"filter": {"processDefinitionId": {"$gt": "a"}}}"#, "[filter.processDefinitionId.$gt]"),
        (r#"{"filter": {"$or": [{}, {"hasIncident": "x"}]}}"#, "[filter.$or[1].hasIncident]"),
        (r#"{"filter": {"variables": [{"name": "x"}]}}"#, "filter.variables[0].value"),
        (r#"{"sort": [{"field": "tags"}]}"#, "'tags' for enum field 'field'"),
        (r#"{"page": {"limit": 0}}"#, "page.limit"),
        (r#"{"page": {"limit": 10001}}"#, "page.limit"),
        (r#"{"page": {"after": "x"}}"#, "page.after"),
        (r#"{"page": {"from": 1, "after": "W10="}}"#, "[from, after, before]"),
        (r#"{"pages": {}}"#, "[pages]"),
        ("[]", "object"),
        ("{", "Failed to read request"),
    ] {
        assert!(refusal(body).contains(expected), "{body}: {}", refusal(body));
    }
    let many: Vec<String> = (0..10_001).map(|key| key.to_string()).collect();
    let in_list = |field: &str, list: &[String]| json!({"filter": {field: {"$in": list}}}).to_string();
    assert!(refusal(&in_list("processDefinitionId", &many[..2_000])).contains("more than 1000 values"));
    assert!(refusal(&in_list("processInstanceKey", &many)).contains("more than 10000 keys"));
    for (field, empty) in [("$or", json!({})), ("variables", json!({"name": "a", "value": {}}))] {
        let body = json!({"filter": {field: vec![empty; 1_001]}}).to_string();
        assert!(refusal(&body).contains("more than 1000 values"), "{field}");
    }
    let deep = (0..50).fold("{}".to_owned(), |inner, _| format!("{{\"$or\":[{inner}]}}"));
    assert!(refusal(&format!("{{\"filter\":{deep}}}")).contains("deeper than"));
    let quoted =
        search(&history, "process-instances", json!({"filter": {"processDefinitionId": "' OR 1=1 --"}}));
    assert_eq!(quoted["page"]["totalItems"], 0);
}

#[test]
fn one_thing_its_file_and_its_surroundings_are_found_by_key() {
    let folder = Folder::new("keys");
    let (history, _) = history_of(&folder, &["call", "job_fail_incident", "user_task_people"]);
    let answer = |method: &str, path: &str, body: &str| respond(&history, method, path, body);
    let json = |method: &str, path: &str, body: &str| json_of(answer(method, path, body).expect(path));
    let instances = search(&history, "process-instances", json!({}));
    for item in instances["items"].as_array().unwrap() {
        let key = item["processInstanceKey"].as_str().unwrap();
        assert_eq!(&json("GET", &format!("process-instances/{key}"), ""), item);
    }
    let key = |at: usize| instances["items"][at]["processInstanceKey"].as_str().unwrap();
    let hierarchy = json("GET", &format!("process-instances/{}/call-hierarchy", key(1)), "");
    assert_eq!([&hierarchy[0], &hierarchy[1]].map(|it| it["processInstanceKey"].clone()), [key(0), key(1)]);
    let flows = json("GET", &format!("process-instances/{}/sequence-flows", key(0)), "");
    assert_eq!(all(&flows, "elementId"), ["c_end", "start_c"]);
    let incidents = json("POST", &format!("process-instances/{}/incidents/search", key(2)), "{}");
    assert_eq!(incidents["page"]["totalItems"], 2);
    let numbers = json("GET", &format!("process-instances/{}/statistics/element-instances", key(2)), "");
    let task = numbers["items"].as_array().unwrap().iter().find(|item| item["elementId"] == "task").unwrap();
    assert_eq!((&task["incidents"], &task["active"]), (&json!(1), &json!(0)));
    let definition = instances["items"][0]["processDefinitionKey"].as_str().unwrap();
    for body in ["", r#"{"filter":{"state":"COMPLETED"}}"#] {
        let path = format!("process-definitions/{definition}/statistics/element-instances");
        let numbers = json("POST", &path, body);
        assert_eq!(all(&numbers, "elementId"), ["c", "end", "start"]);
        assert_eq!(all(&numbers, "completed"), [1, 1, 1]);
    }
    let path = format!("process-definitions/{definition}/statistics/durations");
    let passed = json("POST", &path, "");
    assert_eq!(all(&passed, "elementId"), ["c", "call", "end", "start"]);
    assert_eq!(all(&passed, "completed"), [1, 1, 1, 1]);
    let hours = passed["hours"].as_array().expect("the process by the hour");
    assert_eq!((hours.len(), &hours[0]["activated"]), (1, &json!(1)));
    assert_eq!(hours[0]["totalDuration"], passed["items"][1]["totalDuration"]);
    assert_eq!(json("POST", &path, r#"{"since":"2099-01-01T00:00:00Z"}"#)["items"], json!([]));
    let error = answer("POST", &path, r#"{"since":"yesterday"}"#).unwrap_err();
    assert!(error.to_string().contains("since 'yesterday'"), "{error}");
    let errors = json("POST", "incidents/statistics/process-instances-by-error", "");
    assert_eq!(all(&errors, "errorMessage"), ["again"]);
    let body = json!({"filter": {"errorHashCode": errors["items"][0]["errorHashCode"]}}).to_string();
    let by_definition = json("POST", "incidents/statistics/process-instances-by-definition", &body);
    assert_eq!(all(&by_definition, "processDefinitionId"), ["job_fail_incident"]);
    let running = json("POST", "process-definitions/statistics/process-instances", "");
    assert_eq!(all(&running, "activeInstancesWithIncidentCount"), [1]);
    let tasks = search(&history, "user-tasks", json!({}));
    let task = tasks["items"][0]["userTaskKey"].as_str().unwrap();
    for path in ["variables", "effective-variables"] {
        let seen = json("POST", &format!("user-tasks/{task}/{path}/search"), "");
        assert!(seen["items"].is_array());
    }
    assert!(matches!(answer("GET", &format!("user-tasks/{task}/form"), ""), Ok(Response::Empty)));
    assert!(matches!(
        answer("GET", &format!("process-definitions/{definition}/xml"), ""),
        Ok(Response::Xml(_))
    ));
    assert!(matches!(answer("GET", "process-instances/5", ""), Err(SearchError::NotFound(_))));
    assert!(answer("GET", "incidents/five", "").unwrap_err().to_string().contains("incidentKey 'five'"));
    assert!(matches!(answer("POST", "process-instances", ""), Err(SearchError::NotFound(_))));
    let of_others = search(&history.only(&[]), "process-instances", json!({}));
    assert_eq!(of_others["page"]["totalItems"], 0, "nothing of partitions that were not asked for");
}

#[test]
fn who_may_see_some_processes_sees_no_others() {
    let folder = Folder::new("seen");
    let (history, _) =
        history_of(&folder, &["call", "job_fail_incident", "user_task_people", "business_rule_task"]);
    let some = history
        .limited_to(Some(Visibility::Processes(Arc::from(["job_fail_*".to_owned(), "it's".to_owned()]))));
    for name in
        ["process-definitions", "process-instances", "element-instances", "incidents", "jobs", "user-tasks"]
    {
        let ids = |history: &History| -> BTreeSet<String> {
            let found = search(history, name, json!({"page": {"limit": 1000}}));
            let items = found["items"].as_array().unwrap().iter();
            items.map(|item| item["processDefinitionId"].as_str().unwrap().to_owned()).collect()
        };
        let expected: BTreeSet<String> =
            ids(&history).into_iter().filter(|id| id.starts_with("job_fail_")).collect();
        assert_eq!(ids(&some), expected, "{name}");
        assert!(ids(&history).len() > expected.len() || name == "incidents", "{name} shows others as well");
    }
    let answer = |history: &History, method: &str, path: &str| respond(history, method, path, "");
    let others =
        search(&history, "process-instances", json!({"filter": {"processDefinitionId": "user_task_people"}}));
    let (instance, definition) =
        (&others["items"][0]["processInstanceKey"], &others["items"][0]["processDefinitionKey"]);
    for path in [
        format!("process-instances/{}", instance.as_str().unwrap()),
        format!("process-definitions/{}/xml", definition.as_str().unwrap()),
    ] {
        assert!(answer(&history, "GET", &path).is_ok(), "{path}");
        assert!(matches!(answer(&some, "GET", &path), Err(SearchError::NotFound(_))), "{path}");
    }
    let running = json_of(answer(&some, "POST", "process-definitions/statistics/process-instances").unwrap())
        .to_string();
    assert!(running.contains("job_fail_incident") && !running.contains("user_task_people"), "{running}");
    // Numbers and lists that belong to others are empty, or there is nothing.
    let (instance, definition) = (instance.as_str().unwrap(), definition.as_str().unwrap());
    let task =
        search(&history, "user-tasks", json!({}))["items"][0]["userTaskKey"].as_str().unwrap().to_owned();
    let mut shown = 0;
    for (method, path) in [
        ("POST", format!("process-definitions/{definition}/statistics/element-instances")),
        ("POST", format!("process-definitions/{definition}/statistics/durations")),
        ("POST", format!("process-definitions/{definition}/variable-names/search")),
        ("GET", format!("process-definitions/{definition}/form")),
        ("GET", format!("process-instances/{instance}/call-hierarchy")),
        ("GET", format!("process-instances/{instance}/sequence-flows")),
        ("GET", format!("process-instances/{instance}/statistics/element-instances")),
        ("POST", format!("process-instances/{instance}/incidents/search")),
        ("GET", format!("user-tasks/{task}/form")),
        ("POST", format!("user-tasks/{task}/variables/search")),
        ("POST", format!("user-tasks/{task}/effective-variables/search")),
    ] {
        match answer(&some, method, &path) {
            Err(SearchError::NotFound(_)) => {}
            Ok(response) => assert_eq!(json_of(response)["items"], json!([]), "{path}"),
            other => panic!("{path}: {other:?}"),
        }
        shown += usize::from(answer(&history, method, &path).is_ok());
    }
    assert_eq!(shown, 11, "all is there for others");
    let error = json!({"filter": {"errorHashCode": 0}}).to_string();
    let by_version = json!({"filter": {"processDefinitionId": "user_task_people"}}).to_string();
    for (path, body) in [
        ("process-definitions/statistics/process-instances-by-version", &*by_version),
        ("process-definitions/statistics/message-subscriptions", ""),
        ("incidents/statistics/process-instances-by-error", ""),
        ("incidents/statistics/process-instances-by-definition", &*error),
        (
            "jobs/statistics/by-types",
            r#"{"filter": {"from": "2000-01-01T00:00:00Z", "to": "2100-01-01T00:00:00Z"}}"#,
        ),
    ] {
        let none = history.limited_to(Some(Visibility::Processes(Arc::from(["none".to_owned()]))));
        assert_eq!(json_of(respond(&none, "POST", path, body).expect(path))["items"], json!([]), "{path}");
    }
    let none = history.limited_to(Some(Visibility::Decisions(Arc::from(["none".to_owned()]))));
    for name in ["decision-definitions", "decision-requirements", "decision-instances"] {
        assert_ne!(search(&history, name, json!({}))["page"]["totalItems"], 0, "{name}");
        assert_eq!(search(&none, name, json!({}))["page"]["totalItems"], 0, "{name}");
    }
}

#[test]
fn every_field_can_be_asked_for_and_sorted_by() {
    let folder = Folder::new("fields");
    let (history, _) =
        history_of(&folder, &["call", "job_fail_incident", "user_task_people", "message_catch"]);
    let names = [
        "process-definitions",
        "process-instances",
        "element-instances",
        "variables",
        "incidents",
        "jobs",
        "user-tasks",
        "decision-definitions",
        "decision-requirements",
        "decision-instances",
        "message-subscriptions",
        "correlated-message-subscriptions",
    ];
    let values = [
        json!("1"),
        json!(1),
        json!(true),
        json!("2026-01-01T00:00:00Z"),
        json!([{"name": "a", "value": "1"}]),
        json!(["a"]),
        json!({"$like": "*"}),
    ];
    let mut count = 0;
    for path in names.map(|name| format!("{name}/search")) {
        let Search::All(query, _) = Request::parse("POST", &path, "", b"").unwrap().search else {
            panic!("{path}")
        };
        let entity = query.entity;
        for field in entity.fields.iter().filter(|field| field.is_filterable && !field.name.is_empty()) {
            let is_taken = values.iter().any(|value| {
                let body = json!({"filter": {field.name: value, "$or": [{field.name: value}]}}).to_string();
                match respond(&history, "POST", &path, &body) {
                    Ok(_) => true,
                    Err(SearchError::Unreadable(_) | SearchError::Invalid(_)) => false,
                    Err(error) => panic!("{} {body}: {error}", entity.name),
                }
            });
            assert!(is_taken, "{} takes no value for {}", entity.name, field.name);
            count += 1;
        }
        for field in entity.fields.iter().filter(|field| field.is_sortable && !field.name.is_empty()) {
            search(&history, entity.name, json!({"sort": [{"field": field.name, "order": "DESC"}]}));
        }
    }
    assert!(count > 100, "{count} fields");
}
