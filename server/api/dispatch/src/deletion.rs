//! The check that a process definition has no running instances before it is deleted. It applies only until the upgrade to
//! release 0.3 is finished. From then on, such a definition drains.
//!
//! The partition that deletes a definition knows only its own instances, so the gateway queries the others. An instance
//! that starts after the query is safe: its partition keeps the definition until the instance ends.

use tidemill_core::ids::Key;
use tidemill_core::level::Level;
use tidemill_record::query::HasInstances;

use crate::requests::thread_local;
use crate::tenant::Tenants;
use crate::{ApiError, ErrorCode, RequestContext, query, topics};

/// Checks the partitions of the topic other than the one that gets the command.
///
/// # Errors
/// FAILED_PRECONDITION if an instance runs on one of them, or the error of a partition that cannot be reached.
pub(crate) async fn check_no_instances(resource_key: i64, context: &RequestContext) -> Result<(), ApiError> {
    if thread_local::with(|requests| requests.level()) >= Level::RELEASE_0_3 {
        return Ok(());
    }
    let topic = topics::choose_own(context, Tenants::None, resource_key).ok();
    let found = topic.zip(Key::from_raw(resource_key).partition());
    // Otherwise the command itself fails, with the proper error.
    let Some((topic, own)) = found.filter(|(topic, own)| topic.contains(*own)) else { return Ok(()) };
    for partition in topic.partitions().filter(|partition| *partition != own) {
        let response =
            query(&context.principal, partition, &HasInstances { definition_key: resource_key }).await?;
        // Brokers of earlier releases do not know the query and return nothing.
        if response.parse()?.is_some_and(|running| running.has_instances) {
            let message = format!(
                "Command 'DELETE' rejected with code 'INVALID_STATE': Expected to delete resource with key \
                 `{resource_key}` but there are still running instances"
            );
            return Err(ApiError::new(ErrorCode::FailedPrecondition, message));
        }
    }
    Ok(())
}
