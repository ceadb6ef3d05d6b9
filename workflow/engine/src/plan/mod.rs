//! The plan of a migration or modification: the automatic mapping of elements, and the consequences that a dry run has
//! shown. Nothing here validates an operation or changes the state; `engine/dry_run.rs` runs the real processors for that.

mod blocked_joins;
mod consequences;
mod mapping;

pub use consequences::{Consequences, Subject};
pub use mapping::Mapping;

use tidemill_record::frame::encoded;
use tidemill_record::value::{ElementCount, PlanValue, PlanWarning};
use tidemill_record::{Field, ListBuffer, RejectionType};

use crate::behavior::incidents::truncated;
use crate::limits::PLAN_LIST_BYTES_MAX;

/// Encodes the result of a dry run as a [`PlanValue`].
pub fn encode(mapping: &Mapping, outcome: &Result<Consequences, (RejectionType, String)>) -> Vec<u8> {
    let none = Consequences::default();
    let consequences = outcome.as_ref().unwrap_or(&none);
    let (rejection_type, reason) = match outcome {
        Ok(_) => (RejectionType::NullVal, "".into()),
        Err((rejection_type, reason)) => (*rejection_type, truncated(reason)),
    };
    let mut is_truncated = false;
    let instructions = bounded(mapping.instructions().iter(), &mut is_truncated);
    let [elements, events] = [&mapping.unmapped_elements, &mapping.unmapped_events]
        .map(|ids| bounded(ids.iter().map(|id| &**id), &mut is_truncated));
    let [activated, terminated] = [&consequences.activated, &consequences.terminated].map(|counts| {
        let counts = counts.iter().map(|(element_id, count)| ElementCount { element_id, count: *count });
        bounded(counts, &mut is_truncated)
    });
    let warnings = consequences.warnings.iter().map(|((warning_type, element_id), message)| PlanWarning {
        warning_type: *warning_type,
        element_id,
        message,
    });
    let warnings = bounded(warnings, &mut is_truncated);
    encoded(&PlanValue {
        rejection_type,
        rejection_reason: &reason,
        mapping_instructions: instructions.as_list(),
        unmapped_element_ids: elements.as_list(),
        unmapped_event_ids: events.as_list(),
        activated_elements: activated.as_list(),
        terminated_elements: terminated.as_list(),
        warnings: warnings.as_list(),
        is_truncated,
    })
}

/// The first items, up to [`PLAN_LIST_BYTES_MAX`].
fn bounded<'a, T: Field<'a>>(items: impl Iterator<Item = T>, is_truncated: &mut bool) -> ListBuffer {
    let mut list = ListBuffer::default();
    for item in items {
        let (count, byte_count) = (list.len(), list.byte_count());
        list.push(&item);
        if list.byte_count() > PLAN_LIST_BYTES_MAX {
            list.truncate(count, byte_count);
            *is_truncated = true;
            break;
        }
    }
    list
}
