//! A history that keeps running instances in memory must behave like one that stores all of them as rows.

use serde_json::{Value as Json, json};
use tidemill_core::ids::PartitionId;
use tidemill_core::time::{Clock, Timestamp};
use tidemill_history::limits::RECENT_TIME_MAX;
use tidemill_history::{History, Settings};
use tidemill_record::compose_key;
use tidemill_search::rfc3339;
use tidemill_sinks::{OpenSink, Sink};

use crate::crashes::assert_same;
use crate::crowd::{Crowd, Size};
use crate::streams::{
    Folder, Log, START_MS, all_streams, history, json_of, respond, search, settings, settle,
};

const ENTITIES: [&str; 9] = [
    "process-instances",
    "element-instances",
    "variables",
    "jobs",
    "incidents",
    "user-tasks",
    "decision-instances",
    "message-subscriptions",
    "correlated-message-subscriptions",
];

/// Without memory, a history has no recent instances.
pub fn without_memory(folder: &Folder) -> Settings {
    let mut settings = settings(&folder.0);
    settings.memory_bytes = 0;
    settings
}

pub fn rows_only(folder: &Folder) -> History {
    History::new(without_memory(folder), Clock::system())
}

pub fn row_count(folder: &Folder, table: &str) -> i64 {
    let file =
        tidemill_pages::Mount::new(tidemill_pages::Snapshot::open(&folder.0.join("1/open.db")).unwrap())
            .connect()
            .unwrap();
    file.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get(0)).unwrap()
}

/// Requests with filters and sort orders from the values of one item of each entity.
fn requests(history: &History, number: usize) -> Vec<(&'static str, String, Json)> {
    let mut requests = vec![
        ("POST", "process-definitions/statistics/message-subscriptions".to_owned(), json!({})),
        ("POST", "incidents/statistics/process-instances-by-error".to_owned(), json!({})),
        ("GET", "jobs/statistics/global?from=2000-01-01T00%3A00%3A00Z".to_owned(), json!({})),
        (
            "GET",
            "system/usage-metrics?startTime=2001-01-01T00%3A00%3A00Z&endTime=2099-01-01T00%3A00%3A00Z"
                .to_owned(),
            json!({}),
        ),
    ];
    for entity in ENTITIES {
        let all = search(history, entity, json!({"page": {"limit": 10_000}}))["items"].take();
        let Some(item) = all.as_array().unwrap().iter().rev().nth(number % 3) else { continue };
        let mut bodies = Vec::new();
        for (field, value) in item.as_object().unwrap() {
            let order = if number.is_multiple_of(2) { "ASC" } else { "DESC" };
            bodies.push(json!({"sort": [{"field": field, "order": order}], "page": {"limit": 3}}));
            for test in [
                value.clone(),
                json!({"$neq": value}),
                json!({"$lt": value}),
                json!({"$gt": value}),
                json!({"$like": "*a*"}),
                json!(true),
            ] {
                bodies.push(json!({"filter": {field: test}, "page": {"limit": 3}}));
            }
        }
        requests.extend(bodies.into_iter().map(|body| ("POST", format!("{entity}/search"), body)));
        let instance = item["processInstanceKey"].as_str().unwrap_or("1");
        for path in ["sequence-flows", "statistics/element-instances", "call-hierarchy"] {
            requests.push(("GET", format!("process-instances/{instance}/{path}"), json!({})));
        }
        if entity == "process-instances" {
            let path = format!(
                "process-definitions/{}/variable-names/search",
                item["processDefinitionKey"].as_str().unwrap()
            );
            requests.push(("POST", path, json!({})));
            for duration in [json!({"$gte": 20}), json!({"$lt": 20})] {
                requests.push((
                    "POST",
                    format!("{entity}/search"),
                    json!({"filter": {"state": "COMPLETED", "duration": duration}}),
                ));
            }
        }
        if entity == "jobs" {
            for (statistic, filter) in [
                ("by-types", json!({"from": rfc3339(START_MS + 500_000), "to": item["creationTime"]})),
                (
                    "errors",
                    json!({"from": rfc3339(START_MS), "to": item["creationTime"], "jobType": item["type"]}),
                ),
                (
                    "time-series",
                    json!({"from": rfc3339(START_MS), "to": item["creationTime"], "jobType": item["type"], "resolution": "PT7M"}),
                ),
            ] {
                requests.push(("POST", format!("jobs/statistics/{statistic}"), json!({"filter": filter})));
            }
        }
        if entity == "variables" {
            let variables = json!([{"name": item["name"], "value": item["value"]}]);
            requests.push((
                "POST",
                "process-instances/search".to_owned(),
                json!({"filter": {"variables": variables}}),
            ));
            requests.push((
                "POST",
                "user-tasks/search".to_owned(),
                json!({"filter": {"processInstanceVariables": variables}}),
            ));
        }
    }
    requests
}

pub fn assert_same_responses(one: &History, other: &History, number: usize) -> usize {
    let compare = |(method, path, body): &(&str, String, Json)| {
        let [one, other] = [one, other].map(|history| {
            respond(history, method, path, &body.to_string()).map(json_of).map_err(|error| error.to_string())
        });
        assert_eq!(one, other, "{path} {body}");
        one.is_ok()
    };
    requests(other, number).iter().filter(|request| compare(request)).count()
}

#[test]
fn searches_do_not_depend_on_where_an_instance_is() {
    let folders = [Folder::new("recent"), Folder::new("recent-rows")];
    let (clock, time) = Clock::simulated(Timestamp(START_MS));
    let histories = [History::new(settings(&folders[0].0), clock), rows_only(&folders[1])];
    let mut stores = histories.each_ref().map(|history| history.open(PartitionId::FIRST).unwrap());
    let mut log = Log::new(PartitionId::FIRST);
    all_streams().iter().step_by(3).for_each(|name| log.append(name));
    let (batch_count, mut compared, mut had_recent) = (log.entries.len() / 13, 0, false);
    for (number, batch) in log.batches(stores[0].acknowledged(), 13).enumerate() {
        for store in &mut stores {
            store.deliver(&batch).unwrap();
        }
        if number % 5 == 0 { stores[0].flush() } else { stores[0].publish() }.unwrap();
        stores[0].maintain().unwrap();
        time.advance_ns(RECENT_TIME_MAX.as_nanos() as u64 / 40);
        if number % (batch_count / 6) == 3 {
            stores[1].flush().unwrap();
            had_recent |= row_count(&folders[0], "instance") < row_count(&folders[1], "instance");
            compared += assert_same_responses(&histories[0], &histories[1], number);
        }
    }
    assert!(had_recent && compared > 1_000, "{compared} responses were compared");
    stores.iter_mut().for_each(|store| store.flush().unwrap());
    assert_eq!(row_count(&folders[1], "redo_recent") + row_count(&folders[1], "redo_archive"), 0);
    assert_same(&folders[0].0, &folders[1].0);

    time.advance_ns(RECENT_TIME_MAX.as_nanos() as u64);
    assert!(stores[0].maintain().unwrap(), "an idle partition evicts its instances too");
    settle(&mut stores[0]);
    stores[0].flush().unwrap();
    assert!(!stores[0].needs_flush());
    assert_eq!(
        (row_count(&folders[0], "redo_recent"), row_count(&folders[0], "instance")),
        (0, row_count(&folders[1], "instance"))
    );
    assert_same(&folders[0].0, &folders[1].0);
}

#[test]
fn many_instances_are_evicted_oldest_first_and_restored_after_a_restart() {
    let folders = [Folder::new("many-recent"), Folder::new("many-rows")];
    let mut small = settings(&folders[0].0);
    small.memory_bytes = 64 << 20;
    let histories = [History::new(small, Clock::system()), rows_only(&folders[1])];
    let mut stores = histories.each_ref().map(|history| history.open(PartitionId::FIRST).unwrap());
    Crowd::write(
        Size { ended: 500, span_ms: 1_000, running: 4_000, incidents: 40 },
        START_MS,
        &mut |batch| {
            stores.iter_mut().for_each(|store| store.deliver(&batch).and_then(|()| store.publish()).unwrap());
        },
    );
    stores.iter_mut().for_each(settle);
    stores.iter_mut().for_each(|store| store.flush().unwrap());
    let stored = row_count(&folders[0], "instance");
    assert!((1_000..3_500).contains(&stored), "{stored} instances are rows");
    drop(stores);
    let _stores = histories.each_ref().map(|history| history.open(PartitionId::FIRST).unwrap());
    assert_eq!(row_count(&folders[0], "instance"), stored);
    assert!(assert_same_responses(&histories[0], &histories[1], 1) > 100);
}

/// The events of an instance with one variable.
pub struct Events {
    pub log: Log,
    pub key: i64,
}

impl Events {
    pub fn element(&mut self, intent: &str) {
        let value = json!({
            "processInstanceKey": self.key, "processDefinitionKey": 1, "bpmnElementType": "PROCESS", "elementId": "p",
        });
        self.log.append_event("PROCESS_INSTANCE", intent, self.key, value);
    }

    fn variable(&mut self, value_type: &str, intent: &str, index: usize, json: &str) {
        let mut value = json!({
            "processInstanceKey": self.key, "processDefinitionKey": 1, "scopeKey": self.key, "name": "list", "value": json,
        });
        if value_type == "VARIABLE_ITEM" {
            value["index"] = index.into();
        }
        self.log.append_event(value_type, intent, self.key + 1, value);
    }

    pub fn start(&mut self, number: u64, json: &str) {
        self.key = compose_key(1, 10 * number);
        self.variable("VARIABLE", "CREATED", 0, json);
        self.element("ELEMENT_ACTIVATING");
    }
}

#[test]
fn changed_items_are_visible_in_every_tier() {
    for (text_bytes, is_stored) in [(10, false), (300_000, true)] {
        let (folder, mut events) =
            (Folder::new("items"), Events { log: Log::new(PartitionId::FIRST), key: 0 });
        let (history, text) = (history(&folder.0), "x".repeat(text_bytes));
        let mut store = history.open(PartitionId::FIRST).unwrap();
        let mut expect = |events: &Events, list: Json| {
            events.log.feed(&mut store);
            let found =
                json_of(respond(&history, "GET", &format!("variables/{}", events.key + 1), "").unwrap());
            assert!(
                serde_json::from_str::<Json>(found["value"].as_str().unwrap()).unwrap() == list,
                "{:.200}",
                found["value"]
            );
            let filter = json!({"variables": [{"name": "list", "value": list.to_string()}]});
            assert_eq!(
                search(&history, "process-instances", json!({"filter": filter}))["page"]["totalItems"],
                1
            );
        };
        events.start(1, &json!([null, null, text]).to_string());
        expect(&events, json!([null, null, text]));
        for (index, json) in [(1, "1"), (3, "[3]"), (1, "\"one\""), (4, "4")] {
            events.variable("VARIABLE_ITEM", "UPDATED", index, json);
        }
        expect(&events, json!([null, "one", text, [3], 4]));
        assert_eq!(row_count(&folder, "list_item"), if is_stored { 3 } else { 0 });
        events.variable("VARIABLE", "UPDATED", 0, "[7,8]");
        events.variable("VARIABLE_ITEM", "UPDATED", 0, "0");
        expect(&events, json!([0, 8]));
        events.variable("VARIABLE_ITEM", "UPDATED", 2, "9");
        events.element("ELEMENT_COMPLETED");
        expect(&events, json!([0, 8, 9]));
        assert_eq!(row_count(&folder, "list_item"), 0);
    }
}

#[test]
fn a_deletion_overwrites_the_saved_copy_and_keeps_the_other_instances() {
    let (folder, mut events) =
        (Folder::new("redo-erased"), Events { log: Log::new(PartitionId::FIRST), key: 0 });
    let has = |text: &str| {
        let files = ["open.db", "ended/000000.seg"]
            .map(|name| std::fs::read(folder.0.join("1").join(name)).unwrap_or_default());
        files.concat().windows(text.len()).any(|bytes| bytes == text.as_bytes())
    };
    let mut store: Box<dyn Sink> = history(&folder.0).open(PartitionId::FIRST).unwrap();
    events.start(1, "\"still running\"");
    events.start(2, "\"must be erased\"");
    events.log.feed(&mut store);
    events.element("ELEMENT_COMPLETED");
    events.log.feed(&mut store);
    assert!(has("must be erased"));
    events.log.append_deletion("PROCESS_INSTANCE", events.key);
    events.log.feed(&mut store);
    assert!(!has("must be erased"));
    drop(store);
    let history = history(&folder.0);
    let _store = history.open(PartitionId::FIRST).unwrap();
    let variables = search(&history, "variables", json!({}))["items"].take();
    assert_eq!(
        (variables.as_array().unwrap().len(), &variables[0]["value"]),
        (1, &json!("\"still running\""))
    );
}
