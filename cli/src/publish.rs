//! `tidemill publish`: publishes a message.

use clap::Args;
use serde_json::json;
use tidemill_grpc::metadata::UNKNOWN_NAME_METADATA;
use tidemill_grpc::proto::gateway::PublishMessageRequest;
use tidemill_model::timer::units::Seconds;

use super::connection::{Connection, block_on, with_hints};
use super::{CliError, output, variables};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Name of the message
    #[arg(value_name = "NAME")]
    name: String,
    /// Correlation key, which selects the process instance that receives the message
    #[arg(long, default_value = "", value_name = "KEY")]
    correlation_key: String,
    /// How long the message is buffered for instances that subscribe later, in seconds
    #[arg(long, default_value_t = 0, value_name = "SECONDS")]
    #[arg(value_parser = |text: &str| Seconds::within::<i64>(text, 0..=i64::MAX))]
    time_to_live: i64,
    /// Message ID for deduplication. A message is rejected while another one with the same ID is buffered
    #[arg(long, default_value = "", value_name = "ID")]
    message_id: String,
    /// Business ID of the instance that receives the message or that it starts
    #[arg(long, value_name = "ID")]
    business_id: Option<String>,
    /// Variables to send with the message: a JSON object, @FILE, or - for standard input
    #[arg(long, default_value = "{}", value_name = "JSON")]
    variables: String,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand. It prints a note if no instance waited for the message, for example because of a misspelt name.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let variables = variables::read(&arguments.variables)?;
    let answer = block_on(async {
        let mut client = arguments.connection.client().await?;
        let request = PublishMessageRequest {
            name: arguments.name.clone(),
            correlation_key: arguments.correlation_key.clone(),
            time_to_live: arguments.time_to_live.saturating_mul(1_000),
            message_id: arguments.message_id.clone(),
            business_id: arguments.business_id.clone(),
            variables,
            ..Default::default()
        };
        let refused = CliError::not_done(format!("cannot publish message '{}'", arguments.name));
        client.publish_message(with_hints(request)).await.map_err(refused)
    })?;
    let is_unknown = answer.metadata().contains_key(UNKNOWN_NAME_METADATA);
    let key = answer.into_inner().key;
    let text = format!("published message '{}' (key {key})", arguments.name);
    output::result(json!({"messageKey": key}), &text);
    if is_unknown {
        output::note(&arguments.nobody_waits());
    }
    Ok(())
}

impl Arguments {
    fn nobody_waits(&self) -> String {
        let Self { name, correlation_key, time_to_live, .. } = self;
        let key = match correlation_key.as_str() {
            "" => "without a correlation key".to_owned(),
            key => format!("with the correlation key '{key}'"),
        };
        let rest = match time_to_live {
            ..=0 => "it was discarded; use --time-to-live to buffer a message".to_owned(),
            seconds => format!("it is buffered for {seconds} s"),
        };
        output::escaped(&format!("no process instance is waiting for the message '{name}' {key}, so {rest}"))
            .into_owned()
    }
}
