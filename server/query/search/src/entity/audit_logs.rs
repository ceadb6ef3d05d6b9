//! The audit log. These rows are stored in a file of their own.

use tidemill_identity::audit::{ActorType, BatchType, Category, EntityType, OperationType, Outcome};

use crate::schema::{Entity, Field, choice, constant, date, integer, key, text};

const KEY: Field = key("auditLogKey", "t.key").required();

pub const AUDIT_LOGS: Entity = Entity {
    name: "audit-logs",
    tag: "Audit Log",
    id: Some("auditLogKey"),
    from: "audit t",
    key: &KEY,
    fields: &[
        KEY,
        text("entityKey", "t.entity_key").required(),
        choice("entityType", "t.entity_type", EntityType::NAMES).required(),
        choice("operationType", "t.operation", OperationType::NAMES).required(),
        key("batchOperationKey", "iif(t.entity_type = 2, CAST(t.entity_key AS INTEGER), 0)"),
        choice("batchOperationType", "t.batch_type", BatchType::NAMES),
        date("timestamp", "t.time").required(),
        text("actorId", "t.actor"),
        choice("actorType", "t.actor_type", ActorType::NAMES).required(),
        text("agentElementId", "''"),
        text("tenantId", "t.tenant"),
        choice("result", "t.outcome", Outcome::NAMES).required(),
        choice("category", "t.category", Category::NAMES).required(),
        text("processDefinitionId", "t.process_id"),
        key("processDefinitionKey", "t.definition"),
        key("processInstanceKey", "t.instance"),
        constant("rootProcessInstanceKey", "null"),
        key("elementInstanceKey", "t.element"),
        key("jobKey", "t.job"),
        key("userTaskKey", "iif(t.entity_type = 14, CAST(t.entity_key AS INTEGER), 0)"),
        text("decisionRequirementsId", "''"),
        key("decisionRequirementsKey", "0"),
        text("decisionDefinitionId", "''"),
        key("decisionDefinitionKey", "0"),
        key("decisionEvaluationKey", "0"),
        key("deploymentKey", "iif(t.entity_type = 10 AND t.operation = 4, CAST(t.entity_key AS INTEGER), 0)"),
        key("formKey", "0"),
        key("resourceKey", "iif(t.entity_type = 10 AND t.operation = 5, CAST(t.entity_key AS INTEGER), 0)"),
        text("relatedEntityKey", "t.related"),
        choice("relatedEntityType", "t.related_type", EntityType::NAMES),
        // Brokers, topics and backups have no entity type, so the request describes the change.
        text(
            "entityDescription",
            "iif(t.entity_type = 10 AND t.category = 1, t.request, iif(t.related_type = 10, t.related, ''))",
        ),
        text("inboundChannelType", "''"),
        text("inboundChannelToolName", "''"),
        // Not part of Camunda's API.
        integer("brokerId", "((t.key >> 11) & 1023)"),
        text("request", "t.request").required().unsortable(),
        text("reason", "t.reason").required().unsortable(),
    ],
    ..Entity::DEFAULT
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_expressions_are_those_of_names() {
        let stored =
            [EntityType::Batch.number(), EntityType::Resource.number(), EntityType::UserTask.number()];
        assert_eq!(stored, [2, 10, 14]);
        let operations = [OperationType::Create.number(), OperationType::Delete.number()];
        assert_eq!((operations, Category::Admin.number()), ([4, 5], 1));
    }
}
