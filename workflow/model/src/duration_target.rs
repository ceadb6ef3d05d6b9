//! Duration targets of processes and elements. They are `zeebe:property` entries, so the model still deploys on Camunda.

use crate::timer::parse_fixed_duration;
use crate::{Element, Process, Violation};

/// The name of the property.
pub const PROPERTY: &str = "io.tidemill:durationTarget";

fn property(element: &Element) -> Option<&str> {
    element.own_property("durationTarget")
}

/// The target of a process or an element in milliseconds; `None` if it has no valid one. A day has 24 hours.
pub fn of(element: &Element) -> Option<i64> {
    parse_fixed_duration(property(element)?)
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
