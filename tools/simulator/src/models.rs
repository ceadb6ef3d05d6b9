//! The process models of a run. Together they use tasks, gateways, timers, messages, scopes, errors and incidents.

use std::fmt::Write as _;

/// A process model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Model {
    /// One task.
    One,
    /// Two parallel tasks.
    Parallel,
    /// A timer, then a task.
    Timer,
    /// A message, then a task.
    Message,
    /// A task in a sub-process with an error and a timer boundary event.
    Scope,
    /// An exclusive gateway whose variable may be missing, which causes an incident.
    Choice,
    /// An event-based gateway with a message and a timer.
    Race,
    /// A multi-instance task with three items, and an event sub-process.
    Many,
    /// A message start event, then a task.
    Ticket,
    /// A message that several instances compete for.
    Parcel,
    /// A timer in a sub-process with a non-interrupting message boundary event.
    Notes,
}

/// Job types of the models.
pub const JOB_TYPES: [&str; 5] = ["work", "left", "right", "risky", "after"];
/// The job type whose workers throw errors.
pub const RISKY: &str = "risky";
/// The error that the sub-process catches.
pub const ERROR_CODE: &str = "BROKEN";

impl Model {
    /// The models that receive messages that never expire.
    pub const RECEIVERS: [Self; 3] = [Self::Ticket, Self::Parcel, Self::Notes];
    /// All other models.
    pub const ALL: [Self; 8] = [
        Self::One,
        Self::Parallel,
        Self::Timer,
        Self::Message,
        Self::Scope,
        Self::Choice,
        Self::Race,
        Self::Many,
    ];

    /// The process id.
    pub fn id(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::Parallel => "parallel",
            Self::Timer => "timer",
            Self::Message => "message",
            Self::Scope => "scope",
            Self::Choice => "choice",
            Self::Race => "race",
            Self::Many => "many",
            Self::Ticket => "ticket",
            Self::Parcel => "parcel",
            Self::Notes => "notes",
        }
    }

    /// Whether an instance waits for the message [`Model::message`].
    pub fn waits_for_message(self) -> bool {
        matches!(self, Self::Message | Self::Race)
    }

    /// The message's name.
    pub fn message(self) -> &'static str {
        match self {
            Self::Race => "finish",
            Self::Ticket | Self::Parcel | Self::Notes => self.id(),
            _ => "paid",
        }
    }

    /// The model with this process id.
    pub fn of_id(id: &str) -> Option<Self> {
        Self::ALL.into_iter().chain(Self::RECEIVERS).find(|model| model.id() == id)
    }

    /// The BPMN XML. Versions differ only in a name.
    pub fn xml(self, version: u32) -> String {
        let mut xml = Xml::default();
        match self {
            Self::One => xml.chain(&["start", "task:work", "end"]),
            Self::Parallel => {
                xml.chain(&["start", "parallel:fork", "task:left", "parallel:join", "end"]);
                xml.chain(&["=fork", "task:right", "=join"]);
            }
            Self::Timer => xml.chain(&["start", "timer:duration", "task:after", "end"]),
            Self::Message => xml.chain(&["start", "message:paid", "task:after", "end"]),
            Self::Ticket => {
                xml.node(
                    "<bpmn:startEvent id=\"opened\"><bpmn:messageEventDefinition messageRef=\"ref_ticket\"/>\
                     </bpmn:startEvent>",
                );
                xml.chain(&["=opened", "task:work", "end"]);
            }
            Self::Parcel => xml.chain(&["start", "message:parcel", "end"]),
            Self::Notes => {
                let mut inner = Xml { prefix: "in_", ..Xml::default() };
                let timer = duration("PT3S");
                inner.node(&format!(
                    "<bpmn:intermediateCatchEvent id=\"open\">{timer}</bpmn:intermediateCatchEvent>"
                ));
                inner.chain(&["start", "=open", "end"]);
                xml.node(&format!("<bpmn:subProcess id=\"the_scope\">{}</bpmn:subProcess>", inner.body()));
                xml.node(
                    "<bpmn:boundaryEvent id=\"noted\" attachedToRef=\"the_scope\" cancelActivity=\"false\">\
                     <bpmn:outgoing>flow_3</bpmn:outgoing><bpmn:messageEventDefinition messageRef=\"ref_notes\"/>\
                     </bpmn:boundaryEvent>",
                );
                xml.chain(&["start", "=the_scope", "end"]);
                xml.chain(&["=noted", "=end"]);
            }
            Self::Scope => {
                let mut inner = Xml { prefix: "in_", ..Xml::default() };
                inner.chain(&["start", "task:risky", "end"]);
                let inner = inner.body();
                xml.node(&format!("<bpmn:subProcess id=\"the_scope\">{inner}</bpmn:subProcess>"));
                xml.border("broken", "flow_3", "<bpmn:errorEventDefinition errorRef=\"error_ref\"/>");
                xml.border("late", "flow_5", &duration("=limit"));
                xml.chain(&["start", "=the_scope", "end"]);
                xml.chain(&["=broken", "task:work", "=end"]);
                xml.chain(&["=late", "=end"]);
            }
            Self::Choice => {
                xml.node("<bpmn:exclusiveGateway id=\"the_choice\"/>");
                xml.chain(&["start", "=the_choice"]);
                xml.conditional("the_choice", "task_work", "=x &gt; 5");
                xml.chain(&["task:work", "end"]);
                xml.conditional("the_choice", "end", "=x &lt;= 5");
            }
            Self::Race => {
                xml.node(
                    "<bpmn:eventBasedGateway id=\"the_race\"><bpmn:outgoing>flow_2</bpmn:outgoing>\
                     <bpmn:outgoing>flow_4</bpmn:outgoing></bpmn:eventBasedGateway>",
                );
                xml.chain(&["start", "=the_race", "message:finish", "end"]);
                xml.chain(&["=the_race", "timer:duration", "task:work", "=end"]);
            }
            Self::Many => {
                xml.node(
                    "<bpmn:serviceTask id=\"the_loop\"><bpmn:extensionElements><zeebe:taskDefinition type=\"left\"/>\
                     </bpmn:extensionElements><bpmn:multiInstanceLoopCharacteristics><bpmn:extensionElements>\
                     <zeebe:loopCharacteristics inputCollection=\"=[1, 2, 3]\" outputCollection=\"all\" \
                     outputElement=\"=loopCounter\"/></bpmn:extensionElements>\
                     </bpmn:multiInstanceLoopCharacteristics></bpmn:serviceTask>",
                );
                xml.chain(&["start", "=the_loop", "end"]);
                let mut inner = Xml { prefix: "in_", ..Xml::default() };
                inner.node(&format!(
                    "<bpmn:startEvent id=\"in_late\" isInterrupting=\"false\">{}</bpmn:startEvent>",
                    duration("=duration")
                ));
                inner.chain(&["=in_late", "task:right", "end"]);
                let inner = inner.body();
                xml.node(&format!(
                    "<bpmn:subProcess id=\"beside\" triggeredByEvent=\"true\">{inner}</bpmn:subProcess>"
                ));
            }
        }
        xml.definitions(self, version)
    }
}

fn duration(expression: &str) -> String {
    format!(
        "<bpmn:timerEventDefinition><bpmn:timeDuration xsi:type=\"bpmn:tFormalExpression\">{expression}\
         </bpmn:timeDuration></bpmn:timerEventDefinition>"
    )
}

/// Builds the XML of a process.
#[derive(Default)]
struct Xml {
    nodes: String,
    flows: String,
    seen: Vec<String>,
    flow_count: usize,
    prefix: &'static str,
}

impl Xml {
    fn node(&mut self, text: &str) {
        self.nodes.push_str(text);
    }

    /// A boundary event of the sub-process, with its outgoing flow.
    fn border(&mut self, id: &str, outgoing: &str, definition: &str) {
        self.node(&format!(
            "<bpmn:boundaryEvent id=\"{id}\" attachedToRef=\"the_scope\"><bpmn:outgoing>{outgoing}</bpmn:outgoing>\
             {definition}</bpmn:boundaryEvent>"
        ));
    }

    fn conditional(&mut self, from: &str, to: &str, condition: &str) {
        self.flow_count += 1;
        let _ = write!(
            self.flows,
            "<bpmn:sequenceFlow id=\"{}flow_{}\" sourceRef=\"{from}\" targetRef=\"{to}\">\
             <bpmn:conditionExpression xsi:type=\"bpmn:tFormalExpression\">{condition}\
             </bpmn:conditionExpression></bpmn:sequenceFlow>",
            self.prefix, self.flow_count
        );
    }

    /// Connects nodes in sequence. `=id` refers to an existing node.
    fn chain(&mut self, steps: &[&str]) {
        let ids: Vec<String> = steps.iter().map(|step| self.step(step)).collect();
        for pair in ids.windows(2) {
            self.flow_count += 1;
            let _ = write!(
                self.flows,
                "<bpmn:sequenceFlow id=\"{}flow_{}\" sourceRef=\"{}\" targetRef=\"{}\"/>",
                self.prefix, self.flow_count, pair[0], pair[1]
            );
        }
    }

    fn step(&mut self, step: &str) -> String {
        if let Some(id) = step.strip_prefix('=') {
            return id.to_owned();
        }
        let (kind, name) = step.split_once(':').unwrap_or((step, ""));
        let id = match (kind, name) {
            ("parallel", name) => name.to_owned(),
            (kind, "") => format!("{}{kind}", self.prefix),
            (kind, name) => format!("{}{kind}_{name}", self.prefix),
        };
        if self.seen.contains(&id) {
            return id;
        }
        self.seen.push(id.clone());
        let text = match kind {
            "start" => format!("<bpmn:startEvent id=\"{id}\"/>"),
            "end" => format!("<bpmn:endEvent id=\"{id}\"/>"),
            "parallel" => format!("<bpmn:parallelGateway id=\"{id}\"/>"),
            "task" => format!(
                "<bpmn:serviceTask id=\"{id}\"><bpmn:extensionElements><zeebe:taskDefinition type=\"{name}\"/>\
                 </bpmn:extensionElements></bpmn:serviceTask>"
            ),
            "timer" => format!(
                "<bpmn:intermediateCatchEvent id=\"{id}\">{}</bpmn:intermediateCatchEvent>",
                duration("=duration")
            ),
            "message" => format!(
                "<bpmn:intermediateCatchEvent id=\"{id}\"><bpmn:messageEventDefinition messageRef=\"ref_{name}\"/>\
                 </bpmn:intermediateCatchEvent>"
            ),
            other => panic!("no node is called {other}"),
        };
        self.nodes.push_str(&text);
        id
    }

    fn body(&self) -> String {
        format!("{}{}", self.nodes, self.flows)
    }

    fn definitions(&self, model: Model, version: u32) -> String {
        let id = model.id();
        let message = |name: &str| {
            format!(
                "<bpmn:message id=\"ref_{name}\" name=\"{name}\"><bpmn:extensionElements>\
                 <zeebe:subscription correlationKey=\"=order\"/></bpmn:extensionElements></bpmn:message>"
            )
        };
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?><bpmn:definitions \
             xmlns:bpmn=\"http://www.omg.org/spec/BPMN/20100524/MODEL\" \
             xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" \
             xmlns:zeebe=\"http://camunda.org/schema/zeebe/1.0\" id=\"d_{id}\" targetNamespace=\"urn:sim\">\
             {}{}<bpmn:error id=\"error_ref\" errorCode=\"{ERROR_CODE}\"/>\
             <bpmn:process id=\"{id}\" name=\"{id} {version}\" isExecutable=\"true\">{}</bpmn:process>\
             </bpmn:definitions>",
            message("paid"),
            message(if Model::RECEIVERS.contains(&model) { model.message() } else { "finish" }),
            self.body()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_model_can_be_deployed() {
        for model in Model::ALL.into_iter().chain(Model::RECEIVERS) {
            let xml = model.xml(1);
            let read = tidemill_model::read_bpmn("it.bpmn", xml.as_bytes());
            assert!(read.is_ok(), "{model:?}: {:?}\n{xml}", read.err());
        }
    }
}
