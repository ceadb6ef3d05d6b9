//! The statistics and lookups that are not items of an [`Entity`](crate::Entity). Keys are strings, and durations milliseconds.

use tidemill_core::{Omissible, responses};

responses! {
    #![serde(rename_all = "camelCase")]
    /// The running instances of a process.
    ProcessCount {
        process_definition_id: String,
        tenant_id: String,
        latest_process_definition_name: Option<String>,
        has_multiple_versions: bool,
        active_instances_without_incident_count: i64,
        active_instances_with_incident_count: i64,
    }
    /// The running instances of one version.
    VersionCount {
        process_definition_id: String,
        process_definition_key: String,
        process_definition_name: Option<String>,
        process_definition_version: i64,
        tenant_id: String,
        active_instances_without_incident_count: i64,
        active_instances_with_incident_count: i64,
    }
    ElementCounts { items: Vec<ElementCount> }
    ElementCount { element_id: String, active: i64, canceled: i64, incidents: i64, completed: i64 }
    VariableName { name: String }

    /// The executions of a definition, by element and by hour.
    ExecutionStatistics { items: Vec<ElementExecutions>, hours: Vec<HourlyExecutions> }
    Executions { activated: i64, completed: i64, canceled: i64, incidents: i64, total_duration: i64 }
    ElementExecutions { element_id: String, #[serde(flatten)] executions: Executions }
    HourlyExecutions { hour: String, #[serde(flatten)] executions: Executions }

    /// The volume, durations and outcomes of a process in a period.
    ProcessReport {
        from: Option<String>,
        to: Option<String>,
        started: i64,
        overdue: i64,
        target: Option<i64>,
        outcomes: Vec<ReportOutcome>,
        /// The unit of the intervals in `volume`.
        interval: String,
        volume: Vec<ReportVolume>,
        /// The slowest come first.
        steps: Vec<ReportStep>,
        #[serde(flatten)]
        tally: ReportTally,
    } + { groups: Option<Vec<ReportGroup>> }
    /// `running` and `age` are null for a group if the running instances cannot be grouped.
    ReportTally {
        completed: i64,
        canceled: i64,
        late: i64,
        duration: Option<Distribution>,
        running: Option<i64>,
        age: Option<Distribution>,
    }
    Distribution { mean: i64, p50: i64, p95: i64, p99: i64, max: i64 }
    ReportOutcome { element_id: String, element_name: String, count: i64 }
    ReportVolume { from: String, to: String, started: i64, completed: i64, canceled: i64, mean_duration: Option<i64> }
    ReportStep {
        element_id: String,
        element_name: String,
        r#type: Option<String>,
        overdue: i64,
        target: Option<i64>,
        total_duration: i64,
        #[serde(flatten)]
        tally: ReportTally,
    }
    /// `kind` is `VALUE`, `OTHER` or `MISSING`.
    ReportGroup { kind: String, value: Option<String>, outcomes: Vec<ReportOutcome>, #[serde(flatten)] tally: ReportTally }

    /// `schema` is JSON in a string.
    Form { form_key: String, form_id: String, version: i64, schema: String, tenant_id: String }
    /// An instance in a call hierarchy.
    CallingInstance { process_instance_key: String, process_definition_key: String, process_definition_name: String }
    SequenceFlows { items: Vec<SequenceFlow> }
    SequenceFlow {
        sequence_flow_id: String,
        element_id: String,
        process_instance_key: String,
        root_process_instance_key: String,
        process_definition_key: String,
        process_definition_id: String,
        tenant_id: String,
    }
}
