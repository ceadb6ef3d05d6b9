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
    /// A limit for the jobs of a type, or for those of each key. Its settings never change.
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
    }
}

impl LimitRow {
    /// Whether an activation needs a permit. Otherwise, the limit only makes keys take turns.
    pub fn needs_permits(&self) -> bool {
        self.concurrency > 0 || self.rate_count > 0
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
    /// and its `round` is the last round that has begun.
    AccountRow {
        /// The unused permits.
        permits: i64 = 0, "permits";
        /// The activatable jobs.
        waiting: i64 = 0, "waiting";
        /// For a job type: the activated jobs that count towards its concurrency.
        active: i64 = 0, "active";
        /// The activations since the last report, if the limit has a rate.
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
    }
}

number_row! {
    /// On the coordinator: the permits that one partition has borrowed for a job type or for one key.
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
    /// On the coordinator: the token bucket of a job type or of one key. A full bucket has no row.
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
    /// The messages between the coordinator and one other partition.
    LinkRow {
        /// The key of the last message that was sent. No other is sent until it is acknowledged.
        sent_key: i64 = -1, "sentKey";
        /// When it was first sent, wall-clock ms.
        sent_at: i64 = 0, "sentAt";
        /// The key of the last message that was received.
        received_key: i64 = -1, "receivedKey";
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
        row.filter(|limit| limit.phase != LimitPhase::Retired)
    }

    /// An account. One without a row is empty.
    pub fn permit_account(&self, id: AccountId) -> AccountRow {
        self.permit_accounts.row(&id).unwrap_or_default()
    }

    /// The loans of an account, by partition.
    pub fn permit_loans_of(&self, (limit, key): AccountId) -> impl Iterator<Item = (i64, LoanRow)> {
        let rows = self
            .permit_loans
            .range_from((limit, key, 0))
            .take_while(move |(id, _)| (id.0, id.1) == (limit, key));
        rows.map(|(id, row)| (id.2, LoanRow::take(row).expect("rows contain valid values")))
    }

    /// The link to a partition.
    pub fn permit_link(&self, partition: i64) -> LinkRow {
        self.permit_links.row(&partition).unwrap_or_default()
    }

    /// Whether a partition has acknowledged the last message about permits.
    pub fn is_permit_link_free(&self, partition: i64) -> bool {
        !self.distributions.contains(&self.permit_link(partition).sent_key)
    }

    /// Whether an activated job counts towards a concurrency limit.
    pub fn holds_permit(&self, job_key: i64) -> bool {
        self.permit_holders.first_from((job_key, i64::MIN, i64::MIN)).is_some_and(|(job, ..)| job == job_key)
    }
}
