//! GLOBAL_LISTENER and GLOBAL_LISTENER_BATCH: task listeners that apply to all user tasks.

use super::{nested_value, record_value};
use crate::{InvalidValue, JobListenerEventType, List};

/// The maximal length of an id or a job type, bytes.
const NAME_BYTES_MAX: usize = 256;
/// The event types of global listeners, as clients name them.
const EVENT_TYPES: [&str; 6] = ["all", "creating", "assigning", "updating", "completing", "canceling"];

record_value! {
    /// A global task listener.
    GlobalListenerValue {
        /// The unique id.
        shown id: &'a str = "", "id";
        /// The job type.
        shown job_type: &'a str = "", "type";
        /// The retries of its jobs.
        shown retries: i32 = 3, "retries";
        /// The events that it listens to, in lower case, or `all`.
        shown event_types: List<'a, &'a str> = List::EMPTY, "eventTypes";
        /// Whether it runs after the listeners of the model.
        shown after_non_global: bool = false, "afterNonGlobal";
        /// The priority, 0 to 100. Higher values run first.
        shown priority: i32 = 50, "priority";
    }
}
nested_value!(GlobalListenerValue);

record_value! {
    /// All global listeners that were created through the API.
    GlobalListenerBatchValue {
        /// The key of the change that produced this list. A partition keeps the list with the highest key.
        shown change_key: i64 = 0, "globalListenerBatchKey";
        /// The listeners.
        shown listeners: List<'a, GlobalListenerValue<'a>> = List::EMPTY, "listeners";
        /// In COPY: the first partition of the topic that needs the listeners.
        since_0_4 first_partition: i32 = 0, "firstPartition";
    }
}

impl GlobalListenerValue<'_> {
    /// Whether it listens to an event.
    pub fn listens_to(&self, event: JobListenerEventType) -> bool {
        self.event_types.iter().any(|name| name == "all" || name.eq_ignore_ascii_case(event.name()))
    }

    /// Validates the definition.
    ///
    /// # Errors
    /// A description of the first invalid field.
    pub fn validate(&self) -> Result<(), InvalidValue> {
        for (name, text) in [("id", self.id), ("type", self.job_type)] {
            if text.trim().is_empty() {
                return Err(InvalidValue(format!("No {name} provided")));
            }
            if text.len() > NAME_BYTES_MAX {
                let message = format!("The {name} must not be longer than {NAME_BYTES_MAX} bytes");
                return Err(InvalidValue(message));
            }
        }
        if self.job_type.trim_start().starts_with('=') {
            return Err(InvalidValue("The type of a global listener cannot be an expression".to_owned()));
        }
        if self.event_types.is_empty() {
            return Err(InvalidValue("No eventTypes provided".to_owned()));
        }
        let is_unknown = |name| !EVENT_TYPES.contains(&name);
        if self.event_types.len() > EVENT_TYPES.len() || self.event_types.iter().any(is_unknown) {
            let message = format!("The eventTypes must be a subset of [{}]", EVENT_TYPES.join(", "));
            return Err(InvalidValue(message));
        }
        if self.retries < 1 {
            let message = format!("The value for retries is '{}' but must be greater than 0", self.retries);
            return Err(InvalidValue(message));
        }
        if !(0..=100).contains(&self.priority) {
            let message =
                format!("The value for priority is '{}' but must be between 0 and 100", self.priority);
            return Err(InvalidValue(message));
        }
        Ok(())
    }
}
