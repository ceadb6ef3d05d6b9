//! `tidemill deploy`: deploys BPMN, DMN and form files.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};
use tidemill_grpc::proto::gateway::deployment::Metadata;
use tidemill_grpc::proto::gateway::{DeployResourceRequest, DeployResourceResponse, Resource};

use super::connection::{Connection, block_on};
use super::{CliError, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// BPMN, DMN and form files; either all are deployed or none
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// The types of resources: name of the list in the JSON output, type in the table, and the fields of the table.
const TYPES: [(&str, &str, [&str; 4]); 4] = [
    ("processes", "process", ["bpmnProcessId", "version", "processDefinitionKey", "resourceName"]),
    ("decisions", "decision", ["dmnDecisionId", "version", "decisionKey", "resourceName"]),
    (
        "decisionRequirements",
        "decision requirements",
        ["dmnDecisionRequirementsId", "version", "decisionRequirementsKey", "resourceName"],
    ),
    ("forms", "form", ["formId", "version", "formKey", "resourceName"]),
];

fn resource(path: &PathBuf) -> Result<Resource, CliError> {
    let content = std::fs::read(path)
        .map_err(|error| CliError::Other(format!("cannot read {}: {error}", path.display())))?;
    let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    Ok(Resource { name, content })
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let resources = arguments.files.iter().map(resource).collect::<Result<Vec<_>, _>>()?;
    let answer = block_on(async {
        let mut client = arguments.connection.client().await?;
        let request = DeployResourceRequest { resources, ..Default::default() };
        client.deploy_resource(request).await.map_err(CliError::not_done("cannot deploy"))
    })?;
    let deployed = output::keyed(json_of(&answer.into_inner()));
    if arguments.connection.json {
        output::line(&deployed.to_string());
    } else {
        output::table(&["TYPE", "ID", "VERSION", "KEY", "FILE"], &rows(&deployed));
    }
    Ok(())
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
    json!({
        "key": answer.key, "processes": processes, "decisions": decisions, "decisionRequirements": requirements,
        "forms": forms,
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
