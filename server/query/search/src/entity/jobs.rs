//! Jobs.

use super::{BUSINESS_ID, PROCESS_ID, ROOT, TENANT};
use crate::schema::{Entity, Field, choice, date, flag, integer, json, key, text};

pub(super) const ALL: &[&Entity] = &[&JOBS];

const KEY: Field = key("jobKey", "t.key").required();

/// Numbered by the intents of their events.
const STATES: &[(i64, &str)] = &[
    (10, "CANCELED"),
    (2, "COMPLETED"),
    (0, "CREATED"),
    (12, "ERROR_THROWN"),
    (6, "FAILED"),
    (19, "MIGRATED"),
    (22, "PRIORITY_UPDATED"),
    (8, "RETRIES_UPDATED"),
    (4, "TIMED_OUT"),
];

const KINDS: &[(i64, &str)] =
    &[(0, "BPMN_ELEMENT"), (1, "EXECUTION_LISTENER"), (2, "TASK_LISTENER"), (3, "AD_HOC_SUB_PROCESS")];

const LISTENER_EVENTS: &[(i64, &str)] = &[
    (4, "ASSIGNING"),
    (8, "BEFORE_ALL"),
    (9, "CANCEL"),
    (7, "CANCELING"),
    (6, "COMPLETING"),
    (3, "CREATING"),
    (2, "END"),
    (1, "START"),
    (0, "UNSPECIFIED"),
    (5, "UPDATING"),
];

pub const JOBS: Entity = Entity {
    name: "jobs",
    tag: "Job",
    from: "job t LEFT JOIN d.process p ON p.key = t.definition",
    key: &KEY,
    running_states: &[0, 4, 6, 8, 19, 22],
    fields: &[
        KEY,
        text("type", "t.job_type").required(),
        text("worker", "t.worker").required(),
        choice("state", "t.state", STATES),
        choice("kind", "t.kind", KINDS),
        choice("listenerEventType", "t.listener_event", LISTENER_EVENTS),
        integer("retries", "t.retries"),
        flag("hasFailedWithRetriesLeft", "(t.state = 6 AND t.retries > 0)").of_running(),
        flag("isDenied", "t.denied").unreturned(),
        // Only the completed job of a task listener has a verdict.
        json("isDenied", "iif(t.kind = 2 AND t.state = 2, iif(t.denied, 'true', 'false'), '')", "null"),
        text("deniedReason", "t.denied_reason"),
        text("errorCode", "t.error_code"),
        text("errorMessage", "t.error_message"),
        json("customHeaders", "t.headers", "{}"),
        date("deadline", "t.deadline"),
        date("creationTime", "t.created"),
        date("lastUpdateTime", "t.updated"),
        date("endTime", "t.ended"),
        key("processDefinitionKey", "t.definition").required(),
        PROCESS_ID,
        key("processInstanceKey", "t.instance").required(),
        ROOT,
        text("elementId", "t.element_id"),
        key("elementInstanceKey", "t.element").required(),
        TENANT,
        BUSINESS_ID,
        integer("priority", "t.priority"),
    ],
    ..Entity::DEFAULT
};

#[cfg(test)]
mod tests {
    use tidemill_record::{Intent, JobKind, JobListenerEventType, ValueType};

    #[test]
    fn names_have_the_numbers_of_records() {
        for (number, name) in super::STATES {
            assert_eq!(Intent(*number as u8).name(ValueType::Job), *name);
        }
        for number in 0..=u8::MAX {
            let named = |names: &[(i64, &'static str)]| {
                names.iter().find(|(known, _)| *known == i64::from(number)).map(|(_, name)| *name)
            };
            assert_eq!(named(super::KINDS), JobKind::from_number(number).map(JobKind::name));
            let event = JobListenerEventType::from_number(number).map(JobListenerEventType::name);
            assert_eq!(named(super::LISTENER_EVENTS), event);
        }
    }
}
