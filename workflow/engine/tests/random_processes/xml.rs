//! The BPMN files of a graph. The node with the index 3 has the id `n3`, or `m3` in the renamed copy.

use super::case::{CODE_COUNT, Hooks, Items, Listeners, Split, Throw, Trigger, VARIABLES};
use super::graph::{Graph, Kind, Node};
use crate::common::bpmn::{Resource, multi_instance_of, node, process_beside};
use crate::common::paths::timer;

/// The role of an expression in its element.
#[derive(Clone, Copy)]
enum Slot {
    Main,
    Input,
    Output,
    Collection,
    OutputElement,
    Completion,
    /// A listener or a sequence flow.
    Numbered(usize),
}

/// The number of the expression in slot `s` of node `n` is `n * SLOT_COUNT + s`.
const SLOT_COUNT: usize = 12;

#[derive(Clone, Copy)]
pub struct Xml<'g> {
    graph: &'g Graph,
    prefix: char,
    /// Whether every property is an expression that fails while the cluster variable `broken` contains its number.
    is_breakable: bool,
    /// Whether signal events share two names, and signal throw events replace the manual tasks.
    throws_signals: bool,
}

/// The number of the expression that has caused an incident with this message.
pub fn broken_expression(message: &str) -> Option<usize> {
    message.split_once("broken #")?.1.split_once('#')?.0.parse().ok()
}

/// The name and the correlation key of the message of an event. The keys belong to different partitions.
pub fn message_of(graph: &Graph, at: usize) -> Option<(String, String)> {
    match graph.0[at].trigger? {
        Trigger::Message(Some(number)) => Some((format!("shared{number}"), number.to_string())),
        Trigger::Message(None) => Some((format!("n{at}"), (at % 3).to_string())),
        _ => None,
    }
}

/// The name of an event's signal in a model that throws signals.
pub fn shared_signal(at: usize) -> String {
    format!("shared{}", at % 2)
}

fn extension_elements(inside: &str) -> String {
    format!("<bpmn:extensionElements>{inside}</bpmn:extensionElements>")
}

impl<'g> Xml<'g> {
    pub fn plain(graph: &'g Graph) -> Self {
        Self { graph, prefix: 'n', is_breakable: false, throws_signals: false }
    }

    pub fn breakable(graph: &'g Graph) -> Self {
        Self { is_breakable: true, ..Self::plain(graph) }
    }

    pub fn throwing_signals(self, throws_signals: bool) -> Self {
        Self { throws_signals, ..self }
    }

    /// An equal model with other ids, whose elements have other positions in the files.
    pub fn renamed(self) -> Self {
        Self { prefix: 'm', ..self }
    }

    fn nodes(self, is_wanted: impl Fn(usize, &Node) -> bool) -> impl Iterator<Item = usize> {
        (0..self.graph.0.len()).filter(move |at| is_wanted(*at, &self.graph.0[*at]))
    }

    fn id(self, at: usize) -> String {
        format!("{}{at}", self.prefix)
    }

    /// A message is correlated once per process id, so a later instance of a renamed process would rightly receive it again.
    /// A called process that waits for messages therefore keeps its id, and its copy is a new version.
    fn process_id(self, process: usize) -> String {
        let is_message =
            |at, _: &Node| self.graph.process_of(at) == process && message_of(self.graph, at).is_some();
        if process > 0 && self.nodes(is_message).next().is_some() {
            format!("n{process}")
        } else {
            self.id(process)
        }
    }

    fn flow_id(self, source: usize, number: usize) -> String {
        format!("{}_flow{number}", self.id(source))
    }

    /// The ids of all elements and sequence flows in a process.
    pub fn ids(self, process: usize) -> Vec<String> {
        let mut ids = Vec::new();
        for at in self.nodes(|at, _| at != process && self.graph.process_of(at) == process) {
            ids.push(self.id(at));
            ids.extend((0..self.graph.0[at].next.len()).map(|number| self.flow_id(at, number)));
            ids.extend(self.graph.0[at].compensation_handler.map(|_| format!("{}_undo", self.id(at))));
        }
        ids
    }

    pub fn resources(self) -> Vec<Resource> {
        let code = |code| format!(r#"<bpmn:error id="error{code}" errorCode="error{code}"/>"#);
        let codes: String = (0..CODE_COUNT).map(code).collect();
        let codes = codes.replace("error", "escalation") + &codes;
        let resource = |process: usize| {
            let events = self.nodes(|at, _| self.graph.process_of(at) == process);
            let declarations: String = events.map(|at| self.declaration(at)).collect();
            let parts = [extension_elements(&self.listeners(process)), self.content(process)];
            process_beside(&self.process_id(process), &parts, &(declarations + &codes))
        };
        self.nodes(|_, node| node.kind == Kind::Process).map(resource).collect()
    }

    /// The numbers of all expressions that can be broken.
    pub fn expressions(self) -> Vec<usize> {
        let files: String =
            self.resources().iter().map(|(_, bytes)| String::from_utf8_lossy(bytes)).collect();
        files.match_indices("broken #").filter_map(|(at, _)| broken_expression(&files[at..])).collect()
    }

    fn expression(self, at: usize, slot: Slot, text: &str) -> String {
        let number = at * SLOT_COUNT
            + match slot {
                Slot::Main => 0,
                Slot::Input => 1,
                Slot::Output => 2,
                Slot::Collection => 3,
                Slot::OutputElement => 4,
                Slot::Completion => 5,
                Slot::Numbered(number) => 6 + number,
            };
        assert_eq!(number / SLOT_COUNT, at);
        let is_broken = format!("list contains(camunda.vars.env.broken, {number})");
        let guard = format!(r#"if {is_broken} then assert(null, false, "broken #{number}#") else "#);
        format!("={}{text}", if self.is_breakable { &guard } else { "" }).replace('<', "&lt;")
    }

    /// A property with a constant text.
    fn text(self, at: usize, slot: Slot, text: &str) -> String {
        if self.is_breakable { self.expression(at, slot, &format!("{text:?}")) } else { text.to_owned() }
    }

    /// Timers of different root instances have no order if they are due at once. Signals would make that visible.
    fn interval(self, at: usize, prefix: &str, hours: impl std::fmt::Display) -> String {
        if !self.throws_signals {
            return self.text(at, Slot::Main, &format!("{prefix}PT{hours}H"));
        }
        self.expression(
            at,
            Slot::Main,
            &format!(r#""{prefix}PT" + string({hours} * 3600 - offset * offset) + "S""#),
        )
    }

    fn declaration(self, at: usize) -> String {
        let id = format!("d{at}");
        if let Some((name, key)) = message_of(self.graph, at) {
            // Each root instance has its own keys.
            let key = format!("{key} + get or else(offset, 0)");
            let subscription =
                format!("<zeebe:subscription correlationKey='{}'/>", self.expression(at, Slot::Main, &key));
            return node("message", &id, &format!("name='{name}'"), &extension_elements(&subscription));
        }
        match (self.graph.0[at].trigger, self.graph.0[at].kind) {
            (Some(Trigger::Signal), _) | (_, Kind::Manual) if self.throws_signals => {
                node("signal", &id, &format!("name='{}'", self.text(at, Slot::Main, &shared_signal(at))), "")
            }
            (Some(Trigger::Signal), _) => {
                node("signal", &id, &format!("name='{}'", self.text(at, Slot::Main, &format!("n{at}"))), "")
            }
            (_, Kind::End(Some(Throw::Error(code)))) => node(
                "error",
                &id,
                &format!("errorCode='{}'", self.text(at, Slot::Main, &format!("error{code}"))),
                "",
            ),
            (_, Kind::End(Some(Throw::Escalation(code))) | Kind::Throw(Throw::Escalation(code))) => node(
                "escalation",
                &id,
                &format!("escalationCode='{}'", self.text(at, Slot::Main, &format!("escalation{code}"))),
                "",
            ),
            _ => String::new(),
        }
    }

    fn content(self, scope: usize) -> String {
        let mut nodes: Vec<usize> = self.nodes(|_, node| node.scope == Some(scope)).collect();
        // The order of the other elements decides races between events.
        nodes.sort_by_key(|at| self.prefix == 'm' && !matches!(self.graph.0[*at].kind, Kind::End(_)));
        nodes
            .into_iter()
            .map(|at| self.element(at) + &self.flows(at) + &self.compensation_event(at))
            .collect()
    }

    fn flows(self, at: usize) -> String {
        let Node { kind, next, .. } = &self.graph.0[at];
        let flow = |(number, target): (usize, &usize)| {
            let condition = match kind {
                _ if number + 1 == next.len() => None,
                Kind::Fork(Split::Exclusive) => Some(format!("x = {number}")),
                Kind::Fork(Split::Inclusive) => Some(format!("x > {number}")),
                Kind::Repeat { counter, rounds } => Some(format!("rounds{counter} < {rounds}")),
                _ => None,
            };
            let condition = condition.map(|text| self.expression(at, Slot::Numbered(2 + number), &text));
            let condition =
                condition.map(|text| format!("<bpmn:conditionExpression>{text}</bpmn:conditionExpression>"));
            let ends = format!("sourceRef='{}' targetRef='{}'", self.id(at), self.id(*target));
            node("sequenceFlow", &self.flow_id(at, number), &ends, &condition.unwrap_or_default())
        };
        next.iter().enumerate().map(flow).collect()
    }

    fn compensation_event(self, at: usize) -> String {
        let Some(handler) = self.graph.0[at].compensation_handler else { return String::new() };
        let id = format!("{}_undo", self.id(at));
        let ends = format!("associationDirection='One' sourceRef='{id}' targetRef='{}'", self.id(handler));
        node(
            "boundaryEvent",
            &id,
            &format!("attachedToRef='{}'", self.id(at)),
            "<bpmn:compensateEventDefinition/>",
        ) + &node("association", &format!("{id}_link"), &ends, "")
    }

    fn event_definition(self, at: usize) -> String {
        let Node { kind, trigger, interrupts, compensates, .. } = self.graph.0[at];
        let definition = |name: &str, target: Option<String>| {
            let reference = target.map(|id| format!("{name}Ref='{id}'"));
            format!("<bpmn:{name}EventDefinition {}/>", reference.unwrap_or_default())
        };
        let declared = |name: &str| definition(name, Some(format!("d{at}")));
        if let Kind::End(Some(throw)) | Kind::Throw(throw) = kind {
            return match throw {
                Throw::Terminate => definition("terminate", None),
                Throw::Error(_) => declared("error"),
                Throw::Escalation(_) => declared("escalation"),
                Throw::Compensation { .. } => {
                    let activity = compensates.map(|activity| format!("activityRef='{}'", self.id(activity)));
                    format!("<bpmn:compensateEventDefinition {}/>", activity.unwrap_or_default())
                }
            };
        }
        match trigger {
            None if kind == Kind::Manual && self.throws_signals => declared("signal"),
            None => String::new(),
            Some(Trigger::Message(_)) => declared("message"),
            Some(Trigger::Signal) => declared("signal"),
            Some(Trigger::Error(code)) => definition("error", code.map(|code| format!("error{code}"))),
            Some(Trigger::Escalation(code)) => {
                definition("escalation", code.map(|code| format!("escalation{code}")))
            }
            Some(Trigger::Timer { hours, repetitions }) if repetitions > 1 && !interrupts => {
                timer("Cycle", &self.interval(at, &format!("R{repetitions}/"), hours))
            }
            Some(Trigger::Timer { hours, .. }) => timer("Duration", &self.interval(at, "", hours)),
            // The conditions of a scope must have different texts.
            Some(Trigger::Condition(variable, value)) => {
                let condition = self.expression(
                    at,
                    Slot::Main,
                    &format!("{} > {value} and {at} > 0", VARIABLES[variable]),
                );
                node(
                    "conditionalEventDefinition",
                    &format!("c{at}"),
                    "",
                    &format!("<bpmn:condition>{condition}</bpmn:condition>"),
                )
            }
        }
    }

    /// The hooks that the type of an element allows.
    fn hooks(self, at: usize) -> Hooks {
        let Node { kind, hooks, .. } = self.graph.0[at];
        let listeners = Hooks { start: hooks.start, end: hooks.end, ..Hooks::default() };
        match kind {
            Kind::Process => Hooks { cancel: hooks.cancel, ..listeners },
            Kind::Start | Kind::Boundary => Hooks { start: 0, output: hooks.output, ..listeners },
            Kind::Fork(_) | Kind::Join(_) | Kind::EventGateway | Kind::End(Some(Throw::Error(_))) => {
                Hooks { end: 0, ..listeners }
            }
            Kind::Manual | Kind::End(_) | Kind::Throw(_) => listeners,
            Kind::Catch => Hooks { output: hooks.output, ..listeners },
            _ => Hooks { cancel: 0, ..hooks },
        }
    }

    fn listeners(self, at: usize) -> String {
        let Hooks { start, end, cancel, .. } = self.hooks(at);
        let mut all = String::new();
        for (slot, event, count) in [(0, "start", start), (2, "end", end), (4, "cancel", cancel)] {
            for number in 0..count as usize {
                // As in Camunda, a failed type repeats all listeners of the event, so only the first one can fail.
                let job_type = format!("{event}{number}");
                let job_type =
                    if number == 0 { self.text(at, Slot::Numbered(slot), &job_type) } else { job_type };
                all += &format!("<zeebe:executionListener eventType='{event}' type='{job_type}'/>");
            }
        }
        if all.is_empty() {
            all
        } else {
            format!("<zeebe:executionListeners>{all}</zeebe:executionListeners>")
        }
    }

    /// Both mappings give another result if they are applied twice. No condition reads `sum`, so none can trigger itself.
    fn mappings(self, at: usize) -> String {
        let Hooks { input, output, .. } = self.hooks(at);
        let mut all = String::new();
        if input {
            all +=
                &format!("<zeebe:input source='{}' target='y'/>", self.expression(at, Slot::Input, "y + 1"));
        }
        if output {
            all += &format!(
                "<zeebe:output source='{}' target='sum'/>",
                self.expression(at, Slot::Output, "sum + x + 1")
            );
        }
        if all.is_empty() { all } else { format!("<zeebe:ioMapping>{all}</zeebe:ioMapping>") }
    }

    fn implementation(self, at: usize) -> String {
        let job =
            |job_type| format!("<zeebe:taskDefinition type='{}'/>", self.text(at, Slot::Main, job_type));
        let script = |text: &str, result: &str| {
            format!(
                "<zeebe:script expression='{}' resultVariable='{result}'/>",
                self.expression(at, Slot::Main, text)
            )
        };
        match self.graph.0[at].kind {
            Kind::Service { priority: 0 } => job("work"),
            Kind::Service { priority } => {
                let priority = if self.is_breakable {
                    self.expression(at, Slot::Numbered(4), &priority.to_string())
                } else {
                    priority.to_string()
                };
                job("work") + &format!("<zeebe:jobPriorityDefinition priority='{priority}'/>")
            }
            Kind::User(Listeners { creating, completing, canceling }) => {
                // Slots 4 and 5 are free, because only a process has cancel listeners.
                let events = [
                    (creating, "creating", Slot::Main),
                    (completing, "completing", Slot::Numbered(4)),
                    (canceling, "canceling", Slot::Numbered(5)),
                ];
                let listener = |(_, event, slot): &(bool, &str, Slot)| {
                    format!(
                        "<zeebe:taskListener eventType='{event}' type='{}'/>",
                        self.text(at, *slot, event)
                    )
                };
                let listeners: String = events.iter().filter(|(is_set, ..)| *is_set).map(listener).collect();
                format!("<zeebe:userTask/><zeebe:taskListeners>{listeners}</zeebe:taskListeners>")
            }
            Kind::Script => script("sum + y + 1", "sum"),
            Kind::Counter => script(&format!("get or else(rounds{at}, 0) + 1"), &format!("rounds{at}")),
            Kind::Call { process } => {
                let id = self.text(at, Slot::Main, &self.process_id(process));
                format!("<zeebe:calledElement processId='{id}' propagateAllChildVariables='false'/>")
            }
            Kind::AdHoc { has_worker: true, .. } => job("agent"),
            Kind::AdHoc { .. } => {
                let ids: Vec<String> = self.graph.0[at].starts.iter().map(|start| self.id(*start)).collect();
                format!(
                    "<zeebe:adHoc activeElementsCollection='{}'/>",
                    self.expression(at, Slot::Main, &format!("{ids:?}"))
                )
            }
            _ => String::new(),
        }
    }

    fn multi_instance(self, at: usize, items: Items) -> String {
        let all: Vec<u64> = (1..=items.count).collect();
        let (filter, element) =
            if items.is_variable { ("[item > x]", "inputElement='element'") } else { ("", "") };
        let mut attributes = format!(
            "inputCollection='{}' {element}",
            self.expression(at, Slot::Collection, &format!("{all:?}{filter}"))
        );
        if items.has_output {
            let element = self.expression(at, Slot::OutputElement, "[loopCounter, element, y]");
            attributes += &format!(" outputCollection='results{at}' outputElement='{element}'");
        }
        let condition = items.enough.map(|count| {
            self.completion_condition(at, Slot::Completion, &format!("numberOfCompletedInstances >= {count}"))
        });
        multi_instance_of(&attributes, items.is_sequential, &condition.unwrap_or_default())
    }

    fn completion_condition(self, at: usize, slot: Slot, text: &str) -> String {
        format!("<bpmn:completionCondition>{}</bpmn:completionCondition>", self.expression(at, slot, text))
    }

    fn name_and_attributes(self, at: usize) -> (&'static str, String) {
        let Node { kind, next, interrupts, trigger, .. } = &self.graph.0[at];
        let default = || format!("default='{}'", self.flow_id(at, next.len() - 1));
        let name = match kind {
            Kind::Process => unreachable!("a process is in no scope"),
            Kind::EventSubProcess => return ("subProcess", "triggeredByEvent='true'".to_owned()),
            Kind::Start if trigger.is_some() => {
                return ("startEvent", format!("isInterrupting='{interrupts}'"));
            }
            Kind::Boundary => {
                let activity = self.nodes(|_, other| other.boundary_events.contains(&at)).next().unwrap();
                return (
                    "boundaryEvent",
                    format!("attachedToRef='{}' cancelActivity='{interrupts}'", self.id(activity)),
                );
            }
            Kind::Fork(Split::Exclusive) | Kind::Repeat { .. } => return ("exclusiveGateway", default()),
            Kind::Fork(Split::Inclusive) => return ("inclusiveGateway", default()),
            Kind::SubProcess => "subProcess",
            Kind::Call { .. } => "callActivity",
            Kind::AdHoc { .. } => "adHocSubProcess",
            Kind::Service { .. } => "serviceTask",
            Kind::User(_) => "userTask",
            Kind::Manual if self.throws_signals => "intermediateThrowEvent",
            Kind::Manual => "manualTask",
            Kind::Script | Kind::Counter => "scriptTask",
            Kind::Start => "startEvent",
            Kind::Catch => "intermediateCatchEvent",
            Kind::Throw(_) => "intermediateThrowEvent",
            Kind::End(_) => "endEvent",
            Kind::Fork(Split::Parallel) | Kind::Join(Split::Parallel) => "parallelGateway",
            Kind::Join(Split::Exclusive) => "exclusiveGateway",
            Kind::Join(Split::Inclusive) => "inclusiveGateway",
            Kind::EventGateway => "eventBasedGateway",
        };
        (
            name,
            if self.graph.0[at].is_for_compensation {
                "isForCompensation='true'".to_owned()
            } else {
                String::new()
            },
        )
    }

    fn element(self, at: usize) -> String {
        let Node { kind, next, items, .. } = &self.graph.0[at];
        let mut inside =
            extension_elements(&(self.implementation(at) + &self.mappings(at) + &self.listeners(at)));
        for (source, other) in self.graph.0.iter().enumerate() {
            let numbers = (0..other.next.len()).filter(|number| other.next[*number] == at);
            inside
                .extend(numbers.map(|number| {
                    format!("<bpmn:incoming>{}</bpmn:incoming>", self.flow_id(source, number))
                }));
        }
        inside.extend(
            (0..next.len())
                .map(|number| format!("<bpmn:outgoing>{}</bpmn:outgoing>", self.flow_id(at, number))),
        );
        inside.extend(items.map(|items| self.multi_instance(at, items)));
        inside += &(self.event_definition(at) + &self.content(at));
        if matches!(kind, Kind::AdHoc { has_condition: true, .. }) {
            inside += &self.completion_condition(at, Slot::Numbered(4), "y > 1");
        }
        let (name, attributes) = self.name_and_attributes(at);
        node(name, &self.id(at), &attributes, &inside) + "\n"
    }
}
