//! Feeds one sink from one log, a turn at a time. A thread rests between turns; the simulator lets time pass.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Duration;

use tidemill_core::background::{Backoff, give_way};
use tidemill_core::time::Clock;
use tidemill_journal::{JournalHandle, LogHold};

use crate::control::{Control, State};
use crate::feed::{self, Batch, Next};
use crate::limits::{
    SINK_LAG_BYTES_MAX, SINK_LAG_RECORDS_MAX, SINK_REASON_LENGTH_MAX, SINK_REPAIR_WAIT, SINK_RETRY_PAUSE_MAX,
};
use crate::place::records_in;
use crate::{Duty, Failure, Gap, OnLag, Place, Setup, Sink};

/// Time between two looks for new records while some come. The journal keeps them in memory meanwhile.
const LOOK_AGAIN: Duration = Duration::from_millis(10);
/// The same when there were none for a while. Those who ask the sink wake it at once.
const IDLE_LOOK_AGAIN: Duration = Duration::from_millis(100);
/// Looks without a record after which a log counts as idle.
const IDLE_LOOK_COUNT: u32 = 100;
/// Time between two looks for a state that a sink lacks.
const STATE_LOOK: Duration = Duration::from_secs(1);
/// The first pause after a failure; it doubles.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A sink keeps its normal priority for this long after a reader has waited for it, or it has fallen behind, ns.
const URGENT_NS: u64 = 30_000_000_000;
/// Further readers are expected for this long after one, ns.
const READERS_EXPECTED_NS: u64 = 2_000_000_000;
/// While readers are expected, a sink that has caught up publishes this many records without being asked. The next reader then
/// waits only for the few that follow.
const PUBLISH_AHEAD_RECORDS: i64 = 1_000;
/// A shorter part of the log says little about the size of its records.
const MEASURED_BYTES_MIN: u64 = 8 << 20;

/// Has nothing to do for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rest {
    /// For so long.
    pub time: Duration,
    /// Less when an entry behind this one is wanted.
    read: u64,
}

impl Rest {
    const NONE: Self = Self::of(Duration::ZERO);

    const fn of(time: Duration) -> Self {
        Self { time, read: u64::MAX }
    }
}

/// A sink on a partition.
pub struct SinkRunner {
    partition: u32,
    setup: Setup,
    journal: JournalHandle,
    pub(crate) hold: Arc<LogHold>,
    pub(crate) control: Arc<Control>,
    clock: Clock,
    /// None before the first turn and after a failure.
    feeding: Option<Feeding>,
    /// The next pause after a failure.
    backoff: Backoff,
    /// The term of the last turn; `None` if the sink did not run in it.
    term: Option<u64>,
}

/// An opened sink and how far it was fed.
struct Feeding {
    sink: Box<dyn Sink>,
    place: Place,
    /// What it had acknowledged when it was opened.
    opened_at: Place,
    batch: Batch,
    /// When the oldest record that is not flushed was delivered, monotonic ns.
    unflushed_since_ns: Option<u64>,
    looks_without_record: u32,
    damaged_since_ns: Option<u64>,
    /// When a state was looked for, monotonic ns, and the entry that it is of.
    state_wanted: Option<(u64, Option<u64>)>,
    /// The lowest lag since it was opened or resumed, in records. Only the lag beyond it causes backpressure.
    excess_lag: i64,
    /// Whether the sink was copied from a replica, whose log may be longer than the local one.
    may_be_ahead: bool,
}

impl SinkRunner {
    /// Of a sink that opens with the first turn. The log is kept for it from now on.
    pub fn new(setup: Setup, partition: u32, journal: JournalHandle, clock: Clock) -> Self {
        // All that there is, until the sink has said where it stands.
        let hold = Arc::new(journal.hold(1, setup.log_bytes, setup.on_lag == OnLag::Refuse));
        setup.sink.attach(partition, &journal);
        let (control, feeding, backoff) = (
            Arc::new(Control::new((journal.durable_index() == 0).then(|| clock.monotonic_ns()))),
            None,
            Backoff::new(RETRY_PAUSE, SINK_RETRY_PAUSE_MAX),
        );
        Self { partition, setup, journal, hold, control, clock, feeding, backoff, term: None }
    }

    /// Behind which entry the sink has everything.
    pub fn acknowledged(&self) -> Place {
        self.control.lock().acknowledged
    }

    /// Makes the sink publish everything that is committed now, as for a waiting reader.
    pub fn want_committed(&self) {
        self.control.want(self.journal.readable_index(), self.clock.monotonic_ns());
    }

    /// Why it does not go on; empty when it does.
    pub fn failure(&self) -> String {
        self.control.lock().failure.clone()
    }

    /// Takes turns until it is stopped. An unprivileged thread cannot raise its priority again, so the turns that nobody
    /// waits for run on a second thread.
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

    /// Takes turns while its urgency is as given. Returns `false` once it is stopped.
    fn run_while(&mut self, is_urgent: bool) -> bool {
        loop {
            let now_ns = self.clock.monotonic_ns();
            if self.control.lock().urgent_at_ns.is_some_and(|at_ns| now_ns < at_ns + URGENT_NS) != is_urgent {
                return true;
            }
            let Some(rest) = self.turn() else { return false };
            if !rest.time.is_zero() {
                let is_left_alone = |state: &State| !state.is_stopped && state.wanted_index <= rest.read;
                self.control.wait_while(rest.time, is_left_alone);
            }
        }
    }

    /// Takes a step and says how long to rest behind it; `None` once it is stopped.
    pub fn turn(&mut self) -> Option<Rest> {
        let is_last = self.control.lock().is_stopped;
        let opened_at = self.feeding.as_ref().map(|feeding| feeding.opened_at);
        let failure = match catch_unwind(AssertUnwindSafe(|| self.do_duty())) {
            Ok(Ok(rest)) => return rest,
            Ok(Err(failure)) => failure.0,
            Err(_) => "the sink panicked; see the broker's log".to_owned(),
        };
        self.feeding = None;
        // From now on only the limit of the retained log applies, which leaves an operator time.
        self.hold.admit_up_to(i64::MAX);
        let (sink, partition) = (&*self.setup.name, self.partition);
        tracing::warn!(sink, partition, "sink failed: {failure}; retrying");
        let reason = failure.chars().take(SINK_REASON_LENGTH_MAX).collect();
        let acknowledged = self.control.update(|state| {
            state.failure = reason;
            state.error_count += 1;
            state.acknowledged
        });
        if opened_at.is_some_and(|opened_at| opened_at != acknowledged) {
            self.backoff.reset();
        }
        (!is_last).then_some(Rest::of(self.backoff.next_delay()))
    }

    fn do_duty(&mut self) -> Result<Option<Rest>, Failure> {
        let duty = self.setup.sink.duty(self.partition);
        let term = if let Duty::Run { term } = duty { Some(term) } else { None };
        if std::mem::replace(&mut self.term, term) != term {
            // Records that were not flushed are delivered again, by whichever broker leads now.
            self.feeding = None;
            self.backoff.reset();
        }
        self.control.lock().duty = duty;
        if term.is_none() {
            return Ok(self.stand_by(duty));
        }
        let feeding = self.feeding.take();
        let Some((feeding, rest)) = self.feed(feeding)? else { return Ok(None) };
        self.feeding = Some(feeding);
        Ok(Some(rest))
    }

    /// Retains the log that this replica would need as the leader.
    fn stand_by(&self, duty: Duty) -> Option<Rest> {
        let (place, next_index) = match duty {
            Duty::Standby(Some(place)) => (place, place.index + 1),
            Duty::Standby(None) => (Place::START, self.journal.first_index()),
            _ => (Place::START, u64::MAX),
        };
        self.hold.move_to(next_index);
        self.hold.stop_reading();
        self.hold.admit_up_to(i64::MAX);
        self.hold.set_recovering(false);
        self.control.update(|state| {
            (state.acknowledged, state.caught_up_ns) = (place, None);
            state.failure.clear();
            (!state.is_stopped).then_some(Rest::of(IDLE_LOOK_AGAIN))
        })
    }

    /// Opens the sink where that has not happened, and takes the next step with it.
    fn feed(&self, feeding: Option<Feeding>) -> Result<Option<(Feeding, Rest)>, Failure> {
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
        let mut feeding = match feeding {
            None if is_stopped && !polls => return Ok(None),
            None => self.open()?,
            Some(feeding) => feeding,
        };
        if polls {
            self.poll(&mut feeding, is_stopped)?;
            return Ok((!is_stopped).then_some((feeding, Rest::of(IDLE_LOOK_AGAIN))));
        }
        feeding.sink.accept_gaps(skips);
        if is_stopped || is_paused {
            self.flush(&mut feeding)?;
        }
        if is_stopped {
            return Ok(None);
        }
        if !is_paused && feeding.sink.needs_repair() {
            feeding = self.repair(feeding)?;
        }
        self.report_skip(&feeding);
        if is_paused {
            self.hold.admit_up_to(i64::MAX);
            feeding.excess_lag = i64::MAX;
            return Ok(Some((feeding, Rest::of(IDLE_LOOK_AGAIN))));
        }
        self.limit_lag(&mut feeding);
        let rest = self.step(&mut feeding)?;
        Ok(Some((feeding, rest)))
    }

    /// Gives a turn to a sink that reads the journal itself.
    fn poll(&self, feeding: &mut Feeding, is_last: bool) -> Result<(), Failure> {
        let blocked = feeding.sink.poll(is_last)?;
        feeding.place = feeding.sink.acknowledged();
        self.hold_log(feeding);
        self.control.update(|state| {
            (state.acknowledged, state.failure) = (feeding.place, blocked.unwrap_or_default())
        });
        Ok(())
    }

    fn repair(&self, mut feeding: Feeding) -> Result<Feeding, Failure> {
        self.flush(&mut feeding)?;
        self.hold.move_to(self.journal.first_index());
        self.hold.admit_up_to(i64::MAX);
        if !feeding.sink.repair(self.journal.first_index()) {
            self.acknowledge(&mut feeding);
            return Ok(feeding);
        }
        drop(feeding);
        self.open().map(|feeding| Feeding { may_be_ahead: true, ..feeding })
    }

    /// Applies backpressure before the lag of a working sink grows. A lag that is already large may only shrink.
    fn limit_lag(&self, feeding: &mut Feeding) {
        let is_strict = self.is_strict();
        let lag = self.journal.record_count_from(feeding.place.next_position);
        // The journal compares positions, so the limit in bytes is converted with the size of the unread records.
        let lag_bytes = self.journal.written_bytes_from(feeding.place.index + 1);
        let record_bytes =
            if lag_bytes < MEASURED_BYTES_MIN { 1 } else { (lag_bytes / lag.unsigned_abs().max(1)).max(1) };
        let limit = SINK_LAG_RECORDS_MAX.min((SINK_LAG_BYTES_MAX / record_bytes).max(1) as i64);
        feeding.excess_lag = feeding.excess_lag.min(lag);
        self.hold.limit_lag(limit);
        if is_strict && lag > feeding.excess_lag + limit / 8 {
            self.control.lock().urgent_at_ns = Some(self.clock.monotonic_ns());
        }
        self.hold.admit_up_to(if is_strict {
            feeding.place.next_position + feeding.excess_lag + limit
        } else {
            i64::MAX
        });
    }

    fn open(&self) -> Result<Feeding, Failure> {
        let sink = self.setup.sink.open(self.partition)?;
        let place = sink.acknowledged();
        // The repair that it expected has restored the records.
        if !sink.is_recovering() {
            self.control.lock().unreported_skip = None;
        }
        let feeding = Feeding {
            sink,
            place,
            opened_at: place,
            batch: Batch::default(),
            unflushed_since_ns: None,
            looks_without_record: 0,
            damaged_since_ns: None,
            state_wanted: None,
            excess_lag: i64::MAX,
            may_be_ahead: false,
        };
        // The failure is over only when the sink makes progress, or has nothing to do.
        self.hold_log(&feeding);
        self.control.update(|state| state.acknowledged = place);
        Ok(feeding)
    }

    /// Takes what comes next in the log.
    fn step(&self, feeding: &mut Feeding) -> Result<Rest, Failure> {
        let last = if feeding.sink.lacks_state() { self.bring_state(feeding)? } else { None };
        let next = feed::next(&self.journal, feeding.place, last, &mut feeding.batch);
        let read = if matches!(next, Next::Records) { feeding.batch.place() } else { feeding.place };
        self.hold.read_on_from(read.index + 1);
        match next {
            Next::End => return self.rest(feeding),
            Next::Records => self.deliver(feeding)?,
            // No replica is needed if the deleted entries had no records.
            Next::Gap(gap, next) if gap.record_count() == 0 => self.skip(feeding, gap, next)?,
            Next::Gap(gap, next) => {
                if !self.deliver_from_replica(feeding)? {
                    self.skip(feeding, gap, next)?;
                }
            }
            Next::Damage { reason, next_index } => {
                if !self.deliver_from_replica(feeding)? {
                    return self.pass_damage(feeding, reason, next_index);
                }
            }
            Next::OtherLog if feeding.may_be_ahead && self.journal.durable_index() < feeding.place.index => {
                return self.rest(feeding);
            }
            Next::OtherLog => {
                let (sink, partition) = (&*self.setup.name, self.partition);
                tracing::warn!(
                    sink,
                    partition,
                    "the sink's position does not match the log; restarting the sink from the beginning"
                );
                feeding.sink.restart()?;
                feeding.place = feeding.sink.acknowledged();
                assert_eq!(feeding.place, Place::START, "a sink that begins anew has seen nothing");
                self.acknowledge(feeding);
            }
        }
        Ok(Rest::NONE)
    }

    /// Returns whether another replica had the next records. Only a sink that must not lose records waits for a replica
    /// that is unavailable.
    fn deliver_from_replica(&self, feeding: &mut Feeding) -> Result<bool, Failure> {
        let batch = match self.setup.sink.fetch(self.partition, feeding.place) {
            Ok(Some(batch)) => batch,
            Err(failure) if self.is_strict() => {
                // Otherwise, each retry would deliver the same records again.
                self.flush(feeding)?;
                return Err(failure);
            }
            Ok(None) | Err(_) => return Ok(false),
        };
        assert!(batch.place().index > feeding.place.index, "a replica returns later entries");
        feeding.batch = batch;
        self.deliver(feeding).map(|()| true)
    }

    fn is_strict(&self) -> bool {
        self.setup.on_lag == OnLag::Refuse && !self.control.lock().skips
    }

    /// Hands over the state once the sink stands where one can be had; gives the entry to stop at until then.
    fn bring_state(&self, feeding: &mut Feeding) -> Result<Option<u64>, Failure> {
        let (now_ns, place) = (self.clock.monotonic_ns(), feeding.place);
        let is_old = |looked_ns: u64| now_ns - looked_ns >= STATE_LOOK.as_nanos() as u64;
        let wanted = match feeding.state_wanted {
            Some((_, Some(index))) if index >= place.index => Some(index),
            Some((looked_ns, None)) if !is_old(looked_ns) => None,
            _ => {
                let index = self.setup.sink.next_state(self.partition, place.index);
                feeding.state_wanted = Some((now_ns, index));
                index
            }
        };
        if wanted != Some(place.index) {
            return Ok(wanted);
        }
        self.flush(feeding)?;
        let sink = &mut feeding.sink;
        let is_done =
            self.setup.sink.with_state(self.partition, place, &mut |state| sink.take_state(state))?;
        // One that is gone has given way to a later one, which the sink must not pass meanwhile.
        let later = (!is_done).then(|| self.setup.sink.next_state(self.partition, place.index + 1));
        feeding.state_wanted = later.map(|index| (now_ns, index));
        Ok(later.flatten())
    }

    fn deliver(&self, feeding: &mut Feeding) -> Result<(), Failure> {
        feeding.sink.deliver(&feeding.batch)?;
        feeding.place = feeding.batch.place();
        (feeding.looks_without_record, feeding.damaged_since_ns) = (0, None);
        let now_ns = self.clock.monotonic_ns();
        feeding.unflushed_since_ns.get_or_insert(now_ns);
        self.flush_when_due(feeding)
    }

    /// Flushes when it is time, and publishes the records that a reader is waiting for.
    fn flush_when_due(&self, feeding: &mut Feeding) -> Result<(), Failure> {
        let now_ns = self.clock.monotonic_ns();
        // After damage was passed, the sink learns its place only with the next record.
        let needs_flush = || feeding.sink.acknowledged() == feeding.place && feeding.sink.needs_flush();
        if feeding.unflushed_since_ns.is_none() && !needs_flush() {
            return Ok(());
        }
        let waited_ns = now_ns.saturating_sub(*feeding.unflushed_since_ns.get_or_insert(now_ns));
        let acknowledged = feeding.sink.acknowledged().index;
        let wanted = {
            let mut state = self.control.lock();
            if state.first_wanted_index <= acknowledged {
                state.first_wanted_index = state.wanted_index;
            }
            state.first_wanted_index
        };
        if acknowledged < wanted && wanted <= feeding.place.index {
            self.publish(feeding)?;
        }
        if u128::from(waited_ns) >= self.setup.flush_after.as_nanos() {
            self.flush(feeding)?;
        }
        Ok(())
    }

    fn publish(&self, feeding: &mut Feeding) -> Result<(), Failure> {
        feeding.sink.publish()?;
        assert_eq!(feeding.sink.acknowledged(), feeding.place, "all delivered records are published");
        feeding.unflushed_since_ns.take_if(|_| !feeding.sink.needs_flush());
        self.acknowledge(feeding);
        Ok(())
    }

    fn should_publish_ahead(&self, feeding: &Feeding) -> bool {
        let unpublished = feeding.place.next_position - feeding.sink.acknowledged().next_position;
        let is_recent = |at_ns: u64| self.clock.monotonic_ns() < at_ns + READERS_EXPECTED_NS;
        unpublished >= PUBLISH_AHEAD_RECORDS && self.control.lock().wanted_at_ns.is_some_and(is_recent)
    }

    fn flush(&self, feeding: &mut Feeding) -> Result<(), Failure> {
        if feeding.unflushed_since_ns.take().is_some() {
            feeding.sink.flush()?;
            assert_eq!(
                feeding.sink.acknowledged(),
                feeding.place,
                "a flush acknowledges all that was delivered"
            );
        }
        self.acknowledge(feeding);
        Ok(())
    }

    fn acknowledge(&self, feeding: &mut Feeding) {
        let place = feeding.sink.acknowledged();
        self.hold_log(feeding);
        let dead_letter_count = feeding.sink.take_dead_letter_count();
        self.control.update(|state| {
            state.failure.clear();
            state.acknowledged = place;
            state.dead_letter_count += dead_letter_count;
        });
    }

    fn hold_log(&self, feeding: &Feeding) {
        let is_recovering = feeding.sink.is_recovering();
        // The copy of another replica may be at an earlier position.
        let next_index =
            if is_recovering { self.journal.first_index() } else { feeding.sink.persisted().index + 1 };
        self.hold.move_to(next_index);
        self.hold.set_recovering(is_recovering);
    }

    /// Returns how long to wait for more records.
    fn rest(&self, feeding: &mut Feeding) -> Result<Rest, Failure> {
        self.flush_when_due(feeding)?;
        if self.should_publish_ahead(feeding) {
            self.publish(feeding)?;
        }
        if feeding.unflushed_since_ns.is_none() {
            self.control.lock().failure.clear();
        }
        self.hold_log(feeding);
        feeding.looks_without_record = feeding.looks_without_record.saturating_add(1);
        let is_idle = feeding.looks_without_record > IDLE_LOOK_COUNT;
        if is_idle {
            feeding.batch = Batch::default();
        }
        let time = if is_idle { IDLE_LOOK_AGAIN } else { LOOK_AGAIN };
        Ok(Rest { time, read: feeding.place.index })
    }

    fn skip(&self, feeding: &mut Feeding, gap: Gap, next: Place) -> Result<(), Failure> {
        self.flush(feeding)?;
        let records = records_in(gap.record_count(), next.index.saturating_sub(feeding.place.index));
        feeding.sink.skip(gap, next)?;
        feeding.place = feeding.sink.acknowledged();
        assert_eq!(feeding.place, next, "a sink goes on behind what it misses");
        self.control.update(|state| {
            if records > 0 {
                let (count, first, _) = state.unreported_skip.unwrap_or((0, gap.first_position, 0));
                state.unreported_skip = Some((count + records, first, gap.last_position));
            }
            state.last_gap = Some(gap);
        });
        self.report_skip(feeding);
        self.acknowledge(feeding);
        Ok(())
    }

    /// Counts and logs skipped records, unless the sink still expects to restore them.
    fn report_skip(&self, feeding: &Feeding) {
        if feeding.sink.is_recovering() {
            return;
        }
        let Some((count, first, last)) = self.control.lock().unreported_skip.take() else { return };
        let (sink, partition) = (&*self.setup.name, self.partition);
        tracing::warn!(
            sink,
            partition,
            first,
            last,
            "records were deleted from the log before the sink read them"
        );
        self.control.update(|state| state.skipped_records += count);
    }

    /// Gives repair its time, then goes on behind the damage.
    fn pass_damage(&self, feeding: &mut Feeding, reason: String, next_index: u64) -> Result<Rest, Failure> {
        let now_ns = self.clock.monotonic_ns();
        let since_ns = *feeding.damaged_since_ns.get_or_insert(now_ns);
        let is_hopeless = u128::from(now_ns - since_ns) >= SINK_REPAIR_WAIT.as_nanos();
        if is_hopeless && next_index > feeding.place.index + 1 {
            self.flush(feeding)?;
            feeding.damaged_since_ns = None;
            // How many records are missing is known when the next one is read.
            feeding.place = Place { index: next_index - 1, chain: None, ..feeding.place };
            return Ok(Rest::NONE);
        }
        self.flush(feeding)?;
        self.control.update(|state| state.failure = reason);
        Ok(Rest::of(RETRY_PAUSE * 10))
    }
}
