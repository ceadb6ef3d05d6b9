//! Sends the spans of a batch, and isolates those that the receiver rejects.

use std::sync::Arc;

use serde_json::json;
use tidemill_record::print::print_record;
use tidemill_sinks::Failure;

use super::sender::{Outcome, Sender};
use super::spans::Spans;
use super::tracker::Ended;
use crate::dead_letters::DeadLetters;
use crate::documents::{Rejection, WriteError, write_splitting};

/// Ended elements, and the export request with their spans.
#[derive(Default)]
pub struct Request {
    pub elements: Vec<Ended>,
    pub encoded: Vec<u8>,
}

/// Writes the requests of one partition.
pub struct SpanWriter {
    pub sender: Sender,
    pub spans: Arc<Spans>,
    pub partition: u32,
    /// The setting `batch-bytes`.
    pub bytes_max: usize,
    pub dead_letters: DeadLetters,
}

impl SpanWriter {
    /// Returns when each span has been accepted, or written to the dead-letter file.
    pub fn write(&self, Request { elements, encoded }: &Request) -> Result<(), Failure> {
        let send = |part: &[Ended]| {
            if part.len() == elements.len() {
                self.send(part, encoded)
            } else {
                self.send(part, &self.spans.request(part))
            }
        };
        write_splitting(elements, send, |ended, reason| self.reject(ended, reason))
    }

    fn send(&self, elements: &[Ended], request: &[u8]) -> Result<Vec<Rejection>, WriteError> {
        if request.len() > self.bytes_max && elements.len() > 1 {
            return Err(WriteError::Rejected("the request exceeds batch-bytes".to_owned()));
        }
        match self.sender.send(request)? {
            Outcome::Accepted => Ok(Vec::new()),
            Outcome::Invalid(reason) => Err(WriteError::Rejected(reason)),
            Outcome::PartlyRejected(count, reason) if count < elements.len() => {
                // The response does not identify the rejected spans, and OTLP forbids sending them again.
                let range = json!({
                    "partitionId": self.partition,
                    "firstPosition": elements[0].header.position,
                    "lastPosition": elements[elements.len() - 1].header.position,
                    "spans": elements.len(),
                    "rejectedSpans": count,
                });
                self.dead_letters.add(&range.to_string(), &reason)?;
                Ok(Vec::new())
            }
            Outcome::PartlyRejected(_, reason) | Outcome::Rejected(reason) => {
                Ok((0..elements.len()).map(|index| (index, reason.clone())).collect())
            }
        }
    }

    fn reject(&self, ended: &Ended, reason: &str) -> Result<(), Failure> {
        let mut json = String::new();
        print_record(self.partition, &ended.record(), &mut json).map_err(Failure::of)?;
        self.dead_letters.add(&json, reason)
    }
}
