//! `tidemill deploy`: deploys BPMN, DMN and form files, or the directories that contain them.

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};
use tidemill_core::address::BrokerAddress;
use tidemill_core::limits::MESSAGE_BYTES_MAX;
use tidemill_grpc::proto::gateway::deployment::Metadata;
use tidemill_grpc::proto::gateway::{DeployResourceRequest, DeployResourceResponse, Resource};

use super::connection::{Connection, block_on, grpc_client};
use super::login::Login;
use super::{CliError, files, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Files to deploy, or directories that contain them
    ///
    /// A directory is searched recursively for .bpmn, .dmn, .form and .rpa files. Hidden files, hidden directories,
    /// `node_modules`, `target` and Gradle's `build` are skipped. Any other file is deployed, as a generic resource, only if
    /// it is named.
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// The types of resources: name of the list in the JSON output, type in the table, and the fields of the table.
const TYPES: [(&str, &str, [&str; 4]); 5] = [
    ("processes", "process", ["bpmnProcessId", "version", "processDefinitionKey", "resourceName"]),
    ("decisions", "decision", ["dmnDecisionId", "version", "decisionKey", "resourceName"]),
    (
        "decisionRequirements",
        "decision requirements",
        ["dmnDecisionRequirementsId", "version", "decisionRequirementsKey", "resourceName"],
    ),
    ("forms", "form", ["formId", "version", "formKey", "resourceName"]),
    ("resources", "resource", ["resourceId", "version", "resourceKey", "resourceName"]),
];

/// The result of a deployment. It is displayed as a table with one row per resource.
#[derive(Debug)]
pub struct Deployed(Value);

impl fmt::Display for Deployed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&output::format_table(&["TYPE", "ID", "VERSION", "KEY", "FILE"], &rows(&self.0)))
    }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let files = expand(&arguments.paths)?;
    let address = block_on(connection.grpc_address())?;
    let deployed = deploy_files(&address, connection.topic.as_deref(), &connection.login, &files)?;
    let text = deployed.to_string();
    output::text_or_json(&text, with_rest_names(deployed.0));
    Ok(())
}

/// Renames the fields of a deployment to those of the REST API.
fn with_rest_names(mut deployed: Value) -> Value {
    let names = [
        ("bpmnProcessId", "processDefinitionId"),
        ("dmnDecisionId", "decisionDefinitionId"),
        ("dmnDecisionName", "name"),
        ("decisionKey", "decisionDefinitionKey"),
        ("dmnDecisionRequirementsId", "decisionRequirementsId"),
        ("dmnDecisionRequirementsName", "name"),
    ];
    for (list, ..) in TYPES {
        deployed[list] = deployed[list]
            .as_array()
            .into_iter()
            .flatten()
            .map(|item| json::renamed(item.clone(), &names))
            .collect();
    }
    json::renamed(deployed, &[("key", "deploymentKey")])
}

/// Replaces each directory with its BPMN, DMN, form and RPA files.
pub fn expand(paths: &[PathBuf]) -> Result<Vec<PathBuf>, CliError> {
    files::expand(paths, &files::is_resource, ".bpmn, .dmn, .form or .rpa files")
}

/// Deploys files to the broker at a gRPC address, as one atomic deployment. Blocks until the broker responds, and
/// prints its warnings.
///
/// Pass `None` and `&Login::default()` for the default topic of a broker without authentication.
///
/// # Errors
/// A file cannot be read, the broker cannot be reached, or it rejects the deployment.
pub fn deploy_files(
    address: &BrokerAddress,
    topic: Option<&str>,
    login: &Login,
    files: &[PathBuf],
) -> Result<Deployed, CliError> {
    let request = DeployResourceRequest { resources: read_resources(files)?, ..Default::default() };
    let response = block_on(async {
        let mut client = grpc_client(address, topic, login).await?;
        client.deploy_resource(request).await.map_err(CliError::not_done("cannot deploy"))
    })?;
    for warning in &response.get_ref().warnings {
        output::note(&format!("warning: {}", output::escaped(warning)));
    }
    Ok(Deployed(json_of(&response.into_inner())))
}

/// A resource is named after its file, without the directory. The broker creates a new version when the name changes, and
/// that should not depend on how the file was specified.
pub fn read_resources(files: &[PathBuf]) -> Result<Vec<Resource>, CliError> {
    let (mut resources, mut bytes_left) = (Vec::new(), MESSAGE_BYTES_MAX);
    for path in files {
        let content = files::read_start(path, bytes_left as u64 + 1)?;
        bytes_left = bytes_left.checked_sub(content.len()).ok_or_else(|| {
            CliError::Other(format!(
                "cannot deploy: {} makes the deployment larger than the limit of {MESSAGE_BYTES_MAX} bytes",
                path.display()
            ))
        })?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        resources.push(Resource { name, content });
    }
    Ok(resources)
}

/// The deployed resources as JSON, with a list for each of [`TYPES`].
fn json_of(answer: &DeployResourceResponse) -> Value {
    let all = || answer.deployments.iter().filter_map(|deployment| deployment.metadata.as_ref());
    // A decision does not name its file, but its decision requirements do.
    let file_of = |requirements_key: i64| {
        all().find_map(|metadata| match metadata {
            Metadata::DecisionRequirements(it) if it.decision_requirements_key == requirements_key => {
                Some(it.resource_name.as_str())
            }
            _ => None,
        })
    };
    let (mut processes, mut decisions) = (Vec::new(), Vec::new());
    let (mut requirements, mut forms) = (Vec::new(), Vec::new());
    for metadata in all() {
        match metadata {
            Metadata::Process(it) => processes.push(json!({
                "bpmnProcessId": it.bpmn_process_id, "version": it.version,
                "processDefinitionKey": it.process_definition_key, "resourceName": it.resource_name,
            })),
            Metadata::Decision(it) => decisions.push(json!({
                "dmnDecisionId": it.dmn_decision_id, "dmnDecisionName": it.dmn_decision_name,
                "version": it.version, "decisionKey": it.decision_key,
                "dmnDecisionRequirementsId": it.dmn_decision_requirements_id,
                "decisionRequirementsKey": it.decision_requirements_key,
                "resourceName": file_of(it.decision_requirements_key),
            })),
            Metadata::DecisionRequirements(it) => requirements.push(json!({
                "dmnDecisionRequirementsId": it.dmn_decision_requirements_id,
                "dmnDecisionRequirementsName": it.dmn_decision_requirements_name, "version": it.version,
                "decisionRequirementsKey": it.decision_requirements_key, "resourceName": it.resource_name,
            })),
            Metadata::Form(it) => forms.push(json!({
                "formId": it.form_id, "version": it.version, "formKey": it.form_key,
                "resourceName": it.resource_name,
            })),
        }
    }
    let resources = answer.resources.iter().map(|it| {
        json!({
            "resourceId": it.resource_id, "version": it.version, "resourceKey": it.resource_key,
            "resourceName": it.resource_name,
        })
    });
    json!({
        "key": answer.key, "processes": processes, "decisions": decisions, "decisionRequirements": requirements,
        "forms": forms, "resources": resources.collect::<Value>(),
    })
}

fn rows(deployed: &Value) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for (list, name, columns) in TYPES {
        for item in deployed[list].as_array().into_iter().flatten() {
            let cells = columns.iter().map(|column| output::cell(&item[*column]));
            rows.push(std::iter::once(name.to_owned()).chain(cells).collect());
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use tidemill_grpc::proto::gateway::{
        DecisionMetadata, DecisionRequirementsMetadata, Deployment, ProcessMetadata,
    };

    use super::*;

    #[test]
    fn all_that_was_deployed_is_shown() {
        let process = ProcessMetadata {
            bpmn_process_id: "order".into(),
            version: 3,
            process_definition_key: 11,
            resource_name: "order.bpmn".into(),
            ..Default::default()
        };
        let decision = DecisionMetadata {
            dmn_decision_id: "rate".into(),
            version: 1,
            decision_key: 12,
            decision_requirements_key: 13,
            ..Default::default()
        };
        let requirements = DecisionRequirementsMetadata {
            dmn_decision_requirements_id: "rates".into(),
            version: 2,
            decision_requirements_key: 13,
            resource_name: "rate.dmn".into(),
            ..Default::default()
        };
        let all = [
            Metadata::Decision(decision),
            Metadata::DecisionRequirements(requirements),
            Metadata::Process(process),
        ];
        let deployments = all.map(|metadata| Deployment { metadata: Some(metadata) }).to_vec();
        let deployed = json_of(&DeployResourceResponse { key: 10, deployments, ..Default::default() });
        let expected = [
            ["process", "order", "3", "11", "order.bpmn"],
            ["decision", "rate", "1", "12", "rate.dmn"],
            ["decision requirements", "rates", "2", "13", "rate.dmn"],
        ];
        assert_eq!(rows(&deployed), expected);
        assert_eq!(deployed["processes"][0]["processDefinitionKey"], 11);
    }
}
