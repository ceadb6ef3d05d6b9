//! Short functions for commands.

use super::harness::Harness;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidemill_record::KeyForm;
use tidemill_record::print::print_value_keys;

pub const KEY_BASE: i64 = 1 << 51;

impl Harness {
    /// A partition with these resources.
    pub fn deployed(resources: &[(String, Vec<u8>)]) -> Self {
        let mut harness = Self::new();
        assert_eq!(rejection(&harness.deploy_bytes(resources)), "");
        harness
    }

    pub fn deploy(&mut self, files: &[&str]) -> Vec<Value> {
        let resources: Vec<(String, Vec<u8>)> =
            files.iter().map(|file| (file.to_string(), super::process(file))).collect();
        self.deploy_bytes(&resources)
    }

    pub fn deploy_bytes(&mut self, resources: &[(String, Vec<u8>)]) -> Vec<Value> {
        let resources: Vec<Value> = resources
            .iter()
            .map(|(name, bytes)| json!({"resourceName": name, "resource": STANDARD.encode(bytes)}))
            .collect();
        self.command("DEPLOYMENT", "CREATE", -1, &json!({ "resources": resources }))
    }

    /// Creates a process instance and returns its key, or -1 if the command was rejected.
    pub fn create(&mut self, process: &str, variables: Value) -> i64 {
        let value = json!({"bpmnProcessId": process, "variables": variables});
        let caused = self.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
        find(&caused, "PROCESS_INSTANCE_CREATION", "CREATED")
            .map_or(-1, |record| record["value"]["processInstanceKey"].as_i64().unwrap())
    }

    /// Activates jobs and returns their keys.
    pub fn activate(&mut self, job_type: &str, max: i64) -> Vec<i64> {
        let value = json!({"type": job_type, "worker": "worker", "timeout": 600_000,
            "maxJobsToActivate": max, "tenantIds": ["<default>"]});
        let caused = self.command("JOB_BATCH", "ACTIVATE", -1, &value);
        let keys = find(&caused, "JOB_BATCH", "ACTIVATED").map(|record| record["value"]["jobKeys"].clone());
        keys.into_iter()
            .flat_map(|keys| keys.as_array().unwrap().clone())
            .map(|key| key.as_i64().unwrap())
            .collect()
    }

    /// The response to an activation. One without jobs has no record.
    pub fn poll(&mut self, request: &Value) -> Value {
        self.command("JOB_BATCH", "ACTIVATE", -1, request);
        let response =
            self.answers.iter().rfind(|it| it.request_id == self.last_request()).expect("a response");
        let mut text = String::new();
        print_value_keys(response.value_type, &response.value, KeyForm::Numbers, &mut text).unwrap();
        serde_json::from_str(&text).unwrap()
    }

    pub fn complete(&mut self, job: i64, variables: Value) -> Vec<Value> {
        self.command("JOB", "COMPLETE", job, &json!({ "variables": variables }))
    }

    pub fn fail(&mut self, job: i64, retries: i64, backoff_ms: i64) -> Vec<Value> {
        let value = json!({"retries": retries, "retryBackoff": backoff_ms, "errorMessage": "failed"});
        self.command("JOB", "FAIL", job, &value)
    }

    pub fn publish(
        &mut self,
        name: &str,
        correlation_key: &str,
        ttl_ms: i64,
        variables: Value,
    ) -> Vec<Value> {
        let value = json!({"name": name, "correlationKey": correlation_key, "timeToLive": ttl_ms,
            "variables": variables});
        self.command("MESSAGE", "PUBLISH", -1, &value)
    }

    pub fn set_variables(&mut self, scope: i64, variables: Value, local: bool) -> Vec<Value> {
        let semantics = if local { "LOCAL" } else { "PROPAGATE" };
        let value = json!({"scopeKey": scope, "updateSemantics": semantics, "variables": variables});
        self.command("VARIABLE_DOCUMENT", "UPDATE", -1, &value)
    }

    pub fn cancel(&mut self, instance: i64) -> Vec<Value> {
        self.command("PROCESS_INSTANCE", "CANCEL", instance, &json!({ "processInstanceKey": instance }))
    }

    pub fn suspend(&mut self, instance: i64) -> Vec<Value> {
        self.command("PROCESS_INSTANCE", "SUSPEND", instance, &json!({}))
    }

    pub fn resume(&mut self, instance: i64) -> Vec<Value> {
        self.command("PROCESS_INSTANCE", "RESUME", instance, &json!({}))
    }

    pub fn delete(&mut self, resource: i64) -> Vec<Value> {
        self.command("RESOURCE_DELETION", "DELETE", resource, &json!({ "resourceKey": resource }))
    }

    pub fn resolve(&mut self, incident: i64) -> Vec<Value> {
        self.command("INCIDENT", "RESOLVE", incident, &json!({}))
    }

    /// Completes all jobs of a type and returns their number.
    pub fn complete_jobs(&mut self, job_type: &str) -> usize {
        let jobs = self.activate(job_type, 1_000);
        jobs.iter().for_each(|job| drop(self.complete(*job, json!({}))));
        jobs.len()
    }

    /// Modifies a process instance: activates elements and terminates element instances.
    pub fn modify(&mut self, instance: i64, begin: &[&str], end: &[i64]) -> Vec<Value> {
        let begin: Vec<Value> = begin.iter().map(|id| json!({ "elementId": id })).collect();
        let end: Vec<Value> = end.iter().map(|key| json!({ "elementInstanceKey": key })).collect();
        let value = json!({"processInstanceKey": instance, "activateInstructions": begin,
            "terminateInstructions": end});
        self.command("PROCESS_INSTANCE_MODIFICATION", "MODIFY", instance, &value)
    }

    /// Throws an error from a job.
    pub fn throw(&mut self, job: i64, code: &str) -> Vec<Value> {
        self.command("JOB", "THROW_ERROR", job, &json!({ "errorCode": code }))
    }

    /// The value of a variable that is visible from a scope; `None` if it does not exist.
    pub fn variable(&self, scope: i64, name: &str) -> Option<Value> {
        let state = self.engine.state();
        let (scope, row) = state.variable(scope, name)?;
        let mut text = String::new();
        tidemill_record::message_pack_to_json(&state.value_of(scope, &row), &mut text);
        Some(serde_json::from_str(&text).expect("variables are JSON"))
    }

    /// The key of the latest instance of an element.
    pub fn instance_of(&self, element: &str) -> i64 {
        let is_it = |record: &&Value| {
            record["intent"] == "ELEMENT_ACTIVATING" && record["value"]["elementId"] == element
        };
        let record = self.records.iter().rev().find(is_it);
        record.unwrap_or_else(|| panic!("'{element}' was never reached"))["key"].as_i64().expect("a key")
    }

    /// The ids of the elements that have an open job, sorted.
    pub fn open_jobs(&self) -> Vec<String> {
        let job = |key: &i64| self.engine.state().job(*key).map(|row| row.job.element_id.to_owned());
        let mut ids: Vec<String> = self.keys_of("JOB", "CREATED").iter().filter_map(job).collect();
        ids.sort_unstable();
        ids
    }

    /// Completes the oldest job of a type.
    pub fn complete_next(&mut self, job_type: &str, variables: Value) {
        let job = *self.activate(job_type, 1).first().unwrap_or_else(|| panic!("no job '{job_type}'"));
        self.complete(job, variables);
    }

    /// Resolves the only incident.
    pub fn resolve_incident(&mut self) {
        let open: Vec<i64> = self.engine.state().incidents.keys().range_from(0).collect();
        assert_eq!(open.len(), 1, "the number of incidents");
        assert_eq!(rejection(&self.resolve(open[0])), "");
    }

    /// Checks that only deployed resources and buffered messages are left, and that a replay has the same state.
    pub fn check_no_instance(&self) {
        let is_kept = |table: &str| {
            let prefixes =
                ["process_versions", "processes", "latest_", "message_starts", "messages", "cluster_"];
            prefixes.iter().any(|prefix| table.starts_with(prefix))
                || ["message_deadlines", "correlated", "start_schedules"].contains(&table)
        };
        let left: Vec<_> =
            self.row_counts().into_iter().filter(|(table, count)| *count > 0 && !is_kept(table)).collect();
        assert_eq!(left, []);
        self.check_replay();
    }

    /// Whether the process instance has completed.
    pub fn is_completed(&self, instance: i64) -> bool {
        self.keys_of("PROCESS_INSTANCE", "ELEMENT_COMPLETED").contains(&instance)
    }
}

/// The first record with this value type and intent.
pub fn find<'a>(records: &'a [Value], value_type: &str, intent: &str) -> Option<&'a Value> {
    records.iter().find(|record| record["valueType"] == value_type && record["intent"] == intent)
}

/// A summary of a record: record type, value type, intent and element id.
pub fn line(record: &Value) -> String {
    let letter = match record["recordType"].as_str().unwrap() {
        "EVENT" => "E",
        "COMMAND" => "C",
        _ => "R",
    };
    let text = |name: &str| record[name].as_str().unwrap();
    let element = record["value"]["elementId"].as_str().unwrap_or_default();
    format!("{letter} {} {} {element}", text("valueType"), text("intent")).trim_end().to_owned()
}

/// Checks the summaries of the records.
pub fn expect(caused: &[Value], lines: &str) {
    let expected: Vec<&str> = lines.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let actual: Vec<String> = caused.iter().map(line).collect();
    assert_eq!(actual, expected, "\n{}", actual.join("\n"));
}

/// The reason why a command was rejected; empty if it was not.
pub fn rejection(caused: &[Value]) -> &str {
    let rejection = caused.iter().find(|record| record["recordType"] == "COMMAND_REJECTION");
    rejection.map_or("", |record| record["rejectionReason"].as_str().unwrap())
}
