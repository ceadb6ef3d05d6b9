//! Retry policies of jobs. They are settings of a job policy, or `zeebe:property` entries of a task or its process.

use crate::timer::parse_fixed_duration;
use crate::{Element, Process, Violation};

/// The names of the settings. A property has the same name with the prefix `io.tidemill:`.
pub const SETTINGS: [&str; 5] =
    ["maxTimeouts", "retryBackoff", "retryBackoffFactor", "retryBackoffMax", "retryJitter"];

const DEFAULT_FACTOR: f64 = 2.0;
const DEFAULT_JITTER: f64 = 0.2;
/// The default maximum is this multiple of the first backoff.
const DEFAULT_GROWTH_MAX: i64 = 100;

/// The retry settings of a job. Without any, a failed job is retried at once, and timeouts are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RetryPolicy {
    backoff_ms: Option<i64>,
    factor: Option<f64>,
    backoff_ms_max: Option<i64>,
    jitter: Option<f64>,
    /// The number of timeouts that raises an incident.
    pub timeout_count_max: Option<i32>,
}

fn number_in(text: &str, range: std::ops::RangeInclusive<f64>) -> Option<f64> {
    text.parse().ok().filter(|number| range.contains(number))
}

impl RetryPolicy {
    /// Changes a setting. Names that are not in [`SETTINGS`] are ignored.
    ///
    /// # Errors
    /// A description of the valid values. The policy is unchanged.
    pub fn set(&mut self, name: &str, text: &str) -> Result<(), &'static str> {
        let duration = || {
            parse_fixed_duration(text)
                .ok_or("a positive duration without years or months, such as PT30S, 500ms or 5m")
        };
        match name {
            "retryBackoff" => self.backoff_ms = Some(duration()?),
            "retryBackoffMax" => self.backoff_ms_max = Some(duration()?),
            "retryBackoffFactor" => {
                self.factor = Some(number_in(text, 1.0..=100.0).ok_or("a number from 1 to 100")?)
            }
            "retryJitter" => self.jitter = Some(number_in(text, 0.0..=1.0).ok_or("a number from 0 to 1")?),
            "maxTimeouts" => {
                let count = text.parse().ok().filter(|count| *count > 0);
                self.timeout_count_max = Some(count.ok_or("a positive whole number")?);
            }
            _ => {}
        }
        Ok(())
    }

    /// Overrides the settings for which an element has a valid property.
    pub fn override_with(&mut self, element: &Element) {
        for (name, text) in element.own_properties() {
            let _ = self.set(name, text);
        }
    }

    /// Whether the maximum is shorter than the first backoff.
    pub fn is_contradictory(&self) -> bool {
        self.backoff_ms.zip(self.backoff_ms_max).is_some_and(|(first, max)| max < first)
    }

    /// The backoff after `failure_count` earlier failures, ms. `random` is in `0..1`. Jitter never moves the result below
    /// the first backoff or above the maximum.
    pub fn backoff_ms(&self, failure_count: i32, random: f64) -> Option<i64> {
        let first = self.backoff_ms?;
        let max = self.backoff_ms_max.unwrap_or(first.saturating_mul(DEFAULT_GROWTH_MAX)) as f64;
        let spread = 1.0 + self.jitter.unwrap_or(DEFAULT_JITTER);
        let exact = first as f64 * self.factor.unwrap_or(DEFAULT_FACTOR).powi(failure_count);
        let (low, high) = (exact.min(max / spread).max(max.min(first as f64)), max.min(exact * spread));
        Some((low + (high - low) * random).round() as i64)
    }
}

/// The invalid retry properties of a process.
pub(crate) fn violations(process: &Process) -> Vec<Violation> {
    let mut violations = Vec::new();
    for element in &process.elements {
        let mut policy = RetryPolicy::default();
        let mut report = |message: String| violations.push(Violation::new(&*element.id, "property", message));
        for (name, text) in element.own_properties() {
            if let Err(expected) = policy.set(name, text) {
                report(format!("The property 'io.tidemill:{name}' is '{text:.100}', but must be {expected}"));
            }
        }
        if policy.is_contradictory() {
            report(
                "The property 'io.tidemill:retryBackoffMax' is shorter than 'io.tidemill:retryBackoff'"
                    .to_owned(),
            );
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(settings: &[(&str, &str)], failure_counts: [i32; 4]) -> [(i64, i64); 4] {
        let mut policy = RetryPolicy::default();
        settings.iter().for_each(|(name, text)| policy.set(name, text).unwrap());
        failure_counts
            .map(|count| (policy.backoff_ms(count, 0.0).unwrap(), policy.backoff_ms(count, 1.0).unwrap()))
    }

    #[test]
    fn the_backoff_grows_to_its_maximum_and_keeps_its_jitter_there() {
        assert_eq!(
            ranges(&[("retryBackoff", "1s")], [0, 1, 6, i32::MAX]),
            [(1_000, 1_200), (2_000, 2_400), (64_000, 76_800), (83_333, 100_000)]
        );
        let exact = [
            ("retryBackoff", "PT0.1S"),
            ("retryBackoffFactor", "3"),
            ("retryBackoffMax", "1s"),
            ("retryJitter", "0"),
        ];
        assert_eq!(ranges(&exact, [0, 1, 2, 3]), [(100, 100), (300, 300), (900, 900), (1_000, 1_000)]);
        assert_eq!(
            ranges(&[("retryBackoff", "1m"), ("retryBackoffMax", "1s")], [0, 1, 2, 3]),
            [(1_000, 1_000); 4]
        );
        assert_eq!(RetryPolicy::default().backoff_ms(0, 0.5), None);
    }
}
