//! The plans for many stored instances give the same results as sorting and counting them one by one.

use serde_json::{Value as Json, json};
use tidemill_core::time::{Clock, Timestamp};
use tidemill_history::History;
use tidemill_search::Visibility;

use crate::crowd::{Crowd, Size};
use crate::recent::without_memory;
use crate::streams::{Folder, START_MS, json_of, respond, search, settings};

fn filled(folder: &Folder, clock: &Clock, is_stored: bool) -> History {
    let history =
        History::new(if is_stored { without_memory(folder) } else { settings(&folder.0) }, clock.clone());
    // The running instances start around the end of a quarter hour.
    Crowd::fill(
        &history,
        Size { ended: 200, span_ms: 200, running: 2_400, incidents: 300 },
        START_MS - START_MS % 900_000 - 500,
    );
    history
}

fn assert_sorted(history: &History, (entity, key): (&str, &str), filter: &Json, sorts: &[&str]) {
    let items = |response: &Json| response["items"].as_array().unwrap().clone();
    let keys = |items: &[Json]| Vec::from_iter(items.iter().map(|item| item[key].clone()));
    let all = items(&search(history, entity, json!({"filter": filter, "page": {"limit": 10_000}})));
    assert!(all.len() > 1_000);
    for sort in sorts {
        let (mut expected, mut fields) = (all.clone(), Vec::new());
        for (field, descends) in sort.rsplit(' ').map(|it| (it.trim_start_matches('-'), it.starts_with('-')))
        {
            let value = |item: &Json| (item[field].as_i64(), item[field].as_str().map(str::to_owned));
            expected.sort_by(|one, other| {
                if descends { value(other).cmp(&value(one)) } else { value(one).cmp(&value(other)) }
            });
            fields.insert(0, json!({"field": field, "order": if descends { "DESC" } else { "ASC" }}));
        }
        let page =
            |page: Json| search(history, entity, json!({"filter": filter, "sort": fields, "page": page}));
        for from in [10, 190, 1_000] {
            let middle = page(json!({"from": from, "limit": 5}));
            let before = page(json!({"before": middle["page"]["startCursor"], "limit": 10}));
            let after = page(json!({"after": middle["page"]["endCursor"], "limit": 30}));
            let found = [before, middle, after].each_ref().map(items).concat();
            assert_eq!(
                keys(&found),
                keys(&expected[from - 10..from + 35]),
                "{entity} {filter} {sort} {from}"
            );
        }
    }
}

#[test]
fn pages_of_tied_rows_are_in_order() {
    let folder = Folder::new("ties");
    let all = filled(&folder, &Clock::simulated(Timestamp(START_MS)).0, true);
    let limited =
        all.limited_to(Some(Visibility::Processes(["process_0".into(), "process_3*".into()].into())));
    let some = json!({"processDefinitionId": {"$neq": "process_31"}, "state": {"$neq": "COMPLETED"}});
    for (history, filter) in [(&all, json!({})), (&limited, some)] {
        let sorts = [
            "state",
            "-state processDefinitionName",
            "-processDefinitionId",
            "-endDate",
            "businessId",
            "-processInstanceKey",
        ];
        assert_sorted(history, ("process-instances", "processInstanceKey"), &filter, &sorts);
        assert_sorted(
            history,
            ("jobs", "jobKey"),
            &filter,
            &["-state", "-type retries", "-worker", "-lastUpdateTime"],
        );
        assert_sorted(history, ("element-instances", "elementInstanceKey"), &json!({}), &["-elementId"]);
    }
}

#[test]
fn the_ages_of_stored_instances_are_those_of_recent_ones() {
    let (clock, time) = Clock::simulated(Timestamp(START_MS - START_MS % 900_000));
    let folders = ["ages-stored", "ages-recent"].map(Folder::new);
    let histories = [filled(&folders[0], &clock, true), filled(&folders[1], &clock, false)];
    for step_ms in [0, 700, 9_500, 3_589_900] {
        time.advance_ns(step_ms * 1_000_000);
        let (path, body) =
            ("process-definitions/statistics/analytics", r#"{"processDefinitionId": "process_0"}"#);
        let [stored, recent] =
            histories.each_ref().map(|it| json_of(respond(it, "POST", path, body).unwrap()));
        assert!(stored["running"].as_i64() > Some(1_000));
        assert_eq!(stored, recent);
    }
}
