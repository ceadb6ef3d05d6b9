//! The executable graph of a process: elements with precomputed relations, which refer to each other by index.
//!
//! Invariants (asserted when a process is built):
//! 1. element 0 is the process; every other element's `scope` has a smaller index than the element itself;
//! 2. a sequence flow is an element of type SEQUENCE_FLOW whose `flow` names source and target;
//! 3. an activity with multi-instance characteristics is two elements with one id: the body (type
//!    MULTI_INSTANCE_BODY, found by id, owner of flows and boundary events) and, as its only child, the
//!    activity;
//! 4. `subscriptions` lists exactly the events that wait for something outside while the element is active;
//! 5. the children of an ad-hoc sub-process are its inner instance, which contains its elements, and its event
//!    sub-processes.

mod details;
mod element;
mod element_type;
mod event_type;
mod predecessors;
mod process;
mod task_headers;

pub use details::*;
pub use element::{Element, SequenceFlow};
pub use element_type::ElementType;
pub use event_type::EventType;
pub use predecessors::Predecessors;
pub use process::Process;
pub use task_headers::{TaskHeaders, java_hash};

/// Declares an enumeration of types with their names in records. `Display` writes the name.
macro_rules! named_types {
    ($(#[$doc:meta])* $type:ident { $($(#[$mark:meta])? $variant:ident = $name:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
        #[repr(u8)]
        #[allow(missing_docs, reason = "the names are the documentation")]
        pub enum $type { $($(#[$mark])? $variant),+ }

        impl $type {
            /// All types, in the order of their declaration.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// The name in records, such as `SERVICE_TASK` or `TIMER`.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),+ }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}
use named_types;

/// The index of an element in [`Process::elements`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ElementIndex(pub u32);

impl ElementIndex {
    /// The index of the process.
    pub const PROCESS: Self = Self(0);

    /// The index as `usize`.
    pub fn index(self) -> usize {
        self.0 as usize
    }
}
