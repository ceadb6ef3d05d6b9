//! `tidemill create`: creates a process instance.

use clap::Args;
use serde_json::{Value, json};
use tidemill_grpc::metadata::{IDEMPOTENCY_METADATA, INSTANCE_METADATA};
use tidemill_grpc::proto::gateway::{CreateProcessInstanceRequest, CreateProcessInstanceWithResultRequest};
use tidemill_model::timer::units::Seconds;
use tidemill_record::query::response::Instance;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Code, Request, Status};

use super::connection::{Connection, block_on, with_hints};
use super::error::without_rejection_prefix;
use super::{CliError, json, output, variables};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Process ID, or key of a process definition
    #[arg(value_name = "PROCESS")]
    process: String,
    /// Version of the process, or -1 for the latest version
    #[arg(long, default_value_t = -1, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(-1..))]
    version: i32,
    /// Initial variables: a JSON object, @FILE, or - for standard input
    #[arg(long, default_value = "{}", value_name = "JSON")]
    variables: String,
    /// Business ID of the instance, such as an order number
    #[arg(long, value_name = "ID")]
    business_id: Option<String>,
    /// Create no second instance if a request with this key was already sent, and print the first one
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<MetadataValue<Ascii>>,
    /// Wait for the instance to complete, and print its variables. If the timeout expires first, the instance keeps running
    /// and the command prints its key
    #[arg(long)]
    result: bool,
    /// Maximum time to wait for the result, in seconds
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    #[arg(value_parser = |text: &str| Seconds::within::<u64>(text, 1..=u64::MAX))]
    timeout: u64,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let variables = variables::read(&arguments.variables)?;
    let key = arguments.process.parse::<i64>().unwrap_or(0);
    if key > 0 && arguments.version != -1 {
        return Err(CliError::invalid(
            "--version needs a process ID, because a key already determines the version",
        ));
    }
    let request = CreateProcessInstanceRequest {
        process_definition_key: key,
        bpmn_process_id: if key > 0 { String::new() } else { arguments.process.clone() },
        version: arguments.version,
        variables,
        business_id: arguments.business_id.clone(),
        ..Default::default()
    };
    match block_on(create(arguments, request))? {
        Made::Created(created) => arguments.print(&created),
        Made::Ended(mut created, variables) if json::is_requested() => {
            created["variables"] = serde_json::from_str(&variables).unwrap_or(Value::Null);
            arguments.print(&created);
        }
        Made::Ended(created, variables) => {
            arguments.print(&created);
            output::line(&variables);
        }
        Made::GoesOn(key, code, why) => {
            arguments.print(&json!({"processInstanceKey": key}));
            let mut text =
                format!("instance {key} of {} was created, but has no result: {why}", arguments.process);
            // The caller may not have the permission to read the instance.
            let instance = arguments
                .connection
                .glance::<Instance>(&format!("/query/instance/{key}"))
                .unwrap_or_default();
            if let Some((incident, it)) = instance.incidents.first().map(|it| (it.key, it.fields())) {
                text += &format!(
                    "\nit is blocked by incident {incident} at '{}': {}",
                    it.element_id, it.error_message
                );
                text += &format!("\nafter fixing the cause, run `tidemill resolve {incident}`");
            }
            return Err(CliError::Coded(code, text));
        }
    }
    Ok(())
}

/// The outcome of the request.
enum Made {
    Created(Value),
    /// The instance has ended. Holds its variables as JSON text.
    Ended(Value, String),
    /// The instance was created, but there is no result. Holds its key, and the code and text of the error.
    GoesOn(i64, Code, String),
}

impl Arguments {
    fn with_key<T>(&self, mut request: Request<T>) -> Request<T> {
        if let Some(key) = &self.idempotency_key {
            request.metadata_mut().insert(IDEMPOTENCY_METADATA, key.clone());
        }
        request
    }

    /// Prints the known fields of the instance.
    fn print(&self, created: &Value) {
        if json::is_requested() {
            let names = [("bpmnProcessId", "processDefinitionId"), ("version", "processDefinitionVersion")];
            return json::print(json::renamed(created.clone(), &names));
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
                let look = format!("`tidemill instance {key}` shows what it is waiting for");
                format!("it did not complete within {} s and is still running; {look}", self.timeout)
            }
            _ => without_rejection_prefix(status.message()).to_owned(),
        };
        Some(Made::GoesOn(key, status.code(), why))
    }
}

async fn create(arguments: &Arguments, request: CreateProcessInstanceRequest) -> Result<Made, CliError> {
    let mut client = arguments.connection.client().await?;
    let refused = || CliError::not_done(format!("cannot create an instance of {}", arguments.process));
    if !arguments.result {
        let it = client
            .create_process_instance(arguments.with_key(Request::new(request)))
            .await
            .map_err(refused())?
            .into_inner();
        return Ok(Made::Created(json!({
            "processInstanceKey": it.process_instance_key, "bpmnProcessId": it.bpmn_process_id,
            "version": it.version, "processDefinitionKey": it.process_definition_key,
        })));
    }
    let request = CreateProcessInstanceWithResultRequest {
        request: Some(request),
        request_timeout: i64::try_from(arguments.timeout.saturating_mul(1_000)).unwrap_or(i64::MAX),
        ..Default::default()
    };
    let it = match client.create_process_instance_with_result(arguments.with_key(with_hints(request))).await {
        Ok(answer) => answer.into_inner(),
        Err(status) => return arguments.without_result(&status).ok_or_else(|| refused()(status)),
    };
    let created = json!({
        "processInstanceKey": it.process_instance_key, "bpmnProcessId": it.bpmn_process_id,
        "version": it.version, "processDefinitionKey": it.process_definition_key,
    });
    Ok(Made::Ended(created, it.variables))
}
