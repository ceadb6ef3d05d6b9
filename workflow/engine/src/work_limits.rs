//! The limits that divide work into parts. No result depends on them, which tests check by shrinking them.

use crate::limits;

macro_rules! work_limits {
    ($($(#[$doc:meta])* $name:ident = $default:expr;)+) => {
        /// The limits that divide work into commands, batches and sweeps. Each is at least 1.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub struct WorkLimits {
            $($(#[$doc])* pub $name: usize,)+
        }

        impl WorkLimits {
            /// The limits of a broker.
            pub const DEFAULT: Self = Self { $($name: $default,)+ };

            /// Replaces each limit.
            pub fn map(self, mut change: impl FnMut(usize) -> usize) -> Self {
                Self { $($name: change(self.$name).max(1),)+ }
            }
        }
    };
}

work_limits! {
    /// The number of records after which a batch starts no further command.
    batch_records = limits::RECORDS_IN_BATCH_SOFT;
    /// The size after which a batch starts no further command, bytes.
    batch_bytes = limits::BATCH_BYTES_SOFT;
    /// The number of evaluation steps after which a batch starts no further command.
    batch_steps = limits::STEPS_IN_BATCH_SOFT as usize;
    /// The number of timers, job timeouts or back-offs in one sweep.
    due_per_sweep = limits::DUE_IN_SWEEP_MAX;
    /// The number of timers that an instance fires per second before it is throttled.
    timers_per_instance = limits::TIMERS_PER_INSTANCE_MAX as usize;
    /// The number of messages that expire in one sweep.
    expirations_per_sweep = limits::EXPIRED_IN_SWEEP_MAX;
    /// The number of items of a batch operation in one sweep.
    items_per_sweep = limits::BATCH_ITEMS_IN_SWEEP_MAX as usize;
    /// The number of jobs that one entry pushes to streams with new credit.
    pushes_per_entry = limits::PUSHED_PER_ENTRY_MAX;
    /// The number of signal subscriptions that one command triggers.
    signals_per_command = limits::SIGNALLED_PER_COMMAND_MAX;
    /// The number of conditional subscriptions that one command evaluates.
    conditions_per_command = limits::CONDITIONS_PER_COMMAND_MAX;
    /// The number of children that one command terminates.
    terminations_per_command = limits::CHILDREN_IN_TERMINATE_BATCH;
    /// The number of items of a multi-instance activity that one command activates.
    activations_per_command = limits::INSTANCES_IN_ACTIVATE_BATCH;
    /// The number of compensation subscriptions that one command triggers or deletes.
    compensations_per_command = limits::COMPENSATIONS_PER_COMMAND_MAX;
    /// The number of deferrals that one command releases.
    releases_per_command = limits::RELEASED_PER_COMMAND_MAX;
    /// The size above which a list is written item by item, bytes.
    whole_list_bytes = limits::LIST_BYTES_WRITTEN_WHOLE;
    /// The number of leftover commands that a new leader indexes at a time.
    indexed_per_turn = limits::LEFTOVERS_INDEXED_MAX;
    /// The number of element instances above which the events of a process instance are found through the partition's indexes.
    related_elements = limits::RELATED_ELEMENTS_MAX;
}
