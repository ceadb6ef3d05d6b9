//! The messages that gateway threads and shards exchange over byte rings.
//!
//! A frame has a kind, which is the tag in the ring, and one of these values. A command frame contains the record value
//! that is written to the log. An answer contains the value of the event that answers the command.

use crate::value::{Value, record_value};
use crate::{Intent, JobKind, List, RejectionType, ValueType};

/// The kinds of frames. Kinds below 64 go to shards, the others to gateway threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum FrameKind {
    /// [`CommandFrame`], then the encoded value of the command.
    Command = 1,
    /// [`StreamOpenFrame`]: opens a stream of jobs.
    StreamOpen = 2,
    /// [`StreamCreditFrame`]: grants credit for more jobs.
    StreamCredit = 3,
    /// [`StreamCreditFrame`], of which only the stream's id counts: closes the stream.
    StreamClose = 4,
    /// [`QueryFrame`]: reads the state. The answer waits until the state that it shows is committed.
    Query = 6,

    /// [`AnswerFrame`], then the encoded value of the answering event.
    Answer = 65,
    /// [`RefusalFrame`]: the command was not appended.
    Refusal = 66,
    /// [`PushFrame`], then the encoded `JobValue`.
    Push = 67,
    /// [`JobsAvailableFrame`]: a job became activatable and no stream took it.
    JobsAvailable = 68,
    /// [`QueryAnswerFrame`].
    QueryAnswer = 69,
}

impl FrameKind {
    /// The kind with this tag.
    pub fn from_tag(tag: u32) -> Option<Self> {
        use FrameKind::*;
        let kinds = [
            Command,
            StreamOpen,
            StreamCredit,
            StreamClose,
            Query,
            Answer,
            Refusal,
            Push,
            JobsAvailable,
            QueryAnswer,
        ];
        kinds.into_iter().find(|kind| *kind as u32 == tag)
    }
}

record_value! {
    /// A client's command for a partition.
    CommandFrame {
        /// Id chosen by the gateway thread, unique on that thread. The answer repeats it.
        shown request_id: i64 = -1, "requestId";
        /// The receiving partition.
        shown partition_id: i32 = -1, "partitionId";
        /// Value type of the command.
        shown value_type: ValueType = ValueType::Job, "valueType";
        /// Number of the command's intent.
        shown intent: i32 = 0, "intent";
        /// Key of the entity; -1 for none.
        shown key: i64 = -1, "key";
        /// The client's operation reference; -1 for none.
        shown operation_reference: i64 = -1, "operationReference";
        /// Encoded value of the command.
        shown value: &'a [u8] = &[], "value";
        /// When the gateway sent the frame, in monotonic nanoseconds; -1 when it was not measured.
        shown sent_ns: i64 = -1, "sentNs";
    }
}

record_value! {
    /// The result of a command.
    AnswerFrame {
        /// The id of the request that this frame answers.
        shown request_id: i64 = -1, "requestId";
        /// The partition that processed the command.
        shown partition_id: i32 = -1, "partitionId";
        /// Type of the rejection; `NullVal` when the command succeeded.
        shown rejection_type: RejectionType = RejectionType::NullVal, "rejectionType";
        /// The reason for the rejection, or the warnings of a successful command, one per line.
        shown message: &'a str = "", "rejectionReason";
        /// Value type of the answering record.
        shown value_type: ValueType = ValueType::Job, "valueType";
        /// Intent of the answering record; for a rejection, that of the command.
        shown intent: i32 = 0, "intent";
        /// Key of the answering record.
        shown key: i64 = -1, "key";
        /// Encoded value of the answering record.
        shown value: &'a [u8] = &[], "value";
        /// The specific cause of a rejection.
        hidden_0_5 cause: crate::RejectionCause = crate::RejectionCause::Other, "cause";
        /// The job that needs retries before the rejected command can succeed; -1 for none.
        hidden_0_5 job_key: i64 = -1, "jobKey";
    }
}

record_value! {
    /// A command that was not appended to the log, with a gRPC status.
    RefusalFrame {
        /// The id of the request that this frame answers.
        shown request_id: i64 = -1, "requestId";
        /// The gRPC status code.
        shown code: i32 = 14, "code";
        /// The status message: the cause, and what the client can do.
        shown message: &'a str = "", "message";
        /// Whether the cause may be over in a moment, so that the gateway tries again before it tells the client.
        shown transient: bool = false, "transient";
        /// The partition to which the gateway has to send a message or a creation instead; 0 for none.
        since_0_3 moved_to: i32 = 0, "movedTo";
    }
}

record_value! {
    /// Opens a stream of jobs.
    StreamOpenFrame {
        /// Id chosen by the gateway thread, unique on that thread.
        shown stream_id: i64 = -1, "streamId";
        /// The job type.
        shown job_type: &'a str = "", "type";
        /// Name of the worker.
        shown worker: &'a str = "", "worker";
        /// How long an activation lasts, ms.
        shown timeout: i64 = -1, "timeout";
        /// Names of the variables to fetch; empty for all.
        shown fetch_variables: List<'a, &'a str> = List::EMPTY, "fetchVariables";
        /// How many jobs may be pushed before a [`StreamCreditFrame`] grants more.
        shown credit: i32 = 0, "credit";
        /// First partition whose jobs are streamed.
        shown first_partition: i32 = 1, "firstPartition";
        /// Number of partitions from the first one on.
        shown partition_count: i32 = i32::MAX, "partitionCount";
        /// Patterns of the processes whose jobs are streamed; empty for all.
        since_0_2 process_ids: List<'a, &'a str> = List::EMPTY, "processIds";
        /// Whether each job gets a lease token.
        since_0_3 with_lease: bool = false, "withLease";
    }
}

record_value! {
    /// Grants credit to a stream, or closes it.
    StreamCreditFrame {
        /// Id of the stream.
        shown stream_id: i64 = -1, "streamId";
        /// How many more jobs may be pushed. Below zero: none at all, until the stream is opened again.
        shown credit: i32 = 0, "credit";
        /// The job type, for traces; empty when it is not needed.
        shown job_type: &'a str = "", "type";
    }
}

record_value! {
    /// Notifies gateways that a partition has a job that no stream took.
    JobsAvailableFrame {
        /// The job type. If it is empty, notifications may have been lost, and any partition may have jobs of any type.
        shown job_type: &'a str = "", "type";
        /// The partition that has the job.
        shown partition_id: i32 = -1, "partitionId";
    }
}

record_value! {
    /// A job that is pushed to a stream.
    PushFrame {
        /// Id of the stream.
        shown stream_id: i64 = -1, "streamId";
        /// Key of the job.
        shown job_key: i64 = -1, "jobKey";
        /// What the job was created for.
        shown job_kind: JobKind = JobKind::BpmnElement, "jobKind";
        /// The encoded `JobValue`.
        shown job: &'a [u8] = &[], "job";
    }
}

record_value! {
    /// A query of a partition's state.
    QueryFrame {
        /// Id of the request. The answer repeats it.
        shown request_id: i64 = -1, "requestId";
        /// The receiving partition.
        shown partition_id: i32 = -1, "partitionId";
        /// Name of the query. Partitions answer an unknown query with nothing found.
        shown question: &'a str = "", "question";
        /// Key of the entity; -1 for none.
        shown key: i64 = -1, "key";
        /// Where a list continues that did not fit into the previous answer.
        shown from: i64 = -1, "from";
        /// Further arguments that are names chosen by users.
        shown texts: List<'a, &'a str> = List::EMPTY, "texts";
    }
}

record_value! {
    /// The answer to a query.
    QueryAnswerFrame {
        /// The id of the request that this frame answers.
        shown request_id: i64 = -1, "requestId";
        /// Whether the query found anything.
        shown found: bool = false, "found";
        /// The result as JSON.
        shown json: &'a str = "", "json";
        /// Where the list continues; -1 at its end.
        shown next: i64 = -1, "next";
    }
}

impl StreamOpenFrame<'_> {
    /// Whether the stream includes the jobs of the topic that was created with this partition.
    pub fn covers(&self, partition: u32) -> bool {
        let index = i64::from(partition) - i64::from(self.first_partition);
        (0..i64::from(self.partition_count)).contains(&index)
    }
}

impl CommandFrame<'_> {
    /// The intent; `None` for a number outside of the range of intents.
    pub fn intent(&self) -> Option<Intent> {
        u8::try_from(self.intent).ok().map(Intent)
    }
}

/// Encodes a value into a new buffer. For tests and code that runs rarely.
pub fn encoded<'a>(value: &impl Value<'a>) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.put(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_map_to_kinds() {
        for kind in [FrameKind::Command, FrameKind::Query, FrameKind::Answer, FrameKind::QueryAnswer] {
            assert_eq!(FrameKind::from_tag(kind as u32), Some(kind));
        }
        assert_eq!(FrameKind::from_tag(0), None);
    }

    #[test]
    fn streams_cover_the_partitions_of_their_topic() {
        let stream = StreamOpenFrame { first_partition: 4, partition_count: 2, ..Default::default() };
        assert_eq!([3, 4, 5, 6].map(|partition| stream.covers(partition)), [false, true, true, false]);
        assert!(StreamOpenFrame::default().covers(1) && StreamOpenFrame::default().covers(4095));
    }

    #[test]
    fn a_decoded_command_equals_the_encoded_one() {
        let frame = CommandFrame { request_id: 9, intent: 1, value: b"body", ..Default::default() };
        let bytes = encoded(&frame);
        assert_eq!(CommandFrame::take(&bytes).unwrap(), frame);
    }
}
