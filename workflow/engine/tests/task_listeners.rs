//! Task listeners, global listeners, and the migration of job-based user tasks.

use std::collections::VecDeque;

use crate::common::bpmn::{Resource, boundary, end, flows, multi_instance_of, node, process, start, task};
use crate::common::cluster::Cluster;
use crate::common::cold_file::ColdFile;
use crate::common::commands::find;
use crate::common::harness::{Answer, Harness, config, overtaking};
use crate::common::random_numbers::Random;
use crate::common::scenario::check;
use serde_json::{Value, json};
use tidemill_engine::EngineConfig;
use tidemill_record::frame::QueryFrame;
use tidemill_record::json_reader::put_json_value;
use tidemill_record::{ListBuffer, RejectionType, ValueType};

const EVENTS: [&str; 5] = ["creating", "assigning", "updating", "completing", "canceling"];
const TIMER: &str =
    "<bpmn:timerEventDefinition><bpmn:timeDuration>PT1S</bpmn:timeDuration></bpmn:timerEventDefinition>";

/// The user task `review`. Listeners are pairs of an event and a job type.
fn review(listeners: &[(&str, &str)], extensions: &str, inside: &str) -> String {
    let listener = |(event, job_type): &(&str, &str)| {
        format!(r#"<zeebe:taskListener eventType="{event}" type="{job_type}"/>"#)
    };
    let listeners: String = listeners.iter().map(listener).collect();
    let extensions =
        format!("<zeebe:userTask/>{extensions}<zeebe:taskListeners>{listeners}</zeebe:taskListeners>");
    node(
        "userTask",
        "review",
        "",
        &format!("<bpmn:extensionElements>{extensions}</bpmn:extensionElements>{inside}"),
    )
}

fn with(id: &str, parts: &[String]) -> Resource {
    process(id, &[&[start(), end("end"), flows(&["start", "review", "end"])], parts].concat())
}

fn started(resources: &[Resource]) -> (Harness, i64) {
    let mut harness = Harness::new();
    assert_eq!(harness.deploy_bytes(resources).last().unwrap()["rejectionReason"], "");
    let instance = harness.create("p", json!({}));
    (harness, instance)
}

fn last(harness: &Harness, value_type: &str, intent: &str) -> i64 {
    *harness.keys_of(value_type, intent).last().unwrap_or_else(|| panic!("no {value_type} {intent}"))
}

/// Sends a command for the latest user task and returns the id of the request.
fn request(harness: &mut Harness, intent: &str, value: Value) -> i64 {
    harness.command("USER_TASK", intent, last(harness, "USER_TASK", "CREATING"), &value);
    harness.last_request()
}

fn answer(harness: &Harness, request_id: i64) -> Option<&Answer> {
    let mut answers = harness.answers.iter().filter(|answer| answer.request_id == request_id);
    let first = answers.next();
    assert!(answers.next().is_none(), "request {request_id} has two responses");
    first
}

fn outcome(harness: &Harness, request_id: i64) -> Option<RejectionType> {
    answer(harness, request_id).map(|answer| answer.rejection_type)
}

/// Activates the only job of a type.
fn take(harness: &mut Harness, job_type: &str) -> (i64, Value) {
    let value = json!({"type": job_type, "worker": "w", "timeout": 600_000, "maxJobsToActivate": 9});
    let caused = harness.command("JOB_BATCH", "ACTIVATE", -1, &value);
    let batch = &find(&caused, "JOB_BATCH", "ACTIVATED").expect("a batch")["value"];
    assert_eq!(batch["jobKeys"].as_array().unwrap().len(), 1, "one job of type {job_type}");
    (batch["jobKeys"][0].as_i64().unwrap(), batch["jobs"][0].clone())
}

fn pass(harness: &mut Harness, job_types: &[&str]) {
    for job_type in job_types {
        assert_eq!(harness.complete_jobs(job_type), 1, "one job of type {job_type}");
    }
}

fn finish(harness: &mut Harness, job: i64, result: Value) -> RejectionType {
    harness.command("JOB", "COMPLETE", job, &json!({ "result": result }));
    outcome(harness, harness.last_request()).expect("a response")
}

fn denial() -> Value {
    json!({"type": "USER_TASK", "denied": true, "deniedReason": "not today"})
}

fn correction(name: &str, value: Value) -> Value {
    json!({"type": "USER_TASK", "correctedAttributes": [name], "corrections": { name: value }})
}

fn assert_ended(harness: &Harness) {
    let state = harness.engine.state();
    let counts = [
        state.elements.len(),
        state.jobs.len(),
        state.user_tasks.len(),
        state.task_transitions.len(),
        state.listener_indexes.len(),
        state.incidents.len(),
        state.timers.len(),
    ];
    assert_eq!(counts, [0; 7]);
    assert!(harness.keys_of("ERROR", "CREATED").is_empty());
    harness.check_replay();
}

/// The assignee and the priority.
type Attributes = (String, i64);

/// A transition in the model.
struct Pending {
    event: &'static str,
    attributes: Attributes,
    listeners: VecDeque<String>,
    request_id: Option<i64>,
    has_variables: bool,
}

/// A naive model of one user task.
struct Model {
    /// Pairs of an event and a job type, in the order in which they run.
    listeners: Vec<(&'static str, String)>,
    attributes: Attributes,
    has_initial_assignee: bool,
    pending: Option<Pending>,
    has_ended: bool,
    /// The outcomes that requests must have by now.
    outcomes: Vec<(i64, RejectionType)>,
}

impl Model {
    fn of_event(&self, event: &str) -> VecDeque<String> {
        self.listeners
            .iter()
            .filter(|(other, _)| *other == event)
            .map(|(_, job_type)| job_type.clone())
            .collect()
    }

    fn start(
        &mut self,
        event: &'static str,
        attributes: Attributes,
        request_id: Option<i64>,
        has_variables: bool,
    ) {
        if self.pending.is_some() && event != "canceling" {
            return self.outcomes.push((request_id.unwrap(), RejectionType::InvalidState));
        }
        self.abort();
        self.pending =
            Some(Pending { event, attributes, listeners: self.of_event(event), request_id, has_variables });
        self.settle();
    }

    fn abort(&mut self) {
        let request_id = self.pending.take().and_then(|pending| pending.request_id);
        self.outcomes.extend(request_id.map(|id| (id, RejectionType::InvalidState)));
    }

    fn settle(&mut self) {
        let Some(pending) = self.pending.take_if(|pending| pending.listeners.is_empty()) else { return };
        self.outcomes.extend(pending.request_id.map(|id| (id, RejectionType::NullVal)));
        self.attributes = pending.attributes.clone();
        self.has_ended = matches!(pending.event, "completing" | "canceling");
        if pending.event == "creating" && self.has_initial_assignee {
            self.attributes.0.clear();
            self.start("assigning", pending.attributes, None, false);
        }
    }

    /// Checks the job of the next listener, and completes it with a random result.
    fn work(&mut self, harness: &mut Harness, random: &mut Random) {
        let Some(pending) = &mut self.pending else { return };
        let (key, job) = take(harness, &pending.listeners.pop_front().unwrap());
        let header = |name: &str| {
            job["customHeaders"][format!("io.camunda.zeebe:{name}")].as_str().unwrap_or_default().to_owned()
        };
        assert_eq!(job["jobListenerEventType"], pending.event.to_uppercase());
        assert_eq!((header("assignee"), header("priority").parse::<i64>().unwrap()), pending.attributes);
        let changed = [
            ("assignee", pending.attributes.0 != self.attributes.0),
            ("priority", pending.attributes.1 != self.attributes.1),
            ("variables", pending.has_variables),
        ];
        let changed: Vec<&str> =
            changed.iter().filter(|(_, is_changed)| *is_changed).map(|(name, _)| *name).collect();
        assert_eq!(
            serde_json::from_str::<Vec<String>>(&header("changedAttributes")).unwrap_or_default(),
            changed
        );
        let (result, is_allowed) = match random.below(5) {
            0 => (denial(), !matches!(pending.event, "creating" | "canceling")),
            1 => (correction("priority", json!(49 + random.below(3))), true),
            2 => {
                let name = ["", "ann", "bob"][random.below(3) as usize];
                (
                    correction("assignee", json!(name)),
                    pending.event != "creating" || !self.has_initial_assignee,
                )
            }
            _ => (json!({}), true),
        };
        assert_eq!(finish(harness, key, result.clone()) == RejectionType::NullVal, is_allowed, "{result}");
        if !is_allowed {
            assert_eq!(finish(harness, key, json!({})), RejectionType::NullVal);
        } else if result["denied"] == true {
            return self.abort();
        } else if let Some(assignee) = result["corrections"]["assignee"].as_str() {
            pending.attributes.0 = assignee.to_owned();
        } else if let Some(priority) = result["corrections"]["priority"].as_i64() {
            pending.attributes.1 = priority;
        }
        self.settle();
    }
}

fn run_against_model(seed: u64) {
    let mut random = Random::new(seed);
    let mut harness =
        Harness::with(EngineConfig { max_commands_in_batch: 1 + seed as usize % 4, ..overtaking() });
    harness.cold_file = seed.is_multiple_of(3).then(ColdFile::default);
    let (mut listeners, mut in_model) = (Vec::new(), Vec::new());
    // Global listeners run by priority, then by id, and are created in the opposite order.
    let mut global = Vec::new();
    for (name, priority) in [("z", 90), ("a", 50), ("b", 50), ("m1", -1), ("m2", -1), ("last", 100)] {
        for event in EVENTS.into_iter().filter(|_| random.below(4) == 0) {
            let job_type = format!("{name}-{event}");
            listeners.push((event, job_type.clone()));
            if priority < 0 {
                in_model.push((event, job_type));
            } else {
                global.push(
                    json!({"id": job_type, "type": job_type, "eventTypes": [event], "priority": priority,
                    "afterNonGlobal": name == "last"}),
                );
            }
        }
    }
    global.iter().rev().for_each(|listener| drop(harness.command("GLOBAL_LISTENER", "CREATE", -1, listener)));
    let has_initial_assignee = random.below(2) == 0;
    let (assignee, extension) = match has_initial_assignee {
        true => ("ann", r#"<zeebe:assignmentDefinition assignee="ann"/>"#),
        false => ("", ""),
    };
    let in_model: Vec<(&str, &str)> =
        in_model.iter().map(|(event, job_type)| (*event, job_type.as_str())).collect();
    harness.deploy_bytes(&[with("p", &[review(&in_model, extension, "")])]);
    let instance = harness.create("p", json!({}));
    let attributes = (assignee.to_owned(), 50);
    let mut model = Model {
        listeners,
        attributes,
        has_initial_assignee,
        pending: None,
        has_ended: false,
        outcomes: Vec::new(),
    };
    model.start("creating", model.attributes.clone(), None, false);
    let mut is_canceled = false;
    while !model.has_ended {
        let (assignee, priority) = model.attributes.clone();
        match random.below(30) {
            0 if !is_canceled => {
                is_canceled = true;
                harness.cancel(instance);
                model.start("canceling", (assignee, priority), None, false);
            }
            1 | 2 => {
                let id = request(&mut harness, "COMPLETE", json!({}));
                model.start("completing", (assignee, priority), Some(id), false);
            }
            3..=5 => {
                let name = ["", "ann", "bob"][random.below(3) as usize];
                let id = request(&mut harness, "ASSIGN", json!({ "assignee": name }));
                model.start("assigning", (name.to_owned(), priority), Some(id), false);
            }
            6..=8 => {
                let priority = 49 + random.below(3) as i64;
                let id = request(
                    &mut harness,
                    "UPDATE",
                    json!({"priority": priority, "changedAttributes": ["priority"]}),
                );
                model.start("updating", (assignee, priority), Some(id), false);
            }
            9 | 10 => {
                harness.set_variables(harness.instance_of("review"), json!({"x": 1}), true);
                model.start("updating", (assignee, priority), Some(harness.last_request()), true);
            }
            _ => model.work(&mut harness, &mut random),
        }
        for (request_id, expected) in model.outcomes.drain(..) {
            assert_eq!(outcome(&harness, request_id), Some(expected), "seed {seed}");
        }
        let waiting = model.pending.as_ref().and_then(|pending| pending.request_id);
        assert_eq!(waiting.and_then(|id| outcome(&harness, id)), None, "seed {seed}");
    }
    let ended = harness
        .records
        .iter()
        .rfind(|record| record["valueType"] == "USER_TASK" && record["recordType"] == "EVENT");
    let ended = &ended.unwrap()["value"];
    assert_eq!(
        (&ended["assignee"], &ended["priority"]),
        (&json!(model.attributes.0), &json!(model.attributes.1)),
        "seed {seed}"
    );
    assert_eq!(harness.is_completed(instance), !is_canceled, "seed {seed}");
    assert_ended(&harness);
}

#[test]
fn random_requests_and_results_agree_with_a_naive_model() {
    (1..=60).for_each(run_against_model);
}

#[test]
fn listeners_see_the_variables_of_the_request_and_a_denial_discards_them() {
    let parts = [review(&[("updating", "u"), ("completing", "c")], "", "")];
    check(&[with("p", &parts)], &json!({"x": 0, "kept": true}), |harness, instance| {
        let element = harness.instance_of("review");
        harness.set_variables(element, json!({"x": 1}), false);
        let denied = harness.last_request();
        let (key, job) = take(harness, "u");
        assert_eq!(job["variables"], json!({"x": 1, "kept": true}));
        finish(harness, key, denial());
        assert!(answer(harness, denied).unwrap().reason.contains("not today"));
        assert_eq!(harness.variable(element, "x"), Some(json!(0)));
        harness.set_variables(element, json!({"x": 2}), true);
        pass(harness, &["u"]);
        assert_eq!(
            (harness.variable(element, "x"), harness.variable(instance, "x")),
            (Some(json!(2)), Some(json!(0)))
        );
        request(harness, "COMPLETE", json!({"variables": {"y": 1}}));
        let (key, job) = take(harness, "c");
        assert_eq!(job["variables"], json!({"x": 2, "y": 1, "kept": true}));
        let both = json!({"type": "USER_TASK", "denied": true, "correctedAttributes": ["priority"],
            "corrections": {"priority": 1}});
        for refused in [both, correction("priority", json!(101))] {
            assert_eq!(finish(harness, key, refused), RejectionType::InvalidArgument);
        }
        for refused in [harness.complete(key, json!({"z": 1})), harness.throw(key, "error")] {
            assert_eq!(refused.last().unwrap()["recordType"], "COMMAND_REJECTION");
        }
        let caused = harness.complete(key, json!({}));
        assert_eq!(find(&caused, "VARIABLE", "CREATED").unwrap()["value"]["name"], "y");
    });
}

#[test]
fn a_failed_job_is_repeated_alone_and_a_failed_expression_repeats_the_event() {
    for event in ["completing", "canceling"] {
        let (mut harness, instance) =
            started(&[with("p", &[review(&[(event, "a"), (event, "=second")], "", "")])]);
        match event {
            "completing" => drop(request(&mut harness, "COMPLETE", json!({}))),
            _ => drop(harness.cancel(instance)),
        }
        pass(&mut harness, &["a"]);
        harness.set_variables(harness.instance_of("review"), json!({"second": "b"}), true);
        harness.resolve(last(&harness, "INCIDENT", "CREATED"));
        pass(&mut harness, &["a"]);
        let (job, _) = take(&mut harness, "b");
        let failed = harness.fail(job, 0, 0);
        let incident = find(&failed, "INCIDENT", "CREATED").unwrap();
        assert_eq!(incident["value"]["errorType"], "TASK_LISTENER_NO_RETRIES");
        let incident = incident["key"].as_i64().unwrap();
        assert!(find(&harness.resolve(incident), "INCIDENT", "RESOLVED").is_none(), "the job has no retries");
        harness.command("JOB", "UPDATE_RETRIES", job, &json!({"retries": 1}));
        harness.resolve(incident);
        assert_eq!(harness.complete_jobs("a"), 0);
        pass(&mut harness, &["b"]);
        assert_ended(&harness);
    }
}

/// Models in which a timer interrupts the task and leads to the job `after`.
fn interruptions() -> [Resource; 3] {
    let listeners = [("completing", "c"), ("canceling", "x")];
    let interrupted = |inside: &str| {
        [review(&listeners, "", inside), task("after"), boundary("late", "review", true, TIMER, "after")]
    };
    let handler = node("startEvent", "late", "", TIMER) + &task("after") + &flows(&["late", "after"]);
    let handler = node("subProcess", "handler", r#"triggeredByEvent="true""#, &handler);
    [
        with("p", &interrupted("")),
        with("p", &interrupted(&multi_instance_of(r#"inputCollection="=[1]""#, false, ""))),
        with("p", &[review(&listeners, "", ""), handler]),
    ]
}

#[test]
fn interrupting_events_wait_for_canceling_listeners() {
    for model in interruptions() {
        check(&[model], &json!({}), |harness, _| {
            let interrupted = request(harness, "COMPLETE", json!({}));
            harness.wait(2_000);
            assert_eq!(outcome(harness, interrupted), Some(RejectionType::InvalidState));
            assert_eq!((harness.complete_jobs("c"), harness.complete_jobs("after")), (0, 0));
            pass(harness, &["x", "after"]);
        });
    }
}

#[test]
fn cancellations_and_modifications_end_an_instance_in_every_state() {
    for (index, model) in interruptions().into_iter().enumerate() {
        for steps in [
            "modify",
            "timer cancel pass",
            "timer cancel modify",
            "cancel modify",
            "cancel fail modify",
            "timer root",
        ]
        .into_iter()
        .chain(["timer fail modify after"])
        {
            let (mut harness, instance) = started(std::slice::from_ref(&model));
            let waiting = request(&mut harness, "COMPLETE", json!({}));
            for step in steps.split(' ') {
                match step {
                    "timer" => drop(harness.wait(2_000)),
                    "cancel" => drop(harness.cancel(instance)),
                    "modify" => drop(harness.modify(instance, &[], &[harness.instance_of("review")])),
                    "root" => drop(harness.modify(instance, &[], &[instance])),
                    "pass" => pass(&mut harness, &["x"]),
                    "fail" => drop(harness.fail(last(&harness, "JOB", "CREATED"), 0, 0)),
                    // The modification discards the boundary event of the task itself, but not those of its scopes.
                    _ => assert_eq!(harness.complete_jobs("after"), usize::from(index > 0)),
                }
            }
            assert_eq!(outcome(&harness, waiting), Some(RejectionType::InvalidState), "{index}: {steps}");
            assert_eq!(harness.keys_of("USER_TASK", "CANCELING").len(), 1, "{index}: {steps}");
            assert_ended(&harness);
        }
    }
}

#[test]
fn no_event_sub_process_starts_while_a_terminate_end_event_waits_for_listeners() {
    for interrupts in [true, false] {
        let late = node("startEvent", "late", &format!(r#"isInterrupting="{interrupts}""#), TIMER);
        let parts = [
            review(&[("canceling", "x")], "", ""),
            task("other"),
            node("endEvent", "stop", "", "<bpmn:terminateEventDefinition/>"),
            flows(&["start", "other", "stop"]),
            node("subProcess", "handler", r#"triggeredByEvent="true""#, &late),
        ];
        check(&[with("p", &parts)], &json!({}), |harness, _| {
            pass(harness, &["other"]);
            harness.wait(2_000);
            pass(harness, &["x"]);
            assert!(harness.keys_of("TIMER", "TRIGGERED").is_empty());
        });
    }
}

#[test]
fn a_modification_cannot_strand_an_event_sub_process_that_waits_for_listeners() {
    let [.., model] = interruptions();
    check(&[model], &json!({}), |harness, instance| {
        harness.wait(2_000);
        let refused = harness.modify(instance, &["end"], &[]);
        assert!(refused.last().unwrap()["rejectionReason"].as_str().unwrap().contains("about to interrupt"));
        harness.modify(instance, &["end"], &[harness.instance_of("review")]);
        pass(harness, &["after"]);
    });
}

fn migrate(harness: &mut Harness, instance: i64, target: usize) -> String {
    let plan = json!({"processInstanceKey": instance, "targetProcessDefinitionKey": harness.keys_of("PROCESS", "CREATED")[target],
        "mappingInstructions": [{"sourceElementId": "review", "targetElementId": "review"}]});
    harness.command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", instance, &plan);
    answer(harness, harness.last_request()).unwrap().reason.clone()
}

#[test]
fn a_migration_neither_skips_nor_repeats_global_listeners() {
    let model = |id, types: &[&'static str]| {
        with(
            id,
            &[review(&types.iter().map(|job_type| ("completing", *job_type)).collect::<Vec<_>>(), "", "")],
        )
    };
    let cases: [(&[&str], &[&str], &[&str]); 4] = [
        (&[], &["x", "y"], &["a", "y", "g"]),
        (&["a"], &[], &["b", "g"]),
        (&["a", "b"], &["x", "y", "z"], &["g"]),
        (&["a", "b"], &["x"], &["g"]),
    ];
    for (before, target, after) in cases {
        let (mut harness, instance) = started(&[model("p", &["a", "b"]), model("q", target)]);
        let global = json!({"id": "g", "type": "g", "eventTypes": ["all"], "afterNonGlobal": true});
        harness.command("GLOBAL_LISTENER", "CREATE", -1, &global);
        let waiting = request(&mut harness, "COMPLETE", json!({}));
        // A transition keeps the global listeners that it started with.
        harness.command("GLOBAL_LISTENER", "DELETE", -1, &global);
        pass(&mut harness, before);
        assert_eq!(migrate(&mut harness, instance, 1), "");
        pass(&mut harness, after);
        assert_eq!(outcome(&harness, waiting), Some(RejectionType::NullVal));
        assert_eq!(find(&harness.records, "USER_TASK", "COMPLETED").unwrap()["value"]["bpmnProcessId"], "q");
        assert_ended(&harness);
    }
}

#[test]
fn a_job_becomes_a_user_task() {
    let target = r#"<zeebe:assignmentDefinition assignee="=boss" candidateGroups="legal"/>
        <zeebe:formDefinition externalReference="new"/>"#;
    for (form_key, reference) in [("camunda-forms:bpmn:form", "new"), ("123", "123")] {
        let source = format!(
            r#"<bpmn:extensionElements><zeebe:assignmentDefinition assignee="ann" candidateGroups="sales,x"/>
            <zeebe:taskSchedule dueDate="2030-01-01T00:00:00Z"/><zeebe:formDefinition formKey="{form_key}"/>
            <zeebe:taskHeaders><zeebe:header key="desk" value="east"/></zeebe:taskHeaders></bpmn:extensionElements>"#
        );
        let models = [
            with("p", &[node("userTask", "review", "", &source)]),
            with("q", &[review(&[("completing", "c")], target, "")]),
        ];
        let (mut harness, instance) = started(&models);
        harness.fail(last(&harness, "JOB", "CREATED"), 0, 0);
        assert!(migrate(&mut harness, instance, 1).contains("cannot become a Camunda user task"));
        harness.set_variables(instance, json!({"boss": "bob"}), true);
        assert_eq!(migrate(&mut harness, instance, 1), "");
        let created = &find(&harness.records, "USER_TASK", "CREATED").unwrap()["value"];
        let fields = [
            "assignee",
            "candidateGroupsList",
            "priority",
            "externalFormReference",
            "formKey",
            "customHeaders",
        ];
        assert_eq!(
            json!(fields.map(|name| &created[name])),
            json!(["bob", ["sales", "x"], 50, reference, -1, {"desk": "east"}])
        );
        assert!(created["dueDate"].as_str().unwrap().starts_with("2030-01-01T"));
        assert!(migrate(&mut harness, instance, 0).contains("different implementation"));
        request(&mut harness, "COMPLETE", json!({}));
        pass(&mut harness, &["c"]);
        assert_ended(&harness);
    }
}

#[test]
fn a_replica_needs_no_configured_listeners() {
    let mut global_listeners = Vec::new();
    let listener = json!({"id": "g", "type": "g", "eventTypes": ["creating"]});
    put_json_value(ValueType::GlobalListenerBatch, &json!({"listeners": [listener]}), &mut global_listeners)
        .unwrap();
    let mut harness = Harness::with(EngineConfig { global_listeners, ..config() });
    harness.deploy_bytes(&[with("p", &[review(&[], "", "")])]);
    harness.create("p", json!({}));
    harness.create("p", json!({}));
    assert_eq!((harness.keys_of("USER_TASK", "CREATED").len(), harness.complete_jobs("g")), (0, 2));
    harness.config.global_listeners.clear();
    harness.check_replay();
}

#[test]
fn late_and_repeated_distributions_do_not_bring_a_listener_back() {
    let mut cluster = Cluster::new(3, 1);
    cluster.recorded = Some(Vec::new());
    for (intent, id) in [("CREATE", "a"), ("CREATE", "b"), ("DELETE", "a")] {
        cluster.partitions[0].command(
            "GLOBAL_LISTENER",
            intent,
            -1,
            &json!({"id": id, "type": "t", "eventTypes": ["all"]}),
        );
    }
    cluster.deliver();
    cluster.repeat();
    cluster.wait(60);
    for partition in &cluster.partitions {
        let listeners = partition.engine.state().stored_global_listeners().listeners;
        assert_eq!(listeners.iter().map(|listener| listener.id).collect::<Vec<_>>(), ["b"]);
    }
    assert!(
        (1..=3).all(|request_id| outcome(&cluster.partitions[0], request_id) == Some(RejectionType::NullVal))
    );
    cluster.check_replay();
}

#[test]
fn the_job_types_of_listeners_are_known() {
    let (mut harness, _) = started(&[with("p", &[review(&[("completing", "check")], "", "")])]);
    let global = json!({"id": "g", "type": "audit", "eventTypes": ["all"]});
    harness.command("GLOBAL_LISTENER", "CREATE", -1, &global);
    for (job_type, is_known) in [("check", true), ("audit", true), ("other", false)] {
        let mut texts = ListBuffer::default();
        texts.push(&job_type);
        let frame = QueryFrame { question: "job-type", texts: texts.as_list(), ..QueryFrame::default() };
        let result = harness.engine.query(&frame).expect("no panic");
        assert_eq!(result.json, json!({"isKnown": is_known}).to_string(), "{job_type}");
    }
}
