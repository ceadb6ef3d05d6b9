//! Formats Raft's alarms and configuration changes for the broker log. Broker IDs start at 0 there, as in the CLI,
//! whereas Raft's node IDs start at 1.

use tidemill_core::ids::BrokerId;
use tidemill_raft::{Alarm, Change, NodeId};

/// The broker ID of a Raft node.
pub(crate) fn broker(id: NodeId) -> BrokerId {
    id.broker().expect("a broker has a node ID")
}

/// Formats an alarm as a log message.
pub(crate) fn alarm_text(alarm: &Alarm) -> String {
    match *alarm {
        Alarm::BrokenAppend { from } => {
            format!("dropped inconsistent entries from broker {}", broker(from))
        }
        Alarm::Diverged { from, index } => {
            format!("committed entry {index} differs between this replica and the leader, broker {}", broker(from))
        }
        Alarm::TailLost { last } => {
            format!("acknowledged entries up to {last} are missing from the end of the log")
        }
        Alarm::PeerLostDisk { peer } => {
            format!("broker {} lost its disk; it will vote again once it has caught up", broker(peer))
        }
        Alarm::Superseded { term } => {
            format!("a forced recovery in term {term} excluded this replica from the group")
        }
        Alarm::Outvoted { index } => format!(
            "a majority of the group committed a different entry {index} than this replica, which can happen when \
             brokers are restored to different points in time"
        ),
        Alarm::DiskOutdated => {
            "this disk is an outdated copy of one that the group considers lost; the replica will not vote until it has rejoined"
                .to_owned()
        }
        Alarm::RollbackAccepted => {
            "this disk is an old copy or has lost log files, and no majority of intact replicas remains; the partition \
             continues with the most recent log, which may lack acknowledged commands"
                .to_owned()
        }
        Alarm::SuspectTailDismissed { last } => format!(
            "writes up to entry {last} were in progress at the last shutdown and are not on disk; if they were \
             acknowledged, the disk lost them"
        ),
    }
}

/// Formats the steps of a configuration change for a log message.
pub(crate) fn steps_text(steps: &[Change]) -> String {
    let texts = steps.iter().map(|step| match *step {
        Change::Voter(id) => format!("broker {} becomes a voter", broker(id)),
        Change::Learner(id) => format!("broker {} becomes a learner", broker(id)),
        Change::Remove(id) => format!("broker {} is removed", broker(id)),
        Change::Update(id) => format!("broker {} is updated", broker(id)),
    });
    texts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Raft node 3 is broker 2 in the CLI.
    #[test]
    fn broker_ids_match_the_cli() {
        let text = alarm_text(&Alarm::PeerLostDisk { peer: NodeId::new(3) });
        assert_eq!(text, "broker 2 lost its disk; it will vote again once it has caught up");
        let steps = [Change::Voter(NodeId::new(4)), Change::Remove(NodeId::new(1))];
        assert_eq!(steps_text(&steps), "broker 3 becomes a voter, broker 0 is removed");
    }
}
