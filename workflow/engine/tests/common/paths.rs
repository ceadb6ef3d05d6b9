//! Processes described by paths. Elements whose ids begin with `start` and `end` are created by the path itself. Event
//! definitions are declared where they are used.

use super::bpmn::{Resource, flow, flows, node, process_beside};

/// A process with these elements. Messages, signals and errors are moved outside the process.
pub fn file(id: &str, parts: &[String]) -> Resource {
    let (mut declarations, mut inside) = (String::new(), parts.concat());
    let find = |inside: &str, name: &str| {
        let close = format!("</bpmn:{name}>");
        Some((inside.find(&format!("<bpmn:{name} "))?, inside.find(&close)? + close.len()))
    };
    while let Some((start, end)) = ["message", "signal", "error"].iter().find_map(|name| find(&inside, name))
    {
        if !declarations.contains(&inside[start..end]) {
            declarations.push_str(&inside[start..end]);
        }
        inside.replace_range(start..end, "");
    }
    process_beside(id, &[inside], &declarations)
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

/// An element with extensions and child elements.
pub fn element(kind: &str, id: &str, extensions: &str, inside: &str) -> String {
    let extensions = match extensions {
        "" => String::new(),
        some => format!("<bpmn:extensionElements>{some}</bpmn:extensionElements>"),
    };
    node(kind, id, "", &(extensions + inside))
}

/// A service task whose job type is its id.
pub fn task(id: &str, extensions: &str) -> String {
    element("serviceTask", id, &format!(r#"<zeebe:taskDefinition type="{id}"/>{extensions}"#), "")
}

/// A sub-process.
pub fn scope(id: &str, extensions: &str, parts: &[String]) -> String {
    element("subProcess", id, extensions, &parts.concat())
}

/// The start and end events of a path, and the sequence flows between its elements.
pub fn path(ids: &str) -> String {
    let ids: Vec<&str> = ids.split_whitespace().collect();
    let events = ids.iter().filter_map(|id| match id.trim_end_matches(char::is_numeric) {
        "start" => Some(node("startEvent", id, "", "")),
        "end" => Some(node("endEvent", id, "", "")),
        _ => None,
    });
    events.collect::<String>() + &flows(&ids)
}

/// A conditional sequence flow.
pub fn flow_if(from: &str, to: &str, condition: &str) -> String {
    flow(from, to, &escaped(condition))
}

/// Input and output mappings: `source -> target`.
pub fn mappings(inputs: &[&str], outputs: &[&str]) -> String {
    let line = |kind: &str, mapping: &&str| {
        let (source, target) = mapping.rsplit_once(" -> ").expect("a source and a target");
        format!(r#"<zeebe:{kind} source="{}" target="{target}"/>"#, escaped(source))
    };
    let inputs = inputs.iter().map(|mapping| line("input", mapping));
    let lines: String = inputs.chain(outputs.iter().map(|mapping| line("output", mapping))).collect();
    format!("<zeebe:ioMapping>{lines}</zeebe:ioMapping>")
}

/// A message event definition. The correlation key is an expression.
pub fn message(name: &str, key: &str) -> String {
    format!(
        r#"<bpmn:message id="m_{name}" name="{name}"><bpmn:extensionElements>
           <zeebe:subscription correlationKey="{}"/></bpmn:extensionElements></bpmn:message>
           <bpmn:messageEventDefinition messageRef="m_{name}"/>"#,
        escaped(key)
    )
}

/// A signal event definition.
pub fn signal(name: &str) -> String {
    format!(
        r#"<bpmn:signal id="s_{name}" name="{name}"></bpmn:signal><bpmn:signalEventDefinition signalRef="s_{name}"/>"#
    )
}

/// An error event definition.
pub fn error(code: &str) -> String {
    format!(
        r#"<bpmn:error id="e_{code}" errorCode="{code}"></bpmn:error><bpmn:errorEventDefinition errorRef="e_{code}"/>"#
    )
}

/// A timer event definition: `Date`, `Duration` or `Cycle`.
pub fn timer(kind: &str, text: &str) -> String {
    let text = escaped(text);
    format!(
        "<bpmn:timerEventDefinition><bpmn:time{kind}>{text}</bpmn:time{kind}></bpmn:timerEventDefinition>"
    )
}

/// Multi-instance characteristics of a parallel activity.
pub fn for_each(collection: &str, more: &str) -> String {
    super::bpmn::multi_instance_of(&format!(r#"inputCollection="{}" {more}"#, escaped(collection)), false, "")
}

/// Execution listeners: `event type`.
pub fn listeners(all: &[&str]) -> String {
    let line = |listener: &&str| {
        let (event, job_type) = listener.split_once(' ').expect("an event and a type");
        format!(r#"<zeebe:executionListener eventType="{event}" type="{}"/>"#, escaped(job_type))
    };
    format!(
        "<zeebe:executionListeners>{}</zeebe:executionListeners>",
        all.iter().map(line).collect::<String>()
    )
}

/// The extensions of a process. They have to be its first part.
pub fn of_process(extensions: &str) -> String {
    format!("<bpmn:extensionElements>{extensions}</bpmn:extensionElements>")
}

/// An event sub-process whose start event `on_ID` leads to the first of these elements, which has the id `first`.
pub fn on_event(id: &str, interrupts: bool, definition: &str, first: &str, parts: &[String]) -> String {
    let start =
        node("startEvent", &format!("on_{id}"), &format!(r#"isInterrupting="{interrupts}""#), definition);
    let inside = start + &flow(&format!("on_{id}"), first, "") + &parts.concat();
    node("subProcess", id, r#"triggeredByEvent="true""#, &inside)
}

/// A conditional event definition.
pub fn condition(expression: &str) -> String {
    let expression = escaped(expression);
    format!(
        "<bpmn:conditionalEventDefinition><bpmn:condition>{expression}</bpmn:condition></bpmn:conditionalEventDefinition>"
    )
}
