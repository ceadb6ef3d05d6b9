//! PROCESS_INSTANCE ELEMENT_TERMINATING: the element instance is terminating.

use super::element::set_element_state;
use crate::definition::Definitions;
use crate::instance::Instance;
use crate::state::{ElementState, State};

pub fn apply(state: &mut State, _: &mut Definitions, instance: &Instance<'_>) {
    set_element_state(state, instance.key, ElementState::Terminating);
}
