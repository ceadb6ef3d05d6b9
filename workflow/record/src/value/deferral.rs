//! DEFERRAL: work that waits for the resumption of a suspended process instance.

use super::record_value;
use crate::{DEFAULT_TENANT, ValueType};

record_value! {
    /// A job, a timer, a message subscription or a command that waits.
    DeferralValue {
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// The type of what waits.
        shown value_type: ValueType = ValueType::ProcessInstance, "valueType";
        /// The key of the job, the timer or the command, or that of the element instance with the subscription.
        shown target_key: i64 = -1, "targetKey";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// The number of the command's intent.
        hidden intent: i32 = -1, "intent";
        /// The encoded value of the command, the name of the message, or the items of a frozen collection.
        hidden payload: &'a [u8] = &[], "payload";
        /// When the work would have been done without the suspension, epoch ms; -1 if earlier releases deferred it.
        since_0_4 occurred_at: i64 = -1, "occurredAt";
        /// Orders deferrals that occurred at the same time, before their keys do.
        since_0_4 rank: i64 = 0, "rank";
        /// In a RELEASE command: how many commands before it have waited for the instance to reach its wait states.
        since_0_4 attempt: i32 = 0, "attempt";
        /// The root process instance, whose call hierarchy shares one order; -1 if the instance is ordered separately.
        hidden_0_5 root_key: i64 = -1, "rootKey";
        /// Whether the process instance was suspended when the work was deferred.
        hidden_0_5 was_suspended: bool = false, "wasSuspended";
        /// In the mark of a resumption: the time of the suspension that has been reached, epoch ms.
        hidden_0_5 reached_at: i64 = -1, "reachedAt";
        /// In the mark of a resumption: the latest date of a timer that was created in the past, epoch ms.
        hidden_0_5 past_timer_at: i64 = -1, "pastTimerAt";
    }
}
