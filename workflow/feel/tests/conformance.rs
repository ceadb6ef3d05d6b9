//! Compares results with recorded ones: of the reference implementation's test suite, of the standard's test kit and of
//! a third implementation.

#![allow(clippy::print_stdout)] // The output lists different results.

use crate::judge::{corpus, is_expected};
use serde_json::Value;
use tidemill_feel::corpus::answer_line;

/// The number of lines with the expected result, and the number of all lines.
fn judge(name: &str) -> Option<(usize, usize)> {
    let lines = corpus(name)?;
    let mut passed = 0;
    for line in &lines {
        let case: Value = serde_json::from_str(line).expect("a corpus line is JSON");
        let answer: Value = serde_json::from_str(&answer_line(line)).expect("an answer is JSON");
        if is_expected(&case, &answer["result"]) {
            passed += 1;
        } else {
            println!("{} expected {} got {}", case["expression"], case["expected"], answer["result"]);
        }
    }
    Some((passed, lines.len()))
}

#[test]
fn the_reference_suite_passes() {
    if let Some((passed, total)) = judge("feel-scala.jsonl") {
        assert_eq!(passed, total, "the reference engine's own suite");
    }
}

#[test]
fn the_standard_test_kit_passes_mostly() {
    if let Some((passed, total)) = judge("feel-tck.jsonl") {
        assert!(passed * 1000 >= total * 980, "{passed} of {total}");
    }
}

#[test]
fn a_third_engine_agrees_mostly() {
    if let Some((passed, total)) = judge("feelin.jsonl") {
        assert!(passed * 1000 >= total * 885, "{passed} of {total}");
    }
}

/// Warnings are equal to those of the reference implementation.
#[test]
fn warnings_agree() {
    let Some(lines) = corpus("feel-scala.jsonl") else { return };
    for line in lines {
        let case: Value = serde_json::from_str(&line).expect("a corpus line is JSON");
        if case["failures"].is_array() {
            let answer: Value = serde_json::from_str(&answer_line(&line)).expect("an answer is JSON");
            assert_eq!(answer["failures"], case["failures"], "{}", case["expression"]);
        }
    }
}

#[test]
fn malformed_texts_have_a_result() {
    let Some(lines) = corpus("malformed.jsonl") else { return };
    for line in lines {
        let answer: Value = serde_json::from_str(&answer_line(&line)).expect("an answer is JSON");
        assert!(answer["result"]["t"].is_string(), "{line}");
    }
}
