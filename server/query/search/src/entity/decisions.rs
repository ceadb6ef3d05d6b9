//! Decision definitions, requirements and instances.

use tidemill_identity::Permission;

use super::{PROCESS_ID, ROOT, TENANT, business_id};
use crate::schema::{Entity, Field, choice, concat, date, flag, integer, json, key, text};

pub(super) const ALL: &[&Entity] = &[&DECISION_DEFINITIONS, &DECISION_REQUIREMENTS, &DECISION_INSTANCES];

const DECISION_KEY: Field = key("decisionDefinitionKey", "t.key").required();
const REQUIREMENTS_KEY: Field = key("decisionRequirementsKey", "t.key").required();

/// Deployed decisions.
pub const DECISION_DEFINITIONS: Entity = Entity {
    name: "decision-definitions",
    tag: "Decision definition",
    id: Some("decisionDefinitionKey"),
    permission: Permission::DecisionRead,
    from: "d.decision t LEFT JOIN d.requirements r ON r.key = t.requirements",
    key: &DECISION_KEY,
    is_deployed: true,
    fields: &[
        DECISION_KEY,
        text("decisionDefinitionId", "t.decision_id").required(),
        text("name", "t.name").required(),
        integer("version", "t.version"),
        key("decisionRequirementsKey", "t.requirements").required(),
        text("decisionRequirementsId", "ifnull(r.requirements_id, '')").required(),
        text("decisionRequirementsName", "ifnull(r.name, '')").required(),
        integer("decisionRequirementsVersion", "ifnull(r.version, 0)"),
        TENANT,
        flag(
            "isLatestVersion",
            "(t.state = 0 AND t.version = (SELECT max(o.version) FROM d.decision o
              WHERE o.decision_id = t.decision_id AND o.state = 0))",
        )
        .hidden(),
    ],
    ..Entity::DEFAULT
};

/// Deployed decision requirements graphs.
pub const DECISION_REQUIREMENTS: Entity = Entity {
    name: "decision-requirements",
    tag: "Decision requirements",
    id: Some("decisionRequirementsKey"),
    permission: Permission::DecisionRead,
    from: "d.requirements t",
    key: &REQUIREMENTS_KEY,
    is_deployed: true,
    fields: &[
        REQUIREMENTS_KEY,
        text("decisionRequirementsId", "t.requirements_id").required(),
        text("decisionRequirementsName", "t.name").required(),
        integer("version", "t.version"),
        text("resourceName", "t.resource_name").required(),
        TENANT,
    ],
    ..Entity::DEFAULT
};

/// Evaluated decisions.
pub const DECISION_INSTANCES: Entity = Entity { detailed: Some(&EXPLAINED), ..EVALUATED };

const EXPLAINED: Entity = Entity {
    fields: &concat::<{ EVALUATED.fields.len() + 2 }>(
        EVALUATED.fields,
        &[json("evaluatedInputs", "t.inputs", "[]"), json("matchedRules", "t.rules", "[]")],
    ),
    ..EVALUATED
};

const EVALUATED: Entity = Entity {
    name: "decision-instances",
    tag: "Decision instance",
    id: Some("decisionEvaluationInstanceKey"),
    permission: Permission::DecisionRead,
    from: "decision_instance t LEFT JOIN d.process p ON p.key = t.definition",
    fields: &[
        text("decisionEvaluationInstanceKey", "(t.evaluation || '-' || t.number)").required(),
        key("decisionEvaluationKey", "t.evaluation").required(),
        text("decisionDefinitionId", "t.decision_id").required(),
        key("decisionDefinitionKey", "t.decision").required(),
        text("decisionDefinitionName", "t.name").required(),
        text("decisionDefinitionType", "t.decision_type").required(),
        integer("decisionDefinitionVersion", "t.version"),
        key("rootDecisionDefinitionKey", "t.root_decision"),
        date("evaluationDate", "t.evaluated"),
        text("evaluationFailure", "t.failure"),
        text("result", "t.result").required().unfilterable().unsortable(),
        choice("state", "t.state", &[(0, "EVALUATED"), (1, "FAILED"), (-1, "UNSPECIFIED"), (-2, "UNKNOWN")]),
        // A decision can be evaluated outside a process, but Camunda's Java client cannot parse null in these fields.
        key("elementInstanceKey", "t.element").with_placeholder(),
        key("processDefinitionKey", "t.definition").with_placeholder(),
        key("processInstanceKey", "t.instance").with_placeholder(),
        ROOT,
        PROCESS_ID.hidden(),
        key(
            "decisionRequirementsKey",
            "ifnull((SELECT requirements FROM d.decision o WHERE o.key = t.decision), 0)",
        )
        .hidden(),
        TENANT,
        business_id!("t.evaluation"),
    ],
    ..Entity::DEFAULT
};
