//! Compares results of decisions with those of the standard's test kit and of Zeebe. The differences are listed in
//! `MISSES.md`.

#![allow(clippy::print_stdout, reason = "the output lists different results")]

use crate::judge::{corpus, is_expected, same};
use serde_json::Value;
use std::collections::HashMap;
use tidemill_dmn::corpus::Corpus;

/// The number of test cases, of 2,427, that have the expected result.
const PASSED_MIN: usize = 2_401;
/// The number of results that differ from Zeebe's.
const DIFFERENT_MAX: usize = 2;

fn answers(lines: &[String]) -> Vec<(Value, Value)> {
    let models = tidemill_testkit::shared("conformance/feel/dmn-tck").expect("the corpus is there");
    let mut corpus = Corpus::new(|model: &str| std::fs::read(models.join(model)));
    let answer = |line: &String| {
        let case = serde_json::from_str(line).expect("a corpus line is JSON");
        let answer: Value = serde_json::from_str(&corpus.answer_line(line)).expect("an answer is JSON");
        (case, answer["result"].clone())
    };
    lines.iter().map(answer).collect()
}

#[test]
fn decisions_of_the_compatibility_kit() {
    let Some(lines) = corpus("dmn-tck.jsonl") else { return };
    let mut passed = 0;
    for (case, result) in answers(&lines) {
        if is_expected(&case, &result) {
            passed += 1;
        } else {
            println!("{} expected {} got {result}", case["id"], case["expected"]);
        }
    }
    println!("{passed} of {}", lines.len());
    assert!(passed >= PASSED_MIN, "{passed} of {} pass, {PASSED_MIN} did", lines.len());
}

#[test]
fn values_of_the_reference_engine() {
    let Some(lines) = corpus("dmn-tck.jsonl") else { return };
    let reference = corpus("baseline/camunda-dmn-plain.jsonl").expect("the corpus is there");
    let parsed = reference.iter().map(|line| serde_json::from_str::<Value>(line).expect("an answer is JSON"));
    let reference: HashMap<String, Value> = parsed
        .map(|answer| (answer["id"].as_str().unwrap_or("").to_string(), answer["result"].clone()))
        .collect();
    let mut different = 0;
    for (case, result) in answers(&lines) {
        let Some(expected) = reference.get(case["id"].as_str().unwrap_or("")) else { continue };
        let has_value = !matches!(expected["t"].as_str(), Some("null" | "error"));
        if has_value && !same(expected, &result) {
            println!("{} reference {expected} ours {result}", case["id"]);
            different += 1;
        }
    }
    assert!(different <= DIFFERENT_MAX, "{different} values differ, {DIFFERENT_MAX} did");
}

#[test]
fn invalid_lines_have_an_error_as_result() {
    let mut corpus = Corpus::new(|_: &str| Err(std::io::Error::other("no such model")));
    for line in ["", "[", "1", "{}", "{\"id\": \"a\"}", "{\"id\": \"a\", \"model\": \"m\", \"decision\": 1}"]
    {
        let answer: Value = serde_json::from_str(&corpus.answer_line(line)).expect("an answer is JSON");
        assert_eq!(answer["result"]["t"], "error", "{line}");
    }
}
