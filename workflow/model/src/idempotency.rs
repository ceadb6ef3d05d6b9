//! The property with which a process makes its business ID an idempotency key.

use crate::{Element, Process, Violation};

const PROPERTY: &str = "idempotentBusinessId";

/// Whether requests with the same business ID create at most one instance of the process.
pub fn uses_business_id(process: &Process) -> bool {
    process.root().own_property(PROPERTY).is_some_and(|text| text.eq_ignore_ascii_case("true"))
}

/// The invalid uses of the property in a process.
pub(crate) fn violations(process: &Process) -> impl Iterator<Item = Violation> {
    process.elements.iter().filter_map(|element: &Element| {
        let text = element.own_property(PROPERTY)?;
        let problem = if element.index != process.root().index {
            "belongs to the process, not to one of its elements".to_owned()
        } else if ["true", "false"].iter().any(|valid| text.eq_ignore_ascii_case(valid)) {
            return None;
        } else {
            format!("is '{text:.100}', but must be true or false")
        };
        Some(Violation::new(
            &*element.id,
            "property",
            format!("The property 'io.tidemill:{PROPERTY}' {problem}"),
        ))
    })
}
