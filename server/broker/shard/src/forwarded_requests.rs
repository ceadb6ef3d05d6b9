//! Requests that were handed to another broker and are not answered yet.
//!
//! The sender hears that the outcome is unknown when a connection between the two is lost, the one for answers
//! included, or when another broker leads the partition meanwhile and the one that has the request stays silent: a
//! process that is stopped keeps its connections for seconds, far longer than it takes to replace it.

use std::collections::HashMap;

use tidemill_core::limits::OPEN_REQUEST_COUNT_MAX;

use tidemill_cluster::Leaders;

/// What a leader that lives has to answer once it leads no more: it settles all it has when it learns of it, and the
/// answer is on its way as long as the news was.
const ANSWER_NS_MAX: u64 = 100_000_000;

/// A broker, and what [`tidemill_net::PeerHub::losses`] said of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Asked {
    /// The broker.
    pub node: u32,
    /// Answers sent before this has grown may not come.
    pub losses: u64,
}

/// Who has a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Holder {
    asked: Asked,
    partition: u32,
    /// Given up from then on; `u64::MAX` while that broker leads.
    until_ns: u64,
}

/// The requests, as the gateway threads know them.
#[derive(Debug)]
pub struct ForwardedRequests {
    requests: HashMap<(u8, i64), Holder>,
    /// Brokers that have some.
    asked: Vec<Asked>,
    /// Of the leaders that were looked at.
    leaders_version: u64,
    deadline_ns: u64,
}

impl Default for ForwardedRequests {
    fn default() -> Self {
        Self { requests: HashMap::new(), asked: Vec::new(), leaders_version: 0, deadline_ns: u64::MAX }
    }
}

impl ForwardedRequests {
    /// Whether no more may be forwarded.
    pub fn is_full(&self) -> bool {
        self.requests.len() >= OPEN_REQUEST_COUNT_MAX
    }

    /// A request was handed to the leader of its partition.
    pub fn add(&mut self, request: (u8, i64), asked: Asked, partition: u32) {
        self.requests.insert(request, Holder { asked, partition, until_ns: u64::MAX });
        if !self.asked.contains(&asked) {
            self.asked.push(asked);
        }
    }

    /// It is answered.
    pub fn remove(&mut self, request: (u8, i64)) {
        self.requests.remove(&request);
    }

    /// When [`ForwardedRequests::take_lost`] has something to do, also if nothing else happens.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        (self.deadline_ns != u64::MAX).then_some(self.deadline_ns)
    }

    /// Takes out those that no broker can be expected to answer.
    pub fn take_lost(
        &mut self,
        now_ns: u64,
        leaders: &Leaders,
        losses: impl Fn(u32) -> Option<u64>,
        lost: &mut Vec<(u8, i64)>,
    ) {
        let version = leaders.version();
        let has_changed = version != self.leaders_version;
        let is_due = now_ns >= self.deadline_ns;
        let may_answer = |asked: &Asked| losses(asked.node) == Some(asked.losses);
        if !has_changed && !is_due && self.asked.iter().all(may_answer) {
            return;
        }
        self.leaders_version = version;
        self.deadline_ns = u64::MAX;
        self.asked.retain(may_answer);
        let (asked, deadline_ns) = (&self.asked, &mut self.deadline_ns);
        self.requests.retain(|request, holder| {
            let leads_still =
                leaders.leader(holder.partition).is_none_or(|(node, _)| node == holder.asked.node);
            if !leads_still && holder.until_ns == u64::MAX {
                holder.until_ns = now_ns + ANSWER_NS_MAX;
            }
            let stays = asked.contains(&holder.asked) && now_ns < holder.until_ns;
            if stays {
                *deadline_ns = holder.until_ns.min(*deadline_ns);
            } else {
                lost.push(*request);
            }
            stays
        });
        // The map's order differs from run to run.
        lost.sort_unstable();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: u32 = 1;

    fn asked(node: u32) -> Asked {
        Asked { node, losses: 0 }
    }

    fn lost(
        forwarded: &mut ForwardedRequests,
        now_ns: u64,
        leaders: &Leaders,
        connected: &[u32],
    ) -> Vec<i64> {
        let mut lost = Vec::new();
        forwarded.take_lost(now_ns, leaders, |node| connected.contains(&node).then_some(0), &mut lost);
        let mut ids: Vec<i64> = lost.into_iter().map(|(_, id)| id).collect();
        ids.sort_unstable();
        ids
    }

    #[test]
    fn a_lost_connection_loses_what_went_over_it() {
        let (mut forwarded, leaders) = (ForwardedRequests::default(), Leaders::new(2));
        forwarded.add((0, 1), asked(2), PARTITION);
        forwarded.add((0, 2), asked(3), PARTITION);
        assert!(lost(&mut forwarded, 0, &leaders, &[2, 3]).is_empty());
        assert_eq!(lost(&mut forwarded, 0, &leaders, &[3]), [1]);
        assert!(lost(&mut forwarded, 0, &leaders, &[3]).is_empty());
    }

    /// A broker that came back had its answers sent to the process of before, and its clients waited for ever.
    #[test]
    fn a_lost_connection_for_answers_loses_what_was_asked_before() {
        let (mut forwarded, leaders, mut lost) = (ForwardedRequests::default(), Leaders::new(2), Vec::new());
        forwarded.add((0, 1), Asked { node: 2, losses: 4 }, PARTITION);
        forwarded.add((0, 2), Asked { node: 2, losses: 5 }, PARTITION);
        forwarded.take_lost(0, &leaders, |_| Some(5), &mut lost);
        assert_eq!(lost, [(0, 1)]);
    }

    #[test]
    fn a_leader_that_was_replaced_and_is_silent_is_not_waited_for() {
        let (mut forwarded, leaders) = (ForwardedRequests::default(), Leaders::new(2));
        leaders.note(PARTITION, 2, 1);
        forwarded.add((0, 1), asked(2), PARTITION);
        forwarded.add((0, 2), asked(2), PARTITION);
        forwarded.add((0, 3), asked(2), PARTITION + 1);
        assert!(lost(&mut forwarded, 5, &leaders, &[2, 3]).is_empty());
        assert_eq!(forwarded.next_deadline_ns(), None);
        leaders.note(PARTITION, 3, 2);
        assert!(lost(&mut forwarded, 10, &leaders, &[2, 3]).is_empty());
        assert_eq!(forwarded.next_deadline_ns(), Some(10 + ANSWER_NS_MAX));
        // One is answered in time.
        forwarded.remove((0, 2));
        forwarded.add((0, 4), asked(3), PARTITION);
        assert!(lost(&mut forwarded, 9 + ANSWER_NS_MAX, &leaders, &[2, 3]).is_empty());
        assert_eq!(lost(&mut forwarded, 10 + ANSWER_NS_MAX, &leaders, &[2, 3]), [1]);
        assert_eq!(forwarded.next_deadline_ns(), None);
        assert!(lost(&mut forwarded, u64::MAX - 1, &leaders, &[2, 3]).is_empty());
    }
}
