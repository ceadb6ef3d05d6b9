//! Determines versions and keys of deployed resources.

use std::collections::BTreeSet;

use tidemill_model::Process;
use tidemill_model::graph::Binding;
use tidemill_record::ListBuffer;
use tidemill_record::value::{DeploymentResource, ProcessMetadata};

use super::planned_form::{self, PlannedForm};
use super::read::Content;
use super::resource::PlannedResource;
use super::{PlannedDecisions, ReadResource, decisions};
use crate::context::Context;
use crate::state::State;

/// A process of the deployment, with its key and version.
pub struct PlannedProcess<'r> {
    /// The file.
    pub resource: DeploymentResource<'r>,
    /// MD5 of the file.
    pub checksum: [u8; 16],
    /// The process.
    pub process: &'r Process,
    /// The key.
    pub key: i64,
    /// The version.
    pub version: i32,
    /// The deployment that created this version, for a duplicate.
    pub duplicate_of: Option<i64>,
}

/// A resource of the deployment, with its key and version.
pub enum Planned<'r> {
    /// A process.
    Process(PlannedProcess<'r>),
    /// All decisions of a resource.
    Decisions(PlannedDecisions<'r>),
    /// A form.
    Form(PlannedForm<'r>),
    /// An RPA script or a generic resource.
    Resource(PlannedResource<'r>),
}

impl Planned<'_> {
    fn is_duplicate(&self) -> bool {
        match self {
            Self::Process(planned) => planned.duplicate_of.is_some(),
            Self::Decisions(planned) => planned.is_duplicate,
            Self::Form(planned) => planned.is_duplicate(),
            Self::Resource(planned) => planned.duplicate_of.is_some(),
        }
    }

    /// The deployments that created the versions of duplicates.
    fn previous_deployments(&self) -> Vec<i64> {
        match self {
            Self::Process(planned) => planned.duplicate_of.into_iter().collect(),
            Self::Decisions(planned) => planned.previous_deployments().collect(),
            Self::Form(planned) => planned.duplicate_of.into_iter().collect(),
            Self::Resource(planned) => planned.duplicate_of.into_iter().collect(),
        }
    }

    /// Whether this is a process that refers to resources of its own deployment.
    fn is_bound_by_deployment(&self) -> bool {
        let Self::Process(planned) = self else { return false };
        planned.process.elements.iter().any(|element| {
            let called = element.called_element.as_ref().map(|called| &called.binding);
            let decision = element.called_decision.as_ref().map(|called| &called.binding);
            let form = element.user_task.as_ref().map(|task| &task.form_binding);
            let links = element.linked_resources.iter().map(|link| &link.binding);
            [called, decision, form]
                .into_iter()
                .flatten()
                .chain(links)
                .any(|binding| *binding == Binding::Deployment)
        })
    }

    /// Replaces a duplicate by a new version.
    fn make_new_version(&mut self, context: &mut Context<'_, '_, '_>) {
        match self {
            Self::Process(planned) => {
                (planned.key, planned.version, planned.duplicate_of) =
                    (context.next_key(), planned.version + 1, None);
            }
            Self::Decisions(planned) => planned.make_new_version(context),
            Self::Form(planned) => planned.make_new_version(context),
            Self::Resource(planned) => planned.make_new_version(context),
        }
    }
}

/// Whether a BPMN resource is that of the latest versions of its processes.
pub fn is_deployed(state: &State, (_, checksum, content): &ReadResource<'_>) -> bool {
    let Content::Processes(processes) = content else { return false };
    processes.iter().all(|it| {
        let latest =
            state.latest_process(&it.process.id).and_then(|it| state.process(it.process_definition_key));
        latest.is_some_and(|row| row.checksum == checksum)
    })
}

/// Determines keys and versions. A resource with the same name and content as the latest version is a duplicate and
/// keeps its key and version. If any resource is new, all of them get a new version. The same applies if a process
/// refers to resources of its deployment, but the duplicates were deployed separately.
pub fn plan<'r>(context: &mut Context<'_, '_, '_>, read: Vec<ReadResource<'r>>) -> Vec<Planned<'r>> {
    let mut planned: Vec<Planned<'r>> = Vec::new();
    for (resource, checksum, content) in read {
        match content {
            Content::Processes(processes) => {
                for process in processes.iter().map(|compiled| &*compiled.process) {
                    planned.push(Planned::Process(plan_process(context, resource, checksum, process)));
                }
            }
            Content::Decisions(graph) => {
                planned.push(Planned::Decisions(decisions::plan(context, resource, checksum, graph.clone())));
            }
            Content::Resource(stored) => {
                planned.push(Planned::Resource(PlannedResource::new(
                    context,
                    resource,
                    checksum,
                    stored.clone(),
                )));
            }
            Content::Form(form) => {
                planned.push(Planned::Form(planned_form::plan(context, resource, checksum, form.clone())));
            }
        }
    }
    if !planned.iter().all(Planned::is_duplicate) || needs_common_deployment(&planned) {
        // Resources that changed already have their keys.
        for planned in planned.iter_mut().filter(|planned| planned.is_duplicate()) {
            planned.make_new_version(context);
        }
    }
    planned
}

/// Whether a process refers to resources of its deployment, but the duplicates belong to several deployments.
fn needs_common_deployment(planned: &[Planned<'_>]) -> bool {
    let deployments: BTreeSet<i64> = planned.iter().flat_map(Planned::previous_deployments).collect();
    deployments.len() > 1 && planned.iter().any(Planned::is_bound_by_deployment)
}

fn plan_process<'r>(
    context: &mut Context<'_, '_, '_>,
    resource: DeploymentResource<'r>,
    checksum: [u8; 16],
    process: &'r Process,
) -> PlannedProcess<'r> {
    let latest = context.state.latest_process(&process.id);
    let latest = latest.map(|latest| (latest.version, latest.process_definition_key));
    if let Some((version, key)) = latest {
        // After the deletion of the latest version there are no duplicates.
        let row = context.state.process(key).filter(|row| row.version == version);
        let same = row.filter(|row| row.checksum == checksum && row.resource_name == resource.resource_name);
        if let Some(row) = same {
            let duplicate_of = Some(row.deployment_key);
            return PlannedProcess { resource, checksum, process, key, version, duplicate_of };
        }
    }
    let version = latest.map_or(1, |(version, _)| version + 1);
    PlannedProcess { resource, checksum, process, key: context.next_key(), version, duplicate_of: None }
}

/// The metadata in a DEPLOYMENT record.
#[derive(Default)]
pub struct Metadata {
    /// Of processes.
    pub processes: ListBuffer,
    /// Of decisions.
    pub decisions: ListBuffer,
    /// Of decision requirements.
    pub requirements: ListBuffer,
    /// Of forms.
    pub forms: ListBuffer,
    /// Of RPA scripts and generic resources.
    pub resources: ListBuffer,
}

/// Creates the metadata for the DEPLOYMENT record.
pub fn metadata(planned: &[Planned<'_>], deployment_key: i64) -> Metadata {
    let mut metadata = Metadata::default();
    for planned in planned {
        match planned {
            Planned::Process(planned) => metadata.processes.push(&ProcessMetadata {
                bpmn_process_id: &planned.process.id,
                version: planned.version,
                version_tag: planned.process.version_tag.as_deref().unwrap_or_default(),
                process_definition_key: planned.key,
                resource_name: planned.resource.resource_name,
                checksum: &planned.checksum,
                is_duplicate: planned.duplicate_of.is_some(),
                deployment_key: planned.duplicate_of.unwrap_or(deployment_key),
                ..ProcessMetadata::default()
            }),
            Planned::Decisions(planned) => planned.put_metadata(deployment_key, &mut metadata),
            Planned::Form(planned) => planned.put_metadata(deployment_key, &mut metadata.forms),
            Planned::Resource(planned) => metadata.resources.push(&planned.metadata(deployment_key)),
        }
    }
    metadata
}
