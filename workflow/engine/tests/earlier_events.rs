//! Of several events that are ready, the one that occurred first wins.

use serde_json::json;
use tidemill_engine::limits::KEPT_MESSAGE_MS;
use tidemill_engine::{EngineConfig, WorkLimits};

use crate::common::bpmn::{Resource, boundary, flow, node};
use crate::common::cluster::Cluster;
use crate::common::harness::{Harness, START_MS};
use crate::common::paths::{element, file, for_each, message, path, scope, signal, task, timer};
use crate::common::random_numbers::{Random, seeds};

const HOUR_MS: i64 = 3_600_000;
/// Ten seconds after the start of the clock.
const DEADLINE: &str = "2023-11-14T22:13:30Z";

fn catch(id: &str, definition: &str) -> String {
    element("intermediateCatchEvent", &format!("on_{id}"), "", definition)
        + &task(id, "")
        + &path(&format!("on_{id} {id}"))
}

/// The token arrives through a job or a timer, after these events. The messages are on any partitions, and commands get lost.
fn winners(events: [&str; 3]) -> impl Iterator<Item = Vec<String>> {
    (0..36).map(move |case: u64| {
        let ids = ["yes", "no", "late"];
        let outgoing: String =
            ids.iter().map(|id| format!("<bpmn:outgoing>race_on_{id}</bpmn:outgoing>")).collect();
        let slow = if case.is_multiple_of(2) {
            task("slow", "")
        } else {
            element("intermediateCatchEvent", "slow", "", &timer("Duration", "PT20S"))
        };
        let parts = [
            slow + &node("eventBasedGateway", "race", "", &outgoing) + &path("start slow race"),
            catch("yes", &message("yes", "=yes"))
                + &catch("no", &message("no", "=no"))
                + &catch("late", &timer("Date", DEADLINE)),
            ids.map(|id| flow("race", &format!("on_{id}"), "")).concat(),
        ];
        let mut cluster = Cluster::new(3, 1 + case);
        cluster.partitions[0].deploy_bytes(&[file("p", &parts)]);
        cluster.deliver();
        let keys = json!({"yes": (case / 2 % 3).to_string(), "no": (case / 6 % 3).to_string()});
        cluster.partitions[0].create("p", keys.clone());
        for event in events {
            if let Some(key) = keys[event].as_str() {
                cluster.of_correlation_key(key).publish(event, key, HOUR_MS, json!({}));
            }
            cluster.wait(if event == "late" { 11 } else { 1 });
        }
        cluster.lost_percent = case / 18 * 30;
        cluster.partitions[0].complete_jobs("slow");
        cluster.wait(300);
        cluster.check_replay();
        assert!(cluster.partitions[0].engine.state().deferrals.is_empty());
        cluster.partitions[0].open_jobs()
    })
}

#[test]
fn buffered_messages_and_overdue_timers_keep_their_order() {
    for events in [["yes", "no", "late"], ["no", "yes", "late"], ["no", "late", "yes"], ["late", "yes", "no"]]
    {
        for (case, jobs) in winners(events).enumerate() {
            assert_eq!(jobs, [events[0]], "{events:?}, case {case}");
        }
    }
}

#[test]
fn a_suspended_instance_keeps_its_messages_and_signals() {
    for key in ["0", "1"] {
        let events = boundary("note", "wait", false, &message("note", "=id"), "noted")
            + &boundary("ping", "wait", false, &signal("ping"), "pinged");
        let mut cluster = Cluster::new(2, 1);
        cluster.partitions[0].deploy_bytes(&[file(
            "p",
            &[["wait", "noted", "pinged"].map(|id| task(id, "")).concat(), events, path("start wait")],
        )]);
        let instance = cluster.partitions[0].create("p", json!({"id": key}));
        cluster.partitions[0].suspend(instance);
        for ttl_ms in [0, 1_000] {
            cluster.deliver();
            cluster.of_correlation_key(key).publish("note", key, ttl_ms, json!({}));
            cluster.partitions[1].command("SIGNAL", "BROADCAST", -1, &json!({"signalName": "ping"}));
        }
        cluster.wait(5);
        let entry_count = cluster.partitions[0].log.len();
        cluster.wait(100);
        assert_eq!(
            (cluster.partitions[0].log.len(), cluster.partitions[0].open_jobs().len()),
            (entry_count, 1)
        );
        cluster.partitions[0].resume(instance);
        cluster.wait(30);
        assert_eq!(cluster.partitions[0].open_jobs(), ["noted", "noted", "pinged", "pinged", "wait"]);
        cluster.check_replay();
    }
}

#[test]
fn messages_that_expired_during_a_suspension_precede_a_later_deadline() {
    for key in ["0", "1"] {
        let events = boundary("note", "wait", false, &message("note", "=id"), "noted")
            + &boundary("deadline", "wait", true, &timer("Duration", "PT30S"), "late");
        let tasks = ["wait", "noted", "late"].map(|id| task(id, "")).concat();
        let mut cluster = Cluster::new(2, 1);
        cluster.partitions[0].deploy_bytes(&[file("p", &[tasks, events, path("start wait")])]);
        let instance = cluster.partitions[0].create("p", json!({"id": key}));
        cluster.partitions[0].suspend(instance);
        // The last message is after the deadline.
        for seconds in [1, 1, 1, 60] {
            cluster.wait(seconds);
            cluster.of_correlation_key(key).publish("note", key, 1_000, json!({}));
        }
        cluster.wait(60);
        cluster.partitions[0].resume(instance);
        cluster.wait(30);
        assert_eq!(cluster.partitions[0].open_jobs(), ["late", "noted", "noted", "noted"], "key {key}");
        cluster.check_replay();
    }
}

#[test]
fn a_resumed_caller_waits_for_the_earlier_events_of_its_called_instance() {
    for (paid_after_hours, expected) in [(1, "paid"), (3, "late")] {
        let call = element("callActivity", "collect", r#"<zeebe:calledElement processId="called"/>"#, "");
        let deadline = boundary("deadline", "collect", true, &timer("Duration", "PT2H"), "late");
        let mut harness = Harness::deployed(&[
            file("p", &[call, deadline, task("paid", ""), task("late", ""), path("start collect paid")]),
            file(
                "called",
                &[
                    element("intermediateCatchEvent", "payment", "", &message("paid", "=1")),
                    path("start payment"),
                ],
            ),
        ]);
        let keys = [harness.create("p", json!({})), harness.instance_of("called")];
        keys.iter().for_each(|key| _ = harness.suspend(*key));
        harness.wait(paid_after_hours * HOUR_MS);
        harness.publish("paid", "1", 0, json!({}));
        harness.wait(START_MS + 4 * HOUR_MS - harness.now_ms);
        keys.iter().for_each(|key| _ = harness.resume(*key));
        assert_eq!(harness.open_jobs(), [expected]);
        assert!(harness.engine.state().deferrals.is_empty());
    }
}

#[test]
fn a_loop_receives_all_messages_that_arrive_while_it_is_busy() {
    for case in 0..8 {
        let (key, size, is_suspended) = (["0", "1"][case % 2], [2, 200][case / 2 % 2], case >= 4);
        let parts = [
            element("intermediateCatchEvent", "next", "", &message("order", "=id")),
            element("task", "lines", "", &for_each("=for i in 1..size return i", "")),
            task("ship", "") + &path("start next lines next") + &path("lines ship"),
        ];
        let mut cluster = Cluster::new(2, 1);
        cluster.in_order = true;
        cluster.partitions[0].deploy_bytes(&[file("p", &parts)]);
        let instance = cluster.partitions[0].create("p", json!({"id": key, "size": size}));
        cluster.deliver();
        if is_suspended {
            cluster.partitions[0].suspend(instance);
        }
        (0..4).for_each(|_| _ = cluster.of_correlation_key(key).publish("order", key, 0, json!({})));
        cluster.wait(1);
        cluster.partitions[0].resume(instance);
        cluster.wait(1);
        assert_eq!(cluster.partitions[0].open_jobs(), ["ship"; 4], "case {case}");
        cluster.check_replay();
    }
}

#[test]
fn a_deadline_ends_a_loop_whose_timer_is_always_earlier() {
    let inside = [
        element("intermediateCatchEvent", "pause", "", &timer("Date", "2020-01-01T00:00:00Z")),
        node("task", "poll", "", "") + &path("start1 pause poll pause"),
    ];
    let deadline = boundary("deadline", "spin", true, &timer("Duration", "PT1H"), "late");
    let mut harness = Harness::deployed(&[file(
        "p",
        &[scope("spin", "", &inside), deadline, task("late", ""), path("start spin")],
    )]);
    harness.create("p", json!({}));
    harness.now_ms += HOUR_MS;
    harness.wait(0);
    assert_eq!(harness.open_jobs(), ["late"]);
}

#[test]
fn a_buffered_cancellation_creates_no_job_on_the_way_to_a_later_event() {
    let inside = [
        node("task", "check", "", ""),
        task("charge", ""),
        catch("ship", &message("paid", "=1")),
        path("start1 check charge on_ship"),
    ];
    let cancellation = boundary("cancel", "order", true, &message("cancel", "=1"), "end");
    let mut harness = Harness::deployed(&[file(
        "p",
        &[scope("order", "", &inside), cancellation, path("start order end")],
    )]);
    harness.publish("cancel", "1", HOUR_MS, json!({}));
    harness.create("p", json!({}));
    harness.check_no_instance();
    assert!(harness.keys_of("JOB", "CREATED").is_empty());
}

/// A loop waits for `add` and `remove`, and ends at `close`. It appends the number of each event to `trace`.
fn cart(is_signal: impl Fn(usize) -> bool, has_job: bool, is_called: bool) -> Vec<Resource> {
    let names = ["add", "remove", "close"];
    let outgoing = names.map(|id| format!("<bpmn:outgoing>race_{id}</bpmn:outgoing>")).concat();
    let events = names.iter().enumerate().map(|(at, id)| {
        let definition = if is_signal(at) { signal(id) } else { message(id, "=id") };
        element("intermediateCatchEvent", id, "", &definition)
            + &flow("race", id, "")
            + &flow(id, "taken", "")
    });
    let choice = node("eventBasedGateway", "race", "", &outgoing)
        + &events.collect::<String>()
        + &node("endEvent", "taken", "", "");
    // This timer gives a suspended instance a deferral before its first event.
    let tick = node("startEvent", "tick", r#"isInterrupting="false""#, &timer("Duration", "PT1S"))
        + &path("tick end9");
    let choice =
        [choice, path("start1 race"), node("subProcess", "ticks", r#"triggeredByEvent="true""#, &tick)];
    let parts = [
        match is_called {
            true => element("callActivity", "next", r#"<zeebe:calledElement processId="choice"/>"#, ""),
            false => scope("next", "", &choice),
        },
        element(
            "scriptTask",
            "note",
            r#"<zeebe:script expression="=append(trace, n)" resultVariable="trace"/>"#,
            "",
        ),
        if has_job { task("book", "") } else { node("task", "book", "", "") },
        node("exclusiveGateway", "last", "", "")
            + &flow("last", "done", "closes")
            + &flow("last", "note", "not(closes)"),
        task("done", "") + &path("start next last") + &path("note book next"),
    ];
    vec![file("p", &parts), file("choice", &choice)]
}

#[test]
fn a_suspended_loop_receives_all_events_that_it_was_waiting_for() {
    for seed in seeds(100) {
        let mut random = Random::new(seed);
        // A job takes less time than there is between two events. The longest time to live ends soon after the resumption.
        let (has_job, is_called) = (random.below(2) == 0, random.below(3) == 0);
        let (signals, ttl_ms) = (random.below(8), *random.pick(&[0, 60_000, 105_000]).unwrap());
        let is_signal = |at: usize| signals >> at & 1 == 1;
        let (key, max_commands_in_batch) = (random.below(2).to_string(), *random.pick(&[1, 3, 100]).unwrap());
        let mut cluster =
            Cluster::configured(2, 1, |config| EngineConfig { max_commands_in_batch, ..config });
        cluster.in_order = true;
        cluster.partitions[0].deploy_bytes(&cart(is_signal, has_job, is_called));
        let instance = cluster.partitions[0].create("p", json!({"id": key, "trace": []}));
        let waiting = if is_called { cluster.partitions[0].instance_of("choice") } else { instance };
        cluster.partitions[0].suspend(waiting);
        cluster.wait(2);
        // Some loops are long enough to make their instance expensive.
        let count =
            if seed % 8 == 0 && !has_job && max_commands_in_batch > 3 { 600 } else { random.below(7) };
        for n in 0..count + 2 {
            cluster.wait(3);
            let at = if n == count { 2 } else { random.below(2) as usize };
            let (name, variables) = (["add", "remove", "close"][at], json!({"n": n, "closes": n == count}));
            let partition = cluster.of_correlation_key(&key);
            match is_signal(at) {
                true => partition.command(
                    "SIGNAL",
                    "BROADCAST",
                    -1,
                    &json!({"signalName": name, "variables": variables}),
                ),
                false => partition.publish(name, &key, ttl_ms, variables),
            };
            cluster.deliver();
        }
        cluster.wait(100);
        cluster.partitions[0].resume(waiting);
        for _ in 0..10 {
            cluster.wait(1);
            if random.below(4) == 0 {
                cluster.partitions[0].suspend(instance);
                cluster.wait(200);
                cluster.partitions[0].resume(instance);
            }
            cluster.partitions[0].complete_jobs("book");
        }
        let case = format!(
            "seed {seed}: signals {signals}, key {key}, job: {has_job}, call: {is_called}, time to live {ttl_ms}"
        );
        assert_eq!(
            cluster.partitions[0].variable(instance, "trace").unwrap(),
            json!(Vec::from_iter(0..count)),
            "{case}"
        );
        assert_eq!(cluster.partitions[0].complete_jobs("done"), 1, "{case}");
        let state = cluster.partitions[0].engine.state();
        assert!(state.lags.is_empty() && state.kept_signals.is_empty(), "{case}");
        // The last message has expired for all other instances, and is removed later.
        let other = cluster.partitions[0].create("p", json!({"id": key, "trace": []}));
        cluster.wait(1);
        cluster.partitions.iter_mut().for_each(|partition| _ = partition.wait(KEPT_MESSAGE_MS + HOUR_MS));
        assert_eq!(cluster.partitions[0].variable(other, "trace").unwrap(), json!([]), "{case}");
        let state = cluster.of_correlation_key(&key).engine.state();
        assert!(
            state.messages.is_empty()
                && state.retained_messages.is_empty()
                && state.kept_messages.is_empty()
                && state.message_deadlines.is_empty(),
            "{case}"
        );
        cluster.check_replay();
    }
}

#[test]
fn each_deferred_signal_moves_each_item_past_one_event() {
    for work in [WorkLimits::DEFAULT, WorkLimits::DEFAULT.map(|_| 2)] {
        let events = ["a", "b", "c"].map(|id| catch(id, &signal("go"))).concat();
        let items = [for_each("=for i in 1..7 return i", ""), events, path("start1 on_a on_b on_c")];
        let mut harness = Harness::with(EngineConfig { work, ..crate::common::harness::config() });
        harness.deploy_bytes(&[file("p", &[scope("items", "", &items), path("start items")])]);
        let instance = harness.create("p", json!({}));
        harness.suspend(instance);
        (0..2).for_each(|_| _ = harness.command("SIGNAL", "BROADCAST", -1, &json!({"signalName": "go"})));
        harness.resume(instance);
        assert_eq!(harness.open_jobs(), [["a"; 7], ["b"; 7]].concat());
        harness.check_replay();
    }
}

/// Approvals in a loop, each followed by the job `pay`.
fn approvals() -> Resource {
    file("p", &[catch("pay", &message("approve", "=1")), path("start on_pay"), flow("pay", "on_pay", "")])
}

#[test]
fn a_message_that_a_running_loop_would_have_missed_is_not_delivered_later() {
    let mut harness = Harness::deployed(&[approvals()]);
    let instance = harness.create("p", json!({}));
    harness.suspend(instance);
    (0..2).for_each(|_| _ = harness.publish("approve", "1", 1_000, json!({})));
    harness.wait(HOUR_MS);
    harness.resume(instance);
    harness.wait(2_000);
    assert_eq!([harness.complete_jobs("pay"), harness.complete_jobs("pay")], [1, 0]);
}

#[test]
fn an_instance_that_was_suspended_before_the_upgrade_keeps_its_messages_afterwards() {
    // It has deployed `approvals`, and published `approve` for a minute while the instance was suspended.
    let mut harness = Harness::new();
    harness.load(include_bytes!("logs/0.4-suspended.bin"));
    let instance = harness.instance_of("p");
    harness.engine.start_upgrade_scans();
    harness.wait(HOUR_MS);
    harness.resume(instance);
    assert_eq!(harness.open_jobs(), ["pay"]);
    harness.check_replay();
}

#[test]
fn a_loop_takes_a_thousand_buffered_messages_before_a_later_deadline() {
    let inside = [
        catch("book", &message("paid", "=1")),
        node("task", "count", "", ""),
        path("start1 on_book count on_book"),
    ];
    let deadline = boundary("deadline", "collect", true, &timer("Date", DEADLINE), "end");
    let mut harness = Harness::deployed(&[file(
        "p",
        &[scope("collect", "", &inside), deadline, path("start collect end")],
    )]);
    (0..1_000).for_each(|_| _ = harness.publish("paid", "1", HOUR_MS, json!({})));
    harness.wait(60_000);
    harness.create("p", json!({}));
    harness.wait(0);
    assert_eq!(harness.keys_of("JOB", "CANCELED").len(), 1_000);
}

#[test]
fn an_event_that_repeats_without_a_loop_is_kept() {
    let call = |id| element("callActivity", id, r#"<zeebe:calledElement processId="q"/>"#, "");
    for (definition, is_signal) in [(signal("go"), true), (message("go", "=1"), false)] {
        let wait = |id| element("intermediateCatchEvent", id, "", &definition);
        for (parts, suspended) in [
            ([call("a"), call("b"), path("start a work b")], "q"),
            ([call("a"), wait("b"), path("start a work b")], "q"),
            ([wait("a"), call("b"), path("start a work b")], "p"),
            ([wait("a"), node("task", "fork", "", "") + &path("fork a"), path("start fork work a")], "p"),
        ] {
            let called = file("q", &[wait("inner"), path("start inner")]);
            let mut harness = Harness::deployed(&[file("p", &[parts.concat(), task("work", "")]), called]);
            let (root, suspended) = (harness.create("p", json!({})), harness.instance_of(suspended));
            harness.suspend(suspended);
            for _ in 0..2 {
                match is_signal {
                    true => harness.command("SIGNAL", "BROADCAST", -1, &json!({"signalName": "go"})),
                    false => harness.publish("go", "1", 0, json!({})),
                };
                harness.wait(HOUR_MS);
            }
            harness.resume(suspended);
            harness.complete_jobs("work");
            assert!(harness.engine.state().element(root).is_none(), "{parts:?}");
            harness.check_replay();
        }
    }
}
