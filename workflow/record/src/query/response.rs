//! The responses to queries. Brokers of other releases and the clients of `/query` read them, so fields can only be added, and
//! an added field needs a default.

#![allow(missing_docs, reason = "fields that their names do not explain have a comment")]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_base::{Omissible, responses};
use utoipa::ToSchema;

/// A variable's value or a printed record value. It is not parsed, so numbers keep their digits and any depth is allowed.
pub type Json = Box<RawValue>;

/// Collects the JSON that a function prints.
///
/// # Panics
/// If it is not valid.
pub fn printed(print: impl FnOnce(&mut String)) -> Json {
    let mut json = String::new();
    print(&mut json);
    RawValue::from_string(json).expect("values are printed as valid JSON")
}

responses! {
    #![serde(rename_all = "camelCase")]
    /// A process instance, with the element instances, variables and incidents of the instances that it has called.
    #[serde(default)]
    #[schema(as = RunningInstance)]
    Instance {
        process_instance_key: i64,
        bpmn_process_id: String,
        version: i64,
        process_definition_key: i64,
        state: String,
        /// Scopes come before their children.
        elements: Vec<Element>,
        variables: Vec<Variable>,
        incidents: Vec<Incident>,
        /// The names of the lists that exceeded their limit.
        incomplete: Vec<String>,
    }
    #[serde(default)]
    #[schema(as = RunningElement)]
    Element {
        element_instance_key: i64,
        flow_scope_key: i64,
        element_id: String,
        bpmn_element_type: String,
        state: String,
        bpmn_process_id: String,
        process_instance_key: i64,
        waits_for: Vec<Wait>,
    } + { job: Option<Job>, #[schema(value_type = Option<Value>)] user_task: Option<Json> }
    #[schema(as = RunningJob)]
    Job { key: i64, state: String, r#type: String, retries: i32, worker: String, deadline: i64 }
    #[schema(as = RunningVariable)]
    Variable {
        scope_key: i64,
        name: String,
        /// Null if the value does not fit into the response.
        #[schema(value_type = Value)] value: Json,
    } + {
        is_truncated: bool,
        /// The size of a truncated value.
        value_bytes: Option<usize>,
    }
    #[schema(as = OpenIncident)]
    Incident { key: i64, #[schema(value_type = IncidentFields)] incident: Json }
    #[schema(as = OpenTimer)]
    Timer { key: i64, #[schema(value_type = TimerFields)] timer: Json }
    /// The main fields of an incident's record. An absent key is -1.
    #[serde(default)]
    #[schema(as = IncidentRecordValue)]
    IncidentFields {
        error_type: String,
        error_message: String,
        bpmn_process_id: String,
        process_definition_key: i64,
        process_instance_key: i64,
        element_id: String,
        element_instance_key: i64,
        job_key: i64,
    }
    /// The main fields of a timer's record. An absent key is -1.
    #[serde(default)]
    #[schema(as = TimerRecordValue)]
    TimerFields {
        due_date: i64, target_element_id: String, repetitions: i32, process_definition_key: i64, process_instance_key: i64,
    }
    InputMapping { target: String, source: String }
    /// A key is 0 if there is no such entity.
    #[derive(PartialEq, Eq)]
    #[serde(default)]
    Location {
        process_definition_id: String,
        process_definition_key: i64,
        process_instance_key: i64,
        element_instance_key: i64,
        job_key: i64,
    }
    AwaitedInstance { is_running: bool, process_instance_key: i64 }
    Awaited { is_awaited: bool }
    Known { is_known: bool }
    Receivers { is_taken: bool, has_others: bool }
    Webhook {
        process_definition_id: String,
        process_definition_key: i64,
        version: i64,
        is_latest: bool,
        /// The highest version of the process that was ever deployed.
        highest_version: i64,
        trigger: String,
        element_id: String,
        context: String,
        message_name: Option<String>,
        properties: BTreeMap<String, String>,
    }
    Batch {
        state: String,
        #[schema(value_type = Value)] operation: Json,
        #[schema(value_type = Value)] lifecycle: Json,
        #[schema(value_type = Value)] progress: Json,
    }
    BatchItem { index: i64, item_key: i64, process_instance_key: i64, state: String, processed_ms: i64, error_message: String }
    ClusterVariable { name: String, #[schema(value_type = Value)] value: Json, #[schema(value_type = Value)] metadata: Json }
    /// A configured listener replaces a stored one with the same ID.
    GlobalListeners { #[schema(value_type = Value)] configured: Json, #[schema(value_type = Value)] stored: Json }
    JobPolicy {
        r#type: String,
        settings: BTreeMap<String, String>,
        /// The activated jobs, if the policy limits the concurrency.
        active: Option<i64>,
        /// The jobs that wait for a limit or for the end of a pause.
        held: i64,
        /// The jobs that wait for a worker.
        ready: i64,
        /// The waiting jobs whose key cannot be evaluated, and the last such error.
        #[serde(default)]
        invalid_keys: i64,
        #[serde(default)]
        key_error: Option<String>,
        /// The waiting jobs whose key is null.
        #[serde(default)]
        null_keys: i64,
        /// The key of the list that the partition enforces.
        #[serde(default)]
        change_key: i64,
        /// Whether the partition is still counting jobs or evaluating keys.
        #[serde(default)]
        is_changing: bool,
    }
    /// A limit that job types and hosts can share. Each type has its topic's first partition, and whether all its jobs count.
    NamedLimit { name: String, settings: BTreeMap<String, String>, job_types: Vec<(i32, String, bool)> }
    /// The activated and the waiting jobs of a host.
    HostJobs { active: i64, waiting: i64 }
    /// The current revision and digest of the directory, and the names and contents of rows in the order of their writes.
    IdentityRows { revision: i64, digest: String, rows: Vec<(String, String)> }
    /// An encrypted session, and the number of times that it was stored.
    Session { revision: i64, content: String }
    Digest { digest: String }
    /// The numbers of running instances and buffered messages.
    Contents { instances: u64, messages: u64 }
    /// Both are in milliseconds.
    Clock {} + { pinned: Option<i64>, offset: Option<i64> }
}

impl Incident {
    /// Parses the record. The fields are empty if it is not that of an incident.
    pub fn fields(&self) -> IncidentFields {
        serde_json::from_str(self.incident.get()).unwrap_or_default()
    }
}

impl Timer {
    /// Parses the record. The fields are empty if it is not that of a timer.
    pub fn fields(&self) -> TimerFields {
        serde_json::from_str(self.timer.get()).unwrap_or_default()
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Owner {
    ProcessId(String),
    DecisionId(String),
}

/// The type of a deployed resource.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ResourceKind {
    Process,
    Decisions,
    /// A form, a script or a generic resource.
    Other,
}

/// A reason why an element instance does not continue. An `element_id` is that of the event or gateway.
#[derive(Clone, Debug, Deserialize, Serialize, ToSchema)]
#[serde(tag = "type", rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Wait {
    #[serde(rename_all = "camelCase")]
    Incident {
        error_type: String,
        error_message: String,
        incident_key: i64,
    },
    #[serde(rename_all = "camelCase")]
    Job {
        job_type: String,
        job_kind: String,
        state: String,
        retries: i32,
        #[serde(skip_serializing_if = "Option::is_none")]
        listener_event_type: Option<String>,
        #[serde(flatten)]
        timing: JobTiming,
        /// Why a job policy holds the job.
        #[serde(skip_serializing_if = "Option::is_none")]
        waits_for: Option<String>,
        job_key: i64,
    },
    #[serde(rename_all = "camelCase")]
    UserTask {
        assignee: String,
        /// The transition whose listeners are running.
        #[serde(skip_serializing_if = "Option::is_none")]
        state: Option<String>,
        candidate_groups: Vec<String>,
        candidate_users: Vec<String>,
        user_task_key: i64,
    },
    #[serde(rename_all = "camelCase")]
    CalledProcessInstance {
        bpmn_process_id: String,
        process_instance_key: i64,
        #[serde(default)]
        is_stuck: bool,
    },
    #[serde(rename_all = "camelCase")]
    Message {
        element_id: String,
        message_name: String,
        correlation_key: String,
    },
    #[serde(rename_all = "camelCase")]
    Timer {
        element_id: String,
        due_date: i64,
        #[serde(skip_serializing_if = "Option::is_none")]
        due_date_text: Option<String>,
        repetitions: i32,
    },
    #[serde(rename_all = "camelCase")]
    Signal {
        element_id: String,
        signal_name: String,
    },
    #[serde(rename_all = "camelCase")]
    Condition {
        element_id: String,
        condition: String,
        variable_events: Vec<String>,
    },
    #[serde(rename_all = "camelCase")]
    Join {
        element_id: String,
        sequence_flow_id: String,
    },
    AdHocActivation,
    Compensation,
    Resumption,
    Processing,
    /// Nothing can wake the process instance.
    #[serde(rename_all = "camelCase")]
    Stuck {
        reason: String,
        message: String,
        element_id: String,
        element_instance_key: i64,
        #[serde(skip_serializing_if = "Option::is_none")]
        called_process_instance_key: Option<i64>,
    },
    /// A type of a later release.
    #[serde(other)]
    Unknown,
}

responses! {
    #![serde(rename_all = "camelCase")]
    /// The worker and deadline of an activated job, or the time at which a failed one is retried.
    JobTiming {} + {
        worker: Option<String>,
        deadline: Option<i64>,
        deadline_text: Option<String>,
        recurring_time: Option<i64>,
        recurring_time_text: Option<String>,
    }
}
