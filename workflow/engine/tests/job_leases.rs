//! Only the latest activation of a leased job can report on it.

use serde_json::{Value, json};
use tidemill_engine::limits::JOBS_PASSED_OVER_MAX;
use tidemill_record::frame::StreamOpenFrame;

use crate::common::bpmn::{Resource, flows, node, process, start, task_with};
use crate::common::commands::{find, rejection};
use crate::common::harness::Harness;
use crate::common::scenario::check;

fn work(extensions: &str) -> Resource {
    process("p", &[start(), task_with("work", extensions, "", ""), flows(&["start", "work"])])
}

/// Activates jobs for one second and returns the batch.
fn activate(harness: &mut Harness, mut request: Value) -> Value {
    (request["type"], request["timeout"], request["maxJobsToActivate"]) =
        (json!("work"), json!(1_000), json!(1_000));
    harness.poll(&request)
}

fn lease(harness: &mut Harness) -> (i64, Value) {
    let batch = activate(harness, json!({"withLease": true}));
    (batch["jobKeys"][0].as_i64().expect("a job"), batch["jobs"][0]["jobLeaseToken"].clone())
}

#[test]
fn commands_need_the_token_of_the_latest_activation() {
    check(&[work("")], &json!({}), |harness, _| {
        let (job, old) = lease(harness);
        let send = |harness: &mut Harness, intent: &str, token: &Value| {
            let value = json!({"jobLeaseToken": token, "retries": 2, "timeout": 1_000, "changedAttributes": ["priority"]});
            rejection(&harness.command("JOB", intent, job, &value)).to_owned()
        };
        assert_eq!(send(harness, "FAIL", &old), "");
        assert!(harness.activate("work", 1).is_empty(), "a leased job is not given out without a lease");
        let (_, current) = lease(harness);
        for intent in ["COMPLETE", "FAIL", "THROW_ERROR"] {
            assert!(send(harness, intent, &Value::Null).contains("no lease token was given"), "{intent}");
            assert!(send(harness, intent, &old).contains("not the current one"), "{intent}");
        }
        for intent in ["UPDATE_RETRIES", "UPDATE_TIMEOUT", "UPDATE"] {
            assert!(send(harness, intent, &old).contains("not the current one"), "{intent}");
            assert_eq!(
                send(harness, intent, &Value::Null) + &send(harness, intent, &current),
                "",
                "{intent}"
            );
        }
        assert_eq!(send(harness, "COMPLETE", &current), "");
    });
}

#[test]
fn a_leased_job_is_pushed_only_to_streams_with_leases() {
    check(&[work("")], &json!({}), |harness, _| {
        let (job, old) = lease(harness);
        for (stream_id, with_lease) in [(1, false), (2, true)] {
            let stream =
                StreamOpenFrame { job_type: "work", timeout: 60_000, credit: 9, ..Default::default() };
            assert!(harness.engine.open_stream(&StreamOpenFrame { stream_id, with_lease, ..stream }));
        }
        let caused = harness.wait(2_000);
        assert_eq!(harness.pushes, [(2, job)]);
        let token = &find(&caused, "JOB_BATCH", "ACTIVATED").unwrap()["value"]["jobs"][0]["jobLeaseToken"];
        assert!(token.is_string() && *token != old);
        harness.command("JOB", "COMPLETE", job, &json!({"jobLeaseToken": token}));
    });
}

#[test]
fn a_suspension_keeps_the_lease_and_the_priority() {
    check(&[work(r#"<zeebe:jobPriorityDefinition priority="4"/>"#)], &json!({}), |harness, instance| {
        let (job, old) = lease(harness);
        harness.command("PROCESS_INSTANCE", "SUSPEND", instance, &json!({}));
        harness.wait(2_000);
        assert_eq!(activate(harness, json!({"withLease": true}))["jobKeys"], json!([]));
        harness.command("PROCESS_INSTANCE", "RESUME", instance, &json!({}));
        assert!(harness.activate("work", 1).is_empty());
        let batch = activate(harness, json!({"withLease": true}));
        let token = &batch["jobs"][0]["jobLeaseToken"];
        assert!(batch["jobs"][0]["priority"] == 4 && *token != old);
        harness.command("JOB", "COMPLETE", job, &json!({"jobLeaseToken": token}));
    });
}

#[test]
fn the_job_of_an_ad_hoc_sub_process_has_a_lease_a_priority_and_links() {
    let extensions = r#"<bpmn:extensionElements><zeebe:taskDefinition type="work"/><zeebe:jobPriorityDefinition priority="4"/>
        <zeebe:linkedResources><zeebe:linkedResource resourceId="prompt.txt" resourceType="text"/></zeebe:linkedResources>
        </bpmn:extensionElements><bpmn:task id="tool"/>"#;
    let agent = process(
        "p",
        &[start(), node("adHocSubProcess", "agent", "", extensions), flows(&["start", "agent"])],
    );
    check(&[agent, ("prompt.txt".to_owned(), b"text".to_vec())], &json!({}), |harness, _| {
        for result in [
            json!({"activateElements": [{"elementId": "tool"}]}),
            json!({"isCompletionConditionFulfilled": true}),
        ] {
            let batch = activate(harness, json!({"withLease": true}));
            let (key, job) = (batch["jobKeys"][0].as_i64().unwrap(), &batch["jobs"][0]);
            assert!(job["priority"] == 4 && job["customHeaders"]["linkedResources"].is_string(), "{job}");
            assert!(
                rejection(&harness.command("JOB", "COMPLETE", key, &json!({"result": result})))
                    .contains("leased")
            );
            harness.command(
                "JOB",
                "COMPLETE",
                key,
                &json!({"result": result, "jobLeaseToken": job["jobLeaseToken"]}),
            );
        }
    });
}

#[test]
fn a_poll_continues_behind_many_leased_jobs() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[work(r#"<zeebe:jobPriorityDefinition priority="=urgency"/>"#)]);
    harness.create("p", json!({"urgency": -1}));
    let plain = harness.activate("work", 1);
    for _ in 0..JOBS_PASSED_OVER_MAX {
        harness.create("p", json!({"urgency": 5}));
    }
    while activate(&mut harness, json!({"withLease": true}))["jobKeys"] != json!([]) {}
    harness.wait(700_000);
    let first = activate(&mut harness, json!({}));
    assert_eq!((&first["jobKeys"], &first["truncated"]), (&json!([]), &json!(true)));
    let second =
        activate(&mut harness, json!({"fromKey": first["fromKey"], "fromPriority": first["fromPriority"]}));
    assert_eq!(second["jobKeys"], json!(plain));
}

#[test]
fn a_result_must_fit_the_kind_of_the_job() {
    check(&[work("")], &json!({}), |harness, _| {
        let job = harness.activate("work", 1)[0];
        for result in [json!({"denied": true}), json!({"activateElements": [{"elementId": "a"}]})] {
            let refused = harness.command("JOB", "COMPLETE", job, &json!({"result": result}));
            assert!(rejection(&refused).contains("its kind is 'BPMN_ELEMENT'"), "{result}");
        }
        harness.command("JOB", "COMPLETE", job, &json!({"result": {"type": "AD_HOC_SUB_PROCESS"}}));
    });
}
