//! Automatic mapping, and the dry runs of migrations and modifications.

use serde_json::{Value, json};
use tidemill_record::value::{MigrationRequestValue, PlanValue, Value as _};
use tidemill_record::{ProcessInstanceMigrationIntent as Migration, ValueType};

use crate::common::bpmn::{
    boundary, compensated_by, flow, gateway, multi_instance_of, task_with, throw, undo,
};
use crate::common::cold_file::ColdFile;
use crate::common::commands::rejection;
use crate::common::harness::Harness;
use crate::common::migration::MigrationTest;
use crate::common::paths::{element, for_each, mappings, message, path, scope, task, timer};

const DAY_MS: i64 = 86_400_000;

/// Requests a dry run, checks that it leaves no trace, and returns the plan.
fn dry_run(harness: &mut Harness, request: impl FnOnce(&mut Harness) -> Vec<Value>) -> Value {
    let traces = |it: &Harness| {
        (it.engine.digest(), it.engine.next_position(), it.sent.len(), it.jobs_available.len())
    };
    let (before, answer_count) = (traces(harness), harness.answers.len());
    assert!(request(harness).is_empty());
    assert_eq!((traces(harness), harness.answers.len()), (before, answer_count + 1));
    let mut plan = String::new();
    PlanValue::take(&harness.answers[answer_count].value).expect("a plan").print(&mut plan);
    serde_json::from_str(&plan).expect("JSON")
}

/// The warnings as `TYPE element`.
fn warnings(plan: &Value) -> Vec<String> {
    let text = |it: &Value| it.as_str().expect("a text").to_owned();
    plan["warnings"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|it| text(&it["type"]) + " " + &text(&it["elementId"]))
        .collect()
}

/// Plans a migration and then runs it. Both must have the same outcome.
fn migrate(test: &mut MigrationTest, mode: &str, mapped: &[(&str, &str)]) -> Value {
    let pairs: Vec<_> =
        mapped.iter().map(|(from, to)| json!({"sourceElementId": from, "targetElementId": to})).collect();
    let request = json!({"processInstanceKey": test.instance, "autoMapping": mode, "mappingInstructions": pairs,
        "targetProcessDefinitionKey": test.harness.keys_of("PROCESS", "CREATED")[1]});
    let (key, mut value) = (test.instance, Vec::new());
    MigrationRequestValue::put_json(&request, &mut value).expect("a valid request");
    let send = |harness: &mut Harness, intent: Migration| {
        harness.raw_command(ValueType::ProcessInstanceMigration, intent.into(), key, value.clone())
    };
    let plan = dry_run(&mut test.harness, |harness| send(harness, Migration::DryRun));
    let caused = send(&mut test.harness, Migration::MapAndMigrate);
    assert_eq!(caused[0]["intent"], "MIGRATE");
    assert_eq!(caused[0]["value"]["mappingInstructions"], plan["mappingInstructions"]);
    assert_eq!(plan["rejectionReason"], rejection(&caused));
    plan
}

/// Plans a modification and then runs it. Both must have the same outcome.
fn modify(test: &mut MigrationTest, moves: &[(&str, &str)]) -> Value {
    let instruction = |(from, to): &(&str, &str)| {
        json!({"sourceElementId": from, "targetElementId": to,
        "inferAncestorScopeFromSourceHierarchy": true})
    };
    let key = test.instance;
    let value = json!({"processInstanceKey": key, "moveInstructions": moves.iter().map(instruction).collect::<Vec<_>>()});
    let plan =
        dry_run(&mut test.harness, |it| it.command("PROCESS_INSTANCE_MODIFICATION", "DRY_RUN", key, &value));
    let caused = test.harness.command("PROCESS_INSTANCE_MODIFICATION", "MODIFY", key, &value);
    assert_eq!(plan["rejectionReason"], rejection(&caused));
    plan
}

/// The task `id` with non-interrupting boundary events. Each leads to a task named `after_EVENT`.
fn waiting(id: &str, events: &[(&str, String)]) -> Vec<String> {
    let mut parts = vec![task(id, ""), path(&format!("start {id} end"))];
    for (event, definition) in events {
        let after = format!("after_{event}");
        parts.push(boundary(event, id, false, definition, &after) + &task(&after, ""));
    }
    parts
}

fn days(count: u32) -> String {
    timer("Duration", &format!("P{count}D"))
}

fn instance_of(parts: &[String]) -> MigrationTest {
    MigrationTest::new(parts, parts, json!({"id": "a"}))
}

#[test]
fn events_are_kept_unless_they_are_reset() {
    let events = [("deadline", days(14)), ("reminder", days(1)), ("stop", message("stop", "=id"))];
    for (mode, expected, fired) in [
        ("ELEMENTS_AND_EVENTS", &[][..], [1, 1]),
        ("ELEMENTS", &["TIMER_RESTARTED deadline", "TIMER_STARTED reminder"], [0, 2]),
    ] {
        let mut test = instance_of(&waiting("work", &events));
        test.harness.wait(13 * DAY_MS);
        let plan = migrate(&mut test, mode, &[]);
        assert_eq!(plan["rejectionReason"], "");
        assert_eq!(warnings(&plan), expected);
        test.harness.wait(2 * DAY_MS);
        assert_eq!(
            ["after_deadline", "after_reminder"].map(|job| test.harness.complete_jobs(job)),
            fired,
            "{mode}"
        );
        test.harness.check_replay();
    }
}

#[test]
fn changed_events_are_reported_also_when_rows_are_cold() {
    let from = [
        ("longer", days(1)),
        ("removed", days(2)),
        ("renamed", message("old", "=id")),
        ("rekeyed", message("same", "=id")),
        ("retyped", message("gone", "=id")),
    ];
    let to = [
        ("longer", days(9)),
        ("added", days(3)),
        ("renamed", message("new", "=id")),
        ("rekeyed", message("same", "=other")),
        ("retyped", days(4)),
        ("listens", message("more", "=id")),
    ];
    let mut test = MigrationTest::new(&waiting("work", &from), &waiting("work", &to), json!({"id": "a"}));
    test.harness.cold_file = Some(ColdFile::default());
    test.harness.set_variables(test.instance, json!({"other": "b"}), false);
    let plan = migrate(&mut test, "ELEMENTS_AND_EVENTS", &[]);
    assert_eq!(plan["unmappedEventIds"], json!(["removed", "retyped"]));
    let expected = [
        "TIMER_CANCELED removed",
        "TIMER_OUTDATED longer",
        "SUBSCRIPTION_OUTDATED rekeyed",
        "SUBSCRIPTION_OUTDATED renamed",
        "SUBSCRIPTION_CLOSED retyped",
        "TIMER_STARTED added",
        "TIMER_STARTED retyped",
        "SUBSCRIPTION_OPENED listens",
    ];
    assert_eq!(warnings(&plan), expected);
}

#[test]
fn events_follow_an_element_that_is_mapped_explicitly() {
    let events = [("deadline", days(14))];
    let mut test = MigrationTest::new(&waiting("old", &events), &waiting("new", &events), json!({}));
    let plan = migrate(&mut test, "ELEMENTS_AND_EVENTS", &[]);
    assert_eq!(
        (&plan["rejectionType"], &plan["unmappedElementIds"]),
        (&json!("INVALID_STATE"), &json!(["old"]))
    );
    let plan = migrate(&mut test, "ELEMENTS_AND_EVENTS", &[("old", "new")]);
    assert_eq!((&plan["rejectionReason"], &plan["warnings"]), (&json!(""), &json!([])));
}

#[test]
fn without_automatic_mapping_only_the_instructions_count() {
    let mut test = instance_of(&waiting("work", &[("deadline", days(14))]));
    assert_eq!(migrate(&mut test, "NONE", &[])["unmappedElementIds"], json!(["work"]));
    assert_eq!(warnings(&migrate(&mut test, "NONE", &[("work", "work")])), ["TIMER_RESTARTED deadline"]);
}

#[test]
fn completed_activities_stay_compensable_unless_they_have_moved() {
    let book = task("book", "") + &compensated_by("book", "refund") + &undo("refund");
    let rest = task("wait", "") + &throw("back", "");
    let flat = [book.clone(), rest.clone(), path("start book wait back end")];
    let nested = [scope("sub", "", &[book, path("start1 book end1")]), rest, path("start sub wait back end")];
    for (from, to, is_kept) in [(&flat, &flat, true), (&nested, &nested, true), (&flat, &nested, false)] {
        for mode in ["ELEMENTS", "ELEMENTS_AND_EVENTS"] {
            let mut test = MigrationTest::new(from, to, json!({}));
            test.complete_job("book", json!({}));
            let expected = if is_kept { &[][..] } else { &["COMPENSATION_DROPPED book"] };
            assert_eq!(warnings(&migrate(&mut test, mode, &[])), expected);
            test.complete_job("wait", json!({}));
            assert_eq!(test.harness.complete_jobs("refund"), usize::from(is_kept));
            test.check_completed();
        }
    }
}

/// `before`, then `a` and `sub` in parallel, then `after`. The sub-process has the tasks `b` and `c`.
fn parallel() -> Vec<String> {
    let tasks = ["before", "a", "after"].map(|id| task(id, "")).concat();
    let sub = scope("sub", "", &[task("b", ""), task("c", ""), path("start1 b c end1")]);
    let gateways = gateway("parallel", "fork") + &gateway("parallel", "join");
    vec![tasks, sub, gateways, path("start before fork a join after end"), path("fork sub join")]
}

#[test]
fn a_join_that_cannot_fire_is_predicted() {
    for (target, expected) in
        [("a", &["JOIN_BLOCKED join"][..]), ("fork", &[]), ("after", &[]), ("join", &[])]
    {
        assert_eq!(
            warnings(&modify(&mut instance_of(&parallel()), &[("before", target)])),
            expected,
            "{target}"
        );
    }
    let mut wider = parallel();
    wider.push(task("third", "") + &flow("fork", "third", "") + &flow("third", "join", ""));
    let mut test = MigrationTest::new(&parallel(), &wider, json!({}));
    test.complete_job("before", json!({}));
    assert_eq!(warnings(&migrate(&mut test, "ELEMENTS_AND_EVENTS", &[])), ["JOIN_BLOCKED join"]);
}

#[test]
fn scopes_that_lose_their_last_token_are_reported() {
    for (moves, expected) in [
        (&[("b", "c")][..], &[][..]),
        (&[("b", "after"), ("a", "")], &["SCOPE_TERMINATED sub"]),
        (&[("sub", "after"), ("a", "")], &[]),
        (&[("b", ""), ("a", "")], &["INSTANCE_TERMINATED p"]),
    ] {
        let mut test = instance_of(&parallel());
        test.complete_job("before", json!({}));
        assert_eq!(warnings(&modify(&mut test, moves)), expected, "{moves:?}");
    }
}

#[test]
fn a_token_joins_a_running_sub_process_next_to_it() {
    let mut test = instance_of(&parallel());
    test.complete_job("before", json!({}));
    let sub = test.harness.instance_of("sub");
    modify(&mut test, &[("a", "c")]);
    assert_eq!(test.harness.instance_of("sub"), sub);
    // A sub-process that is itself moved cannot receive the token.
    assert_eq!(modify(&mut test, &[("sub", "c")])["rejectionReason"], "");
    assert_ne!(test.harness.instance_of("sub"), sub);
}

#[test]
fn incidents_and_rejections_are_those_of_the_real_command() {
    let broken = task("broken", &mappings(&["=assert(missing, missing != null) -> x"], &[]));
    let mut test = instance_of(&[task("work", ""), broken, path("start work broken end")]);
    assert_eq!(modify(&mut test, &[("work", "nowhere")])["rejectionType"], "INVALID_ARGUMENT");
    test.harness.suspend(test.instance);
    assert_eq!(modify(&mut test, &[("work", "broken")])["rejectionType"], "INVALID_STATE");
    test.harness.resume(test.instance);
    assert_eq!(warnings(&modify(&mut test, &[("work", "broken")])), ["INCIDENT_RAISED broken"]);
}

#[test]
fn tokens_that_leave_a_loop_merge_although_only_the_first_move_has_variables() {
    let inside =
        for_each("=[1,2,3]", "") + &task("check", "") + &task("pack", "") + &path("start1 check pack end1");
    let mut test = instance_of(&[
        element("subProcess", "each", "", &inside),
        task("pay", ""),
        path("start each pay end"),
    ]);
    test.complete_job("check", json!({}));
    let value = json!({"processInstanceKey": test.instance, "moveInstructions": [
        {"sourceElementId": "check", "targetElementId": "pay", "variableInstructions": [{"variables": {"a": 1}}]},
        {"sourceElementId": "pack", "targetElementId": "pay"},
    ]});
    test.harness.command("PROCESS_INSTANCE_MODIFICATION", "MODIFY", test.instance, &value);
    assert_eq!(test.harness.complete_jobs("pay"), 1);
    test.check_completed();
}

#[test]
fn a_sequential_loop_is_reported_only_if_its_remaining_items_are_lost() {
    let each = task_with("work", "", "", &multi_instance_of(r#"inputCollection="=[1,2,3]""#, true, ""));
    for (target, expected, jobs) in [("", &[][..], 1), ("pay", &["SCOPE_TERMINATED work"], 0)] {
        let mut test = instance_of(&[each.clone(), task("pay", ""), path("start work pay end")]);
        let (key, item) = (test.instance, test.harness.instance_of("work"));
        let value = json!({"processInstanceKey": key,
            "moveInstructions": [{"sourceElementInstanceKey": item, "targetElementId": target}]});
        let send =
            |it: &mut Harness, intent| it.command("PROCESS_INSTANCE_MODIFICATION", intent, key, &value);
        assert_eq!(warnings(&dry_run(&mut test.harness, |it| send(it, "DRY_RUN"))), expected);
        send(&mut test.harness, "MODIFY");
        assert_eq!(test.harness.activate("work", 9).len(), jobs);
    }
}

#[test]
fn a_token_that_a_move_leaves_at_a_join_is_reported_and_can_be_terminated() {
    for id in ["join", "a_join"] {
        let mut test = instance_of(&parallel());
        ["before", "a"].iter().for_each(|job| _ = test.harness.complete_jobs(job));
        assert_eq!(warnings(&modify(&mut test, &[("sub", "before")])), ["SURPLUS_TOKEN join"]);
        assert_eq!(warnings(&modify(&mut test, &[(id, "")])), [""; 0]);
        ["before", "b", "c"].iter().for_each(|job| _ = test.harness.complete_jobs(job));
        assert_eq!(test.harness.open_jobs(), ["a"]);
        modify(&mut test, &[("join", "sub")]);
        ["a", "b", "c", "after"].iter().for_each(|job| assert_eq!(test.harness.complete_jobs(job), 1));
        test.harness.check_no_instance();
    }
}

#[test]
fn a_token_at_a_wrong_parallel_join_migrates_to_the_corrected_gateway() {
    let model = |kind| {
        [
            task("a", "") + &task("b", "") + &task("after", ""),
            gateway(kind, "join"),
            path("start a join after"),
            path("b join"),
        ]
    };
    for kind in ["exclusive", "inclusive"] {
        let mut test = MigrationTest::new(&model("parallel"), &model(kind), json!({}));
        test.harness.complete_jobs("a");
        assert_eq!(migrate(&mut test, "ELEMENTS", &[])["rejectionReason"], "");
        assert_eq!(test.harness.complete_jobs("after"), 1);
        test.harness.check_no_instance();
    }
}

#[test]
fn a_renamed_output_collection_keeps_its_results() {
    let model = |name| {
        let items =
            for_each("=[1, 2]", &format!(r#"outputCollection="{name}" outputElement="=loopCounter""#));
        [task_with("a", "", "", &items), task("after", ""), path("start a after")]
    };
    let mut test = MigrationTest::new(&model("old"), &model("new"), json!({}));
    test.harness.complete_next("a", json!({}));
    migrate(&mut test, "ELEMENTS", &[]);
    test.harness.complete_next("a", json!({}));
    assert_eq!(test.harness.variable(test.instance, "new"), Some(json!([1, 2])));
}
