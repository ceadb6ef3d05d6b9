//! `tidemill trigger`: evaluates conditional start events.

use clap::Args;
use serde_json::{Value, json};
use tidemill_grpc::proto::gateway::{EvaluateConditionalRequest, ProcessInstanceReference};

use super::connection::{Connection, block_on};
use super::{CliError, output, variables};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Variables for the conditions and the new instances: a JSON object, @FILE, or - for standard input
    #[arg(long, value_name = "JSON")]
    variables: String,
    /// Evaluate only the start events of the process definition with this key
    #[arg(long, value_name = "KEY")]
    definition: Option<i64>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let variables = variables::read(&arguments.variables)?;
    let request = EvaluateConditionalRequest {
        process_definition_key: arguments.definition,
        variables,
        ..Default::default()
    };
    let response = block_on(async {
        let failed = CliError::not_done("cannot evaluate the conditional start events".to_owned());
        arguments.connection.client().await?.evaluate_conditional(request).await.map_err(failed)
    })?
    .into_inner();
    let (mut instances, mut lines): (Vec<Value>, Vec<String>) = Default::default();
    for ProcessInstanceReference { process_definition_key, process_instance_key } in
        response.process_instances
    {
        instances.push(json!({"processDefinitionKey": process_definition_key, "processInstanceKey": process_instance_key}));
        lines.push(format!("started instance {process_instance_key} of definition {process_definition_key}"));
    }
    if lines.is_empty() {
        lines.push("no condition is true; no instance was started".to_owned());
    }
    let key = response.conditional_evaluation_key;
    output::result_lines(json!({"conditionalEvaluationKey": key, "processInstances": instances}), &lines);
    Ok(())
}
