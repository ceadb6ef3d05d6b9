//! `tidemill cluster add-node|remove-node`: adds or removes a broker of a running cluster, and waits until the
//! partitions have moved.

use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use tidemill_core::time::Clock;

use crate::connection::Connection;
use crate::{CliError, json, output};

const LOOK_AGAIN: Duration = Duration::from_millis(200);
/// Obstacles to a move are printed after this time. An election, which is normal, is over by then.
const TELL_AFTER_NS: u64 = 10_000_000_000;

/// Options of `add-node` and `remove-node`.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Node ID of the broker
    #[arg(long, value_name = "NODE")]
    node: u32,
    /// Return without waiting for partitions to move, and do not rebalance leaders. `tidemill cluster status` shows the
    /// pending moves
    #[arg(long)]
    no_wait: bool,
    /// Maximum time to wait, in seconds. After that, the remaining moves continue in the background
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    wait_seconds: u64,
    #[command(flatten)]
    connection: Connection,
}

/// Requests the change, waits until the partitions have moved, then rebalances the leaders.
pub fn run(verb: &str, arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let mut done = connection.post_json(&format!("/cluster/{verb}?node={}", arguments.node))?;
    let planned = done.as_object_mut().and_then(|done| done.remove("moves")).unwrap_or_default();
    if !arguments.no_wait {
        // The cluster goes on with an accepted change even if this command fails.
        let later = |what: &str, error: CliError| error.context(what);
        wait(arguments)
            .map_err(|error| later("the change was accepted and continues in the background", error))?;
        let leaders = connection.post_json("/cluster/rebalance");
        let moved = "the partitions have moved, but rebalancing failed; run `tidemill cluster rebalance`";
        done["leaders"] = leaders.map_err(|error| later(moved, error))?;
    }
    done[if arguments.no_wait { "moves" } else { "moved" }] = planned.clone();
    if json::is_requested() {
        json::print(done);
        return Ok(());
    }
    let rows = |list: &Value| -> Vec<Vec<String>> {
        let items = list.as_array().map_or(&[][..], Vec::as_slice);
        items
            .iter()
            .map(|it| ["partition", "from", "to"].map(|key| output::cell(&it[key])).to_vec())
            .collect()
    };
    output::line(&format!("brokers: {}", output::cell(&done["brokers"])));
    output::line(if arguments.no_wait { "partitions to move:" } else { "partitions moved:" });
    output::table(&["PARTITION", "FROM", "TO"], &rows(&planned));
    if !arguments.no_wait {
        output::line("leaders moved:");
        output::table(&["PARTITION", "FROM", "TO"], &rows(&done["leaders"]["moved"]));
    }
    Ok(())
}

/// Describes the moves that are blocked, and why. Empty if there are none.
fn held_up(moves: &Value) -> String {
    let moves = moves.as_array().map_or(&[][..], Vec::as_slice);
    let lacking = moves.iter().filter_map(|it| Some((&it["partition"], it["lacks"].as_str()?)));
    let told = lacking.map(|(partition, lacks)| format!("partition {partition} is waiting for {lacks}"));
    told.collect::<Vec<_>>().join(", ")
}

fn wait(arguments: &Arguments) -> Result<(), CliError> {
    let clock = Clock::system();
    let (mut held, mut since_ns, mut told) = (String::new(), 0, String::new());
    let until_ns = clock.monotonic_ns().saturating_add(arguments.wait_seconds.saturating_mul(1_000_000_000));
    loop {
        // The asked broker may stop meanwhile, so errors are retried; the cluster goes on.
        let failed = match arguments.connection.get_json("/cluster") {
            Ok(cluster) if cluster["moves"] == json!([]) => return Ok(()),
            Ok(cluster) => {
                let now = held_up(&cluster["moves"]);
                if now != held {
                    (held, since_ns) = (now, clock.monotonic_ns());
                }
                None
            }
            Err(error) => Some(error),
        };
        let now_ns = clock.monotonic_ns();
        if now_ns >= until_ns {
            let why = if held.is_empty() { String::new() } else { format!(" ({held})") };
            let text = format!("partitions are still moving{why}; repeat the command to keep waiting");
            return Err(failed.unwrap_or(CliError::Other(text)));
        }
        if !held.is_empty() && held != told && now_ns - since_ns >= TELL_AFTER_NS {
            output::note(&held);
            told.clone_from(&held);
        }
        std::thread::sleep(LOOK_AGAIN);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_that_cannot_move_are_named() {
        let moves = json!([
            {"partition": 5, "lacks": "a leader"}, {"partition": 6, "lacks": null},
            {"partition": 7, "lacks": "broker 4"},
        ]);
        assert_eq!(
            held_up(&moves),
            "partition 5 is waiting for a leader, partition 7 is waiting for broker 4"
        );
        assert_eq!(
            (held_up(&json!([])), held_up(&json!([{"partition": 1}]))),
            (String::new(), String::new())
        );
    }
}
