//! Finds faults in models, decisions and forms, and in the references between them.

mod deadlocks;
mod expressions;
mod flow;
mod gateways;
mod ignored;
mod literals;
mod merges;
mod portability;
mod references;
mod sarif;
mod similar;
mod sites;
mod spelling;
mod structure;
mod tables;
#[cfg(test)]
mod tests;
mod tokens;
mod variables;

use hashbrown::{HashMap, HashSet};
use serde::{Serialize, Serializer};
use tidemill_feel::Zone;
use tidemill_model::bpmn::traps;
use tidemill_model::{Element, ElementIndex, Process, Violation, xml};

pub(crate) use expressions::wrong_call;
pub use sarif::sarif;

use self::ignored::Ignored;
use crate::File;
use crate::model::{Content, Model};
use crate::sandbox::Sandbox;

/// A kind of finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "`description` has the documentation")]
pub enum Rule {
    Invalid,
    Ignored,
    DuplicateId,
    MissingReference,
    Deadlock,
    Unreachable,
    EndlessLoop,
    UncaughtError,
    OverlappingRules,
    TableGap,
    NotDecided,
    OverlappingConditions,
    OverwrittenVariables,
    ItemCount,
    UncompensatedItems,
    UnassignedTask,
    InvalidApproval,
    DoubleExecution,
    BrokenExpression,
    GatewayGap,
    MisspelledVariable,
    MisspelledEvent,
    JobUserTask,
    ExternalConnector,
}

const RULES: [(Rule, &str, &str); 24] = [
    (Rule::Invalid, "invalid", "A deployment of the file would be rejected."),
    (Rule::Ignored, traps::IGNORED, "The engine ignores a part of the model."),
    (Rule::DuplicateId, "duplicate-id", "Two files define the same ID."),
    (
        Rule::MissingReference,
        "missing-reference",
        "No file defines a process, decision, form or resource that is used.",
    ),
    (Rule::Deadlock, "deadlock", "A token can wait forever at a parallel gateway."),
    (Rule::Unreachable, "unreachable", "No token can reach an element."),
    (Rule::EndlessLoop, "endless-loop", "A loop has no exit."),
    (Rule::UncaughtError, "uncaught-error", "Nothing catches the error of an end event."),
    (
        Rule::OverlappingRules,
        "overlapping-rules",
        "An input matches rules that the hit policy does not allow together.",
    ),
    (Rule::TableGap, "table-gap", "An input matches no rule of a table that returns a single result."),
    (Rule::NotDecided, traps::NOT_DECIDED, "A scope, a gateway or a table has too many states to check."),
    (
        Rule::OverlappingConditions,
        traps::OVERLAPPING_CONDITIONS,
        "Two conditions of an exclusive gateway can be true at once.",
    ),
    (
        Rule::OverwrittenVariables,
        traps::OVERWRITTEN_VARIABLES,
        "A called process can overwrite variables with outdated copies.",
    ),
    (
        Rule::ItemCount,
        traps::ITEM_COUNT,
        "A completion condition may rely on Camunda's count of sequential items.",
    ),
    (
        Rule::UncompensatedItems,
        traps::UNCOMPENSATED_ITEMS,
        "The completed items of an interrupted activity are not compensated.",
    ),
    (Rule::UnassignedTask, traps::UNASSIGNED_TASK, "A user task has no assignee and no candidates."),
    (
        Rule::InvalidApproval,
        traps::APPROVAL_RULE,
        "An approval rule is misspelled, misplaced or cannot be enforced.",
    ),
    (
        Rule::DoubleExecution,
        "double-execution",
        "Concurrent branches meet without a join, so later activities run twice.",
    ),
    (
        Rule::BrokenExpression,
        "broken-expression",
        "An expression does not parse, calls an unknown function or always fails.",
    ),
    (Rule::GatewayGap, "gateway-gap", "A value matches no flow of a gateway that has no default flow."),
    (
        Rule::MisspelledVariable,
        "misspelled-variable",
        "No file sets a variable that is read, but one sets a similar name.",
    ),
    (Rule::MisspelledEvent, "misspelled-event", "The name or code of an event nearly matches another one."),
    (Rule::JobUserTask, "job-user-task", "A user task runs as a job, so clerks do not see it."),
    (Rule::ExternalConnector, "external-connector", "An element uses a connector that is not built in."),
];

impl Rule {
    /// All rules.
    pub fn all() -> impl Iterator<Item = Self> {
        RULES.iter().map(|(rule, ..)| *rule)
    }

    /// The name in reports and options.
    pub fn name(self) -> &'static str {
        RULES[self as usize].1
    }

    /// What the rule finds.
    pub fn description(self) -> &'static str {
        RULES[self as usize].2
    }

    /// Whether its findings are reported without failing the check.
    pub fn is_note(self) -> bool {
        matches!(
            self,
            Self::UnassignedTask | Self::InvalidApproval | Self::JobUserTask | Self::ExternalConnector
        )
    }

    /// `error` if a deployment would be rejected, `note` if the check still passes, and otherwise `warning`.
    pub fn level(self) -> &'static str {
        match self {
            Self::Invalid => "error",
            _ if self.is_note() => "note",
            _ => "warning",
        }
    }
}

impl Serialize for Rule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// A possible fault.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Its kind.
    #[schema(value_type = String)]
    pub rule: Rule,
    /// The name of the file.
    pub file: String,
    /// The line of the element, from 1.
    pub line: u32,
    /// The ID of the process or decision; empty if the finding concerns the file.
    pub definition_id: String,
    /// The ID of the element or the table's rule; empty if the finding concerns the file.
    pub element_id: String,
    /// The description.
    pub message: String,
    /// The shortest way there: the IDs of the elements in the order in which they end. A gateway is followed by the flows that
    /// it chooses.
    pub path: Vec<String>,
    /// An input of a decision table or a gateway that shows the fault: each expression or variable with its value.
    pub example: Vec<(String, String)>,
}

impl Finding {
    fn new(rule: Rule, definition_id: &str, element_id: &str, message: String) -> Self {
        let (definition_id, element_id) = (definition_id.to_owned(), element_id.to_owned());
        Self {
            rule,
            file: String::new(),
            line: 1,
            definition_id,
            element_id,
            message,
            path: Vec::new(),
            example: Vec::new(),
        }
    }

    /// The finding for a file that cannot be read.
    pub fn unreadable(file: String, message: String) -> Self {
        Self { file, ..Self::new(Rule::Invalid, "", "", message) }
    }

    /// A finding at an element, unless the element or a scope around it opts out of the rule.
    fn at(
        rule: Rule,
        process: &Process,
        element: &Element,
        message: String,
        path: &[ElementIndex],
    ) -> Option<Self> {
        // The properties of a multi-instance activity belong to the element inside its body.
        let inner = element.children.first().filter(|_| element.multi_instance.is_some());
        let owner = inner.map_or(element, |inner| process.element(*inner));
        let is_ignored = traps::is_ignored(process, owner, rule.name());
        let path = path.iter().map(|index| process.element(*index).id.to_string()).collect();
        (!is_ignored).then(|| Self { path, ..Self::new(rule, &process.id, &element.id, message) })
    }

    fn of_violation(rule: Rule, violation: &Violation) -> Self {
        let id = violation.element.split(" > ").next().unwrap_or_default();
        Self::new(rule, "", id, violation.message.clone())
    }

    /// The message with the path or the example.
    pub fn text(&self) -> String {
        let mut text = self.message.clone();
        if !self.path.is_empty() {
            text += &format!("\npath: {}", self.path.join(" > "));
        }
        if !self.example.is_empty() {
            let values: Vec<String> =
                self.example.iter().map(|(name, value)| format!("{name} = {value}")).collect();
            text += &format!("\nexample: {}", values.join(", "));
        }
        text
    }
}

/// An element's name and ID, for messages.
fn label(element: &Element) -> String {
    match element.name.as_deref().map(|name| name.split_whitespace().collect::<Vec<_>>().join(" ")) {
        Some(name) if !name.is_empty() => format!("'{name}' ({})", element.id),
        _ => format!("'{}'", element.id),
    }
}

/// Checks files that belong together. The findings are sorted by file and line.
pub fn check(files: Vec<File>) -> Vec<Finding> {
    let (mut sandbox, mut models, mut findings) = (Sandbox::new(Zone::UTC), Vec::new(), Vec::new());
    for file in files {
        match Model::read(file) {
            Ok(model) => models.push(model),
            Err((file, violations)) => {
                findings.extend(locate(
                    &file,
                    violations.iter().map(|it| Finding::of_violation(Rule::Invalid, it)).collect(),
                ));
            }
        }
    }
    let project = references::Project::new(&models);
    let variables = variables::Variables::new(&models);
    let events = spelling::Events::new(&models);
    for model in &models {
        let (mut found, ignored) = (Vec::new(), Ignored::new(model));
        if let Err(rejection) = sandbox.deploy([&model.file], &mut |_| {}) {
            found.extend(of_rejection(&rejection.to_string()));
        }
        sandbox.rewind();
        if let Content::Processes(definitions) = &model.content {
            let rule =
                |it: &Violation| Rule::all().find(|rule| rule.name() == it.kind).unwrap_or(Rule::Ignored);
            found.extend(definitions.warnings.iter().map(|it| Finding::of_violation(rule(it), it)));
        }
        project.check_names(model, &mut found);
        check_logic(model, &ignored, Some((&project, &variables)), &mut found);
        spelling::check_variables(model, &ignored, &variables, &mut found);
        events.check(model, &mut found);
        model.processes().for_each(|process| portability::check(process, &mut found));
        findings.extend(locate(&model.file, ignored.remove_from(found)));
    }
    findings.sort_by(|one, other| (&one.file, one.line).cmp(&(&other.file, other.line)));
    findings
}

/// Checks a file that has been deployed, with the rules that need no other file.
pub fn check_deployed(file: File) -> Vec<Finding> {
    let Ok(model) = Model::read(file) else { return Vec::new() };
    let (mut found, ignored) = (Vec::new(), Ignored::new(&model));
    check_logic(&model, &ignored, None, &mut found);
    locate(&model.file, ignored.remove_from(found))
}

fn check_logic(
    model: &Model,
    ignored: &Ignored,
    others: Option<(&references::Project<'_>, &variables::Variables<'_>)>,
    found: &mut Vec<Finding>,
) {
    if let Content::Decisions(graph) = &model.content {
        tables::check(graph, ignored, found);
    }
    expressions::check(model, found);
    gateways::check(model, others.map(|(_, variables)| variables), found);
    for process in model.processes() {
        let graph = flow::Graph::new(process);
        structure::check(&graph, found);
        deadlocks::check(&graph, found);
        merges::check(&graph, found);
        if let Some((project, _)) = others {
            project.check_errors(&graph, found);
        }
    }
    // Several searches can give up at the same element.
    let mut undecided = HashSet::new();
    found.retain(|it| it.rule != Rule::NotDecided || undecided.insert(it.element_id.clone()));
}

/// The findings in the engine's reason for rejecting a deployment, which has the format of [`tidemill_model::render`].
fn of_rejection(reason: &str) -> Vec<Finding> {
    let (mut found, mut element_id) = (Vec::new(), "");
    for line in reason.lines() {
        if let Some((_, element)) = line.split_once("- Element: ") {
            element_id = element.split(" > ").next().unwrap_or_default();
        } else if let Some(message) = line.trim_start().strip_prefix("- ERROR: ") {
            found.push(Finding::new(Rule::Invalid, "", element_id, message.to_owned()));
        }
    }
    if found.is_empty() {
        let details = reason.split_once('\n').map_or(reason, |(_, details)| details);
        found.push(Finding::new(Rule::Invalid, "", "", details.trim().to_owned()));
    }
    found
}

/// Adds the file and the lines.
fn locate(file: &File, mut findings: Vec<Finding>) -> Vec<Finding> {
    let document = (!findings.is_empty()).then(|| xml::read(&file.bytes).document).flatten();
    let mut lines = HashMap::new();
    if let Some(document) = &document {
        lines.extend(
            document
                .ids()
                .filter_map(|node| Some((document.attribute(node, "id")?, document.node(node).line))),
        );
    }
    for finding in &mut findings {
        // The messages of syntax errors contain their line.
        let named = ["Line=", "at line "].iter().find_map(|prefix| {
            let (_, rest) = finding.message.split_once(prefix)?;
            rest.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
        });
        let own = [&finding.element_id, &finding.definition_id]
            .into_iter()
            .find_map(|id| lines.get(id.as_str()).copied());
        (finding.line, finding.file) = (own.or(named).unwrap_or(1).max(1), file.name.clone());
    }
    findings
}
