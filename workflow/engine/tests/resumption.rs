//! A resumed instance takes the path that it would have taken without the suspension, whichever partitions have its
//! messages.

use serde_json::json;

use crate::common::bpmn::{boundary, flow, node};
use crate::common::cluster::Cluster;
use crate::common::harness::Harness;
use crate::common::paths::{condition, element, file, message, path, scope, task, timer};

/// Runs a script for instances whose messages are on each of three partitions, with and without a suspension around it.
/// A word is the name of a message or `+SECONDS`. All instances must end up with these jobs.
fn check(parts: &[String], script: &str, expected: &[&str]) {
    for (id, is_suspended, lost_percent) in
        ["a", "b", "c"].iter().flat_map(|id| [(id, false, 0), (id, true, 0), (id, true, 40)])
    {
        let mut cluster = Cluster::new(3, 1);
        cluster.in_order = true;
        cluster.partitions[0].deploy_bytes(&[file("p", parts)]);
        cluster.deliver();
        let key = cluster.partitions[0].create("p", json!({"id": id, "other": format!("{id}{id}x")}));
        cluster.deliver();
        if is_suspended {
            cluster.partitions[0].suspend(key);
        }
        for word in script.split_whitespace() {
            let correlation_key = if word == "no" { format!("{id}{id}x") } else { (*id).to_owned() };
            match word.strip_prefix('+') {
                Some(seconds) => cluster.wait(seconds.parse().unwrap()),
                None => drop(cluster.of_correlation_key(&correlation_key).publish(
                    word,
                    &correlation_key,
                    86_400_000,
                    json!({}),
                )),
            }
            cluster.deliver();
            cluster.wait(1);
        }
        cluster.lost_percent = lost_percent;
        if is_suspended {
            cluster.partitions[0].resume(key);
        }
        cluster.deliver();
        cluster.wait(if lost_percent > 0 { 900 } else { 0 });
        let case = format!("'{script}' for {id}, suspended: {is_suspended}, {lost_percent}% lost");
        assert_eq!(cluster.partitions[0].open_jobs(), expected, "{case}");
        let state = cluster.partitions[0].engine.state();
        assert!(state.deferrals.is_empty() && state.deferral_order.is_empty(), "{case}");
        cluster.check_replay();
    }
}

fn catch(name: &str, key: &str) -> String {
    element("intermediateCatchEvent", &format!("on_{name}"), "", &message(name, key))
}

/// A sub-process that has to complete within a minute.
fn with_deadline(inside: &[String]) -> Vec<String> {
    let deadline = boundary("deadline", "work", true, &timer("Duration", "PT60S"), "late");
    vec![path("start work done"), scope("work", "", inside), deadline, task("done", ""), task("late", "")]
}

#[test]
fn the_earlier_of_a_message_and_a_timer_wins() {
    let parts = with_deadline(&[path("start1 on_paid"), catch("paid", "=id")]);
    check(&parts, "paid +100", &["done"]);
    check(&parts, "+100 paid", &["late"]);
}

#[test]
fn messages_for_later_elements_keep_their_place() {
    let parts = with_deadline(&[path("start1 on_paid on_sent"), catch("paid", "=id"), catch("sent", "=id")]);
    check(&parts, "paid sent +100", &["done"]);
    check(&parts, "paid +100 sent", &["late"]);
}

#[test]
fn the_earlier_message_decides_at_a_gateway() {
    let outgoing = "<bpmn:outgoing>g_on_yes</bpmn:outgoing><bpmn:outgoing>g_on_no</bpmn:outgoing>";
    let gateway = [
        node("eventBasedGateway", "g", "", outgoing),
        flow("g", "on_yes", "") + &path("on_yes yes") + &flow("g", "on_no", "") + &path("on_no no"),
        catch("yes", "=id") + &catch("no", "=other") + &task("yes", "") + &task("no", ""),
    ]
    .concat();
    for (before, script) in [(path("start g"), ""), (path("start on_ask g") + &catch("ask", "=id"), "ask")] {
        let parts = [before, gateway.clone()];
        check(&parts, &format!("{script} yes no"), &["yes"]);
        check(&parts, &format!("{script} no yes"), &["no"]);
    }
}

#[test]
fn a_deadline_ends_a_series_of_messages() {
    let news = boundary("news", "idle", false, &message("news", "=id"), "note");
    let deadline = boundary("deadline", "idle", true, &timer("Duration", "PT60S"), "late");
    let parts = [path("start idle"), task("idle", ""), news, deadline, task("note", ""), task("late", "")];
    check(&parts, "news news news +100 news news", &["late", "note", "note", "note"]);
}

#[test]
fn each_change_of_a_variable_is_evaluated_with_its_own_value() {
    let large = boundary("large", "shop", false, &condition("=total > 100"), "gift");
    let mut harness =
        Harness::deployed(&[file("p", &[path("start shop"), task("shop", ""), large, task("gift", "")])]);
    let key = harness.create("p", json!({"total": 0}));
    harness.suspend(key);
    for total in [10, 150, 20, 160, 30] {
        harness.set_variables(key, json!({"total": total}), false);
    }
    assert_eq!(harness.open_jobs(), ["shop"]);
    harness.resume(key);
    assert_eq!(harness.open_jobs(), ["gift", "gift", "shop"]);
    harness.check_replay();
}

#[test]
fn an_instance_can_be_suspended_or_canceled_while_it_catches_up() {
    for (id, cancels) in ["a", "b", "c"].into_iter().flat_map(|id| [(id, false), (id, true)]) {
        let mut cluster = Cluster::new(3, 1);
        cluster.partitions[0]
            .deploy_bytes(&[file("p", &with_deadline(&[path("start1 on_paid"), catch("paid", "=id")]))]);
        cluster.deliver();
        let key = cluster.partitions[0].create("p", json!({"id": id}));
        cluster.deliver();
        cluster.partitions[0].suspend(key);
        cluster.of_correlation_key(id).publish("paid", id, 86_400_000, json!({}));
        cluster.wait(100);
        cluster.partitions[0].resume(key);
        if cancels {
            cluster.partitions[0].cancel(key);
        } else {
            cluster.partitions[0].suspend(key);
            cluster.wait(30);
            cluster.partitions[0].resume(key);
            cluster.wait(30);
            cluster.partitions[0].complete_next("done", json!({}));
        }
        cluster.wait(30);
        cluster.partitions.iter().for_each(Harness::check_no_instance);
    }
}

#[test]
fn the_end_of_a_called_instance_takes_its_place_among_the_events() {
    let call = element("callActivity", "call", r#"<zeebe:calledElement processId="called"/>"#, "");
    let news = boundary("news", "call", false, &message("news", "=1"), "note");
    let deadline = boundary("deadline", "call", true, &timer("Duration", "PT60S"), "late");
    let caller = [
        path("start call done"),
        call,
        news,
        deadline,
        ["done", "note", "late"].map(|id| task(id, "")).concat(),
    ];
    for (delay_ms, expected) in [(1_000, ["done", "note"]), (100_000, ["late", "note"])] {
        let mut harness =
            Harness::deployed(&[file("p", &caller), file("called", &[path("start work"), task("work", "")])]);
        let key = harness.create("p", json!({}));
        harness.suspend(key);
        harness.publish("news", "1", 86_400_000, json!({}));
        harness.wait(delay_ms);
        harness.complete_next("work", json!({}));
        harness.wait(1_000);
        harness.publish("news", "1", 86_400_000, json!({}));
        harness.wait(100_000);
        harness.resume(key);
        assert_eq!(harness.open_jobs(), expected);
        harness.check_replay();
    }
}

#[test]
fn a_suspension_does_not_stop_the_cycle_that_started_the_instance() {
    let start = node("startEvent", "tick", "", &timer("Cycle", "R3/PT10S"));
    let mut harness = Harness::deployed(&[file("p", &[start, path("tick work"), task("work", "")])]);
    harness.wait(11_000);
    harness.suspend(harness.instance_of("p"));
    harness.wait(30_000);
    assert_eq!(harness.open_jobs(), ["work"; 3]);
}
