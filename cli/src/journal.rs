//! `tidemill journal inspect`: shows the journal of a stopped broker without changing it.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::json;

use super::{CliError, json, output};

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Verify the journal of a partition and summarize its contents
    Inspect(Inspect),
}

#[derive(Args, Debug)]
pub struct Inspect {
    /// Data directory of the broker. The broker must be stopped
    #[arg(long, env = "TIDEMILL_DATA_DIR", default_value = "tidemill-data", value_name = "DIR")]
    data_dir: PathBuf,
    /// Partition to inspect
    #[arg(long, default_value_t = 1)]
    partition: u32,
    /// Read this former journal of the partition instead, such as its `superseded-journal`
    #[arg(long, value_name = "DIR")]
    journal: Option<PathBuf>,
    /// Print the records as JSON lines instead of a summary
    #[arg(long)]
    records: bool,
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    let Verb::Inspect(inspect) = verb;
    let inspected = tidemill_directory::inspect_journal(
        &inspect.data_dir,
        inspect.partition,
        inspect.journal.as_deref(),
        |line| {
            if inspect.records && json::is_requested() {
                json::print_record(serde_json::from_str(line).unwrap_or_default());
            } else if inspect.records {
                output::line(line);
            }
        },
    );
    let found = inspected.map_err(CliError::other)?;
    let report = &found.report;
    if inspect.records {
        json::start_stream();
        return Ok(());
    }
    if json::is_requested() {
        let damaged: Vec<String> = report.damaged.iter().map(ToString::to_string).collect();
        let found = json!({
            "firstIndex": report.first_index, "lastIndex": report.last_index, "watermark": report.watermark,
            "segments": report.segment_count, "tornBytes": report.torn_bytes, "entries": found.entry_count,
            "records": found.record_count, "recordBytes": found.record_bytes, "damaged": damaged,
        });
        json::print(found);
        return Ok(());
    }
    let rows = [
        ("entries", format!("{} to {}", report.first_index, report.last_index)),
        ("durable up to (watermark)", report.watermark.to_string()),
        ("records", found.record_count.to_string()),
        ("record bytes", found.record_bytes.to_string()),
        ("segments", report.segment_count.to_string()),
        ("torn bytes at the end", report.torn_bytes.to_string()),
    ];
    output::table_of!(rows, |(name, value)| "PROPERTY": name, "VALUE": value);
    for damage in &report.damaged {
        output::line(&format!("corruption: {damage}"));
    }
    Ok(())
}
