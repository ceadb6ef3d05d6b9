//! Deploys the process of a run.

use std::time::{Duration, Instant};

use tidemill_grpc::proto::GatewayClient;
use tidemill_grpc::proto::gateway::{
    DeployResourceRequest, DeployResourceResponse, Resource, deployment::Metadata,
};
use tonic::{Code, Status};

use super::options::{Connector, LoadOptions, WorkerMode, Workload};
use super::rest::RestClient;
use super::{LoadError, order};

/// A process with one service task of type `bench`.
const ONE_TASK: &str = include_str!("one_task.bpmn");
/// Maximum time without a leader before the run.
const LEADER_WAIT: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// The process of the run.
#[derive(Debug)]
pub struct Process {
    /// Key of the process definition.
    pub definition_key: i64,
    /// Job types of the process that this run does not complete.
    pub foreign_job_types: Vec<String>,
}

/// Deploys the file of the options, or the built-in process.
///
/// # Errors
/// The file cannot be read, the gateway is unreachable or refuses, or the file does not contain the process.
pub async fn deploy(options: &LoadOptions, connector: &dyn Connector) -> Result<Process, LoadError> {
    let resource = |(name, text): (&str, &str)| Resource { name: name.to_owned(), content: text.into() };
    let (mut process_id, mut job_type) = (options.process_id.as_deref(), options.job_type.as_str());
    let resources = match (&options.bpmn, options.workload) {
        (Some(path), _) => vec![Resource {
            name: path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            content: std::fs::read(path).map_err(|error| LoadError::file(path, &error))?,
        }],
        (None, Workload::OneTask) => vec![resource(("one_task.bpmn", ONE_TASK))],
        (None, Workload::Order) => {
            (process_id, job_type) = (Some(order::PROCESS_ID), order::JOB_TYPE);
            order::RESOURCES.map(resource).into()
        }
    };
    let mut foreign_job_types = job_types(&String::from_utf8_lossy(&resources[0].content));
    foreign_job_types.retain(|it| options.worker_mode == WorkerMode::None || it != job_type);
    let request = DeployResourceRequest { resources, ..Default::default() };
    let (address, topic) = (options.rest.as_ref().unwrap_or(&options.address[0]), options.topic.as_deref());
    let failed =
        |message| LoadError::Gateway { doing: "cannot deploy", address: address.to_string(), message };
    let begin = Instant::now();
    let processes = loop {
        let result = if options.rest.is_some() {
            RestClient::of(address, topic, connector)?.deploy(&request.resources).await
        } else {
            let channel = connector.endpoint(address)?.connect_lazy();
            let mut client = GatewayClient::with_interceptor(channel, connector.in_topic(topic, address)?);
            client.deploy_resource(request.clone()).await.map(|response| processes_of(response.into_inner()))
        };
        match result {
            Ok(processes) => break processes,
            Err(status) if is_transient(&status) && begin.elapsed() < LEADER_WAIT => {
                tokio::time::sleep(LOOK_AGAIN).await;
            }
            Err(status) => return Err(failed(reason(&status))),
        }
    };
    let wanted = processes.into_iter().find(|(id, _)| process_id.is_none_or(|wanted| wanted == id));
    let (_, definition_key) =
        wanted.ok_or_else(|| failed("the file does not contain the requested process".into()))?;
    Ok(Process { definition_key, foreign_job_types })
}

/// The IDs and keys of the deployed processes.
fn processes_of(response: DeployResourceResponse) -> Vec<(String, i64)> {
    let processes = response.deployments.into_iter().filter_map(|deployment| match deployment.metadata {
        Some(Metadata::Process(process)) => Some((process.bpmn_process_id, process.process_definition_key)),
        _ => None,
    });
    processes.collect()
}

/// Whether a broker reports that a partition currently has no leader. Such a status has no source, because the
/// connection works.
fn is_transient(status: &Status) -> bool {
    status.code() == Code::Unavailable && std::error::Error::source(status).is_none()
}

fn reason(status: &Status) -> String {
    let is_cut = status.code() == Code::Unknown && std::error::Error::source(status).is_some();
    let likely = if is_cut { "; is this a gRPC address?" } else { "" };
    format!("{:?}: {}{likely}", status.code(), status.message())
}

/// The distinct job types in a BPMN file. They only help to explain a result, so a simple text search is sufficient.
fn job_types(bpmn: &str) -> Vec<String> {
    let mut types = Vec::new();
    for definition in bpmn.split("taskDefinition").skip(1) {
        let attributes = definition.split('>').next().unwrap_or_default();
        let Some((_, value)) = attributes.split_once(" type=") else { continue };
        let Some(quote) = value.chars().next() else { continue };
        let found = value[quote.len_utf8()..].split(quote).next().unwrap_or_default();
        if !types.iter().any(|known| known == found) {
            types.push(found.to_owned());
        }
    }
    types
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_types_are_found() {
        assert_eq!(job_types(ONE_TASK), ["bench"]);
        let text = "<zeebe:taskDefinition retries=\"3\" type='a b'/><x type=\"no\"/><taskDefinition type=\"c\"/>\
                    <taskDefinition type=\"c\"></taskDefinition><taskDefinition retries=\"1\"/><taskDefinition type=";
        assert_eq!(job_types(text), ["a b", "c"]);
        assert!(job_types("no XML").is_empty());
    }
}
