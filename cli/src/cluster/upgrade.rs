//! `tidemill cluster upgrade`: shows which broker runs which release, and finishes an upgrade.

use clap::Args;
use tidemill_api::cluster::{ClusterState, Formats};
use tidemill_core::level::Level;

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
        connection.post_json::<Formats>("/cluster/upgrade")?;
    }
    let mut received: json::Received<ClusterState> = connection.get_json("/cluster")?;
    let cluster = &mut received.body;
    include_newer_brokers(cluster);
    received.json["formats"] = serde_json::json!(cluster.formats);
    if arguments.finish && cluster.formats.in_use != cluster.formats.newest {
        return Err(CliError::Other(summary(&cluster.formats)));
    }
    let Some(cluster) = json::print_or_take(received) else {
        return Ok(());
    };
    output::table_of!(&cluster.brokers, |it| "NODE": it.node_id, "STATE": it.state, "RELEASE": it.version, "FORMATS": it.formats);
    output::line("");
    output::line(&summary(&cluster.formats));
    Ok(())
}

/// A broker that is not upgraded yet takes its own formats for the newest ones.
fn include_newer_brokers(ClusterState { brokers, formats, .. }: &mut ClusterState) {
    let releases = || brokers.iter().filter_map(|it| Some((it.node_id, it.version.as_deref()?)));
    let newest = releases().map(|(_, version)| Level::of_release(version)).max();
    if let Some(newest) = newest.filter(|it| *it > Level::of_release(&formats.newest)) {
        let earlier = releases().filter(|(_, version)| Level::of_release(version) < newest);
        formats.obstacles =
            earlier.map(|(id, version)| format!("broker {id} runs Tidemill {version}")).collect();
        formats.newest = newest.release().to_owned();
    }
}

fn summary(Formats { in_use, newest, obstacles }: &Formats) -> String {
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
    use super::*;

    #[test]
    fn the_summary_names_the_next_step() {
        let text = |in_use: &str, obstacles: &[&str]| {
            let obstacles = obstacles.iter().map(ToString::to_string).collect();
            summary(&Formats { in_use: in_use.into(), newest: "0.2.0".into(), obstacles })
        };
        assert!(text("0.2.0", &[]).contains("No upgrade is in progress"));
        assert!(text("0.1.0", &[]).contains("upgrade --finish"));
        assert!(text("0.1.0", &["broker 2 runs Tidemill 0.1.0"]).contains("yet: broker 2 runs"));
    }
}
