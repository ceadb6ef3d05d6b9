//! Process instances.

use super::{OF_PROCESS, PROCESS_ID, STATES, TENANT};
use crate::schema::{Comparison, Entity, Field, choice, date, flag, integer, json, key, text, variables};

pub(super) const ALL: &[&Entity] = &[&PROCESS_INSTANCES];

const KEY: Field = key("processInstanceKey", "t.key").required();
const OF_ELEMENT: &str = "t.key IN (SELECT e.instance FROM element e WHERE {})";
const OF_INCIDENT: &str = "t.key IN (SELECT i.instance FROM incident i WHERE i.state = 0 AND {})";
const OF_BATCH: &str = "t.key IN (SELECT b.instance FROM batch_item b WHERE b.batch > 0 AND {})";
const OF_REQUESTER: &str = "t.key IN (SELECT b.instance FROM batch_item b WHERE b.batch < 0 AND {})";

/// Identifies the instances that a user has started with a form. It is stored, and negative so that no batch operation has it.
/// The hash is cryptographic because people may be able to choose their names.
pub fn requester_key(name: &str) -> i64 {
    let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, name.as_bytes());
    i64::from_le_bytes(*digest.as_ref().first_chunk().expect("it has 32 bytes")) | i64::MIN
}

const INSTANCE_STATES: &[(i64, &str)] =
    &[(0, "ACTIVE"), (1, "COMPLETED"), (3, "SUSPENDED"), (2, "TERMINATED")];

/// Numbered as in records.
const STUCK_REASONS: &[(i64, &str)] =
    &[(1, "JOIN"), (2, "MULTI_INSTANCE"), (3, "CALLED_PROCESS_INSTANCE"), (4, "BANNED"), (5, "IDLE_ELEMENT")];

const HAS_TAG: &str = "EXISTS (SELECT 1 FROM json_each(iif(t.tags = '', '[]', t.tags)) c WHERE {})";

/// The duration of the instance `t` or the element `e`, or its age while it runs. It is NULL, and thus passes no comparison,
/// if the start is unknown, and for the body of a multi-instance activity.
macro_rules! duration {
    (t) => {
        "iif(t.started > 0, max(iif(t.ended = 0, now_ms(), t.ended) - t.started, 0), NULL)"
    };
    (e) => {
        "iif(e.started > 0 AND e.element_type <> 19, max(iif(e.state = 0, now_ms(), e.ended) - e.started, 0), NULL)"
    };
}

#[rustfmt::skip]
macro_rules! exceeds_target {
    ($row:tt, $id:literal) => {
        concat!("ifnull(", duration!($row), " > (SELECT target_ms FROM d.duration_target g WHERE g.definition = ",
                stringify!($row), ".definition AND g.element_id = ", $id, "), 0)")
    };
}

/// `CROSS JOIN` makes SQLite start with the targets, and the subqueries show the history which tables are read.
macro_rules! overdue {
    () => {
        "SELECT i.key, g.definition FROM d.duration_target g CROSS JOIN (SELECT * FROM instance) i
           WHERE g.element_id = '' AND i.definition = g.definition AND i.ended = 0
             AND i.started > 0 AND i.started < now_ms() - g.target_ms
         UNION ALL SELECT e.instance, g.definition FROM d.duration_target g CROSS JOIN (SELECT * FROM element) e
           WHERE e.definition = g.definition AND e.element_id = g.element_id AND e.state = 0 AND e.element_type <> 19
             AND e.started > 0 AND e.started < now_ms() - g.target_ms"
    };
}

/// The SQL for the `key` and `definition` of a running instance, once for each target that it exceeds.
pub const OVERDUE: &str = overdue!();

pub const PROCESS_INSTANCES: Entity = Entity {
    name: "process-instances",
    tag: "Process instance",
    id: Some("processInstanceKey"),
    from: "instance t LEFT JOIN d.process p ON p.key = t.definition",
    key: &KEY,
    running_states: &[0, 3],
    fields: &[
        KEY,
        PROCESS_ID,
        text("processDefinitionName", "ifnull(p.name, '')").filtered_by(OF_PROCESS, "name"),
        integer("processDefinitionVersion", "ifnull(p.version, 0)").filtered_by(OF_PROCESS, "version"),
        text("processDefinitionVersionTag", "ifnull(p.version_tag, '')")
            .filtered_by(OF_PROCESS, "version_tag"),
        key("processDefinitionKey", "t.definition").required(),
        key("parentProcessInstanceKey", "t.parent"),
        key("parentElementInstanceKey", "t.parent_element"),
        key("rootProcessInstanceKey", "t.root"),
        date("startDate", "t.started"),
        date("endDate", "t.ended"),
        choice("state", "t.state", INSTANCE_STATES),
        flag("hasIncident", "(t.incidents > 0)").of_running(),
        TENANT,
        json("tags", "t.tags", "[]").all_of(HAS_TAG, "c.value"),
        text("businessId", "t.business_id"),
        date("suspendedDate", "t.suspended"),
        flag("isStuck", "(t.key IN (SELECT key FROM stuck))").of_running().unsortable(),
        choice("stuckReason", "ifnull((SELECT reason FROM stuck s WHERE s.key = t.key), 0)", STUCK_REASONS)
            .of_running()
            .unsortable(),
        text("stuckElementId", "ifnull((SELECT element_id FROM stuck s WHERE s.key = t.key), '')")
            .unsortable(),
        variables("variables", "t.key IN (SELECT v.instance FROM variable v WHERE {})"),
        variables(
            "processVariables",
            "t.key IN (SELECT v.instance FROM variable v WHERE v.scope = v.instance AND {})",
        ),
        text("elementId", "e.element_id").within(OF_ELEMENT),
        choice("elementInstanceState", "e.state", STATES).within(OF_ELEMENT),
        integer("duration", duration!(t)).hidden(),
        flag("exceedsTarget", exceeds_target!(t, "''")).hidden(),
        integer("elementDuration", duration!(e)).within(OF_ELEMENT),
        flag("elementExceedsTarget", exceeds_target!(e, "e.element_id")).within(OF_ELEMENT),
        flag("isOverdue", concat!("(t.key IN (SELECT key FROM (", overdue!(), ")))")).hidden(),
        text("errorMessage", "i.message").compared(Comparison::Phrase).within(OF_INCIDENT),
        key("batchOperationKey", "b.batch").within(OF_BATCH),
        key("batchOperationId", "b.batch").within(OF_BATCH),
        key("requesterKey", "b.batch").within(OF_REQUESTER),
        integer("incidentErrorHashCode", "i.message_hash").within(OF_INCIDENT),
        flag("hasElementInstanceIncident", "(e.incidents > 0)").of_running().within(OF_ELEMENT),
        flag(
            "hasRetriesLeft",
            "EXISTS (SELECT 1 FROM job j WHERE j.instance = t.key AND j.state = 6 AND j.retries > 0)",
        )
        .of_running()
        .hidden(),
    ],
    ..Entity::DEFAULT
};

#[cfg(test)]
mod tests {
    use tidemill_record::StuckReason;

    #[test]
    fn stuck_reasons_have_the_numbers_of_records() {
        let of_records = (0..=u8::MAX).filter_map(StuckReason::from_number).map(|it| (it as i64, it.name()));
        assert_eq!(of_records.collect::<Vec<_>>(), super::STUCK_REASONS);
    }
}
