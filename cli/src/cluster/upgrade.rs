//! `tidemill cluster upgrade`: shows which broker runs which release, and finishes an upgrade.

use clap::Args;
use serde_json::Value;

use crate::connection::Connection;
use crate::{CliError, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Finalize the upgrade and enable the new formats. After this, you cannot roll back to an earlier release
    #[arg(long)]
    finish: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    if arguments.finish {
        connection.post_json("/cluster/upgrade")?;
    }
    let cluster = connection.get_json("/cluster")?;
    if json::is_requested() {
        json::print(cluster);
        return Ok(());
    }
    let columns = [("NODE", "nodeId"), ("STATE", "state"), ("RELEASE", "version"), ("FORMATS", "formats")];
    output::field_table(&columns, json::items(&cluster["brokers"]));
    output::line("");
    output::line(&summary(&cluster["formats"]));
    Ok(())
}

fn summary(formats: &Value) -> String {
    let (Some(in_use), Some(newest)) = (formats["inUse"].as_str(), formats["newest"].as_str()) else {
        return "This broker's release cannot finalize an upgrade. Connect to an upgraded broker.".to_owned();
    };
    let obstacles: Vec<&str> =
        formats["obstacles"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if in_use == newest {
        format!("The cluster uses the formats of {newest}. No upgrade is in progress.")
    } else if obstacles.is_empty() {
        format!(
            "All brokers can read the formats of {newest}. You can roll back to {in_use} until you run \
             `tidemill cluster upgrade --finish`."
        )
    } else {
        format!("The upgrade to {newest} cannot be finalized yet: {}.", obstacles.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_next_step_is_told() {
        let told = |in_use: &str, obstacles: &[&str]| {
            summary(&json!({"inUse": in_use, "newest": "0.2.0", "obstacles": obstacles}))
        };
        assert!(told("0.2.0", &[]).contains("No upgrade is in progress"));
        assert!(told("0.1.0", &[]).contains("upgrade --finish"));
        assert!(told("0.1.0", &["broker 2 runs Tidemill 0.1.0"]).contains("yet: broker 2 runs"));
        assert!(summary(&Value::Null).contains("Connect to an upgraded broker"));
    }
}
