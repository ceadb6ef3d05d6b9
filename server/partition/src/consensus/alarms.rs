//! Alarms and changes of consensus as text for people. Brokers count from 0 there, as in all verbs, and from 1 in
//! consensus.

use tidemill_raft::{Alarm, Change, NodeId};

/// The broker's number for people.
fn broker(id: NodeId) -> u64 {
    assert!(id.is_some(), "a broker has a number");
    id.get() - 1
}

/// An alarm as a line of the log.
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
        Alarm::SuspectTailDismissed { last } => format!(
            "writes up to entry {last} were in progress at the last shutdown and are not on disk; if they were \
             acknowledged, the disk lost them"
        ),
    }
}

/// The steps of a change of the group as a part of a line.
pub(crate) fn steps_text(steps: &[Change]) -> String {
    let told = steps.iter().map(|step| match *step {
        Change::Voter(id) => format!("broker {} becomes a voter", broker(id)),
        Change::Learner(id) => format!("broker {} becomes a learner", broker(id)),
        Change::Remove(id) => format!("broker {} is removed", broker(id)),
        Change::Update(id) => format!("broker {} is updated", broker(id)),
    });
    told.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replica 3 of consensus is on the broker that all verbs call 2.
    #[test]
    fn brokers_have_the_numbers_of_the_verbs() {
        let text = alarm_text(&Alarm::PeerLostDisk { peer: NodeId::new(3) });
        assert_eq!(text, "broker 2 lost its disk; it will vote again once it has caught up");
        let steps = [Change::Voter(NodeId::new(4)), Change::Remove(NodeId::new(1))];
        assert_eq!(steps_text(&steps), "broker 3 becomes a voter, broker 0 is removed");
    }
}
