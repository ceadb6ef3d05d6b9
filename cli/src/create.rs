//! `tidemill create`: creates a process instance.

use clap::Args;
use serde_json::{Value, json};
use tidemill_grpc::metadata::INSTANCE_METADATA;
use tidemill_grpc::proto::gateway::{CreateProcessInstanceRequest, CreateProcessInstanceWithResultRequest};
use tonic::{Code, Status};

use super::connection::{Connection, block_on, with_hints};
use super::{CliError, output, variables};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Id of the process, or key of the process definition
    #[arg(value_name = "PROCESS")]
    process: String,
    /// Version of the process; -1 is the latest
    #[arg(long, default_value_t = -1, allow_negative_numbers = true)]
    version: i32,
    /// Variables as a JSON object; @FILE reads it from a file, - from stdin
    #[arg(long, default_value = "{}", value_name = "JSON")]
    variables: String,
    /// Wait for the end of the instance and print its variables. After the timeout the instance goes on, and the
    /// command prints its key
    #[arg(long)]
    result: bool,
    /// Maximum time to wait for the result in seconds
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    timeout: u64,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let variables = variables::read(&arguments.variables)?;
    let key = arguments.process.parse::<i64>().unwrap_or(0);
    let request = CreateProcessInstanceRequest {
        process_definition_key: key,
        bpmn_process_id: if key > 0 { String::new() } else { arguments.process.clone() },
        version: arguments.version,
        variables,
        ..Default::default()
    };
    match block_on(create(arguments, request))? {
        Made::Created(created) => arguments.print(&created),
        Made::Ended(created, variables) if arguments.connection.json => {
            let mut created = created;
            created["variables"] = serde_json::from_str(&variables).unwrap_or(Value::Null);
            arguments.print(&created);
        }
        Made::Ended(created, variables) => {
            arguments.print(&created);
            output::line(&variables);
        }
        Made::GoesOn(key, why) => {
            arguments.print(&output::keyed(json!({"processInstanceKey": key})));
            let text =
                format!("instance {key} of {} was created, but there is no result: {why}", arguments.process);
            return Err(CliError::Other(text));
        }
    }
    Ok(())
}

/// The outcome of the request.
enum Made {
    Created(Value),
    /// The instance has ended. Holds its variables as JSON text.
    Ended(Value, String),
    /// The instance was created, but there is no result. Holds its key and the reason.
    GoesOn(i64, String),
}

impl Arguments {
    /// Prints the known fields of the instance.
    fn print(&self, created: &Value) {
        if self.connection.json {
            return output::line(&created.to_string());
        }
        let columns = [
            ("INSTANCE", "processInstanceKey"),
            ("PROCESS", "bpmnProcessId"),
            ("VERSION", "version"),
            ("DEFINITION", "processDefinitionKey"),
        ];
        let known = columns.into_iter().filter(|(_, name)| !created[*name].is_null());
        let (heads, cells): (Vec<&str>, Vec<String>) =
            known.map(|(head, name)| (head, output::cell(&created[name]))).unzip();
        output::table(&heads, &[cells]);
    }

    /// The outcome if the broker names an instance in its error: the instance was created. Reported as a failure, this
    /// would lead users to create another one.
    fn without_result(&self, status: &Status) -> Option<Made> {
        let key = status.metadata().get(INSTANCE_METADATA)?.to_str().ok()?.parse().ok()?;
        let why = match status.code() {
            Code::DeadlineExceeded => {
                let look = format!("`tidemill instance {key}` shows what it waits for");
                format!("it has not ended within {} s and goes on; {look}", self.timeout)
            }
            _ => status.message().to_owned(),
        };
        Some(Made::GoesOn(key, why))
    }
}

async fn create(arguments: &Arguments, request: CreateProcessInstanceRequest) -> Result<Made, CliError> {
    let mut client = arguments.connection.client().await?;
    let refused = || CliError::not_done(format!("cannot create an instance of {}", arguments.process));
    if !arguments.result {
        let it = client.create_process_instance(request).await.map_err(refused())?.into_inner();
        return Ok(Made::Created(output::keyed(json!({
            "processInstanceKey": it.process_instance_key, "bpmnProcessId": it.bpmn_process_id,
            "version": it.version, "processDefinitionKey": it.process_definition_key,
        }))));
    }
    let request = CreateProcessInstanceWithResultRequest {
        request: Some(request),
        request_timeout: i64::try_from(arguments.timeout.saturating_mul(1_000)).unwrap_or(i64::MAX),
        ..Default::default()
    };
    let it = match client.create_process_instance_with_result(with_hints(request)).await {
        Ok(answer) => answer.into_inner(),
        Err(status) => return arguments.without_result(&status).ok_or_else(|| refused()(status)),
    };
    let created = json!({
        "processInstanceKey": it.process_instance_key, "bpmnProcessId": it.bpmn_process_id,
        "version": it.version, "processDefinitionKey": it.process_definition_key,
    });
    Ok(Made::Ended(output::keyed(created), it.variables))
}
