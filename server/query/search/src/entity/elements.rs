//! Element instances.

use super::{PROCESS_ID, ROOT, STATES, TENANT};
use crate::schema::{Entity, Field, choice, date, flag, key, text};

pub(super) const ALL: &[&Entity] = &[&ELEMENT_INSTANCES];

const KEY: Field = key("elementInstanceKey", "t.key").required();

/// Numbered as in records.
const TYPES: &[(i64, &str)] = &[
    (0, "UNSPECIFIED"),
    (1, "PROCESS"),
    (2, "SUB_PROCESS"),
    (3, "EVENT_SUB_PROCESS"),
    (24, "AD_HOC_SUB_PROCESS"),
    (25, "AD_HOC_SUB_PROCESS_INNER_INSTANCE"),
    (4, "START_EVENT"),
    (5, "INTERMEDIATE_CATCH_EVENT"),
    (6, "INTERMEDIATE_THROW_EVENT"),
    (7, "BOUNDARY_EVENT"),
    (8, "END_EVENT"),
    (9, "SERVICE_TASK"),
    (10, "RECEIVE_TASK"),
    (11, "USER_TASK"),
    (12, "MANUAL_TASK"),
    (13, "TASK"),
    (14, "EXCLUSIVE_GATEWAY"),
    (17, "INCLUSIVE_GATEWAY"),
    (15, "PARALLEL_GATEWAY"),
    (16, "EVENT_BASED_GATEWAY"),
    (18, "SEQUENCE_FLOW"),
    (19, "MULTI_INSTANCE_BODY"),
    (20, "CALL_ACTIVITY"),
    (21, "BUSINESS_RULE_TASK"),
    (22, "SCRIPT_TASK"),
    (23, "SEND_TASK"),
    (-1, "UNKNOWN"),
];

pub const ELEMENT_INSTANCES: Entity = Entity {
    name: "element-instances",
    tag: "Element instance",
    id: Some("elementInstanceKey"),
    from: "element t LEFT JOIN d.process p ON p.key = t.definition
           LEFT JOIN d.element_name n ON n.definition = t.definition AND n.element_id = t.element_id",
    key: &KEY,
    running_states: &[0],
    fields: &[
        KEY,
        key("processInstanceKey", "t.instance").required(),
        key(ROOT.name, ROOT.source).unsortable(),
        key("processDefinitionKey", "t.definition").required(),
        PROCESS_ID,
        date("startDate", "t.started"),
        date("endDate", "t.ended"),
        text("elementId", "t.element_id").required(),
        text("elementName", "ifnull(n.name, t.element_id)").required(),
        choice("type", "t.element_type", TYPES),
        choice("state", "t.state", STATES),
        flag("hasIncident", "(t.incidents > 0)").of_running(),
        key("incidentKey", "t.incident"),
        TENANT,
        key("elementInstanceScopeKey", "t.scope").unsortable(),
    ],
    ..Entity::DEFAULT
};

#[rustfmt::skip]
const WAIT_STATE_TYPES: &[(i64, &str)] = &[
    (1, "CONDITION"), (2, "JOB"), (3, "MESSAGE"), (4, "SIGNAL"), (5, "TIMER"), (6, "USER_TASK"),
    // Camunda does not have these.
    (7, "AD_HOC_ACTIVATION"), (8, "CALLED_PROCESS_INSTANCE"), (9, "COMPENSATION"), (10, "INCIDENT"), (11, "JOIN"),
    (12, "PROCESSING"), (13, "RESUMPTION"), (14, "STUCK"),
];

/// What active element instances wait for. The history does not store this, so the items are searched in memory.
pub const WAIT_STATES: Entity = Entity::with_fields(&[
    key("elementInstanceKey", "elementInstanceKey"),
    key("processInstanceKey", "processInstanceKey"),
    key("rootProcessInstanceKey", "rootProcessInstanceKey"),
    text("elementId", "elementId").required(),
    choice("elementType", "elementType", TYPES).unsortable(),
    choice("waitStateType", "waitStateType", WAIT_STATE_TYPES).unsortable(),
]);

#[cfg(test)]
mod tests {
    use tidemill_record::BpmnElementType;

    #[test]
    fn types_have_the_numbers_of_records() {
        for number in 0..=u8::MAX {
            let name =
                super::TYPES.iter().find(|(known, _)| *known == i64::from(number)).map(|(_, name)| *name);
            assert_eq!(name, BpmnElementType::from_number(number).map(BpmnElementType::name));
        }
    }
}
