//! Process definitions.

use super::TENANT;
use crate::schema::{Entity, Field, choice, flag, integer, key, text};

pub(super) const ALL: &[&Entity] = &[&PROCESS_DEFINITIONS];

const KEY: Field = key("processDefinitionKey", "t.key").required();

/// Shared by all kinds of definitions.
pub(super) const STATES: &[(i64, &str)] = &[(0, "ACTIVE"), (1, "DELETED"), (DRAINING, "DRAINING")];

/// The state of a deleted process definition whose instances still run. Each partition knows only its own instances, so this
/// state takes precedence over those of other partitions.
pub const DRAINING: i64 = 2;

pub const PROCESS_DEFINITIONS: Entity = Entity {
    name: "process-definitions",
    tag: "Process definition",
    id: Some("processDefinitionKey"),
    from: "d.process t",
    key: &KEY,
    is_deployed: true,
    fields: &[
        KEY,
        text("processDefinitionId", "t.process_id").required(),
        text("name", "t.name"),
        integer("version", "t.version"),
        text("versionTag", "t.version_tag"),
        text("resourceName", "t.resource_name").required(),
        TENANT,
        flag("hasStartForm", "t.has_start_form"),
        choice("state", "t.state", STATES).unsortable(),
        flag(
            "isLatestVersion",
            "(t.state = 0 AND t.version = (SELECT max(o.version) FROM d.process o
              WHERE o.process_id = t.process_id AND o.state = 0))",
        )
        .hidden(),
    ],
    ..Entity::DEFAULT
};
