//! Incidents.

use super::{PROCESS_ID, ROOT, TENANT};
use crate::schema::{Entity, Field, choice, date, key, text};

pub(super) const ALL: &[&Entity] = &[&INCIDENTS];

const KEY: Field = key("incidentKey", "t.key").required();

const STATES: &[(i64, &str)] =
    &[(0, "ACTIVE"), (3, "MIGRATED"), (2, "PENDING"), (1, "RESOLVED"), (-1, "UNKNOWN")];

/// Numbered as in records.
const ERROR_TYPES: &[(i64, &str)] = &[
    (13, "AD_HOC_SUB_PROCESS_NO_RETRIES"),
    (8, "CALLED_DECISION_ERROR"),
    (5, "CALLED_ELEMENT_ERROR"),
    (3, "CONDITION_ERROR"),
    (9, "DECISION_EVALUATION_ERROR"),
    (11, "EXECUTION_LISTENER_NO_RETRIES"),
    (4, "EXTRACT_VALUE_ERROR"),
    (10, "FORM_NOT_FOUND"),
    (1, "IO_MAPPING_ERROR"),
    (2, "JOB_NO_RETRIES"),
    (7, "MESSAGE_SIZE_EXCEEDED"),
    (14, "RESOURCE_NOT_FOUND"),
    (12, "TASK_LISTENER_NO_RETRIES"),
    (6, "UNHANDLED_ERROR_EVENT"),
    (0, "UNKNOWN"),
    (-1, "UNSPECIFIED"),
];

pub const INCIDENTS: Entity = Entity {
    name: "incidents",
    tag: "Incident",
    id: Some("incidentKey"),
    from: "incident t LEFT JOIN d.process p ON p.key = t.definition",
    key: &KEY,
    running_states: &[0],
    fields: &[
        KEY,
        key("processDefinitionKey", "t.definition").required(),
        PROCESS_ID,
        key("processInstanceKey", "t.instance").required(),
        ROOT,
        choice("errorType", "t.error_type", ERROR_TYPES),
        text("errorMessage", "t.message").required().unsortable(),
        text("elementId", "t.element_id").required(),
        key("elementInstanceKey", "t.element").required(),
        date("creationTime", "t.created"),
        choice("state", "t.state", STATES),
        key("jobKey", "t.job"),
        TENANT,
    ],
    ..Entity::DEFAULT
};

#[cfg(test)]
mod tests {
    use tidemill_record::ErrorType;

    #[test]
    fn error_types_have_the_numbers_of_records() {
        for number in 0..=u8::MAX {
            let known = super::ERROR_TYPES.iter().find(|(known, _)| *known == i64::from(number));
            assert_eq!(known.map(|(_, name)| *name), ErrorType::from_number(number).map(ErrorType::name));
        }
    }
}
