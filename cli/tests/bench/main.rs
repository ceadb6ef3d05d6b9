//! Each subject of `tidemill bench` measures for a moment: results in the common form, and nothing left behind.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

/// For what takes a moment, on machines that stand still at times.
const PATIENCE: Duration = Duration::from_secs(60);

/// A folder of a test.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("tidemill-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&path).expect("the folder for temporary files is writable");
        Self(path)
    }

    fn tidemill(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidemill"));
        let command = command.args(arguments).current_dir(&self.0).stdin(Stdio::null());
        command.output().expect("the program can be started")
    }

    fn names(&self) -> Vec<String> {
        let entries = std::fs::read_dir(&self.0).expect("the folder can be read");
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn number(row: &Value, name: &str) -> f64 {
    row[name].as_f64().unwrap_or_else(|| panic!("{name} is no number: {row}"))
}

/// Rows have rates, and percentiles that rise. Each group has a limit, and others are compared with it.
fn check_rows(report: &Value) {
    let rows = report["rows"].as_array().expect("there are rows");
    assert!(rows.iter().any(|row| row["is_limit"] == true), "there is a limit: {report}");
    for row in rows {
        assert!(number(row, "per_second") > 0.0, "{row}");
        let latency = row["latency_us"].as_object();
        for two in ["p50", "p90", "p99", "p99.9", "p99.99"].windows(2) {
            assert!(
                latency.is_none_or(|latency| latency[two[0]].as_f64() <= latency[two[1]].as_f64()),
                "{row}"
            );
        }
        assert!(row["is_limit"] == true || number(row, "ratio") > 0.0, "{row}");
    }
}

/// Runs a subject and returns its results.
fn measure(subject: &str, flags: &str) -> Value {
    let folder = Folder::new(&format!("bench-{subject}-{}", flags.len()));
    let arguments: Vec<&str> = ["bench", subject, "--output=json", "--page", "page.html"]
        .into_iter()
        .chain(flags.split_whitespace())
        .collect();
    let done = folder.tidemill(&arguments);
    let complaint = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success(), "{subject} {flags}: {complaint}");
    let report = serde_json::from_slice::<Value>(&done.stdout).expect("one JSON object")["data"].take();
    assert_eq!(report["subject"], subject);
    check_rows(&report);
    assert_eq!(folder.names(), ["page.html"], "nothing else is left");
    let page = std::fs::read_to_string(folder.0.join("page.html")).expect("the page was written");
    assert!(page.starts_with("<!doctype html>") && page.trim_end().ends_with("</html>"), "{page:.200}");
    assert_eq!(
        page.matches("<td").count(),
        report["rows"].as_array().unwrap().len() * 9,
        "all figures are there"
    );
    report
}

fn rows_of<'a>(report: &'a Value, name: &str) -> Vec<&'a Value> {
    report["rows"].as_array().unwrap().iter().filter(|row| row["name"] == name).collect()
}

#[test]
fn the_log_on_the_disk() {
    let short = "--sizes 256 --in-flight 4 --rounds 1 --round-ms 200";
    let appends = measure("journal", short);
    assert_eq!(rows_of(&appends, "tidemill")[0]["in_flight"], 4);
    assert_eq!(appends["points"][0]["subjects"][0]["name"], "raw", "as in release 0.1");
    measure("journal", "--encoding --sizes 4096 --in-flight 64 --rounds 1");
    measure("journal", "--recovery 4M --sizes 4096");
    let total = measure("journal", "--total 1M --sizes 1024 --in-flight 64 --round-ms 20000");
    assert_eq!(total["rows"].as_array().unwrap().len(), 2, "the journal and its limit");
}

#[test]
fn instances_of_a_broker() {
    let instances = measure("e2e", "--in-flight 2 --rates 20 --seconds 3 --settings=--partitions=1");
    for row in rows_of(&instances, "instances with one task") {
        assert!(number(row, "cpu_us") > 0.0 && number(row, "bytes") > 0.0, "{row}");
    }
    let stages = instances["stages"].as_array().unwrap();
    assert!(
        stages.len() == 2 && stages.iter().all(|stage| number(&stage["mean_us"], "engine") > 0.0),
        "{stages:?}"
    );
}

#[test]
fn long_running_orders_with_a_backlog_and_searches() {
    let flags = "bench production --output=json --waiting 50 --rates 2 --seconds 2 --payment-seconds 1 --settings=--partitions=2";
    let done = Folder::new("bench-production").tidemill(&flags.split(' ').collect::<Vec<_>>());
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let report = serde_json::from_slice::<Value>(&done.stdout).expect("one JSON object")["data"].take();
    for name in ["orders", "steps", "searches"] {
        assert!(number(&rows_of(&report, name)[0]["latency_us"], "p50") > 0.0, "{name}: {report}");
    }
    assert!(
        number(rows_of(&report, "orders")[0], "cpu_us") > 0.0
            && number(&report["runs"][0], "memory_bytes") > 0.0,
        "{report}"
    );
}

/// The benchmark fails unless each order has the expected receipt and a complete history.
#[test]
fn orders_on_three_replicas() {
    let report =
        measure("order", "--brokers 3 --in-flight 2 --rates 4 --seconds 1 --settings=--partitions=2");
    assert_eq!(rows_of(&report, "orders with their history").len(), 2, "{report}");
}

#[test]
fn replicated_appends() {
    let report = measure("replicated", "--brokers 1 --in-flight 1,8 --total 4K --seconds 60 --warmup 0.1");
    let appends = rows_of(&report, "appends");
    // So few take less than the kernel counts.
    assert!(appends.len() == 2 && appends[1]["cpu_us"].is_number(), "{report}");
    assert!(
        (16..30).contains(&report["counts"][1]["records"].as_u64().unwrap()),
        "it ends with the total: {report}"
    );
}

/// Brokers end with a benchmark that is killed, and their data go.
#[test]
fn a_killed_benchmark_leaves_nothing() {
    let folder = Folder::new("bench-killed");
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidemill"));
    let command =
        command.args(["bench", "e2e", "--in-flight", "1", "--seconds", "600"]).current_dir(&folder.0);
    let mut killed = command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it can be started");
    // A broker that finds its port taken reports that first, and is started again.
    let mut lines = BufReader::new(killed.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap() == "measuring: 1 in flight"));
    assert_eq!(folder.names().len(), 1);
    killed.kill().unwrap();
    killed.wait().unwrap();
    let begin = Instant::now();
    while !folder.names().is_empty() {
        assert!(begin.elapsed() < PATIENCE, "left: {:?}", folder.names());
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn bad_options_are_refused() {
    let folder = Folder::new("bench-refused");
    std::fs::create_dir(folder.0.join("kept")).unwrap();
    for (arguments, expected) in [
        (vec!["bench", "e2e", "--in-flight", "0"], "--in-flight"),
        (vec!["bench", "e2e", "--rates", "0"], "a rate per second"),
        (vec!["bench", "production", "--rates", "0"], "--rates"),
        (vec!["bench", "e2e", "--seconds", "NaN"], "--seconds"),
        (vec!["bench", "e2e", "--page", "not/there.html"], "--page"),
        (vec!["bench", "journal", "--total", "many"], "2G"),
        // What was there before is never removed.
        (vec!["bench", "scratch", "kept"], "cannot create kept"),
    ] {
        let done = folder.tidemill(&arguments);
        let complaint = String::from_utf8_lossy(&done.stderr);
        assert!(!done.status.success() && complaint.contains(expected), "{arguments:?}: {complaint}");
    }
    assert_eq!(folder.names(), ["kept"]);
    assert!(Path::new(&folder.0).join("kept").exists());
}
