//! `tidemill cluster force`: recovers partitions that lost their majority for good, from the remaining copies.
//!
//! The command works on the data directory of a stopped broker instead of over the network. So the shown state cannot
//! change meanwhile, there is no remote access to it, and it also helps if a broker does not start.

use std::path::PathBuf;

use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};
use tidemill_core::ids::BrokerId;
use tidemill_feel::temporal::LocalDateTime;

use super::peer_port::{InquiryError, PeerTlsArguments, send};
use crate::{CliError, json, output};
use tidemill_cluster::admission::inquiry;
use tidemill_cluster::{joined, members_file};
use tidemill_directory::StoppedBroker;
use tidemill_partition::{BrokerSurvey, Verdict, judge};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Comma-separated node IDs of the brokers that are permanently lost. Omit it if a partition's only
    /// replica has lost log files
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    lost: Vec<u32>,
    /// Data directory of a surviving broker. The broker must be stopped
    #[arg(long, env = "TIDEMILL_DATA_DIR", default_value = "tidemill-data", value_name = "DIR")]
    data_dir: PathBuf,
    /// File with the JSON output of this command from another surviving broker. Can be repeated
    #[arg(long, value_name = "FILE")]
    survivor: Vec<PathBuf>,
    /// Recover only this partition
    #[arg(long, value_name = "N")]
    partition: Option<u32>,
    /// Schedule the recovery. Without this option, nothing is changed
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    tls: PeerTlsArguments,
}

/// One partition of the plan.
struct Item {
    partition: u32,
    verdict: Verdict,
}

impl Item {
    fn text(&self, me: BrokerId) -> String {
        match &self.verdict {
            Verdict::HasQuorum => "none; a majority of replicas survives".to_owned(),
            Verdict::Force(broker) if *broker == me => "continue with this replica only".to_owned(),
            Verdict::Force(broker) => {
                format!("run this command on broker {broker}, which has the longest log")
            }
            Verdict::Ordered(broker) => format!("recovery is scheduled; start broker {broker}"),
            Verdict::Ask(brokers) => {
                format!("provide the state of brokers {} with --survivor", joined(brokers))
            }
            Verdict::Lost => "none possible; no usable replica survives".to_owned(),
        }
    }

    fn name(&self) -> &'static str {
        match self.verdict {
            Verdict::HasQuorum => "goesOn",
            Verdict::Force(_) => "force",
            Verdict::Ordered(_) => "ordered",
            Verdict::Ask(_) => "ask",
            Verdict::Lost => "lost",
        }
    }
}

fn time(ms: i64) -> String {
    let time = LocalDateTime::from_epoch_nanos(i128::from(ms) * 1_000_000);
    time.map_or_else(|| ms.to_string(), |time| format!("{time} UTC"))
}

fn read_others(arguments: &Arguments, own: &BrokerSurvey) -> Result<Vec<BrokerSurvey>, CliError> {
    let read = |path: &PathBuf| {
        let told = |error: &dyn std::fmt::Display| CliError::Other(format!("{}: {error}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| told(&error))?;
        let document: Value = serde_json::from_str(&text).map_err(|error| told(&error))?;
        let other = BrokerSurvey::deserialize(&document["data"]).map_err(|error| told(&error))?;
        if other.cluster_id != own.cluster_id || other.broker == own.broker {
            return Err(told(&"the file does not come from another broker of this cluster"));
        }
        Ok(other)
    };
    arguments.survivor.iter().map(read).collect()
}

/// Fails if a broker that is declared lost still votes in one of the partitions. A replacement with an empty disk does not.
fn probe_lost(arguments: &Arguments, cluster_id: u64, partitions: &[u32]) -> Result<(), CliError> {
    let tls = arguments.tls.load()?;
    for member in members_file::load(&arguments.data_dir).into_iter().filter(|_| !partitions.is_empty()) {
        let Some(broker) = member.broker().filter(|it| arguments.lost.contains(&it.get())) else { continue };
        let address = &member.peer_address;
        let finding = match send(address, tls.as_ref(), &inquiry(None)) {
            Ok(Ok(it))
                if it.lineage.log_id == cluster_id
                    && it.responder.is_none_or(|responder| arguments.lost.contains(&responder.get()))
                    && it
                        .votes_in
                        .as_ref()
                        .is_none_or(|votes| votes.iter().any(|it| partitions.contains(it))) =>
            {
                "it is running with its data".to_owned()
            }
            Err(error @ InquiryError::Unreadable(_)) => error.to_string(),
            _ => continue,
        };
        return Err(CliError::Other(format!(
            "broker {broker} is declared lost, but responds at {address}: {finding}. A forced recovery would discard the \
             commands that only it has. Start this broker normally, or stop that one first"
        )));
    }
    Ok(())
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let survivor = StoppedBroker::open(&arguments.data_dir).map_err(CliError::other)?;
    let own = survivor.survey().map_err(CliError::other)?;
    let mut heard = read_others(arguments, &own)?;
    heard.push(own.clone());
    let lost = BrokerId::list(&arguments.lost);
    if let Some(here) = heard.iter().find(|of| lost.contains(&of.broker)) {
        return Err(CliError::Other(format!(
            "broker {} cannot be declared lost, because its state was provided",
            here.broker
        )));
    }
    let partitions = survivor.partitions().into_iter();
    let wanted =
        partitions.filter(|(partition, _)| arguments.partition.is_none_or(|it| it == partition.get()));
    let mut plan: Vec<Item> = wanted
        .map(|(partition, members)| {
            let verdict = judge(partition, &members, &lost, &heard);
            Item { partition: partition.get(), verdict }
        })
        .collect();
    if plan.is_empty() {
        return Err(CliError::other("there is no such partition"));
    }
    let forced = plan.iter().filter(|item| item.verdict == Verdict::Force(own.broker));
    probe_lost(arguments, own.cluster_id, &Vec::from_iter(forced.map(|item| item.partition)))?;
    let mut ordered = Vec::new();
    for item in plan.iter_mut().filter(|item| arguments.yes && item.verdict == Verdict::Force(own.broker)) {
        let survey =
            own.replicas.iter().find(|it| it.partition == item.partition).expect("it was judged by it");
        survivor.order_force(survey).map_err(CliError::other)?;
        item.verdict = Verdict::Ordered(own.broker);
        ordered.push(item.partition);
    }
    if json::is_requested() {
        json::print(document(&own, &plan, &ordered));
    } else {
        print(arguments, &own, &plan, &ordered);
    }
    let is_open = |item: &&Item| matches!(item.verdict, Verdict::Ask(_));
    match plan.iter().find(is_open).filter(|_| arguments.yes) {
        None => Ok(()),
        Some(item) => {
            Err(CliError::Other(format!("partition {}: {}", item.partition, item.text(own.broker))))
        }
    }
}

/// The JSON output: this broker's survey, which `--survivor` reads on other brokers, and the plan.
fn document(own: &BrokerSurvey, plan: &[Item], ordered: &[u32]) -> Value {
    let mut document = serde_json::to_value(own).expect("plain data");
    let item = |item: &Item| {
        let text = item.text(own.broker);
        json!({"partition": item.partition, "verdict": item.name(), "text": text})
    };
    document["plan"] = plan.iter().map(item).collect();
    document["ordered"] = json!(ordered);
    document
}

fn print(arguments: &Arguments, own: &BrokerSurvey, plan: &[Item], ordered: &[u32]) {
    let row = |item: &Item| {
        let survey = own.replicas.iter().find(|survey| survey.partition == item.partition);
        let [last, committed, written] = match survey {
            None => ["-", "-", "-"].map(str::to_owned),
            Some(it) => [
                it.last_index.to_string(),
                it.committed.to_string(),
                it.written_ms.map_or_else(|| "-".to_owned(), time),
            ],
        };
        vec![item.partition.to_string(), last, committed, written, item.text(own.broker)]
    };
    let rows: Vec<Vec<String>> = plan.iter().map(row).collect();
    output::table(&["PARTITION", "LAST ENTRY", "COMMITTED", "WRITTEN", "ACTION"], &rows);
    for (survey, damage) in own.replicas.iter().flat_map(|it| it.damage.iter().map(move |what| (it, what))) {
        output::line(&format!("partition {}: corruption: {damage}", survey.partition));
    }
    let lost = joined(&arguments.lost);
    let is_forced = |item: &Item| item.verdict == Verdict::Force(own.broker);
    if lost.is_empty() {
        output::line("");
        output::line(match (ordered.is_empty(), plan.iter().any(is_forced)) {
            (false, _) => {
                "The recovery is scheduled. Start this broker. It continues without the lost commands."
            }
            (true, true) => {
                "Nothing has been changed. Run the command with --yes to give up the commands that were acknowledged after \
                 the times shown."
            }
            (true, false) => {
                "Nothing has been changed. If other brokers are permanently lost, name them with --lost."
            }
        });
    } else if !ordered.is_empty() {
        output::line("");
        output::line(&format!(
            "The recovery is scheduled. Start this broker to make partitions {} available again. Then start the other \
             brokers, with empty disks or with their existing data. Never run brokers {lost} with their old disks while \
             this broker is down.",
            joined(ordered)
        ));
    } else if plan.iter().any(is_forced) {
        output::line("");
        output::line(&format!(
            "Nothing has been changed. Run the command with --yes to schedule the recovery. Any later entries that \
             brokers {lost} had will be lost, which may include commands that were acknowledged after the times shown. \
             Entries after the known commit index will be treated as committed."
        ));
    }
}
