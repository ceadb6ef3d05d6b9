//! Finds a process definition by its version tag.

use tidemill_core::limits::NAME_BYTES_MAX;
use tidemill_dispatch::tenant::Tenants;
use tidemill_dispatch::{RequestContext, query, topics};
use tidemill_record::query::FindTaggedProcess;

use crate::key::Key;
use crate::problem::{ApiResult, Problem};

/// The key of the latest version of a process that has this tag.
pub(super) async fn definition_key(
    context: &RequestContext,
    tenant: &str,
    id: &str,
    tag: &str,
) -> ApiResult<Key> {
    for (name, text) in [("processDefinitionId", id), ("processDefinitionVersionTag", tag)] {
        if !(1..=NAME_BYTES_MAX).contains(&text.len()) {
            return Err(Problem::invalid(format!(
                "The value for {name} must have between 1 and {NAME_BYTES_MAX} bytes."
            )));
        }
    }
    if let Some(ids) = context.principal.allowed_ids().filter(|ids| !ids.contains(id)) {
        let detail =
            format!("the permission {} is limited to specific IDs and does not cover '{id}'", ids.permission);
        return Err(Problem::new(403, "FORBIDDEN", detail));
    }
    // Every partition of a topic has all its definitions.
    let partition = topics::choose_own(context, Tenants::One(tenant), 0)?.first();
    query(&context.principal, partition, &FindTaggedProcess { process_id: id, tag })
        .await?
        .parse()?
        .map(Key)
        .ok_or_else(|| {
            let detail = format!(
                "Expected to find process definition with ID '{id}' and version tag '{tag}', but none found"
            );
            Problem::new(404, "NOT_FOUND", detail)
        })
}
