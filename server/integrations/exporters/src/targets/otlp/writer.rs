//! Sends the spans of a batch, and isolates those that the receiver rejects.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tidemill_core::ids::PartitionId;
use tidemill_record::print::print_record;
use tidemill_sinks::Failure;

use super::sender::{Outcome, Sender};
use super::spans::Spans;
use super::tracker::Ended;
use crate::dead_letters::{DeadLetter, DeadLetters};
use crate::exporter::Replay;
use crate::rejections::{Rejection, WriteError, write_splitting};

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
    pub partition: PartitionId,
    /// The setting `batch-bytes`.
    pub bytes_max: usize,
    pub dead_letters: DeadLetters,
}

impl SpanWriter {
    /// Returns when each span has been accepted, or written to the dead-letter file.
    pub fn write(&self, Request { elements, encoded }: &Request) -> Result<(), Failure> {
        let send = |part: &[Ended]| match part.len() {
            0 => Ok(self.sender.test().map(|_| Vec::new())?),
            count if count == elements.len() => self.send(part, encoded),
            _ => self.send(part, &self.spans.request(part)),
        };
        let rejections = write_splitting(elements, &self.dead_letters.streak, send)?;
        rejections.into_iter().try_for_each(|(index, reason)| self.reject(&elements[index], reason))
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
            Outcome::PartlyRejected(_, reason) => {
                Ok((0..elements.len()).map(|index| (index, reason.clone())).collect())
            }
        }
    }

    fn reject(&self, ended: &Ended, reason: String) -> Result<(), Failure> {
        let mut json = String::new();
        print_record(self.partition, &ended.record(), &mut json).map_err(Failure::of)?;
        let request = Some(STANDARD.encode(self.spans.request(std::slice::from_ref(ended))));
        self.dead_letters.keep(&DeadLetter {
            reason,
            record: serde_json::from_str(&json).map_err(Failure::of)?,
            request,
        })
    }
}

/// Repeats the stored requests. Entries from release 0.3, and those for a partial success, have none.
pub fn replay(sender: &Sender, Replay { letters, dead_letters, .. }: Replay<'_>) -> Result<(), Failure> {
    for letter in letters {
        let request = letter.request.as_ref().and_then(|text| STANDARD.decode(text).ok());
        match request.map(|request| sender.send(&request)).transpose()? {
            Some(Outcome::Accepted) => {}
            Some(Outcome::Invalid(reason) | Outcome::PartlyRejected(_, reason)) => {
                dead_letters.keep(&DeadLetter {
                    reason,
                    record: letter.record,
                    request: letter.request.clone(),
                })?;
            }
            None => dead_letters.keep(letter)?,
        }
    }
    Ok(())
}
