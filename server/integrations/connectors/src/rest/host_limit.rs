//! The limit of concurrent calls to one host.
//!
//! The broker enforces it as a job limit, once a connector has announced it in a topic. The count in this process only protects a
//! host while the broker has no such limit or a higher one.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use tidemill_core::background::locked;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::Context;
use crate::limits::ROOM_WAIT_MAX;

/// How long a job without a host key can be from before an announcement.
const ACCEPTED_REUSE: Duration = Duration::from_secs(1);
/// The pause after the broker has refused an announcement.
const REFUSED_REUSE: Duration = Duration::from_secs(10);

/// The result of an announcement.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Accepted,
    /// The cluster's upgrade is not finished, a partition is unavailable, or the connector lacks the permission.
    Refused,
    Unknown,
}

/// The last announcement in one topic, with its time on the monotonic clock. While another is in progress, the
/// time is `u64::MAX`.
#[derive(Default)]
pub(super) struct Announcement(tokio::sync::Mutex<Option<(Verdict, u64)>>);

impl Announcement {
    /// Announces the limit for the first job, and again while jobs show that the broker lacks it.
    pub(super) async fn ensure(
        self: &Arc<Self>,
        context: &Arc<Context>,
        topic: &str,
        has_host_key: bool,
    ) -> Verdict {
        let mut last = self.0.lock().await;
        let now_ns = context.clock.monotonic_ns();
        let age = |at_ns| Duration::from_nanos(now_ns.saturating_sub(at_ns));
        let previous = match *last {
            Some((Verdict::Accepted, at)) if has_host_key || age(at) < ACCEPTED_REUSE => {
                return Verdict::Accepted;
            }
            Some((Verdict::Refused, at)) if age(at) < REFUSED_REUSE => return Verdict::Refused,
            Some((Verdict::Unknown, at)) if age(at) < ACCEPTED_REUSE => return Verdict::Unknown,
            other => other.map(|(verdict, _)| verdict),
        };
        // An attempt can take as long as a request's timeout, so jobs wait for it only if they cannot run otherwise.
        let interim = previous.filter(|it| *it == Verdict::Refused).unwrap_or(Verdict::Unknown);
        *last = Some((interim, u64::MAX));
        drop(last);
        let (own, context, topic) = (self.clone(), context.clone(), topic.to_owned());
        let attempt = tokio::spawn(async move { own.announce(&context, &topic, interim).await });
        if has_host_key || interim == Verdict::Refused { interim } else { attempt.await.unwrap_or(interim) }
    }

    async fn announce(&self, context: &Context, topic: &str, previous: Verdict) -> Verdict {
        let body = json!({"hostConcurrency": context.config.host_concurrency});
        let verdict = match context
            .broker
            .json::<Value>(Method::PUT, "/v2/connector-limits", Some(topic), Some(&body))
            .await
        {
            Ok(_) => Verdict::Accepted,
            Err(error) if error.is_transient() => Verdict::Unknown,
            Err(error) => {
                if previous != Verdict::Refused {
                    tracing::warn!(
                        topic,
                        "the REST connector cannot set its limit per host, so it counts only its own calls: {error}"
                    );
                }
                Verdict::Refused
            }
        };
        *self.0.lock().await = Some((verdict, context.clock.monotonic_ns()));
        verdict
    }
}

/// The calls of this process, by host key.
pub(super) struct HostCalls {
    semaphores: Mutex<HashMap<i64, Weak<Semaphore>>>,
    per_host: usize,
}

impl HostCalls {
    pub(super) fn new(per_host: usize) -> Self {
        Self { semaphores: Mutex::default(), per_host }
    }

    /// Waits briefly until a call may start.
    pub(super) async fn start(&self, host_key: i64) -> Option<OwnedSemaphorePermit> {
        let semaphore = {
            let mut semaphores = locked(&self.semaphores);
            semaphores.get(&host_key).and_then(Weak::upgrade).unwrap_or_else(|| {
                // Removing the idle hosts before the map grows keeps it proportional to the running jobs.
                if semaphores.len() == semaphores.capacity() {
                    semaphores.retain(|_, it| it.strong_count() > 0);
                }
                let semaphore = Arc::new(Semaphore::new(self.per_host));
                semaphores.insert(host_key, Arc::downgrade(&semaphore));
                semaphore
            })
        };
        timeout(ROOM_WAIT_MAX, semaphore.acquire_owned()).await.ok()?.ok()
    }
}
