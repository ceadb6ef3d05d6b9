//! Simulated clients that record their responses, so that tests can check them later.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_partition::EffectKind;
use tidemill_record::RejectionType;
use tidemill_record::frame::{AnswerFrame, FrameKind, RefusalFrame};
use tidemill_record::value::Value;

const ABORTED: i32 = 10;

#[derive(Default)]
pub struct Clients {
    pub next: i64,
    /// Pending requests, and the replica that accepted each.
    pub open: BTreeMap<i64, usize>,
    pub done: BTreeSet<i64>,
    pub rejected: BTreeSet<i64>,
    pub unknown: BTreeSet<i64>,
    /// Requests that may be refused without any effect, such as queries.
    pub refusable: BTreeSet<i64>,
    /// All other frames that were released: the replica, the frame's tag and its bytes.
    pub other_frames: Vec<(usize, u32, Vec<u8>)>,
}

impl Clients {
    pub fn take(&mut self, node: usize, kind: EffectKind, bytes: &[u8]) {
        let EffectKind::Frame(tag) = kind else { return };
        match FrameKind::from_tag(tag) {
            Some(FrameKind::Answer) => {
                let answer = AnswerFrame::take(bytes).expect("a valid response");
                let asked = self.open.remove(&answer.request_id);
                assert_eq!(
                    asked,
                    Some(node),
                    "request {} gets one response, from the replica that accepted it",
                    answer.request_id
                );
                let done = answer.rejection_type == RejectionType::NullVal;
                if done { &mut self.done } else { &mut self.rejected }.insert(answer.request_id);
            }
            Some(FrameKind::Refusal) => {
                let refusal = RefusalFrame::take(bytes).expect("a valid refusal");
                if self.refusable.remove(&refusal.request_id) {
                    return self.other_frames.push((node, tag, bytes.to_vec()));
                }
                assert_eq!(refusal.code, ABORTED, "an accepted command must not be refused as retryable");
                assert_eq!(self.open.remove(&refusal.request_id), Some(node));
                self.unknown.insert(refusal.request_id);
            }
            _ => self.other_frames.push((node, tag, bytes.to_vec())),
        }
    }
}
