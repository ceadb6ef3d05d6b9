//! Element types, with their names in records.

use super::named_types;

named_types! {
    /// The type of an element, `bpmnElementType` in records.
    ElementType {
        #[default] Unspecified = "UNSPECIFIED",
        Process = "PROCESS",
        SubProcess = "SUB_PROCESS",
        EventSubProcess = "EVENT_SUB_PROCESS",
        AdHocSubProcess = "AD_HOC_SUB_PROCESS",
        AdHocSubProcessInnerInstance = "AD_HOC_SUB_PROCESS_INNER_INSTANCE",
        StartEvent = "START_EVENT",
        IntermediateCatchEvent = "INTERMEDIATE_CATCH_EVENT",
        IntermediateThrowEvent = "INTERMEDIATE_THROW_EVENT",
        BoundaryEvent = "BOUNDARY_EVENT",
        EndEvent = "END_EVENT",
        ServiceTask = "SERVICE_TASK",
        ReceiveTask = "RECEIVE_TASK",
        UserTask = "USER_TASK",
        ManualTask = "MANUAL_TASK",
        Task = "TASK",
        ExclusiveGateway = "EXCLUSIVE_GATEWAY",
        ParallelGateway = "PARALLEL_GATEWAY",
        EventBasedGateway = "EVENT_BASED_GATEWAY",
        InclusiveGateway = "INCLUSIVE_GATEWAY",
        SequenceFlow = "SEQUENCE_FLOW",
        MultiInstanceBody = "MULTI_INSTANCE_BODY",
        CallActivity = "CALL_ACTIVITY",
        BusinessRuleTask = "BUSINESS_RULE_TASK",
        ScriptTask = "SCRIPT_TASK",
        SendTask = "SEND_TASK",
    }
}

impl ElementType {
    /// Whether elements of this type are flow scopes.
    pub const fn is_scope(self) -> bool {
        matches!(
            self,
            Self::Process
                | Self::SubProcess
                | Self::EventSubProcess
                | Self::AdHocSubProcess
                | Self::AdHocSubProcessInnerInstance
                | Self::MultiInstanceBody
        )
    }

    /// Whether the type is a gateway.
    pub const fn is_gateway(self) -> bool {
        matches!(
            self,
            Self::ExclusiveGateway | Self::ParallelGateway | Self::EventBasedGateway | Self::InclusiveGateway
        )
    }
}
