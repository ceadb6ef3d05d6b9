//! Passes notifications of available jobs to the gateway.
//!
//! The gateway threads share what they know, so one of them is enough. A notification goes to the thread that gets the next
//! response, which has to wake up anyway.

use tidemill_core::ring::{ClaimError, Outbox};
use tidemill_record::frame::{FrameKind, JobsAvailableFrame, encoded};

/// More notifications than this are replaced by an [`invalidation`].
const QUEUED_BYTES_MAX: usize = 1 << 20;

pub(super) const TAG: u32 = FrameKind::JobsAvailable as u32;

/// The frame that says that notifications may have been lost.
pub(super) fn invalidation() -> Vec<u8> {
    encoded(&JobsAvailableFrame::default())
}

#[derive(Default)]
pub(super) struct JobNotifications {
    bytes: Vec<u8>,
    /// The offset of each frame.
    starts: Vec<usize>,
}

impl JobNotifications {
    pub(super) fn push(&mut self, frame: &[u8]) {
        if self.bytes.len() > QUEUED_BYTES_MAX {
            (self.bytes, self.starts) = (invalidation(), vec![0]);
        }
        self.starts.push(self.bytes.len());
        self.bytes.extend_from_slice(frame);
    }

    /// Sends as many as the outbox takes. Their order does not matter.
    #[inline]
    pub(super) fn send_to(&mut self, gateway: &mut Outbox) {
        while let Some(start) =
            self.starts.pop_if(|start| gateway.send(TAG, &self.bytes[*start..]) != Err(ClaimError::Full))
        {
            self.bytes.truncate(start);
        }
    }
}
