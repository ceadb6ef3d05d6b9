//! The budget of CPU time and memory for work whose size a user controls.
//!
//! Code charges the budget where it does the work: decoding, comparing, hashing, copying, formatting. An operator or a
//! built-in function that is built from these primitives is therefore charged without further code. Charges depend only
//! on expressions and data, never on a clock or on what is cached, so the outcome is the same on every machine.
//!
//! [`limited`] runs a closure within the budget. A charge that exceeds the budget does not return: it unwinds to the
//! outermost `limited`, without calling the panic hook. No caller can mistake this for a recoverable error or continue
//! with a partial result. Outside of `limited`, charges have no effect.
//!
//! A scheduler can stop work long before the budget is exhausted, to repeat it later: see [`preempt_after`].
//!
//! The unit of work is roughly a nanosecond of optimised code. A step is [`STEP`] units.

use crate::limits::{
    DECIMAL_DIGITS_MAX, DOCUMENT_DEPTH_MAX, ENTRY_NAME_BYTES_MAX, EVALUATION_BYTES_MAX, EVALUATION_STEPS_MAX,
    STRING_BYTES_MAX, VALUE_DEPTH_MAX,
};
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The units of work in one step, which is the cost of visiting a node of an expression.
pub const STEP: usize = 32;

const WORK_MAX: i64 = EVALUATION_STEPS_MAX as i64 * STEP as i64;
const UNLIMITED: i64 = i64::MAX;

/// The limit that was exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// [`EVALUATION_STEPS_MAX`], by one evaluation.
    #[error("The evaluation takes more than {EVALUATION_STEPS_MAX} steps")]
    Steps,
    /// [`EVALUATION_STEPS_MAX`], by the evaluations of a command together.
    #[error(
        "The evaluation takes more than {EVALUATION_STEPS_MAX} steps, counting the other expressions of the same command"
    )]
    CommandSteps,
    /// [`EVALUATION_BYTES_MAX`].
    #[error("The evaluation needs more than {} MiB of memory", EVALUATION_BYTES_MAX >> 20)]
    Memory,
    /// [`VALUE_DEPTH_MAX`].
    #[error("A value is nested deeper than {VALUE_DEPTH_MAX} levels")]
    Nesting,
    /// The range of the numbers in variables.
    #[error("A number is too large for a variable, whose limit is about 1.8e308")]
    Magnitude,
    /// The range of 64-bit floats.
    #[error(
        "A number is out of range for a floating-point operation, whose limits are about 5e-324 and 1.8e308"
    )]
    Float,
    /// The range of dates or durations.
    #[error("A date or a duration is out of range")]
    Time,
    /// [`STRING_BYTES_MAX`].
    #[error("A string is longer than {} MiB", STRING_BYTES_MAX >> 20)]
    Text,
    /// [`DECIMAL_DIGITS_MAX`], or the range of exponents.
    #[error("A number has more than {DECIMAL_DIGITS_MAX} digits, or its exponent is out of range")]
    Digits,
    /// [`DOCUMENT_DEPTH_MAX`].
    #[error("A value that is compared or converted is nested deeper than {DOCUMENT_DEPTH_MAX} levels")]
    DocumentNesting,
    /// The size of a regular expression.
    #[error("A regular expression is too large")]
    Pattern,
    /// [`ENTRY_NAME_BYTES_MAX`].
    #[error("A name in a variable is longer than {ENTRY_NAME_BYTES_MAX} bytes")]
    Name,
}

/// The payload with which work unwinds when it exceeds the limit of [`preempt_after`]. It passes through [`limited`].
#[derive(Clone, Copy, Debug)]
pub struct Preempted;

struct Meter {
    /// The remaining work of the current [`limited`] call.
    left: Cell<i64>,
    /// The work that the current call may do in all; `None` outside of a call.
    granted: Cell<Option<i64>>,
    /// The remaining work of the current [`command`].
    command_left: Cell<i64>,
    /// The work of all completed calls on this thread.
    total: Cell<u64>,
    /// The value of `total` above which work is preempted.
    preempt_at: Cell<u64>,
    /// Whether `granted` was reduced because of `preempt_at`.
    is_reduced: Cell<bool>,
    /// Changes with each command, and with each call outside of a command.
    period: Cell<u64>,
    /// An upper bound of the memory that the current call holds, bytes.
    held: Cell<usize>,
    /// The part of `held` that [`release`] cannot free.
    pinned: Cell<usize>,
    /// The work that one call may do.
    work_max: Cell<i64>,
    /// The memory that one call may hold, bytes.
    held_max: Cell<usize>,
}

thread_local! {
    static METER: Meter = const {
        Meter {
            left: Cell::new(UNLIMITED),
            granted: Cell::new(None),
            command_left: Cell::new(UNLIMITED),
            total: Cell::new(0),
            preempt_at: Cell::new(u64::MAX),
            is_reduced: Cell::new(false),
            period: Cell::new(0),
            held: Cell::new(0),
            pinned: Cell::new(0),
            work_max: Cell::new(WORK_MAX),
            held_max: Cell::new(EVALUATION_BYTES_MAX),
        }
    };
}

/// Runs `work` within the budget. A nested call shares the budget of the outermost one, which also receives the error.
///
/// `work` may be abandoned at any charge, so it must not leave data that outlives it in an inconsistent state.
#[inline]
pub fn limited<T>(work: impl FnOnce() -> T) -> Result<T, Exceeded> {
    let is_outermost = begin();
    let outcome = catch_unwind(AssertUnwindSafe(work));
    if is_outermost {
        end();
    }
    outcome.map_err(|payload| match payload.downcast_ref::<Exceeded>() {
        Some(exceeded) if is_outermost => *exceeded,
        _ => resume_unwind(payload),
    })
}

/// Like [`limited`], but with the given limits. The work does not count against the current [`command`]'s budget.
pub fn limited_to<T>(steps: u64, bytes: usize, work: impl FnOnce() -> T) -> Result<T, Exceeded> {
    struct Restore {
        command_left: i64,
    }
    impl Drop for Restore {
        fn drop(&mut self) {
            METER.with(|meter| {
                meter.command_left.set(self.command_left);
                meter.work_max.set(WORK_MAX);
                meter.held_max.set(EVALUATION_BYTES_MAX);
                meter.period.set(meter.period.get() + 1);
            });
        }
    }
    let _restore = METER.with(|meter| {
        assert!(meter.granted.get().is_none(), "a separate budget is not nested in another one");
        meter.work_max.set(steps as i64 * STEP as i64);
        meter.held_max.set(bytes);
        Restore { command_left: meter.command_left.replace(UNLIMITED) }
    });
    limited(work)
}

#[inline]
fn begin() -> bool {
    METER.with(|meter| {
        if meter.granted.get().is_some() {
            return false;
        }
        if meter.command_left.get() == UNLIMITED {
            meter.period.set(meter.period.get() + 1);
        }
        let budget = meter.command_left.get().min(meter.work_max.get());
        let granted = meter.preempt_at.get().saturating_sub(meter.total.get()).min(budget as u64) as i64;
        meter.is_reduced.set(granted < budget);
        meter.granted.set(Some(granted));
        meter.left.set(granted);
        meter.held.set(0);
        meter.pinned.set(0);
        true
    })
}

#[inline]
fn end() {
    METER.with(|meter| {
        let granted = meter.granted.take().expect("each end has its begin");
        let used = granted - meter.left.replace(UNLIMITED).max(0);
        meter.total.set(meter.total.get().wrapping_add(used as u64));
        if meter.command_left.get() != UNLIMITED {
            meter.command_left.set(meter.command_left.get() - used);
        }
    });
}

/// Makes all [`limited`] calls on this thread share the steps of one call, until the guard is dropped.
#[inline]
pub fn command() -> CommandGuard {
    METER.with(|meter| {
        meter.command_left.set(WORK_MAX);
        meter.period.set(meter.period.get() + 1);
    });
    CommandGuard(())
}

/// See [`command`].
#[derive(Debug)]
#[must_use]
pub struct CommandGuard(());

impl Drop for CommandGuard {
    #[inline]
    fn drop(&mut self) {
        METER.with(|meter| meter.command_left.set(UNLIMITED));
    }
}

/// Makes work on this thread unwind with [`Preempted`] once it exceeds `steps` from `start` on, until the guard is
/// dropped. Work that is not preempted has the same result as without this limit.
pub fn preempt_after(start: Reading, steps: u64) -> PreemptionGuard {
    METER.with(|meter| meter.preempt_at.set(start.0.saturating_add(steps * STEP as u64)));
    PreemptionGuard(())
}

/// See [`preempt_after`].
#[derive(Debug)]
#[must_use]
pub struct PreemptionGuard(());

impl Drop for PreemptionGuard {
    fn drop(&mut self) {
        METER.with(|meter| meter.preempt_at.set(u64::MAX));
    }
}

/// Announces work that depends on a cache, and therefore must not be charged to a budget. It counts towards
/// [`Reading`] and can be preempted.
pub fn announce(units: usize) {
    METER.with(|meter| {
        let total = meter.total.get().wrapping_add(units as u64);
        if total > meter.preempt_at.get() {
            resume_unwind(Box::new(Preempted));
        }
        meter.total.set(total);
    });
}

/// A reading of the work that this thread has done within [`limited`], or has [announced](announce).
#[derive(Clone, Copy, Debug)]
pub struct Reading(u64);

impl Reading {
    /// The current reading.
    #[inline]
    pub fn now() -> Reading {
        Reading(METER.with(|meter| meter.total.get()))
    }

    /// The steps of the calls that have completed since this reading.
    #[inline]
    pub fn steps_since(self) -> u64 {
        Reading::now().0.wrapping_sub(self.0) / STEP as u64
    }
}

/// Charges units of work.
#[inline]
pub fn charge(units: usize) {
    let left = METER.with(|meter| {
        let left = meter.left.get().saturating_sub_unsigned(units as u64);
        meter.left.set(left);
        left
    });
    if left < 0 {
        out_of_steps();
    }
}

/// Charges steps.
#[inline]
pub fn spend(steps: usize) {
    charge(steps.saturating_mul(STEP));
}

#[cold]
fn out_of_steps() {
    let (granted, is_reduced) = METER.with(|meter| (meter.granted.get(), meter.is_reduced.get()));
    if granted.is_some() && is_reduced {
        resume_unwind(Box::new(Preempted));
    }
    // A few cheap evaluations before an expensive one are not worth mentioning.
    let is_shared = granted.is_some_and(|granted| granted < WORK_MAX - WORK_MAX / 100);
    exceed(if is_shared { Exceeded::CommandSteps } else { Exceeded::Steps });
}

/// Abandons the work of the current [`limited`] call, if there is one.
#[cold]
pub(crate) fn exceed(limit: Exceeded) {
    if METER.with(|meter| meter.granted.get().is_some()) {
        resume_unwind(Box::new(limit));
    }
}

/// Passes on the result of an operation that has none only past a limit. Within [`limited`], that abandons the work.
#[inline]
pub(crate) fn within<T>(result: Option<T>, limit: Exceeded) -> Option<T> {
    if result.is_none() {
        exceed(limit);
    }
    result
}

/// Whether an amount is above its maximum. Within [`limited`], that abandons the work.
#[inline]
pub(crate) fn exceeds<T: PartialOrd>(amount: T, max: T, limit: Exceeded) -> bool {
    let is_above = amount > max;
    if is_above {
        exceed(limit);
    }
    is_above
}

/// Accounts for allocated memory, and charges the time to fill it.
#[inline]
pub fn allocate(bytes: usize) {
    charge(bytes / 4);
    let is_exceeded = METER.with(|meter| {
        meter.held.set(meter.held.get().saturating_add(bytes));
        meter.held.get() > meter.held_max.get()
    });
    if is_exceeded {
        exceed(Exceeded::Memory);
    }
}

/// The memory that is accounted for now, bytes.
#[inline]
pub(crate) fn held() -> usize {
    METER.with(|meter| meter.held.get())
}

/// Declares that at most `bytes` are still in use, apart from pinned memory. Expressions have no side effects, so all
/// that a subexpression has allocated is free when it ends, except for its result.
#[inline]
pub(crate) fn release(bytes: usize) {
    METER.with(|meter| meter.held.set(meter.held.get().min(bytes).max(meter.pinned.get())));
}

/// Declares that the memory allocated so far may be referenced from elsewhere than a result.
pub(crate) fn pin() {
    METER.with(|meter| meter.pinned.set(meter.held.get()));
}

/// Identifies the current command, or the current call outside of a command. A cache charges the full cost of an entry
/// at its first use in each period, so that charges do not depend on earlier commands.
pub(crate) fn period() -> u64 {
    METER.with(|meter| meter.period.get())
}

/// Runs `work` and returns the units that it has charged.
#[inline]
pub(crate) fn measured<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let before = METER.with(|meter| meter.left.get());
    let result = work();
    (result, before.abs_diff(METER.with(|meter| meter.left.get())) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: usize = EVALUATION_STEPS_MAX as usize;

    #[test]
    fn only_the_outermost_call_receives_the_error() {
        assert_eq!(limited(|| spend(ALL)), Ok(()));
        let outcome = limited(|| {
            let _ = limited(|| spend(ALL + 1));
            unreachable!("the inner call does not return");
        });
        assert_eq!(outcome, Err::<(), _>(Exceeded::Steps));
        spend(2 * ALL);
        allocate(2 * EVALUATION_BYTES_MAX);
        assert_eq!(limited(|| allocate(EVALUATION_BYTES_MAX)), Ok(()));
    }

    #[test]
    fn calls_of_a_command_share_its_steps() {
        let (reading, guard) = (Reading::now(), command());
        assert_eq!(limited(|| spend(ALL / 2)), Ok(()));
        assert_eq!(limited(|| spend(ALL / 2 + 1)), Err(Exceeded::CommandSteps));
        assert_eq!(reading.steps_since(), EVALUATION_STEPS_MAX);
        drop(guard);
        assert_eq!(limited(|| spend(ALL)), Ok(()));
    }

    #[test]
    fn a_separate_budget_leaves_that_of_the_command_unchanged() {
        let _guard = command();
        let double = |work: fn()| limited_to(2 * ALL as u64, 2 * EVALUATION_BYTES_MAX, work);
        assert_eq!(double(|| spend(2 * ALL)), Ok(()));
        assert_eq!(double(|| spend(2 * ALL + 1)), Err(Exceeded::Steps));
        assert_eq!(double(|| allocate(2 * EVALUATION_BYTES_MAX)), Ok(()));
        assert_eq!(limited(|| allocate(EVALUATION_BYTES_MAX + 1)), Err(Exceeded::Memory));
        assert_eq!(limited(|| spend(ALL / 2)), Ok(()));
        assert_eq!(limited(|| spend(ALL / 2)), Err(Exceeded::CommandSteps));
    }

    #[test]
    fn preemption_is_not_a_result_of_the_work() {
        let is_preempted = |work: fn()| catch_unwind(work).is_err_and(|payload| payload.is::<Preempted>());
        let (reading, guard) = (Reading::now(), preempt_after(Reading::now(), 100));
        assert_eq!(limited(|| spend(60)), Ok(()));
        assert!(is_preempted(|| announce(41 * STEP)));
        assert!(is_preempted(|| _ = limited(|| spend(41))));
        assert_eq!(reading.steps_since(), 100);
        drop(guard);
        announce(2 * ALL * STEP);
        assert_eq!(limited(|| spend(ALL)), Ok(()));
    }

    #[test]
    fn other_unwinding_passes_through_and_ends_the_call() {
        let passed = catch_unwind(|| limited(|| resume_unwind(Box::new(7_u8))));
        assert!(passed.is_err_and(|payload| payload.is::<u8>()));
        assert_eq!(limited(|| spend(ALL + 1)), Err(Exceeded::Steps));
    }
}
