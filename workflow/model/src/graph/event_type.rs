//! Event types, with their names in records.

use super::named_types;

named_types! {
    /// The type of an event, `bpmnEventType` in records.
    EventType {
        #[default] Unspecified = "UNSPECIFIED",
        Conditional = "CONDITIONAL",
        Error = "ERROR",
        Escalation = "ESCALATION",
        Link = "LINK",
        Message = "MESSAGE",
        None = "NONE",
        Signal = "SIGNAL",
        Terminate = "TERMINATE",
        Timer = "TIMER",
        Compensation = "COMPENSATION",
    }
}
