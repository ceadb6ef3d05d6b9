//! The fields by which statistics are filtered and sorted. Their items are sorted in memory.

use crate::schema::{Entity, Field, date, integer, key, text};

const PROCESS_ID: Field = text("processDefinitionId", "processDefinitionId");
const DEFINITION: Field = key("processDefinitionKey", "processDefinitionKey").unfilterable();
const WITH_INCIDENT: Field = count("activeInstancesWithIncidentCount");
const WITHOUT_INCIDENT: Field = count("activeInstancesWithoutIncidentCount");
const WITH_ERROR: Field = count("activeInstancesWithErrorCount");

const fn count(name: &'static str) -> Field {
    integer(name, name).unfilterable()
}

pub const BY_PROCESS: Entity =
    Entity::with_fields(&[PROCESS_ID.unfilterable(), WITH_INCIDENT, WITHOUT_INCIDENT]);

pub const BY_VERSION: Entity = Entity::with_fields(&[
    PROCESS_ID.parameter(),
    // This has no effect, because the topic already determines the tenant.
    text("tenantId", "").parameter().hidden(),
    DEFINITION,
    text("processDefinitionName", "processDefinitionName").unfilterable(),
    count("processDefinitionVersion"),
    WITH_INCIDENT,
    WITHOUT_INCIDENT,
]);

pub const BY_ERROR: Entity =
    Entity::with_fields(&[text("errorMessage", "errorMessage").unfilterable(), WITH_ERROR]);

pub const BY_DEFINITION: Entity = Entity::with_fields(&[
    integer("errorHashCode", "").parameter().hidden(),
    WITH_ERROR,
    DEFINITION,
    text("tenantId", "tenantId").unfilterable(),
]);

pub const DURATIONS: Entity = Entity::with_fields(&[date("since", "").parameter()]);

pub const VARIABLE_NAMES: Entity = Entity::with_fields(&[text("name", "name").filtered_by("", "t.name")]);

pub const JOB_COUNTS: Entity = Entity::with_fields(&[
    date("from", "").parameter().hidden(),
    date("to", "").parameter().hidden(),
    text("resolution", "").parameter().hidden(),
    text("jobType", "t.job_type").hidden(),
    text("errorCode", "t.error_code").hidden(),
    text("errorMessage", "t.error_message").hidden(),
]);

pub const USAGE: Entity = Entity::with_fields(&[
    date("startTime", "").parameter(),
    date("endTime", "").parameter(),
    text("tenantId", "").parameter(),
    text("withTenants", "").parameter(),
]);

pub const ANALYTICS: Entity = Entity::with_fields(&[
    PROCESS_ID.parameter(),
    integer("processDefinitionVersion", "").parameter(),
    text("tenantId", "").parameter(),
    date("from", "").parameter(),
    date("to", "").parameter(),
    text("timeZone", "").parameter(),
    text("groupBy", "").parameter(),
]);
