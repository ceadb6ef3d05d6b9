//! The BPMN files of a graph for Operaton, with the same ids as in `xml.rs`.

use super::super::case::{CODE_COUNT, Items, Split, Throw, Trigger};
use super::super::graph::{Graph, Kind, Node};
use crate::common::bpmn::{node, process_beside};

/// The places where a model has to be written differently to have the same meaning in Operaton.
pub fn adaptations(graph: &Graph) -> Vec<&'static str> {
    let any = |is_adapted: &dyn Fn(usize) -> bool| (0..graph.0.len()).any(is_adapted);
    let all = [
        ("compensation of a multi-instance activity", any(&|at| is_compensated_once(&graph.0[at]))),
        ("compensation handler with items or content", any(&|at| is_complex_handler(&graph.0[at]))),
        ("compensation of a sub-process and its content", any(&|at| is_compensated_with_content(graph, at))),
        ("catch-all event beside an event with a code", any(&|at| remaining_code(graph, at).is_some())),
    ];
    all.into_iter().filter(|(_, applies)| *applies).map(|(name, _)| name).collect()
}

/// Operaton runs the compensation handler once for each item, and Camunda 8 once for all of them.
fn is_compensated_once(activity: &Node) -> bool {
    activity.items.is_some() && activity.compensation_handler.is_some()
}

/// Operaton ignores the multi-instance marker of a compensation handler, and fails at a fork directly inside one.
fn is_complex_handler(activity: &Node) -> bool {
    (activity.items.is_some() || activity.kind == Kind::SubProcess) && activity.is_for_compensation
}

/// Operaton runs only the handler of a sub-process, and Camunda 8 also those inside it.
pub fn is_compensated_with_content(graph: &Graph, at: usize) -> bool {
    graph.0[at].compensation_handler.is_some() && contains_handlers(graph, at)
}

pub fn contains_handlers(graph: &Graph, scope: usize) -> bool {
    let mut children = graph.0.iter().enumerate().filter(|(_, node)| node.scope == Some(scope));
    children.any(|(at, node)| node.is_for_compensation || contains_handlers(graph, at))
}

/// In these three cases, the activity is placed in a sub-process, which takes over its flows and events.
fn is_wrapped(graph: &Graph, at: usize) -> bool {
    is_compensated_once(&graph.0[at])
        || is_complex_handler(&graph.0[at])
        || is_compensated_with_content(graph, at)
}

fn outer_id(graph: &Graph, at: usize) -> String {
    format!("{}{at}", if is_wrapped(graph, at) { "around" } else { "n" })
}

/// In Camunda 8, an event with a code wins over a catch-all event of the same activity. Operaton always prefers an event
/// sub-process to a boundary event, and rejects the combination for escalations. The catch-all event therefore gets the code
/// that the others leave to it.
fn remaining_code(graph: &Graph, at: usize) -> Option<u64> {
    const { assert!(CODE_COUNT == 2, "at most one code remains") };
    let (trigger, is_escalation): (fn(Option<u64>) -> Trigger, _) = match graph.0[at].trigger? {
        Trigger::Error(None) => (Trigger::Error, false),
        Trigger::Escalation(None) => (Trigger::Escalation, true),
        _ => return None,
    };
    let owner =
        graph.0.iter().find(|owner| owner.boundary_events.contains(&at) || owner.handlers.contains(&at))?;
    // The boundary events of a multi-instance activity belong to its body.
    let (neighbors, outer): (&[usize], &[usize]) = match owner.handlers.contains(&at) {
        true if owner.items.is_none() => (&owner.handlers, &owner.boundary_events),
        true => (&owner.handlers, &[]),
        false => (&owner.boundary_events, &[]),
    };
    let has = |events: &[usize], code: u64| {
        events.iter().any(|event| graph.0[*event].trigger == Some(trigger(Some(code))))
    };
    let is_adapted = (0..CODE_COUNT).any(|code| has(outer, code) || is_escalation && has(neighbors, code));
    (0..=CODE_COUNT).find(|code| is_adapted && !has(outer, *code) && !has(neighbors, *code))
}

pub fn files(graph: &Graph) -> Vec<String> {
    let errors: String = (0..=CODE_COUNT)
        .map(|code| format!("<bpmn:error id='error{code}' errorCode='error{code}'/>"))
        .collect();
    let codes = errors.replace("error", "escalation") + &errors;
    let file = |process: usize| {
        let (_, bytes) = process_beside(&format!("n{process}"), &[], &codes);
        let namespace = "<bpmn:definitions xmlns:operaton='http://operaton.org/schema/1.0/bpmn'";
        let empty = String::from_utf8(bytes).expect("a text").replace("<bpmn:definitions", namespace);
        // `process_beside` would move all associations to the process, where Operaton ignores those of a handler's content.
        empty.replace("</bpmn:process>", &(content(graph, process) + "</bpmn:process>"))
    };
    (0..graph.0.len()).filter(|at| graph.0[*at].kind == Kind::Process).map(file).collect()
}

fn content(graph: &Graph, scope: usize) -> String {
    let nodes = (0..graph.0.len())
        .filter(|at| graph.0[*at].scope == Some(scope) && !graph.0[*at].is_for_compensation);
    let links =
        nodes.clone().filter(|at| !is_compensated_with_content(graph, *at)).map(|at| association(graph, at));
    nodes.map(|at| with_wrapper_and_handler(graph, at) + &flows(graph, at)).chain(links).collect()
}

fn with_wrapper_and_handler(graph: &Graph, at: usize) -> String {
    let attributes = if graph.0[at].is_for_compensation { "isForCompensation='true'" } else { "" };
    let mut handler = compensation(graph, at, &outer_id(graph, at));
    if !is_wrapped(graph, at) {
        return element(graph, at, attributes) + &handler;
    }
    let flow = |from: &str, to: &str| {
        node(
            "sequenceFlow",
            &format!("after_{from}{at}"),
            &format!("sourceRef='{from}{at}' targetRef='{to}{at}'"),
            "",
        )
    };
    let mut inside =
        node("startEvent", &format!("start{at}"), "", "") + &flow("start", "n") + &element(graph, at, "");
    if is_compensated_with_content(graph, at) {
        // The handler belongs to a task after the sub-process instead.
        let task = format!("done{at}");
        inside += &(flow("n", "done") + &node("manualTask", &task, "", "") + &compensation(graph, at, &task));
        inside += &association(graph, at);
        handler.clear();
    }
    node("subProcess", &outer_id(graph, at), attributes, &inside) + &handler
}

fn flows(graph: &Graph, at: usize) -> String {
    let Node { kind, next, .. } = &graph.0[at];
    let flow = |(number, target): (usize, &usize)| {
        let condition =
            |text: String| format!("<bpmn:conditionExpression>${{{text}}}</bpmn:conditionExpression>");
        let condition = match kind {
            Kind::Fork(Split::Exclusive) if number + 1 < next.len() => condition(format!("x == {number}")),
            Kind::Fork(Split::Inclusive) if number + 1 < next.len() => condition(format!("x > {number}")),
            Kind::Repeat { counter, rounds } if number == 0 => {
                condition(format!("rounds{counter} lt {rounds}"))
            }
            _ => String::new(),
        };
        let ends = format!("sourceRef='{}' targetRef='{}'", outer_id(graph, at), outer_id(graph, *target));
        node("sequenceFlow", &format!("n{at}_flow{number}"), &ends, &condition)
    };
    next.iter().enumerate().map(flow).collect()
}

/// The compensation handler of a node, with a boundary event on the activity with this id.
fn compensation(graph: &Graph, at: usize, activity: &str) -> String {
    let Some(handler) = graph.0[at].compensation_handler else { return String::new() };
    node(
        "boundaryEvent",
        &format!("n{at}_undo"),
        &format!("attachedToRef='{activity}'"),
        "<bpmn:compensateEventDefinition/>",
    ) + &with_wrapper_and_handler(graph, handler)
}

fn association(graph: &Graph, at: usize) -> String {
    let Some(handler) = graph.0[at].compensation_handler else { return String::new() };
    let ends =
        format!("associationDirection='One' sourceRef='n{at}_undo' targetRef='{}'", outer_id(graph, handler));
    node("association", &format!("n{at}_link"), &ends, "")
}

fn event_definition(graph: &Graph, at: usize) -> String {
    let event = &graph.0[at];
    let with_code = |name: &str, code: Option<u64>| {
        let reference = code.map(|code| format!("{name}Ref='{name}{code}'"));
        format!("<bpmn:{name}EventDefinition {}/>", reference.unwrap_or_default())
    };
    match (event.kind, event.trigger) {
        (Kind::End(Some(throw)) | Kind::Throw(throw), _) => match throw {
            Throw::Terminate => with_code("terminate", None),
            Throw::Error(code) => with_code("error", Some(code)),
            Throw::Escalation(code) => with_code("escalation", Some(code)),
            Throw::Compensation { .. } => {
                let activity =
                    event.compensates.map(|activity| format!("activityRef='{}'", outer_id(graph, activity)));
                format!("<bpmn:compensateEventDefinition {}/>", activity.unwrap_or_default())
            }
        },
        (_, Some(Trigger::Error(code))) => with_code("error", code.or(remaining_code(graph, at))),
        (_, Some(Trigger::Escalation(code))) => with_code("escalation", code.or(remaining_code(graph, at))),
        (_, Some(other)) => unreachable!("Operaton's profile has no {other:?}"),
        (_, None) => String::new(),
    }
}

fn multi_instance(Items { count, is_sequential, is_variable, enough, .. }: Items) -> String {
    let condition = |count| {
        format!("<bpmn:completionCondition>${{nrOfCompletedInstances >= {count}}}</bpmn:completionCondition>")
    };
    let count = if is_variable { format!("${{{count} > x ? {count} - x : 0}}") } else { count.to_string() };
    format!(
        "<bpmn:multiInstanceLoopCharacteristics isSequential='{is_sequential}'>\
         <bpmn:loopCardinality>{count}</bpmn:loopCardinality>{}</bpmn:multiInstanceLoopCharacteristics>",
        enough.map(condition).unwrap_or_default()
    )
}

fn element(graph: &Graph, at: usize, more_attributes: &str) -> String {
    let Node { kind, next, interrupts, trigger, items, .. } = &graph.0[at];
    let default = || format!("default='n{at}_flow{}'", next.len() - 1);
    let (name, attributes) = match kind {
        Kind::SubProcess => ("subProcess", String::new()),
        Kind::EventSubProcess => ("subProcess", "triggeredByEvent='true'".to_owned()),
        Kind::Call { process } => ("callActivity", format!("calledElement='n{process}'")),
        Kind::Service { .. } => ("serviceTask", "operaton:type='external' operaton:topic='work'".to_owned()),
        // No condition reads the result of a script task.
        Kind::Manual | Kind::Script => ("manualTask", String::new()),
        Kind::Counter => {
            let rounds = format!("execution.hasVariable('rounds{at}') ? rounds{at} + 1 : 1");
            (
                "serviceTask",
                format!(r#"operaton:expression="${{execution.setVariable('rounds{at}', {rounds})}}""#),
            )
        }
        Kind::Start => {
            ("startEvent", trigger.map(|_| format!("isInterrupting='{interrupts}'")).unwrap_or_default())
        }
        Kind::Boundary => {
            let activity =
                graph.0.iter().position(|other| other.boundary_events.contains(&at)).expect("an activity");
            (
                "boundaryEvent",
                format!("attachedToRef='{}' cancelActivity='{interrupts}'", outer_id(graph, activity)),
            )
        }
        Kind::Throw(_) => ("intermediateThrowEvent", String::new()),
        Kind::End(_) => ("endEvent", String::new()),
        Kind::Fork(Split::Exclusive) | Kind::Repeat { .. } => ("exclusiveGateway", default()),
        Kind::Fork(Split::Inclusive) => ("inclusiveGateway", default()),
        Kind::Join(Split::Exclusive) => ("exclusiveGateway", String::new()),
        Kind::Join(Split::Inclusive) => ("inclusiveGateway", String::new()),
        Kind::Fork(Split::Parallel) | Kind::Join(Split::Parallel) => ("parallelGateway", String::new()),
        other => unreachable!("Operaton's profile has no {other:?}"),
    };
    let mut inside = String::new();
    if matches!(kind, Kind::Call { .. }) {
        inside += "<bpmn:extensionElements><operaton:in source='x' target='x'/></bpmn:extensionElements>";
    }
    inside.extend(items.map(multi_instance));
    inside += &(event_definition(graph, at) + &content(graph, at));
    node(name, &format!("n{at}"), &format!("{attributes} {more_attributes}"), &inside)
}
