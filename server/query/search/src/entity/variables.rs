//! Variables.

use super::{ROOT, TENANT};
use crate::schema::{Comparison, Entity, Field, concat, flag, key, text};

pub(super) const ALL: &[&Entity] = &[&VARIABLES];

const KEY: Field = key("variableKey", "t.key").required();
const NAME: Field = text("name", "t.name").required();
/// Filters test the whole value. Lists show and sort by its start.
const VALUE: Field =
    text("value", "preview(t.value)").required().filtered_by("", "t.value").compared(Comparison::Json);
const IS_TRUNCATED: Field = flag("isTruncated", "(t.is_truncated OR octet_length(t.value) > 8191)");
const OWNERS: [Field; 4] =
    [key("scopeKey", "t.scope").required(), key("processInstanceKey", "t.instance").required(), ROOT, TENANT];

pub const VARIABLES: Entity = Entity {
    detailed: Some(&WHOLE),
    fields: &concat::<8>(&[KEY, NAME, VALUE, IS_TRUNCATED], &OWNERS),
    ..WHOLE
};

const WHOLE: Entity = Entity {
    name: "variables",
    tag: "Variable",
    id: Some("variableKey"),
    from: "variable t",
    key: &KEY,
    fields: &concat::<10>(
        &[
            KEY,
            NAME,
            VALUE.unreturned(),
            IS_TRUNCATED.unreturned(),
            text("value", "t.value").required().unsortable(),
            flag("isTruncated", "t.is_truncated").unsortable(),
        ],
        &OWNERS,
    ),
    ..Entity::DEFAULT
};
