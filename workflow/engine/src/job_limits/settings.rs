//! The settings of a job policy, which are texts by name, and the limits that they define.

use std::collections::BTreeMap;

use tidemill_model::PropertyText;
use tidemill_model::retry_policy::{self, RetryPolicy};
use tidemill_model::timer::parse_fixed_duration;
use tidemill_record::host_key;

use crate::limits::{JOB_LIMIT_MAX, JOB_SETTING_BYTES_MAX};
use crate::state::LimitRow;

/// The names of the concurrency, the rate and the burst of a job type.
const TYPE_LIMIT: [&str; 3] = ["concurrency", "rate", "burst"];
/// The same for each key.
const KEY_LIMIT: [&str; 3] = ["keyConcurrency", "keyRate", "keyBurst"];
/// The setting with the name of a limit that the jobs of a type share.
pub const LIMIT: &str = "limit";
/// The setting in which the REST connector stores its limit per host.
pub const HOST_CONCURRENCY: &str = "hostConcurrency";
/// The setting with the comma-separated hosts of a named limit.
pub const HOSTS: &str = "hosts";
/// The default burst is the number of activations that the rate allows in this time, ms. Workers pause between their polls.
const DEFAULT_BURST_MS: i64 = 1_000;
const RATE_PERIOD_MS_MAX: i64 = 7 * 24 * 3_600_000;

/// The settings of one policy.
pub type Settings<'a> = BTreeMap<&'a str, &'a str>;

/// The names of all settings of a named limit or of a policy.
pub fn names(is_named: bool) -> Vec<&'static str> {
    let of_policy = ["key"].into_iter().chain(KEY_LIMIT).chain([LIMIT]).chain(retry_policy::SETTINGS);
    TYPE_LIMIT
        .into_iter()
        .chain(of_policy.filter(|_| !is_named))
        .chain(is_named.then_some(HOSTS))
        .chain(["paused"])
        .collect()
}

/// The host keys of a named limit.
///
/// # Errors
/// An entry is no host.
pub(crate) fn hosts(settings: &Settings<'_>) -> Result<Vec<i64>, String> {
    let entries = settings.get(HOSTS).into_iter().flat_map(|list| list.split(',')).map(str::trim);
    let expected = "a host name or an IP address with an optional port, without a scheme or wildcards";
    entries.map(|entry| host_key::of_entry(entry).ok_or_else(|| invalid(HOSTS, entry, expected))).collect()
}

/// The concurrency for each host; 0 for none.
///
/// # Errors
/// It is no positive number.
pub(crate) fn host_concurrency(settings: &Settings<'_>) -> Result<i64, String> {
    Ok(count(settings, HOST_CONCURRENCY)?.unwrap_or(0))
}

/// The limits for the job type and for each key, without their ids.
///
/// # Errors
/// The name of an invalid setting, and its valid values.
pub(crate) fn validate(settings: &Settings<'_>) -> Result<[Option<LimitRow>; 2], String> {
    let mut retries = RetryPolicy::default();
    for (name, text) in settings {
        if text.len() > JOB_SETTING_BYTES_MAX {
            return Err(format!(
                "'{name}' has {} bytes, and the limit is {JOB_SETTING_BYTES_MAX}",
                text.len()
            ));
        }
        retries.set(name, text).map_err(|expected| invalid(name, text, expected))?;
    }
    if retries.is_contradictory() {
        return Err("'retryBackoffMax' is shorter than 'retryBackoff'".to_owned());
    }
    if let Some(text) = settings.get("paused").filter(|text| **text != "true") {
        return Err(invalid("paused", text, "true or false"));
    }
    hosts(settings).and(host_concurrency(settings))?;
    let (type_limit, key_limit) = (limit(settings, TYPE_LIMIT)?, limit(settings, KEY_LIMIT)?);
    match settings.get("key").map(|text| PropertyText::new(text)) {
        Some(key) if !key.is_expression() => {
            return Err(invalid("key", key.source(), "a FEEL expression such as =customerId"));
        }
        Some(key) => {
            key.expression_error().map_or(Ok(()), |error| Err(format!("'key' is invalid: {error}")))?
        }
        None => require(settings, &KEY_LIMIT, "key")?,
    }
    let key_limit = settings.contains_key("key").then_some(LimitRow { is_per_key: true, ..key_limit });
    Ok([Some(type_limit).filter(LimitRow::needs_permits), key_limit])
}

fn invalid(name: &str, text: &str, expected: &str) -> String {
    format!("'{name}' is '{text:.100}' and must be {expected}")
}

fn require(settings: &Settings<'_>, dependents: &[&str], needed: &str) -> Result<(), String> {
    match dependents.iter().find(|name| settings.contains_key(**name)) {
        Some(name) if !settings.contains_key(needed) => Err(format!("'{name}' needs the setting '{needed}'")),
        _ => Ok(()),
    }
}

fn count(settings: &Settings<'_>, name: &str) -> Result<Option<i64>, String> {
    let parse = |text: &&str| {
        let count = text.parse().ok().filter(|count| (1..=JOB_LIMIT_MAX).contains(count));
        count.ok_or_else(|| invalid(name, text, &format!("a whole number from 1 to {JOB_LIMIT_MAX}")))
    };
    settings.get(name).map(parse).transpose()
}

fn limit(settings: &Settings<'_>, [concurrency, rate, burst]: [&str; 3]) -> Result<LimitRow, String> {
    require(settings, &[burst], rate)?;
    let mut limit =
        LimitRow { concurrency: count(settings, concurrency)?.unwrap_or(0), ..LimitRow::default() };
    if let Some(text) = settings.get(rate) {
        let expected = "a positive number per period of at most a week, such as 10/s, 600/min or 5/30s";
        (limit.rate_count, limit.rate_period_ms) =
            parse_rate(text).ok_or_else(|| invalid(rate, text, expected))?;
        let default = (limit.rate_count * DEFAULT_BURST_MS - 1) / limit.rate_period_ms + 1;
        limit.burst = count(settings, burst)?.unwrap_or(default.min(JOB_LIMIT_MAX));
    }
    Ok(limit)
}

/// Parses a rate into a count and a period in milliseconds. Decimal places lengthen the period.
fn parse_rate(text: &str) -> Option<(i64, i64)> {
    let (count, period) = text.split_once('/').map(|(count, period)| (count.trim(), period.trim()))?;
    let has_number = period.contains(|character: char| character.is_ascii_digit());
    let period_ms = parse_fixed_duration(&format!("{}{period}", if has_number { "" } else { "1" }))?;
    let (whole, fraction) = count.split_once('.').unwrap_or((count, ""));
    let count: i64 = format!("{whole}{fraction}").parse().ok()?;
    let period_ms = period_ms.checked_mul(10i64.checked_pow(fraction.len() as u32)?)?;
    ((1..=JOB_LIMIT_MAX).contains(&count) && period_ms <= RATE_PERIOD_MS_MAX).then_some((count, period_ms))
}
