//! Element instances, and the sequence flows between them.

use tidemill_record::value::{ProcessInstanceValue, Value};
use tidemill_record::{BpmnElementType, ProcessInstanceIntent as Intent, RecordView};

use super::{Projected, Projector, some};
use crate::draft::{Draft, Stored};
use crate::row::Row;
use crate::tables::{Element, Flow, state};

/// Whether an event with this intent changes a row.
pub(super) fn changes(intent: tidemill_record::Intent) -> bool {
    use Intent::*;
    matches!(
        Intent::from_intent(intent),
        Some(
            SequenceFlowTaken
                | ElementActivating
                | ElementCompleted
                | ElementTerminated
                | ElementMigrated
                | Suspended
                | Resumed
        )
    )
}

impl Projector {
    pub(super) fn element(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let Some(intent) = Intent::from_intent(header.intent).filter(|_| changes(header.intent)) else {
            return Ok(());
        };
        let value = ProcessInstanceValue::take(record.body)?;
        if value.bpmn_element_type == BpmnElementType::Process {
            return Ok(self.instance(header, intent, &value, stored)?);
        }
        let (key, instance, definition) =
            (header.key, value.process_instance_key, value.process_definition_key);
        let (element_id, time_ms) = (value.element_id, header.timestamp);
        self.ensure_instance(instance, definition, stored)?.bytes += match intent {
            Intent::SequenceFlowTaken => Flow::own_bytes() + element_id.len(),
            Intent::ElementActivating => Element::own_bytes() + element_id.len(),
            _ => 0,
        } as i64;
        let Draft { elements, flows, counts, .. } = &mut self.draft;
        if intent == Intent::SequenceFlowTaken {
            flows.put(Flow { key, instance, definition, element_id: element_id.into() });
            return Ok(());
        }
        // After a gap in the log, the end of an element can be its first event.
        if elements.get(key, instance, stored)?.is_none() {
            let (element_type, scope) = (value.bpmn_element_type as i64, some(value.flow_scope_key));
            let element_id = element_id.into();
            let element =
                Element { key, instance, definition, element_id, element_type, scope, ..Element::default() };
            counts.add_running(&element, 1, time_ms);
            elements.put(element);
        }
        let element = elements.0.get_mut(&key).expect("it was loaded or created");
        match intent {
            Intent::ElementActivating => {
                element.started = time_ms;
                counts.of(definition, element_id, time_ms).activated += i64::from(!element.is_body());
            }
            Intent::ElementMigrated => {
                counts.add_running(element, -1, time_ms);
                (element.definition, element.element_id) = (definition, element_id.into());
                counts.add_running(element, 1, time_ms);
            }
            _ => {
                counts.add_running(element, -1, time_ms);
                element.state =
                    if intent == Intent::ElementCompleted { state::COMPLETED } else { state::TERMINATED };
                (element.ended, element.incident, element.incidents) = (time_ms, 0, 0);
                if !element.is_body() {
                    counts.of(definition, element_id, time_ms).end(element.state, element.started, time_ms);
                }
            }
        }
        Ok(())
    }
}
