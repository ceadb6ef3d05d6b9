//! The format of `string()`.

use super::zone::Zone;
use super::{
    Date, DaysTimeDuration, LocalDateTime, LocalTime, Temporal, YearsMonthsDuration, ZonedDateTime, ZonedTime,
};
use std::fmt::{self, Display, Formatter};

impl Display for Date {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let year = self.year.unsigned_abs();
        // Only dates have this sign, not date-times.
        let sign = if self.year < 0 {
            "-"
        } else if year > 9999 && f.sign_plus() {
            "+"
        } else {
            ""
        };
        write!(f, "{sign}{year:04}-{:02}-{:02}", self.month, self.day)
    }
}

/// `HH:MM:SS` and as many fractional digits as necessary.
impl Display for LocalTime {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{:02}:{:02}:{:02}", self.hour(), self.minute(), self.second())?;
        let nano = self.nano();
        if nano == 0 {
            return Ok(());
        }
        let digits = format!("{nano:09}");
        write!(f, ".{}", digits.trim_end_matches('0'))
    }
}

impl Display for LocalDateTime {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}T{}", self.date, self.time)
    }
}

pub(super) struct OffsetId(pub i32);

impl Display for OffsetId {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.0 == 0 {
            return f.write_str("Z");
        }
        let sign = if self.0 < 0 { '-' } else { '+' };
        let seconds = self.0.unsigned_abs();
        write!(f, "{sign}{:02}:{:02}", seconds / 3600, seconds / 60 % 60)?;
        if seconds.is_multiple_of(60) { Ok(()) } else { write!(f, ":{:02}", seconds % 60) }
    }
}

impl Display for Zone {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Zone::Offset(seconds) => OffsetId(*seconds).fmt(f),
            Zone::Region(region) => f.write_str(region.name()),
        }
    }
}

impl Display for ZonedTime {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.region {
            Some(region) => write!(f, "{}@{}", self.time, region.name()),
            None => write!(f, "{}{}", self.time, OffsetId(self.offset)),
        }
    }
}

impl Display for ZonedDateTime {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.region {
            Some(region) => write!(f, "{}@{}", self.local, region.name()),
            None => write!(f, "{}{}", self.local, OffsetId(self.offset)),
        }
    }
}

impl Display for DaysTimeDuration {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if *self == Self::ZERO {
            return f.write_str("P0D");
        }
        let (seconds, fraction) =
            (self.nanos().unsigned_abs() / 1_000_000_000, self.nanos().unsigned_abs() % 1_000_000_000);
        f.write_str(if self.nanos() < 0 { "-P" } else { "P" })?;
        if seconds >= 86_400 {
            write!(f, "{}D", seconds / 86_400)?;
        }
        if seconds % 86_400 != 0 || fraction != 0 {
            f.write_str("T")?;
        }
        for (part, unit) in [(seconds / 3600 % 24, 'H'), (seconds / 60 % 60, 'M')] {
            if part != 0 {
                write!(f, "{part}{unit}")?;
            }
        }
        if seconds % 60 != 0 || fraction != 0 {
            let digits = format!(".{fraction:09}");
            write!(f, "{}{}S", seconds % 60, digits.trim_end_matches('0').trim_end_matches('.'))?;
        }
        Ok(())
    }
}

impl Display for YearsMonthsDuration {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.total_months() == 0 {
            return f.write_str("P0Y");
        }
        f.write_str(if self.total_months() < 0 { "-P" } else { "P" })?;
        if self.years() != 0 {
            write!(f, "{}Y", self.years().abs())?;
        }
        if self.months_part() != 0 {
            write!(f, "{}M", self.months_part().abs())?;
        }
        Ok(())
    }
}

impl Display for Temporal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Temporal::Date(value) => write!(f, "{value:+}"),
            Temporal::LocalTime(value) => value.fmt(f),
            Temporal::ZonedTime(value) => value.fmt(f),
            Temporal::LocalDateTime(value) => value.fmt(f),
            Temporal::ZonedDateTime(value) => value.fmt(f),
            Temporal::DaysTime(value) => value.fmt(f),
            Temporal::YearsMonths(value) => value.fmt(f),
        }
    }
}
