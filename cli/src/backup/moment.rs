//! The moment that a restore goes back to, as people type it.

use std::str::FromStr;

use tidemill_backup::time_text;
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
    parse_local_time(&if has_short_hour { format!("0{text}") } else { text.replace(',', ".") })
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

/// Reads a text at the time `now_ms`. Without a zone it is UTC, without a date the last time that a clock has shown it.
fn read(text: &str, now_ms: i64) -> Option<i64> {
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
    let place = place.trim();
    let zone = if place.is_empty() { Zone::Offset(0) } else { zone(place)? };
    let at = |date: Date| LocalDateTime { date, time }.at_zone(zone).map(ZonedDateTime::epoch_ms);
    if let Some(day) = day {
        return at(day);
    }
    let today = ZonedDateTime::from_instant(i128::from(now_ms) * NANOS_PER_MS, zone)?.local.date;
    at(today).filter(|ms| *ms <= now_ms).or_else(|| at(today.plus_days(-1)?))
}

impl FromStr for To {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().eq_ignore_ascii_case("latest") {
            return Ok(Self::Latest);
        }
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let now_ms = i64::try_from(now.map_err(|error| error.to_string())?.as_millis()).unwrap_or(i64::MAX);
        match read(text, now_ms) {
            Some(ms) if ms > now_ms => Err(format!("{} is in the future", time_text(ms))),
            Some(ms) => Ok(Self::Time(ms)),
            None => Err(
                "expected `latest` or a time such as 2026-01-31T14:30:05+01:00, '2026-01-31 14:30 Europe/Berlin' or \
                 '2026-01-31 14:30' (UTC)"
                    .to_owned(),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-01-31T14:30:05Z.
    const NOW_MS: i64 = 1_769_869_805_000;

    #[test]
    fn times_are_read_as_people_type_them() {
        let check = |text: &str, before_now_s: i64| {
            assert_eq!(read(text, NOW_MS), Some(NOW_MS - before_now_s * 1000), "{text}");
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
            assert_eq!(read(text, NOW_MS), None, "{text}");
        }
    }

    #[test]
    fn what_is_still_to_come_is_refused() {
        assert_eq!("Latest".parse(), Ok(To::Latest));
        assert!("2999-01-01".parse::<To>().unwrap_err().contains("in the future"));
        assert!("x".parse::<To>().unwrap_err().contains("UTC"));
    }
}
