//! Queries of a partition's state, and their [`response`]s.
//!
//! Each query is a struct that implements [`Request`], and a variant of [`Query`]. Between brokers it travels as a
//! [`QueryFrame`], and its response as JSON. A broker of an earlier release finds nothing for a query that it does not know.
//!
//! A *paged* query may return only a part of its result, with the position from which the next request continues.

pub mod response;

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::frame::{QueryFrame, encoded};
use crate::{ClusterVariableScope, ListBuffer};
use response::*;

/// A query with the type of its response.
pub trait Request {
    /// The name in frames.
    const NAME: &str;
    /// The result, or one page of it.
    type Response: Serialize + DeserializeOwned;

    /// The key in the frame; -1 if the query has none.
    fn key(&self) -> i64;

    /// Encodes the query as a [`QueryFrame`]. `from` is the position of a page; -1 for the first.
    fn encode(&self, from: i64) -> Vec<u8>;
}

impl CloseForDeletion {
    /// How long the partition stays closed if its topic is not deleted after all.
    pub const SECONDS: u64 = 60;
}

/// Declares the queries. An `i64` is the key of the frame, and all other arguments are its texts, in their order.
macro_rules! queries {
    ($($(#[$doc:meta])* $name:literal: $query:ident $(<$life:lifetime>)? { $($field:ident: $type:ty),* } -> $response:ty;)*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Debug)]
            #[allow(missing_docs, reason = "the query's comment describes its arguments")]
            pub struct $query $(<$life>)? { $(pub $field: $type),* }

            impl $(<$life>)? Request for $query $(<$life>)? {
                const NAME: &'static str = $name;
                type Response = $response;

                fn key(&self) -> i64 {
                    let arguments: &[&dyn Argument<'_>] = &[$(&self.$field),*];
                    arguments.iter().find_map(|argument| argument.key()).unwrap_or(-1)
                }

                fn encode(&self, from: i64) -> Vec<u8> {
                    let arguments: &[&dyn Argument<'_>] = &[$(&self.$field),*];
                    let (key, mut texts) = (self.key(), ListBuffer::default());
                    arguments.iter().for_each(|argument| argument.put(&mut texts));
                    encoded(&QueryFrame { question: $name, key, from, texts: texts.as_list(), ..QueryFrame::default() })
                }
            }
        )*

        /// Any query.
        #[derive(Clone, Debug)]
        pub enum Query<'a> {
            $($(#[$doc])* $query($query $(<$life>)?),)*
        }

        impl<'a> Query<'a> {
            /// `None` if this release does not know the query or one of its arguments.
            pub fn decode(frame: &QueryFrame<'a>) -> Option<Self> {
                let texts = &mut frame.texts.iter();
                match frame.question {
                    $($name => Some(Self::$query($query { $($field: Argument::take(frame.key, texts)?),* })),)*
                    _ => None,
                }
            }
        }
    };
}

queries! {
    /// A process instance, by its key or that of an element instance.
    "instance": GetInstance { key: i64 } -> Instance;
    /// An element instance with its wait states.
    "element": GetElement { key: i64 } -> Element;
    /// The variables that an element instance sees, as an object.
    "variables": GetVariables { key: i64 } -> Json;
    /// The `camunda` context of an element instance, or of none. With an expression, only the parts that it reads.
    "camunda": GetCamundaContext<'a> { scope_key: i64, expression: &'a str } -> Json;
    /// The input mappings of a job's element; `None` if they do not fit into a response.
    "inputs": GetInputs { job_key: i64 } -> Option<Vec<InputMapping>>;
    /// The variables that the output mappings of an element instance read and do not extend. Finds nothing without mappings.
    "mapped": GetMappedVariables { key: i64 } -> Vec<String>;
    /// The process or decision that a key of any kind belongs to.
    "owner": GetOwner { key: i64 } -> Owner;
    /// The process instance, element instance and job that a key of any kind belongs to.
    "place": GetLocation { key: i64 } -> Location;
    /// The process instance whose result a request waits for.
    "awaited": GetAwaitedInstance { request_id: i64 } -> AwaitedInstance;
    /// The incidents of all instances. Paged.
    "incidents": ListIncidents {} -> Vec<Incident>;
    /// The timers that are due next.
    "timers": ListTimers {} -> Vec<Timer>;

    /// The key of the latest process definition with a version tag.
    "tagged": FindTaggedProcess<'a> { process_id: &'a str, tag: &'a str } -> i64;
    /// The kind of a resource that is deployed or draining on this partition.
    "resource-kind": GetResourceKind { key: i64 } -> ResourceKind;
    /// An RPA script or generic resource, as a printed `ResourceValue`. Paged by the offset in its content.
    "resource": GetResource { key: i64 } -> Json;
    /// Whether a message would be correlated. It must be sent to the partition of the correlation key.
    "message": IsMessageAwaited<'a> { name: &'a str, correlation_key: &'a str } -> Awaited;
    /// Whether there can be jobs of a type. Paged.
    "job-type": IsJobTypeKnown<'a> { job_type: &'a str } -> Known;
    /// Whether processes receive a message or a signal, and whether one of them matches none of the patterns. Paged.
    "takers": FindReceivers<'a> { kind: EventKind, name: &'a str, patterns: Vec<&'a str> } -> Receivers;
    /// The webhooks in use with a context, or all of them if it is empty. Paged.
    "webhooks": ListWebhooks<'a> { context: &'a str } -> Vec<Webhook>;

    /// A batch operation with its progress on this partition.
    "batch": GetBatch { key: i64 } -> Batch;
    /// All batch operations. Paged.
    "batches": ListBatches {} -> Vec<Batch>;
    /// The items of a batch operation, optionally only those in a state or with an item or instance key. Paged.
    "batch-items": ListBatchItems<'a> { key: i64, state: &'a str, item_key: Option<i64> } -> Vec<BatchItem>;

    /// The variables of a scope, or only the one with a name.
    "cluster-variables": ListClusterVariables<'a> { scope: ClusterVariableScope, name: &'a str } -> Vec<ClusterVariable>;
    /// The global task listeners.
    "listeners": ListGlobalListeners {} -> GlobalListeners;
    /// The job policies of the topic, with the numbers of jobs on this partition.
    "job-policies": ListJobPolicies {} -> Vec<JobPolicy>;
    /// The named limits, with the first partitions and the types of the policies that use them. Only partition 1 has them.
    "named-limits": ListNamedLimits {} -> Vec<NamedLimit>;
    /// The jobs of the REST connector for each of these host keys. A job counts for the more specific one.
    "host-jobs": CountHostJobs { host_keys: Vec<i64> } -> BTreeMap<i64, HostJobs>;
    /// For those of the jobs that a policy holds, the name of the reason.
    "job-holds": GetJobHolds { job_keys: Vec<i64> } -> BTreeMap<i64, String>;
    /// The rows of the identity directory, paged by revision. They contain password hashes, so no route returns them.
    "identity": ListIdentityRows {} -> IdentityRows;
    /// A console session.
    "session": GetSession<'a> { id: &'a str } -> Session;

    /// The digest of all tables.
    "digest": GetDigest {} -> Digest;
    /// The numbers of running instances and buffered messages, which deleting the partition would destroy.
    "contents": CountContents {} -> Contents;
    /// Stops the leader from writing records for [`CloseForDeletion::SECONDS`], and then counts the contents.
    "close": CloseForDeletion {} -> Contents;
    /// How the engine's clock differs from the machine's.
    "clock": GetClock {} -> Clock;
    /// Whether anything that was due at an engine time, or a command that follows from it, is unprocessed.
    "due": IsWorkDue { time_ms: i64 } -> bool;
    /// The position of the last record; `None` if the partition still has work to do at this time of the machine's clock.
    "idle": GetIdlePosition { now_ms: i64 } -> Option<i64>;
    /// The key of the last purge, or 0.
    "purge": GetLastPurge {} -> i64;
}

/// A kind of event that clients send to processes by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// A message.
    Message,
    /// A signal.
    Signal,
}

impl EventKind {
    /// The name in frames and error messages.
    pub fn name(self) -> &'static str {
        if self == Self::Signal { "signal" } else { "message" }
    }
}

/// The representation of an argument in a frame.
trait Argument<'a> {
    fn key(&self) -> Option<i64> {
        None
    }
    fn put(&self, texts: &mut ListBuffer);
    fn take(key: i64, texts: &mut dyn Iterator<Item = &'a str>) -> Option<Self>
    where
        Self: Sized;
}

impl<'a> Argument<'a> for i64 {
    fn key(&self) -> Option<i64> {
        Some(*self)
    }

    fn put(&self, _texts: &mut ListBuffer) {}

    fn take(key: i64, _texts: &mut dyn Iterator<Item = &'a str>) -> Option<Self> {
        Some(key)
    }
}

/// Implements [`Argument`] for the types that are sent as texts.
macro_rules! arguments {
    ($($type:ty: |$value:ident, $texts:pat_param| $put:expr, $take:expr;)*) => {$(
        impl<'a> Argument<'a> for $type {
            fn put(&self, $texts: &mut ListBuffer) {
                let $value = self;
                $put
            }

            fn take(_key: i64, $texts: &mut dyn Iterator<Item = &'a str>) -> Option<Self> {
                $take
            }
        }
    )*};
}

arguments! {
    &'a str: |value, texts| texts.push(value), Some(texts.next().unwrap_or_default());
    Vec<&'a str>: |value, texts| value.iter().for_each(|text| texts.push(text)), Some(texts.collect());
    Vec<i64>: |value, texts| value.iter().for_each(|key| texts.push(&&*key.to_string())),
        texts.map(|key| key.parse().ok()).collect();
    Option<i64>: |value, texts| texts.push(&&*value.map_or(String::new(), |key| key.to_string())),
        Some(texts.next().and_then(|key| key.parse().ok()));
    EventKind: |value, texts| texts.push(&value.name()),
        texts.next().map(|name| if name == "signal" { Self::Signal } else { Self::Message });
    ClusterVariableScope: |value, texts| texts.push(&value.name()), Self::from_name(texts.next()?);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::Value;

    /// Brokers of earlier releases depend on these frames.
    #[test]
    fn arguments_have_their_released_positions() {
        fn check(request: &(impl Request + std::fmt::Debug), expected: (&str, i64, &[&str])) {
            let bytes = request.encode(5);
            let frame = QueryFrame::take(&bytes).unwrap();
            assert_eq!((frame.question, frame.key, &frame.texts.iter().collect::<Vec<_>>()[..]), expected);
            assert_eq!((frame.from, request.key()), (5, frame.key));
            assert!(format!("{:?}", Query::decode(&frame)).contains(&format!("{request:?}")));
        }
        check(&ListTimers {}, ("timers", -1, &[]));
        check(&ListBatchItems { key: 7, state: "", item_key: Some(9) }, ("batch-items", 7, &["", "9"]));
        check(
            &ListBatchItems { key: 7, state: "FAILED", item_key: None },
            ("batch-items", 7, &["FAILED", ""]),
        );
        let receivers = FindReceivers { kind: EventKind::Signal, name: "s", patterns: vec!["a*", "b"] };
        check(&receivers, ("takers", -1, &["signal", "s", "a*", "b"]));
        check(&GetJobHolds { job_keys: vec![1, 2] }, ("job-holds", -1, &["1", "2"]));
        let variables = ListClusterVariables { scope: ClusterVariableScope::Tenant, name: "n" };
        check(&variables, ("cluster-variables", -1, &["TENANT", "n"]));
    }
}
