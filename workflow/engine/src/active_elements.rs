//! Finds the element instances that instructions name by their elements.

use tidemill_model::ElementIndex;

use crate::definition::Definition;
use crate::limits::ELEMENTS_SEARCHED_MAX;
use crate::state::{ElementState, State};

/// Active instances, within a process instance, of the elements whose ids are wanted. Those inside of one that was found
/// end with it and are left out, as are called process instances.
///
/// # Errors
/// The process instance has too many element instances to look at.
pub(crate) fn find(
    state: &State,
    definition: &Definition,
    process_instance_key: i64,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<i64>, String> {
    let (mut found, mut scopes, mut searched) = (Vec::new(), vec![process_instance_key], 0);
    while let Some(scope) = scopes.pop() {
        let mut from = i64::MIN;
        while let Some(key) = state.child_from(scope, from) {
            from = key + 1;
            searched += 1;
            if searched > ELEMENTS_SEARCHED_MAX {
                return Err(format!(
                    "the process instance has more than {ELEMENTS_SEARCHED_MAX} element instances; name the ones that \
                     are meant by their keys"
                ));
            }
            let row = state.element(key).expect("indexed children exist");
            let is_own = row.process_instance_key == process_instance_key;
            if !is_own || row.element_state() == ElementState::Terminating {
                continue;
            }
            let element = definition.element(ElementIndex(row.element_index as u32));
            if is_wanted(&element.id) { found.push(key) } else { scopes.push(key) }
        }
    }
    found.sort_unstable();
    Ok(found)
}
