//! Runs each benchmark and corpus runner briefly.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::Value;

fn run(arguments: &str, input: &str) -> Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidemill-lab"));
    let mut child =
        command.args(arguments.split(' ')).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{arguments}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn each_benchmark_reports_its_rates_and_a_baseline() {
    for arguments in [
        "engine --instances 20 --rounds 1",
        "ring --frames 5000 --wakes 20",
        "feel --evaluations 100 --rounds 1",
        "state --instances 50,100 --worked 100",
    ] {
        let report = run(&format!("bench {arguments} --json"), "");
        let rows = report["rows"].as_array().unwrap();
        assert!(rows.iter().any(|row| row["is_limit"] == true), "{report}");
        assert!(rows.iter().all(|row| row["per_second"].as_f64() > Some(0.0)), "{report}");
    }
}

#[test]
fn a_corpus_gets_one_response_per_line() {
    let response = run("corpus feel", r#"{"id": "sum", "expression": "40 + 2"}"#);
    assert!(response["id"] == "sum" && response["result"].to_string().contains("42"), "{response}");
}
