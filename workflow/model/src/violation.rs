//! Violations of validation rules, and their text form in Zeebe.

use crate::bpmn::LOOP;
use std::fmt::Write as _;

/// A violation of a rule. Violations are in document order, then in the order of the rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The id of the element. Without an id: the path from the nearest enclosing element with an id (`task >
    /// extensionElements > taskDefinition`). Empty for the whole resource.
    pub element: String,
    /// The local name of the XML element, such as `serviceTask`; empty for the whole resource.
    pub kind: String,
    /// The description.
    pub message: String,
    /// For a warning: whether the model would not run as it is drawn, so that a broker rejects it.
    pub is_fault: bool,
}

impl Violation {
    /// Creates a violation of an element.
    pub fn new(element: impl Into<String>, kind: impl Into<String>, message: impl Into<String>) -> Self {
        Self { element: element.into(), kind: kind.into(), message: message.into(), is_fault: false }
    }

    /// Makes a warning a fault, which the property `ignoreFindings` with this rule accepts.
    #[must_use]
    pub fn into_fault(self, remedy: &str, rule: &str) -> Self {
        let message = format!(
            "{}. {remedy}, or accept this with the property 'io.tidemill:ignoreFindings' and the value '{rule}'",
            self.message
        );
        Self { message, is_fault: true, ..self }
    }

    /// Creates a violation of the whole resource, such as malformed XML.
    pub fn resource(message: impl Into<String>) -> Self {
        Self { element: String::new(), kind: String::new(), message: message.into(), is_fault: false }
    }
}

/// Formats violations like Zeebe, with one heading for each element: `'p.bpmn': - Element: task\n    - ERROR: Must have
/// ...\n`.
pub fn render(resource_name: &str, violations: &[Violation]) -> String {
    let mut text = String::new();
    let mut heading: Option<&str> = None;
    for violation in violations {
        if violation.kind == LOOP {
            let _ = writeln!(text, "`{resource_name}`: - Process: {}", violation.element);
            let _ = writeln!(text, "    - ERROR: {}", violation.message);
            continue;
        }
        if text.is_empty() {
            let _ = write!(text, "'{resource_name}': ");
        } else if !text.ends_with('\n') {
            text.push('\n');
        }
        if violation.kind.is_empty() {
            text.push_str(&violation.message);
            heading = None;
            continue;
        }
        if heading != Some(&*violation.element) {
            let _ = writeln!(text, "- Element: {}", violation.element);
            heading = Some(&violation.element);
        }
        let _ = writeln!(text, "    - ERROR: {}", violation.message);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_one_element_share_a_heading() {
        let violations = [
            Violation::new("task", "serviceTask", "A."),
            Violation::new("task", "serviceTask", "B."),
            Violation::new("p", "process", "C."),
        ];
        let expected =
            "'p.bpmn': - Element: task\n    - ERROR: A.\n    - ERROR: B.\n- Element: p\n    - ERROR: C.\n";
        assert_eq!(render("p.bpmn", &violations), expected);
    }
}
