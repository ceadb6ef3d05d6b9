//! Converts events to response messages.

use tidemill_cluster::topology::{Broker, Health, Replica, Role, Topology};
use tidemill_dispatch::variables::document_text;
use tidemill_dispatch::{ApiError, Event};
use tidemill_record::value::{
    self, DecisionEvaluationValue, DeploymentValue, EvaluatedDecisionValue, MatchedRuleValue,
    ProcessInstanceCreationValue, ProcessInstanceResultValue,
};
use tidemill_record::{COMPATIBLE_VERSION, DecisionEvaluationIntent, packed_to_json};

use crate::proto::gateway::deployment::Metadata;
use crate::proto::gateway::partition::{PartitionBrokerHealth, PartitionBrokerRole};
use crate::proto::gateway::*;

/// A response without fields.
pub(crate) fn empty(_: &Event) -> Result<(), ApiError> {
    Ok(())
}

pub(crate) fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

pub(crate) fn variables_set(event: &Event) -> Result<SetVariablesResponse, ApiError> {
    Ok(SetVariablesResponse { key: event.key })
}

pub(crate) fn signal(event: &Event) -> Result<BroadcastSignalResponse, ApiError> {
    Ok(BroadcastSignalResponse { key: event.key, tenant_id: event.tenant_id().to_owned() })
}

pub(crate) fn conditionals(event: &Event) -> Result<EvaluateConditionalResponse, ApiError> {
    let value: value::ConditionalEvaluationValue<'_> = event.value()?;
    let instances = value.started_process_instances.iter().map(|started| ProcessInstanceReference {
        process_definition_key: started.process_definition_key,
        process_instance_key: started.process_instance_key,
    });
    Ok(EvaluateConditionalResponse {
        process_instances: instances.collect(),
        conditional_evaluation_key: event.key,
        tenant_id: event.tenant_id().to_owned(),
    })
}

pub(crate) fn created(event: &Event) -> Result<CreateProcessInstanceResponse, ApiError> {
    let value: ProcessInstanceCreationValue<'_> = event.value()?;
    Ok(CreateProcessInstanceResponse {
        process_definition_key: value.process_definition_key,
        bpmn_process_id: value.bpmn_process_id.to_owned(),
        version: value.version,
        process_instance_key: value.process_instance_key,
        tenant_id: event.tenant_id().to_owned(),
        tags: value.tags.iter().map(str::to_owned).collect(),
        business_id: non_empty(value.business_id),
    })
}

pub(crate) fn result(event: &Event) -> Result<CreateProcessInstanceWithResultResponse, ApiError> {
    let value: ProcessInstanceResultValue<'_> = event.value()?;
    Ok(CreateProcessInstanceWithResultResponse {
        process_definition_key: value.process_definition_key,
        bpmn_process_id: value.bpmn_process_id.to_owned(),
        version: value.version,
        process_instance_key: value.process_instance_key,
        variables: document_text(value.variables.0),
        tenant_id: event.tenant_id().to_owned(),
        tags: value.tags.iter().map(str::to_owned).collect(),
        business_id: non_empty(value.business_id),
    })
}

pub(crate) fn processes(event: &Event) -> Result<DeployProcessResponse, ApiError> {
    let value: DeploymentValue<'_> = event.value()?;
    let processes = value.processes_metadata.iter().map(|process| process_metadata(&process, event));
    Ok(DeployProcessResponse { key: event.key, processes: processes.collect() })
}

pub(crate) fn deployment(event: &Event) -> Result<DeployResourceResponse, ApiError> {
    let value: DeploymentValue<'_> = event.value()?;
    let processes = value.processes_metadata.iter();
    let processes = processes.map(|process| Metadata::Process(process_metadata(&process, event)));
    let decisions = value.decisions_metadata.iter();
    let decisions = decisions.map(|decision| Metadata::Decision(decision_metadata(&decision, event)));
    let requirements = value.decision_requirements_metadata.iter();
    let requirements =
        requirements.map(|graph| Metadata::DecisionRequirements(requirements_metadata(&graph, event)));
    let forms = value.form_metadata.iter().map(|form| Metadata::Form(form_metadata(&form, event)));
    let all = processes.chain(decisions).chain(requirements).chain(forms);
    let resources = value.resource_metadata.iter().map(|resource| ResourceMetadata {
        resource_id: resource.resource_id.to_owned(),
        version: resource.version,
        resource_key: resource.resource_key,
        resource_name: resource.resource_name.to_owned(),
    });
    Ok(DeployResourceResponse {
        warnings: event.warnings(),
        resources: resources.collect(),
        key: event.key,
        deployments: all.map(|metadata| Deployment { metadata: Some(metadata) }).collect(),
        tenant_id: event.tenant_id().to_owned(),
    })
}

fn process_metadata(process: &value::ProcessMetadata<'_>, event: &Event) -> ProcessMetadata {
    ProcessMetadata {
        bpmn_process_id: process.bpmn_process_id.to_owned(),
        version: process.version,
        process_definition_key: process.process_definition_key,
        resource_name: process.resource_name.to_owned(),
        tenant_id: event.tenant_id().to_owned(),
    }
}

fn decision_metadata(decision: &value::DecisionValue<'_>, event: &Event) -> DecisionMetadata {
    DecisionMetadata {
        dmn_decision_id: decision.decision_id.to_owned(),
        dmn_decision_name: decision.decision_name.to_owned(),
        version: decision.version,
        decision_key: decision.decision_key,
        dmn_decision_requirements_id: decision.decision_requirements_id.to_owned(),
        decision_requirements_key: decision.decision_requirements_key,
        tenant_id: event.tenant_id().to_owned(),
    }
}

fn requirements_metadata(
    graph: &value::DecisionRequirementsMetadata<'_>,
    event: &Event,
) -> DecisionRequirementsMetadata {
    DecisionRequirementsMetadata {
        dmn_decision_requirements_id: graph.decision_requirements_id.to_owned(),
        dmn_decision_requirements_name: graph.decision_requirements_name.to_owned(),
        version: graph.decision_requirements_version,
        decision_requirements_key: graph.decision_requirements_key,
        resource_name: graph.resource_name.to_owned(),
        tenant_id: event.tenant_id().to_owned(),
    }
}

fn form_metadata(form: &value::FormMetadata<'_>, event: &Event) -> FormMetadata {
    FormMetadata {
        form_id: form.form_id.to_owned(),
        version: form.version,
        form_key: form.form_key,
        resource_name: form.resource_name.to_owned(),
        tenant_id: event.tenant_id().to_owned(),
    }
}

pub(crate) fn evaluation(event: &Event) -> Result<EvaluateDecisionResponse, ApiError> {
    let value: DecisionEvaluationValue<'_> = event.value()?;
    let is_failed = event.has_intent(DecisionEvaluationIntent::Failed);
    Ok(EvaluateDecisionResponse {
        decision_key: value.decision_key,
        decision_id: value.decision_id.to_owned(),
        decision_name: value.decision_name.to_owned(),
        decision_version: value.decision_version,
        decision_requirements_id: value.decision_requirements_id.to_owned(),
        decision_requirements_key: value.decision_requirements_key,
        decision_output: if is_failed { String::new() } else { packed_to_json(value.decision_output.0) },
        evaluated_decisions: value
            .evaluated_decisions
            .iter()
            .map(|it| evaluated_decision(it, event))
            .collect(),
        failed_decision_id: value.failed_decision_id.to_owned(),
        failure_message: value.evaluation_failure_message.to_owned(),
        tenant_id: event.tenant_id().to_owned(),
        decision_instance_key: event.key,
        ..Default::default()
    })
}

fn evaluated_decision(value: EvaluatedDecisionValue<'_>, event: &Event) -> EvaluatedDecision {
    let inputs = value.evaluated_inputs.iter().map(|input| EvaluatedDecisionInput {
        input_id: input.input_id.to_owned(),
        input_name: input.input_name.to_owned(),
        input_value: packed_to_json(input.input_value.0),
    });
    EvaluatedDecision {
        decision_key: value.decision_key,
        decision_id: value.decision_id.to_owned(),
        decision_name: value.decision_name.to_owned(),
        decision_version: value.decision_version,
        decision_type: value.decision_type.to_owned(),
        decision_output: packed_to_json(value.decision_output.0),
        matched_rules: value.matched_rules.iter().map(matched_rule).collect(),
        evaluated_inputs: inputs.collect(),
        tenant_id: event.tenant_id().to_owned(),
        ..Default::default()
    }
}

fn matched_rule(value: MatchedRuleValue<'_>) -> MatchedDecisionRule {
    let outputs = value.evaluated_outputs.iter().map(|output| EvaluatedDecisionOutput {
        output_id: output.output_id.to_owned(),
        output_name: output.output_name.to_owned(),
        output_value: packed_to_json(output.output_value.0),
    });
    MatchedDecisionRule {
        rule_id: value.rule_id.to_owned(),
        rule_index: value.rule_index,
        evaluated_outputs: outputs.collect(),
    }
}

/// Versions are those of the compatible Zeebe release, because clients branch on them.
pub(crate) fn topology(topology: Topology) -> TopologyResponse {
    TopologyResponse {
        brokers: topology.brokers.iter().map(broker_info).collect(),
        cluster_size: topology.cluster_size as i32,
        partitions_count: topology.partition_count as i32,
        replication_factor: topology.replication_factor as i32,
        gateway_version: COMPATIBLE_VERSION.to_owned(),
        cluster_id: topology.cluster_id,
    }
}

fn broker_info(broker: &Broker) -> BrokerInfo {
    BrokerInfo {
        node_id: broker.node_id.get() as i32,
        host: broker.host.clone(),
        port: i32::from(broker.port),
        partitions: broker.partitions.iter().map(partition).collect(),
        version: COMPATIBLE_VERSION.to_owned(),
    }
}

fn partition(replica: &Replica) -> Partition {
    let role = match replica.role {
        Role::Leader => PartitionBrokerRole::Leader,
        Role::Follower => PartitionBrokerRole::Follower,
        Role::Inactive => PartitionBrokerRole::Inactive,
    };
    let health = match replica.health {
        Health::Healthy => PartitionBrokerHealth::Healthy,
        Health::Unhealthy => PartitionBrokerHealth::Unhealthy,
        Health::Dead => PartitionBrokerHealth::Dead,
    };
    Partition { partition_id: replica.partition_id as i32, role: role.into(), health: health.into() }
}
