//! Handles received updates. Newer information replaces the known one and is passed on.

use super::MEMBER_COUNT_MAX;
use super::machine::{Entry, Event, Gossip, PROBE_INTERVAL_MS, SUSPICION_INTERVALS};
use super::member::{Member, MemberState, Status};
use super::message::{Body, Destination, Update};

impl Gossip {
    pub(super) fn merge(&mut self, update: Update) {
        match update {
            Update::Member(member) if member.node == self.node() => self.refute(&member),
            Update::Member(member) => self.merge_member(member),
            Update::Status { node, epoch, status } if node == self.node() => {
                self.refute_status(epoch, &status)
            }
            Update::Status { node, epoch, status } => self.merge_status(node, epoch, status),
        }
    }

    /// Another member considers this one gone, or knows a higher incarnation from an earlier run.
    fn refute(&mut self, received: &Member) {
        let node = self.node();
        let own = &mut self.members.get_mut(&node).expect("a member knows itself").member;
        assert!(own.state == MemberState::Alive, "a member that has left ignores updates");
        let suspected = received.state != MemberState::Alive && received.incarnation >= own.incarnation;
        let is_newer_run = received.incarnation > own.incarnation;
        if suspected || is_newer_run {
            // At the maximum incarnation no refutation is possible.
            own.incarnation = received.incarnation.saturating_add(1);
            let update = Update::Member(own.clone());
            self.updates.add(update);
        }
    }

    fn merge_member(&mut self, received: Member) {
        let node = received.node;
        if !self.members.contains_key(&node) && !self.has_room() {
            return;
        }
        let suspect_since_ms = self.now_ms;
        match self.members.get_mut(&node) {
            None => {
                let entry = Entry { member: received.clone(), suspect_since_ms, status: None };
                self.members.insert(node, entry);
                self.output.events.push(Event::Member(node));
                if received.state == MemberState::Alive {
                    // A request may follow at once, and the other member must know where to send the answer.
                    self.send(Destination::Node(node), Body::Sync { answer: false });
                }
            }
            Some(entry) => {
                let known = &entry.member;
                if (received.incarnation, received.state) <= (known.incarnation, known.state) {
                    return;
                }
                let differs = Member { incarnation: known.incarnation, ..received.clone() } != *known;
                entry.member = received.clone();
                entry.suspect_since_ms = suspect_since_ms;
                if differs {
                    self.output.events.push(Event::Member(node));
                }
            }
        }
        self.updates.add(Update::Member(received));
    }

    /// Whether there is room for a new member. If necessary, a member that is gone is removed.
    fn has_room(&mut self) -> bool {
        if self.members.len() < MEMBER_COUNT_MAX {
            return true;
        }
        let gone = self.others(|member| !member.state.is_reachable());
        let Some(gone) = gone.first() else { return false };
        self.members.remove(gone);
        self.updates.remove(*gone);
        true
    }

    fn merge_status(&mut self, node: u32, epoch: u64, status: Status) {
        let Some(entry) = self.members.get_mut(&node) else { return };
        let known = entry.status.as_ref().map(|(epoch, status)| (*epoch, status.version));
        if known.is_some_and(|known| (epoch, status.version) <= known) {
            return;
        }
        entry.status = Some((epoch, status.clone()));
        self.output.events.push(Event::Status(node));
        self.updates.add(Update::Status { node, epoch, status });
    }

    /// Handles a status of this member from an earlier run with a later epoch, after a clock was set back: the current
    /// status gets a newer epoch.
    fn refute_status(&mut self, epoch: u64, received: &Status) {
        let node = self.node();
        let own = self.members.get_mut(&node).expect("a member knows itself");
        let (own_epoch, status) = own.status.as_mut().expect("a member has words of its own");
        if (epoch, received.version) <= (*own_epoch, status.version) {
            return;
        }
        *own_epoch = epoch.saturating_add(1);
        let update = Update::Status { node, epoch: *own_epoch, status: status.clone() };
        self.updates.add(update);
    }

    /// Declares suspects dead whose time to refute has passed.
    pub(super) fn expire_suspects(&mut self) {
        let log = u64::from(usize::BITS - self.members.len().leading_zeros());
        let timeout_ms = SUSPICION_INTERVALS * log * PROBE_INTERVAL_MS;
        let now_ms = self.now_ms;
        let due = |entry: &&mut Entry| {
            entry.member.state == MemberState::Suspect && entry.suspect_since_ms + timeout_ms <= now_ms
        };
        for entry in self.members.values_mut().filter(due) {
            entry.member.state = MemberState::Dead;
            self.updates.add(Update::Member(entry.member.clone()));
            self.output.events.push(Event::Member(entry.member.node));
        }
    }
}
