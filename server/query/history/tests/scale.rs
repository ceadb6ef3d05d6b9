//! Every list of the console, over many instances.
//!
//! ```text
//! cargo test --release -p tidemill-history -- --ignored --nocapture lists_of_millions
//! ```

#![allow(clippy::print_stdout, reason = "figures for people")]

use std::time::Instant;

use serde_json::json;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::{Clock, Timestamp};
use tidemill_history::limits::RECENT_TIME_MAX;
use tidemill_history::{History, Masks, Mode, Settings};
use tidemill_sinks::{Batch, OpenSink};

use crate::crowd::{Crowd, Size};
use crate::streams::{Folder, START_MS};

/// Where the history goes if it is to stay; one that is there already is asked as it is.
const FOLDER: &str = "TIDEMILL_HISTORY_FOLDER";
/// Ended instances of the large one, in millions.
const MILLIONS: &str = "TIDEMILL_HISTORY_MILLIONS";
/// What a list may cost. Going through 50,000 instances takes more.
const STEPS_MAX: u64 = 200_000;
const DAY_MS: i64 = 24 * 3600 * 1000;
const MONTH_MS: i64 = 29 * DAY_MS;

/// The console's requests: a name, the path below /v2, and the body. `bench/large_history.py` sends the same ones.
fn lists(history: &History) -> Vec<(String, String, serde_json::Value)> {
    let one = |path: &str, body: serde_json::Value, field: &str| {
        let (_, answer) = ask(history, path, &body.to_string());
        let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
        answer["items"][0][field].as_str().unwrap_or_else(|| panic!("{path}: {answer}")).to_owned()
    };
    let failed = json!({"filter": {"state": "ACTIVE", "hasIncident": true}, "page": {"limit": 1}});
    let instance = one("process-instances/search", failed, "processInstanceKey");
    let rare = json!({"filter": {"processDefinitionId": "process_33"}, "page": {"limit": 1}});
    let rare = one("process-definitions/search", rare, "processDefinitionKey");
    let newest = json!([{"field": "startDate", "order": "DESC"}]);
    let last = one("process-instances/search", json!({"sort": newest, "page": {"limit": 1}}), "startDate");
    let since = format!("{}T00:00:00Z", &last[..10]);
    let values = [
        ("@instance", instance.as_str()),
        ("@definition", &rare),
        ("@today", &since),
        ("@process", "process_0"),
        ("@rare_process", "process_33"),
        ("@waiting_process", "process_0"),
        ("@waiting_type", "check-credit"),
        ("@element", "check"),
        ("@error", "*order*timed out*"),
        ("@variable", "orderId"),
        ("@value", "A-4711"),
    ];
    let text = include_str!("console_lists.json").to_owned();
    serde_json::from_str(&values.iter().fold(text, |text, (name, value)| text.replace(name, value))).unwrap()
}

fn ask(history: &History, path: &str, body: &str) -> (u64, String) {
    let before = history.step_count();
    let response = crate::streams::respond(history, "POST", path, body)
        .unwrap_or_else(|error| panic!("{path} {body}: {error}"));
    (history.step_count() - before, crate::streams::json_of(response).to_string())
}

/// A history of this size, in the folder that the environment names or in this one.
fn filled(folder: &Folder, size: Size, start_ms: i64, clock: Clock) -> History {
    let path = std::env::var_os(FOLDER).map_or_else(|| folder.0.clone(), Into::into);
    let is_there = path.join("1").exists();
    let history = History::new(Settings::new(&path, Mode::Full, 10 << 30, 30, Masks::default()), clock);
    if !is_there {
        let start = Instant::now();
        Crowd::fill(&history, size, start_ms);
        println!("written in {:.0} s", start.elapsed().as_secs_f64());
    }
    drop(history.open(PartitionId::FIRST).expect("it opens again"));
    history
}

/// `item_steps` is the additional cost that each item of a page may have.
fn assert_lists_are_cheap(history: &History, item_steps: u64) {
    let mut slow = Vec::new();
    for (name, path, body) in lists(history) {
        let (steps, answer) = ask(history, &path, &body.to_string());
        println!("{steps:>9} {name}");
        let is_none = answer.contains("\"items\":[]");
        assert_eq!(
            is_none,
            [
                "called instances",
                "failing jobs",
                "suspended instances",
                "running instances of a process, by variable"
            ]
            .contains(&name.as_str()),
            "{name}: {answer}"
        );
        // Its filter has alternatives, so SQL counts the 10,000 matches.
        let count_steps = if name == "last worker of waiting jobs" { 100_000 } else { 0 };
        if steps > STEPS_MAX + count_steps + item_steps * body["page"]["limit"].as_u64().unwrap_or(0) {
            slow.push((name, steps));
        }
    }
    assert!(slow.is_empty(), "these go through all that there is: {slow:?}");
}

/// Steps are those of the database: they say what a search costs, whatever the machine does meanwhile.
#[test]
fn lists_cost_no_more_where_there_is_more() {
    let folder = Folder::new("scale");
    // No search takes longer than it may by a clock that stands.
    let (clock, time) = Clock::simulated(Timestamp(START_MS));
    let size = Size { ended: 50_000, span_ms: 2 * DAY_MS, running: 50_000, incidents: 1_000 };
    let history = filled(&folder, size, START_MS, clock);
    let mut store = history.open(PartitionId::FIRST).unwrap();
    // While running instances are in memory, both tiers can fill the page. After their eviction, only one does.
    for item_steps in [100, 0] {
        assert_lists_are_cheap(&history, item_steps);
        time.advance_ns(RECENT_TIME_MAX.as_nanos() as u64);
        crate::streams::settle(&mut store);
        store.flush().unwrap();
    }

    // The matches are too many to be sorted at once, and all but one are older than all other instances.
    let open = rusqlite::Connection::open(folder.0.join("1/open.db")).unwrap();
    let oldest = "SELECT key FROM instance ORDER BY started, key DESC LIMIT 1500";
    let moved = format!(
        "UPDATE instance SET definition = 7 WHERE key IN ({oldest}) OR key = (SELECT max(key) FROM instance)"
    );
    drop(store);
    open.execute(&moved, []).unwrap();
    drop(history.open(PartitionId::FIRST).unwrap());
    let sql = "SELECT key FROM instance WHERE definition = 7 ORDER BY started DESC, key LIMIT 50";
    let mut statement = open.prepare(sql).unwrap();
    let expected: Vec<String> = statement
        .query_map([], |row| row.get::<_, i64>(0))
        .unwrap()
        .map(|key| key.unwrap().to_string())
        .collect();
    let newest = json!([{"field": "startDate", "order": "DESC"}]);
    let body = json!({"filter": {"processDefinitionKey": "7"}, "sort": newest, "page": {"limit": 50}});
    let (steps, response) = ask(&history, "process-instances/search", &body.to_string());
    let response: serde_json::Value = serde_json::from_str(&response).unwrap();
    let keys: Vec<&str> = response["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| item["processInstanceKey"].as_str().unwrap())
        .collect();
    assert_eq!(keys, expected);
    assert!(steps < STEPS_MAX, "{steps}");
}

/// Ten million ended and a million running instances, with times.
#[test]
#[ignore = "takes several GB of disk and many minutes"]
fn lists_of_millions() {
    let folder = Folder::new("millions");
    let clock = Clock::system();
    let now_ms = clock.now().wall.ms();
    let millions = std::env::var(MILLIONS).map_or(10.0, |text| text.parse().expect("a number"));
    let ended = (millions * 1e6) as u64;
    let size = Size { ended, span_ms: MONTH_MS, running: ended / 10, incidents: ended / 5_000 };
    let history = filled(&folder, size, now_ms - MONTH_MS, clock);
    println!("| list | ms, the best of 5 | first | steps |\n|---|---|---|---|");
    for (name, path, body) in lists(&history) {
        let mut times = [0.0; 5];
        let mut steps = 0;
        for time in &mut times {
            let start = Instant::now();
            steps = ask(&history, &path, &body.to_string()).0;
            *time = start.elapsed().as_secs_f64() * 1e3;
        }
        let best = times.iter().copied().fold(f64::MAX, f64::min);
        println!("| {name} | {best:.1} | {:.1} | {steps} |", times[0]);
    }
}

/// Processor time of this thread, us: other programs do not count.
fn processor_us() -> f64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux tells it");
    text.split(' ').next().and_then(|ns| ns.parse::<f64>().ok()).expect("a number") / 1e3
}

/// What the history does with an instance at full load, beside reading the log: 12,000 end in a second.
#[test]
#[ignore = "a measurement"]
fn an_instance_costs_little() {
    let size = Size { ended: 60_000, span_ms: 5_000, running: 0, incidents: 0 };
    let mut batches: Vec<Batch> = Vec::new();
    Crowd::write(size, START_MS, &mut |batch| batches.push(batch));
    for _ in 0..3 {
        let folder = Folder::new("cost");
        let history = History::new(
            Settings::new(&folder.0, Mode::Full, 10 << 30, 30, Masks::default()),
            Clock::system(),
        );
        let mut store = history.open(PartitionId::FIRST).expect("an empty folder");
        let (start, mut taken, mut flushed_ms) = (processor_us(), 0.0, START_MS);
        for batch in &batches {
            let before = processor_us();
            store.deliver(batch).expect("the disk is there");
            taken += processor_us() - before;
            let last_ms = batch.last_timestamp().expect("it has records");
            if last_ms - flushed_ms >= 1_000 {
                store.flush().expect("the disk is there");
                flushed_ms = last_ms;
            }
        }
        store.flush().expect("the disk is there");
        let all = (processor_us() - start) / size.ended as f64;
        println!("{all:.1} us an instance, {:.1} of them to take its records", taken / size.ended as f64);
    }
}
