//! The marks of stuck instances.

use serde_json::{Value as Json, json};
use tidemill_core::ids::PartitionId;
use tidemill_sinks::OpenSink;

use crate::streams::{Folder, history, history_of, search};

#[test]
fn a_history_of_release_0_3_gains_the_marks_and_keeps_its_other_tables() {
    let folder = Folder::new("stuck");
    let (before, mut log) = history_of(&folder, &["call", "job_fail_incident"]);
    let running = search(&before, "process-instances", json!({"filter": {"state": "ACTIVE"}}));
    let key: i64 = running["items"][0]["processInstanceKey"].as_str().unwrap().parse().unwrap();
    drop(before);
    let file = rusqlite::Connection::open(folder.0.join("1/open.db")).unwrap();
    file.execute_batch("DROP TABLE stuck").unwrap();
    // Release 0.3 inserts rows without naming the columns.
    let count = file.query_row("SELECT count(*) FROM pragma_table_info('instance')", [], |row| row.get(0));
    assert_eq!(count, Ok(15));
    drop(file);

    let history = history(&folder.0);
    let mut after = |intent: &str, marked: i64| {
        log.append_dead_end(intent, marked, key);
        log.feed(&mut history.open(PartitionId::FIRST).expect("the history opens"));
        let filters = [
            json!({"isStuck": true}),
            json!({"stuckReason": "JOIN"}),
            json!({"stuckElementId": "join"}),
            json!({"isStuck": false}),
        ];
        filters.map(|filter| -> Vec<Json> {
            let found = search(&history, "process-instances", json!({ "filter": filter }));
            let fields = |item: &Json| json!([item["isStuck"], item["stuckReason"], item["stuckElementId"]]);
            found["items"].as_array().unwrap().iter().map(fields).collect()
        })
    };
    let (stuck, other) = (vec![json!([true, "JOIN", "join"])], json!([false, null, null]));
    let unmarked = [vec![], vec![], vec![], vec![other.clone(); 3]];
    assert_eq!(after("MARKED", key + 1), unmarked, "the mark of an element is not that of its instance");
    assert_eq!(after("MARKED", key), [stuck.clone(), stuck.clone(), stuck, vec![other; 2]]);
    assert_eq!(after("CLEARED", key), unmarked);
}
