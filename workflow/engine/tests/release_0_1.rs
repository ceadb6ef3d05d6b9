//! Until an upgrade is finished, a leader of this release writes only what replicas of release 0.1 can apply.

use crate::common::bpmn::{end, flows, gateway, lunch, process, start, task};
use crate::common::commands::find;
use crate::common::golden::all;
use crate::common::harness::{Harness, config};
use crate::common::scenarios;
use serde_json::{Value, json};
use tidemill_base::level::{AgreedLevel, Level};
use tidemill_engine::EngineConfig;

/// The events that release 0.1 applies: value type, record version, intents.
const APPLIED: [(&str, i64, &str); 35] = [
    (
        "PROCESS_INSTANCE",
        1,
        "ELEMENT_ACTIVATING ELEMENT_ACTIVATED ELEMENT_COMPLETING ELEMENT_COMPLETED ELEMENT_TERMINATING \
         ELEMENT_TERMINATED SEQUENCE_FLOW_TAKEN ELEMENT_MIGRATED",
    ),
    ("PROCESS_INSTANCE_MIGRATION", 1, "MIGRATED"),
    ("PROCESS_INSTANCE_MODIFICATION", 1, "MODIFIED"),
    (
        "USER_TASK",
        1,
        "CREATING CREATED ASSIGNING ASSIGNED UPDATING UPDATED MIGRATED COMPLETING COMPLETED CANCELING CANCELED",
    ),
    ("VARIABLE", 1, "CREATED UPDATED MIGRATED"),
    (
        "JOB",
        1,
        "CREATED COMPLETED TIMED_OUT FAILED RETRIES_UPDATED CANCELED ERROR_THROWN RECURRED_AFTER_BACKOFF YIELDED \
         TIMEOUT_UPDATED MIGRATED",
    ),
    ("JOB_BATCH", 1, "ACTIVATED"),
    ("PROCESS_EVENT", 1, "TRIGGERING TRIGGERED"),
    ("TIMER", 1, "CREATED TRIGGERED CANCELED MIGRATED"),
    ("MESSAGE", 1, "PUBLISHED EXPIRED"),
    ("MESSAGE_START_EVENT_SUBSCRIPTION", 1, "CREATED CORRELATED DELETED"),
    ("SIGNAL_SUBSCRIPTION", 1, "CREATED DELETED MIGRATED"),
    ("COMPENSATION_SUBSCRIPTION", 1, "CREATED TRIGGERED COMPLETED DELETED"),
    ("MESSAGE_SUBSCRIPTION", 1, "CREATED CORRELATING CORRELATED REJECTED DELETED MIGRATED"),
    ("PROCESS_MESSAGE_SUBSCRIPTION", 1, "CREATING CREATED CORRELATED DELETING DELETED MIGRATED"),
    ("INCIDENT", 1, "CREATED RESOLVED MIGRATED"),
    ("PROCESS", 2, "CREATED"),
    ("PROCESS", 1, "DELETING DELETED"),
    ("DEPLOYMENT", 2, "CREATED"),
    ("DECISION", 2, "CREATED"),
    ("DECISION", 1, "DELETED"),
    ("DECISION_REQUIREMENTS", 1, "CREATED DELETED"),
    ("FORM", 2, "CREATED"),
    ("FORM", 1, "DELETED"),
    ("RESOURCE_DELETION", 1, "DELETING DELETED"),
    ("SIGNAL", 1, "BROADCASTED"),
    ("ESCALATION", 1, "ESCALATED NOT_ESCALATED"),
    ("DECISION_EVALUATION", 1, "EVALUATED FAILED"),
    ("COMMAND_DISTRIBUTION", 1, "STARTED DISTRIBUTING ACKNOWLEDGED FINISHED"),
    ("CLUSTER", 1, "CHANGED MOVING ARRIVED RECOVERED"),
    ("TOPIC", 1, "CREATED"),
    ("ERROR", 1, "CREATED"),
    ("PROCESS_INSTANCE_CREATION", 1, "CREATED"),
    ("PROCESS_INSTANCE_RESULT", 1, "COMPLETED"),
    ("VARIABLE_DOCUMENT", 1, "UPDATED"),
];

fn is_applied(record: &Value) -> bool {
    let (value_type, intent) = (record["valueType"].as_str().unwrap(), record["intent"].as_str().unwrap());
    let version = record["recordVersion"].as_i64().unwrap();
    APPLIED.iter().any(|(known, of, intents)| {
        (*known, *of) == (value_type, version) && intents.split(' ').any(|known| known == intent)
    })
}

/// Checks the events of the last entry.
fn check_last_entry(harness: &Harness) {
    let last = harness.log.last().map_or(0, |entry| tidemill_record::records(&entry.bytes).count());
    let records = &harness.records[harness.records.len() - last..];
    for event in records.iter().filter(|record| record["recordType"] == "EVENT") {
        assert!(is_applied(event), "release 0.1 cannot apply {event}");
    }
}

fn unfinished() -> Harness {
    let level = AgreedLevel::new(Level::RELEASE_0_1);
    let mut harness = Harness::with(EngineConfig { level, ..config() });
    harness.after_entry = Some(check_last_entry);
    harness
}

#[test]
fn all_scenarios_write_what_release_0_1_applies() {
    let folder = scenarios();
    let mut event_count = 0;
    for golden in all(&folder) {
        let mut harness = unfinished();
        golden.drive(&mut harness, &folder);
        harness.check_replay();
        event_count += harness.records.iter().filter(|record| record["recordType"] == "EVENT").count();
    }
    assert!(event_count > 5_000, "only {event_count} events");
}

/// Release 0.1 activates a joining inclusive gateway for each token. What has begun like that goes on after the upgrade.
#[test]
fn inclusive_gateways_join_from_the_upgrade_on() {
    let mut harness = unfinished();
    harness.deploy_bytes(&[lunch()]);
    let create = |harness: &mut Harness| harness.create("lunch", json!({"go": ["a", "b"]}));
    let before = create(&mut harness);
    assert_eq!((harness.complete_jobs("a"), harness.complete_jobs("after")), (1, 1));
    harness.config.level.raise(Level::LATEST);
    harness.after_entry = None;
    assert_eq!((harness.complete_jobs("b"), harness.complete_jobs("after")), (1, 1));
    assert!(harness.is_completed(before), "it does not wait for a token that passed");
    let later = create(&mut harness);
    assert_eq!((harness.complete_jobs("a"), harness.complete_jobs("after")), (1, 0));
    assert_eq!((harness.complete_jobs("b"), harness.complete_jobs("after")), (1, 1));
    assert!(harness.is_completed(later));
    harness.check_replay();
}

#[test]
fn new_job_features_do_not_deploy_before_the_upgrade_is_finished() {
    use crate::common::bpmn::{multi_instance_of, task_with};
    let listener = |event: &str, inside: &str| {
        format!(
            r#"<zeebe:executionListeners><zeebe:executionListener eventType="{event}" type="l">{inside}
            </zeebe:executionListener></zeebe:executionListeners>"#
        )
    };
    let with =
        |extension: &str, inside: &str| process("p", &[start(), task_with("a", extension, "", inside)]);
    let link = r#"<zeebe:linkedResources><zeebe:linkedResource resourceId="r" resourceType="RPA"/></zeebe:linkedResources>"#;
    for resource in [
        with(r#"<zeebe:jobPriorityDefinition priority="1"/>"#, ""),
        with(link, ""),
        with(
            &listener("end", r#"<zeebe:taskHeaders><zeebe:header key="k" value="v"/></zeebe:taskHeaders>"#),
            "",
        ),
        with(&listener("beforeAll", ""), &multi_instance_of(r#"inputCollection="=[]""#, false, "")),
        process(
            "p",
            &[
                format!("<bpmn:extensionElements>{}</bpmn:extensionElements>", listener("cancel", "")),
                start(),
            ],
        ),
        ("notes.txt".to_owned(), b"text".to_vec()),
    ] {
        let (mut harness, resources) = (unfinished(), [resource]);
        let refused = harness.deploy_bytes(&resources);
        let reason = refused.last().unwrap()["rejectionReason"].as_str().unwrap();
        assert!(reason.contains("upgrade --finish"), "{reason}");
        harness.config.level.raise(Level::LATEST);
        harness.after_entry = None;
        assert!(find(&harness.deploy_bytes(&resources), "DEPLOYMENT", "CREATED").is_some());
    }
}

/// Nothing of a command remains that would need a later release, and its client hears what to do.
#[test]
fn commands_that_need_the_new_release_name_the_way_out() {
    let mut harness = unfinished();
    let parts = |id: &str| {
        let parts = [start(), gateway("parallel", "fork"), task("a"), task("b"), gateway("parallel", "join")];
        let more = [end("end"), flows(&["start", "fork", "a", "join", "end"]), flows(&["fork", "b", "join"])];
        process(id, &[parts.as_slice(), more.as_slice()].concat())
    };
    let deployed = harness.deploy_bytes(&[parts("old"), parts("new")]);
    let target = find(&deployed, "DEPLOYMENT", "CREATED").unwrap()["value"]["processesMetadata"][1]
        ["processDefinitionKey"]
        .clone();
    let instance = harness.create("old", json!({}));
    // The token that waits at the gateway would move to the new definition.
    assert_eq!(harness.complete_jobs("a"), 1);
    let mapped: Vec<Value> =
        ["b", "join"].map(|id| json!({"sourceElementId": id, "targetElementId": id})).into();
    let value = json!({"targetProcessDefinitionKey": target, "mappingInstructions": mapped,
        "processInstanceKey": instance});
    let refused = harness.command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", instance, &value);
    let reason = refused.last().unwrap()["rejectionReason"].as_str().unwrap();
    assert!(reason.contains("tidemill cluster upgrade --finish"), "{reason}");
    assert_eq!(refused.len(), 2, "the command and its rejection");
    let tagged = json!({"bpmnProcessId": "old", "version": -1, "tags": ["urgent"]});
    let refused = harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &tagged);
    assert!(refused.last().unwrap()["rejectionReason"].as_str().unwrap().contains("upgrade --finish"));
    harness.config.level.raise(Level::LATEST);
    harness.after_entry = None;
    let migrated = harness.command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", instance, &value);
    assert!(find(&migrated, "PROCESS_INSTANCE_MIGRATION", "MIGRATED").is_some(), "{migrated:?}");
    harness.check_replay();
}
