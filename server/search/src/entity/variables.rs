//! Variables.

use super::TENANT;
use crate::schema::{Entity, Field, flag, key, text};

pub(super) const ALL: &[&Entity] = &[&VARIABLES];

const KEY: Field = key("variableKey", "t.key");

pub const VARIABLES: Entity = Entity {
    name: "variables",
    tag: "Variable",
    id: Some("variableKey"),
    from: "variable t LEFT JOIN d.process p ON p.key = t.definition",
    key: &KEY,
    fields: &[
        KEY,
        text("name", "t.name").required(),
        text("value", "t.value").required(),
        flag("isTruncated", "t.is_truncated"),
        key("scopeKey", "t.scope"),
        key("processInstanceKey", "t.instance"),
        key("rootProcessInstanceKey", "ifnull((SELECT root FROM instance i WHERE i.key = t.instance), 0)")
            .unfilterable()
            .unsortable(),
        TENANT,
    ],
    ..Entity::DEFAULT
};
