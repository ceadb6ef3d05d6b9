//! Appliers are the only code that changes tables, with one file for each event. Live processing, replay and followers
//! run the same appliers. Most of them read the encoded event. Those that run most often get what it holds: from the
//! processor that has just written it, or from the record. An event whose meaning changes gets a new record version and
//! a new applier.

mod ad_hoc;
mod banned;
mod batch_operation;
mod business_id;
mod clock;
mod cluster_changed;
mod cluster_variable;
mod compensation_subscription;
mod conditional_subscription;
mod dead_end;
mod decision_created;
mod decision_deleted;
mod decision_requirements_created;
mod distribution;
mod element;
mod element_activated;
mod element_activating;
mod element_completed;
mod element_completing;
pub mod element_event;
mod element_terminated;
mod element_terminating;
mod form_created;
mod form_deleted;
mod global_listeners;
mod growth;
mod idempotency;
mod identity;
mod incident_created;
mod incident_resolved;
mod job;
mod job_batch_activated;
mod job_canceled;
mod job_completed;
mod job_created;
mod job_error_thrown;
mod job_failed;
mod job_permit;
mod job_policy;
mod job_priority_updated;
mod job_retries_updated;
mod job_returned;
mod job_scheduler;
mod job_timeout_updated;
mod labels;
mod message_correlation;
mod message_expired;
mod message_published;
mod message_start;
mod message_subscription;
mod metadata;
mod migrated;
mod multi_instance;
mod pending_subscription;
pub mod permit_accounts;
mod process_created;
mod process_deleted;
mod process_event;
mod process_instance_modified;
mod process_message_subscription;
mod purged;
mod resource;
mod retained_messages;
mod runtime_instruction;
mod sequence_flow_deleted;
mod sequence_flow_taken;
mod signal;
mod signal_subscription;
mod start_schedule;
mod suspension;
mod task_transition;
mod timer_created;
mod timer_removed;
mod topic;
mod user_task;
mod variable;
mod variable_item;

use tidemill_record::value::Value;
use tidemill_record::{
    AdHocSubProcessInstructionIntent, BatchOperationChunkIntent, BatchOperationCreationIntent,
    BatchOperationExecutionIntent, BatchOperationLifecycleIntent, ClockIntent, ClusterIntent,
    CommandDistributionIntent as Distribution, CompensationSubscriptionIntent, DecisionEvaluationIntent,
    DecisionIntent, DecisionRequirementsIntent, DeploymentIntent, ErrorIntent, FormIntent,
    HistoryDeletionIntent, IncidentIntent, JobBatchIntent, JobIntent, MessageCorrelationIntent,
    MessageIntent, MessageStartEventSubscriptionIntent, MessageSubscriptionIntent, MetadataIntent,
    ProcessEventIntent, ProcessInstanceCreationIntent, ProcessInstanceIntent as Element,
    ProcessInstanceMigrationIntent, ProcessInstanceModificationIntent, ProcessInstanceResultIntent,
    ProcessIntent, ProcessMessageSubscriptionIntent, PurgeIntent, RecordView, ResourceDeletionIntent,
    ResourceIntent, SignalIntent, SignalSubscriptionIntent, TimerIntent, TopicIntent, UserTaskIntent,
    ValueType, VariableDocumentIntent, VariableIntent, VariableItemIntent,
};
use tidemill_record::{ConditionalEvaluationIntent, ConditionalSubscriptionIntent};
use tidemill_record::{DeferralIntent, MultiInstanceIntent, RuntimeInstructionIntent};
use tidemill_record::{GlobalListenerBatchIntent, GlobalListenerIntent, JobPermitIntent, JobPolicyIntent};

use crate::definition::Definitions;
use crate::instance::Instance;
use crate::state::State;

pub use job::{IndexEntry, put_encoded_job, remove_known_job};
pub use job_created::add_job;
pub use job_error_thrown::NO_CATCH_EVENT_FOUND;
pub use job_permit::apply_item as apply_permit_item;
pub use pending_subscription::Pending;
pub use process_event::{Triggering, add_trigger, remove_trigger};
pub use variable::set_variable;

/// The context of an applier.
pub struct ApplierContext<'s, 'r> {
    /// The state.
    pub state: &'s mut State,
    /// Compiled process definitions.
    pub definitions: &'s mut Definitions,
    /// The event.
    pub record: &'r RecordView<'r>,
}

impl<'r> ApplierContext<'_, 'r> {
    /// The event's key.
    pub fn key(&self) -> i64 {
        self.record.header.key
    }

    /// The event's value. Its encoding was written by the engine or validated before.
    pub fn value<V: Value<'r>>(&self) -> V {
        V::take(self.record.body).unwrap_or_else(|error| {
            panic!("the value of the event at position {}: {error}", self.record.header.position)
        })
    }
}

/// For events that change nothing.
fn none(_applying: &mut ApplierContext<'_, '_>) {}

/// The applier for the value type, intent and record version of an event.
fn applier(record: &RecordView<'_>) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    let intent = record.header.intent;
    match (record.header.value_type, record.header.record_version) {
        (ValueType::ProcessInstance, _) => {
            element_event::applier_of(&record.header)?;
            Some(element_event::apply_record)
        }
        (ValueType::ProcessInstanceMigration, 1)
            if intent == ProcessInstanceMigrationIntent::Migrated.into() =>
        {
            Some(none)
        }
        (ValueType::ProcessInstanceModification, 1)
            if intent == ProcessInstanceModificationIntent::Modified.into() =>
        {
            Some(process_instance_modified::apply)
        }
        (ValueType::UserTask, 1) => user_task::applier(UserTaskIntent::from_intent(intent)?),
        (ValueType::UserTask, 2) => task_transition::applier(UserTaskIntent::from_intent(intent)?),
        (ValueType::VariableDocument, 2) => match VariableDocumentIntent::from_intent(intent)? {
            VariableDocumentIntent::Updating => Some(task_transition::document_updating),
            VariableDocumentIntent::UpdateDenied => Some(none),
            VariableDocumentIntent::Update | VariableDocumentIntent::Updated => None,
        },
        // The batch that follows these events stores the change.
        (ValueType::GlobalListener, 1) => match GlobalListenerIntent::from_intent(intent)? {
            GlobalListenerIntent::Created | GlobalListenerIntent::Updated | GlobalListenerIntent::Deleted => {
                Some(none)
            }
            _ => None,
        },
        (ValueType::GlobalListenerBatch, 1) if intent == GlobalListenerBatchIntent::Configured.into() => {
            Some(global_listeners::apply)
        }
        (ValueType::AdHocSubProcessInstruction, 1) => {
            match AdHocSubProcessInstructionIntent::from_intent(intent)? {
                AdHocSubProcessInstructionIntent::Activated => Some(none),
                AdHocSubProcessInstructionIntent::Completed => Some(ad_hoc::apply_completed),
                AdHocSubProcessInstructionIntent::Activate => None,
            }
        }
        (ValueType::Variable, 1) => match VariableIntent::from_intent(intent)? {
            VariableIntent::Created | VariableIntent::Updated => Some(variable::apply),
            VariableIntent::Migrated => Some(none),
        },
        (ValueType::VariableItem, 1) if intent == VariableItemIntent::Updated.into() => {
            Some(variable_item::apply)
        }
        (ValueType::Job, 1) => job_applier(JobIntent::from_intent(intent)?),
        (ValueType::JobBatch, 1) => match JobBatchIntent::from_intent(intent)? {
            JobBatchIntent::Activated => Some(job_batch_activated::apply),
            JobBatchIntent::Activate => None,
        },
        (ValueType::ProcessEvent, 1) => match ProcessEventIntent::from_intent(intent)? {
            ProcessEventIntent::Triggering => Some(process_event::apply_triggering),
            ProcessEventIntent::Triggered => Some(process_event::apply_triggered),
        },
        (ValueType::ProcessEvent, 2) if intent == ProcessEventIntent::Triggering.into() => {
            Some(process_event::apply_migrated)
        }
        (ValueType::Timer, 1) => match TimerIntent::from_intent(intent)? {
            TimerIntent::Created => Some(timer_created::apply),
            TimerIntent::Triggered | TimerIntent::Canceled => Some(timer_removed::apply),
            TimerIntent::Migrated => Some(migrated::apply_timer),
            _ => None,
        },
        (ValueType::Message, 1) => match MessageIntent::from_intent(intent)? {
            MessageIntent::Published => Some(message_published::apply),
            MessageIntent::Expired => Some(message_expired::apply),
            _ => None,
        },
        (ValueType::Message, 2) if intent == MessageIntent::Expired.into() => Some(retained_messages::apply),
        (ValueType::MessageCorrelation, 1) => match MessageCorrelationIntent::from_intent(intent)? {
            MessageCorrelationIntent::Correlating => Some(message_correlation::apply_correlating),
            MessageCorrelationIntent::Correlated | MessageCorrelationIntent::NotCorrelated => {
                Some(message_correlation::apply_ended)
            }
            MessageCorrelationIntent::Correlate => None,
        },
        (ValueType::MessageStartEventSubscription, 1) => {
            match MessageStartEventSubscriptionIntent::from_intent(intent)? {
                MessageStartEventSubscriptionIntent::Created => Some(message_start::apply_created),
                MessageStartEventSubscriptionIntent::Correlated => Some(message_start::apply_correlated),
                MessageStartEventSubscriptionIntent::Deleted => Some(message_start::apply_deleted),
            }
        }
        (ValueType::SignalSubscription, 1) => match SignalSubscriptionIntent::from_intent(intent)? {
            SignalSubscriptionIntent::Created => Some(signal_subscription::apply_created),
            SignalSubscriptionIntent::Deleted => Some(signal_subscription::apply_deleted),
            SignalSubscriptionIntent::Migrated => Some(migrated::apply_signal),
        },
        (ValueType::ConditionalSubscription, 1) => {
            conditional_subscription::applier(ConditionalSubscriptionIntent::from_intent(intent)?)
        }
        (ValueType::ConditionalEvaluation, 1) if intent == ConditionalEvaluationIntent::Evaluated.into() => {
            Some(none)
        }
        (ValueType::CompensationSubscription, 1) => {
            match CompensationSubscriptionIntent::from_intent(intent)? {
                CompensationSubscriptionIntent::Created
                | CompensationSubscriptionIntent::Triggered
                | CompensationSubscriptionIntent::Migrated => Some(compensation_subscription::apply),
                CompensationSubscriptionIntent::Completed | CompensationSubscriptionIntent::Deleted => {
                    Some(compensation_subscription::apply_removed)
                }
            }
        }
        (ValueType::MessageSubscription, 1) => {
            message_subscription::applier(MessageSubscriptionIntent::from_intent(intent)?)
        }
        (ValueType::MessageSubscription, 2) => match MessageSubscriptionIntent::from_intent(intent)? {
            MessageSubscriptionIntent::Rejected | MessageSubscriptionIntent::Deleted => {
                Some(message_subscription::ended_uncorrelated)
            }
            _ => None,
        },
        (ValueType::ProcessMessageSubscription, 2)
            if intent == ProcessMessageSubscriptionIntent::Correlated.into() =>
        {
            Some(process_message_subscription::correlated_v2)
        }
        (ValueType::ProcessMessageSubscription, 1) => {
            process_message_subscription::applier(ProcessMessageSubscriptionIntent::from_intent(intent)?)
        }
        (ValueType::Incident, 1) => match IncidentIntent::from_intent(intent)? {
            IncidentIntent::Created => Some(incident_created::apply),
            IncidentIntent::Resolved => Some(incident_resolved::apply),
            IncidentIntent::Migrated => Some(migrated::apply_incident),
            _ => None,
        },
        (ValueType::Incident, 2) if intent == IncidentIntent::Resolved.into() => {
            Some(incident_resolved::apply_v2)
        }
        (ValueType::MultiInstance, 1) if intent == MultiInstanceIntent::InputCollectionEvaluated.into() => {
            Some(multi_instance::apply)
        }
        (ValueType::MultiInstance, 1) if intent == MultiInstanceIntent::ConditionFulfilled.into() => {
            Some(ad_hoc::apply_completed)
        }
        (ValueType::Process, 2) if intent == ProcessIntent::Created.into() => Some(process_created::apply),
        (ValueType::Process, 1) => match ProcessIntent::from_intent(intent)? {
            ProcessIntent::Deleting => Some(process_deleted::apply_deleting),
            ProcessIntent::Deleted => Some(process_deleted::apply_deleted),
            ProcessIntent::Created => None,
        },
        // The events of the deployed resources store them.
        (ValueType::Deployment, 2) if intent == DeploymentIntent::Created.into() => Some(none),
        (ValueType::Decision, 2) if intent == DecisionIntent::Created.into() => Some(decision_created::apply),
        (ValueType::Decision, 1) if intent == DecisionIntent::Deleted.into() => Some(decision_deleted::apply),
        (ValueType::DecisionRequirements, 1) => match DecisionRequirementsIntent::from_intent(intent)? {
            DecisionRequirementsIntent::Created => Some(decision_requirements_created::apply),
            DecisionRequirementsIntent::Deleted => Some(decision_deleted::apply_requirements),
        },
        (ValueType::Form, 2) if intent == FormIntent::Created.into() => Some(form_created::apply),
        (ValueType::Form, 1) if intent == FormIntent::Deleted.into() => Some(form_deleted::apply),
        (ValueType::Form, 2) if intent == FormIntent::Deleted.into() => Some(form_deleted::apply_draining),
        (ValueType::Resource, 1) => match ResourceIntent::from_intent(intent)? {
            ResourceIntent::Created => Some(resource::apply_created),
            ResourceIntent::Deleted => Some(resource::apply_deleted),
        },
        (ValueType::ResourceDeletion, 1) if intent != ResourceDeletionIntent::Delete.into() => Some(none),
        (ValueType::HistoryDeletion, 1) => match HistoryDeletionIntent::from_intent(intent)? {
            HistoryDeletionIntent::Deleted => Some(process_deleted::apply_history_deleted),
            HistoryDeletionIntent::Scheduled => Some(process_deleted::apply_history_scheduled),
            HistoryDeletionIntent::Delete => None,
        },
        (ValueType::Deferral, 1) => suspension::applier(DeferralIntent::from_intent(intent)?),
        (ValueType::RuntimeInstruction, 1) if RuntimeInstructionIntent::from_intent(intent).is_some() => {
            Some(runtime_instruction::apply)
        }
        (ValueType::Signal, 2) if intent == SignalIntent::Broadcasted.into() => Some(signal::apply_received),
        (ValueType::Purge, 1) if intent == PurgeIntent::Purged.into() => Some(purged::apply),
        (ValueType::ProcessInstanceBusinessId, 1) => business_id::applier(intent),
        (ValueType::Metadata, 1) if intent == MetadataIntent::Stored.into() => Some(metadata::stored),
        (ValueType::DeadEnd, 1) => tidemill_record::DeadEndIntent::from_intent(intent).map(dead_end::applier),
        (ValueType::JobPolicy, 1) if intent == JobPolicyIntent::Configured.into() => Some(job_policy::apply),
        (ValueType::JobPolicy, 1) if intent == JobPolicyIntent::Updated.into() => Some(none),
        (ValueType::JobPermit, 1) if intent == JobPermitIntent::Updated.into() => Some(job_permit::apply),
        (ValueType::IdempotencyKey, 1) => idempotency::applier(intent),
        (ValueType::Identity, 1) => identity::applier(intent),
        (ValueType::ClusterVariable, 1) => cluster_variable::applier(intent),
        (ValueType::Clock, 1) => clock::applier(ClockIntent::from_intent(intent)?),
        (ValueType::Signal, 1) if intent == SignalIntent::Broadcasted.into() => Some(none),
        (ValueType::Escalation, 1) => Some(none),
        (ValueType::DecisionEvaluation, 1) => match DecisionEvaluationIntent::from_intent(intent)? {
            DecisionEvaluationIntent::Evaluated | DecisionEvaluationIntent::Failed => Some(none),
            DecisionEvaluationIntent::Evaluate => None,
        },
        (ValueType::CommandDistribution, 1) => distribution::applier(Distribution::from_intent(intent)?),
        (ValueType::Cluster, 1) => match ClusterIntent::from_intent(intent)? {
            ClusterIntent::Changed | ClusterIntent::Moving | ClusterIntent::Arrived => {
                Some(cluster_changed::apply)
            }
            // The event only contains the next key, which replay reads from the header.
            ClusterIntent::Recovered => Some(job_policy::retire_limits),
            ClusterIntent::Change | ClusterIntent::Move | ClusterIntent::Arrive | ClusterIntent::Recover => {
                None
            }
        },
        (ValueType::BatchOperationCreation, 1) if intent == BatchOperationCreationIntent::Created.into() => {
            Some(batch_operation::apply_created)
        }
        (ValueType::BatchOperationChunk, 1) if intent == BatchOperationChunkIntent::Created.into() => {
            Some(batch_operation::apply_chunk)
        }
        (ValueType::BatchOperationExecution, 1) => {
            batch_operation::execution_applier(BatchOperationExecutionIntent::from_intent(intent)?)
        }
        (ValueType::BatchOperationLifecycleManagement, 1) => {
            batch_operation::lifecycle_applier(BatchOperationLifecycleIntent::from_intent(intent)?)
        }
        (ValueType::Topic, 1) => topic::applier(TopicIntent::from_intent(intent)?),
        (ValueType::TopicGrowth, 1) => growth::applier(intent),
        (ValueType::Error, 1) if intent == ErrorIntent::Created.into() => Some(banned::apply),
        (ValueType::ProcessInstanceCreation, 1)
            if intent == ProcessInstanceCreationIntent::Created.into() =>
        {
            Some(none)
        }
        (ValueType::ProcessInstanceCreation, 2 | 3)
            if intent == ProcessInstanceCreationIntent::Created.into() =>
        {
            Some(labels::apply)
        }
        (ValueType::ProcessInstanceResult, 1) if intent == ProcessInstanceResultIntent::Completed.into() => {
            Some(none)
        }
        (ValueType::VariableDocument, 1) if intent == VariableDocumentIntent::Updated.into() => Some(none),
        _ => None,
    }
}

fn job_applier(intent: JobIntent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match intent {
        JobIntent::Created => Some(job_created::apply),
        JobIntent::Completed => Some(job_completed::apply),
        JobIntent::TimedOut | JobIntent::RecurredAfterBackoff | JobIntent::Yielded => {
            Some(job_returned::apply)
        }
        JobIntent::Failed => Some(job_failed::apply),
        JobIntent::RetriesUpdated => Some(job_retries_updated::apply),
        JobIntent::Canceled => Some(job_canceled::apply),
        JobIntent::ErrorThrown => Some(job_error_thrown::apply),
        JobIntent::TimeoutUpdated => Some(job_timeout_updated::apply),
        JobIntent::PriorityUpdated => Some(job_priority_updated::apply),
        JobIntent::Updated => Some(none),
        JobIntent::Migrated => Some(migrated::apply_job),
        _ => None,
    }
}

/// Applies an event of an element instance that the caller has at hand.
pub fn apply_element_event(
    state: &mut State,
    definitions: &mut Definitions,
    (intent, record_version): (Element, u16),
    instance: &Instance<'_>,
) {
    let apply = element_event::applier(intent, record_version);
    let apply = apply.unwrap_or_else(|| panic!("no applier for {intent:?} of version {record_version}"));
    apply(state, definitions, instance);
}

/// Applies an event. Returns false if there is no applier for it.
pub fn apply(state: &mut State, definitions: &mut Definitions, record: &RecordView<'_>) -> bool {
    let Some(apply) = applier(record) else { return false };
    apply(&mut ApplierContext { state, definitions, record });
    true
}
