//! RPA scripts and generic resources.

use super::TENANT;
use crate::schema::{Entity, Field, integer, key, text};

const KEY: Field = key("resourceKey", "t.key").required();

pub const RESOURCES: Entity = Entity {
    name: "resources",
    tag: "Resource",
    from: "(SELECT * FROM d.resource WHERE state = 0) t",
    key: &KEY,
    is_deployed: true,
    fields: &[
        KEY,
        text("resourceId", "t.resource_id").required(),
        text("resourceName", "t.resource_name").required(),
        integer("version", "t.version"),
        text("versionTag", "t.version_tag"),
        key("deploymentKey", "t.deployment").unreturned(),
        TENANT,
    ],
    ..Entity::DEFAULT
};
