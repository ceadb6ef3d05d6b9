//! The moment that a restore goes back to, as people type it.

use std::str::FromStr;

use tidemill_backup::time_text;
use tidemill_broker::config::TimeZone;
use tidemill_feel::temporal::{
    Date, LocalDateTime, LocalTime, Zone, ZonedDateTime, parse_date, parse_local_time,
};

const NANOS_PER_MS: i128 = 1_000_000;

/// A time, or the newest one that there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    /// Epoch ms.
    Time(i64),
    /// All that the store has.
    Latest,
}

fn date(text: &str) -> Option<Date> {
    let day_first: Vec<&str> = text.split('.').collect();
    match day_first[..] {
        [day, month, year] => parse_date(&format!("{year}-{month:0>2}-{day:0>2}")),
        _ => parse_date(&text.replace('/', "-")),
    }
}

fn time(text: &str) -> Option<LocalTime> {
    let has_short_hour = text.find(':') == Some(1);
    parse_local_time(&format!("{}{}", if has_short_hour { "0" } else { "" }, text.replace(',', ".")))
}

fn zone(text: &str) -> Option<Zone> {
    let text = text.trim_start_matches('@');
    let is_universal = ["z", "utc", "gmt"].contains(&text.to_ascii_lowercase().as_str());
    let with_colon =
        text.strip_prefix(['+', '-']).filter(|digits| digits.len() == 4 && !digits.contains(':'));
    match with_colon {
        _ if is_universal => Some(Zone::Offset(0)),
        Some(digits) => Zone::parse(&format!("{}{}:{}", &text[..1], digits.get(..2)?, digits.get(2..)?)),
        None => Zone::parse(text),
    }
}

/// The parts of a text, of which at least a date or a time is given.
fn parts(text: &str) -> Option<(Option<Date>, LocalTime, Option<Zone>)> {
    // The T between date and time, as RFC 3339 has it.
    let is_date = |text: &str| text.chars().all(|it| it.is_ascii_digit() || "-./".contains(it));
    let text = match text.trim().split_once(['T', 't']) {
        Some((before, after)) if is_date(before) && !before.is_empty() => format!("{before} {after}"),
        _ => text.trim().to_owned(),
    };
    let (day, rest) = match text.split_whitespace().next()? {
        first if first.contains(':') => (None, text.as_str()),
        first => (Some(date(first)?), text[first.len()..].trim_start()),
    };
    let time_end = rest.find(|it: char| !it.is_ascii_digit() && !":.,".contains(it)).unwrap_or(rest.len());
    let (clock, place) = rest.split_at(time_end);
    let time = if clock.is_empty() { LocalTime::MIDNIGHT } else { time(clock)? };
    let zone = if place.trim().is_empty() { None } else { Some(zone(place.trim())?) };
    // The parser reads 24:00 as the start of the same day.
    let day = match day {
        Some(day) if clock.starts_with("24") => Some(day.plus_days(1)?),
        _ => day,
    };
    Some((day, time, zone))
}

/// Reads a text at the time `now_ms`, on a machine in the zone `own`. A time without a date is its most recent occurrence.
fn read(text: &str, now_ms: i64, own: &TimeZone) -> Result<i64, String> {
    const INVALID: &str = "expected `latest` or a time such as 2026-01-31T14:30:05+01:00, '2026-01-31 14:30 Europe/Berlin' \
                           or '14:30 UTC'";
    let (day, time, named) = parts(text).ok_or(INVALID)?;
    let zone = named.unwrap_or(own.zone);
    let at = |date: Date| LocalDateTime { date, time }.at_zone(zone);
    let latest = || {
        let today = ZonedDateTime::from_instant(i128::from(now_ms) * NANOS_PER_MS, zone)?.local.date;
        at(today).filter(|it| it.epoch_ms() <= now_ms).or_else(|| at(today.plus_days(-1)?))
    };
    let moment = day.map_or_else(latest, at).ok_or(INVALID)?;
    let second = moment.epoch_ms().div_euclid(1_000);
    let span = zone.span_at(second);
    if named.is_none() && (own.is_unknown || span.offset != 0) {
        return Err(format!(
            "the time needs a zone, such as UTC, +01:00 or Europe/Berlin, because this machine does not use UTC ({})",
            own.source
        ));
    }
    // A time that occurs twice was resolved to the earlier instant, which is before the change of the offset.
    let is_repeated =
        span.end.is_some_and(|end| second + i64::from(span.offset - zone.span_at(end).offset) >= end);
    if is_repeated || moment.local.time != time {
        return Err(
            "the clocks of that zone skipped or repeated this time; use an offset such as +01:00".to_owned()
        );
    }
    Ok(moment.epoch_ms())
}

impl FromStr for To {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().eq_ignore_ascii_case("latest") {
            return Ok(Self::Latest);
        }
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let now_ms = i64::try_from(now.map_err(|error| error.to_string())?.as_millis()).unwrap_or(i64::MAX);
        match read(text, now_ms, &TimeZone::resolve(None).map_err(|error| error.to_string())?)? {
            ms if ms > now_ms => Err(format!("{} is in the future", time_text(ms))),
            ms => Ok(Self::Time(ms)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-01-31T14:30:05Z.
    const NOW_MS: i64 = 1_769_869_805_000;

    fn read_in(zone: &str, text: &str) -> Result<i64, String> {
        read(text, NOW_MS, &TimeZone::resolve(Some(zone)).unwrap())
    }

    #[test]
    fn ambiguous_times_are_refused() {
        for text in ["14:30", "2026-01-31", "2026-01-31 14:30"] {
            assert!(read_in("America/New_York", text).unwrap_err().contains("needs a zone"), "{text}");
        }
        assert_eq!(read_in("America/New_York", "14:30:05 UTC"), Ok(NOW_MS));
        assert_eq!(read_in("Europe/London", "14:30:05"), Ok(NOW_MS));
        assert!(read_in("Europe/London", "2025-07-01 14:30").is_err());
        assert!(read_in("Europe/London", "2025-10-26 01:30").is_err());
        for (time, is_valid) in [("01:59:59", true), ("02:00", false), ("02:59:59", false), ("03:00", true)] {
            for day in ["2025-03-30", "2025-10-26"] {
                assert_eq!(
                    read_in("UTC", &format!("{day} {time} Europe/Berlin")).is_ok(),
                    is_valid,
                    "{day} {time}"
                );
            }
        }
    }

    #[test]
    fn times_are_read_as_people_type_them() {
        let check = |text: &str, before_now_s: i64| {
            assert_eq!(read_in("UTC", text), Ok(NOW_MS - before_now_s * 1000), "{text}");
        };
        for text in [
            "2026-01-31T14:30:05Z",
            "2026-01-31t14:30:05z",
            "2026-01-31T15:30:05+01:00",
            "2026-01-31 15:30:05 +0100",
            "2026-01-31 14:30:05",
            "2026-01-31 14:30:05 UTC",
            "2026-01-31T14:30:05.000 UTC",
            "2026-01-31 14:30:05,000",
            "2026/01/31 14:30:05",
            "31.1.2026 15:30:05 Europe/Berlin",
            " 2026-01-31T15:30:05@Europe/Berlin ",
            "14:30:05",
            "15:30:05 Europe/Berlin",
        ] {
            check(text, 0);
        }
        check("2026-01-31 14:30", 5);
        check("9:30", 5 * 3600 + 5);
        check("2026-01-30 24:00", 14 * 3600 + 30 * 60 + 5);
        check("14:31", 24 * 3600 - 55);
        check("2026-01-31", 14 * 3600 + 30 * 60 + 5);
        for text in [
            "",
            "now",
            "yesterday",
            "2026-02-30",
            "2026-01-31 25:00",
            "2026-01-31 14:30 Mars",
            "14",
            "1:2:3:4",
            "T",
            "ü:1",
        ] {
            assert!(read_in("UTC", text).unwrap_err().contains("expected"), "{text}");
        }
    }

    #[test]
    fn what_is_still_to_come_is_refused() {
        assert_eq!("Latest".parse(), Ok(To::Latest));
        assert!("2999-01-01 UTC".parse::<To>().unwrap_err().contains("in the future"));
        assert!("x".parse::<To>().unwrap_err().contains("UTC"));
    }
}
