//! `tidemill records`: prints the committed records of a partition as Zeebe's exporter JSON, one per line.

use clap::Args;
use serde_json::Value;

use super::connection::Connection;
use super::{CliError, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Partition to read
    #[arg(long, default_value_t = 1)]
    partition: u32,
    /// Position of the first record. If the broker has already deleted that record, the error message contains the oldest
    /// available position [default: the oldest available position]
    #[arg(long, value_name = "POSITION")]
    from: Option<i64>,
    /// Keep running and print new records as they are committed
    #[arg(long)]
    follow: bool,
    /// Add a string copy of each key, for programs that cannot represent 64-bit integers
    #[arg(long)]
    key_text: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Maximum time that one request waits for new records.
const WAIT_MS: u32 = 5_000;

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let mut next = arguments.from.unwrap_or(0);
    let mut broken = None;
    json::start_stream();
    loop {
        let wait = if arguments.follow { WAIT_MS } else { 0 };
        let topic = arguments.connection.topic_query();
        let keys = if arguments.key_text { "&key_text=true" } else { "" };
        let path =
            format!("/records?partition={}&from={next}&wait_ms={wait}{keys}{topic}", arguments.partition);
        let before = next;
        arguments.connection.get_lines(&path, |line| {
            let record = serde_json::from_str::<Value>(line).unwrap_or_default();
            match record["position"].as_i64() {
                Some(position) => {
                    if json::is_requested() {
                        json::print_record(record)
                    } else {
                        output::line(line)
                    }
                    next = position + 1;
                }
                None => {
                    broken = Some(format!("the response contains a line that is not a record: {line:.100}"))
                }
            }
        })?;
        if let Some(broken) = broken {
            return Err(CliError::Other(broken));
        }
        if next == before && !arguments.follow {
            return Ok(());
        }
    }
}
