//! The processors of commands. They read the state and write events and follow-up commands.

mod ad_hoc_activate;
mod ad_hoc_job;
mod batch_operation;
mod business_id;
mod clock_set;
mod cluster_arrive;
mod cluster_change;
mod cluster_move;
mod cluster_recover;
mod cluster_variable;
mod command_distribution_acknowledge;
mod conditional;
mod decision_evaluate;
pub mod deployment_create;
mod element;
mod global_listener;
mod history_delete;
mod identity;
mod incident_resolve;
mod instance_of;
mod job;
mod job_batch_activate;
mod job_cancel;
mod job_complete;
mod job_fail;
pub mod job_policy;
mod job_recur_after_backoff;
mod job_throw_error;
mod job_time_out;
mod job_update;
mod job_yield;
mod message_correlate;
mod message_expire;
mod message_publish;
mod message_subscription;
pub mod metadata;
mod modify_checks;
mod modify_moves;
mod process_instance_batch;
mod process_instance_cancel;
mod process_instance_creation;
mod process_instance_migrate;
mod process_instance_modify;
mod process_message_subscription;
mod purge;
mod resource_delete;
mod signal_broadcast;
mod start_instructions;
mod suspension;
mod task_listener_result;
mod timer_cancel;
mod timer_trigger;
mod topic_create;
mod topic_delete;
mod topic_extend;
mod user_task;
mod user_task_assign;
mod user_task_complete;
mod user_task_update;
mod variable_document_update;

use tidemill_record::value::Value;
use tidemill_record::{
    AdHocSubProcessInstructionIntent, BatchOperationChunkIntent, BatchOperationCreationIntent,
    BatchOperationLifecycleIntent, ClockIntent, ClusterIntent, CommandDistributionIntent,
    DecisionEvaluationIntent, DeploymentIntent, HistoryDeletionIntent, IncidentIntent, JobBatchIntent,
    JobIntent, Malformed, MessageCorrelationIntent, MessageIntent, MessageSubscriptionIntent, MetadataIntent,
    ProcessInstanceBatchIntent, ProcessInstanceCreationIntent, ProcessInstanceIntent as Element,
    ProcessInstanceMigrationIntent, ProcessInstanceModificationIntent, ProcessMessageSubscriptionIntent,
    PurgeIntent, RejectionType, ResourceDeletionIntent, SignalIntent, TimerIntent, TopicIntent,
    UserTaskIntent, ValueType, VariableDocumentIntent,
};
use tidemill_record::{ConditionalEvaluationIntent, ConditionalSubscriptionIntent};
use tidemill_record::{GlobalListenerBatchIntent, GlobalListenerIntent, IdempotencyKeyIntent};

pub use batch_operation::remove as remove_batch_operation;
pub use cluster_variable::store_copy as store_variable_copy;
pub use deployment_create::store_process;
pub use instance_of::{instance_of, instance_of_parts};
pub use process_instance_creation::requested_definition;

use crate::behavior::{condition_triggers, idempotency, joins};
use crate::context::{Context, Outcome, Rejected};

/// A processor. It gets the context and the encoded value of the command.
pub type Processor = fn(&mut Context<'_, '_, '_>, &[u8]) -> Outcome;

/// Processes the current command, then evaluates the conditions that it affects and activates the joins that have become ready.
pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    if !context.state.banned.is_empty() && is_banned(context, body) {
        if context.header.intent == ProcessMessageSubscriptionIntent::Correlate.into()
            && context.header.value_type == ValueType::ProcessMessageSubscription
        {
            // The message has to be correlated to another instance. Without an answer its partition would resend the
            // command forever.
            process_message_subscription::reject_message(context, body)?;
        }
        return context.reject(
            RejectionType::InvalidState,
            "Expected to process the command, but its process instance is banned after a processing error",
            body,
        );
    }
    if !(context.state.suspended.is_empty() && context.state.deferrals.is_empty())
        && let Some(outcome) = suspension::intercept(context, body)
    {
        return outcome;
    }
    context.changed_scopes.clear();
    context.buffers.condition_causes.clear();
    match processor(context) {
        Some(process) => {
            let outcome = process(context, body);
            if !matches!(outcome, Err(Rejected::RollBack(..))) {
                if !context.buffers.condition_causes.is_empty() {
                    condition_triggers::evaluate_affected(context);
                }
                joins::activate_ready_joins(context);
            }
            outcome
        }
        None => {
            let name = context.header.intent.name(context.header.value_type);
            let reason = format!(
                "Expected to process command '{} {name}', but it is not supported yet",
                context.header.value_type.name()
            );
            context.reject(RejectionType::InvalidState, &reason, body)
        }
    }
}

/// Commands to the message's side of a subscription are always processed, because the message may be correlated to
/// other instances.
fn is_banned(context: &Context<'_, '_, '_>, body: &[u8]) -> bool {
    context.header.value_type != ValueType::MessageSubscription
        && instance_of_parts(context.state, &context.header, body)
            .is_some_and(|instance| context.state.banned.contains(&instance))
}

fn processor(context: &Context<'_, '_, '_>) -> Option<Processor> {
    let intent = context.header.intent;
    match context.header.value_type {
        ValueType::ProcessInstance => match Element::from_intent(intent)? {
            Element::ActivateElement => Some(element::activate),
            Element::CompleteElement => Some(element::complete),
            Element::TerminateElement => Some(element::terminate),
            Element::CompleteExecutionListener => Some(element::complete_listener),
            Element::Cancel => Some(process_instance_cancel::process),
            Element::Suspend => Some(suspension::suspend),
            Element::Resume => Some(suspension::resume),
            _ => None,
        },
        ValueType::ProcessInstanceBatch => match ProcessInstanceBatchIntent::from_intent(intent)? {
            ProcessInstanceBatchIntent::Terminate => Some(process_instance_batch::terminate),
            ProcessInstanceBatchIntent::Activate => Some(process_instance_batch::activate),
            ProcessInstanceBatchIntent::Compensate => Some(process_instance_batch::compensate),
            ProcessInstanceBatchIntent::Discard => Some(process_instance_batch::discard),
            _ => None,
        },
        ValueType::ProcessInstanceCreation => match ProcessInstanceCreationIntent::from_intent(intent)? {
            ProcessInstanceCreationIntent::Create => Some(process_instance_creation::create),
            ProcessInstanceCreationIntent::CreateWithAwaitingResult => {
                Some(process_instance_creation::create_with_awaiting_result)
            }
            ProcessInstanceCreationIntent::Created => None,
        },
        ValueType::ProcessInstanceMigration if intent == ProcessInstanceMigrationIntent::Migrate.into() => {
            Some(process_instance_migrate::process)
        }
        ValueType::ProcessInstanceModification
            if intent == ProcessInstanceModificationIntent::Modify.into() =>
        {
            Some(process_instance_modify::process)
        }
        ValueType::AdHocSubProcessInstruction
            if intent == AdHocSubProcessInstructionIntent::Activate.into() =>
        {
            Some(ad_hoc_activate::process)
        }
        ValueType::Job => match JobIntent::from_intent(intent)? {
            JobIntent::Complete => Some(job_complete::process),
            JobIntent::Fail => Some(job_fail::process),
            JobIntent::ThrowError => Some(job_throw_error::process),
            JobIntent::UpdateRetries => Some(job_update::retries),
            JobIntent::Update => Some(job_update::process),
            JobIntent::UpdateTimeout => Some(job_update::timeout),
            JobIntent::TimeOut => Some(job_time_out::process),
            JobIntent::RecurAfterBackoff => Some(job_recur_after_backoff::process),
            JobIntent::Cancel => Some(job_cancel::process),
            JobIntent::Yield => Some(job_yield::process),
            _ => None,
        },
        ValueType::Timer => match TimerIntent::from_intent(intent)? {
            TimerIntent::Trigger => Some(timer_trigger::process),
            TimerIntent::Cancel => Some(timer_cancel::process),
            _ => None,
        },
        ValueType::VariableDocument if intent == VariableDocumentIntent::Update.into() => {
            Some(variable_document_update::process)
        }
        ValueType::Incident if intent == IncidentIntent::Resolve.into() => Some(incident_resolve::process),
        ValueType::Message => match MessageIntent::from_intent(intent)? {
            MessageIntent::Publish => Some(message_publish::process),
            MessageIntent::Expire => Some(message_expire::expire),
            _ => None,
        },
        ValueType::MessageCorrelation if intent == MessageCorrelationIntent::Correlate.into() => {
            Some(message_correlate::process)
        }
        ValueType::CommandDistribution if intent == CommandDistributionIntent::Acknowledge.into() => {
            Some(command_distribution_acknowledge::process)
        }
        ValueType::MessageBatch => Some(message_expire::expire_batch),
        ValueType::MessageSubscription => match MessageSubscriptionIntent::from_intent(intent)? {
            MessageSubscriptionIntent::Create => Some(message_subscription::create),
            MessageSubscriptionIntent::Correlate => Some(message_subscription::correlate),
            MessageSubscriptionIntent::Reject => Some(message_subscription::reject),
            MessageSubscriptionIntent::Delete => Some(message_subscription::delete),
            MessageSubscriptionIntent::Migrate => Some(message_subscription::migrate),
            _ => None,
        },
        ValueType::ProcessMessageSubscription => match ProcessMessageSubscriptionIntent::from_intent(intent)?
        {
            ProcessMessageSubscriptionIntent::Create => Some(process_message_subscription::create),
            ProcessMessageSubscriptionIntent::Correlate => Some(process_message_subscription::correlate),
            ProcessMessageSubscriptionIntent::Delete => Some(process_message_subscription::delete),
            _ => None,
        },
        ValueType::UserTask => match UserTaskIntent::from_intent(intent)? {
            UserTaskIntent::Complete => Some(user_task_complete::process),
            UserTaskIntent::Assign => Some(user_task_assign::assign),
            UserTaskIntent::Claim => Some(user_task_assign::claim),
            UserTaskIntent::Update => Some(user_task_update::process),
            _ => None,
        },
        ValueType::GlobalListener => match GlobalListenerIntent::from_intent(intent)? {
            GlobalListenerIntent::Create => Some(global_listener::create),
            GlobalListenerIntent::Update => Some(global_listener::update),
            GlobalListenerIntent::Delete => Some(global_listener::delete),
            _ => None,
        },
        ValueType::GlobalListenerBatch => match GlobalListenerBatchIntent::from_intent(intent)? {
            GlobalListenerBatchIntent::Configure => Some(global_listener::configure),
            GlobalListenerBatchIntent::Copy => Some(global_listener::copy),
            GlobalListenerBatchIntent::Configured => None,
        },
        ValueType::JobBatch if intent == JobBatchIntent::Activate.into() => Some(job_batch_activate::process),
        ValueType::Deployment => match DeploymentIntent::from_intent(intent)? {
            DeploymentIntent::Create => Some(deployment_create::process),
            _ => None,
        },
        ValueType::ResourceDeletion if intent == ResourceDeletionIntent::Delete.into() => {
            Some(resource_delete::process)
        }
        ValueType::Signal if intent == SignalIntent::Broadcast.into() => Some(signal_broadcast::process),
        ValueType::ConditionalSubscription if intent == ConditionalSubscriptionIntent::Trigger.into() => {
            Some(conditional::trigger)
        }
        ValueType::ConditionalEvaluation if intent == ConditionalEvaluationIntent::Evaluate.into() => {
            Some(conditional::evaluate)
        }
        ValueType::Cluster => match ClusterIntent::from_intent(intent)? {
            ClusterIntent::Change => Some(cluster_change::process),
            ClusterIntent::Move => Some(cluster_move::process),
            ClusterIntent::Arrive => Some(cluster_arrive::process),
            ClusterIntent::Recover => Some(cluster_recover::process),
            _ => None,
        },
        ValueType::BatchOperationCreation if intent == BatchOperationCreationIntent::Create.into() => {
            Some(batch_operation::create)
        }
        ValueType::BatchOperationChunk if intent == BatchOperationChunkIntent::Create.into() => {
            Some(batch_operation::create_chunk)
        }
        ValueType::BatchOperationLifecycleManagement => {
            match BatchOperationLifecycleIntent::from_intent(intent)? {
                BatchOperationLifecycleIntent::Suspend
                | BatchOperationLifecycleIntent::Resume
                | BatchOperationLifecycleIntent::Cancel => Some(batch_operation::change),
                _ => None,
            }
        }
        ValueType::Deferral if intent == tidemill_record::DeferralIntent::Release.into() => {
            Some(suspension::release)
        }
        ValueType::HistoryDeletion if intent == HistoryDeletionIntent::Delete.into() => {
            Some(history_delete::process)
        }
        ValueType::ProcessInstanceBusinessId => business_id::processor(intent),
        ValueType::Metadata if intent == MetadataIntent::Put.into() => Some(metadata::put),
        ValueType::JobPolicy => job_policy::processor(intent),
        ValueType::JobPermit => crate::job_limits::processor(intent),
        ValueType::IdempotencyKey if intent == IdempotencyKeyIntent::Expire.into() => {
            Some(idempotency::expire)
        }
        ValueType::Identity => identity::processor(intent),
        ValueType::ClusterVariable => cluster_variable::processor(intent),
        ValueType::Purge if intent == PurgeIntent::Purge.into() => Some(purge::process),
        ValueType::Topic => match TopicIntent::from_intent(intent)? {
            TopicIntent::Create => Some(topic_create::process),
            TopicIntent::Extend => Some(topic_extend::process),
            TopicIntent::Delete => Some(topic_delete::process),
            _ => None,
        },
        ValueType::TopicGrowth => crate::growth::processor(intent),
        ValueType::Clock if [ClockIntent::Pin.into(), ClockIntent::Reset.into()].contains(&intent) => {
            Some(clock_set::process)
        }
        ValueType::DecisionEvaluation if intent == DecisionEvaluationIntent::Evaluate.into() => {
            Some(decision_evaluate::process)
        }
        _ => None,
    }
}

/// Decodes the value of a command, or rejects the command if its value is invalid.
pub fn decode<'v, V: Value<'v>>(
    context: &mut Context<'_, '_, '_>,
    body: &'v [u8],
) -> Result<V, crate::context::Rejected> {
    decoded(context, V::take(body))
}

/// Gives what was read of the value of a command, or rejects the command.
pub fn decoded<T>(
    context: &mut Context<'_, '_, '_>,
    read: Result<T, Malformed>,
) -> Result<T, crate::context::Rejected> {
    read.map_err(|malformed| {
        let reason = format!("Expected to read the command, but it holds a {malformed}");
        let rejected = context.reject(RejectionType::InvalidArgument, &reason, &[]);
        rejected.expect_err("a rejection was written")
    })
}
