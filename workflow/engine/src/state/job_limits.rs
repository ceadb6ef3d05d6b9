//! The rows and queries of job policies and their limits. [`crate::job_limits`] describes the protocol.

use tidemill_record::value::{JobPolicy, Value};
use tidemill_record::{LimitPhase, PermitMode};

use super::State;
use super::rows::number_row;
use crate::table::text_hash_wide;

/// The id of a limit and the hash of a key, or [`WHOLE_LIMIT`].
pub type AccountId = (i64, i64);

/// The place of a key hash in the rows that belong to a limit as a whole. No key has this hash.
pub const WHOLE_LIMIT: i64 = 0;
/// The hash of the key that all jobs share whose expression returns null.
pub const NULL_HASH: i64 = 1;
/// The hash of a key that cannot be evaluated. Its jobs are never permitted.
pub const INVALID_HASH: i64 = 5;

/// The [`AccountRow::unrated`] of a permit that uses no rate, so that an ended job can pass it on.
pub const NO_RATES: i64 = -1;

/// The id of a retired limit without rows. When it is deleted, the partition requests new ids for all limits.
pub const PENDING_RENEWAL: i64 = i64::MAX;

number_row! {
    /// The first fields of a [`JobPolicy`], which decide whether a job can be activated.
    PolicyRow {
        /// Whether no job may be activated.
        is_paused: bool = false, "paused";
        /// The limit for all jobs of the type; 0 for none.
        limit_id: i64 = 0, "limitId";
        /// The limit for each key; 0 if jobs have no keys.
        key_limit_id: i64 = 0, "keyLimitId";
    }
}

number_row! {
    /// A limit for the jobs of a type, or for those of each key and host. Partition 1 lends its permits by the rules of an
    /// epoch. Only a limit of release 0.4 has no epoch and numbers of its own, which never change.
    LimitRow {
        /// Its id.
        id: i64 = 0, "id";
        /// The hash of the job type.
        job_type: u128 = 0, "type";
        /// Whether it applies to each key.
        is_per_key: bool = false, "perKey";
        /// The maximum number of activated jobs; 0 for any number.
        concurrency: i64 = 0, "concurrency";
        /// The number of activations per `rate_period_ms`; 0 for any number.
        rate_count: i64 = 0, "rateCount";
        /// The period of the rate, ms.
        rate_period_ms: i64 = 0, "ratePeriod";
        /// The number of activations that may happen at once.
        burst: i64 = 0, "burst";
        /// The progress on this partition.
        phase: LimitPhase = LimitPhase::Counting, "phase";
        /// While counting: the deadline of the next activated job.
        cursor_deadline: i64 = 0, "cursorDeadline";
        /// While counting or keying: the key of the next job.
        cursor_key: i64 = 0, "cursorKey";
        /// On the coordinator: whether all partitions have counted, so that permits can be lent.
        is_open: bool = false, "open";
    } optional {
        /// The version of its rules.
        epoch: i64 = 0;
        /// Whether other job types or topics can wait for the same permits.
        is_shared: bool = false;
        /// Whether its jobs have host keys.
        has_hosts: bool = false;
        /// Whether each key has a concurrency or a rate.
        has_key_limits: bool = false;
        /// Whether the accounts are returning their permits. No job is activated meanwhile.
        is_recalling: bool = false;
        /// While recalling: the next account.
        recall_from: i64 = 0;
        /// Whether no worker has used its permits, so that it gets none until one polls.
        is_dormant: bool = false;
        /// How often the lease of shared permits has been doubled.
        lease_doublings: i64 = 0;
        /// The number of activations when it last became dormant, plus 1.
        dormant_mark: i64 = 0;
        /// Only release 0.5 sets it.
        is_outdated: bool = false;
    }
}

impl LimitRow {
    /// Whether an activation needs a permit. Otherwise, the limit only makes keys take turns.
    pub fn needs_permits(&self) -> bool {
        self.counts_active() || self.rate_count > 0
    }

    /// Whether partition 1 lends its permits.
    pub fn is_scheduled(&self) -> bool {
        self.epoch != 0
    }

    /// Whether an activated job holds its permit.
    pub fn counts_active(&self) -> bool {
        self.is_scheduled() || self.concurrency > 0
    }

    /// Whether it has no step to take.
    pub fn is_settled(&self) -> bool {
        self.phase == LimitPhase::Active && !self.is_recalling
    }

    /// The maximum number of permits that can be lent at once.
    pub fn capacity(&self) -> i64 {
        [self.concurrency, self.burst].into_iter().filter(|count| *count > 0).min().unwrap_or(i64::MAX)
    }

    /// Whether this partition activates jobs under the limit.
    pub fn is_in_use(&self) -> bool {
        matches!(self.phase, LimitPhase::Keying | LimitPhase::Active)
    }
}

number_row! {
    /// The permits of this partition for a job type or for one key.
    ///
    /// A limit for each key also has a row for [`WHOLE_LIMIT`]. Its `waiting` is the number of jobs that their keys permit,
    /// its `round` is the last round that has begun, and `active` and `activations` are the sums of all keys.
    AccountRow {
        /// The unused permits.
        permits: i64 = 0, "permits";
        /// The activatable jobs.
        waiting: i64 = 0, "waiting";
        /// The activated jobs that hold its permits.
        active: i64 = 0, "active";
        /// The activations since the last report, less the permits that were reused.
        spent: i64 = 0, "spent";
        /// The activations that have ended since the last report, unless their permits were reused.
        released: i64 = 0, "released";
        /// The permits that were requested and have not arrived.
        requested: i64 = 0, "requested";
        /// The [`Rank`] in that request.
        requested_rank: i64 = 0, "requestedRank";
        /// Who waits for permits, as of the last grant.
        mode: PermitMode = PermitMode::Own, "mode";
        /// The permits after the last grant of stock. More are requested when half of them are used.
        stock: i64 = 0, "stock";
        /// When the permits are returned because no worker has used them, epoch ms; 0 for never.
        return_at: i64 = 0, "returnAt";
        /// When a report is due, epoch ms; -1 for never.
        report_at: i64 = -1, "reportAt";
        /// For a key: the round of its next turn.
        round: i64 = 0, "round";
        /// For a key: the priority of its next job.
        first_priority: i32 = 0, "firstPriority";
        /// For a key: its next job.
        first_job: i64 = 0, "firstJob";
    } optional {
        /// The number of activations so far.
        activations: i64 = 0;
        /// That number when `return_at` was set. For a lease, it is that of the whole limit.
        mark: i64 = 0;
        /// The [`super::CreditRow::unrated`] of its permits, and of its unreported activations.
        unrated: i64 = 0;
        /// The host key of its jobs.
        host: i64 = 0;
        /// The permits that were withdrawn since the last report.
        returned: i64 = 0;
        /// The activations since the last report whose jobs were never started.
        refunded: i64 = 0;
        /// The time of the earliest of them, epoch ms.
        refunded_at: i64 = 0;
        /// Whether it has to repeat its request.
        is_stale: bool = false;
        /// Whether `return_at` was set because a worker has passed over its job.
        is_declined: bool = false;
        /// See [`super::CreditRow::hold`].
        hold: i64 = 0;
        /// An activation before this time, epoch ms, may have used other rates, so it is not refunded.
        refunds_from: i64 = 0;
    }
}

number_row! {
    /// For a limit of release 0.4: the permits that one partition has borrowed for a job type or for one key.
    LoanRow {
        /// The permits that count towards the concurrency: unused ones, and those of activated jobs.
        held: i64 = 0, "held";
        /// The permits that count towards the burst, because their activation was not reported yet.
        unspent: i64 = 0, "unspent";
        /// The permits that the partition waits for.
        wanted: i64 = 0, "wanted";
        /// The [`Rank`] of its next job.
        rank: i64 = 0, "rank";
        /// Its place in the queue of waiting partitions.
        turn: i64 = 0, "turn";
        /// Who waits for permits, as the partition knows or will be told.
        mode: PermitMode = PermitMode::Own, "mode";
        /// The permits that are lent but not sent yet.
        unsent: i64 = 0, "unsent";
        /// Whether a grant has to be sent. It may have no permits.
        is_unsent: bool = false, "isUnsent";
        /// Whether the partition has reported all jobs that were activated before the limit.
        is_counted: bool = false, "counted";
    }
}

number_row! {
    /// For a limit of release 0.4: the token bucket of a job type or of one key. A full bucket has no row.
    BucketRow {
        /// The missing tokens, multiplied by the period of the rate.
        debt: i64 = 0, "debt";
        /// The time of `debt`, epoch ms.
        as_of: i64 = 0, "asOf";
        /// When a permit can be lent or the row can be deleted, epoch ms; -1 for never.
        due_at: i64 = -1, "dueAt";
        /// Whether the last permit went to a short queue that was not next in turn.
        was_out_of_turn: bool = false, "outOfTurn";
    }
}

number_row! {
    /// The messages about permits between this partition and another one.
    LinkRow {
        /// The key of the last message that was sent. No other is sent until it is acknowledged.
        sent_key: i64 = -1, "sentKey";
        /// When it was first sent, wall-clock ms.
        sent_at: i64 = 0, "sentAt";
        /// The key of the last message that was received.
        received_key: i64 = -1, "receivedKey";
    } optional {
        /// For a grant of the scheduler: when the partition counts as stalled unless it has acknowledged that, epoch ms.
        stalls_at: i64 = 0;
        /// Whether that has happened, and its unsent permits were taken back.
        is_stalled: bool = false;
    }
}

/// The urgency of the next job of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rank {
    /// The priority of the job.
    pub priority: i32,
    /// The binary logarithm of the number of waiting jobs with the same key.
    pub backlog: u8,
}

impl Rank {
    /// Encodes the rank for a row.
    pub fn number(self) -> i64 {
        i64::from(self.priority) << 8 | i64::from(self.backlog)
    }

    /// Decodes the result of [`Self::number`].
    pub fn of(number: i64) -> Self {
        Self { priority: (number >> 8) as i32, backlog: number as u8 }
    }
}

impl State {
    /// The policy of a job type.
    pub fn job_policy(&self, job_type: u128) -> Option<JobPolicy<'_>> {
        self.job_policies.row(&job_type)
    }

    /// All policies of the topic, in no particular order.
    pub fn all_job_policies(&self) -> impl Iterator<Item = JobPolicy<'_>> {
        self.job_policies
            .range_from(0)
            .map(|(_, row)| JobPolicy::take(row).expect("rows contain valid values"))
    }

    /// The policy of a job type, if it pauses, limits or reorders activations.
    #[inline]
    pub fn job_gate(&self, job_type: &str) -> Option<PolicyRow> {
        if self.job_policies.is_empty() { None } else { self.job_gate_of(text_hash_wide(job_type)) }
    }

    /// Like [`Self::job_gate`], for the hash of a type.
    pub fn job_gate_of(&self, job_type: u128) -> Option<PolicyRow> {
        self.job_policies.row(&job_type).filter(|policy| *policy != PolicyRow::default())
    }

    /// A limit that is not retired.
    pub fn job_limit(&self, id: i64) -> Option<LimitRow> {
        let row = if id == 0 { None } else { self.job_limits.row::<LimitRow>(&id) };
        row.filter(|limit| !matches!(limit.phase, LimitPhase::Retired | LimitPhase::Closing))
    }

    /// An account. One without a row is empty.
    pub fn permit_account(&self, id: AccountId) -> AccountRow {
        self.permit_accounts.row(&id).unwrap_or_default()
    }

    /// The link to a partition.
    pub fn permit_link(&self, partition: i64) -> LinkRow {
        self.permit_links.row(&partition).unwrap_or_default()
    }

    /// Whether a partition has acknowledged the last message about permits.
    pub fn is_permit_link_free(&self, partition: i64) -> bool {
        self.distributions.is_empty() || !self.distributions.contains(&self.permit_link(partition).sent_key)
    }

    /// Whether an activated job counts towards a limit.
    pub fn holds_permit(&self, job_key: i64) -> bool {
        self.accounts_of_holder(job_key).next().is_some()
    }

    /// The accounts whose permits a job holds.
    pub fn accounts_of_holder(&self, job_key: i64) -> impl Iterator<Item = AccountId> {
        let holders = self.permit_holders.range_from((job_key, i64::MIN, i64::MIN));
        holders.take_while(move |it| it.0 == job_key).map(|(_, limit, key)| (limit, key))
    }

    /// The limit of a policy for which partition 1 lends the permits.
    pub fn scheduled_limit(&self, policy: &PolicyRow) -> Option<LimitRow> {
        self.job_limit(policy.limit_id.max(policy.key_limit_id)).filter(LimitRow::is_scheduled)
    }
}
