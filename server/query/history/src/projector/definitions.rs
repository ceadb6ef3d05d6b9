//! PROCESS, DECISION, DECISION_REQUIREMENTS, FORM and RESOURCE: what was deployed.

use tidemill_record::value::{
    DecisionRequirementsValue, DecisionValue, FormValue, ProcessValue, ResourceValue, Value,
};
use tidemill_record::{
    DecisionIntent, DecisionRequirementsIntent, FormIntent, ProcessIntent, RecordView, ResourceIntent,
};

use super::{Projected, Projector};
use crate::row::Text;
use crate::tables::{Decision, Form, Process, Requirements, Resource};

impl Projector {
    pub(super) fn process(&mut self, record: &RecordView<'_>) -> Projected {
        let header = &record.header;
        let definitions = &mut self.draft.definitions;
        match ProcessIntent::from_intent(header.intent) {
            Some(ProcessIntent::Created) => {
                let value = ProcessValue::take(record.body)?;
                let model = ParsedModel::read(value.bpmn_process_id, value.resource_name, value.resource);
                let row = Process {
                    key: header.key,
                    process_id: value.bpmn_process_id.into(),
                    version: i64::from(value.version),
                    version_tag: value.version_tag.into(),
                    name: model.name.clone(),
                    resource_name: value.resource_name.into(),
                    resource: value.resource.into(),
                    tenant: value.tenant_id.into(),
                    has_start_form: i64::from(model.has_start_form),
                    state: 0,
                };
                definitions.processes.push((row, model));
            }
            // The event's key is that of the deletion, not of the process.
            Some(ProcessIntent::Deleted) => {
                definitions.deleted.push(ProcessValue::take(record.body)?.process_definition_key)
            }
            Some(ProcessIntent::Deleting) => {
                definitions.draining.push(ProcessValue::take(record.body)?.process_definition_key)
            }
            None => {}
        }
        Ok(())
    }

    pub(super) fn decision(&mut self, record: &RecordView<'_>) -> Projected {
        let header = &record.header;
        let value = DecisionValue::take(record.body)?;
        match DecisionIntent::from_intent(header.intent) {
            Some(DecisionIntent::Created) => self.draft.definitions.decisions.push(Decision {
                key: header.key,
                decision_id: value.decision_id.into(),
                version: i64::from(value.version),
                name: value.decision_name.into(),
                requirements: value.decision_requirements_key,
                tenant: value.tenant_id.into(),
                state: 0,
            }),
            Some(DecisionIntent::Deleted) => self.draft.definitions.deleted.push(value.decision_key),
            None => {}
        }
        Ok(())
    }

    pub(super) fn requirements(&mut self, record: &RecordView<'_>) -> Projected {
        let header = &record.header;
        let value = DecisionRequirementsValue::take(record.body)?;
        match DecisionRequirementsIntent::from_intent(header.intent) {
            Some(DecisionRequirementsIntent::Created) => {
                self.draft.definitions.requirements.push(Requirements {
                    key: header.key,
                    requirements_id: value.decision_requirements_id.into(),
                    version: i64::from(value.decision_requirements_version),
                    name: value.decision_requirements_name.into(),
                    resource_name: value.resource_name.into(),
                    resource: value.resource.into(),
                    tenant: value.tenant_id.into(),
                    state: 0,
                });
            }
            Some(DecisionRequirementsIntent::Deleted) => {
                self.draft.definitions.deleted.push(value.decision_requirements_key)
            }
            None => {}
        }
        Ok(())
    }

    pub(super) fn resource(&mut self, record: &RecordView<'_>) -> Projected {
        let value = ResourceValue::take(record.body)?;
        match ResourceIntent::from_intent(record.header.intent) {
            Some(ResourceIntent::Created) => self.draft.definitions.resources.push(Resource {
                key: value.resource_key,
                resource_id: value.resource_id.into(),
                version: i64::from(value.version),
                version_tag: value.version_tag.into(),
                resource_name: value.resource_name.into(),
                deployment: value.deployment_key,
                state: 0,
            }),
            Some(ResourceIntent::Deleted) => self.draft.definitions.deleted.push(value.resource_key),
            None => {}
        }
        Ok(())
    }

    pub(super) fn form(&mut self, record: &RecordView<'_>) -> Projected {
        let header = &record.header;
        let value = FormValue::take(record.body)?;
        match FormIntent::from_intent(header.intent) {
            Some(FormIntent::Created) => self.draft.definitions.forms.push(Form {
                key: header.key,
                form_id: value.form_id.into(),
                version: i64::from(value.version),
                resource: value.resource.into(),
                tenant: value.tenant_id.into(),
                state: 0,
            }),
            Some(FormIntent::Deleted) => self.draft.definitions.deleted.push(value.form_key),
            None => {}
        }
        Ok(())
    }
}

/// The attributes of a process that are only in its file.
#[derive(Debug, Default)]
pub struct ParsedModel {
    name: Text,
    /// Names by element ID.
    pub element_names: Vec<(Text, Text)>,
    /// Duration targets by element ID, which is empty for the process.
    pub targets: Vec<(Text, i64)>,
    has_start_form: bool,
}

impl ParsedModel {
    /// The result is empty for a file that only another release can read.
    pub fn read(process_id: &str, resource_name: &str, resource: &[u8]) -> Self {
        let Ok(file) = tidemill_model::read_deployed_bpmn(resource_name, resource) else {
            return Self::default();
        };
        let Some(process) = file.processes.iter().find(|process| &*process.id == process_id) else {
            return Self::default();
        };
        let named = process
            .elements
            .iter()
            .filter_map(|element| Some((Text::from(&*element.id), Text::from(&**element.name.as_ref()?))));
        let targets = process.elements.iter().enumerate().filter_map(|(index, element)| {
            let id = if index == 0 { "" } else { &element.id };
            tidemill_model::duration_target::of(element).map(|target_ms| (id.into(), target_ms))
        });
        Self {
            targets: targets.collect(),
            name: process.name.as_deref().unwrap_or_default().into(),
            element_names: named.collect(),
            has_start_form: process.elements[0].start_event.is_some_and(|start| {
                let form = process.elements[start.index()].user_task.as_ref();
                form.is_some_and(|form| form.form_id.is_some())
            }),
        }
    }
}
