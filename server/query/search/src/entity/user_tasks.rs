//! User tasks.

use super::{BUSINESS_ID, PROCESS_ID, ROOT, TENANT};
use crate::schema::{Entity, Field, choice, concat, date, flag, integer, json, key, text, variables};

pub(super) const ALL: &[&Entity] = &[&USER_TASKS];

const KEY: Field = key("userTaskKey", "t.key").required();

const STATES: &[(i64, &str)] = &[
    (0, "CREATING"),
    (1, "CREATED"),
    (2, "ASSIGNING"),
    (3, "UPDATING"),
    (4, "COMPLETING"),
    (5, "COMPLETED"),
    (6, "CANCELING"),
    (7, "CANCELED"),
    (8, "FAILED"),
];

/// One matching list entry is enough.
const IN_GROUPS: &str =
    "EXISTS (SELECT 1 FROM json_each(iif(t.candidate_groups = '', '[]', t.candidate_groups)) c
                         WHERE {})";
const IN_USERS: &str =
    "EXISTS (SELECT 1 FROM json_each(iif(t.candidate_users = '', '[]', t.candidate_users)) c
                        WHERE {})";
const HAS_TAG: &str = "EXISTS (SELECT 1 FROM instance i, json_each(iif(i.tags = '', '[]', i.tags)) c
                       WHERE i.key = t.instance AND {})";
const IS_SUSPENDED: &str =
    "(t.ended = 0 AND EXISTS (SELECT 1 FROM instance i WHERE i.key = t.instance AND i.state = 3))";

/// The submission is stored among the headers, because earlier releases cannot write to a table with another column.
const HEADERS: &str = r#"iif(t.state = 5 AND t.headers != '', json_remove(t.headers, '$."io.tidemill:submission"'), t.headers)"#;

/// User tasks with the field `storedHeaders`, which includes the submission. It has no routes.
pub const TASKS_WITH_SUBMISSIONS: Entity = Entity {
    fields: &concat::<{ USER_TASKS.fields.len() + 1 }>(
        USER_TASKS.fields,
        &[json("storedHeaders", "t.headers", "{}")],
    ),
    ..USER_TASKS
};

pub const USER_TASKS: Entity = Entity {
    name: "user-tasks",
    tag: "User task",
    id: Some("userTaskKey"),
    from: "user_task t LEFT JOIN d.process p ON p.key = t.definition
           LEFT JOIN d.element_name n ON n.definition = t.definition AND n.element_id = t.element_id",
    key: &KEY,
    permission: tidemill_identity::Permission::TaskRead,
    running_states: &[0, 1, 2, 3, 4, 6],
    fields: &[
        KEY,
        text("name", "ifnull(n.name, '')"),
        choice("state", "t.state", STATES),
        flag("isSuspended", IS_SUSPENDED).unsortable(),
        text("assignee", "t.assignee"),
        text("elementId", "t.element_id").required(),
        key("elementInstanceKey", "t.element").required(),
        json("candidateGroups", "t.candidate_groups", "[]"),
        json("candidateUsers", "t.candidate_users", "[]"),
        PROCESS_ID,
        text("processName", "ifnull(p.name, '')").unfilterable(),
        integer("processDefinitionVersion", "ifnull(p.version, 0)").unfilterable(),
        key("processDefinitionKey", "t.definition").required(),
        key("processInstanceKey", "t.instance").required(),
        ROOT,
        date("creationDate", "t.created"),
        date("completionDate", "t.ended"),
        date("followUpDate", "t.follow_up"),
        date("dueDate", "t.due"),
        integer("priority", "t.priority"),
        key("formKey", "t.form"),
        text("externalFormReference", "t.external_form"),
        json("customHeaders", HEADERS, "{}"),
        TENANT,
        json("tags", "ifnull((SELECT tags FROM instance i WHERE i.key = t.instance), '')", "[]")
            .all_of(HAS_TAG, "c.value"),
        BUSINESS_ID,
        text("candidateGroup", "c.value").within(IN_GROUPS),
        text("candidateUser", "c.value").within(IN_USERS),
        variables("processInstanceVariables", "t.instance IN (SELECT v.instance FROM variable v WHERE {})"),
        variables("localVariables", "t.element IN (SELECT v.scope FROM variable v WHERE {})"),
    ],
    ..Entity::DEFAULT
};
