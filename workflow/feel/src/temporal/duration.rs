//! The two types of durations. They cannot be combined, because months differ in their number of days.

use super::NANOS_PER_SECOND;

/// A duration of days, hours, minutes and seconds, exact to the nanosecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DaysTimeDuration(i128);

impl DaysTimeDuration {
    /// The duration zero.
    pub const ZERO: DaysTimeDuration = DaysTimeDuration(0);

    /// A duration in nanoseconds; `None` beyond 2^63 seconds.
    pub fn from_nanos(nanos: i128) -> Option<DaysTimeDuration> {
        let seconds = nanos.div_euclid(i128::from(NANOS_PER_SECOND));
        i64::try_from(seconds).ok().map(|_| DaysTimeDuration(nanos))
    }

    /// A duration in seconds.
    pub fn from_seconds(seconds: i64) -> DaysTimeDuration {
        DaysTimeDuration(i128::from(seconds) * i128::from(NANOS_PER_SECOND))
    }

    /// A duration in milliseconds.
    pub fn from_millis(millis: i64) -> DaysTimeDuration {
        DaysTimeDuration(i128::from(millis) * 1_000_000)
    }

    /// The total in nanoseconds.
    pub fn nanos(self) -> i128 {
        self.0
    }

    /// The total in whole seconds, rounded down.
    pub fn seconds(self) -> i64 {
        self.0.div_euclid(i128::from(NANOS_PER_SECOND)) as i64
    }

    /// The total in whole milliseconds, rounded down and saturated.
    pub fn millis(self) -> i64 {
        self.0.div_euclid(1_000_000).clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// The total in whole days, truncated.
    pub fn days(self) -> i64 {
        self.seconds() / 86_400
    }

    /// The hours of the last day, with the sign of the duration.
    pub fn hours_part(self) -> i64 {
        self.seconds() / 3600 % 24
    }

    /// The minutes of the last hour, with the sign of the duration.
    pub fn minutes_part(self) -> i64 {
        self.seconds() / 60 % 60
    }

    /// The seconds of the last minute, with the sign of the duration.
    pub fn seconds_part(self) -> i64 {
        self.seconds() % 60
    }

    /// The sum, unless out of range.
    pub fn plus(self, other: DaysTimeDuration) -> Option<DaysTimeDuration> {
        DaysTimeDuration::from_nanos(self.0.checked_add(other.0)?)
    }

    /// Minus the duration.
    pub fn negate(self) -> DaysTimeDuration {
        DaysTimeDuration(-self.0)
    }
}

/// A duration of years and months.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct YearsMonthsDuration(i64);

impl YearsMonthsDuration {
    /// The limit of Java, which stores years and months as 32-bit integers.
    const MONTHS_MAX: i64 = i32::MAX as i64 * 12;

    /// A duration in months.
    pub fn from_months(months: i64) -> Option<YearsMonthsDuration> {
        (-Self::MONTHS_MAX..=Self::MONTHS_MAX).contains(&months).then_some(YearsMonthsDuration(months))
    }

    /// The total in months.
    pub fn total_months(self) -> i64 {
        self.0
    }

    /// The total in whole years, truncated.
    pub fn years(self) -> i64 {
        self.0 / 12
    }

    /// The months of the last year, with the sign of the duration.
    pub fn months_part(self) -> i64 {
        self.0 % 12
    }

    /// The sum, unless out of range.
    pub fn plus(self, other: YearsMonthsDuration) -> Option<YearsMonthsDuration> {
        YearsMonthsDuration::from_months(self.0 + other.0)
    }

    /// Minus the duration.
    pub fn negate(self) -> YearsMonthsDuration {
        YearsMonthsDuration(-self.0)
    }
}
