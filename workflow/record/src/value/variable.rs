//! VARIABLE, VARIABLE_ITEM and VARIABLE_DOCUMENT.

use super::record_value;
use crate::message_pack::NIL;
use crate::{DEFAULT_TENANT, Document, PackedValue, VariableDocumentUpdateSemantic};

record_value! {
    /// A variable in the scope of an element instance.
    VariableValue {
        /// Name of the variable.
        shown name: &'a str = "", "name";
        /// Value of the variable.
        shown value: PackedValue<'a> = PackedValue(NIL), "value";
        /// Key of the element instance that owns the variable.
        shown scope_key: i64 = -1, "scopeKey";
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// Key of the process definition.
        shown process_definition_key: i64 = -1, "processDefinitionKey";
        /// BPMN process id.
        shown bpmn_process_id: &'a str = "", "bpmnProcessId";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
    }
}

record_value! {
    /// A change to one item of a variable that is a long list.
    VariableItemValue {
        /// Name of the variable.
        shown name: &'a str = "", "name";
        /// Index of the item, from 0. The index after the last item appends one.
        shown index: i32 = 0, "index";
        /// The new value of the item.
        shown value: PackedValue<'a> = PackedValue(NIL), "value";
        /// Key of the element instance that owns the variable.
        shown scope_key: i64 = -1, "scopeKey";
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// Key of the process definition.
        shown process_definition_key: i64 = -1, "processDefinitionKey";
        /// BPMN process id.
        shown bpmn_process_id: &'a str = "", "bpmnProcessId";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
    }
}

record_value! {
    /// Variables that a client sets.
    VariableDocumentValue {
        /// Key of the element instance in whose scope the update starts.
        shown scope_key: i64 = -1, "scopeKey";
        /// Whether variables are set in this scope only or propagated to the scopes that define them.
        shown update_semantics: VariableDocumentUpdateSemantic =
            VariableDocumentUpdateSemantic::Propagate, "updateSemantics";
        /// The variables to set.
        shown variables: Document<'a> = Document::EMPTY, "variables";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
    }
}
