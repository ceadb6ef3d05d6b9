//! ISO 8601 durations with calendar units: `P1Y2M3W4DT5H6M7.8S`. Each unit and the whole duration can have a sign.
//! As in Zeebe, letters can be in lower case, except for `T`.

use super::date_time::{fraction_nanos, parse_zoned};
use tidemill_feel::Zone;
use tidemill_feel::temporal::ZonedDateTime;

const NANOS_PER_MS: i128 = 1_000_000;

/// A duration. Months and days are calendar units, which are added before the rest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Interval {
    /// Years and months, in months.
    pub months: i64,
    /// Weeks and days, in days.
    pub days: i64,
    /// Hours, minutes and seconds, in milliseconds.
    pub milliseconds: i64,
}

/// Parses a positive duration of fixed length into milliseconds: ISO 8601 without years and months, or a whole number with
/// one of the units `ms`, `s`, `m`, `min`, `h` and `d`. A day has 24 hours.
pub fn parse_fixed_duration(text: &str) -> Option<i64> {
    const DAY_MS: i64 = 24 * 3_600_000;
    let (count, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit())?);
    let unit_ms = match unit.trim_start() {
        "ms" => 1,
        "s" => 1_000,
        "m" | "min" => 60_000,
        "h" => 3_600_000,
        "d" => DAY_MS,
        _ => {
            let interval = Interval::parse(&text.to_ascii_uppercase()).filter(|it| it.months == 0)?;
            return interval
                .days
                .checked_mul(DAY_MS)?
                .checked_add(interval.milliseconds)
                .filter(|ms| *ms > 0);
        }
    };
    count.parse::<i64>().ok()?.checked_mul(unit_ms).filter(|ms| *ms > 0)
}

impl Interval {
    /// Parses a duration; `None` if it is malformed or too large.
    pub fn parse(text: &str) -> Option<Self> {
        let (sign, rest) = sign(text);
        let rest = rest.strip_prefix(['P', 'p'])?;
        let (date, time) = match rest.split_once('T') {
            Some((_, "")) => return None,
            Some((date, time)) => (date, time),
            None => (rest, ""),
        };
        if date.is_empty() && time.is_empty() {
            return None;
        }
        let mut interval = Self::default();
        read_units(date, "YMWD", |unit, value, fraction| {
            let value = fraction.is_none().then_some(value)?.checked_mul(sign)?;
            let (slot, factor) = match unit {
                'Y' => (&mut interval.months, 12),
                'M' => (&mut interval.months, 1),
                'W' => (&mut interval.days, 7),
                _ => (&mut interval.days, 1),
            };
            *slot = slot.checked_add(value.checked_mul(factor)?)?;
            Some(())
        })?;
        read_units(time, "HMS", |unit, value, fraction| {
            let factor = match unit {
                'H' => 3_600_000,
                'M' => 60_000,
                _ => 1_000,
            };
            if fraction.is_some() && unit != 'S' {
                return None;
            }
            let value = value.checked_mul(factor)?.checked_add(fraction.unwrap_or(0))?.checked_mul(sign)?;
            interval.milliseconds = interval.milliseconds.checked_add(value)?;
            Some(())
        })?;
        Some(interval)
    }

    /// Parses a duration that can follow a start and a slash. The start can be empty.
    pub(super) fn parse_with_start(text: &str) -> Option<(Option<ZonedDateTime>, Self)> {
        // The start can contain slashes too, in the name of a region.
        let (start, interval) = text.rsplit_once('/').unwrap_or(("", text));
        let start = if start.is_empty() { None } else { Some(parse_zoned(start)?) };
        Some((start, Self::parse(interval)?))
    }

    /// Adds the duration to `from_epoch_ms`: first months, which may shorten the day to the end of the month, then
    /// days, both in local time, then the exact rest. `None` if the result is out of range.
    pub fn add_to(&self, from_epoch_ms: i64, zone: Zone) -> Option<i64> {
        if self.months == 0 && self.days == 0 {
            return from_epoch_ms.checked_add(self.milliseconds);
        }
        self.multiple_after(ZonedDateTime::from_instant(i128::from(from_epoch_ms) * NANOS_PER_MS, zone)?, 1)
    }

    /// `start` plus a multiple of this duration, in epoch milliseconds.
    pub(super) fn multiple_after(&self, start: ZonedDateTime, count: i64) -> Option<i64> {
        let (months, days) = (self.months.checked_mul(count)?, self.days.checked_mul(count)?);
        let nanos = start.plus_period(months, days)?.instant_nanos();
        let at = i64::try_from(nanos.div_euclid(NANOS_PER_MS)).ok()?;
        at.checked_add(self.milliseconds.checked_mul(count)?)
    }
}

fn sign(text: &str) -> (i64, &str) {
    match text.as_bytes().first() {
        Some(b'-') => (-1, &text[1..]),
        Some(b'+') => (1, &text[1..]),
        _ => (1, text),
    }
}

/// Parses pairs of number and unit. The units have to be in the given order, each at most once.
fn read_units(
    text: &str,
    units: &str,
    mut unit_found: impl FnMut(char, i64, Option<i64>) -> Option<()>,
) -> Option<()> {
    let mut units = units.chars();
    let mut rest = text;
    while !rest.is_empty() {
        let end = rest.find(|c: char| c.is_ascii_alphabetic())?;
        let (number, tail) = rest.split_at(end);
        let unit = tail.chars().next()?.to_ascii_uppercase();
        if !units.any(|u| u == unit) {
            return None;
        }
        let (sign, digits) = sign(number);
        let (whole, fraction) = match digits.split_once(['.', ',']) {
            Some((whole, fraction)) => (whole, Some(fraction_nanos(fraction)? / NANOS_PER_MS as i64 * sign)),
            None => (digits, None),
        };
        if whole.is_empty() || !whole.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        unit_found(unit, whole.parse::<i64>().ok()?.checked_mul(sign)?, fraction)?;
        rest = &tail[1..];
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timer::parse_date_time;

    fn check(text: &str, months: i64, days: i64, milliseconds: i64) {
        assert_eq!(Interval::parse(text), Some(Interval { months, days, milliseconds }), "{text}");
    }

    #[test]
    fn durations() {
        check("PT1H", 0, 0, 3_600_000);
        check("PT0S", 0, 0, 0);
        check("PT0.1S", 0, 0, 100);
        check("-PT-5S", 0, 0, 5_000);
        check("PT-1.5S", 0, 0, -1_500);
        check("P1Y2M3W4DT5H6M7.008S", 14, 25, 18_367_008);
        check("P-1D", 0, -1, 0);
        check("p1y2m3w4dT5h6m7s", 14, 25, 18_367_000);
    }

    #[test]
    fn malformed() {
        for text in [
            "",
            "P",
            "PT",
            "P1H",
            "PT1",
            "1H",
            "PT1S1H",
            "PT1.5H",
            "P1.5D",
            "pt1s",
            "PT99999999999999999999S",
            "Pé",
        ] {
            assert_eq!(Interval::parse(text), None, "{text}");
        }
    }

    #[test]
    fn months_have_different_lengths() {
        let january_31 = 1_706_659_200_000; // 2024-01-31T00:00Z
        let february_29 = 1_709_164_800_000;
        let add =
            |text: &str, from| Interval::parse(text).and_then(|interval| interval.add_to(from, Zone::UTC));
        assert_eq!(add("P1M", january_31), Some(february_29));
        assert_eq!(add("P9999999999999Y", 0), None);
        assert_eq!(add("P999999Y", i64::MAX), None);
        assert_eq!(add("PT1S", i64::MAX), None);
    }

    #[test]
    fn days_follow_daylight_saving_time_and_hours_do_not() {
        let berlin = Zone::parse("Europe/Berlin").unwrap();
        let add = |text: &str, from: &str| {
            Interval::parse(text).unwrap().add_to(parse_date_time(from).unwrap(), berlin)
        };
        let eve = "2024-03-30T10:00:00+01:00"; // Daylight saving time starts in the night.
        assert_eq!(add("P1D", eve), parse_date_time("2024-03-31T10:00:00+02:00"));
        assert_eq!(add("PT24H", eve), parse_date_time("2024-03-31T11:00:00+02:00"));
        assert_eq!(add("P1M", eve), parse_date_time("2024-04-30T10:00:00+02:00"));
    }
}
