//! Requests that a partition plans before it processes them, and the result of a dry run. These values pass between a
//! gateway and a partition, and are never written to the log.

use super::{MappingInstruction, nested_value, record_value};
use crate::{AutoMapping, List, PlanWarningType, RejectionType};

record_value! {
    /// A migration whose mapping the partition completes. It starts with the fields of the command MIGRATE, so that a leader
    /// of an earlier release can read and reject it.
    MigrationRequestValue {
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// Key of the target process definition.
        shown target_process_definition_key: i64 = -1, "targetProcessDefinitionKey";
        /// The explicit mappings, which take precedence.
        shown mapping_instructions: List<'a, MappingInstruction<'a>> = List::EMPTY, "mappingInstructions";
        /// The automatic mapping mode of a migration.
        shown auto_mapping: AutoMapping = AutoMapping::None, "autoMapping";
    }
}

record_value! {
    /// A consequence of an operation that its user may not expect.
    PlanWarning {
        /// The kind of consequence.
        shown warning_type: PlanWarningType = PlanWarningType::IncidentRaised, "type";
        /// The affected element.
        shown element_id: &'a str = "", "elementId";
        /// A sentence that describes it.
        shown message: &'a str = "", "message";
    }
}
nested_value!(PlanWarning);

record_value! {
    /// A number of instances of an element.
    ElementCount {
        /// The element.
        shown element_id: &'a str = "", "elementId";
        /// The number of its instances.
        shown count: i32 = 0, "count";
    }
}
nested_value!(ElementCount);

record_value! {
    /// The result of the dry run of a migration or modification.
    PlanValue {
        /// How the operation would be rejected; `NullVal` if it would succeed.
        shown rejection_type: RejectionType = RejectionType::NullVal, "rejectionType";
        /// Why it would be rejected.
        shown rejection_reason: &'a str = "", "rejectionReason";
        /// The explicit and the automatic mappings of a migration.
        shown mapping_instructions: List<'a, MappingInstruction<'a>> = List::EMPTY, "mappingInstructions";
        /// Active elements without a mapping, which prevent the migration.
        shown unmapped_element_ids: List<'a, &'a str> = List::EMPTY, "unmappedElementIds";
        /// Events of active or completed elements without a mapping, which the migration drops.
        shown unmapped_event_ids: List<'a, &'a str> = List::EMPTY, "unmappedEventIds";
        /// The elements that a modification activates.
        shown activated_elements: List<'a, ElementCount<'a>> = List::EMPTY, "activatedElements";
        /// The elements that a modification terminates.
        shown terminated_elements: List<'a, ElementCount<'a>> = List::EMPTY, "terminatedElements";
        /// The warnings, at most one for each type and element.
        shown warnings: List<'a, PlanWarning<'a>> = List::EMPTY, "warnings";
        /// Whether a list has reached its limit.
        shown is_truncated: bool = false, "isTruncated";
    }
}
