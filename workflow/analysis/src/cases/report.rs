//! The coverage of test cases, and their reports in JUnit XML and HTML.

use std::fmt::Write;

use serde::Serialize;
use tidemill_model::dmn::Logic;
use tidemill_model::{ElementIndex, ElementType};

use super::Runner;
use crate::html::{self, Mark, escape};
use crate::model::{Content, Model};

/// The result of a case.
#[derive(Debug, Serialize)]
pub struct Outcome {
    /// The file of the case.
    pub file: String,
    /// Its name.
    pub name: String,
    /// How long it has taken.
    pub seconds: f64,
    /// Why it has failed.
    pub failure: Option<String>,
}

/// How much of a process or a decision table the cases have executed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Coverage {
    /// The ID of the process or the decision.
    pub definition_id: String,
    /// The number of its elements and sequence flows, or of its rules.
    pub total: usize,
    /// The IDs of the elements and flows that were never executed, or the numbers of the rules that never matched.
    pub missed: Vec<String>,
}

impl Coverage {
    /// Such as `7 of 9 (77%)`.
    pub fn text(&self) -> String {
        let covered = self.total - self.missed.len();
        format!("{covered} of {} ({}%)", self.total, (covered * 100).checked_div(self.total).unwrap_or(100))
    }
}

/// A JUnit report with one suite for each file.
pub fn junit(outcomes: &[Outcome]) -> String {
    let counts = |outcomes: &[Outcome]| {
        let failures = outcomes.iter().filter(|it| it.failure.is_some()).count();
        let seconds: f64 = outcomes.iter().map(|it| it.seconds).sum();
        format!("tests=\"{}\" failures=\"{failures}\" errors=\"0\" time=\"{seconds:.6}\"", outcomes.len())
    };
    let mut out = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {}>\n", counts(outcomes));
    for suite in outcomes.chunk_by(|one, other| one.file == other.file) {
        let file = escape(&suite[0].file);
        let _ = writeln!(out, "<testsuite name=\"{file}\" {}>", counts(suite));
        for Outcome { name, seconds, failure, .. } in suite {
            let _ = write!(
                out,
                "<testcase classname=\"{file}\" name=\"{}\" time=\"{seconds:.6}\">",
                escape(name)
            );
            if let Some(text) = failure {
                let first_line = text.lines().next().unwrap_or_default();
                let _ = write!(out, "<failure message=\"{}\">{}</failure>", escape(first_line), escape(text));
            }
            out += "</testcase>\n";
        }
        out += "</testsuite>\n";
    }
    out + "</testsuites>\n"
}

impl Runner {
    fn has_executed(&self, process_id: &str, element_id: &str) -> bool {
        self.covered.elements.get(process_id).is_some_and(|ids| ids.contains(element_id))
    }

    fn has_matched(&self, decision_id: &str, rule: usize) -> bool {
        self.covered.rules.get(decision_id).is_some_and(|rules| rules.contains(&(rule as i32)))
    }

    fn coverage_of(&self, model: &Model) -> Vec<Coverage> {
        let mut all = Vec::new();
        for process in model.processes() {
            // The flows after an event-based gateway are not taken: their events are activated directly.
            let is_counted = |index: &ElementIndex| match process.element(*index) {
                element if element.flow.is_some() => {
                    process.element(process.flow(*index).source).element_type
                        != ElementType::EventBasedGateway
                }
                element => !matches!(
                    element.element_type,
                    ElementType::MultiInstanceBody | ElementType::AdHocSubProcessInnerInstance
                ),
            };
            let ids = || process.elements[1..].iter().filter(|it| is_counted(&it.index)).map(|it| &*it.id);
            let missed = ids().filter(|id| !self.has_executed(&process.id, id)).map(str::to_owned).collect();
            all.push(Coverage { definition_id: process.id.to_string(), total: ids().count(), missed });
        }
        let Content::Decisions(graph) = &model.content else { return all };
        for decision in &graph.decisions {
            let Logic::Table(table) = &decision.logic else { continue };
            let missed = (1..=table.rules.len()).filter(|rule| !self.has_matched(&decision.id, *rule));
            let missed = missed.map(|rule| format!("rule {rule}")).collect();
            all.push(Coverage { definition_id: decision.id.to_string(), total: table.rules.len(), missed });
        }
        all
    }

    /// The coverage of all cases so far.
    pub fn coverage(&self) -> Vec<Coverage> {
        self.models.iter().flat_map(|model| self.coverage_of(model)).collect()
    }

    /// A page with the outcomes, and the coverage on the diagrams and decision tables.
    pub fn html(&self, outcomes: &[Outcome]) -> String {
        let mark = |is_covered| if is_covered { Mark::Covered } else { Mark::Plain };
        let rows = outcomes.iter().map(|Outcome { file, name, failure, .. }| {
            let result = failure.clone().unwrap_or_else(|| "passed".to_owned());
            (
                if failure.is_some() { Mark::Differs(1) } else { Mark::Covered },
                [file.clone(), name.clone(), result],
            )
        });
        let mut body = html::table(&["File", "Case", "Result"], rows);
        for model in &self.models {
            let coverage = self.coverage_of(model);
            if coverage.is_empty() {
                continue;
            }
            let rows = coverage
                .iter()
                .map(|it| (Mark::Plain, [it.definition_id.clone(), it.text(), it.missed.join(", ")]));
            let _ = write!(
                body,
                "<h2>{}</h2>{}",
                escape(&model.file.name),
                html::table(&["ID", "Covered", "Not covered"], rows)
            );
            body += &match model.content {
                Content::Decisions(_) => {
                    html::decision_tables(&model.file, &|id, rule| mark(self.has_matched(id, rule)))
                }
                _ => html::diagrams(&model.file, &|id| {
                    mark(model.processes().any(|it| self.has_executed(&it.id, id)))
                }),
            };
        }
        html::page("Test report", &body)
    }
}
