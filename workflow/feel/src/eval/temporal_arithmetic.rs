//! Arithmetic on temporal values. `None` means that the operation is undefined. A result out of range ends the evaluation.

use crate::budget::{self, Exceeded};
use crate::decimal::{Decimal, DecimalOverflow, Rounding};
use crate::temporal::{
    Date, DaysTimeDuration, LocalDateTime, LocalTime, Temporal, YearsMonthsDuration, Zone, ZonedDateTime,
};

fn in_range<T>(result: Option<T>) -> Option<T> {
    budget::within(result, Exceeded::Time)
}

pub(super) fn add(left: Temporal, right: Temporal) -> Option<Temporal> {
    match (left, right) {
        (Temporal::DaysTime(x), Temporal::DaysTime(y)) => in_range(x.plus(y)).map(Temporal::DaysTime),
        (Temporal::YearsMonths(x), Temporal::YearsMonths(y)) => {
            in_range(x.plus(y)).map(Temporal::YearsMonths)
        }
        (point, Temporal::DaysTime(duration)) | (Temporal::DaysTime(duration), point) => {
            plus_time(point, duration)
        }
        (point, Temporal::YearsMonths(duration)) | (Temporal::YearsMonths(duration), point) => {
            plus_months(point, duration)
        }
        _ => None,
    }
}

pub(super) fn subtract(left: Temporal, right: Temporal) -> Option<Temporal> {
    match (left, right) {
        (Temporal::DaysTime(x), Temporal::DaysTime(y)) => {
            in_range(x.plus(y.negate())).map(Temporal::DaysTime)
        }
        (Temporal::YearsMonths(x), Temporal::YearsMonths(y)) => {
            in_range(x.plus(y.negate())).map(Temporal::YearsMonths)
        }
        (point, Temporal::DaysTime(duration)) => plus_time(point, duration.negate()),
        (point, Temporal::YearsMonths(duration)) => plus_months(point, duration.negate()),
        (Temporal::LocalTime(x), Temporal::LocalTime(y)) => {
            difference(x.nano_of_day().into(), y.nano_of_day().into())
        }
        (Temporal::ZonedTime(x), Temporal::ZonedTime(y)) => difference(x.nanos_after(y).into(), 0),
        (Temporal::LocalDateTime(x), Temporal::LocalDateTime(y)) => {
            difference(x.epoch_nanos(), y.epoch_nanos())
        }
        (Temporal::Date(x), Temporal::Date(y)) => {
            difference(midnight(x).epoch_nanos(), midnight(y).epoch_nanos())
        }
        (Temporal::ZonedDateTime(x), Temporal::ZonedDateTime(y)) => {
            difference(x.instant_nanos(), y.instant_nanos())
        }
        // In operations with a zoned date-time, a date is midnight UTC, as in the standard.
        (Temporal::ZonedDateTime(x), Temporal::Date(y)) => {
            difference(x.instant_nanos(), at_utc(y)?.instant_nanos())
        }
        (Temporal::Date(x), Temporal::ZonedDateTime(y)) => {
            difference(at_utc(x)?.instant_nanos(), y.instant_nanos())
        }
        _ => None,
    }
}

fn difference(left: i128, right: i128) -> Option<Temporal> {
    in_range(DaysTimeDuration::from_nanos(left - right)).map(Temporal::DaysTime)
}

fn midnight(date: Date) -> LocalDateTime {
    LocalDateTime { date, time: LocalTime::MIDNIGHT }
}

fn at_utc(date: Date) -> Option<ZonedDateTime> {
    in_range(midnight(date).at_zone(Zone::Offset(0)))
}

fn plus_time(point: Temporal, duration: DaysTimeDuration) -> Option<Temporal> {
    match point {
        // The duration is added to midnight, and the time of the result is dropped.
        Temporal::Date(date) => {
            in_range(midnight(date).plus(duration)).map(|local| Temporal::Date(local.date))
        }
        Temporal::LocalTime(time) => Some(Temporal::LocalTime(time.plus(duration))),
        Temporal::ZonedTime(time) => Some(Temporal::ZonedTime(time.plus(duration))),
        Temporal::LocalDateTime(local) => in_range(local.plus(duration)).map(Temporal::LocalDateTime),
        Temporal::ZonedDateTime(zoned) => in_range(zoned.plus(duration)).map(Temporal::ZonedDateTime),
        Temporal::DaysTime(_) | Temporal::YearsMonths(_) => None,
    }
}

fn plus_months(point: Temporal, duration: YearsMonthsDuration) -> Option<Temporal> {
    let months = duration.total_months();
    match point {
        Temporal::Date(date) => in_range(date.plus_months(months)).map(Temporal::Date),
        Temporal::LocalDateTime(local) => in_range(local.plus_months(months)).map(Temporal::LocalDateTime),
        Temporal::ZonedDateTime(zoned) => in_range(zoned.plus_months(months)).map(Temporal::ZonedDateTime),
        _ => None,
    }
}

/// The nanoseconds or the months of a duration.
fn amount(duration: Temporal) -> Option<Decimal> {
    match duration {
        Temporal::DaysTime(duration) => Some(Decimal::small(duration.nanos(), 0)),
        Temporal::YearsMonths(duration) => Some(Decimal::from(duration.total_months())),
        _ => None,
    }
}

/// A duration of the same type. Nanoseconds are rounded, and months are truncated, as in the standard.
fn with_amount(duration: Temporal, amount: &Decimal) -> Option<Temporal> {
    // This also rejects an amount with a huge exponent before it is expanded.
    if amount.absolute() > Decimal::small(1, -30) {
        return None;
    }
    match duration {
        Temporal::DaysTime(_) => {
            let nanos = amount.with_scale(0, Rounding::HalfEven).ok()?.truncated()?;
            DaysTimeDuration::from_nanos(nanos.try_into().ok()?).map(Temporal::DaysTime)
        }
        // A third of a year is four months, although 1 / 3 is rounded.
        _ => YearsMonthsDuration::from_months(amount.with_scale(9, Rounding::HalfEven).ok()?.to_i64()?)
            .map(Temporal::YearsMonths),
    }
}

fn defined(result: Result<Decimal, DecimalOverflow>) -> Option<Decimal> {
    result.inspect_err(DecimalOverflow::end_evaluation).ok()
}

pub(super) fn multiply(duration: Temporal, factor: &Decimal) -> Option<Temporal> {
    in_range(with_amount(duration, &defined(amount(duration)?.multiply(factor))?))
}

pub(super) fn divide(duration: Temporal, divisor: &Decimal) -> Option<Temporal> {
    in_range(with_amount(duration, &defined(amount(duration)?.divide(divisor))?))
}

/// The quotient of two durations of the same type.
pub(super) fn ratio(left: Temporal, right: Temporal) -> Option<Decimal> {
    let is_same_type = std::mem::discriminant(&left) == std::mem::discriminant(&right);
    amount(left).filter(|_| is_same_type)?.divide(&amount(right)?).ok()
}
