//! `tidemill cluster plan`: shows the placement of partitions and leaders, and how evenly they are distributed.

use clap::Args;
use serde_json::json;

use crate::{CliError, json, output};
use tidemill_cluster::{Distribution, Layout, Tolerance};
use tidemill_core::ids::{BrokerId, PartitionId};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Number of brokers
    #[arg(long, value_name = "N")]
    brokers: u32,
    /// Number of partitions
    #[arg(long, value_name = "N")]
    partitions: u32,
    /// Number of replicas of each partition, including the leader
    #[arg(long, value_name = "N", default_value_t = 1)]
    replication_factor: u32,
    /// Zone of each broker, in the order of the node IDs
    #[arg(long, value_name = "ZONE,...", value_delimiter = ',')]
    zones: Vec<String>,
    /// Zones in which leaders should be, best first
    #[arg(long, value_name = "ZONE,...", value_delimiter = ',', requires = "zones")]
    prefer_zones: Vec<String>,
}

/// How evenly something is distributed over brokers.
#[derive(Debug, PartialEq)]
struct Spread {
    least: usize,
    most: usize,
    even: f64,
}

impl Spread {
    fn of(counts: &[usize]) -> Self {
        let (least, most) = (counts.iter().min(), counts.iter().max());
        let even = counts.iter().sum::<usize>() as f64 / counts.len() as f64;
        Self { least: *least.expect("brokers"), most: *most.expect("brokers"), even }
    }

    /// The largest deviation of a broker from the even share, in percent of that share.
    fn deviation_percent(&self) -> f64 {
        let most = (self.most as f64 - self.even).max(self.even - self.least as f64);
        if self.even == 0.0 { 0.0 } else { most / self.even * 100.0 }
    }

    fn line(&self, what: &str) -> String {
        let Self { least, most, even } = self;
        format!(
            "{what} per broker: {least} to {most} (average {even:.2}, maximum deviation {:.1}%)",
            self.deviation_percent()
        )
    }

    fn json(&self) -> serde_json::Value {
        json!({
            "least": self.least, "most": self.most, "even": self.even,
            "deviationPercent": self.deviation_percent(),
        })
    }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let Arguments { brokers, partitions, replication_factor, ref zones, ref prefer_zones } = *arguments;
    Distribution::new(brokers, partitions, replication_factor).map_err(CliError::other)?;
    if !zones.is_empty() && zones.len() != brokers as usize {
        return Err(CliError::Other(format!("--zones must list one zone for each of the {brokers} brokers")));
    }
    if let Some(zone) = prefer_zones.iter().find(|zone| !zones.contains(zone)) {
        return Err(CliError::Other(format!("no broker is in the zone '{zone}'")));
    }
    let layout = Layout { zones: zones.clone(), preferred_zones: prefer_zones.clone(), ..Layout::default() };
    let node_ids: Vec<BrokerId> = BrokerId::below(brokers).collect();
    let placement: Vec<Vec<BrokerId>> = PartitionId::up_to(partitions)
        .map(|partition| layout.distribute(&node_ids, partition, replication_factor))
        .collect();
    let tolerance = |members: &[BrokerId]| {
        let zone = |broker: &BrokerId| zones.get(broker.index()).map(String::as_str);
        Tolerance::of(&members.iter().map(zone).collect::<Vec<_>>())
    };
    let (mut led, mut held) = (vec![0; node_ids.len()], vec![0; node_ids.len()]);
    for members in &placement {
        led[members[0].index()] += 1;
        members.iter().for_each(|broker| held[broker.index()] += 1);
    }
    let (leaders, copies) = (Spread::of(&led), Spread::of(&held));
    if json::is_requested() {
        let rows = (1..).zip(&placement).map(|(partition, members): (u32, _)| {
            json!({"partition": partition, "leader": members[0], "followers": members[1..], "survives": tolerance(members)})
        });
        let per_broker = (0..brokers as usize)
            .map(|broker| json!({"node": broker, "leads": led[broker], "holds": held[broker]}));
        let all = json!({
            "brokers": brokers, "partitionsCount": partitions, "replicationFactor": replication_factor,
            "partitions": rows.collect::<Vec<_>>(), "perBroker": per_broker.collect::<Vec<_>>(),
            "leaders": leaders.json(), "copies": copies.json(),
        });
        json::print(all);
        return Ok(());
    }
    let rows: Vec<Vec<String>> = (1..=partitions)
        .zip(&placement)
        .map(|(partition, members)| {
            let cell = |broker| match members.iter().position(|member| *member == broker) {
                None => "-".to_owned(),
                Some(0) => "L".to_owned(),
                Some(rank) => format!("F{rank}"),
            };
            let survives = super::status::survives(&tolerance(members));
            std::iter::once(partition.to_string())
                .chain(BrokerId::below(brokers).map(cell))
                .chain([survives])
                .collect()
        })
        .collect();
    let names: Vec<String> = (0..brokers).map(|broker| format!("B{broker}")).collect();
    let heads: Vec<&str> = std::iter::once("PARTITION")
        .chain(names.iter().map(String::as_str))
        .chain(["SURVIVES LOSING"])
        .collect();
    output::table(&heads, &rows);
    output::line("");
    output::line("L = leader, F1 = first follower to take over, - = no replica");
    output::line(&leaders.line("leaders"));
    output::line(&copies.line("replicas"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deviation_is_that_of_the_broker_furthest_from_even() {
        let check = |counts: &[usize], percent: f64| {
            assert!((Spread::of(counts).deviation_percent() - percent).abs() < 0.05, "{counts:?}");
        };
        check(&[3; 8], 0.0);
        check(&[2, 1], 33.3);
        check(&[1, 0, 0], 200.0);
    }
}
