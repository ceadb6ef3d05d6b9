//! Duration targets of processes and elements. They are `zeebe:property` entries, so the model still deploys on Camunda.

use crate::timer::Interval;
use crate::{Element, Process, Violation};

/// The name of the property.
pub const PROPERTY: &str = "io.tidemill:durationTarget";

const DAY_MS: i64 = 24 * 3_600_000;

fn property(element: &Element) -> Option<&str> {
    let (_, value) = element.properties.iter().rev().find(|(name, _)| name.trim() == PROPERTY)?;
    Some(value.trim()).filter(|value| !value.is_empty())
}

/// The target of a process or an element in milliseconds; `None` if it has no valid one. A day has 24 hours.
pub fn of(element: &Element) -> Option<i64> {
    let interval = Interval::parse(&property(element)?.to_ascii_uppercase()).filter(|it| it.months == 0)?;
    interval.days.checked_mul(DAY_MS)?.checked_add(interval.milliseconds).filter(|target_ms| *target_ms > 0)
}

/// The invalid targets of a process.
pub(crate) fn violations(process: &Process) -> impl Iterator<Item = Violation> {
    process.elements.iter().filter(|element| of(element).is_none()).filter_map(|element| {
        let message = format!(
            "The property '{PROPERTY}' is '{:.100}', but must be a positive ISO 8601 duration without years or months, \
             such as PT4H or P2D",
            property(element)?
        );
        Some(Violation::new(&*element.id, "property", message))
    })
}
