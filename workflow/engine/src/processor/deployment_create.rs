//! DEPLOYMENT CREATE: creates new versions of processes, decisions and forms. Another partition may have distributed
//! the command. It then contains the versions and keys, and may arrive twice.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::sync::Arc;

use tidemill_base::ids::PartitionId;
use tidemill_record::value::{
    DecisionRequirementsMetadata, DecisionRequirementsValue, DeploymentResource, DeploymentValue,
    FormMetadata, FormValue, ProcessMetadata, ProcessValue, ResourceValue, Value,
};
use tidemill_record::{
    DecisionIntent, DecisionRequirementsIntent, DeploymentIntent, FormIntent, List, ProcessIntent,
    RejectionType, ResourceIntent, ValueType, partition_of_key,
};

use super::decode;
use crate::behavior::start_events::VersionChange;
use crate::behavior::{distribute, start_events};
use crate::context::{Context, Outcome, Rejected, Rejection};
use crate::deployment::{DeploymentError, checksum, is_deployed, metadata, plan, read_all, webhooks};
use crate::state::State;

/// Whether a deployment with this key comes from another partition.
pub fn is_distributed(key: i64, partition_id: PartitionId) -> bool {
    let from = partition_of_key(key);
    from > 0 && from != i64::from(partition_id)
}

/// Whether a distributed deployment has already been created on this partition.
pub fn is_known(state: &State, value: &DeploymentValue<'_>) -> bool {
    let mut processes = value.processes_metadata.iter().filter(|it| !it.is_duplicate);
    let mut graphs = value.decision_requirements_metadata.iter().filter(|it| !it.is_duplicate);
    let mut forms = value.form_metadata.iter().filter(|it| !it.is_duplicate);
    let mut resources = value.resource_metadata.iter().filter(|it| !it.is_duplicate);
    processes.any(|it| state.process(it.process_definition_key).is_some())
        || graphs.any(|it| state.requirements(it.decision_requirements_key).is_some())
        || forms.any(|it| state.form(it.form_key).is_some())
        || resources.any(|it| state.resource(it.resource_key).is_some())
}

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: DeploymentValue<'_> = decode(context, body)?;
    if is_distributed(context.header.key, context.config.partition_id) {
        return create_distributed(context, &value, body);
    }
    let parse = || Arc::new(read_all(&value, context.free_memory_bytes));
    let parsed = context.definitions.deployment.clone().unwrap_or_else(parse);
    let (resources, mut error) = (parsed.resources(&value), parsed.error.clone());
    let (mut warnings, mut faults) = (Vec::new(), parsed.faults.clone());
    if context.config.checks_webhooks && error.is_none() {
        match webhooks::check(context, &resources, &mut faults) {
            Ok(found) => warnings = found,
            Err(found) => error = Some(found),
        }
    }
    if context.config.rejects_faults && error.is_none() && !faults.is_empty() {
        // An application may deploy its unchanged models at each start.
        let changed =
            resources.iter().filter(|it| !is_deployed(context.state, it)).map(|it| it.0.resource_name);
        let changed: HashSet<&str> = changed.collect();
        let problems = faults.into_iter().filter(|(name, _)| changed.contains(&**name)).map(|(_, text)| text);
        error =
            Some(problems.collect::<String>()).filter(|it| !it.is_empty()).map(|it| DeploymentError::of(&it));
    }
    let keys = *context.keys;
    let deployment_key = context.next_key();
    let planned = plan(context, resources);
    let lists = metadata(&planned, deployment_key);
    let decided = DeploymentValue {
        processes_metadata: lists.processes.as_list(),
        decisions_metadata: lists.decisions.as_list(),
        decision_requirements_metadata: lists.requirements.as_list(),
        form_metadata: lists.forms.as_list(),
        resource_metadata: lists.resources.as_list(),
        deployment_key,
        ..value
    };
    if let Some(error) = error {
        // The rejection contains the planned versions. Their keys are released.
        *context.keys = keys;
        let mut encoded = context.buffers.take();
        decided.put(&mut encoded);
        let rejection = (RejectionType::InvalidArgument, &*error.recorded);
        let outcome =
            context.reject_as(rejection, Rejection::new(rejection.0, &*error.answered).frame(), &encoded);
        context.buffers.give(encoded);
        return outcome;
    }
    warnings.extend_from_slice(&parsed.warnings);
    context.warnings = warnings.join("\n");
    let start = context.log.end();
    let changes = create_resources(context, &decided);
    // Each process stores a copy of its resource, so this can be many times the size that admission control has seen.
    let stored_bytes = context.log.end().saturating_sub(start);
    if !context.log.overflowed() && stored_bytes > context.free_memory_bytes {
        let error = format!(
            "Expected to deploy new resources, but the broker has no memory for their {stored_bytes} bytes on each \
             partition; delete unused versions, or raise --memory"
        );
        return Err(Rejected::RollBack(RejectionType::InvalidState, error));
    }
    let mut errors: Vec<String> =
        changes.iter().flat_map(|change| start_events::change_timers(context, *change)).collect();
    let created = DeploymentValue { resources: List::EMPTY, ..decided };
    let written = context.event(deployment_key, ValueType::Deployment, DeploymentIntent::Created, &created);
    errors.extend(changes.iter().flat_map(|change| start_events::change_subscriptions(context, *change)));
    if !errors.is_empty() {
        let error = format!(
            "Expected to deploy new resources, but start events cannot wait for what they say:\n{}",
            errors.join("\n")
        );
        return Err(Rejected::RollBack(RejectionType::InvalidArgument, error));
    }
    let create = (ValueType::Deployment, DeploymentIntent::Create.into());
    distribute::command(context, deployment_key, create, &decided, written);
    Ok(())
}

/// Writes events for the new resources. Returns the processes whose latest version has changed.
fn create_resources(context: &mut Context<'_, '_, '_>, value: &DeploymentValue<'_>) -> Vec<VersionChange> {
    let processes = value.processes_metadata.iter().filter(|it| !it.is_duplicate);
    let graphs = value.decision_requirements_metadata.iter().filter(|it| !it.is_duplicate);
    let forms = value.form_metadata.iter().filter(|it| !it.is_duplicate);
    let decisions = value.decisions_metadata.iter().filter(|it| !it.is_duplicate);
    let processes = grouped(processes, |it| (it.resource_name, it.checksum));
    let graphs = grouped(graphs, |it| (it.resource_name, it.checksum));
    let forms = grouped(forms, |it| (it.resource_name, it.checksum));
    let decisions = grouped(decisions, |it| it.decision_requirements_key);
    let stored = value.resource_metadata.iter().filter(|it| !it.is_duplicate);
    let stored = grouped(stored, |it| (it.resource_name, it.checksum));
    let mut changes = Vec::new();
    for resource in value.resources.iter() {
        let checksum = checksum(&resource);
        let origin = (resource.resource_name, &checksum[..]);
        for metadata in processes.get(&origin).into_iter().flatten() {
            changes.extend(create_process(context, metadata, &resource));
        }
        for metadata in graphs.get(&origin).into_iter().flatten() {
            create_requirements(context, metadata, &resource);
            for decision in decisions.get(&metadata.decision_requirements_key).into_iter().flatten() {
                context.event(decision.decision_key, ValueType::Decision, DecisionIntent::Created, decision);
            }
        }
        for metadata in forms.get(&origin).into_iter().flatten() {
            create_form(context, metadata, &resource);
        }
        for metadata in stored.get(&origin).into_iter().flatten() {
            let value = ResourceValue { resource: resource.resource, ..*metadata };
            context.event(value.resource_key, ValueType::Resource, ResourceIntent::Created, &value);
        }
    }
    changes
}

/// Groups items by a key. Each group keeps the order of its items.
fn grouped<K: Hash + Eq, T>(items: impl Iterator<Item = T>, key: impl Fn(&T) -> K) -> HashMap<K, Vec<T>> {
    let mut groups: HashMap<K, Vec<T>> = HashMap::new();
    items.for_each(|item| groups.entry(key(&item)).or_default().push(item));
    groups
}

/// Writes DECISION_REQUIREMENTS CREATED.
fn create_requirements(
    context: &mut Context<'_, '_, '_>,
    metadata: &DecisionRequirementsMetadata<'_>,
    resource: &DeploymentResource<'_>,
) {
    let value = DecisionRequirementsValue {
        decision_requirements_id: metadata.decision_requirements_id,
        decision_requirements_name: metadata.decision_requirements_name,
        decision_requirements_version: metadata.decision_requirements_version,
        decision_requirements_key: metadata.decision_requirements_key,
        namespace: metadata.namespace,
        resource_name: metadata.resource_name,
        checksum: metadata.checksum,
        resource: resource.resource,
        ..DecisionRequirementsValue::default()
    };
    let intent = DecisionRequirementsIntent::Created;
    context.event(value.decision_requirements_key, ValueType::DecisionRequirements, intent, &value);
}

fn create_process(
    context: &mut Context<'_, '_, '_>,
    metadata: &ProcessMetadata<'_>,
    resource: &DeploymentResource<'_>,
) -> Option<VersionChange> {
    let value = ProcessValue {
        bpmn_process_id: metadata.bpmn_process_id,
        version: metadata.version,
        version_tag: metadata.version_tag,
        process_definition_key: metadata.process_definition_key,
        resource_name: metadata.resource_name,
        checksum: metadata.checksum,
        resource: resource.resource,
        deployment_key: metadata.deployment_key,
        ..ProcessValue::default()
    };
    store_process(context, &value)
}

/// Writes PROCESS CREATED. The new version may not be the latest one, because deployments of other partitions may
/// arrive late.
pub fn store_process(context: &mut Context<'_, '_, '_>, value: &ProcessValue<'_>) -> Option<VersionChange> {
    let latest = |context: &Context<'_, '_, '_>| {
        let latest = context.state.latest_process(value.bpmn_process_id);
        latest.map_or(-1, |latest| latest.process_definition_key)
    };
    let from = latest(context);
    context.event(value.process_definition_key, ValueType::Process, ProcessIntent::Created, value);
    let to = latest(context);
    (from != to).then_some(VersionChange { from, to })
}

/// Writes FORM CREATED.
fn create_form(
    context: &mut Context<'_, '_, '_>,
    metadata: &FormMetadata<'_>,
    resource: &DeploymentResource<'_>,
) {
    let value = FormValue {
        form_id: metadata.form_id,
        version: metadata.version,
        version_tag: metadata.version_tag,
        form_key: metadata.form_key,
        resource_name: metadata.resource_name,
        checksum: metadata.checksum,
        resource: resource.resource,
        deployment_key: metadata.deployment_key,
        ..FormValue::default()
    };
    context.event(metadata.form_key, ValueType::Form, FormIntent::Created, &value);
}

/// Processes a deployment that another partition has distributed.
fn create_distributed(
    context: &mut Context<'_, '_, '_>,
    value: &DeploymentValue<'_>,
    body: &[u8],
) -> Outcome {
    let key = context.header.key;
    if is_known(context.state, value) {
        distribute::acknowledge(context, key);
        let reason = format!("Expected to create deployment with key '{key}', but it exists already");
        return context.reject(RejectionType::AlreadyExists, &reason, body);
    }
    let names: HashSet<&str> = value.resources.iter().map(|resource| resource.resource_name).collect();
    let has_resource = |name: &str| names.contains(name);
    let has_processes = value.processes_metadata.iter().all(|of| has_resource(of.resource_name));
    let has_graphs = value.decision_requirements_metadata.iter().all(|of| has_resource(of.resource_name));
    let has_forms = value.form_metadata.iter().all(|of| has_resource(of.resource_name));
    let has_others = value.resource_metadata.iter().all(|of| has_resource(of.resource_name));
    if !(has_processes && has_graphs && has_forms && has_others) {
        let reason = "Expected the resources of a distributed deployment, but not all are there";
        return context.reject(RejectionType::InvalidArgument, reason, body);
    }
    let changes = create_resources(context, value);
    let created = DeploymentValue { resources: List::EMPTY, ..*value };
    context.event(key, ValueType::Deployment, DeploymentIntent::Created, &created);
    // The distributing partition has already checked the subscriptions.
    for change in changes {
        start_events::change_subscriptions(context, change);
    }
    distribute::acknowledge(context, key);
    Ok(())
}
