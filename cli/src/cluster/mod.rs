//! `tidemill cluster`: plans, shows and changes a cluster.

mod bootstrap;
pub mod certificates;
mod change;
mod failover;
mod force;
mod isolate;
mod members;
mod peer_port;
mod plan;
mod repairs;
mod status;
mod upgrade;

use clap::Subcommand;
use tidemill_api::cluster::{LeaderMove, ReplicaMove};

use super::CliError;
use super::connection::Connection;
use super::output::table_of;

fn print_moves(moves: &[ReplicaMove]) {
    table_of!(moves, |it| "PARTITION": it.partition, "FROM": it.from, "TO": it.to);
}

fn print_leader_moves(moves: &[LeaderMove]) {
    table_of!(moves, |it| "PARTITION": it.partition, "FROM": it.from, "TO": it.to);
}

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Preview how partitions would be distributed in a cluster of a given size
    Plan(plan::Arguments),
    /// Create a cluster from brokers that were started with --await-bootstrap
    ///
    /// Run this command once, after you have started all initial brokers. It changes nothing if one of them does not respond
    /// or belongs to a cluster already.
    Bootstrap(bootstrap::Arguments),
    /// Show the brokers and the leader of each partition
    Status(Connection),
    /// Transfer the leadership of a partition to another replica
    Transfer(change::Transfer),
    /// Transfer the leadership of each partition to its preferred broker
    Rebalance(Connection),
    /// Change the brokers, the replication factor or the preferred zones of a running cluster
    ///
    /// The new replication factor applies to the topic that you specify with --topic, and otherwise to all topics. Use
    /// --dry-run to see the moves and warnings first. The command is refused if the change is unsafe.
    ///
    /// The cluster completes the change even if brokers restart or this command is interrupted. Repeat the command to wait
    /// for the remaining moves, or use --cancel to return to the previous state.
    Change(members::Change),
    /// Add a broker to a running cluster
    ///
    /// Start the new broker with --join first. The partitions are then redistributed as if the cluster had been created
    /// with this broker. They move one at a time: the new replica catches up before it votes, and then the old replica is
    /// removed.
    ///
    /// The cluster completes the change even if brokers restart or this command is interrupted. Repeat the command to wait
    /// for the remaining moves.
    AddNode(members::Arguments),
    /// Remove a broker from a running cluster
    ///
    /// The broker's partitions move to the other brokers one at a time, whether or not it is running. Afterward it holds no
    /// data and can be shut down. The command is refused if fewer brokers would remain than the replication factor requires.
    RemoveNode(members::Arguments),
    /// Continue without a lost zone, and keep all acknowledged commands
    ///
    /// Run this command against a broker in the surviving zone. The surviving replicas take over each partition, and the
    /// lost zone's brokers are removed from the cluster. The command is refused if that zone still responds, or if a
    /// partition could lose acknowledged commands. If it is interrupted, repeat it.
    ///
    /// Never fail over in both zones. If they are only disconnected, each would continue as a separate cluster.
    Failover(failover::Arguments),
    /// Restore a zone after a failover
    ///
    /// Start the zone's brokers first, either with their old disks, or with empty disks and --join. The command adds them
    /// to the cluster and restores the replication factors and the preferred zones.
    ///
    /// The cluster completes the change even if brokers restart or this command is interrupted. Repeat the command to wait
    /// for the remaining moves.
    Failback(members::Failback),
    /// Create a CA and a certificate for each broker, for TLS between brokers
    ///
    /// Existing files are never overwritten. To renew a broker's certificate, delete it and run the command again.
    Certificates(certificates::Arguments),
    /// Show the progress of a rolling upgrade, or finalize it
    ///
    /// Brokers of two releases can work together while you replace them one at a time. Until the upgrade is finalized, the
    /// new release writes only formats that the old release can read, so you can still roll back. Features that need newer
    /// formats are refused.
    Upgrade(upgrade::Arguments),
    /// Recover partitions that have permanently lost their quorum
    ///
    /// Run this command on the data directory of a stopped, surviving broker. Without --yes, it only shows the action for
    /// each partition and the data that may be lost. With --yes, it schedules the recovery: when the broker starts, the
    /// replica with the longest log continues on its own. The other replicas rejoin as followers automatically, with empty
    /// disks or with their old ones. Conflicting data on old disks is moved to `superseded-journal` and
    /// `superseded-snapshots` in the partition's directory. Partitions that still have a quorum are not changed.
    ///
    /// If several brokers survive, the command needs the state of each one. Run it on each of them with `--output json`, and
    /// pass the other brokers' output with --survivor.
    ///
    /// The command is refused if a lost broker responds at its last known address and still has its data. Make sure that
    /// brokers which this machine cannot reach are shut down. If a majority of them is running and can reach clients, they
    /// continue independently. Everything they process is discarded when they reconnect to a survivor.
    Force(force::Arguments),
    /// Make a copied or restored data directory safe to start for a test or a restore drill
    ///
    /// From then on, the broker on this directory runs alone. Whatever its configuration says, it contacts no other brokers,
    /// runs no sinks or connectors, and uses no store for backups, documents or secrets. This cannot be undone.
    Isolate(isolate::Arguments),
    /// Let a restored cluster run its connectors and sinks
    ///
    /// Run this command only if the original cluster has stopped for good. Otherwise, both would make the same calls.
    ReplaceOriginal(Connection),
    /// Set back partitions whose logs are ahead of the clock
    ///
    /// After a leader's clock was ahead, the time of its partition stands still, and timers do not fire. Check the clocks of
    /// the brokers before you run this command.
    ResetClock(Connection),
    /// Stop reporting the losses of data that `tidemill status` lists
    AcknowledgeLoss(Connection),
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Plan(arguments) => plan::run(arguments),
        Verb::Status(connection) => status::run(connection),
        Verb::Transfer(arguments) => change::transfer(arguments),
        Verb::Rebalance(connection) => change::rebalance(connection),
        Verb::AddNode(arguments) => members::change_one("add-node", arguments),
        Verb::RemoveNode(arguments) => members::change_one("remove-node", arguments),
        Verb::Change(arguments) => members::change(arguments),
        Verb::Failover(arguments) => failover::run(arguments),
        Verb::Failback(arguments) => members::fail_back(arguments),
        Verb::Certificates(arguments) => certificates::run(arguments),
        Verb::Upgrade(arguments) => upgrade::run(arguments),
        Verb::Force(arguments) => force::run(arguments),
        Verb::Bootstrap(arguments) => bootstrap::run(arguments),
        Verb::Isolate(arguments) => isolate::run(arguments),
        Verb::ReplaceOriginal(connection) => repairs::replace_original(connection),
        Verb::ResetClock(connection) => repairs::reset_clock(connection),
        Verb::AcknowledgeLoss(connection) => repairs::acknowledge_loss(connection),
    }
}
