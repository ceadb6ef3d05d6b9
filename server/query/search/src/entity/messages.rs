//! Open and correlated message subscriptions.

use super::{BUSINESS_ID, PROCESS_ID, ROOT, TENANT, business_id};
use crate::schema::{Entity, Field, choice, constant, date, integer, key, text};

pub(super) const ALL: &[&Entity] = &[&MESSAGE_SUBSCRIPTIONS, &CORRELATED_MESSAGE_SUBSCRIPTIONS];

const KEY: Field = key("messageSubscriptionKey", "t.key").required();
const CORRELATION_KEY: Field = key("subscriptionKey", "t.subscription");

const STATES: &[(i64, &str)] = &[(1, "CORRELATED"), (0, "CREATED"), (2, "DELETED"), (3, "MIGRATED")];
const KINDS: &[(i64, &str)] = &[(0, "PROCESS_EVENT"), (1, "START_EVENT")];

/// Subscriptions.
pub const MESSAGE_SUBSCRIPTIONS: Entity = Entity {
    name: "message-subscriptions",
    tag: "Message subscription",
    from: "subscription t LEFT JOIN d.process p ON p.key = t.definition",
    key: &KEY,
    running_states: &[0],
    fields: &[
        KEY,
        PROCESS_ID,
        key("processDefinitionKey", "t.definition").required(),
        text("processDefinitionName", "ifnull(p.name, '')"),
        integer("processDefinitionVersion", "ifnull(p.version, 0)"),
        key("processInstanceKey", "t.instance"),
        ROOT,
        text("elementId", "t.element_id").required(),
        key("elementInstanceKey", "t.element"),
        choice("messageSubscriptionState", "t.state", STATES),
        choice("messageSubscriptionType", "(t.kind = 1)", KINDS),
        date("lastUpdatedDate", "t.updated"),
        text("messageName", "t.message_name").required(),
        text("correlationKey", "t.correlation_key"),
        TENANT,
        BUSINESS_ID,
        constant("toolProperties", "{}"),
        text("toolName", "''"),
        text("inboundConnectorType", "''"),
    ],
    ..Entity::DEFAULT
};

/// Messages that reached an instance.
pub const CORRELATED_MESSAGE_SUBSCRIPTIONS: Entity = Entity {
    name: "correlated-message-subscriptions",
    tag: "Message subscription",
    from: "correlation t LEFT JOIN d.process p ON p.key = t.definition",
    fields: &[
        CORRELATION_KEY,
        key("messageKey", "t.message"),
        text("messageName", "t.message_name").required(),
        text("correlationKey", "t.correlation_key"),
        date("correlationTime", "t.correlated"),
        integer("partitionId", "(t.key >> 51)"),
        PROCESS_ID,
        key("processDefinitionKey", "t.definition").required(),
        key("processInstanceKey", "t.instance"),
        ROOT,
        text("elementId", "t.element_id").required(),
        key("elementInstanceKey", "t.element"),
        TENANT,
        business_id!("t.subscription"),
    ],
    ..Entity::DEFAULT
};
