//! The partitions that may have jobs, and the polls that wait for them. All gateway threads of a broker share this state.
//!
//! A shard notifies one thread of each job that becomes activatable and is not pushed to a stream. This adds a *hint* for its
//! partition, and wakes one poll. A poll claims hints before it sends a request, so that other polls go elsewhere or keep
//! waiting.
//!
//! Invariant: a partition with an available job has a hint, an open claim, or a notification in transit. Only a response
//! that shows the partition to be drained removes hints, and only those from before its request. If notifications may have
//! been lost, every partition gets a hint.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_identity::IdPatterns;
use tokio::sync::oneshot;

/// Groups without polls are removed once there are this many, or twice as many as were in use at the last removal.
const SWEEP_COUNT_MIN: usize = 1024;
/// The size limit for all responses that one poll awaits at once. The poll aims for half of it.
const CONCURRENT_BYTES_MAX: usize = 3 << 20;
/// A woken poll also takes the jobs that arrive before it runs. No other poll is woken for them, unless it needs longer
/// than this.
const WAKE_TIMEOUT_MS: u64 = 5;
/// The bounds of the backoff for a partition that refuses requests.
const BACKOFF_MS: (u64, u64) = (20, 320);

/// The availability of jobs in all topics.
#[derive(Debug, Default)]
pub struct JobAvailability(RwLock<Groups>);

#[derive(Debug, Default)]
struct Groups {
    /// By job type, then by the first partition of the topic.
    by_type: HashMap<Box<str>, BTreeMap<PartitionId, Vec<Arc<PollGroup>>>>,
    count: usize,
    used_count: usize,
}

/// Which jobs of a type a poll may have. An empty response applies only to polls with the same filter.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct JobFilter {
    /// Patterns of process IDs; `None` for all processes.
    pub(crate) process_ids: Option<IdPatterns>,
    /// Polls without a lease ignore jobs that were leased before.
    pub(crate) with_lease: bool,
}

/// The polls with the same topic, job type and filter.
#[derive(Debug)]
pub(crate) struct PollGroup {
    pub(crate) filter: JobFilter,
    state: Mutex<GroupState>,
}

#[derive(Debug, Default)]
pub(crate) struct GroupState {
    /// In the order of their IDs.
    partitions: Vec<Hints>,
    /// The index at which the next claim starts, so that no partition starves.
    next_index: usize,
    /// By ticket, in FIFO order.
    waiters: BTreeMap<u64, oneshot::Sender<()>>,
    next_ticket: u64,
    /// Until this time, a poll that was woken is expected to claim all hints.
    waking_until_ms: u64,
    next_probe_ms: u64,
    /// The recent size of a job; 0 before the first one.
    job_bytes: usize,
}

/// The hints for one partition. Both counters only grow.
#[derive(Debug)]
struct Hints {
    partition: PartitionId,
    added: u64,
    removed: u64,
    retry_at_ms: u64,
    backoff_ms: u64,
    /// Its next job may need a whole response.
    is_exclusive: bool,
}

/// The right and the duty to request jobs from a partition. It must be passed to [`GroupState::settle`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    pub(crate) partition: PartitionId,
    /// The number of jobs to request.
    pub(crate) count: usize,
    /// The size limit of its response if the poll has other claims; 0 otherwise.
    pub(crate) share_bytes: i32,
    /// [`Hints::added`] at the time of the claim.
    pub(super) added: u64,
}

/// The state of a partition after an activation request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Finding {
    /// It has no further job.
    Drained,
    /// It may have about this many more.
    Remaining(usize),
    /// Its next job did not fit into [`Claim::share_bytes`].
    ExceedsShare,
    /// It did not process the request.
    Unavailable,
}

impl JobAvailability {
    /// Finds or creates a group.
    pub(crate) fn group(&self, topic: PartitionId, job_type: &str, filter: JobFilter) -> Arc<PollGroup> {
        let find =
            |groups: &Groups| groups.of(topic, job_type).iter().find(|it| it.filter == filter).cloned();
        if let Some(group) = find(&self.0.read().unwrap_or_else(PoisonError::into_inner)) {
            return group;
        }
        let mut groups = self.0.write().unwrap_or_else(PoisonError::into_inner);
        find(&groups).unwrap_or_else(|| {
            if groups.count >= SWEEP_COUNT_MIN.max(2 * groups.used_count) {
                groups.remove_unused();
            }
            let group = Arc::new(PollGroup { filter, state: Mutex::default() });
            groups.by_type.entry(job_type.into()).or_default().entry(topic).or_default().push(group.clone());
            groups.count += 1;
            group
        })
    }

    /// Adds a hint for a new job.
    pub(crate) fn notify(&self, topic: PartitionId, partition: PartitionId, job_type: &str, now_ms: u64) {
        for group in self.0.read().unwrap_or_else(PoisonError::into_inner).of(topic, job_type) {
            let mut state = group.lock();
            if let Some(hints) = state.hints(partition) {
                (hints.added, hints.retry_at_ms) = (hints.added + 1, 0);
            }
            state.wake_one(now_ms);
        }
    }

    /// Wakes another poll in place of each one that has not reacted. Returns whether any wake-up is still outstanding.
    pub(crate) fn repeat_wakeups(&self, now_ms: u64) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).all().fold(false, |is_outstanding, group| {
            let mut state = group.lock();
            if (1..=now_ms).contains(&state.waking_until_ms) {
                state.waking_until_ms = 0;
                state.pass_on(now_ms);
            }
            is_outstanding || state.waking_until_ms > 0
        })
    }

    /// Makes all groups probe their partitions, because notifications may have been lost.
    pub(crate) fn invalidate(&self, now_ms: u64) {
        for group in self.0.read().unwrap_or_else(PoisonError::into_inner).all() {
            let mut state = group.lock();
            state.next_probe_ms = 0;
            state.wake_one(now_ms);
        }
    }
}

impl Groups {
    fn of(&self, topic: PartitionId, job_type: &str) -> &[Arc<PollGroup>] {
        self.by_type.get(job_type).and_then(|topics| topics.get(&topic)).map_or(&[], Vec::as_slice)
    }

    fn all(&self) -> impl Iterator<Item = &Arc<PollGroup>> {
        self.by_type.values().flat_map(BTreeMap::values).flatten()
    }

    fn remove_unused(&mut self) {
        self.by_type.retain(|_, topics| {
            topics.retain(|_, groups| {
                groups.retain(|group| Arc::strong_count(group) > 1);
                !groups.is_empty()
            });
            !topics.is_empty()
        });
        self.count = self.all().count();
        self.used_count = self.count;
    }
}

impl PollGroup {
    pub(crate) fn lock(&self) -> MutexGuard<'_, GroupState> {
        locked(&self.state)
    }
}

impl Hints {
    fn count(&self) -> usize {
        (self.added - self.removed) as usize
    }

    fn is_ready(&self, now_ms: u64) -> bool {
        self.count() > 0 && self.retry_at_ms <= now_ms
    }

    /// Adds at least one hint, which the response to an earlier request cannot remove.
    fn raise_to(&mut self, count: usize) {
        self.added = (self.added + 1).max(self.removed + count as u64);
    }
}

impl GroupState {
    fn hints(&mut self, partition: PartitionId) -> Option<&mut Hints> {
        let index = self.partitions.binary_search_by_key(&partition, |hints| hints.partition).ok()?;
        Some(&mut self.partitions[index])
    }

    /// Follows changes of the topic, and gives each partition a hint if a probe is due.
    pub(crate) fn refresh(&mut self, partitions: &[PartitionId], probe_ms: u64, now_ms: u64) {
        if !self.partitions.iter().map(|hints| &hints.partition).eq(partitions) {
            // Open claims must not remove the new hints.
            let added = self.partitions.iter().map(|hints| hints.added).max().unwrap_or(0);
            let hints = |&partition| Hints {
                partition,
                added,
                removed: added,
                retry_at_ms: 0,
                backoff_ms: 0,
                is_exclusive: false,
            };
            (self.partitions, self.next_probe_ms) = (partitions.iter().map(hints).collect(), 0);
        }
        if self.next_probe_ms <= now_ms {
            self.next_probe_ms = now_ms.saturating_add(probe_ms);
            for hints in &mut self.partitions {
                hints.raise_to(1);
                (hints.retry_at_ms, hints.backoff_ms) = (0, 0);
            }
        }
    }

    /// Divides `capacity` jobs among the partitions with hints that are not `skipped`, and then among the `required` ones.
    /// Also returns whether such partitions are left.
    pub(crate) fn claim(
        &mut self,
        capacity: usize,
        required: &BTreeSet<PartitionId>,
        skipped: &BTreeSet<PartitionId>,
        now_ms: u64,
    ) -> (Vec<Claim>, bool) {
        let start = self.next_index.min(self.partitions.len());
        let order =
            (start..self.partitions.len()).chain(0..start).map(|index| (index, &self.partitions[index]));
        let is_hinted = |hints: &Hints| hints.is_ready(now_ms) && !skipped.contains(&hints.partition);
        let others = order.clone().filter(|(_, it)| required.contains(&it.partition) && !is_hinted(it));
        let mut candidates = order.filter(|(_, it)| is_hinted(it)).chain(others).peekable();
        let fitting = (CONCURRENT_BYTES_MAX / 2).checked_div(self.job_bytes);
        let total = fitting.unwrap_or(0).clamp(1, capacity);
        let (mut claims, mut left) = (Vec::new(), total);
        while let Some((index, hints)) =
            candidates.next_if(|(_, it)| left > 0 && (claims.is_empty() || !it.is_exclusive))
        {
            let count = if hints.is_exclusive { left } else { hints.count().clamp(1, left) };
            claims.push(Claim { partition: hints.partition, count, share_bytes: 0, added: hints.added });
            (left, self.next_index) = (left - count, index + 1);
        }
        let (has_more, claim_count) = (candidates.next().is_some(), claims.len());
        for claim in &mut claims {
            // The spare capacity is for jobs that are created before the request arrives.
            if claim_count == 1 {
                claim.count = capacity;
            } else {
                claim.count += left / claim_count;
                claim.share_bytes = (CONCURRENT_BYTES_MAX / total * claim.count) as i32;
            }
            let hints = self.hints(claim.partition).expect("partitions are sorted");
            hints.removed += hints.count().min(claim.count) as u64;
            hints.is_exclusive = false;
        }
        self.waking_until_ms = 0;
        if claim_count > 0 {
            self.pass_on(now_ms);
        }
        (claims, has_more)
    }

    /// Ends a claim.
    pub(crate) fn settle(&mut self, claim: &Claim, finding: Finding, now_ms: u64) {
        let Some(hints) = self.hints(claim.partition) else { return };
        match finding {
            Finding::Drained => {
                (hints.removed, hints.backoff_ms) = (claim.added.clamp(hints.removed, hints.added), 0);
                return;
            }
            Finding::Remaining(count) => hints.raise_to(count),
            Finding::ExceedsShare => {
                hints.raise_to(1);
                hints.is_exclusive = true;
            }
            Finding::Unavailable => {
                hints.removed = hints.added;
                hints.raise_to(1);
                hints.backoff_ms = (2 * hints.backoff_ms).clamp(BACKOFF_MS.0, BACKOFF_MS.1);
                hints.retry_at_ms = now_ms + hints.backoff_ms;
            }
        }
        self.wake_one(now_ms);
    }

    /// Records the average size of the jobs in a response.
    pub(crate) fn note_job_bytes(&mut self, bytes: usize) {
        self.job_bytes = bytes.max(self.job_bytes - self.job_bytes / 8);
    }

    /// When a waiting poll has to claim hints even if it is not woken.
    pub(crate) fn due_ms(&self) -> u64 {
        let retries = self.partitions.iter().filter(|hints| hints.count() > 0).map(|hints| hints.retry_at_ms);
        retries.fold(self.next_probe_ms, u64::min)
    }

    /// Adds a waiting poll. Returns its ticket, and the channel that wakes it.
    pub(crate) fn enqueue(&mut self) -> (u64, oneshot::Receiver<()>) {
        let (sender, receiver) = oneshot::channel();
        self.next_ticket += 1;
        self.waiters.insert(self.next_ticket, sender);
        (self.next_ticket, receiver)
    }

    /// Removes a waiting poll. It must then claim hints or call [`Self::pass_on`].
    pub(crate) fn dequeue(&mut self, ticket: u64) {
        if self.waiters.remove(&ticket).is_none() {
            self.waking_until_ms = 0;
        }
    }

    /// Wakes the next poll if hints are left.
    pub(crate) fn pass_on(&mut self, now_ms: u64) {
        if !self.waiters.is_empty()
            && (self.next_probe_ms == 0 || self.partitions.iter().any(|hints| hints.count() > 0))
        {
            self.wake_one(now_ms);
        }
    }

    fn wake_one(&mut self, now_ms: u64) {
        while self.waking_until_ms <= now_ms
            && let Some((_, waiter)) = self.waiters.pop_first()
        {
            if waiter.send(()).is_ok() {
                self.waking_until_ms = now_ms + WAKE_TIMEOUT_MS;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_groups_without_polls_are_removed() {
        let availability = JobAvailability::default();
        let group = |job_type: &str| availability.group(PartitionId::FIRST, job_type, JobFilter::default());
        let used = group("used");
        (0..5 * SWEEP_COUNT_MIN).for_each(|number| drop(group(&number.to_string())));
        assert!(availability.0.read().unwrap().by_type.len() <= SWEEP_COUNT_MIN);
        assert!(Arc::ptr_eq(&used, &group("used")));
    }
}
