//! Ordinary models in which Zeebe 8.6 gives a wrong result: changing collections, rethrown errors, mappings, and parallel
//! inner flows.

use serde_json::{Value, json};
use tidemill_engine::EngineConfig;
use tidemill_record::ValueType;

use crate::common::bpmn::{boundary, gateway, multi_instance_of, node, process_beside, task_with};
use crate::common::harness::{Harness, config};
use crate::common::paths::{element, file, mappings, message, on_event, path, scope, task};

fn for_each_unpaid(is_sequential: bool) -> Vec<String> {
    let each = multi_instance_of(
        r#"inputCollection="=invoices[paid = false]" inputElement="invoice""#,
        is_sequential,
        "",
    );
    vec![path("start pay end"), task_with("pay", "", "", &each)]
}

fn invoices(count: i64, paid: i64) -> Value {
    json!({"invoices": (1..=count).map(|id| json!({"id": id, "paid": id <= paid})).collect::<Vec<_>>()})
}

#[test]
fn a_collection_is_evaluated_once() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[file("p", &for_each_unpaid(true))]);
    harness.create("p", invoices(4, 0));
    for id in 1..=4 {
        assert_eq!(harness.variable(harness.instance_of("pay"), "invoice").unwrap()["id"], id);
        harness.complete_next("pay", invoices(4, id));
        harness.engine = harness.replayed();
    }
    harness.check_no_instance();
}

#[test]
fn a_parallel_activity_completes_although_its_collection_has_grown() {
    for is_stored in [false, true] {
        let mut harness = Harness::new();
        harness.deploy_bytes(&[file("p", &for_each_unpaid(false))]);
        harness.create("p", invoices(2, 0));
        harness.complete_next("pay", invoices(3, 0));
        if !is_stored {
            harness.forget(ValueType::MultiInstance);
        }
        harness.engine = harness.replayed();
        harness.complete_next("pay", json!({}));
        harness.check_no_instance();
    }
}

#[test]
fn a_loop_from_before_an_upgrade_keeps_its_collection_from_its_next_item_on() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[file("p", &for_each_unpaid(true))]);
    harness.create("p", invoices(3, 0));
    harness.forget(ValueType::MultiInstance);
    for paid in [0, 2, 3] {
        harness.engine = harness.replayed();
        harness.complete_next("pay", invoices(3, paid));
    }
    assert_eq!(harness.keys_of("MULTI_INSTANCE", "INPUT_COLLECTION_EVALUATED").len(), 1);
    harness.check_no_instance();
}

#[test]
fn what_an_interrupting_event_sub_process_throws_goes_outwards() {
    let declarations =
        r#"<bpmn:error id="error" errorCode="E"/><bpmn:escalation id="escalation" escalationCode="E"/>"#;
    for (kind, is_called) in [("error", false), ("error", true), ("escalation", false), ("escalation", true)]
    {
        let thrown = format!(r#"<bpmn:{kind}EventDefinition {kind}Ref="{kind}"/>"#);
        let handler = on_event(
            "failed",
            true,
            "<bpmn:errorEventDefinition/>",
            "again",
            &[node("endEvent", "again", "", &thrown)],
        );
        let payment = [path("start1 charge"), task("charge", ""), handler];
        let pay = match is_called {
            true => element("callActivity", "pay", r#"<zeebe:calledElement processId="payment"/>"#, ""),
            false => scope("pay", "", &payment),
        };
        let order = [
            path("start pay ship"),
            pay,
            boundary("caught", "pay", true, &thrown, "refuse"),
            task("ship", ""),
            task("refuse", ""),
        ];
        let mut harness = Harness::deployed(&[
            process_beside("payment", &payment, declarations),
            process_beside("p", &order, declarations),
        ]);
        harness.create("p", json!({}));
        let job = harness.activate("charge", 1)[0];
        harness.throw(job, "E");
        assert_eq!(harness.open_jobs(), ["refuse"], "{kind}, called: {is_called}");
        harness.complete_next("refuse", json!({}));
        harness.check_no_instance();
    }
}

#[test]
fn a_mapping_sees_the_properties_beside_its_target() {
    let inputs = [
        "=1 -> login.mode",
        "=2 -> login.inner.mode",
        "=[mode, login.mode, word] -> login.inner.seen",
        "=[mode, inner.mode] -> login.seen",
        "=mode -> other.seen",
    ];
    let mut harness =
        Harness::deployed(&[file("p", &[path("start send"), task("send", &mappings(&inputs, &[]))])]);
    harness.create("p", json!({"mode": 0, "word": "w"}));
    let send = harness.instance_of("send");
    let login = json!({"mode": 1, "inner": {"mode": 2, "seen": [2, 1, "w"]}, "seen": [1, 2]});
    assert_eq!(
        (harness.variable(send, "login"), harness.variable(send, "other")),
        (Some(login), Some(json!({"seen": 0})))
    );
}

#[test]
fn the_correlation_key_of_a_boundary_event_sees_the_inputs_of_its_activity() {
    let ship = task("ship", &mappings(&["=order.id -> id"], &[]));
    let parts = [
        path("start ship"),
        ship,
        boundary("stop", "ship", true, &message("m", "=id"), "undo"),
        task("undo", ""),
    ];
    let mut harness = Harness::deployed(&[file("p", &parts)]);
    harness.create("p", json!({"order": {"id": "A-1"}}));
    harness.publish("m", "A-1", 0, json!({}));
    assert_eq!(harness.open_jobs(), ["undo"]);
}

#[test]
fn a_boundary_event_without_a_correlation_key_subscribes_when_its_incident_is_resolved() {
    let stop = boundary("stop", "ship", true, &message("m", "=id"), "undo");
    let mut harness =
        Harness::deployed(&[file("p", &[path("start ship"), task("ship", ""), stop, task("undo", "")])]);
    let key = harness.create("p", json!({}));
    assert!(harness.open_jobs().is_empty());
    harness.set_variables(key, json!({"id": "A-1"}), false);
    harness.resolve_incident();
    assert_eq!(harness.open_jobs(), ["ship"]);
    harness.publish("m", "A-1", 0, json!({}));
    assert_eq!(harness.open_jobs(), ["undo"]);
}

fn ad_hoc(settings: &str, inside: &str) -> Harness {
    let all = element("adHocSubProcess", "all", &format!("<zeebe:adHoc {settings}/>"), inside);
    Harness::deployed(&[file("p", &[path("start all after"), all, task("after", "")])])
}

#[test]
fn each_inner_flow_has_its_own_result() {
    let settings = r#"activeElementsCollection='=["rail", "road", "air"]' outputCollection="prices" outputElement="=price""#;
    let flow = |id: &str| task(id, "") + &task(&format!("{id}2"), "") + &path(&format!("{id} {id}2"));
    let inside = ["rail", "road", "air"].map(flow).concat()
        + "<bpmn:completionCondition>=price = 20</bpmn:completionCondition>";
    for (variables, outer) in [(json!({}), None), (json!({"price": 0}), Some(json!(31)))] {
        let mut harness = ad_hoc(settings, &inside);
        let key = harness.create("p", variables);
        for (job_type, price) in [("rail", 10), ("road", 20), ("air", 30)] {
            harness.complete_next(job_type, json!({"price": price}));
        }
        harness.complete_next("air2", json!({"price": 31}));
        harness.complete_next("road2", json!({}));
        assert_eq!(harness.open_jobs(), ["after"]);
        assert_eq!(
            (harness.variable(key, "prices"), harness.variable(key, "price")),
            (Some(json!([31, 20])), outer)
        );
    }
}

#[test]
fn a_parallel_gateway_joins_inner_flows() {
    let inside = ["a", "b", "c", "joined"].map(|id| task(id, "")).concat()
        + &gateway("parallel", "join")
        + &["a join joined", "b join", "c join"].map(path).concat();
    let mut harness = ad_hoc(r#"activeElementsCollection='=["a", "a", "b", "b", "c", "c"]'"#, &inside);
    harness.create("p", json!({}));
    for job_type in ["b", "b", "a", "c", "c", "a"] {
        harness.complete_next(job_type, json!({}));
    }
    assert_eq!(harness.complete_jobs("joined"), 2);
    harness.complete_next("after", json!({}));
    harness.check_no_instance();
}

#[test]
fn joined_flows_have_one_result() {
    let settings = r#"activeElementsCollection='=["a", "b"]' outputCollection="sums" outputElement="=x + y""#;
    let inside = ["a", "b", "joined"].map(|id| task(id, "")).concat()
        + &gateway("parallel", "join")
        + &["a join joined", "b join"].map(path).concat()
        + "<bpmn:completionCondition>=true</bpmn:completionCondition>";
    let mut harness = ad_hoc(settings, &inside);
    let key = harness.create("p", json!({}));
    harness.complete_next("a", json!({"x": 1}));
    harness.complete_next("b", json!({"y": 2}));
    harness.complete_next("joined", json!({}));
    assert_eq!(harness.variable(key, "sums"), Some(json!([3])));
}

#[test]
fn a_completion_condition_terminates_items_that_already_have_their_results() {
    let script = r#"<zeebe:script expression="=1" resultVariable="result"/>"#;
    let condition = "<bpmn:completionCondition>=true</bpmn:completionCondition>";
    for count in (2..120).step_by(3) {
        let items = multi_instance_of(
            &format!(r#"inputCollection="=for i in 1..{count} return i""#),
            false,
            condition,
        );
        let parts =
            [path("start each ship end"), element("scriptTask", "each", script, &items), task("ship", "")];
        for max_commands_in_batch in [3, config().max_commands_in_batch] {
            let mut harness = Harness::with(EngineConfig { max_commands_in_batch, ..config() });
            harness.deploy_bytes(&[file("p", &parts)]);
            harness.create("p", json!({}));
            assert_eq!(
                harness.open_jobs(),
                ["ship"],
                "{count} items, {max_commands_in_batch} commands in a batch"
            );
            harness.complete_next("ship", json!({}));
            harness.check_no_instance();
        }
    }
}
