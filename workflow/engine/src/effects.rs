//! The effects of an entry outside of the partition: answers, pushed jobs, notifications, and commands for other
//! partitions.
//!
//! The partition sends them when the entry is committed. They are encoded into one reusable buffer.

use tidemill_record::frame::FrameKind;
use tidemill_record::value::{Value, record_value};

record_value! {
    /// A command for another partition: an encoded record without a position.
    SendFrame {
        /// The receiving partition.
        shown partition_id: i32 = -1, "partitionId";
        /// The encoded record.
        shown record: &'a [u8] = &[], "record";
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Frame(FrameKind),
    Send,
}

/// An effect, which borrows from the buffer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Effect<'a> {
    /// A frame for a gateway thread.
    Frame(FrameKind, &'a [u8]),
    /// A command for another partition.
    Send(SendFrame<'a>),
}

/// The effects of an entry, in order.
#[derive(Debug, Default)]
pub struct Effects {
    bytes: Vec<u8>,
    items: Vec<(Kind, u32, u32)>,
    /// Commands that are sent after all other effects.
    last: Vec<(Kind, u32, u32)>,
}

/// A savepoint of [`Effects`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct EffectsSavepoint {
    items: usize,
    last: usize,
    bytes: usize,
}

impl Effects {
    /// Removes all effects and keeps the allocated memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.items.clear();
        self.last.clear();
    }

    /// The number of effects.
    pub fn len(&self) -> usize {
        self.items.len() + self.last.len()
    }

    /// Whether there are no effects.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The effects in order.
    pub fn iter(&self) -> impl Iterator<Item = Effect<'_>> {
        self.items.iter().chain(&self.last).map(|(kind, start, end)| {
            let bytes = &self.bytes[*start as usize..*end as usize];
            match kind {
                Kind::Frame(frame) => Effect::Frame(*frame, bytes),
                Kind::Send => Effect::Send(SendFrame::take(bytes).expect("encoded by this buffer")),
            }
        })
    }

    /// The frames that announce available jobs.
    pub fn notifications(&self) -> impl Iterator<Item = &[u8]> {
        let items = self.items.iter().filter(|(kind, ..)| *kind == Kind::Frame(FrameKind::JobsAvailable));
        items.map(|(_, start, end)| &self.bytes[*start as usize..*end as usize])
    }

    pub(crate) fn frame<'a>(&mut self, kind: FrameKind, value: &impl Value<'a>) {
        self.put(Kind::Frame(kind), value);
    }

    pub(crate) fn send(&mut self, frame: &SendFrame<'_>) {
        assert!(frame.partition_id > 0, "commands go to partitions, which are numbered from 1");
        self.put(Kind::Send, frame);
    }

    /// Like [`Self::send`], but the command is sent after all other effects of the entry.
    pub(crate) fn send_after_others(&mut self, frame: &SendFrame<'_>) {
        self.send(frame);
        let sent = self.items.pop().expect("it was just sent");
        self.last.push(sent);
    }

    /// Withdraws the latest command of [`Self::send_after_others`] if `take` returns true for it.
    pub(crate) fn withdraw_last(&mut self, take: impl FnOnce(SendFrame<'_>) -> bool) {
        self.last.pop_if(|(_, start, end)| {
            take(
                SendFrame::take(&self.bytes[*start as usize..*end as usize]).expect("encoded by this buffer"),
            )
        });
    }

    fn put<'a>(&mut self, kind: Kind, value: &impl Value<'a>) {
        let start = self.bytes.len();
        value.put(&mut self.bytes);
        assert!(self.bytes.len() <= u32::MAX as usize, "effects of one entry are bounded by its bytes");
        self.items.push((kind, start as u32, self.bytes.len() as u32));
    }

    /// Creates a savepoint.
    pub(crate) fn savepoint(&self) -> EffectsSavepoint {
        EffectsSavepoint { items: self.items.len(), last: self.last.len(), bytes: self.bytes.len() }
    }

    /// Removes the effects after a savepoint.
    pub(crate) fn roll_back_to(&mut self, savepoint: EffectsSavepoint) {
        assert!(
            savepoint.items <= self.items.len() && savepoint.bytes <= self.bytes.len(),
            "cannot truncate forward"
        );
        self.items.truncate(savepoint.items);
        self.last.truncate(savepoint.last);
        self.bytes.truncate(savepoint.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_record::frame::JobsAvailableFrame;

    #[test]
    fn effects_keep_their_order_and_can_be_rolled_back() {
        let mut effects = Effects::default();
        effects.frame(FrameKind::JobsAvailable, &JobsAvailableFrame { job_type: "a", partition_id: 1 });
        let savepoint = effects.savepoint();
        effects.send(&SendFrame { partition_id: 2, record: b"record" });
        assert_eq!(effects.len(), 2);
        assert_eq!(
            effects.iter().nth(1),
            Some(Effect::Send(SendFrame { partition_id: 2, record: b"record" }))
        );
        effects.roll_back_to(savepoint);
        assert_eq!(effects.len(), 1);
        effects.send_after_others(&SendFrame { partition_id: 3, record: b"last" });
        effects.send(&SendFrame { partition_id: 2, record: b"record" });
        let last = effects.iter().last();
        assert_eq!(last, Some(Effect::Send(SendFrame { partition_id: 3, record: b"last" })));
        effects.roll_back_to(savepoint);
        assert_eq!(effects.len(), 1);
        effects.clear();
        assert!(effects.is_empty());
    }
}
