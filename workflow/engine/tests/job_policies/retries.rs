//! Retry policies: the backoff after failures, and the incident after timeouts.

use serde_json::json;

use super::policy;
use crate::common::bpmn::{Resource, flows, multi_instance_of, process, start, task_with};
use crate::common::commands::{find, rejection};
use crate::common::harness::Harness;

fn properties(settings: &str) -> String {
    let pairs = settings.split_whitespace().map(|setting| setting.split_once('=').unwrap());
    let all: String = pairs
        .map(|(name, value)| format!(r#"<zeebe:property name="io.tidemill:{name}" value="{value}"/>"#))
        .collect();
    format!("<zeebe:properties>{all}</zeebe:properties>")
}

fn with_properties(of_process: &str, of_task: &str, inside: &str) -> Resource {
    let extensions = format!("<bpmn:extensionElements>{}</bpmn:extensionElements>", properties(of_process));
    process(
        "p",
        &[
            extensions,
            start(),
            task_with("work", &properties(of_task), "", inside),
            flows(&["start", "work"]),
        ],
    )
}

/// Fails a job with each of these backoffs of the worker, and returns the times until it can be activated again.
fn delays(harness: &mut Harness, backoffs: &[i64]) -> Vec<i64> {
    harness.create("p", json!({}));
    let mut job = harness.activate("work", 1)[0];
    let delay = |backoff_ms: &i64| {
        let failed_ms = harness.now_ms;
        harness.fail(job, 5, *backoff_ms);
        harness.wait(harness.engine.next_due_ms().map_or(0, |due_ms| due_ms - failed_ms));
        job = harness.activate("work", 1)[0];
        harness.now_ms - failed_ms
    };
    let delays = backoffs.iter().map(delay).collect();
    harness.complete(job, json!({}));
    delays
}

#[test]
fn the_backoff_grows_and_a_workers_own_one_wins() {
    let mut harness = Harness::deployed(&[with_properties("", "", "")]);
    assert_eq!(delays(&mut harness, &[0, 0, 7]), [0, 0, 7]);
    harness.command("JOB_POLICY", "SET", -1, &policy(1, "retryBackoff=1s retryBackoffMax=10s retryJitter=0"));
    assert_eq!(delays(&mut harness, &[0, 0, 7, 0, 0]), [1_000, 2_000, 7, 8_000, 10_000]);
    harness.command("JOB_POLICY", "SET", -1, &policy(1, "retryJitter="));
    let firsts: std::collections::BTreeSet<i64> = (0..30).map(|_| delays(&mut harness, &[0])[0]).collect();
    assert!(firsts.len() > 20 && firsts.iter().all(|delay| (1_000..=1_200).contains(delay)), "{firsts:?}");
    harness.check_replay();
}

#[test]
fn the_model_overrides_single_settings_of_the_policy() {
    let repeated = multi_instance_of(r#"inputCollection="=[1]""#, false, "");
    for inside in ["", &repeated] {
        let mut harness = Harness::deployed(&[with_properties(
            "retryBackoffFactor=3 retryBackoff=9s",
            "retryBackoff=PT0.1S",
            inside,
        )]);
        harness.command("JOB_POLICY", "SET", -1, &policy(1, "retryBackoff=1h retryJitter=0"));
        assert_eq!(delays(&mut harness, &[0, 0, 0]), [100, 300, 900]);
    }
}

#[test]
fn an_invalid_property_is_rejected_with_its_name() {
    for (settings, expected) in [
        (
            "retryBackoff=soon",
            "The property 'io.tidemill:retryBackoff' is 'soon', but must be a positive duration",
        ),
        ("maxTimeouts=0", "'io.tidemill:maxTimeouts' is '0'"),
        ("retryBackoff=2s retryBackoffMax=1s", "is shorter than"),
        ("idempotentBusinessId=true", "belongs to the process"),
    ] {
        let records = Harness::new().deploy_bytes(&[with_properties("", settings, "")]);
        assert!(rejection(&records).contains(expected), "{}", rejection(&records));
    }
}

#[test]
fn timeouts_end_in_an_incident_whose_resolution_starts_the_count_again() {
    let mut harness = Harness::deployed(&[with_properties("", "maxTimeouts=2", "")]);
    let instance = harness.create("p", json!({}));
    let job = harness.activate("work", 1)[0];
    harness.suspend(instance);
    harness.wait(600_000);
    harness.resume(instance);
    for _ in 0..2 {
        assert_eq!(harness.activate("work", 1), [job]);
        assert!(find(&harness.wait(600_000), "INCIDENT", "CREATED").is_none());
        assert_eq!(harness.activate("work", 1), [job]);
        let records = harness.wait(600_000);
        let incident = &find(&records, "INCIDENT", "CREATED").unwrap()["value"];
        assert_eq!(incident["errorType"], "JOB_NO_RETRIES");
        assert_eq!(incident["errorMessage"], "The job has timed out 2 time(s), and its 'maxTimeouts' is 2.");
        assert!(harness.activate("work", 1).is_empty());
        harness.command("JOB", "UPDATE_RETRIES", job, &json!({"retries": 1}));
        harness.resolve_incident();
    }
    harness.complete_next("work", json!({}));
    harness.check_no_instance();
}
