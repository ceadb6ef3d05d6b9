//! Admission control. When the disk or the clients fall behind, new work is refused before memory usage or latency
//! grows. Commands that finish work are admitted, unless they are large and the memory is exhausted.

use tidemill_core::limits;
use tidemill_engine::limits::PENDING_COMMANDS_MAX;
use tidemill_record::{
    Intent, JobBatchIntent, MessageCorrelationIntent, MessageIntent, ProcessInstanceCreationIntent, ValueType,
};

/// New work is refused if entries have been pending this long without any commit, ns. A busy disk that makes progress
/// does not trigger this.
pub const STALL_NS_MAX: u64 = 1_000_000_000;
/// The largest command that is admitted while the memory is exhausted, bytes.
const COMMAND_BYTES_WITHOUT_MEMORY: usize = 32 << 10;
/// Expired messages may always use this much while they wait for another partition, bytes.
const HELD_MESSAGE_BYTES_MIN: usize = 256 << 10;
/// The copies of a deployment that must fit: the resources, and the command until it is distributed.
const DEPLOYMENT_COPY_COUNT: usize = 2;

/// The current load of a partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pressure {
    /// The number of uncommitted entries.
    pub uncommitted_entries: u64,
    /// The size of the effects that are held back, in bytes.
    pub held_bytes: usize,
    /// How long entries have waited without any of them being committed, nanoseconds.
    pub stalled_ns: u64,
    /// Whether the oldest uncommitted entry is durable locally, so that it is waiting for the followers.
    pub waits_for_others: bool,
    /// The number of pending leftover commands.
    pub leftover_commands: usize,
    /// The memory usage of the state, in bytes.
    pub state_bytes: usize,
    /// The state size at which new instances are refused.
    pub state_bytes_max: usize,
    /// The additional headroom for messages, which instances may need in order to finish.
    pub state_bytes_beyond: usize,
    /// The size of the state at which the memory is exhausted, and running instances wait.
    pub state_bytes_exhausted: usize,
    /// The size of the expired messages that wait for another partition.
    pub held_message_bytes: usize,
    /// Whether the disk is nearly full.
    pub disk_full: bool,
    /// Whether a sink that must see every record is too far behind.
    pub sinks_behind: bool,
}

/// The memory that is still available to a partition, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryHeadroom {
    /// For new instances.
    pub for_new: usize,
    /// Additional headroom for the commands that running instances need, such as messages.
    pub beyond: usize,
    /// Until the memory is exhausted and running instances wait. It includes the other two.
    pub for_running: usize,
    /// The most that one instance may use without waiting.
    pub for_instance: usize,
    /// The size of the hot rows above which waiting instances are evicted. It is part of the other amounts.
    pub hot_rows: usize,
}

/// Whether a command starts something, so that it may be refused under pressure.
pub fn is_new_work(value_type: ValueType, intent: Intent) -> bool {
    match value_type {
        ValueType::ProcessInstanceCreation => {
            intent == ProcessInstanceCreationIntent::Create.into()
                || intent == ProcessInstanceCreationIntent::CreateWithAwaitingResult.into()
        }
        ValueType::Message => intent == MessageIntent::Publish.into(),
        ValueType::MessageCorrelation => intent == MessageCorrelationIntent::Correlate.into(),
        ValueType::ConditionalEvaluation => true,
        ValueType::JobBatch => intent == JobBatchIntent::Activate.into(),
        _ => false,
    }
}

/// Whether the disk or the memory is too full for new instances, at any rate.
pub fn is_out_of_space(pressure: &Pressure) -> bool {
    pressure.disk_full || pressure.state_bytes >= pressure.state_bytes_max
}

/// Why admission control refuses a command. Clients get RESOURCE_EXHAUSTED.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The error message for the client.
    pub message: &'static str,
    /// Whether the cause is short-lived. If so, the gateway retries the command for a while.
    pub transient: bool,
}

impl Refusal {
    /// The leader has no capacity for a command that another broker has forwarded.
    pub const LEADER_BUSY: Self =
        Self::transient("the partition's leader is overloaded; slow down and try again");
    /// A command cannot be forwarded, because the send queue to the leader's broker is full.
    pub const LINK_BUSY: Self =
        Self::transient("the send queue to the partition's leader is full; slow down and try again");

    const fn transient(message: &'static str) -> Self {
        Self { message, transient: true }
    }

    const fn lasting(message: &'static str) -> Self {
        Self { message, transient: false }
    }
}

/// Why a command with a value of `bytes` bytes is refused, or `None` if it is admitted.
pub fn refusal(value_type: ValueType, intent: Intent, bytes: usize, pressure: &Pressure) -> Option<Refusal> {
    if pressure.disk_full && needs_disk_space(value_type) {
        let message = "the disk of the broker's data directory is nearly full; free some space";
        return Some(Refusal::lasting(message));
    }
    if exceeds_memory_budget(value_type, bytes, pressure) {
        return Some(Refusal::lasting(match value_type {
            ValueType::Deployment => {
                "the memory for deployments is exhausted; delete unused versions, or raise --memory"
            }
            _ => "the memory for running instances is exhausted; complete or cancel some instances",
        }));
    }
    if !is_new_work(value_type, intent) {
        return None;
    }
    // They may use a quarter of the memory that is free for new instances, so other topics always have some.
    let free_bytes = pressure.state_bytes_max.saturating_sub(pressure.state_bytes);
    if value_type == ValueType::Message
        && pressure.held_message_bytes > HELD_MESSAGE_BYTES_MIN.max(free_bytes / 3)
    {
        return Some(Refusal::lasting(
            "too many expired messages wait for an unavailable partition of the topic; see `tidemill status`",
        ));
    }
    if pressure.sinks_behind && value_type != ValueType::JobBatch {
        let message = "the history or another sink is too far behind; slow down, and see `tidemill sinks`";
        return Some(Refusal::lasting(message));
    }
    // A stall causes the conditions below, so it is reported first.
    if pressure.stalled_ns >= STALL_NS_MAX {
        return Some(Refusal::transient(match pressure.waits_for_others {
            true => "the partition's other replicas are lagging, or too few of them are reachable; try again",
            false => "the disk is slow at the moment; try again",
        }));
    }
    if pressure.leftover_commands >= PENDING_COMMANDS_MAX {
        let message = "running instances have too many pending steps; try again later";
        return Some(Refusal::transient(message));
    }
    if pressure.uncommitted_entries >= limits::UNCOMMITTED_ENTRY_COUNT_MAX as u64 / 2 {
        return Some(Refusal::transient(
            "too many commands are waiting to be committed; slow down and try again",
        ));
    }
    if pressure.held_bytes >= limits::HELD_OUTPUT_BYTES_MAX / 2 {
        return Some(Refusal::transient(
            "too many responses are waiting to be delivered; slow down and try again",
        ));
    }
    None
}

/// Whether the memory is too full for this command. Job activations are admitted: finished instances free memory.
fn exceeds_memory_budget(value_type: ValueType, bytes: usize, pressure: &Pressure) -> bool {
    let most = match value_type {
        ValueType::ProcessInstanceCreation | ValueType::ConditionalEvaluation => pressure.state_bytes_max,
        ValueType::Deployment => pressure.state_bytes_max.saturating_sub(DEPLOYMENT_COPY_COUNT * bytes),
        ValueType::Message
        | ValueType::MessageCorrelation
        | ValueType::Signal
        | ValueType::ClusterVariable
        | ValueType::VariableDocument => pressure.state_bytes_max.saturating_add(pressure.state_bytes_beyond),
        // Its items may be the cancellations that free memory.
        ValueType::BatchOperationChunk => return false,
        _ if bytes > COMMAND_BYTES_WITHOUT_MEMORY => pressure.state_bytes_exhausted,
        _ => return false,
    };
    pressure.state_bytes >= most
}

/// Whether a command is refused while the disk is nearly full. Commands that finish work are still admitted.
fn needs_disk_space(value_type: ValueType) -> bool {
    matches!(
        value_type,
        ValueType::ProcessInstanceCreation
            | ValueType::Message
            | ValueType::MessageCorrelation
            | ValueType::Deployment
            | ValueType::VariableDocument
            | ValueType::JobBatch
            | ValueType::DecisionEvaluation
            | ValueType::ConditionalEvaluation
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_record::{DeploymentIntent, JobIntent, SignalIntent};

    fn check(pressure: Pressure, expected: Option<(&str, bool)>) {
        let budget = Pressure { state_bytes_max: 1 << 30, ..pressure };
        let create = ProcessInstanceCreationIntent::Create.into();
        let refused = refusal(ValueType::ProcessInstanceCreation, create, 100, &budget);
        match (refused, expected) {
            (None, None) => {}
            (Some(refusal), Some((text, transient))) => {
                assert!(refusal.message.contains(text) && refusal.transient == transient, "{refusal:?}");
            }
            other => panic!("{pressure:?}: {other:?}"),
        }
        let refused = refusal(ValueType::Job, JobIntent::Complete.into(), 100, &budget);
        assert_eq!(refused, None, "{pressure:?}");
    }

    #[test]
    fn low_memory_refuses_instances_before_messages_and_never_activations() {
        let create = (ValueType::ProcessInstanceCreation, ProcessInstanceCreationIntent::Create.into());
        let publish = (ValueType::Message, MessageIntent::Publish.into());
        let activate = (ValueType::JobBatch, JobBatchIntent::Activate.into());
        let refused = |state_bytes| {
            let pressure =
                Pressure { state_bytes, state_bytes_max: 100, state_bytes_beyond: 10, ..Pressure::default() };
            [create, publish, activate]
                .map(|(value_type, intent)| refusal(value_type, intent, 1, &pressure).is_some())
        };
        assert_eq!(refused(99), [false; 3]);
        assert_eq!(refused(100), [true, false, false]);
        assert_eq!(refused(110), [true, true, false]);
    }

    #[test]
    fn commands_that_store_data_need_memory_for_it() {
        let refused = |value_type, intent: Intent, bytes, state_bytes| {
            let pressure = Pressure {
                state_bytes,
                state_bytes_max: 1_000,
                state_bytes_beyond: 100,
                state_bytes_exhausted: 1_200,
                ..Pressure::default()
            };
            refusal(value_type, intent, bytes, &pressure).is_some()
        };
        let deploy = |bytes| refused(ValueType::Deployment, DeploymentIntent::Create.into(), bytes, 800);
        assert_eq!([99, 100].map(deploy), [false, true]);
        let broadcast =
            |state_bytes| refused(ValueType::Signal, SignalIntent::Broadcast.into(), 1, state_bytes);
        assert_eq!([1_099, 1_100].map(broadcast), [false, true]);
        let complete =
            |(bytes, state_bytes)| refused(ValueType::Job, JobIntent::Complete.into(), bytes, state_bytes);
        assert_eq!([(1 << 20, 1_199), (1 << 20, 1_200), (100, 9_000)].map(complete), [false, true, false]);
    }

    #[test]
    fn pressure_refuses_new_work_with_its_cause_but_admits_completions() {
        let (none, stalled_ns) = (Pressure::default(), STALL_NS_MAX);
        check(none, None);
        check(Pressure { uncommitted_entries: 2048, ..none }, Some(("waiting to be committed", true)));
        check(Pressure { held_bytes: 16 << 20, ..none }, Some(("responses are waiting", true)));
        check(Pressure { stalled_ns, uncommitted_entries: 2048, ..none }, Some(("disk is slow", true)));
        check(Pressure { stalled_ns, waits_for_others: true, ..none }, Some(("other replicas", true)));
        check(Pressure { leftover_commands: PENDING_COMMANDS_MAX, ..none }, Some(("pending steps", true)));
        check(Pressure { sinks_behind: true, ..none }, Some(("another sink", false)));
        check(Pressure { state_bytes: 2 << 30, ..none }, Some(("memory", false)));
        check(Pressure { disk_full: true, ..none }, Some(("nearly full", false)));
    }
}
