//! The wait states of an element instance: the reasons why it does not continue.

use tidemill_feel::temporal::LocalDateTime;
use tidemill_model::{ElementIndex, ElementType};
use tidemill_record::query::response::{JobTiming, Wait};
use tidemill_record::value::{DeadEndValue, Value};
use tidemill_record::{Intent, JobListenerEventType, StuckReason, ValueType};

use super::instance::{DefinitionLookup, ElementEntry};
use crate::engine::Engine;
use crate::engine::dead_ends::handlers;
use crate::engine::in_flight::{InFlight, has_deferral};
use crate::limits::WAITS_LISTED_MAX;
use crate::state::{JobState, NumberRow, ProcessMessageSubscriptionRow, SubscriptionState};

impl Engine {
    pub(super) fn waits(
        &self,
        definitions: &mut DefinitionLookup<'_>,
        in_flight: &InFlight,
        entry: &ElementEntry,
    ) -> Vec<Wait> {
        let (state, ElementEntry { key, row }) = (&self.state, *entry);
        let mut waits =
            Vec::from_iter(state.dead_end(key).filter(|_| key == row.process_instance_key).map(stuck));
        waits.extend(state.is_suspended(key).then_some(Wait::Resumption));
        waits.extend(self.incidents_of(key, row.job_key).map(|incident_key| {
            let it = self.incident(incident_key);
            Wait::Incident {
                error_type: it.error_type.name().into(),
                error_message: it.error_message.into(),
                incident_key,
            }
        }));
        waits.extend(self.job_wait(row.job_key));
        waits.extend(self.user_task_wait(key));
        let definition = definitions.of(&row);
        let element = definition.element(ElementIndex(row.element_index as u32));
        if element.element_type == ElementType::CallActivity {
            waits.extend(self.children(key).filter(|child| child.row.flow_scope_key < 0).map(|child| {
                Wait::CalledProcessInstance {
                    bpmn_process_id: definitions.of(&child.row).process.id.to_string(),
                    process_instance_key: child.key,
                    is_stuck: state.dead_end(child.key).is_some(),
                }
            }));
        }
        let is_idle = i64::from(row.child_count) == state.dead_end_count(key) && row.job_key < 0;
        waits.extend(
            (is_idle && state.accepts_activations(key, &row, element)).then_some(Wait::AdHocActivation),
        );
        waits.extend(handlers(state, key, &row, element).next().map(|_| Wait::Compensation));
        let id = |index| definition.element(index).id.to_string();
        let joins = state
            .waiting_flows(key)
            .map(|(gateway, flow)| Wait::Join { element_id: id(gateway), sequence_flow_id: id(flow) });
        waits.extend(self.event_waits(key).chain(joins).take(WAITS_LISTED_MAX.saturating_sub(waits.len())));
        let is_in_flight = || {
            in_flight.has_leftover(self, key)
                || in_flight.has_outer_termination(self, &row)
                || !state.is_suspended(row.process_instance_key) && has_deferral(state, key, &row)
        };
        waits.extend((is_idle && waits.is_empty() && is_in_flight()).then_some(Wait::Processing));
        waits
    }

    fn job_wait(&self, job_key: i64) -> Option<Wait> {
        let row = self.state.job(job_key)?;
        let (job, state, event) = (&row.job, row.job_state(), row.job.job_listener_event_type);
        let is_backing_off = state == JobState::Failed && job.retries > 0 && job.recurring_time > 0;
        let deadline = (state == JobState::Activated).then_some(job.deadline);
        let recurring_time = is_backing_off.then_some(job.recurring_time);
        Some(Wait::Job {
            job_type: job.job_type.into(),
            job_kind: job.job_kind.name().into(),
            state: state.name().into(),
            retries: job.retries,
            listener_event_type: (event != JobListenerEventType::Unspecified).then(|| event.name().into()),
            timing: JobTiming {
                worker: deadline.map(|_| job.worker.into()),
                deadline,
                deadline_text: deadline.and_then(time_text),
                recurring_time,
                recurring_time_text: recurring_time.and_then(time_text),
            },
            waits_for: self.hold_of(job_key).map(Into::into),
            job_key,
        })
    }

    fn user_task_wait(&self, key: i64) -> Option<Wait> {
        let NumberRow { number: user_task_key } = self.state.user_task_of.row(&key)?;
        let task = self.state.user_task(user_task_key)?;
        Some(Wait::UserTask {
            assignee: task.assignee.into(),
            state: self
                .state
                .task_transition(key)
                .map(|it| Intent::from(it.started_by()).name(ValueType::UserTask).into()),
            candidate_groups: task.candidate_groups.iter().map(Into::into).collect(),
            candidate_users: task.candidate_users.iter().map(Into::into).collect(),
            user_task_key,
        })
    }

    /// The messages, timers, signals and conditions that an element instance has subscribed to.
    fn event_waits(&self, key: i64) -> impl Iterator<Item = Wait> {
        let state = &self.state;
        let rows =
            state.process_subscriptions.range_from((key, 0)).take_while(move |((owner, _), _)| *owner == key);
        let rows = rows
            .map(|(_, bytes)| ProcessMessageSubscriptionRow::take(bytes).expect("rows contain valid values"));
        let messages = rows.filter(|row| row.state != SubscriptionState::Deleting as i32).map(|row| {
            let it = row.decoded();
            Wait::Message {
                element_id: it.element_id.into(),
                message_name: it.message_name.into(),
                correlation_key: it.correlation_key.into(),
            }
        });
        let timers =
            state.element_timers.range_from((key, i64::MIN)).take_while(move |(owner, _)| *owner == key);
        let timers =
            timers.map(|(_, key)| state.timer(key).expect("an indexed timer exists")).map(|it| Wait::Timer {
                element_id: it.target_element_id.into(),
                due_date: it.due_date,
                due_date_text: time_text(it.due_date),
                repetitions: it.repetitions,
            });
        let signals = state.signal_subscriptions_of(key).into_iter().map(|key| {
            let it = state.signal_subscription(key).expect("an indexed subscription exists");
            Wait::Signal { element_id: it.catch_event_id.into(), signal_name: it.signal_name.into() }
        });
        let conditions = state.conditions_of(key).map(|(_, it)| Wait::Condition {
            element_id: it.catch_event_id.into(),
            condition: it.condition.into(),
            variable_events: it.variable_events.iter().map(Into::into).collect(),
        });
        messages.chain(timers).chain(signals).chain(conditions)
    }
}

fn stuck(mark: DeadEndValue<'_>) -> Wait {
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
    Wait::Stuck {
        reason: mark.reason.name().into(),
        message,
        element_id: id.into(),
        element_instance_key: mark.element_instance_key,
        called_process_instance_key: (called >= 0).then_some(called),
    }
}

fn time_text(epoch_ms: i64) -> Option<String> {
    LocalDateTime::from_epoch_nanos(i128::from(epoch_ms) * 1_000_000).map(|time| format!("{time}Z"))
}
