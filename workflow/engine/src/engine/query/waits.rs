//! The wait states of an element instance: the reasons why it does not continue.

use std::fmt::Write;

use tidemill_feel::temporal::LocalDateTime;
use tidemill_model::{ElementIndex, ElementType};
use tidemill_record::value::{DeadEndValue, Value};
use tidemill_record::{JobListenerEventType, StuckReason, escape_json, put_key};

use super::entries::Entries;
use super::instance::{DefinitionLookup, ElementEntry, put};
use crate::engine::Engine;
use crate::engine::dead_ends::handlers;
use crate::engine::in_flight::{InFlight, has_deferral};
use crate::limits::WAITS_LISTED_MAX;
use crate::state::{JobState, NumberRow, ProcessMessageSubscriptionRow, SubscriptionState};

/// The names of wait states in answers.
const INCIDENT: &str = "INCIDENT";
const JOB: &str = "JOB";
const USER_TASK: &str = "USER_TASK";
const CALLED_INSTANCE: &str = "CALLED_PROCESS_INSTANCE";
const MESSAGE: &str = "MESSAGE";
const TIMER: &str = "TIMER";
const SIGNAL: &str = "SIGNAL";
const CONDITION: &str = "CONDITION";
const JOIN: &str = "JOIN";
const AD_HOC_ACTIVATION: &str = "AD_HOC_ACTIVATION";
const COMPENSATION: &str = "COMPENSATION";
const RESUMPTION: &str = "RESUMPTION";
const PROCESSING: &str = "PROCESSING";
const STUCK: &str = "STUCK";

impl Engine {
    /// Writes the list of wait states. Events are listed with the id of their own element, for example of a boundary
    /// event.
    pub(super) fn put_waits(
        &self,
        definitions: &mut DefinitionLookup<'_>,
        in_flight: &InFlight,
        entry: &ElementEntry,
        out: &mut String,
    ) {
        let mut waits = Entries::open(out, WAITS_LISTED_MAX, usize::MAX);
        let (state, ElementEntry { key, row }) = (&self.state, *entry);
        if let Some(mark) = state.dead_end(key).filter(|_| key == row.process_instance_key) {
            waits.add(|out| put_stuck(&mark, out));
        }
        if state.is_suspended(key) {
            waits.add(|out| put_wait(RESUMPTION, &[], out));
        }
        self.add_incidents(entry, &mut waits);
        self.add_job(entry, &mut waits);
        self.add_user_task(entry, &mut waits);
        let definition = definitions.of(&entry.row);
        let element = definition.element(ElementIndex(entry.row.element_index as u32));
        if element.element_type == ElementType::CallActivity {
            for child in self.children(entry.key).filter(|child| child.row.flow_scope_key < 0) {
                let called = definitions.of(&child.row);
                waits.add(|out| {
                    begin_wait(CALLED_INSTANCE, &[("bpmnProcessId", &called.process.id)], out);
                    put_key("processInstanceKey", child.key, out);
                    put(out, format_args!(",\"isStuck\":{}}}", state.dead_end(child.key).is_some()));
                });
            }
        }
        let is_idle = i64::from(row.child_count) == state.dead_end_count(key) && row.job_key < 0;
        if is_idle && state.accepts_activations(key, &row, element) {
            waits.add(|out| put_wait(AD_HOC_ACTIVATION, &[], out));
        }
        if handlers(state, key, &row, element).next().is_some() {
            waits.add(|out| put_wait(COMPENSATION, &[], out));
        }
        self.add_messages(entry, &mut waits);
        self.add_timers(entry, &mut waits);
        for key in self.state.signal_subscriptions_of(entry.key) {
            let signal = self.state.signal_subscription(key).expect("an indexed subscription exists");
            let texts = [("elementId", signal.catch_event_id), ("signalName", signal.signal_name)];
            waits.add(|out| put_wait(SIGNAL, &texts, out));
        }
        for (_, subscription) in self.state.conditions_of(entry.key) {
            let texts = [("elementId", subscription.catch_event_id), ("condition", subscription.condition)];
            waits.add(|out| {
                begin_wait(CONDITION, &texts, out);
                out.push_str(",\"variableEvents\":");
                tidemill_record::Field::print(&subscription.variable_events, out);
                out.push('}');
            });
        }
        for (gateway, flow) in self.state.waiting_flows(entry.key) {
            let id = |index| &*definition.element(index).id;
            waits.add(|out| put_wait(JOIN, &[("elementId", id(gateway)), ("sequenceFlowId", id(flow))], out));
        }
        let is_in_flight = || {
            in_flight.has_leftover(self, key)
                || in_flight.has_outer_termination(self, &row)
                || !state.is_suspended(row.process_instance_key) && has_deferral(state, key, &row)
        };
        if is_idle && waits.count() == 0 && is_in_flight() {
            waits.add(|out| put_wait(PROCESSING, &[], out));
        }
        waits.finish();
    }

    fn add_incidents(&self, entry: &ElementEntry, waits: &mut Entries<'_>) {
        for key in self.incidents_of(entry.key, entry.row.job_key) {
            let incident = self.incident(key);
            let texts = [("errorType", incident.error_type.name()), ("errorMessage", incident.error_message)];
            waits.add(|out| {
                begin_wait(INCIDENT, &texts, out);
                put_key("incidentKey", key, out);
                out.push('}');
            });
        }
    }

    /// The worker and the deadline are listed only for activated jobs.
    fn add_job(&self, entry: &ElementEntry, waits: &mut Entries<'_>) {
        let Some(row) = self.state.job(entry.row.job_key) else { return };
        let (job, state) = (&row.job, row.job_state());
        waits.add(|out| {
            let kind = job.job_kind.name();
            begin_wait(JOB, &[("jobType", job.job_type), ("jobKind", kind), ("state", state.name())], out);
            put(out, format_args!(",\"retries\":{}", job.retries));
            if job.job_listener_event_type != JobListenerEventType::Unspecified {
                put(out, format_args!(",\"listenerEventType\":\"{}\"", job.job_listener_event_type.name()));
            }
            if state == JobState::Activated {
                out.push_str(",\"worker\":");
                escape_json(job.worker, out);
                put_time("deadline", job.deadline, out);
            } else if state == JobState::Failed && job.retries > 0 && job.recurring_time > 0 {
                put_time("recurringTime", job.recurring_time, out);
            }
            if let Some(hold) = self.hold_of(entry.row.job_key) {
                put(out, format_args!(",\"waitsFor\":\"{hold}\""));
            }
            put_key("jobKey", entry.row.job_key, out);
            out.push('}');
        });
    }

    fn add_user_task(&self, entry: &ElementEntry, waits: &mut Entries<'_>) {
        let Some(NumberRow { number }) = self.state.user_task_of.row(&entry.key) else { return };
        let Some(task) = self.state.user_task(number) else { return };
        waits.add(|out| {
            begin_wait(USER_TASK, &[("assignee", task.assignee)], out);
            if let Some(transition) = self.state.task_transition(entry.key) {
                let state = tidemill_record::Intent::from(transition.started_by())
                    .name(tidemill_record::ValueType::UserTask);
                put(out, format_args!(",\"state\":\"{state}\""));
            }
            for (name, people) in
                [("candidateGroups", task.candidate_groups), ("candidateUsers", task.candidate_users)]
            {
                put(out, format_args!(",\"{name}\":"));
                tidemill_record::Field::print(&people, out);
            }
            put_key("userTaskKey", number, out);
            out.push('}');
        });
    }

    fn add_messages(&self, entry: &ElementEntry, waits: &mut Entries<'_>) {
        let rows = self.state.process_subscriptions.range_from((entry.key, 0));
        for (_, bytes) in rows.take_while(|((instance, _), _)| *instance == entry.key) {
            let row = ProcessMessageSubscriptionRow::take(bytes).expect("rows contain valid values");
            if row.state == SubscriptionState::Deleting as i32 {
                continue;
            }
            let value = row.decoded();
            let texts = [
                ("elementId", value.element_id),
                ("messageName", value.message_name),
                ("correlationKey", value.correlation_key),
            ];
            waits.add(|out| put_wait(MESSAGE, &texts, out));
        }
    }

    fn add_timers(&self, entry: &ElementEntry, waits: &mut Entries<'_>) {
        let keys = self.state.element_timers.range_from((entry.key, i64::MIN));
        for (_, key) in keys.take_while(|(owner, _)| *owner == entry.key) {
            let timer = self.state.timer(key).expect("an indexed timer exists");
            waits.add(|out| {
                begin_wait(TIMER, &[("elementId", timer.target_element_id)], out);
                put_time("dueDate", timer.due_date, out);
                put(out, format_args!(",\"repetitions\":{}}}", timer.repetitions));
            });
        }
    }
}

/// Writes why nothing can wake a process instance.
fn put_stuck(mark: &DeadEndValue<'_>, out: &mut String) {
    let (id, called) = (mark.element_id, mark.called_process_instance_key);
    let message = match mark.reason {
        StuckReason::Join => format!("The gateway '{id}' waits for a token that can no longer arrive."),
        StuckReason::MultiInstance => {
            format!("The multi-instance activity '{id}' has no active instance left, but has not completed.")
        }
        StuckReason::CalledProcessInstance => {
            format!("The call activity '{id}' waits for the stuck process instance {called}.")
        }
        StuckReason::Banned => "The process instance was banned after an internal error.".to_owned(),
        StuckReason::IdleElement => format!("The element '{id}' is active, but nothing can complete it."),
    };
    begin_wait(STUCK, &[("reason", mark.reason.name()), ("message", &message), ("elementId", id)], out);
    put_key("elementInstanceKey", mark.element_instance_key, out);
    if called >= 0 {
        put_key("calledProcessInstanceKey", called, out);
    }
    out.push('}');
}

/// Writes the beginning of the object of a wait state. The caller has to end it.
fn begin_wait(kind: &str, texts: &[(&str, &str)], out: &mut String) {
    put(out, format_args!("{{\"type\":\"{kind}\""));
    for (name, text) in texts {
        put(out, format_args!(",\"{name}\":"));
        escape_json(text, out);
    }
}

fn put_wait(kind: &str, texts: &[(&str, &str)], out: &mut String) {
    begin_wait(kind, texts, out);
    out.push('}');
}

/// Writes a time as epoch ms and as text.
fn put_time(name: &str, at_ms: i64, out: &mut String) {
    write!(out, ",\"{name}\":{at_ms}").expect("writing to a String cannot fail");
    if let Some(time) = LocalDateTime::from_epoch_nanos(i128::from(at_ms) * 1_000_000) {
        put(out, format_args!(",\"{name}Text\":\"{time}Z\""));
    }
}
