//! What the history needs of most events: most are about elements, and most of their instances are not kept whole.

use tidemill_record::value::take_or;
use tidemill_record::{BpmnElementType, BpmnEventType, Input, Malformed};

/// The parts of a `ProcessInstanceValue` that are looked at when the event comes, under the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElementEvent<'a> {
    pub process_definition_key: i64,
    pub process_instance_key: i64,
    pub element_id: &'a str,
    pub bpmn_element_type: BpmnElementType,
    pub parent_process_instance_key: i64,
    pub parent_element_instance_key: i64,
}

impl<'a> ElementEvent<'a> {
    /// Reads them, and passes over the rest.
    ///
    /// # Errors
    /// [`Malformed`] when the bytes end before them.
    pub fn take(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut input = Input::new(bytes);
        // The process id and the version.
        input.skip::<&str>()?;
        input.skip::<i32>()?;
        let process_definition_key = take_or(&mut input, -1)?;
        let process_instance_key = take_or(&mut input, -1)?;
        let element_id = take_or(&mut input, "")?;
        // The scope.
        input.skip::<i64>()?;
        let bpmn_element_type = take_or(&mut input, BpmnElementType::Unspecified)?;
        input.skip::<BpmnEventType>()?;
        Ok(Self {
            process_definition_key,
            process_instance_key,
            element_id,
            bpmn_element_type,
            parent_process_instance_key: take_or(&mut input, -1)?,
            parent_element_instance_key: take_or(&mut input, -1)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use tidemill_record::value::{ProcessInstanceValue, Value};

    use super::*;

    #[test]
    fn it_says_what_the_whole_value_says() {
        let value = ProcessInstanceValue {
            bpmn_process_id: "order",
            version: 3,
            process_definition_key: 1 << 51,
            process_instance_key: (1 << 51) + 7,
            element_id: "pay",
            flow_scope_key: (1 << 51) + 7,
            bpmn_element_type: BpmnElementType::ServiceTask,
            bpmn_event_type: BpmnEventType::None,
            parent_process_instance_key: 11,
            parent_element_instance_key: 12,
            tenant_id: "north",
        };
        let mut bytes = Vec::new();
        value.put(&mut bytes);
        let event = ElementEvent::take(&bytes).unwrap();
        let expected = ElementEvent {
            process_definition_key: value.process_definition_key,
            process_instance_key: value.process_instance_key,
            element_id: "pay",
            bpmn_element_type: BpmnElementType::ServiceTask,
            parent_process_instance_key: 11,
            parent_element_instance_key: 12,
        };
        assert_eq!(event, expected);
        assert_eq!(ElementEvent::take(&[]).unwrap().process_instance_key, -1, "as in the whole value");
        ElementEvent::take(&bytes[..12]).unwrap_err();
    }
}
