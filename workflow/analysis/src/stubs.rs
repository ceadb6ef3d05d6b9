//! Minimal files that stand in for processes, decisions, forms and resources.

use serde_json::json;

use crate::File;
use crate::html::escape;
use crate::model::{Kind, Name};

/// The type of the only job of the process that stands in for `process_id`.
pub(crate) fn job_type(process_id: &str) -> String {
    format!("io.tidemill:stub:{process_id}")
}

/// A file that defines `name`. A decision returns the result of `expression`.
pub(crate) fn file(name: Name<'_>, expression: &str) -> File {
    const ZEEBE: &str = r#"xmlns:zeebe="http://camunda.org/schema/zeebe/1.0""#;
    let id = escape(name.id);
    let tag = name.version_tag.map_or(String::new(), |tag| {
        format!(r#"<extensionElements><zeebe:versionTag value="{}"/></extensionElements>"#, escape(tag))
    });
    let (extension, text) = match name.kind {
        Kind::Process => {
            let text = format!(
                r#"<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" {ZEEBE} targetNamespace="stub">
                <process id="{id}" isExecutable="true">{tag}<startEvent id="{id}.start"/>
                <sequenceFlow id="{id}.flow" sourceRef="{id}.start" targetRef="{id}.stub"/><serviceTask id="{id}.stub">
                <extensionElements><zeebe:taskDefinition type="{}"/></extensionElements></serviceTask></process></definitions>"#,
                escape(&job_type(name.id))
            );
            ("bpmn", text)
        }
        Kind::Decision => {
            let text = format!(
                r#"<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" {ZEEBE} id="{id}.stub" name="Stub"
                namespace="stub"><decision id="{id}" name="{id}">{tag}<literalExpression><text>{}</text></literalExpression>
                </decision></definitions>"#,
                escape(expression)
            );
            ("dmn", text)
        }
        Kind::Form | Kind::Resource => {
            let text = json!({"id": name.id, "versionTag": name.version_tag.unwrap_or_default()}).to_string();
            (if name.kind == Kind::Form { "form" } else { "rpa" }, text)
        }
    };
    File { name: format!("stub.{extension}"), bytes: text.into_bytes() }
}
