//! PROCESS_INSTANCE: elements, and the flows between them. Instances themselves are told when their events come.

use tidemill_record::value::{ProcessInstanceValue, Value};
use tidemill_record::{BpmnElementType, ProcessInstanceIntent as Intent, RecordHeader, RecordView};

use super::{Projected, Projector, some};
use crate::draft::Stored;
use crate::tables::{Element, Flow, Instance, state};

impl Projector {
    pub(super) fn element(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let value = ProcessInstanceValue::take(record.body)?;
        let parents = [value.parent_process_instance_key, value.parent_element_instance_key];
        self.ensure_instance(value.process_instance_key, value.process_definition_key, parents, stored)?;
        if value.bpmn_element_type == BpmnElementType::Process {
            return Ok(());
        }
        match Intent::from_intent(header.intent) {
            Some(Intent::SequenceFlowTaken) => self.draft.flows.put(Flow {
                key: header.key,
                instance: value.process_instance_key,
                definition: value.process_definition_key,
                element_id: value.element_id.into(),
            }),
            Some(Intent::ElementActivating) => {
                self.draft.elements.put(new_element(header, &value, header.timestamp));
            }
            Some(Intent::ElementCompleted) => self.element_ended(header, &value, state::COMPLETED, stored)?,
            Some(Intent::ElementTerminated) => {
                self.element_ended(header, &value, state::TERMINATED, stored)?
            }
            Some(Intent::ElementMigrated) => {
                if let Some(element) = self.draft.elements.get(header.key, stored)? {
                    element.definition = value.process_definition_key;
                    element.element_id = value.element_id.into();
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Makes an instance where a record is the first that speaks of it.
    pub(super) fn ensure_instance(
        &mut self,
        key: i64,
        definition: i64,
        [parent, parent_element]: [i64; 2],
        stored: &Stored<'_>,
    ) -> rusqlite::Result<()> {
        if self.draft.instances.get(key, stored)?.is_none() {
            let (parent, parent_element) = (some(parent), some(parent_element));
            let root = if parent > 0 { parent } else { key };
            let row = Instance { key, definition, parent, parent_element, root, ..Instance::default() };
            self.draft.instances.put(row);
            self.draft.counts.of_instances(definition).running += 1;
        }
        Ok(())
    }

    fn element_ended(
        &mut self,
        header: &RecordHeader,
        value: &ProcessInstanceValue<'_>,
        ended_as: i64,
        stored: &Stored<'_>,
    ) -> rusqlite::Result<()> {
        if self.draft.elements.get(header.key, stored)?.is_none() {
            // Its beginning is not in the log any more.
            self.draft.elements.put(new_element(header, value, 0));
        }
        let element = self.draft.elements.get(header.key, stored)?.expect("it was just made");
        (element.state, element.ended, element.incident) = (ended_as, header.timestamp, 0);
        Ok(())
    }
}

fn new_element(header: &RecordHeader, value: &ProcessInstanceValue<'_>, started: i64) -> Element {
    Element {
        key: header.key,
        instance: value.process_instance_key,
        definition: value.process_definition_key,
        element_id: value.element_id.into(),
        element_type: value.bpmn_element_type as i64,
        state: state::ACTIVE,
        started,
        ended: 0,
        scope: some(value.flow_scope_key),
        incident: 0,
    }
}
