//! `tidemill instance`: shows the state of a process instance, including the effects of all acknowledged commands.

use clap::Args;
use serde_json::{Value, json};
use tidemill_record::partition_of_key;
use tidemill_record::query::response::{Element, Instance, Variable, Wait};
use tonic::Code;

use super::connection::Connection;
use super::output::table_of;
use super::{CliError, ended_instance, incidents, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Key of the process instance, as shown by `tidemill create` or `tidemill search instances`
    #[arg(value_name = "KEY")]
    key: i64,
    #[command(flatten)]
    connection: Connection,
}

/// Queries the current state of an instance. Returns `None` if its partition has no active instance with this key.
pub fn running(connection: &Connection, key: i64) -> Result<Option<Instance>, CliError> {
    match connection.get_json(&format!("/query/instance/{key}?{}", connection.topic_query())) {
        Ok(instance) => Ok(Some(instance)),
        Err(error) if error.has_reason(tidemill_dispatch::Reason::InstanceNotRunning) => Ok(None),
        Err(error) => Err(error.for_key("process instance", key)),
    }
}

/// The error for an instance that is neither active nor in the history.
fn not_found(key: i64, topic: Option<&str>) -> CliError {
    let topic = topic.map_or(String::new(), |topic| format!(" --topic {topic}"));
    let message = format!(
        "no process instance has the key {key}; it may have ended without being kept in the history, in which case \
         `tidemill records --partition {}{topic}` may still show its records",
        partition_of_key(key)
    );
    CliError::Coded(Code::NotFound, message)
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let Arguments { key, connection } = arguments;
    let Some(instance) = running(connection, *key)? else {
        let ended = ended_instance::find(connection, *key);
        ended_instance::show(ended.ok_or_else(|| not_found(*key, connection.topic.as_deref()))?);
        return Ok(());
    };
    if json::is_requested() {
        json::print(normalized(&instance));
        return Ok(());
    }
    let Instance { bpmn_process_id, version, state, elements, variables, incidents, incomplete, .. } =
        &instance;
    output::line(&format!(
        "instance {} of {bpmn_process_id} version {version}: {state}",
        instance.process_instance_key
    ));
    stuck(&instance).into_iter().for_each(|message| output::line(&format!("stuck: {message}")));
    if !elements.is_empty() {
        output::line("\nelements");
        table_of!(elements, |it| "KEY": it.element_instance_key, "ELEMENT": it.element_id, "TYPE": it.bpmn_element_type,
            "STATE": it.state, "WAITS FOR": waits_for(&it.waits_for));
    }
    if !variables.is_empty() {
        let value = |it: &Variable| match it.value_bytes.filter(|_| it.is_truncated) {
            Some(bytes) => format!("({bytes} bytes, too large to show)"),
            None => output::cell(&it.value),
        };
        output::line("\nvariables");
        table_of!(variables, |it| "NAME": it.name, "VALUE": value(it), "SCOPE": it.scope_key);
    }
    if !incidents.is_empty() {
        output::line("\nincidents");
        table_of!(incidents.iter().map(|it| (it.key, it.fields())), |(key, it)| "KEY": key, "TYPE": it.error_type,
            "ELEMENT": it.element_id, "JOB": incidents::present(it.job_key), "MESSAGE": it.error_message);
    }
    if !incomplete.is_empty() {
        output::note(&format!("the instance has more {} than can be shown", incomplete.join(" and ")));
    }
    Ok(())
}

/// Explains why nothing can wake an instance. The first element is the instance itself.
fn stuck(instance: &Instance) -> Option<&String> {
    let mut waits = instance.elements.first()?.waits_for.iter();
    waits.find_map(|wait| if let Wait::Stuck { message, .. } = wait { Some(message) } else { None })
}

/// Converts an active instance to the format of `--output json`, which finished instances share.
fn normalized(instance: &Instance) -> Value {
    let element = |it: &Element| {
        let wait = |wait: &Wait| json::renamed(json!(wait), &[("bpmnProcessId", "processDefinitionId")]);
        json!({
            "elementInstanceKey": it.element_instance_key, "processInstanceKey": it.process_instance_key,
            "elementId": it.element_id, "type": it.bpmn_element_type, "state": "ACTIVE",
            "startDate": null, "endDate": null, "waitsFor": it.waits_for.iter().map(wait).collect::<Value>(),
        })
    };
    let variable = |it: &Variable| {
        json!({
            "name": it.name, "value": it.value, "scopeKey": it.scope_key, "isTruncated": it.is_truncated,
        })
    };
    json!({
        "processInstanceKey": instance.process_instance_key, "processDefinitionKey": instance.process_definition_key,
        "processDefinitionId": instance.bpmn_process_id, "processDefinitionVersion": instance.version,
        "state": Some(&*instance.state).filter(|state| ["SET_ASIDE", "SUSPENDED"].contains(state)).unwrap_or("ACTIVE"),
        "isStuck": stuck(instance).is_some(), "startDate": null, "endDate": null,
        "elements": instance.elements.iter().map(element).collect::<Value>(),
        "variables": instance.variables.iter().map(variable).collect::<Value>(),
        "incidents": instance.incidents.iter().map(incidents::normalized).collect::<Value>(),
        "incomplete": instance.incomplete,
    })
}

/// Formats what an element waits for as a table cell.
pub fn waits_for(waits: &[Wait]) -> String {
    waits.iter().map(wait_text).collect::<Vec<_>>().join("; ")
}

fn wait_text(wait: &Wait) -> String {
    match wait {
        Wait::Message { message_name, correlation_key, .. } => {
            format!("message '{message_name}' with correlation key '{correlation_key}'")
        }
        Wait::Timer { due_date_text, .. } => format!("timer due at {}", output::cell(due_date_text)),
        Wait::Signal { signal_name, .. } => format!("signal '{signal_name}'"),
        Wait::Condition { condition, .. } => format!("condition '{condition}'"),
        Wait::CalledProcessInstance { bpmn_process_id, process_instance_key, is_stuck } => {
            format!(
                "instance {process_instance_key} of {bpmn_process_id}{}",
                if *is_stuck { " (stuck)" } else { "" }
            )
        }
        Wait::UserTask { state, assignee, user_task_key: key, .. } => match (state, assignee.as_str()) {
            (Some(state), _) => format!("listeners of user task {key} ({})", state.to_lowercase()),
            (None, "") => format!("user task {key} (unassigned)"),
            (None, _) => format!("user task {key} (assigned to {assignee})"),
        },
        Wait::Incident { incident_key, error_type, .. } => format!("incident {incident_key}: {error_type}"),
        Wait::AdHocActivation => "`tidemill activate`".to_owned(),
        Wait::Join { element_id, .. } => format!("other incoming flows of '{element_id}'"),
        Wait::Stuck { element_id, .. } => format!("nothing (stuck at '{element_id}')"),
        Wait::Compensation => "compensation handlers".to_owned(),
        Wait::Resumption => "`tidemill resume`".to_owned(),
        Wait::Processing => "its next step".to_owned(),
        Wait::Job { job_key, job_type, state, timing, waits_for, .. } => {
            let state = match (state.as_str(), &timing.recurring_time_text) {
                ("ACTIVATED", _) => {
                    format!(
                        "activated by {} until {}",
                        output::cell(&timing.worker),
                        output::cell(&timing.deadline_text)
                    )
                }
                ("ACTIVATABLE", _) => hold_text(waits_for.as_deref()).to_owned(),
                (_, Some(time)) => {
                    format!("next retry at {time}")
                }
                _ => state.to_lowercase().replace('_', " "),
            };
            format!("job {job_key} of type '{job_type}' ({state})")
        }
        Wait::Unknown => "something that only a later release knows".to_owned(),
    }
}

fn hold_text(hold: Option<&str>) -> &'static str {
    match hold {
        None => "waiting for a worker",
        Some("PAUSE") => "its type is paused; see `tidemill job-policy list` and `tidemill job-limit list`",
        Some("INVALID_KEY") => "its key cannot be evaluated; see `tidemill job-policy list`",
        Some("KEY_LIMIT") => "waiting for the limit of its key; see `tidemill job-policy list`",
        Some(_) => "waiting for the limit of its type; see `tidemill job-policy list`",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_states_are_described() {
        let text = |wait: Value| wait_text(&serde_json::from_value(wait).unwrap());
        let message =
            json!({"type": "MESSAGE", "elementId": "e", "messageName": "paid", "correlationKey": "o-1"});
        assert_eq!(text(message), "message 'paid' with correlation key 'o-1'");
        let mut job = json!({
            "type": "JOB", "jobKey": 7, "jobType": "pay", "jobKind": "BPMN_ELEMENT", "retries": 0, "state": "FAILED",
        });
        assert_eq!(text(job.clone()), "job 7 of type 'pay' (failed)");
        (job["state"], job["worker"], job["deadline"], job["deadlineText"]) =
            ("ACTIVATED".into(), "w".into(), 1.into(), "T".into());
        assert_eq!(text(job), "job 7 of type 'pay' (activated by w until T)");
        assert!(text(json!({"type": "FULL_MOON"})).contains("a later release"));
    }

    #[test]
    fn the_error_for_a_missing_instance_points_to_its_records() {
        let message = |topic| not_found(tidemill_record::compose_key(2, 5), topic).to_string();
        assert!(message(None).contains("`tidemill records --partition 2`"));
        assert!(message(Some("orders")).contains("`tidemill records --partition 2 --topic orders`"));
    }
}
