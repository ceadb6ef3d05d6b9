//! Feeds one sink from one log in steps. A thread sleeps between steps; the simulator advances its clock instead.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Duration;

use tidemill_core::background::{Backoff, give_way};
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_journal::{JournalHandle, LogHold};

use crate::control::{Control, State};
use crate::feed::{self, Batch, Next};
use crate::limits::{
    SINK_LAG_BYTES_MAX, SINK_LAG_RECORDS_MAX, SINK_REASON_LENGTH_MAX, SINK_REPAIR_WAIT, SINK_RETRY_PAUSE_MAX,
};
use crate::position::records_in;
use crate::{Duty, Failure, Gap, OnLag, Setup, Sink, SinkPosition};

/// How often an active log is polled. The journal caches new records in memory meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often the log is polled while a reader waits for committed entries that are not yet durable locally.
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// How often an idle log is polled. A waiting reader wakes the runner immediately.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The number of consecutive empty polls after which a log counts as idle.
const IDLE_POLL_COUNT: u32 = 100;
/// How often a sink that needs a backfill checks for a usable snapshot.
const BACKFILL_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The initial delay of the exponential backoff after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A sink keeps its normal priority for this long after a reader has waited for it, or it has fallen behind, ns.
const URGENT_NS: u64 = 30_000_000_000;
/// The minimum amount of log from which the average record size is estimated.
const MEASURED_BYTES_MIN: u64 = 8 << 20;

/// How long the runner should sleep before its next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delay {
    /// The maximum time to sleep.
    pub time: Duration,
    /// The last entry that was read. A reader that waits for a later one ends the sleep early.
    read: u64,
}

impl Delay {
    const NONE: Self = Self::of(Duration::ZERO);

    const fn of(time: Duration) -> Self {
        Self { time, read: u64::MAX }
    }
}

/// Drives one sink on one partition.
pub struct SinkRunner {
    partition: PartitionId,
    setup: Setup,
    journal: JournalHandle,
    pub(crate) hold: Arc<LogHold>,
    pub(crate) control: Arc<Control>,
    clock: Clock,
    /// `None` before the first step and after a failure.
    session: Option<Session>,
    backoff: Backoff,
    /// The term of the last step; `None` if the sink did not run in it.
    term: Option<u64>,
}

/// An open sink and its read position.
struct Session {
    sink: Box<dyn Sink>,
    position: SinkPosition,
    /// The position that the sink had acknowledged when it was opened.
    opened_at: SinkPosition,
    batch: Batch,
    /// When the oldest record that is not acknowledged was delivered, monotonic ns.
    unflushed_since_ns: Option<u64>,
    empty_poll_count: u32,
    unreadable_since_ns: Option<u64>,
    /// When a backfill snapshot was last searched for, monotonic ns, and its index if one was found.
    backfill_target: Option<(u64, Option<u64>)>,
    /// The lowest lag since it was opened or resumed, in records. Only the lag beyond it causes backpressure.
    excess_lag: i64,
    /// Whether the sink was copied from a replica, whose log may be longer than the local one.
    may_be_ahead: bool,
}

impl Session {
    fn has_progress(&self) -> bool {
        self.sink.acknowledged() != self.opened_at && self.is_working()
    }

    /// Whether an earlier failure is over. Records that are only published do not show that.
    fn is_working(&self) -> bool {
        self.sink.persisted() != self.opened_at
            || !self.sink.needs_flush()
            || self.sink.acknowledged() == self.opened_at
    }
}

impl SinkRunner {
    /// Creates a runner and starts retaining the log. The sink is opened in the first step.
    pub fn new(setup: Setup, partition: PartitionId, journal: JournalHandle, clock: Clock) -> Self {
        // Retain the whole log until the sink has reported its position.
        let hold = Arc::new(journal.hold(1, setup.log_bytes, setup.on_lag == OnLag::Refuse));
        setup.sink.attach(partition, &journal);
        let (control, session, backoff) = (
            Arc::new(Control::new((journal.durable_index() == 0).then(|| clock.monotonic_ns()))),
            None,
            Backoff::new(RETRY_PAUSE, SINK_RETRY_PAUSE_MAX),
        );
        Self { partition, setup, journal, hold, control, clock, session, backoff, term: None }
    }

    /// The position up to which the sink has acknowledged all records.
    pub fn acknowledged(&self) -> SinkPosition {
        self.control.lock().acknowledged
    }

    /// Makes the sink publish everything that is committed now, as for a waiting reader.
    pub fn want_committed(&self) {
        self.control.want(self.journal.readable_index(), self.clock.monotonic_ns());
    }

    /// Whether the sink is open, and everything that it has acknowledged is durable.
    pub fn is_persisted(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.sink.persisted() == session.sink.acknowledged())
    }

    /// Why the sink is failing; empty if it is not.
    pub fn failure(&self) -> String {
        self.control.lock().failure.clone()
    }

    /// Runs until the sink is stopped. An unprivileged thread cannot raise its priority again, so the steps that no
    /// reader waits for run on a second, low-priority thread.
    pub(crate) fn run(mut self) {
        loop {
            let in_background = || {
                give_way();
                self.run_while(false)
            };
            let background = std::thread::scope(|scope| {
                let thread = std::thread::Builder::new().spawn_scoped(scope, in_background).ok()?;
                Some(thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
            });
            if !(background.unwrap_or_else(|| self.run_while(false)) && self.run_while(true)) {
                return;
            }
        }
    }

    /// Runs steps until the sink's urgency differs from `is_urgent`. Returns `false` once it is stopped.
    fn run_while(&mut self, is_urgent: bool) -> bool {
        loop {
            let now_ns = self.clock.monotonic_ns();
            if self.control.lock().urgent_at_ns.is_some_and(|at_ns| now_ns < at_ns + URGENT_NS) != is_urgent {
                return true;
            }
            let Some(delay) = self.turn() else { return false };
            if !delay.time.is_zero() {
                let may_sleep = |state: &State| !state.is_stopped && state.wanted_index <= delay.read;
                self.control.wait_while(delay.time, may_sleep);
            }
        }
    }

    /// Runs one step and returns how long to sleep after it; `None` once the sink is stopped.
    pub fn turn(&mut self) -> Option<Delay> {
        let is_last = self.control.lock().is_stopped;
        let had_progress = self.session.as_ref().is_some_and(Session::has_progress);
        let failure = match catch_unwind(AssertUnwindSafe(|| self.try_turn())) {
            Ok(Ok(delay)) => return delay,
            Ok(Err(failure)) => failure.to_string(),
            Err(_) => "the sink panicked; see the broker's log".to_owned(),
        };
        self.session = None;
        // From now on only the limit of the retained log applies, which leaves an operator time.
        self.hold.admit_up_to(i64::MAX);
        let (sink, partition) = (&*self.setup.name, self.partition);
        tracing::warn!(sink, partition = partition.get(), "sink failed: {failure}; retrying");
        let reason = failure.chars().take(SINK_REASON_LENGTH_MAX).collect();
        self.control.update(|state| {
            state.failure = reason;
            state.error_count += 1;
        });
        if had_progress {
            self.backoff.reset();
        }
        (!is_last).then_some(Delay::of(self.backoff.next_delay()))
    }

    fn try_turn(&mut self) -> Result<Option<Delay>, Failure> {
        let duty = self.setup.sink.duty(self.partition);
        let term = if let Duty::Run { term } = duty { Some(term) } else { None };
        if std::mem::replace(&mut self.term, term) != term {
            // Records that were not flushed are delivered again, by whichever broker leads now.
            self.session = None;
            self.backoff.reset();
        }
        self.control.lock().duty = duty;
        if term.is_none() {
            return Ok(self.stand_by(duty));
        }
        let session = self.session.take();
        let Some((session, delay)) = self.feed(session)? else { return Ok(None) };
        self.session = Some(session);
        Ok(Some(delay))
    }

    /// Retains the log that this replica would need as the leader.
    fn stand_by(&self, duty: Duty) -> Option<Delay> {
        let (position, next_index) = match duty {
            Duty::Standby(Some(position)) => (position, position.index + 1),
            Duty::Standby(None) => (SinkPosition::START, self.journal.first_index()),
            _ => (SinkPosition::START, u64::MAX),
        };
        self.hold.move_to(next_index);
        self.hold.stop_reading();
        self.hold.admit_up_to(i64::MAX);
        self.hold.set_recovering(false);
        self.control.update(|state| {
            (state.acknowledged, state.caught_up_ns) = (position, None);
            state.failure.clear();
            (!state.is_stopped).then_some(Delay::of(IDLE_POLL_INTERVAL))
        })
    }

    /// Opens the sink if necessary, and runs its next step.
    fn feed(&self, session: Option<Session>) -> Result<Option<(Session, Delay)>, Failure> {
        // After a restart, entries are durable before they are known to be committed.
        let (now_ns, last_index) =
            (self.clock.monotonic_ns(), self.journal.readable_index().max(self.journal.durable_index()));
        let (is_stopped, is_paused, skips) = {
            let mut state = self.control.lock();
            // The clock was read first, so the lag includes a record that arrives right now.
            if state.acknowledged.index >= last_index {
                state.caught_up_ns = Some(now_ns);
            }
            (state.is_stopped, state.is_paused(now_ns), state.skips)
        };
        let polls = self.setup.sink.reads_journal() && !is_paused;
        let mut session = match session {
            None if is_stopped && !polls => return Ok(None),
            None => self.open()?,
            Some(session) => session,
        };
        if polls {
            self.poll(&mut session, is_stopped)?;
            return Ok((!is_stopped).then_some((session, Delay::of(IDLE_POLL_INTERVAL))));
        }
        session.sink.accept_gaps(skips);
        if is_stopped || is_paused {
            self.flush(&mut session)?;
        }
        if is_stopped {
            return Ok(None);
        }
        if !is_paused && session.sink.needs_repair() {
            session = self.repair(session)?;
        }
        self.report_skip(&session);
        if is_paused {
            self.hold.admit_up_to(i64::MAX);
            session.excess_lag = i64::MAX;
            return Ok(Some((session, Delay::of(IDLE_POLL_INTERVAL))));
        }
        self.limit_lag(&mut session);
        let mut delay = self.step(&mut session)?;
        if session.sink.maintain()? {
            delay.time = delay.time.min(POLL_INTERVAL);
        }
        // The sink may have published by itself.
        if session.unflushed_since_ns.take_if(|_| session.sink.acknowledged() == session.position).is_some() {
            self.acknowledge(&mut session);
        }
        Ok(Some((session, delay)))
    }

    /// Runs one step of a sink that reads the journal itself.
    fn poll(&self, session: &mut Session, is_last: bool) -> Result<(), Failure> {
        let blocked = session.sink.poll(is_last)?;
        session.position = session.sink.acknowledged();
        self.hold_log(session);
        self.control.update(|state| {
            (state.acknowledged, state.failure) = (session.position, blocked.unwrap_or_default())
        });
        Ok(())
    }

    fn repair(&self, mut session: Session) -> Result<Session, Failure> {
        self.flush(&mut session)?;
        self.hold.move_to(self.journal.first_index());
        self.hold.admit_up_to(i64::MAX);
        if !session.sink.repair(self.journal.first_index()) {
            self.acknowledge(&mut session);
            return Ok(session);
        }
        drop(session);
        self.open().map(|session| Session { may_be_ahead: true, ..session })
    }

    /// Applies backpressure before the lag of a working sink grows. A lag that is already large may only shrink.
    fn limit_lag(&self, session: &mut Session) {
        let is_strict = self.is_strict();
        let lag = self.journal.record_count_from(session.position.next_position);
        // The journal compares positions, so the limit in bytes is converted with the size of the unread records.
        let lag_bytes = self.journal.written_bytes_from(session.position.index + 1);
        let record_bytes =
            if lag_bytes < MEASURED_BYTES_MIN { 1 } else { (lag_bytes / lag.unsigned_abs().max(1)).max(1) };
        let limit = SINK_LAG_RECORDS_MAX.min((SINK_LAG_BYTES_MAX / record_bytes).max(1) as i64);
        session.excess_lag = session.excess_lag.min(lag);
        self.hold.limit_lag(limit);
        if is_strict && lag > session.excess_lag + limit / 8 {
            self.control.lock().urgent_at_ns = Some(self.clock.monotonic_ns());
        }
        self.hold.admit_up_to(if is_strict {
            session.position.next_position + session.excess_lag + limit
        } else {
            i64::MAX
        });
    }

    fn open(&self) -> Result<Session, Failure> {
        let sink = self.setup.sink.open(self.partition)?;
        let position = sink.acknowledged();
        // The repair that it expected has restored the records.
        if !sink.is_recovering() {
            self.control.lock().unreported_skip = None;
        }
        let session = Session {
            opened_at: position,
            sink,
            position,
            batch: Batch::default(),
            unflushed_since_ns: None,
            empty_poll_count: 0,
            unreadable_since_ns: None,
            backfill_target: None,
            excess_lag: i64::MAX,
            may_be_ahead: false,
        };
        // The failure is over only when the sink makes progress, or has nothing to do.
        self.hold_log(&session);
        self.control.update(|state| state.acknowledged = position);
        Ok(session)
    }

    /// Reads the next batch and delivers it, or handles a gap, corruption or a diverged log.
    fn step(&self, session: &mut Session) -> Result<Delay, Failure> {
        if session.position.index == 0 {
            session.sink.start_reading(self.journal.readable_index());
        }
        let last = if session.sink.needs_backfill() { self.backfill(session)? } else { None };
        let next = feed::next(&self.journal, session.position, last, &mut session.batch);
        let read = if matches!(next, Next::Records) { session.batch.position() } else { session.position };
        self.hold.read_on_from(read.index + 1);
        match next {
            Next::End => return self.wait_for_records(session),
            Next::Records => self.deliver(session)?,
            // No replica is needed if the deleted entries had no records.
            Next::Gap(gap, next) if gap.record_count() == 0 => self.skip(session, gap, next)?,
            Next::Gap(gap, next) => {
                if !self.deliver_from_replica(session)? {
                    self.skip(session, gap, next)?;
                }
            }
            Next::Unreadable { reason, next_index } => {
                if !self.deliver_from_replica(session)? {
                    return self.skip_corrupt(session, reason, next_index);
                }
            }
            Next::Diverged
                if session.may_be_ahead && self.journal.durable_index() < session.position.index =>
            {
                return self.wait_for_records(session);
            }
            Next::Diverged => {
                let (sink, partition) = (&*self.setup.name, self.partition);
                tracing::warn!(
                    sink,
                    partition = partition.get(),
                    "the sink's position does not match the log; restarting the sink from the beginning"
                );
                session.sink.restart()?;
                session.position = session.sink.acknowledged();
                assert_eq!(
                    session.position,
                    SinkPosition::START,
                    "a restarted sink is at the start of the log"
                );
                self.acknowledge(session);
            }
        }
        Ok(Delay::NONE)
    }

    /// Returns whether another replica had the next records. Only a sink that must not lose records waits for a replica
    /// that is unavailable.
    fn deliver_from_replica(&self, session: &mut Session) -> Result<bool, Failure> {
        let batch = match self.setup.sink.fetch(self.partition, session.position) {
            Ok(Some(batch)) => batch,
            Err(failure) if self.is_strict() => {
                // Otherwise, each retry would deliver the same records again.
                self.flush(session)?;
                return Err(failure);
            }
            Ok(None) | Err(_) => return Ok(false),
        };
        assert!(batch.position().index > session.position.index, "a replica returns later entries");
        session.batch = batch;
        self.deliver(session).map(|()| true)
    }

    fn is_strict(&self) -> bool {
        self.setup.on_lag == OnLag::Refuse && !self.control.lock().skips
    }

    /// Backfills the sink if it is at a snapshot. Otherwise returns the next snapshot's index, where reading must stop.
    fn backfill(&self, session: &mut Session) -> Result<Option<u64>, Failure> {
        let (now_ns, position) = (self.clock.monotonic_ns(), session.position);
        let is_old = |checked_ns: u64| now_ns - checked_ns >= BACKFILL_POLL_INTERVAL.as_nanos() as u64;
        let wanted = match session.backfill_target {
            Some((_, Some(index))) if index >= position.index => Some(index),
            Some((checked_ns, None)) if !is_old(checked_ns) => None,
            _ => {
                let index = self.setup.sink.next_state(self.partition, position.index);
                session.backfill_target = Some((now_ns, index));
                index
            }
        };
        if wanted != Some(position.index) {
            return Ok(wanted);
        }
        self.flush(session)?;
        let sink = &mut session.sink;
        let is_done =
            self.setup.sink.with_state(self.partition, position, &mut |state| sink.backfill(state))?;
        // If the snapshot was replaced by a later one, the sink must not read past that one.
        let later = (!is_done).then(|| self.setup.sink.next_state(self.partition, position.index + 1));
        session.backfill_target = later.map(|index| (now_ns, index));
        Ok(later.flatten())
    }

    fn deliver(&self, session: &mut Session) -> Result<(), Failure> {
        session.sink.deliver(&session.batch)?;
        session.position = session.batch.position();
        (session.empty_poll_count, session.unreadable_since_ns) = (0, None);
        let now_ns = self.clock.monotonic_ns();
        session.unflushed_since_ns.get_or_insert(now_ns);
        self.publish_when_due(session)
    }

    /// Publishes when it is time, or when a reader is waiting for the records.
    fn publish_when_due(&self, session: &mut Session) -> Result<(), Failure> {
        let Some(since_ns) = session.unflushed_since_ns else { return Ok(()) };
        let is_due = u128::from(self.clock.monotonic_ns().saturating_sub(since_ns))
            >= self.setup.flush_after.as_nanos();
        let acknowledged = session.sink.acknowledged().index;
        let wanted = {
            let mut state = self.control.lock();
            if state.first_wanted_index <= acknowledged {
                state.first_wanted_index = state.wanted_index;
            }
            state.first_wanted_index
        };
        if is_due || acknowledged < wanted && wanted <= session.position.index {
            session.sink.publish()?;
            assert_eq!(session.sink.acknowledged(), session.position, "all delivered records are published");
            session.unflushed_since_ns = None;
            self.acknowledge(session);
        }
        Ok(())
    }

    fn flush(&self, session: &mut Session) -> Result<(), Failure> {
        if session.unflushed_since_ns.take().is_some() {
            session.sink.flush()?;
            assert_eq!(
                session.sink.acknowledged(),
                session.position,
                "a flush acknowledges all that was delivered"
            );
        } else if session.sink.needs_flush() {
            session.sink.flush()?;
        }
        self.acknowledge(session);
        Ok(())
    }

    fn acknowledge(&self, session: &mut Session) {
        let position = session.sink.acknowledged();
        self.hold_log(session);
        let (dead_letter_count, is_working) = (session.sink.take_dead_letter_count(), session.is_working());
        self.control.update(|state| {
            if is_working {
                state.failure.clear();
            }
            state.acknowledged = position;
            state.dead_letter_count += dead_letter_count;
        });
    }

    fn hold_log(&self, session: &Session) {
        let is_recovering = session.sink.is_recovering();
        // The copy of another replica may be at an earlier position.
        let next_index =
            if is_recovering { self.journal.first_index() } else { session.sink.persisted().index + 1 };
        self.hold.move_to(next_index);
        self.hold.set_recovering(is_recovering);
    }

    /// Returns how long to wait for more records.
    fn wait_for_records(&self, session: &mut Session) -> Result<Delay, Failure> {
        self.publish_when_due(session)?;
        if session.unflushed_since_ns.is_none() && session.is_working() {
            self.control.lock().failure.clear();
        }
        self.hold_log(session);
        session.empty_poll_count = session.empty_poll_count.saturating_add(1);
        let is_idle = session.empty_poll_count > IDLE_POLL_COUNT;
        if is_idle {
            session.batch = Batch::default();
        }
        if self.control.lock().wanted_index > self.journal.readable_index() {
            return Ok(Delay::of(if is_idle { POLL_INTERVAL } else { FLUSH_POLL_INTERVAL }));
        }
        let time = if is_idle { IDLE_POLL_INTERVAL } else { POLL_INTERVAL };
        Ok(Delay { time, read: session.position.index })
    }

    fn skip(&self, session: &mut Session, gap: Gap, next: SinkPosition) -> Result<(), Failure> {
        self.flush(session)?;
        let records = records_in(gap.record_count(), next.index.saturating_sub(session.position.index));
        session.sink.skip(gap, next)?;
        session.position = session.sink.acknowledged();
        assert_eq!(session.position, next, "a sink resumes after the gap");
        self.control.update(|state| {
            if records > 0 {
                let (count, first, _) = state.unreported_skip.unwrap_or((0, gap.first_position, 0));
                state.unreported_skip = Some((count + records, first, gap.last_position));
            }
        });
        self.report_skip(session);
        self.acknowledge(session);
        Ok(())
    }

    /// Counts and logs skipped records, unless the sink still expects to restore them.
    fn report_skip(&self, session: &Session) {
        if session.sink.is_recovering() {
            return;
        }
        let Some((count, first, last)) = self.control.lock().unreported_skip.take() else { return };
        let (sink, partition) = (&*self.setup.name, self.partition);
        tracing::warn!(
            sink,
            partition = partition.get(),
            first,
            last,
            "records were deleted from the log before the sink read them"
        );
        self.control.update(|state| state.skipped_records += count);
    }

    /// Waits up to [`SINK_REPAIR_WAIT`] for corrupt entries to be repaired, and then skips them.
    fn skip_corrupt(&self, session: &mut Session, reason: String, next: u64) -> Result<Delay, Failure> {
        let now_ns = self.clock.monotonic_ns();
        let since_ns = *session.unreadable_since_ns.get_or_insert(now_ns);
        let has_timed_out = u128::from(now_ns - since_ns) >= SINK_REPAIR_WAIT.as_nanos();
        if has_timed_out && next > session.position.index + 1 {
            self.flush(session)?;
            session.unreadable_since_ns = None;
            // The size of the gap becomes known when the next record is read.
            session.position = SinkPosition { index: next - 1, chain: None, ..session.position };
            return Ok(Delay::NONE);
        }
        self.flush(session)?;
        self.control.update(|state| state.failure = reason);
        Ok(Delay::of(RETRY_PAUSE * 10))
    }
}
